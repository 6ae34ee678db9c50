//! Output to the terminal. A closed reader (`quorate members | head -1`) is not an error.

use super::Failure;
use quorate_telemetry::__private::{Stderr, program};
use std::io::{ErrorKind, IsTerminal, Write};

/// Writes an answer to stdout. Adds a missing newline at the end.
pub(super) fn answer(text: &str) -> Result<(), Failure> {
    let mut stdout = std::io::stdout().lock();
    let newline = if text.ends_with('\n') { "" } else { "\n" };
    match write!(stdout, "{text}{newline}").and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::operation(format!("cannot write to stdout: {error}")))
        }
        _ => Ok(()),
    }
}

/// Writes a line about the progress to stderr, with the program's name in its commands. A closed stderr is ignored.
pub(super) fn note(line: &str) {
    let _ = Stderr.write_all((program::named(line) + "\n").as_bytes());
}

/// Waits briefly for the last lines of a node's log when it is dropped, so also after a panic.
pub(super) struct Flush;

impl Drop for Flush {
    fn drop(&mut self) {
        _ = Stderr.flush();
    }
}

/// True if [`note`] and [`redraw`] write to a terminal.
pub(super) fn is_terminal() -> bool {
    std::io::stderr().is_terminal()
}

/// Replaces the previous line on a terminal. Does nothing elsewhere.
pub(super) fn redraw(line: &str) {
    if is_terminal() {
        let mut stderr = std::io::stderr().lock();
        let _ = write!(stderr, "\r\x1b[2K{line}").and_then(|()| stderr.flush());
    }
}

/// In release builds, prints a panic as one line. In debug builds the standard hook shows a backtrace.
pub(super) fn install_panic_hook() {
    if cfg!(debug_assertions) {
        return;
    }
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(|at| format!(" at {at}")).unwrap_or_default();
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("unnamed").to_owned();
        note(&format!("panic in thread {name}{place}: {}", quorate_telemetry::panic_message(panic.payload())));
    }));
}
