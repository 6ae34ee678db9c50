//! The signals that stop this process, and those that do not.

use std::{fmt, io};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::mpsc,
};

/// The reason to stop this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StopReason {
    Terminate,
    Interrupt,
    /// The parent process is gone.
    StdinClosed,
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Terminate => "SIGTERM",
            Self::Interrupt => "SIGINT",
            Self::StdinClosed => "stdin closed",
        })
    }
}

#[derive(Debug, thiserror::Error)]
#[error("cannot listen for signals: {0}")]
pub(crate) struct ListenError(io::Error);

/// Receives all signals that stop this process, from its creation on.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    stdin_closed: Option<mpsc::Receiver<()>>,
}

impl Signals {
    /// Listens for SIGTERM and SIGINT.
    pub fn listen() -> Result<Self, ListenError> {
        let one = |kind| signal(kind).map_err(ListenError);
        Ok(Self {
            terminate: one(SignalKind::terminate())?,
            interrupt: one(SignalKind::interrupt())?,
            stdin_closed: None,
        })
    }

    /// Also listens for the end of stdin, which means that the parent process is gone.
    #[cfg(feature = "program")]
    #[must_use]
    pub fn and_stdin(mut self) -> Self {
        use std::io::Read;
        let (closed, receiver) = mpsc::channel(1);
        // Use a thread that is never joined: a blocked read must not keep the process alive.
        std::thread::spawn(move || {
            let mut scrap = [0; 64];
            while std::io::stdin().read(&mut scrap).is_ok_and(|read| read > 0) {}
            drop(closed);
        });
        self.stdin_closed = Some(receiver);
        self
    }

    /// Waits for the next signal. Cancelling the wait loses no signal.
    pub async fn next(&mut self) -> StopReason {
        tokio::select! {
            _ = self.terminate.recv() => StopReason::Terminate,
            _ = self.interrupt.recv() => StopReason::Interrupt,
            () = closed(&mut self.stdin_closed) => {
                self.stdin_closed = None;
                StopReason::StdinClosed
            }
        }
    }
}

/// Tools send a daemon these signals to make it reload its files or reopen its log. By default, they would end the process.
pub(crate) fn survive_reload_signals() -> Result<(), ListenError> {
    let all = [
        ("SIGHUP", SignalKind::hangup()),
        ("SIGUSR1", SignalKind::user_defined1()),
        ("SIGUSR2", SignalKind::user_defined2()),
    ];
    for (name, kind) in all {
        let mut received = signal(kind).map_err(ListenError)?;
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

async fn closed(stdin: &mut Option<mpsc::Receiver<()>>) {
    match stdin {
        Some(receiver) => while receiver.recv().await.is_some() {},
        None => std::future::pending().await,
    }
}
