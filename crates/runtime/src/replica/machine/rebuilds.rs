//! Runs the pending rebuild of a state in the background.

use super::ShardMachine;
use crate::replica::{applied::Rebuild, registry::app_code::Code};
use quorate_entity::EntityKey;

/// A rebuild lets other Tokio tasks run after this number of pages of events.
const PAGES_PER_TURN: usize = 8;

pub(super) struct RebuildTask {
    pub machine: ShardMachine,
    pub key: EntityKey,
    pub rebuild: Rebuild,
}

impl RebuildTask {
    pub async fn run(self) {
        let Self { machine, key, mut rebuild } = self;
        let code = Code::Rebuild(key.entity_type.clone());
        let call = machine.0.app_code.begin(&code, &key).await;
        while call.run(|| (0..PAGES_PER_TURN).all(|_| fold_page(&machine, &key, &mut rebuild))) {
            quorate_net::yielding::yield_now().await;
        }
        machine.0.auditor.note([key.clone()]);
    }
}

/// Returns `false` when the rebuild has ended.
fn fold_page(machine: &ShardMachine, key: &EntityKey, rebuild: &mut Rebuild) -> bool {
    let next = machine.0.state.lock().entity_writer().continue_rebuild(rebuild);
    match next {
        Ok(Some(events)) => rebuild.fold(&events),
        Ok(None) => return false,
        Err(error) => {
            tracing::error!(entity = %key, %error, "the history of an entity cannot be read");
            rebuild.fail();
        }
    }
    true
}
