//! The memory of delivered effects, for the next ones. Most effects leave the outbox within a second.

use super::{Delivery, Outgoing};
use crate::replica::entry::{TaskRef, VersionedRef};
use quorate_entity::{Task, Versioned};

/// Maximum number of kept values of each kind. One log item removes up to half as many effects.
const SPARE_EFFECTS_MAX: usize = 1024;
/// A larger buffer is freed.
const BUFFER_BYTES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct SpareEffects {
    #[expect(clippy::vec_box, reason = "the boxes are what is used again")]
    boxes: Vec<Box<Outgoing>>,
    buffers: Vec<Vec<u8>>,
    texts: Vec<String>,
}

impl SpareEffects {
    pub fn keep(&mut self, mut delivered: Box<Outgoing>) {
        let buffer = std::mem::take(match &mut delivered.delivery {
            Delivery::Tell { command, .. } => &mut command.bytes,
            Delivery::Task(queued) => {
                queued.last_error = None;
                let texts = [&mut queued.task.tag, &mut queued.task.handler].map(std::mem::take);
                self.texts.extend(texts.into_iter().filter(|text| text.capacity() <= BUFFER_BYTES_MAX));
                self.texts.truncate(SPARE_EFFECTS_MAX);
                &mut queued.task.payload
            }
        });
        if self.buffers.len() < SPARE_EFFECTS_MAX && buffer.capacity() <= BUFFER_BYTES_MAX {
            self.buffers.push(buffer);
        }
        if self.boxes.len() < SPARE_EFFECTS_MAX {
            self.boxes.push(delivered);
        }
    }

    pub fn boxed(&mut self, outgoing: Outgoing) -> Box<Outgoing> {
        let Some(mut spare) = self.boxes.pop() else { return Box::new(outgoing) };
        *spare = outgoing;
        spare
    }

    pub fn command(&mut self, command: &VersionedRef<'_>) -> Versioned {
        Versioned { version: command.version, bytes: copy(command.bytes, &mut self.buffers) }
    }

    pub fn task(&mut self, task: &TaskRef<'_>) -> Task {
        let [handler, tag] = [task.handler, task.tag].map(|text| copy(text, &mut self.texts));
        Task { handler, tag, payload: copy(task.payload, &mut self.buffers), retry: task.retry }
    }
}

fn copy<T: ToOwned<Owned: Default> + ?Sized>(value: &T, spare: &mut Vec<T::Owned>) -> T::Owned {
    let mut copy = spare.pop().unwrap_or_default();
    value.clone_into(&mut copy);
    copy
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{replica::applied::QueuedTask, request::CausalChain};
    use quorate_entity::{EntityKey, Retry};

    fn job(task: Task) -> Outgoing {
        let from = EntityKey::new("order", "a").unwrap();
        Outgoing { from, delivery: Delivery::Task(QueuedTask::new(task, 1)), chain: CausalChain::default() }
    }

    #[test]
    fn new_effect_has_nothing_of_the_one_whose_memory_it_uses() {
        let mut spare = SpareEffects::default();
        spare.keep(Box::new(job(Task::new("a long handler", "a long tag", vec![9_u8; 100]))));
        let task = spare.task(&TaskRef { handler: "mail", tag: "", payload: &[1], retry: Retry::default() });
        assert_eq!(task.payload.capacity(), 100);
        assert_eq!(*spare.boxed(job(task)), job(Task::new("mail", "", vec![1_u8])));
    }

    #[test]
    fn kept_memory_is_bounded() {
        let mut spare = SpareEffects::default();
        for number in 0..3 * SPARE_EFFECTS_MAX {
            spare.keep(Box::new(job(Task::new("mail", "tag", vec![0_u8; number % 2 * 1000]))));
        }
        let SpareEffects { boxes, buffers, texts } = spare;
        assert_eq!([boxes.len(), buffers.len(), texts.len()], [SPARE_EFFECTS_MAX; 3]);
        assert!(buffers.iter().all(|buffer| buffer.capacity() <= BUFFER_BYTES_MAX));
    }
}
