//! The delivery of one subject's events to one endpoint. It records how far they have been sent.
//!
//! ```text
//!            poke: a wanted event was committed
//!   idle ────────────────────────────────────▶ round: a job that sends in order
//!     ▲                                         │  │  ▲
//!     └─────────── no events left ──────────────┘  │  └── dead letter retried, or discarded (skips one)
//!                                                  ▼
//!                                    halted: a dead letter; new events wait
//! ```
//!
//! At most one round is in progress, and a round sends one event after the other. This keeps them in
//! order. The subject's history is the queue; only event numbers are stored here.
//!
//! Pokes arrive in any order. A round sends the events that were poked. It also sends the events
//! committed since the endpoint was registered, even if their poke has not arrived yet, so a late poke
//! normally finds its event sent. If a clock was wrong and the event was not sent, the delivery goes back
//! to it. The events after it are then sent again, in order and under the same ids.
//!
//! Deliveries are also the log of an endpoint: each is in a list, with its latest result.

use quorate_entity::{Codec, Context, Decision, Effect, Entity, Row, TaskOutcome, newest_first};
use serde::{Deserialize, Serialize};

/// The name of the queue of the endpoint in this slot.
pub fn handler(slot: u8) -> String {
    format!("webhook-{slot}")
}

/// The list of an endpoint's deliveries, the latest first.
pub const LIST: &str = "endpoint";

/// The entity; its id is `<endpoint>:<type>:<id>`.
pub struct Delivery;

/// The progress of one subject's events to one endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Events up to this number are finished.
    pub done: u64,
    /// Wanted events from this number to `done` were sent. Earlier ones were not, because the endpoint
    /// did not exist then.
    pub sent_from: u64,
    /// The number of the endpoint's queue.
    pub slot: u8,
    /// The number of rounds started so far.
    pub rounds: u64,
    /// The round that is in progress or halted; `None` while the delivery is idle.
    pub round: Option<RoundInProgress>,
    /// The lowest number poked since the round began.
    pub poked: Option<u64>,
    /// The highest number that was poked or sent. If a round ends before it, another one follows.
    pub last: u64,
    /// True if the round's job has failed permanently and is a dead letter.
    pub halted: bool,
    /// The delivery's entry in the endpoint's log.
    pub latest: Latest,
}

/// The latest result, for the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latest {
    /// The id of the endpoint. Empty before the first round.
    pub endpoint: String,
    /// The time of the latest change.
    pub at_ms: u64,
    /// The types of the events that the latest round sent.
    pub sent: Vec<String>,
    /// Why the next event is not sent, if it was given up.
    pub error: Option<String>,
}

/// A round that has started and not finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundInProgress {
    /// The number of the round, from 1. It is the tag of the round's job.
    pub number: u64,
    /// The round starts after this event.
    pub after: u64,
    /// Events from this number on are sent, however old they are.
    pub from: u64,
}

/// The work of one round: the payload of its job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The id of the endpoint.
    pub endpoint: String,
    /// The entity type of the subject, or the marker of a test event.
    pub subject_type: String,
    /// The id of the subject; random for a test event.
    pub subject_id: String,
    /// Start after this event.
    pub after: u64,
    /// Events from this number on were poked. Earlier ones are sent if they are not too old.
    pub from: u64,
    /// Skip the first event that is to be sent: its dead letter was discarded.
    pub skip: bool,
}

/// The result of one delivery round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Progress {
    /// Finished up to `reached`. If events were left out as too old, none before `sent_from` was sent.
    Reached {
        /// The number of the last event that the round finished.
        reached: u64,
        /// The number from which events were sent; `None` if none was left out as too old.
        sent_from: Option<u64>,
        /// The types of the events that were sent.
        sent: Vec<String>,
    },
    /// The endpoint was deleted or disabled, or the subject was deleted.
    Stopped,
    /// The endpoint did not accept a test event. It is not sent again.
    TestFailed {
        /// Why the attempt failed.
        error: String,
    },
}

/// A message to a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// The endpoint wants the subject's events `first` and `last`, and perhaps some between them.
    Poke {
        /// The number of the first wanted event.
        first: u64,
        /// The number of the last wanted event.
        last: u64,
        /// The number of the endpoint's queue.
        slot: u8,
    },
    /// The job of a round has finished, or has failed permanently.
    RoundEnded {
        /// The number of the round, as text.
        tag: String,
        /// The progress of the round, or the error that halts the delivery.
        result: Result<Progress, String>,
    },
    /// The dead letter of a round was discarded: skip the event that failed, and continue.
    RoundDiscarded {
        /// The number of the round, as text.
        tag: String,
    },
    /// Send all events of the subject again, unless a round is in progress. This replaces a halted round.
    SendAgain {
        /// The number of the endpoint's queue.
        slot: u8,
    },
    /// From the retention: delete the delivery, because its subject is deleted.
    Delete,
}

/// A change to a delivery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// The endpoint wants events in this range.
    Poked {
        /// The number of the first wanted event.
        first: u64,
        /// The number of the last wanted event.
        last: u64,
        /// The number of the endpoint's queue.
        slot: u8,
    },
    /// A new round began.
    RoundStarted {
        /// The round starts after this event.
        after: u64,
        /// Events from this number on are sent, however old they are.
        from: u64,
    },
    /// The round finished.
    Reached {
        /// The number of the last event that the round finished.
        reached: u64,
        /// The new value of `State::sent_from`; `None` keeps it.
        sent_from: Option<u64>,
    },
    /// The round ended, because the endpoint was deleted or disabled.
    Stopped,
    /// The round failed permanently. New events wait until its dead letter is retried or discarded.
    Halted {
        /// Why the round failed.
        error: String,
    },
    /// The dead letter was discarded, so the next round skips the event that failed.
    Skipped,
    /// The entry of the log, after the events before it.
    Logged(Latest),
}

/// This entity never refuses a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Never {}

impl Entity for Delivery {
    const TYPE: &'static str = "webhook_delivery";
    const IS_BUILT_IN: bool = true;
    const IS_INTERNAL: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 1;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = ();
    type Rejection = Never;

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let mut step = Step { state: state.clone(), events: Vec::new(), start: None, ended: None };
        match command {
            Command::Delete => return Decision::reply(()).with(Effect::erase()),
            Command::Poke { first, last, slot } => step.poke(first, last, slot),
            Command::RoundEnded { tag, result } if state.is_under_way(&tag) => step.end(result),
            Command::RoundDiscarded { tag } if state.is_under_way(&tag) => step.skip(),
            // Newer dead letters may have pushed out that of a halted round, and nothing else would end it then. If the
            // letter is still retried, it repeats events in order and under their ids, and its result is ignored.
            Command::SendAgain { slot } if state.round.is_none() || state.halted => step.send_again(slot),
            // The result of an earlier round: ignore it.
            Command::RoundEnded { .. } | Command::RoundDiscarded { .. } | Command::SendAgain { .. } => {}
        }
        step.log(context);
        let task = step.task(context.id);
        Decision::accept(step.events, ()).with_all(task)
    }

    fn evolve(state: &mut State, event: &Event) {
        match event {
            Event::Poked { first, last, slot } => {
                state.poked = Some(state.poked.map_or(*first, |lowest| lowest.min(*first)));
                state.last = state.last.max(*last);
                state.slot = *slot;
            }
            Event::RoundStarted { after, from } => {
                state.rounds += 1;
                state.done = *after;
                state.sent_from = state.sent_from.min(*from);
                state.round = Some(RoundInProgress { number: state.rounds, after: *after, from: *from });
                state.poked = None;
                state.halted = false;
            }
            Event::Reached { reached, sent_from } => {
                state.done = state.done.max(*reached);
                // An event that was sent before its poke is sent again if the delivery goes back before it.
                state.last = state.last.max(*reached);
                state.sent_from = sent_from.unwrap_or(state.sent_from);
                state.round = None;
            }
            Event::Stopped => {
                state.round = None;
                state.last = state.done;
            }
            Event::Halted { .. } => state.halted = true,
            Event::Skipped => {}
            Event::Logged(latest) => state.latest = latest.clone(),
        }
    }

    fn rows(state: &State) -> Vec<Row> {
        let Latest { endpoint, at_ms, .. } = &state.latest;
        match endpoint.is_empty() {
            true => Vec::new(),
            false => vec![Row::new(LIST, endpoint.clone(), newest_first(*at_ms))],
        }
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        Some(Command::RoundEnded { tag: outcome.tag.clone(), result: outcome.read() })
    }

    fn task_discarded(_handler: &str, tag: &str) -> Option<Command> {
        Some(Command::RoundDiscarded { tag: tag.to_owned() })
    }
}

impl State {
    /// True if `tag` is the tag of the job that the delivery waits for.
    fn is_under_way(&self, tag: &str) -> bool {
        self.round.is_some_and(|round| tag == round.number.to_string())
    }
}

/// One decision.
struct Step {
    state: State,
    events: Vec<Event>,
    /// `Some` if this decision starts a round: true if the round skips an event.
    start: Option<bool>,
    /// `Some` if a round has ended: the types of the events that it sent, or why it gave up.
    ended: Option<Result<Vec<String>, String>>,
}

impl Step {
    fn happen(&mut self, event: Event) {
        Delivery::evolve(&mut self.state, &event);
        self.events.push(event);
    }

    fn poke(&mut self, first: u64, last: u64, slot: u8) {
        let sent = first >= self.state.sent_from && last <= self.state.done;
        if self.state.round.is_none() && sent {
            return;
        }
        self.happen(Event::Poked { first, last, slot });
        self.go_on(None);
    }

    fn end(&mut self, result: Result<Progress, String>) {
        let mut before = self.state.round;
        match result {
            Ok(Progress::Reached { reached, sent_from, sent }) => {
                self.happen(Event::Reached { reached, sent_from });
                self.ended = Some(Ok(sent));
            }
            Ok(Progress::TestFailed { error }) => {
                self.happen(Event::Reached { reached: self.state.last, sent_from: None });
                self.ended = Some(Err(error));
            }
            Ok(Progress::Stopped) => {
                // Pokes since the round began came from nodes that knew the endpoint as enabled, so they still count.
                let since = self.state.poked.map(|first| (first, self.state.last));
                before = None;
                self.happen(Event::Stopped);
                self.ended = Some(Err("the endpoint was disabled".to_owned()));
                if let Some((first, last)) = since {
                    self.happen(Event::Poked { first, last, slot: self.state.slot });
                }
            }
            Err(error) => {
                self.ended = Some(Err(error.clone()));
                return self.happen(Event::Halted { error });
            }
        }
        self.go_on(before);
    }

    /// Starts a round if there is something to send and no round is in progress. Events that the previous
    /// round (`before`) did not reach are sent by the next one, however old they are.
    fn go_on(&mut self, before: Option<RoundInProgress>) {
        let State { done, sent_from, poked, last, round, .. } = self.state;
        let (after, from) = match poked {
            _ if round.is_some() => return,
            // The poke came late, and its event was left out.
            Some(first) if first < sent_from => (done.min(first.saturating_sub(1)), first),
            _ if last <= done => return,
            _ => {
                let from = [poked, before.map(|round| round.from)].into_iter().flatten().min();
                (done, from.unwrap_or(0).max(done + 1))
            }
        };
        self.begin(after, from, false);
    }

    /// Starts the same round again, without the event that could not be sent.
    fn skip(&mut self) {
        let Some(RoundInProgress { after, from, .. }) = self.state.round else { return };
        let poked = self.state.poked.map(|first| (first, self.state.last));
        self.happen(Event::Skipped);
        self.begin(after, from, true);
        if let Some((first, last)) = poked {
            // These pokes are handled when the round is over.
            self.happen(Event::Poked { first, last, slot: self.state.slot });
        }
    }

    fn send_again(&mut self, slot: u8) {
        self.happen(Event::Poked { first: 1, last: self.state.last.max(1), slot });
        self.begin(0, 1, false);
    }

    /// Adds an entry to the log when a round starts or ends.
    fn log(&mut self, context: &Context<'_>) {
        let (sent, error) = match self.ended.take() {
            Some(Ok(sent)) if !sent.is_empty() => (sent, None),
            Some(Err(error)) => (self.state.latest.sent.clone(), Some(error)),
            None if self.start.is_none() => return,
            _ => (self.state.latest.sent.clone(), None),
        };
        let endpoint = context.id.split(':').next().unwrap_or_default().to_owned();
        self.happen(Event::Logged(Latest { endpoint, at_ms: context.now_ms, sent, error }));
    }

    fn begin(&mut self, after: u64, from: u64, skip: bool) {
        self.happen(Event::RoundStarted { after, from });
        self.start = Some(skip);
    }

    fn task(&self, id: &str) -> Option<Effect> {
        let (skip, RoundInProgress { number, after, from }) = (self.start?, self.state.round?);
        let mut parts = id.splitn(3, ':').map(str::to_owned);
        let (endpoint, subject_type, subject_id) = (parts.next()?, parts.next()?, parts.next()?);
        let round = Round { endpoint, subject_type, subject_id, after, from, skip };
        Some(Effect::job(handler(self.state.slot), number.to_string(), round))
    }
}

/// The id of the delivery of a subject's events to an endpoint.
pub fn id(endpoint: &str, subject_type: &str, subject_id: &str) -> String {
    format!("{endpoint}:{subject_type}:{subject_id}")
}

#[cfg(test)]
mod tests;
