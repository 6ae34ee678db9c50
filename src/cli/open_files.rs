//! The limit on open files of this process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// `OPEN_MAX` of macOS. Its hard limit is usually unlimited, but it can refuse a soft limit above this.
const MACOS_FILES_MAX: u64 = 10_240;

/// Raises the limit to the maximum for this user. Returns the number of files that this process may open.
///
/// The soft limit that a shell or a service manager sets is often 1,024, for old programs that cannot use more.
/// Administrators control the hard limit, up to which a process may raise the soft one.
pub(super) fn raise_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let raise_to = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum: limit.maximum });
    let is_refused = limit.current != limit.maximum && raise_to(limit.maximum).is_err();
    if is_refused && limit.current.is_some_and(|current| current < MACOS_FILES_MAX) {
        // Ignore the result: the limit is read again below.
        _ = raise_to(Some(MACOS_FILES_MAX));
    }
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}
