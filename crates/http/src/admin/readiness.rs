//! [`Readiness`]: follows the answer of `/readyz?serving=true`, for callers that wait for a change instead of asking again.

use crate::api::{Api, Draining, sse::stopping};
use futures::{
    Stream, StreamExt, future,
    stream::{self, BoxStream},
};
use quorate_runtime::cluster::Phase;
use std::time::Duration;
use tokio::sync::watch;

/// A change of the phase is reported at once, and any other change within this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// An extension of every response of `/readyz`.
#[derive(Clone)]
pub struct Readiness(pub(super) Api);

impl Readiness {
    /// Yields whether the node is ready, and then each change. When the node or its server stops, the last value is
    /// `false` and the stream ends.
    pub fn changes(&self, draining: Option<Draining>) -> BoxStream<'static, bool> {
        let api = self.0.clone();
        changes(self.0.cluster.phase(), move || super::probes::is_serving(&api), stopping(&self.0, draining)).boxed()
    }
}

fn changes(
    mut phase: watch::Receiver<Phase>,
    is_serving: impl Fn() -> bool,
    end: impl Future<Output = ()>,
) -> impl Stream<Item = bool> {
    phase.mark_changed();
    let checks = stream::unfold(phase, |mut phase| async move {
        tokio::time::timeout(CHECK_INTERVAL, phase.changed()).await.unwrap_or(Ok(())).ok()?;
        Some(((), phase))
    });
    let values = checks.map(move |()| is_serving());
    let mut last = None;
    let values = values.take_until(end).chain(stream::iter([false]));
    values.filter(move |is_ready| future::ready(last.replace(*is_ready) != Some(*is_ready)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use tokio_util::sync::CancellationToken;

    #[tokio::test]
    async fn each_change_is_reported_once_and_the_last_value_is_not_ready() {
        let (phase, receiver) = watch::channel(Phase::Joining);
        let end = CancellationToken::new();
        let mut changes = changes(receiver, || *phase.borrow() == Phase::Ready, end.cancelled()).boxed();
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
