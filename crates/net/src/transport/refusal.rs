//! Tells a crashed peer from a broken link: only a machine without the peer's process refuses new connections.

use super::{Peer, wire::Wire};
use crate::impairment::Impairments;
use std::{sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// A dying process may close its listener a moment after its connections, so one attempt is not enough.
const ATTEMPTS: u32 = 3;
const PAUSE: Duration = Duration::from_millis(25);
/// Time limit for all attempts together.
const TIMEOUT: Duration = Duration::from_millis(300);

/// See [`super::Transport::refuses_connections`].
pub(super) async fn is_refused(wire: Arc<dyn Wire>, impairments: Impairments, peer: Peer) -> bool {
    let attempts = async {
        if !impairments.reachable(peer.name, TIMEOUT).await {
            return false;
        }
        for _ in 0..ATTEMPTS {
            if wire.is_refused(peer.address.clone()).await {
                return true;
            }
            sleep(PAUSE).await;
        }
        false
    };
    timeout(TIMEOUT, attempts).await.unwrap_or(false)
}
