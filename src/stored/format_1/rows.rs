//! Reads the runtime's rows in format 1, and writes them in the present format. Their keys are the same in both.

use super::{Data, Due, History, Pending};
use quorate_entity::{EntityKey, ShardId, Task, Versioned, codec::Error, wire};
use quorate_runtime::replica::backup::{
    Pairs, Unpacked,
    rows::{self as keys, DEAD_LETTER_TYPE, DeadLetter, Delivery, Kept, Outgoing, QueuedTask, Timer},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::{HashMap, HashSet};

#[derive(Deserialize)]
struct OldOutgoing {
    from: EntityKey,
    delivery: OldDelivery,
}

#[derive(Deserialize)]
enum OldDelivery {
    Tell { to: EntityKey, command: Versioned },
    Task { task: Task, attempts: u32, retry_at_ms: u64, last_error: Option<String> },
    Queued(QueuedTask),
}

/// The tells that the shards have received, by the receiver's shard and the sender's.
#[derive(Default)]
struct Received {
    below: HashMap<(usize, usize), u64>,
    numbers: HashSet<(usize, usize, u64)>,
}

pub(super) fn read(backup: Unpacked) -> Result<Data, String> {
    let mut data = Data { taken_at_ms: backup.taken_at_ms, ..Data::default() };
    let mut received = Received::default();
    for (shard, (head, pairs)) in backup.shards.into_iter().enumerate() {
        if !head.is_valid() {
            return Err(format!("shard {shard} has impossible numbers of effects or timers"));
        }
        data.heads.push(head);
        for (key, value) in pairs {
            read_row(&mut data, &mut received, shard, &key, &value)
                .ok_or_else(|| format!("the row `{}` of shard {shard} cannot be read", key.escape_ascii()))?;
        }
    }
    // The new shards have no record of these tells, so they would take effect twice.
    let shards = data.heads.len() as u16;
    data.effects.retain(|pending| pending.given_up.is_some() || !received.has(pending, shards));
    Ok(data)
}

/// `None` if the row is not one of format 1.
fn read_row(data: &mut Data, received: &mut Received, shard: usize, key: &[u8], value: &[u8]) -> Option<()> {
    match *key.first()? {
        b'h' => {
            let (entity, number) = keys::split_entity(b'h', key)?;
            let events = &mut data.histories.entry(entity).or_default().events;
            events.push(decode(value)?);
            (number == (events.len() as u64).to_be_bytes()).then_some(())?;
        }
        b'e' => {
            let (version, at_ms, _): (u64, u64, Option<Versioned>) = decode(value)?;
            let history = data.histories.entry(keys::split_entity(b'e', key)?.0).or_default();
            history.changed_at_ms = at_ms;
            (version == history.events.len() as u64).then_some(())?;
        }
        b'i' => {
            // Only a rejection has the flag.
            let kept = decode(value).or_else(|| Some(Kept { answer: decode(value)?, rejected: false }))?;
            let (entity, _) = keys::split_entity(b'i', key)?;
            // Dead letters get new ids, so the answers to requests about them are of no use.
            if &*entity.entity_type != DEAD_LETTER_TYPE {
                data.answers.push((entity, kept));
            }
        }
        b't' => {
            let ((at_ms, number), (entity, name, command)) = (keys::parse_timer(key)?, decode(value)?);
            let timer = Timer { entity, name, command, chain: Default::default() };
            data.timers.push(Due { shard, number, at_ms, timer });
        }
        b'o' => {
            let (number, outgoing) = (keys::parse_number(key)?, decode::<OldOutgoing>(value)?.into());
            data.effects.push(Pending { shard, number, outgoing, given_up: None });
        }
        b'd' => {
            let without_time = || decode(value).map(|(outgoing, error)| (outgoing, error, 0));
            let (outgoing, error, at_ms): (OldOutgoing, String, u64) = decode(value).or_else(without_time)?;
            let (number, given_up) = (keys::parse_number(key)?, Some((error, at_ms)));
            data.effects.push(Pending { shard, number, outgoing: outgoing.into(), given_up });
        }
        b'r' => match keys::parse_received(key)? {
            (source, 0) => _ = received.below.insert((shard, source.0.into()), decode(value)?),
            (source, number) => _ = received.numbers.insert((shard, source.0.into(), number)),
        },
        // The indexes of timers and answers are written again.
        b'n' | b'x' => {}
        _ => return None,
    }
    Some(())
}

/// Effects and timers stay in the shards that numbered them. All other rows are in the first shard; the restore places
/// them.
pub(super) fn write(data: Data) -> Result<Unpacked, Error> {
    let mut shards = vec![Pairs::new(); data.heads.len()];
    for (entity, History { events, changed_at_ms }) in data.histories {
        for (number, event) in (1..).zip(&events) {
            put(&mut shards[0], keys::history(&entity, number), event)?;
        }
        let (version, forgotten, state) = (events.len() as u64, 0_u64, None::<Versioned>);
        put(&mut shards[0], keys::entity(&entity), &(version, forgotten, changed_at_ms, state))?;
    }
    for (entity, kept) in data.answers {
        let key = &kept.answer.idempotency_key;
        put(&mut shards[0], keys::answer(&entity, key), &kept)?;
        put(&mut shards[0], keys::answer_expiry(kept.answer.expires_at_ms, &entity, key), &())?;
    }
    for Due { shard, number, at_ms, timer } in data.timers {
        put(&mut shards[shard], keys::timer_name(&timer.entity, &timer.name), &(at_ms, number))?;
        put(&mut shards[shard], keys::timer(at_ms, number), &timer)?;
    }
    for Pending { shard, number, outgoing, given_up } in data.effects {
        match given_up {
            None => put(&mut shards[shard], keys::outbox(number), &outgoing)?,
            Some((error, at_ms)) => {
                let letter = DeadLetter { outgoing, error, at_ms, pool: Default::default() };
                put(&mut shards[shard], keys::dead_letter(number), &letter)?;
            }
        }
    }
    Ok(Unpacked { taken_at_ms: data.taken_at_ms, shards: data.heads.into_iter().zip(shards).collect() })
}

impl Received {
    fn has(&self, pending: &Pending, shards: u16) -> bool {
        let Delivery::Tell { to, .. } = &pending.outgoing.delivery else { return false };
        // Format 1 placed an entity by its type and its whole id.
        let receiver = usize::from(ShardId::of(&format!("{}\0{}", to.entity_type, to.id), shards).0);
        self.below.get(&(receiver, pending.shard)).is_some_and(|below| pending.number < *below)
            || self.numbers.contains(&(receiver, pending.shard, pending.number))
    }
}

impl From<OldOutgoing> for Outgoing {
    fn from(OldOutgoing { from, delivery }: OldOutgoing) -> Self {
        let delivery = match delivery {
            OldDelivery::Tell { to, command } => Delivery::Tell { to, command },
            OldDelivery::Queued(queued) => Delivery::Task(queued),
            OldDelivery::Task { task, attempts, retry_at_ms, last_error } => {
                Delivery::Task(QueuedTask { attempts, next_at_ms: retry_at_ms, last_error, ..queued(task, 0) })
            }
        };
        Self { from, delivery, chain: Default::default() }
    }
}

/// A job before its first attempt.
pub(super) fn queued(task: Task, queued_at_ms: u64) -> QueuedTask {
    let (first_number, deadline_ms, last_error) = (None, None, None);
    QueuedTask { task, first_number, queued_at_ms, deadline_ms, attempts: 0, next_at_ms: 0, last_error }
}

fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    wire::decode("row", value).ok()
}

fn put(pairs: &mut Pairs, key: Vec<u8>, value: &impl Serialize) -> Result<(), Error> {
    pairs.push((key, wire::encode("row", value)?.into()));
    Ok(())
}
