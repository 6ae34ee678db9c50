//! Buffers that a busy node uses again. A shard clears its own when it is idle.

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use std::sync::{Arc, LazyLock};

/// Maximum number of buffers that the process keeps for [`short_lived`].
const SHORT_LIVED_MAX: usize = 32;
/// A larger buffer is freed.
const SHORT_LIVED_BYTES_MAX: usize = 32 << 10;

static SHORT_LIVED: LazyLock<Spare<BytesMut, SHORT_LIVED_MAX>> = LazyLock::new(Spare::default);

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

/// The bytes that `write` appends, in a buffer that is used again after their drop on any thread. The buffer can be much
/// larger than the bytes, so they must not go into a cache.
pub fn short_lived(write: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut buffer = SHORT_LIVED.take().unwrap_or_default();
    write(&mut buffer);
    Bytes::from_owner(ShortLived(buffer))
}

struct ShortLived(BytesMut);

impl AsRef<[u8]> for ShortLived {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for ShortLived {
    fn drop(&mut self) {
        if self.0.capacity() <= SHORT_LIVED_BYTES_MAX {
            self.0.clear();
            SHORT_LIVED.keep(std::mem::take(&mut self.0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_lived_bytes_have_nothing_of_earlier_ones_and_leave_bounded_memory() {
        let filled = |byte, len| short_lived(|buffer| buffer.extend_from_slice(&vec![byte; len]));
        let part = filled(1, 100).slice(..3);
        let sizes = [SHORT_LIVED_BYTES_MAX + 1, 100].into_iter().cycle().take(4 * SHORT_LIVED_MAX);
        drop(sizes.map(|len| filled(2, len)).collect::<Vec<_>>());
        assert_eq!([&part[..], &filled(3, 3)], [[1; 3], [3; 3]]);
        let kept = SHORT_LIVED.0.lock();
        assert!(kept.len() <= SHORT_LIVED_MAX);
        assert!(kept.iter().all(|buffer| buffer.capacity() <= SHORT_LIVED_BYTES_MAX));
    }
}
