//! A yield that cannot be trapped by a blocked thread.
//!
//! Tokio keeps a task that has yielded in a list of its worker thread, from which no other worker can take it. If an
//! app's code blocks that thread next, the task waits just as long. [`wake_all`] moves it to another worker.

use tokio::sync::Notify;

static BLOCKED: Notify = Notify::const_new();

/// Like [`tokio::task::yield_now`], but also ends with [`wake_all`].
pub async fn yield_now() {
    tokio::select! {
        biased;
        () = BLOCKED.notified() => {}
        () = tokio::task::yield_now() => {}
    }
}

/// Wakes all tasks that wait in [`yield_now`]. Call it when a worker thread is blocked.
pub fn wake_all() {
    BLOCKED.notify_waiters();
}
