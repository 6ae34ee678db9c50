//! The examples of all releases as one program. `tests/releases/released/run` writes its parts, builds it and runs it.

#![allow(clippy::disallowed_methods, reason = "a test joins its tasks, or ends them with its runtime")]
#![allow(warnings, reason = "old programs use deprecated names, and fragments leave values unused")]

/// The types that the fragments in the documents take for granted.
mod given;

include!(concat!(env!("CARGO_TARGET_TMPDIR"), "/released/main.rs"));
