//! The Tokio task that runs an [`Engine`] with a clock, packets and a seal.

use super::{
    Datagrams, Engine, PACKET_BYTES_MAX, State, View,
    announce::REMEMBERED_MAX,
    impaired::{DelayQueue, DelayedPacket},
    seal::{Rejected, Seal},
};
use crate::impairment::Impairments;
use parking_lot::Mutex;
use quorate_telemetry::{Limited, names};
use std::{
    collections::VecDeque,
    mem,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

/// Maximum number of packets that are handled before timers run. It is more than a socket's usual buffer holds, so a
/// process that was stopped handles all waiting packets before it suspects anybody. The limit ensures that a flood
/// cannot keep the timers from firing.
const DRAIN_MAX: usize = 1024;
/// Number of farewell messages, and the pause between them.
const FAREWELLS: u32 = 3;
const FAREWELL_PAUSE: Duration = Duration::from_millis(50);

static REJECTED: Limited = Limited::new();

/// State that the handle and the driver share.
#[derive(Default)]
pub(super) struct Shared {
    pub inbox: Mutex<Inbox>,
    pub wake: Notify,
    pub rejected: AtomicU64,
}

/// Requests to the driver. Later ones replace earlier ones, so no queue is needed.
#[derive(Default)]
pub(super) struct Inbox {
    addresses: VecDeque<String>,
    ending: Option<Ending>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Leave,
    Stop,
}

impl Inbox {
    pub fn remember(&mut self, addresses: impl IntoIterator<Item = String>) {
        for address in addresses {
            if self.addresses.len() == REMEMBERED_MAX {
                self.addresses.pop_front();
            }
            self.addresses.push_back(address);
        }
    }
}

impl Shared {
    /// Ends the driver. Only the first call has an effect.
    pub fn end(&self, ending: Ending) {
        self.inbox.lock().ending.get_or_insert(ending);
        self.wake.notify_one();
    }
}

pub(super) struct Driver {
    engine: Engine,
    seal: Seal,
    datagrams: Arc<dyn Datagrams>,
    shared: Arc<Shared>,
    view: watch::Sender<View>,
    started: Instant,
    /// Packets that are delayed on purpose.
    delays: DelayQueue,
    /// One byte longer than the longest packet, so that a longer one is detected.
    buffer: Box<[u8; PACKET_BYTES_MAX + 1]>,
}

impl Driver {
    pub fn new(
        engine: Engine,
        seal: Seal,
        datagrams: Arc<dyn Datagrams>,
        shared: Arc<Shared>,
        view: watch::Sender<View>,
        impairments: Impairments,
    ) -> Self {
        let buffer = Box::new([0; PACKET_BYTES_MAX + 1]);
        let delays = DelayQueue::new(impairments);
        Self { engine, seal, datagrams, shared, view, started: Instant::now(), delays, buffer }
    }

    pub async fn run(mut self) {
        let ending = loop {
            let inbox = mem::take(&mut *self.shared.inbox.lock());
            if let Some(ending) = inbox.ending {
                break ending;
            }
            self.engine.remember(inbox.addresses.into());
            self.drain();
            self.hand_on_late();
            self.engine.advance(self.started.elapsed());
            self.flush();
            self.wait().await;
        };
        if ending == Ending::Leave {
            self.say_farewell().await;
        }
    }

    /// Waits for a packet, a request of the owner, or a timer.
    async fn wait(&self) {
        let timer = async {
            match self.engine.next_deadline() {
                Some(deadline) => tokio::time::sleep_until(self.started + deadline).await,
                None => std::future::pending().await,
            }
        };
        let late = async {
            match self.delays.next() {
                Some(due) => tokio::time::sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = self.datagrams.readable() => {}
            () = self.shared.wake.notified() => {}
            () = timer => {}
            () = late => {}
        }
    }

    fn drain(&mut self) {
        for _ in 0..DRAIN_MAX {
            let Some(length) = self.datagrams.try_receive(&mut self.buffer[..]) else { return };
            let now = self.started.elapsed();
            match self.seal.open(&mut self.buffer[..length]) {
                Ok(plain) => {
                    if self.delays.takes_in(&self.engine, plain) {
                        take_in(&mut self.engine, &self.shared, now, plain);
                    }
                }
                Err(rejected) => reject(&self.shared, Rejected::as_str(rejected), &rejected),
            }
        }
    }

    fn hand_on_late(&mut self) {
        for packet in self.delays.arrived() {
            match packet {
                DelayedPacket::Outgoing { to, to_all: true, bytes } => self.datagrams.send_to_all(&to, bytes),
                DelayedPacket::Outgoing { to, to_all: false, bytes } => self.datagrams.send(&to, bytes),
                DelayedPacket::Incoming(plain) => {
                    take_in(&mut self.engine, &self.shared, self.started.elapsed(), &plain)
                }
            }
        }
    }

    fn flush(&mut self) {
        for packet in self.engine.take_packets() {
            let Some(sealed) = self.seal.seal(&packet.bytes) else {
                tracing::error!(bytes = packet.bytes.len(), "a gossip packet could not be sealed");
                continue;
            };
            if !self.delays.sends(&self.engine, &packet, &sealed) {
                continue;
            }
            match packet.to_all {
                true => self.datagrams.send_to_all(&packet.to, sealed),
                false => self.datagrams.send(&packet.to, sealed),
            }
        }
        if let Some(view) = self.engine.take_view() {
            count(&view);
            self.view.send_replace(view);
        }
    }

    async fn say_farewell(&mut self) {
        self.engine.leave(self.started.elapsed());
        self.flush();
        for _ in 1..FAREWELLS {
            tokio::time::sleep(FAREWELL_PAUSE).await;
            self.engine.repeat_farewell(self.started.elapsed());
            self.flush();
        }
    }
}

fn take_in(engine: &mut Engine, shared: &Shared, now: Duration, plain: &[u8]) {
    if let Err(refused) = engine.receive(now, plain) {
        reject(shared, "undecodable", &refused);
    }
}

/// Counts a packet that is rejected without an answer, and logs at most one per second.
fn reject(shared: &Shared, reason: &'static str, detail: &dyn std::fmt::Display) {
    shared.rejected.fetch_add(1, Ordering::Relaxed);
    metrics::counter!(names::GOSSIP_REJECTED, "reason" => reason).increment(1);
    if let Some(left_out) = REJECTED.admit() {
        tracing::warn!(reason, %detail, left_out, "discarded a gossip packet");
    }
}

fn count(view: &View) {
    for state in State::ALL {
        let members = view.values().filter(|member| member.state == state).count();
        metrics::gauge!(names::GOSSIP_MEMBERS, "state" => state.as_str()).set(members as f64);
    }
}
