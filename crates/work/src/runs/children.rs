//! The tells of a run: to its children, to its parent, and to other runs.
//!
//! Children are created with tells. A job for each child would stay in the outbox until the child ends, and a full
//! outbox makes a shard refuse all clients.

use super::{
    Json, Run,
    commit::{ChildTask, NewChild},
    events::Events,
    id::{self, RunType},
    journal::EntryType,
    messages::{Command, Message, Parent, Start},
    shown,
};
use crate::tasks::{
    self, End, Spec, Task,
    parent::{ChildEnd, requested_by},
};
use quorate_entity::{Context, Effect};
use quorate_http::identity::derived_id;
use std::sync::Arc;

/// Adds tells to the effects of a decision. It changes nothing in the run.
pub(super) struct Tells<'a> {
    pub context: &'a Context<'a>,
    pub events: &'a Events,
    pub effects: &'a mut Vec<Effect>,
}

impl Tells<'_> {
    /// Returns the child's id, which follows from this run's instance and `seed`. `reports_to` names the entry or the
    /// method that gets its end.
    pub fn start_child(
        &mut self,
        child: NewChild,
        seed: &str,
        reports_to: Option<Arc<str>>,
        trace: Option<&Arc<str>>,
    ) -> Arc<str> {
        let origin = format!("{}/{:x}", self.context.id, self.events.state.instance);
        let is_linked = matches!(child, NewChild::LinkedTask(_));
        match child {
            NewChild::Task(task) | NewChild::LinkedTask(task) => {
                let id = tasks::id::derived(&task.queue, &origin, seed, 0);
                let create = self.create_task(*task, reports_to.as_deref(), is_linked);
                self.effects.push(Effect::tell::<Task>(id.as_str(), &create));
                id.into()
            }
            NewChild::Workflow { kind, key, start } => {
                let id = RunType::Workflow.id(&kind, &key.unwrap_or_else(|| derived_id("", &origin, seed)));
                let parent =
                    Parent { id: self.context.id.into(), instance: self.events.state.instance, name: reports_to };
                let start = Start { parent: Some(parent), trace: trace.cloned(), ..*start };
                self.effects.push(told(&id, Command::Start(Box::new(start))));
                id.into()
            }
        }
    }

    pub fn send(&mut self, to: String, command: Command, trace: Option<&Arc<str>>) {
        self.effects.push(match command {
            Command::Tell(message) => {
                Effect::tell::<Run>(to, &Command::Tell(Message { trace: trace.cloned(), ..message }))
            }
            command => told(&to, command),
        });
    }

    pub fn cancel_children(&mut self) {
        (0..self.events.workflow().entries.len()).for_each(|index| self.cancel_child(index));
    }

    /// Like [`Self::cancel_child`], but an attempt at a task that has begun goes on. Only its end shows that it has
    /// stopped, and the workflow may have to undo it.
    pub fn withdraw_child(&mut self, index: usize) {
        match self.events.workflow().entries[index].child.as_deref().filter(|child| id::parse(child).is_none()) {
            Some(task) => self.effects.push(Effect::tell::<Task>(task, &tasks::Command::Purge { bound: u64::MAX })),
            None => self.cancel_child(index),
        }
    }

    /// Does nothing unless the entry is a child that may still run. TELLS-IN-ORDER: the cancellation cannot overtake
    /// the creation.
    pub fn cancel_child(&mut self, index: usize) {
        let entry = &self.events.workflow().entries[index];
        let may_run = entry.is_open(EntryType::Child) || entry.is_cancellation();
        let Some(child) = entry.child.as_deref().filter(|_| may_run) else { return };
        let cancel = match id::parse(child) {
            Some(_) => Effect::tell::<Run>(
                child,
                &Command::CancelChild { instance: self.events.state.instance, name: entry.name.clone() },
            ),
            None => Effect::tell::<Task>(child, &tasks::Command::Cancel),
        };
        self.effects.push(cancel);
    }

    pub fn tell_parent(&mut self, parent: &Parent, end: End, outcome: Json) {
        let Some(name) = parent.name.clone() else { return };
        let ended = ChildEnd { name, child: self.context.id.into(), instance: Some(parent.instance), end, outcome };
        self.effects.push(Effect::tell::<Run>(&*parent.id, &Command::ChildEnded(ended)));
    }

    fn create_task(&self, task: ChildTask, reports_to: Option<&str>, is_linked: bool) -> tasks::Command {
        let spec = Box::new(Spec {
            queue: task.queue,
            payload: shown(&task.payload),
            priority: task.priority,
            // The tasks of one commit keep their order.
            sequence: self.context.now_ms.saturating_mul(1000) + self.effects.len().min(999) as u64,
            unique_key: None,
            run_at_ms: task.run_at_ms,
            deadline_ms: task.deadline_ms,
            policy: task.policy,
            requested_by: reports_to.map(|name| requested_by(self.context.id, name)),
            created_at_ms: 0,
        });
        match task.key {
            key if is_linked && reports_to.is_none() => {
                tasks::Command::CreateDetached { spec, key, parent: self.context.id.into() }
            }
            None => tasks::Command::Create(spec),
            key => tasks::Command::CreateWith { spec, key, or_claim: false },
        }
    }
}

/// A tell that becomes a dead letter if the run refuses it.
pub(super) fn told(id: &str, command: Command) -> Effect {
    Effect::tell::<Run>(id, &Command::Told(Box::new(command)))
}
