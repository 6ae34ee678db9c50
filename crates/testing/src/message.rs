//! The effects that wait in a world, and those that it has given up.

use quorate_entity::{Entity, EntityKey, Task, Versioned, decode_command};

/// A tell, an ask, the replies to asks, a timer, a job or the outcome of a job that waits in a [`World`](crate::World).
#[derive(Debug, Clone)]
pub struct Message {
    pub(crate) sender: EntityKey,
    pub(crate) content: Content,
    pub(crate) due_ms: u64,
    /// Number of effects in a row that have led to this one.
    pub(crate) chain: u32,
    /// The number of its receiver's refusals, and the time of the first.
    pub(crate) refused: Option<(u32, u64)>,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    Tell {
        to: EntityKey,
        command: Versioned,
    },
    Ask {
        to: EntityKey,
        command: Versioned,
        tag: String,
        id: AskId,
    },
    /// `command` is the result of `Entity::replied`.
    Replies {
        tag: String,
        command: Versioned,
        gathering: u64,
    },
    Timer {
        name: String,
        command: Versioned,
    },
    Task(Queued),
    /// `error` is the reason why the job was given up.
    Outcome {
        task: Queued,
        command: Versioned,
        error: Option<String>,
    },
}

/// Identifies one ask in its world.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AskId {
    /// The number that the asks of one effect share.
    pub gathering: u64,
    /// The position among those asks.
    pub index: usize,
}

/// A job and its progress.
#[derive(Debug, Clone)]
pub(crate) struct Queued {
    pub task: Task,
    /// Identifies the job in its idempotency key.
    pub number: u64,
    pub queued_at_ms: u64,
    pub deadline_ms: Option<u64>,
    pub failures: u32,
    pub last_error: Option<String>,
    /// True if no attempt reaches the handler.
    pub is_unreachable: bool,
}

/// A message that was given up.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DeadLetter {
    /// The tell, the ask, the replies or the job.
    pub message: Message,
    /// The reason why it was given up.
    pub error: String,
}

impl Message {
    pub(crate) fn new(sender: &EntityKey, content: Content, due_ms: u64, chain: u32) -> Self {
        Self { sender: sender.clone(), content, due_ms, chain, refused: None }
    }

    /// The entity whose decision had this effect.
    pub fn sender(&self) -> &EntityKey {
        &self.sender
    }

    /// The entity that gets the command. Replies, timers and the outcomes of jobs return to their sender.
    pub fn receiver(&self) -> &EntityKey {
        match &self.content {
            Content::Tell { to, .. } | Content::Ask { to, .. } => to,
            Content::Replies { .. } | Content::Timer { .. } | Content::Task(_) | Content::Outcome { .. } => {
                &self.sender
            }
        }
    }

    /// The earliest time of delivery, in milliseconds since the Unix epoch.
    pub fn due_ms(&self) -> u64 {
        self.due_ms
    }

    /// The command, if this is one for an entity of type `E`.
    pub fn command<E: Entity>(&self) -> Option<E::Command> {
        let command = self.encoded_command().filter(|_| &*self.receiver().entity_type == E::TYPE)?;
        decode_command::<E>(command).ok()
    }

    /// The job, if this is one that has not ended.
    pub fn task(&self) -> Option<&Task> {
        if let Content::Task(queued) = &self.content { Some(&queued.task) } else { None }
    }

    pub(crate) fn encoded_command(&self) -> Option<&Versioned> {
        match &self.content {
            Content::Tell { command, .. }
            | Content::Ask { command, .. }
            | Content::Replies { command, .. }
            | Content::Timer { command, .. }
            | Content::Outcome { command, .. } => Some(command),
            Content::Task(_) => None,
        }
    }

    /// The sender and the receiver, if this is a tell or an ask.
    pub(crate) fn pair(&self) -> Option<(&EntityKey, &EntityKey)> {
        matches!(self.content, Content::Tell { .. } | Content::Ask { .. }).then(|| (&self.sender, self.receiver()))
    }

    pub(crate) fn is_timer(&self, entity: &EntityKey, wanted: &str) -> bool {
        matches!(&self.content, Content::Timer { name, .. } if name == wanted) && self.sender == *entity
    }

    /// Names the message in the list of steps.
    pub(crate) fn label(&self) -> String {
        let sender = &self.sender;
        match &self.content {
            Content::Tell { to, .. } => format!("tell from {sender} to {to}"),
            Content::Ask { to, tag, .. } => format!("ask `{tag}` from {sender} to {to}"),
            Content::Replies { tag, .. } => format!("replies to `{tag}` of {sender}"),
            Content::Timer { name, .. } => format!("timer `{name}` of {sender}"),
            Content::Task(queued) => format!("task `{}` of {sender}", queued.task.handler),
            Content::Outcome { task, .. } => format!("outcome of task `{}` of {sender}", task.task.handler),
        }
    }
}
