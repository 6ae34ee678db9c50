//! Keeps the routine messages of openraft out of an app's log.
//!
//! openraft logs every vote at level `info`, and warns of every heartbeat that a dead peer misses. A library cannot
//! change its app's filter, so openraft runs with a subscriber that drops these events and passes on all others. That
//! happens only if the app's filter takes openraft's warnings and not its debug messages: `openraft=error` costs
//! nothing, and `openraft=debug` shows everything.

use openraft::{AsyncRuntime, OptionalSend, impls::TokioRuntime as Tokio};
use std::time::Duration;
use tracing::{
    Dispatch, Event, Level, Metadata, Subscriber, dispatcher,
    level_filters::LevelFilter,
    span::{Attributes, Id, Record},
    subscriber::Interest,
};

/// Runs futures without openraft's routine messages.
#[derive(Clone, Default)]
pub struct Quiet(Option<Dispatch>);

impl Quiet {
    /// Wraps the current subscriber, if that is necessary. It is slow: call it once for a node.
    pub fn for_node() -> Self {
        let is_noisy =
            tracing::enabled!(target: "openraft", Level::WARN) && !tracing::enabled!(target: "openraft", Level::DEBUG);
        Self(is_noisy.then(|| Dispatch::new(Filter(dispatcher::get_default(Dispatch::clone)))))
    }

    /// The value whose [`Quiet::run`] polls the caller.
    pub fn current() -> Self {
        Self(dispatcher::get_default(|current| current.is::<Filter>().then(|| current.clone())))
    }

    /// Also applies to the Tokio tasks that openraft spawns in `future`.
    pub fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        let (filter, mut future) = (self.0.clone(), Box::pin(future));
        std::future::poll_fn(move |context| {
            let _default = filter.as_ref().map(dispatcher::set_default);
            future.as_mut().poll(context)
        })
    }
}

/// The app's subscriber without the routine messages.
struct Filter(Dispatch);

fn is_routine(metadata: &Metadata<'_>) -> bool {
    metadata.is_event() && *metadata.level() != Level::ERROR && metadata.target().starts_with("openraft")
}

impl Subscriber for Filter {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        self.0.register_callsite(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        // The highest hint of all subscribers counts, and the app's subscriber gives its own.
        Some(LevelFilter::OFF)
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !is_routine(metadata) && self.0.enabled(metadata)
    }

    fn event(&self, event: &Event<'_>) {
        if !is_routine(event.metadata()) {
            self.0.event(event);
        }
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        self.0.new_span(span)
    }

    fn record(&self, span: &Id, values: &Record<'_>) {
        self.0.record(span, values);
    }

    fn record_follows_from(&self, span: &Id, follows: &Id) {
        self.0.record_follows_from(span, follows);
    }

    fn enter(&self, span: &Id) {
        self.0.enter(span);
    }

    fn exit(&self, span: &Id) {
        self.0.exit(span);
    }

    fn clone_span(&self, span: &Id) -> Id {
        self.0.clone_span(span)
    }

    fn try_close(&self, span: Id) -> bool {
        self.0.try_close(span)
    }

    fn current_span(&self) -> tracing_core::span::Current {
        self.0.current_span()
    }
}

/// openraft's runtime for tokio, whose tasks inherit [`Quiet`].
#[derive(Debug)]
pub struct QuietRuntime(Tokio);

impl AsyncRuntime for QuietRuntime {
    type JoinError = <Tokio as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <Tokio as AsyncRuntime>::Sleep;
    type Instant = <Tokio as AsyncRuntime>::Instant;
    type TimeoutError = <Tokio as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Tokio as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <Tokio as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <Tokio as AsyncRuntime>::Mpsc;
    type Watch = <Tokio as AsyncRuntime>::Watch;
    type Oneshot = <Tokio as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        Tokio::spawn(Quiet::current().run(future))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Tokio::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Tokio::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        Tokio::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        Tokio::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        Tokio::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        Tokio::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(Tokio::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}
