//! Spreads records through foca's broadcasts.

use super::{
    identity::Identity,
    record::{Record, Records},
};
use parking_lot::Mutex;
use quorate_entity::NodeId;
use std::{convert::Infallible, sync::Arc};

/// The records, shared by the engine and foca, because foca owns its broadcast handler. The lock is never contended:
/// both run on one Tokio task.
#[derive(Clone)]
pub(super) struct RecordBroadcast {
    pub records: Arc<Mutex<Records>>,
    me: NodeId,
}

/// Identifies the record in a broadcast.
pub(super) struct Key {
    node: NodeId,
    order: (u64, u64),
}

impl RecordBroadcast {
    pub fn new(me: NodeId) -> Self {
        Self { records: Arc::new(Mutex::new(Records::new(me))), me }
    }
}

impl foca::Invalidates for Key {
    /// A newer record replaces the waiting one, so at most one broadcast per node waits.
    fn invalidates(&self, other: &Self) -> bool {
        self.node == other.node && self.order >= other.order
    }
}

impl foca::BroadcastHandler<Identity> for RecordBroadcast {
    type Key = Key;
    type Error = Infallible;

    /// Returns `Some` to pass the record on. A record that cannot be read is not passed on: it may be of a later
    /// format, and nodes that know that format will spread it.
    fn receive_item(&mut self, data: &[u8], sender: Option<&Identity>) -> Result<Option<Key>, Infallible> {
        let Some(record) = Record::decode(data) else { return Ok(None) };
        let key = Key { node: record.node, order: record.order() };
        let own = sender.is_none() && record.node == self.me;
        let news = own || self.records.lock().offer(record);
        Ok(news.then_some(key))
    }
}
