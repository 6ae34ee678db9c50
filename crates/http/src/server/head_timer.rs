//! Limits the wait for the next request of an HTTP/1 connection.
//!
//! hyper has one timeout from the end of a response to the end of the next request head. An idle connection needs a long
//! one, and a slow client must get a short one. So hyper gets the idle timeout, and this timer replaces it with the
//! header timeout when the first bytes of a head arrive.

use hyper::rt::{Sleep, Timer};
use std::{
    future::Future,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::{Duration, Instant},
};
use tokio::time;

/// The timer of one connection.
#[derive(Clone)]
pub(super) struct HeadTimer {
    header_read_timeout: Duration,
    /// True if bytes have arrived since the present wait began.
    has_read: Arc<AtomicBool>,
}

/// The wait for one head. hyper polls it whenever it has read all that has arrived, and the head is not complete.
struct HeadWait {
    timer: HeadTimer,
    sleep: Pin<Box<time::Sleep>>,
    is_idle: bool,
}

impl HeadTimer {
    pub fn new(header_read_timeout: Duration) -> Self {
        Self { header_read_timeout, has_read: Arc::default() }
    }

    /// Records that bytes have arrived on the connection.
    pub fn note_read(&self) {
        self.has_read.store(true, Ordering::Relaxed);
    }
}

impl Timer for HeadTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.has_read.store(false, Ordering::Relaxed);
        let sleep = Box::pin(time::sleep_until(deadline.into()));
        Box::pin(HeadWait { timer: self.clone(), sleep, is_idle: true })
    }

    fn now(&self) -> Instant {
        time::Instant::now().into_std()
    }

    /// Reuses the wait, because hyper calls this for every request.
    fn reset(&self, sleep: &mut Pin<Box<dyn Sleep>>, deadline: Instant) {
        let mut wait = sleep.as_mut().downcast_mut_pin::<HeadWait>().expect("this timer has created the wait");
        self.has_read.store(false, Ordering::Relaxed);
        wait.is_idle = true;
        wait.sleep.as_mut().reset(deadline.into());
    }
}

impl Future for HeadWait {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.is_idle && self.timer.has_read.load(Ordering::Relaxed) {
            self.is_idle = false;
            let deadline = time::Instant::now() + self.timer.header_read_timeout;
            self.sleep.as_mut().reset(deadline);
        }
        self.sleep.as_mut().poll(cx)
    }
}

impl Sleep for HeadWait {}
