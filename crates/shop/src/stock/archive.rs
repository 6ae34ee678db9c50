//! The changes by people that a snapshot removes from the history of a stock. The audit trail goes on with them.

use super::Event;
use crate::{order::lists::ALL, webhooks::delivery::Never};
use quorate_entity::{Codec, Context, Decision, Effect, Entity, Row, newest_first};
use quorate_http::identity::derived_id;
use quorate_runtime::{
    Cluster,
    cluster::{AskError, Consistency, Recorded, Unavailable},
};
use serde::{Deserialize, Serialize};

/// One change. Its id follows from the stock's id and the number of the event.
pub struct ArchivedChange;

/// The state, and the only event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archived {
    archived_at_ms: u64,
    at_ms: u64,
    event: Event,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Changes nothing if the event is there.
    Keep { at_ms: u64, event: Box<Event> },
    /// From the retention.
    Delete,
}

impl Entity for ArchivedChange {
    const TYPE: &'static str = "quorate_stock_change";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 1;

    type State = Option<Archived>;
    type Command = Command;
    type Event = Archived;
    type Reply = ();
    type Rejection = Never;

    fn decide(state: &Option<Archived>, command: Command, context: &Context<'_>) -> Decision<Self> {
        match (command, state) {
            (Command::Keep { at_ms, event }, None) => {
                Decision::accept(vec![Archived { archived_at_ms: context.now_ms, at_ms, event: *event }], ())
            }
            (Command::Delete, Some(_)) => Decision::reply(()).with(Effect::erase()),
            _ => Decision::reply(()),
        }
    }

    fn evolve(state: &mut Option<Archived>, event: &Archived) {
        *state = Some(event.clone());
    }

    fn rows(state: &Option<Archived>) -> Vec<Row> {
        state.iter().map(|archived| Row::new(ALL, "", newest_first(archived.archived_at_ms))).collect()
    }
}

pub async fn keep(cluster: &Cluster, stock_id: &str, change: Recorded<Event>) -> Result<(), AskError<Never>> {
    let command = Command::Keep { at_ms: change.at_ms, event: Box::new(change.event) };
    cluster.entity::<ArchivedChange>(id(stock_id, change.sequence)).ask(command).await
}

pub async fn read(
    cluster: &Cluster,
    stock_id: &str,
    sequence: u64,
    consistency: Consistency,
) -> Result<Option<Recorded<Event>>, Unavailable> {
    match cluster.entity::<ArchivedChange>(id(stock_id, sequence)).state(consistency).await {
        Ok(found) => Ok(found.state.map(|Archived { at_ms, event, .. }| Recorded { sequence, at_ms, event })),
        // A program that has not registered the retention takes no snapshots.
        Err(Unavailable::UnknownType { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

fn id(stock_id: &str, sequence: u64) -> String {
    derived_id("chg_", stock_id, &sequence.to_string())
}
