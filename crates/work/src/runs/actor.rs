//! The decisions of an actor.

use super::{
    Json,
    change::{Change, Outcome},
    commit::{Op, Then},
    limits::{TIMER_BYTES_MAX, TIMERS_MAX},
    mailbox::{Actor, Answer, Timer},
    messages::{Command, Fact, Message, Rejection, Reply},
    state::Phase,
    text,
};
use crate::tasks::{End, parent::ChildEnd};
use std::sync::Arc;

impl Change<'_> {
    fn actor(&self) -> &Actor {
        self.state.actor.as_deref().expect("only an actor gets here")
    }

    /// Adds a message to the inbox. The first one creates the actor.
    pub(super) fn deliver(&mut self, kind: &str, message: Message) -> Reply {
        if !self.state.exists() {
            self.emit(Fact::ActorCreated { kind: kind.into(), instance: self.context.random });
        }
        Reply::Received(self.receive(message, None))
    }

    pub(super) fn of_actor(&mut self, command: Command) -> Outcome {
        match command {
            Command::Delete => self.emit(Fact::Cleared { has_inbox: true }),
            Command::ChildEnded(ended) => _ = self.receive(notification(ended), None),
            _ => return Err(Rejection::NotFound),
        }
        Ok(Reply::Nothing)
    }

    pub(super) fn actor_ops(
        &mut self,
        ops: Vec<Op>,
        code_version: u32,
        trace: Option<&Arc<str>>,
    ) -> Result<(), Rejection> {
        for (number, op) in ops.into_iter().enumerate() {
            match op {
                Op::Turn { through, state, answers, expires_ms } => {
                    self.turn(through, state.map(|state| (state, code_version)), answers, expires_ms)?;
                }
                Op::Child { child, notify, .. } => {
                    let seed = format!("{:x}-{number}", self.context.random);
                    self.start_child(child, &seed, notify, trace);
                }
                Op::Send { to, command, .. } => self.send(to, *command, trace),
                Op::SetTimer { name, at_ms, message } => self.emit(Fact::TimerSet(Timer { name, at_ms, message })),
                Op::RemoveTimer { name } => self.emit(Fact::TimerRemoved { name }),
                _ => {
                    return Err(Rejection::Invalid(
                        "an actor has only the ops `turn`, `timer`, `child` and `send`".into(),
                    ));
                }
            }
        }
        let timers = &self.actor().timers;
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
    pub(super) fn end_turn(&mut self, then: &Then) -> Result<(), Rejection> {
        match then {
            Then::Park => self.emit(Fact::Queued { from_ms: 0 }),
            Then::Delete => self.emit(Fact::Cleared { has_inbox: false }),
            _ => return Err(Rejection::Invalid("then: only a workflow can end or restart".into())),
        }
        Ok(())
    }

    /// Drops the first message. Its caller gets an error.
    pub(super) fn skip_message(&mut self) {
        let Some(actor) = self.state.actor.as_ref().filter(|actor| actor.waiting() > 0) else { return };
        let (through, expires_at_ms) = (actor.done + 1, actor.expires_at_ms);
        let answers =
            vec![Answer { number: through, json: text("an operator has skipped the message"), is_error: true }];
        self.emit(Fact::Turned { through, state: None, answers, expires_at_ms });
    }

    /// Turns timers into messages, and deletes an idle actor at its expiry, in the order of their times.
    pub(super) fn fire_timers(&mut self) {
        while let Some(due_ms) = self.state.next_step_ms().filter(|due_ms| *due_ms <= self.context.now_ms) {
            match self.actor().next_timer().filter(|timer| timer.at_ms == due_ms).cloned() {
                Some(timer) => _ = self.receive(timer.message, Some(timer.name)),
                None if self.state.phase == Phase::Waiting => self.emit(Fact::Cleared { has_inbox: false }),
                None => return,
            }
        }
    }

    /// Returns the number of the message.
    fn receive(&mut self, message: Message, timer: Option<Arc<str>>) -> u64 {
        let number = self.actor().received + 1;
        self.emit(Fact::Received { message, number, id: self.context.random, sequence: self.next_sequence(), timer });
        number
    }

    fn turn(
        &mut self,
        through: u64,
        state: Option<(Json, u32)>,
        mut answers: Vec<Answer>,
        expires_ms: Option<u64>,
    ) -> Result<(), Rejection> {
        let (first, last) = (self.actor().done + 1, self.actor().received);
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
        self.emit(Fact::Turned { through, state, answers, expires_at_ms });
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
