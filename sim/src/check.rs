//! Checks the cluster's guarantees after fault injection ends, with the checkers of `quorate chaos`.
//!
//! A world has no faults but the injected ones, so it must keep more promises than a real cluster: every request is
//! decided in the end, none causes an internal error, and no order expires.

use crate::{
    loads::{ERASURE_CURRENCY, Loads},
    transport::{Routers, member_urls},
    world::{World, name},
};
use quorate_chaos::{
    check::{
        self, linearizable,
        observe::{Observed, Reading, observe_with},
    },
    history::{History, Operation, Outcome, Request},
    load::{self, transport::Transport},
    verdict::Verdict,
};
use std::{sync::Arc, time::Duration};

/// The time a healed cluster has to finish work in progress. A lost gateway response is retried minutes later.
const QUIET_MAX: Duration = Duration::from_secs(1_200);
/// The longest time a healed cluster may leave a request undecided.
const RETRY_MAX: Duration = Duration::from_secs(120);
/// The time for which a node keeps the shards that are read through it.
const OWNED_FOR: Duration = Duration::from_secs(600);
/// One in this many orders is repeated, long after its first response.
const KEYS_STEP: usize = 16;

/// Returns the history with the requests of the check, the entities, and all violations, one line each.
pub async fn check(world: &Arc<World>, history: History) -> (History, Observed, Vec<String>) {
    let undecided = history.undecided().into_iter().cloned().collect();
    let (history, seen, mut found) = repeat_and_observe(world, history, undecided).await;
    // Read the ledger last: until the cluster is idle, orders are still being charged.
    let mut ledger = world.gateway.ledger();
    ledger.intents.retain(|_, intent| !intent.currency.eq_ignore_ascii_case(ERASURE_CURRENCY));
    let verdicts = check::judge(&history, &seen, Some(&ledger));
    found.extend(verdicts.iter().flat_map(|verdict| violations(verdict, &history)));
    let registers = verdicts.iter().filter(|verdict| verdict.invariant == linearizable::INVARIANT);
    found.extend(registers.filter_map(|verdict| verdict.skipped.clone()));
    found.extend(crate::upgrades::check(world));
    if world.gateway.has_rate_limit() {
        let entities = seen.entities.keys().filter_map(|path| seen.found(path));
        let given_up = entities.filter(|one| one["reason"]["code"] == "payment-unresolved");
        found.extend(given_up.map(|order| format!("RATE LIMIT: a good order is cancelled: {order}")));
    }
    (history, seen, found)
}

/// Makes a node the owner of its shards, and reads every entity through it. Each must be as `seen` has it, or as
/// the check of its load has read it.
pub async fn through_owner(world: &Arc<World>, machine: usize, seen: &Observed, loads: &Loads) -> Vec<String> {
    let node = name(machine);
    let Some(up) = world.node(machine) else { return vec![format!("OWNS-ONCE: {node} is down")] };
    if let Err(error) = up.cluster.take_shards(OWNED_FOR).await {
        return vec![format!("OWNS-ONCE: {node} does not become the owner: {error}")];
    }
    let connection = Routers(world.clone()).connect(&node).expect("the machine exists");
    let mut found = Vec::new();
    for (path, before) in &seen.entities {
        let now = match connection.send(&Request::get(path)).await {
            Ok(response) if response.status == 200 => Reading::Found(response.json()),
            Ok(response) if response.status == 404 => Reading::Missing,
            other => Reading::Failed(format!("{other:?}")),
        };
        if now != before.owner {
            found.push(format!("OWNS-ONCE: {path} was {:?}, and is {now:?} at {node}", before.owner));
        }
    }
    loads.read_again(machine).await;
    found
}

/// Returns all violations in a world restored from a backup. The ledger is not checked: the original world went on
/// using the gateway after the backup.
pub async fn check_restored(world: &Arc<World>, history: History) -> Vec<String> {
    let (history, seen, mut found) = repeat_and_observe(world, history, Vec::new()).await;
    found.extend(check::judge(&history, &seen, None).iter().flat_map(|verdict| violations(verdict, &history)));
    found.into_iter().map(|found| format!("RESTORED: {found}")).collect()
}

/// Repeats `requests` and some acknowledged orders, and then reads all entities. Also returns the violations of the
/// promises that only a simulated world must keep.
async fn repeat_and_observe(
    world: &Arc<World>,
    history: History,
    mut requests: Vec<Operation>,
) -> (History, Observed, Vec<String>) {
    let (urls, transport) = (member_urls(world), Arc::new(Routers(world.clone())));
    requests.extend(history.acknowledged_orders().into_iter().step_by(KEYS_STEP).cloned());
    let first_repeat = history.operations.len() as u64;
    let history = load::repeat(history, &requests, &urls, transport.clone(), RETRY_MAX).await;
    let seen = observe_with(&history, &urls, &*transport, QUIET_MAX).await;

    let undecided = history.undecided().into_iter().filter(|operation| operation.id >= first_repeat);
    let mut found: Vec<String> = undecided.map(|operation| format!("never decided: {operation:?}")).collect();
    let failed = history.operations.iter().filter(|operation| is_internal_error(operation));
    found.extend(failed.map(|operation| format!("an internal error: {operation:?}")));
    let expired = seen.entities.keys().filter_map(|path| seen.found(path)).filter(|one| one["status"] == "expired");
    found.extend(expired.map(|order| format!("an order expired: {order}")));
    (history, seen, found)
}

fn is_internal_error(operation: &Operation) -> bool {
    matches!(&operation.outcome, Outcome::Unknown { reason } if reason.starts_with("500 "))
}

/// One line for each violation. It has the time of the first operation that shows it, for a search in the trace.
fn violations(verdict: &Verdict, history: &History) -> Vec<String> {
    let lines = verdict.violations.iter().map(|violation| {
        let first = violation.operations.first().and_then(|id| history.operations.get(*id as usize));
        let sent = first.map(|operation| format!(" (sent to {} at {} µs)", operation.node, operation.invoked_us));
        format!("{}: {}{}", verdict.invariant, violation.detail, sent.unwrap_or_default())
    });
    lines.collect()
}
