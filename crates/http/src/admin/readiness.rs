//! [`Readiness`]: follows the answer of `/readyz`, for callers that wait for a change instead of asking again.

use crate::api::{Api, Draining, sse::stopping};
use futures::{
    Stream, StreamExt, future,
    stream::{self, BoxStream},
};
use quorate_runtime::cluster::Phase;
use tokio::sync::watch;

/// An extension of every response of `/readyz`.
#[derive(Clone)]
pub struct Readiness(pub(super) Api);

impl Readiness {
    /// Yields whether the node is ready, and then each change. When the node or its server stops, the last value is
    /// `false` and the stream ends.
    pub fn changes(&self, draining: Option<Draining>) -> BoxStream<'static, bool> {
        changes(self.0.cluster.phase(), stopping(&self.0, draining)).boxed()
    }
}

fn changes(mut phase: watch::Receiver<Phase>, end: impl Future<Output = ()>) -> impl Stream<Item = bool> {
    phase.mark_changed();
    let values = stream::unfold(phase, |mut phase| async move {
        phase.changed().await.ok()?;
        let is_ready = *phase.borrow_and_update() == Phase::Ready;
        Some((is_ready, phase))
    });
    let mut last = None;
    let values = values.take_until(end).chain(stream::iter([false]));
    values.filter(move |is_ready| future::ready(last.replace(*is_ready) != Some(*is_ready)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio_util::sync::CancellationToken;

    #[test]
    fn each_change_is_reported_once_and_the_last_value_is_not_ready() {
        let (phase, receiver) = watch::channel(Phase::Joining);
        let end = CancellationToken::new();
        let mut changes = changes(receiver, end.cancelled()).boxed();
        let mut next = || changes.next().now_or_never();
        assert_eq!(next(), Some(Some(false)));
        phase.send_replace(Phase::Recovering);
        assert_eq!(next(), None);
        phase.send_replace(Phase::Ready);
        assert_eq!(next(), Some(Some(true)));
        end.cancel();
        assert_eq!([next(), next()], [Some(Some(false)), Some(None)]);
    }
}
