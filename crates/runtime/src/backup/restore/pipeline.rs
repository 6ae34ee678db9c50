//! Keeps several batches of a restore in flight, so that no batch waits for the commit of the one before it.
//!
//! A shard declines a batch that overtakes an earlier one, for example after a change of its owner. Such a batch is sent
//! once more, when all earlier ones are done.

use super::{Batch, RestoreError, declined};
use crate::{
    replica::transfer::backup::{Declined, RestoreAnswer},
    request::Unavailable,
};
use futures::{StreamExt as _, future::BoxFuture, stream::FuturesOrdered};
use quorate_entity::ShardId;

/// Maximum size of the batches in flight, in bytes. One more batch may exceed it. A shard may apply all of them before
/// its next checkpoint, together with the states and list rows that it computes from them.
const IN_FLIGHT_BYTES_MAX: usize = 3 << 20;
/// Maximum number of batches in flight.
const IN_FLIGHT_MAX: usize = 128;

/// Sends a batch to the owner of a shard.
pub type SendBatch = Box<dyn Fn(ShardId, Batch) -> BoxFuture<'static, Result<RestoreAnswer, Unavailable>> + Send>;

/// The batches in flight, oldest first. They make progress only during calls of this type.
pub struct Pipeline {
    send: SendBatch,
    in_flight: FuturesOrdered<BoxFuture<'static, Answered>>,
    bytes: usize,
}

struct Answered {
    shard: ShardId,
    batch: Batch,
    is_retry: bool,
    answer: Result<RestoreAnswer, Unavailable>,
}

impl Pipeline {
    pub fn new(send: SendBatch) -> Self {
        Self { send, in_flight: FuturesOrdered::new(), bytes: 0 }
    }

    /// Waits until there is room, and adds a batch.
    pub async fn add(&mut self, shard: ShardId, batch: Batch) -> Result<(), RestoreError> {
        while self.bytes >= IN_FLIGHT_BYTES_MAX || self.in_flight.len() >= IN_FLIGHT_MAX {
            self.advance().await?;
        }
        self.bytes += bytes_of(&batch);
        self.in_flight.push_back(self.request(shard, batch, false));
        Ok(())
    }

    /// Waits until the shards have all batches.
    pub async fn finish(&mut self) -> Result<(), RestoreError> {
        while !self.in_flight.is_empty() {
            self.advance().await?;
        }
        Ok(())
    }

    /// Goes on with the batches while it waits for `work`.
    pub async fn during<T>(&mut self, mut work: impl Future<Output = T> + Unpin) -> Result<T, RestoreError> {
        loop {
            tokio::select! {
                biased;
                advanced = self.advance(), if !self.in_flight.is_empty() => advanced?,
                output = &mut work => return Ok(output),
            }
        }
    }

    /// Handles the answer to the oldest batch. It loses nothing if it is cancelled.
    async fn advance(&mut self) -> Result<(), RestoreError> {
        let Some(Answered { shard, batch, is_retry, answer }) = self.in_flight.next().await else { return Ok(()) };
        match answer? {
            RestoreAnswer::Declined(Declined::OutOfOrder) if !is_retry => {
                self.in_flight.push_front(self.request(shard, batch, true));
            }
            RestoreAnswer::Declined(why) => return Err(declined(shard, why)),
            RestoreAnswer::Done | RestoreAnswer::Before => self.bytes -= bytes_of(&batch),
        }
        Ok(())
    }

    fn request(&self, shard: ShardId, batch: Batch, is_retry: bool) -> BoxFuture<'static, Answered> {
        let answer = (self.send)(shard, batch.clone());
        Box::pin(async move { Answered { shard, batch, is_retry, answer: answer.await } })
    }
}

fn bytes_of(batch: &Batch) -> usize {
    batch.iter().map(|(_, chunk)| chunk.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt as _, future};
    use parking_lot::Mutex;
    use std::sync::Arc;

    fn batch(number: u64, bytes: usize) -> Batch {
        vec![(number, vec![0; bytes].into())]
    }

    #[test]
    fn batches_in_flight_are_bounded_in_bytes_and_number() {
        for (bytes, expected) in [(IN_FLIGHT_BYTES_MAX / 24, 24), (1, IN_FLIGHT_MAX)] {
            let mut pipeline = Pipeline::new(Box::new(|_, _| future::pending().boxed()));
            let is_added = |number: &u64| pipeline.add(ShardId(0), batch(*number, bytes)).now_or_never().is_some();
            assert_eq!((0..1000).take_while(is_added).count(), expected);
        }
    }

    #[tokio::test]
    async fn batches_that_overtake_a_slow_one_are_sent_again_in_order() {
        let applied = Arc::new(Mutex::new(Vec::new()));
        let of_shard = applied.clone();
        let mut pipeline = Pipeline::new(Box::new(move |_, batch| {
            let applied = of_shard.clone();
            Box::pin(async move {
                let number = batch[0].0;
                if number == 1 {
                    tokio::task::yield_now().await;
                }
                let mut applied = applied.lock();
                if number != applied.len() as u64 {
                    return Ok(RestoreAnswer::Declined(Declined::OutOfOrder));
                }
                applied.push(number);
                Ok(RestoreAnswer::Done)
            })
        }));
        for number in 0..4 {
            pipeline.add(ShardId(0), batch(number, 1)).await.expect("added");
        }
        pipeline.finish().await.expect("all are applied");
        assert_eq!((applied.lock().clone(), pipeline.bytes), (vec![0, 1, 2, 3], 0));

        pipeline.add(ShardId(0), batch(9, 1)).await.expect("added");
        let failed = pipeline.during(future::pending::<()>()).await;
        assert_eq!(failed, Err(RestoreError::Superseded { shard: ShardId(0) }), "it is declined twice");
    }
}
