//! Catches the panics of Tokio tasks and of an app's code. Each one is logged, and counted in `quorate_panics_total`.
//!
//! NO-SILENT-DEATH: this is the only module that spawns tasks; clippy.toml refuses a bare spawn elsewhere.
//!
//! | work | runs with | after a panic |
//! |---|---|---|
//! | a call | [`guard`] | the caller gets an error |
//! | a future that must not end unnoticed | [`watch`] | its supervisor ends the session or the node |
//! | a loop | [`spawn_restarting`], [`restart`] | it begins again after a pause |
//! | one request or one connection | [`spawn`] | those who wait for it get an error |

#![expect(clippy::disallowed_methods, reason = "the supervised forms of spawn are built here")]

use futures::FutureExt;
use quorate_entity::__private::backoff;
use quorate_telemetry::{names, panic_message};
use std::{
    any::{Any, type_name},
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};
use tokio::{runtime::Handle, task::JoinHandle, time::Instant};

/// The label `kind` of the runtime's own tasks.
pub const TASK: &str = "task";

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// After this time without a panic, the pauses begin again with the shortest one.
const PANICS_FORGOTTEN: Duration = Duration::from_secs(60);

/// A panic that is logged and counted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{kind}` of `{name}` has panicked: {message}")]
#[non_exhaustive]
pub struct Panicked {
    /// The function, or the kind of task.
    pub kind: &'static str,
    /// The entity type, the handler, the service or the task.
    pub name: String,
    /// The message of the panic.
    pub message: String,
}

/// The pauses between the restarts of one task. They double, by default from 100 ms to 10 s.
#[derive(Debug, Clone)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    /// The beginning and the length of the last pause.
    last: Option<(Instant, Duration)>,
}

impl Default for Backoff {
    fn default() -> Self {
        Self::between(PAUSE_MIN, PAUSE_MAX)
    }
}

impl Backoff {
    /// Pauses that double from `min` to `max`.
    pub const fn between(min: Duration, max: Duration) -> Self {
        Self { min, max, last: None }
    }

    /// False if the first pause is 0, or longer than the last.
    pub fn is_valid(&self) -> bool {
        !self.min.is_zero() && self.min <= self.max
    }

    /// Begins the next pause, and returns its length.
    pub fn begin(&mut self) -> Duration {
        let recent = self.last.filter(|(at, pause)| at.elapsed().saturating_sub(*pause) < PANICS_FORGOTTEN);
        let pause = recent.map_or(self.min, |(_, pause)| backoff(pause, self.max, 1));
        self.last = Some((Instant::now(), pause));
        pause
    }

    /// True until the last pause has ended.
    pub fn is_pausing(&self) -> bool {
        self.last.is_some_and(|(at, pause)| at.elapsed() < pause)
    }

    /// Waits until the task may begin again.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.begin()).await;
    }
}

/// Calls `code`, which is the function `kind` of `name`.
///
/// # Errors
/// It has panicked.
#[inline]
pub fn guard<R>(kind: &'static str, name: &str, code: impl FnOnce() -> R) -> Result<R, Panicked> {
    catch_unwind(AssertUnwindSafe(code)).map_err(|panic| report(kind, name, &*panic))
}

/// Like [`guard`], for a future.
pub fn watch<'a, F: Future>(
    kind: &'static str,
    name: &'a str,
    future: F,
) -> impl Future<Output = Result<F::Output, Panicked>> + use<'a, F> {
    AssertUnwindSafe(future).catch_unwind().map(move |ended| ended.map_err(|panic| report(kind, name, &*panic)))
}

/// Runs the futures of `start` until one of them ends without a panic.
pub async fn restart<F: Future<Output = ()>>(kind: &'static str, name: &str, mut start: impl FnMut() -> F) {
    let mut backoff = Backoff::default();
    while watch(kind, name, async { start().await }).await.is_err() {
        backoff.wait().await;
    }
}

/// Spawns a task for one request or one connection. The output is `None` after a panic.
pub fn spawn<F>(task: F) -> JoinHandle<Option<F::Output>>
where
    F: Future<Output: Send> + Send + 'static,
{
    tokio::spawn(reporting(task))
}

/// Like [`spawn`], on a runtime that need not be the caller's.
pub fn spawn_on<F>(runtime: &Handle, task: F) -> JoinHandle<Option<F::Output>>
where
    F: Future<Output: Send> + Send + 'static,
{
    runtime.spawn(reporting(task))
}

fn reporting<F: Future>(task: F) -> impl Future<Output = Option<F::Output>> {
    let report = |panic: Box<dyn Any + Send>| report(TASK, type_name::<F>(), &*panic);
    AssertUnwindSafe(task).catch_unwind().map(move |ended| ended.map_err(report).ok())
}

/// Spawns a loop, and starts it again after each panic.
pub fn spawn_restarting<F>(runtime: &Handle, start: impl FnMut() -> F + Send + 'static) -> JoinHandle<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    runtime.spawn(restart(TASK, type_name::<F>(), start))
}

/// Spawns an empty task, which wakes a worker of the runtime.
pub fn wake_worker(runtime: &Handle) {
    runtime.spawn(async {});
}

/// Logs and counts a panic that the caller has caught.
#[cold]
pub fn report(kind: &'static str, name: &str, panic: &(dyn Any + Send)) -> Panicked {
    // The name of a task is that of its future's type.
    let (name, message) = (name.replace("::{{closure}}", ""), panic_message(panic).to_owned());
    metrics::counter!(names::PANICS, "kind" => kind, "name" => name.clone()).increment(1);
    tracing::error!(kind, name, panic = message, "code has panicked");
    Panicked { kind, name, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn loop_begins_again_after_pauses_that_double() {
        let (began, mut starts) = (Instant::now(), 0);
        let start = || {
            starts += 1;
            assert_ne!(starts, 1, "before its future");
            let starts = starts;
            async move { assert_ne!(starts, 2, "in its future") }
        };
        restart(TASK, "test", start).await;
        assert_eq!(starts, 3);
        assert!(began.elapsed() >= PAUSE_MIN * 3);
    }

    #[tokio::test]
    async fn panic_of_a_call_or_a_task_is_returned() {
        let panicked = guard::<()>("rows", "cart", || panic!("no rows")).expect_err("it panics");
        assert_eq!(panicked.to_string(), "`rows` of `cart` has panicked: no rows");
        assert_eq!(spawn(async { 7 }).await.expect("it ends"), Some(7));
        assert_eq!(spawn(async { panic!("in a task") }).await.expect("it ends"), None::<()>);
    }
}
