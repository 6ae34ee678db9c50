//! Finds out whether the documents of a collection have a field with the name of an [`OwnField`].
//!
//! An index on such a name has one more row for each document, which says whether the document has the field. So a shard
//! answers from two rows, at any size of the collection.

use super::{field::OwnField, finder::Refused, index};
use crate::documents::Document;
use quorate_runtime::{
    __private::IndexReader,
    cluster::{Cluster, OwnedShard, OwnerService, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};

/// Reads the [`Usage`] of a field in one shard.
pub struct UsageReader(pub OwnedShard);

#[derive(Debug, Serialize, Deserialize)]
pub struct Question {
    pub collection: String,
    pub field: OwnField,
    /// The definitions of the indexes on that name. Any one that is ready can answer.
    pub definitions: Vec<String>,
}

/// The ids of two entities, as examples.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Usage {
    /// A document that has the field.
    pub with: Option<String>,
    /// A document that lacks it.
    pub without: Option<String>,
}

/// Every shard must answer.
pub async fn ask(cluster: &Cluster, question: &Question, timeout: Duration) -> Result<Usage, Refused> {
    let mut all = Usage::default();
    for of_shard in cluster.ask_owners::<UsageReader>(question, timeout).await? {
        let Usage { with, without } = of_shard?;
        all = Usage { with: all.with.or(with), without: all.without.or(without) };
    }
    Ok(all)
}

impl OwnerService for UsageReader {
    const NAME: &'static str = "quorate:query-usage";
    type Request = Question;
    type Reply = Result<Usage, Refused>;

    async fn answer(self: Arc<Self>, question: Question) -> Self::Reply {
        self.0.until_indexes_are_current().await?;
        for definition in &question.definitions {
            let read = |index: &IndexReader<'_, Document>| usage(index, question.field);
            if let Some(usage) = self.0.read_index((&question.collection, definition), read)? {
                return Ok(usage);
            }
        }
        Err(Refused::Building)
    }
}

/// `None` unless the index is ready.
fn usage(reader: &IndexReader<'_, Document>, field: OwnField) -> Result<Option<Usage>, Unavailable> {
    let example = |has_field: bool| {
        let start = index::usage_key(field, has_field);
        // Ids are ASCII.
        let end = [&start[..], &[0xff]].concat();
        let rows = reader.rows(start.as_slice()..end.as_slice(), 1)?;
        Ok::<_, Unavailable>(rows.map(|rows| rows.first().map(|row| row.id.to_string())))
    };
    Ok(example(true)?.zip(example(false)?).map(|(with, without)| Usage { with, without }))
}
