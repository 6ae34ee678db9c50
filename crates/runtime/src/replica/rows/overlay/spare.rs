//! The buffers of a checkpoint, which the next one uses again. A shard clears them when it is idle.

use parking_lot::Mutex;
use std::sync::Arc;

/// Up to `MAX` empty buffers. Clones share them.
pub struct Spare<T, const MAX: usize>(Arc<Mutex<Vec<T>>>);

impl<T, const MAX: usize> Spare<T, MAX> {
    pub fn take(&self) -> Option<T> {
        self.0.lock().pop()
    }

    /// Drops the buffer if there are enough.
    pub fn keep(&self, buffer: T) {
        let mut kept = self.0.lock();
        if kept.len() < MAX {
            kept.push(buffer);
        }
    }

    pub fn clear(&self) {
        *self.0.lock() = Vec::new();
    }
}

impl<T, const MAX: usize> Default for Spare<T, MAX> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T, const MAX: usize> Clone for Spare<T, MAX> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}
