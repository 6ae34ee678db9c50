//! The decisions of an actor.
//!
//! A deleted actor keeps its message counter for 25 hours, so that no caller gets the reply to a different message with
//! the same number.

use super::{
    Json,
    children::Tells,
    commit::{Op, Then},
    events::{Events, Outcome},
    limits::{TIMER_BYTES_MAX, TIMERS_MAX},
    mailbox::{Answer, Timer},
    messages::{Command, Fact, Message, Rejection, Reply},
    state::Phase,
    text,
};
use crate::tasks::{End, parent::ChildEnd};
use quorate_entity::{Context, Effect};
use std::sync::Arc;

pub(super) struct ActorChange<'a> {
    pub context: &'a Context<'a>,
    pub events: &'a mut Events,
    pub effects: &'a mut Vec<Effect>,
}

impl ActorChange<'_> {
    /// Adds a message to the inbox. The first one creates the actor.
    pub fn deliver(&mut self, kind: &str, message: Message) -> Reply {
        if !self.events.state.exists() {
            self.events.emit(Fact::ActorCreated { kind: kind.into(), instance: self.context.random });
        }
        Reply::Received(self.receive(message, None))
    }

    pub fn decide(&mut self, command: Command) -> Outcome {
        match command {
            Command::Delete => self.events.emit(Fact::Cleared { has_inbox: true }),
            Command::ChildEnded(ended) => _ = self.receive(notification(ended), None),
            _ => return Err(Rejection::NotFound),
        }
        Ok(Reply::Nothing)
    }

    pub fn record(&mut self, ops: Vec<Op>, code_version: u32, trace: Option<&Arc<str>>) -> Result<(), Rejection> {
        for (number, op) in ops.into_iter().enumerate() {
            match op {
                Op::Turn { through, state, answers, expires_ms } => {
                    self.turn(through, state.map(|state| (state, code_version)), answers, expires_ms)?;
                }
                Op::Child { child, notify, .. } => {
                    let seed = format!("{:x}-{number}", self.context.random);
                    self.tells().start_child(child, &seed, notify, trace);
                }
                Op::Send { to, command, .. } => self.tells().send(to, *command, trace),
                Op::SetTimer { name, at_ms, message } => {
                    self.events.emit(Fact::TimerSet(Timer { name, at_ms, message }))
                }
                Op::RemoveTimer { name } => self.events.emit(Fact::TimerRemoved { name }),
                _ => {
                    return Err(Rejection::Invalid(
                        "an actor has only the ops `turn`, `timer`, `child` and `send`".into(),
                    ));
                }
            }
        }
        let timers = &self.events.actor().timers;
        match timers.iter().map(|timer| timer.message.bytes()).sum::<usize>() {
            _ if timers.len() > TIMERS_MAX => Err(Rejection::Invalid(format!(
                "the actor would have {} timers; the limit is {TIMERS_MAX}",
                timers.len()
            ))),
            0..=TIMER_BYTES_MAX => Ok(()),
            bytes => {
                Err(Rejection::TooLarge(format!("the timers would take {bytes} bytes; the limit is {TIMER_BYTES_MAX}")))
            }
        }
    }

    /// Carries out a `then` that differs from that of a workflow.
    pub fn end_turn(&mut self, then: &Then) -> Result<(), Rejection> {
        match then {
            Then::Park => self.events.emit(Fact::Queued { from_ms: 0 }),
            Then::Delete => self.events.emit(Fact::Cleared { has_inbox: false }),
            _ => return Err(Rejection::Invalid("then: only a workflow can end or restart".into())),
        }
        Ok(())
    }

    /// Drops the first message. Its caller gets an error.
    pub fn skip_message(&mut self) {
        let Some(actor) = self.events.state.actor.as_ref().filter(|actor| actor.waiting() > 0) else { return };
        let (through, expires_at_ms) = (actor.done + 1, actor.expires_at_ms);
        let answers =
            vec![Answer { number: through, json: text("an operator has skipped the message"), is_error: true }];
        self.events.emit(Fact::Turned { through, state: None, answers, expires_at_ms });
    }

    /// Turns timers into messages, and deletes an idle actor at its expiry, in the order of their times.
    pub fn fire_timers(&mut self) {
        while let Some(due_ms) = self.events.state.next_step_ms().filter(|due_ms| *due_ms <= self.context.now_ms) {
            match self.events.actor().next_timer().filter(|timer| timer.at_ms == due_ms).cloned() {
                Some(timer) => _ = self.receive(timer.message, Some(timer.name)),
                None if self.events.state.phase == Phase::Waiting => {
                    self.events.emit(Fact::Cleared { has_inbox: false })
                }
                None => return,
            }
        }
    }

    fn tells(&mut self) -> Tells<'_> {
        Tells { context: self.context, events: self.events, effects: self.effects }
    }

    /// Returns the number of the message.
    fn receive(&mut self, message: Message, timer: Option<Arc<str>>) -> u64 {
        let number = self.events.actor().received + 1;
        self.events.emit(Fact::Received {
            message,
            number,
            id: self.context.random,
            sequence: self.events.next_sequence(),
            timer,
        });
        number
    }

    fn turn(
        &mut self,
        through: u64,
        state: Option<(Json, u32)>,
        mut answers: Vec<Answer>,
        expires_ms: Option<u64>,
    ) -> Result<(), Rejection> {
        let (first, last) = (self.events.actor().done + 1, self.events.actor().received);
        if !(first..=last).contains(&through) {
            let waiting = if first > last { "none".to_owned() } else { format!("{first} to {last}") };
            return Err(Rejection::Conflict(format!("through: message {through} does not wait; waiting: {waiting}")));
        }
        answers.sort_by_key(|answer| answer.number);
        let is_twice = answers.windows(2).any(|pair| pair[0].number == pair[1].number);
        if is_twice || answers.iter().any(|answer| !(first..=through).contains(&answer.number)) {
            return Err(Rejection::Invalid(format!(
                "replies: each must have another number from {first} to {through}"
            )));
        }
        let expires_at_ms = expires_ms.map(|ms| self.context.now_ms.saturating_add(ms));
        self.events.emit(Fact::Turned { through, state, answers, expires_at_ms });
        Ok(())
    }
}

/// The message that tells an actor the end of its child.
fn notification(ended: ChildEnd) -> Message {
    let (status, member) = match ended.end {
        End::Succeeded => ("succeeded", "value"),
        End::Failed => ("failed", "error"),
        End::Cancelled => ("cancelled", "error"),
    };
    let args = format!(r#"[{{"id":{},"status":"{status}","{member}":{}}}]"#, text(&ended.child), ended.outcome);
    Message { method: ended.name, args: args.into(), kwargs: "{}".into(), trace: None }
}
