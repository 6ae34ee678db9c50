//! [`Draining`]: tells a response that the server stops.

use tokio_util::sync::CancellationToken;

/// An extension of every request, for responses without an end: they must end when the server stops.
/// Other requests in progress can then still finish.
#[derive(Clone)]
pub struct Draining(pub(crate) CancellationToken);

impl Draining {
    /// Completes when the server begins to stop.
    pub async fn begun(self) {
        self.0.cancelled().await;
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.0.is_cancelled()
    }
}
