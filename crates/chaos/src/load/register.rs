//! Readers and writers of a few values, for the linearizability check.
//!
//! A register is the `on_hand` field of a SKU that nobody orders. Each value is written by one operation only. There
//! are no idempotency keys: each attempt is an operation.

use super::{Workload, client::Client, skus};
use crate::history::{Outcome, Request};
use serde_json::json;
use std::{collections::BTreeMap, time::Duration};

/// Operations per second on one register: enough to be concurrent, and few enough to be checked.
const RATE_PER_REGISTER: u32 = 10;
/// Shortest pause of a client, however few clients there are.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// Pause between two reads of a node's reader.
const READ_PAUSE: Duration = Duration::from_millis(100);
/// Timeout of a node's reader. If a node that is cut off still answers for shards that it believes to own, it does so
/// at once. Other reads never get an answer.
const READ_TIMEOUT: Duration = Duration::from_millis(300);

/// Runs one of `clients` clients that share the registers.
pub(super) async fn run(mut client: Client, clients: usize) {
    let registers = skus(Workload::Register);
    let rate = RATE_PER_REGISTER * u32::try_from(registers.len()).unwrap_or(1);
    let pause = (Duration::from_secs(1) * u32::try_from(clients).unwrap_or(u32::MAX) / rate).max(PAUSE_MIN);
    // The last version that this client saw, by register.
    let mut seen: BTreeMap<&str, u64> = BTreeMap::new();
    while client.pause(pause).await {
        let register = client.pick(registers);
        let path = format!("/v1/inventory/{register}");
        let outcome = match client.draw(10) {
            0..5 => client.get(path).await,
            5..8 => write(&mut client, path, None).await,
            _ => {
                let condition = seen.get(register).copied();
                write(&mut client, path, condition).await
            }
        };
        if let Outcome::Answered { body, .. } = outcome
            && let Some(version) = body.value()["version"].as_u64()
        {
            seen.insert(register, version);
        }
    }
}

/// Reads from one node only. The other clients would soon all wait for writes that cannot finish on a node that is
/// cut off, and no client would record what that node still answers.
pub(super) async fn read_at(mut client: Client, node: usize) {
    while client.pause(READ_PAUSE).await {
        let register = client.pick(skus(Workload::Register));
        client.get_from(node, format!("/v1/inventory/{register}"), READ_TIMEOUT).await;
    }
}

async fn write(client: &mut Client, path: String, if_match: Option<u64>) -> Outcome {
    let request = Request::put(path, &json!({"on_hand": client.unique()}));
    client.once(Request { if_match, ..request }).await
}
