//! The signals that stop a command, and those that do not.

use super::Failure;
use crate::signals::ListenError;
pub(super) use crate::signals::Signals;
use tokio::signal::unix::{SignalKind, signal};

impl From<ListenError> for Failure {
    fn from(error: ListenError) -> Self {
        Self::operation(error.to_string())
    }
}

/// Tools send a daemon these signals to make it reload its files or reopen its log. By default, they would end the process.
pub(super) fn survive_reload_signals() -> Result<(), Failure> {
    let all = [
        ("SIGHUP", SignalKind::hangup()),
        ("SIGUSR1", SignalKind::user_defined1()),
        ("SIGUSR2", SignalKind::user_defined2()),
    ];
    for (name, kind) in all {
        let mut received =
            signal(kind).map_err(|error| Failure::operation(format!("cannot listen for {name}: {error}")))?;
        quorate_net::__private::supervision::spawn(async move {
            while received.recv().await.is_some() {
                tracing::info!(
                    "{name} is ignored: certificates and token files reload by themselves, and settings need a restart"
                );
            }
        });
    }
    Ok(())
}
