//! A consumer in Rust, which keeps the versions of all documents and runs. The load of the feed checks it.

use parking_lot::Mutex;
use quorate::{Builder, cluster::FeedBatch};
use std::{collections::BTreeSet, sync::Arc};

/// The ids and versions of the states that the consumer has got.
#[derive(Default, Clone)]
pub struct Index(Arc<Mutex<BTreeSet<(String, u64)>>>);

impl Index {
    pub fn register(&self, builder: Builder) -> Builder {
        let index = self.clone();
        builder.consumer("index", ["document", "run"], move |_, batch: FeedBatch| {
            index.0.lock().extend(batch.into_iter().filter_map(|change| Some((change.id, change.state_version?))));
            async { Ok::<(), String>(()) }
        })
    }

    pub fn has(&self, id: &str, version: u64) -> bool {
        self.0.lock().contains(&(id.to_owned(), version))
    }
}
