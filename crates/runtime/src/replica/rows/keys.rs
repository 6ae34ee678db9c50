//! Keys of a shard's applied state.
//!
//! In the state store, every key has a prefix: group (u16) and generation (u32), both big endian. A received snapshot
//! is written under a new generation. One batch then makes that generation the current one.
//!
//! The rest of a key begins with its [`RowKind`].

use super::RowKind;
use quorate_entity::{__private::IdRange, EntityKey, GroupId, Row};
use quorate_storage::STATE_KEY_BYTES_MAX;
use smallvec::SmallVec;

/// The key of one row. A usual one needs no allocation.
pub type Key = SmallVec<u8, INLINE_BYTES>;

const INLINE_BYTES: usize = 96;

pub const META: &[u8] = RowKind::Meta.prefix();
pub const LISTS: &[u8] = RowKind::ListVersions.prefix();
pub const RUNNING_HASH: &[u8] = RowKind::RunningHash.prefix();
pub const RESTORING: &[u8] = RowKind::Restoring.prefix();
pub const ORIGINS: &[u8] = RowKind::Origins.prefix();
pub const VERSION_FLOOR: &[u8] = RowKind::VersionFloor.prefix();
pub const ERASED_VERSIONS: &[u8] = RowKind::ErasedVersions.prefix();
pub const HOLD: &[u8] = RowKind::Hold.prefix();
pub const OUTFLOW: &[u8] = RowKind::Outflow.prefix();
pub const INTAKE: &[u8] = RowKind::Intake.prefix();
pub const INHERITANCE: &[u8] = RowKind::Inheritance.prefix();
pub const FEED: &[u8] = RowKind::Feed.prefix();
pub const FEED_ANCESTRY: &[u8] = RowKind::FeedAncestry.prefix();
pub const FEED_SENT: &[u8] = RowKind::FeedSent.prefix();
/// It is after all keys.
pub const END: &[u8] = &[0xff];
/// Takes the place of the generation in the keys of a replica's notes about its generations. Snapshots lack the notes.
pub const NOTES: u32 = u32::MAX;
pub const STAGED: &[u8] = b"staged";
pub const STANDING: &[u8] = b"standing";
/// The entity type of the leases of hosted actors.
pub const LEASE_TYPE: &str = "_lease";
/// The entity type of the cursors of consumers.
pub const CURSOR_TYPE: &str = "_cursor";
/// The entity type of the feed's settings.
pub const FEED_SETTINGS_TYPE: &str = "_feed";

/// Length of the result of [`prefix`].
pub const PREFIX_BYTES: usize = 6;
/// Maximum length of a key without the prefix of its group, in bytes.
pub const BYTES_MAX: usize = STATE_KEY_BYTES_MAX - PREFIX_BYTES;
/// Longer subjects of a list are replaced by their hash in its keys.
const OF_BYTES_MAX: usize = 1024;

pub fn prefix(group: GroupId, generation: u32) -> Vec<u8> {
    let mut key = Vec::with_capacity(PREFIX_BYTES);
    key.extend_from_slice(&group.0.to_be_bytes());
    key.extend_from_slice(&generation.to_be_bytes());
    key
}

pub fn note(group: GroupId, name: &[u8]) -> Vec<u8> {
    [&prefix(group, NOTES), name].concat()
}

/// The key that stores a group's current generation. It is outside of all generations.
pub fn generation(group: GroupId) -> Vec<u8> {
    let mut key = b"generation:".to_vec();
    // Keys of shards begin with the group's number. This key begins like those of group 26,469. The limit of
    // reshardings keeps group numbers below that, so the two never collide.
    key.extend_from_slice(&group.0.to_be_bytes());
    key
}

/// The key that counts the stored chunks of a snapshot. It is outside of the group's keys, like [`generation`]. So the
/// write of a chunk has only ascending keys of the group, and the store need not merge its file.
pub fn staged_chunks(group: GroupId) -> Vec<u8> {
    [&b"staged:"[..], &group.0.to_be_bytes()].concat()
}

pub fn join(parts: &[&[u8]]) -> Key {
    let mut key = Key::with_capacity(parts.iter().map(|part| part.len()).sum());
    parts.iter().for_each(|part| key.extend_from_slice_copy(part));
    key
}

/// The entity has length prefixes, so that the keys of one entity never lie between those of another.
fn with_entity(kind: RowKind, EntityKey { entity_type, id }: &EntityKey, rest: &[u8]) -> Key {
    join(&[kind.prefix(), &[length(entity_type)], entity_type.as_bytes(), &[length(id)], id.as_bytes(), rest])
}

fn length(part: &str) -> u8 {
    u8::try_from(part.len()).unwrap_or(u8::MAX)
}

fn numbered(kind: RowKind, number: u64) -> Key {
    join(&[kind.prefix(), &number.to_be_bytes()])
}

pub fn entity(entity: &EntityKey) -> Key {
    with_entity(RowKind::Entity, entity, &[])
}

/// The key of the row whose first event has this number.
pub fn history(entity: &EntityKey, sequence: u64) -> Key {
    with_entity(RowKind::Event, entity, &sequence.to_be_bytes())
}

/// The key range of the histories of the entities with these ids.
pub fn histories_of(entity_type: &str, ids: &IdRange) -> (Vec<u8>, Vec<u8>) {
    let start = [&of_type(RowKind::Event, entity_type)[..], &[ids.id_bytes], ids.prefix.as_bytes()].concat();
    // The highest byte of an event's number is below 0xff, and so is each byte of an id.
    let end = [&start[..], &[0xff]].concat();
    (start, end)
}

/// The entity and the number in the key of an event.
pub fn parse_history(key: &[u8]) -> Option<(EntityKey, u64)> {
    let (entity, sequence) = split_entity(RowKind::Event, key)?;
    Some((entity, u64::from_be_bytes(sequence.try_into().ok()?)))
}

pub fn tracked(index: u64, part: u32) -> Key {
    join(&[RowKind::TrackedKeys.prefix(), &index.to_be_bytes(), &part.to_be_bytes()])
}

/// The index of the log entry in a key from [`tracked`].
pub fn parse_tracked(key: &[u8]) -> Option<u64> {
    key.strip_prefix(RowKind::TrackedKeys.prefix())?.first_chunk().copied().map(u64::from_be_bytes)
}

/// The first key after this one.
pub fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

pub fn outbox(number: u64) -> Key {
    numbered(RowKind::Outbox, number)
}

pub fn dead_letter(number: u64) -> Key {
    numbered(RowKind::DeadLetter, number)
}

/// The key of the feed's row for a log entry.
pub fn feed_row(index: u64) -> Key {
    numbered(RowKind::FeedRow, index)
}

pub fn applied_entries(page: u64) -> Key {
    numbered(RowKind::AppliedEntries, page)
}

/// `source` has the number of its shard, whatever its layout. So a backup fits every layout.
pub fn received(source: GroupId, number: u64) -> Key {
    join(&[RowKind::Received.prefix(), &source.0.to_be_bytes(), &number.to_be_bytes()])
}

pub fn timer(at_ms: u64, number: u64) -> Key {
    join(&[RowKind::Timer.prefix(), &at_ms.to_be_bytes(), &number.to_be_bytes()])
}

/// Due time and number of a timer key.
pub fn parse_timer(key: &[u8]) -> Option<(u64, u64)> {
    let (due, number) = key.strip_prefix(RowKind::Timer.prefix())?.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*due), u64::from_be_bytes(number.try_into().ok()?)))
}

pub fn timer_name(entity: &EntityKey, name: &str) -> Key {
    with_entity(RowKind::TimerName, entity, name.as_bytes())
}

pub fn answer(entity: &EntityKey, idempotency_key: &str) -> Key {
    with_entity(RowKind::Answer, entity, idempotency_key.as_bytes())
}

pub fn answer_expiry(expires_at_ms: u64, entity: &EntityKey, idempotency_key: &str) -> Key {
    join(&[RowKind::AnswerExpiry.prefix(), &expires_at_ms.to_be_bytes(), &answer(entity, idempotency_key)[1..]])
}

/// The expiry time in an expiry key, and the answer key that it refers to.
pub fn parse_answer_expiry(key: &[u8]) -> Option<(u64, Vec<u8>)> {
    let (due, entity_and_key) = key.strip_prefix(RowKind::AnswerExpiry.prefix())?.split_first_chunk::<8>()?;
    let mut answer = RowKind::Answer.prefix().to_vec();
    answer.extend_from_slice(entity_and_key);
    Some((u64::from_be_bytes(*due), answer))
}

/// The common prefix of the keys of all entities of this type, or of all rows of its lists.
fn of_type(kind: RowKind, entity_type: &str) -> Vec<u8> {
    [kind.prefix(), &[length(entity_type)], entity_type.as_bytes()].concat()
}

/// The entity type in the key of an entity or of a list's row.
pub fn parse_type(key: &[u8]) -> Option<&str> {
    let [_, length, rest @ ..] = key else { return None };
    std::str::from_utf8(rest.get(..usize::from(*length))?).ok()
}

/// The key range of the rows of a type, for a kind whose keys begin with an entity.
pub fn range_of(kind: RowKind, entity_type: &str) -> (Vec<u8>, Vec<u8>) {
    all_below(of_type(kind, entity_type))
}

/// The key range of all entities of a type.
pub fn entities_of(entity_type: &str) -> (Vec<u8>, Vec<u8>) {
    all_below(of_type(RowKind::Entity, entity_type))
}

/// The entity's id in a key from the range [`entities_of`].
pub fn parse_entity_of<'a>(entity_type: &str, key: &'a [u8]) -> Option<&'a str> {
    std::str::from_utf8(key.get(2 + entity_type.len() + 1..)?).ok()
}

/// The key range of all list rows of a type.
pub fn rows_of(entity_type: &str) -> (Vec<u8>, Vec<u8>) {
    all_below(of_type(RowKind::List, entity_type))
}

/// The range of all keys with this prefix. Names of types end with a byte below 0x7f, so the last byte can be
/// increased.
fn all_below(prefix: Vec<u8>) -> (Vec<u8>, Vec<u8>) {
    let mut end = prefix.clone();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    (prefix, end)
}

/// The common prefix of all rows of one list.
pub fn list(entity_type: &str, list: &str, of: &str) -> Vec<u8> {
    in_list(entity_type, list, of, [&[], &[]]).into_vec()
}

fn in_list(entity_type: &str, list: &str, of: &str, [order, id]: [&[u8]; 2]) -> Key {
    let hash = (of.len() > OF_BYTES_MAX).then(|| blake3::hash(of.as_bytes()));
    let (of_bytes, of) = hash.as_ref().map_or((of.len() as u16, of.as_bytes()), |hash| (u16::MAX, hash.as_bytes()));
    let head = [RowKind::List.prefix()[0], length(entity_type)];
    join(&[&head, entity_type.as_bytes(), &[length(list)], list.as_bytes(), &of_bytes.to_be_bytes(), of, order, id])
}

/// The key of a row in a list, whose prefix comes from [`list()`].
pub fn place(list: &[u8], order: u64, id: &str) -> Vec<u8> {
    [list, &order.to_be_bytes(), id.as_bytes()].concat()
}

pub fn row(entity: &EntityKey, row: &Row) -> Key {
    in_list(&entity.entity_type, row.list, &row.of, [&row.order.to_be_bytes(), entity.id.as_bytes()])
}

/// The key of the number of rows of a counted list. It has 0xff where a row has the length of its list's name.
pub fn count(entity_type: &str, list: &str, of: &str) -> Key {
    join(&[
        RowKind::List.prefix(),
        &[length(entity_type)],
        entity_type.as_bytes(),
        &[0xff],
        list.as_bytes(),
        &[0],
        of.as_bytes(),
    ])
}

/// True for a key from [`row`] whose list has a name that begins with `#`.
pub fn is_in_counted_list(key: &[u8]) -> bool {
    parse_type(key).is_some_and(|entity_type| matches!(key[2 + entity_type.len()..], [1..=0xfe, b'#', ..]))
}

/// Order and id of a row in a list.
pub fn parse_place<'a>(list: &[u8], key: &'a [u8]) -> Option<(u64, &'a str)> {
    let (order, id) = key.strip_prefix(list)?.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*order), std::str::from_utf8(id).ok()?))
}

/// The entity of an entity key.
pub fn parse_entity(key: &[u8]) -> Option<EntityKey> {
    split_entity(RowKind::Entity, key).filter(|(_, rest)| rest.is_empty()).map(|(entity, _)| entity)
}

pub fn stopped(entity: &EntityKey) -> Key {
    with_entity(RowKind::Stopped, entity, &[])
}

pub fn parse_stopped(key: &[u8]) -> Option<EntityKey> {
    split_entity(RowKind::Stopped, key).map(|(entity, _)| entity)
}

/// The entity in a key of this kind, and the rest of the key after it.
pub fn split_entity(kind: RowKind, key: &[u8]) -> Option<(EntityKey, &[u8])> {
    entity_in(key.strip_prefix(kind.prefix())?)
}

/// The entity at the beginning of these bytes, and the rest.
pub fn entity_in(bytes: &[u8]) -> Option<(EntityKey, &[u8])> {
    let (entity_type, rest) = split_text(bytes)?;
    let (id, rest) = split_text(rest)?;
    Some((EntityKey::unchecked(entity_type, id), rest))
}

fn split_text(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (length, rest) = bytes.split_first()?;
    let (text, rest) = rest.split_at_checked(usize::from(*length))?;
    Some((std::str::from_utf8(text).ok()?, rest))
}

/// The number at the end of an outbox, dead-letter, feed or applied-entries key.
pub fn parse_number(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.get(1..)?.try_into().ok()?))
}

/// The source group and the effect number in the key of a received effect.
pub fn parse_received(key: &[u8]) -> Option<(GroupId, u64)> {
    let (source, number) = key.strip_prefix(RowKind::Received.prefix())?.split_first_chunk::<2>()?;
    Some((GroupId(u16::from_be_bytes(*source)), u64::from_be_bytes(number.try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_of_entities_with_a_common_prefix_do_not_mix() {
        let key = |id: &str| EntityKey::new("order", id).unwrap();
        let (a, ab) = (key("a"), key("ab"));
        assert!(!(history(&a, 0)..history(&a, u64::MAX)).contains(&history(&ab, 7)));
        assert!(!(history(&ab, 0)..history(&ab, u64::MAX)).contains(&history(&a, 7)));
    }

    #[test]
    fn short_and_long_keys_have_their_stored_bytes() {
        for id in ["a".to_owned(), "a".repeat(255)] {
            let (key, number) = (EntityKey::new("order", id.as_str()).unwrap(), 7_u64.to_be_bytes());
            let (id, id_bytes) = (id.as_bytes(), [id.len() as u8]);
            assert_eq!(*history(&key, 7), [b"h\x05order", &id_bytes[..], id, &number].concat());
            assert_eq!(*answer_expiry(7, &key, "k"), [b"x", &number[..], b"\x05order", &id_bytes, id, b"k"].concat());
            let listed = Row { list: "status", of: "paid".into(), order: 7 };
            assert_eq!(*row(&key, &listed), [b"l\x05order\x06status\0\x04paid", &number[..], id].concat());
        }
    }

    #[test]
    fn timers_sort_by_due_time_and_parse_back() {
        assert!(timer(9, 5) < timer(10, 1));
        assert_eq!(parse_timer(&timer(77, 3)), Some((77, 3)));
        let entity = EntityKey::new("order", "a").unwrap();
        let expiry = answer_expiry(5, &entity, "k");
        assert_eq!(parse_answer_expiry(&expiry), Some((5, answer(&entity, "k").to_vec())));
        assert_eq!(parse_entity(&super::entity(&entity)), Some(entity.clone()));
        assert_eq!(parse_entity(&history(&entity, 1)), None);
        assert_eq!(parse_received(&received(GroupId(3), 8)), Some((GroupId(3), 8)));
    }

    #[test]
    fn rows_sort_by_order_then_id_and_lists_with_a_common_prefix_do_not_mix() {
        let status = list("order", "status", "pending");
        let places = [(1, "b"), (2, "a"), (2, "ab"), (2, "b"), (300, "a")].map(|(order, id)| place(&status, order, id));
        assert!(places.is_sorted());
        assert_eq!(parse_place(&status, &places[2]), Some((2, "ab")));
        let others =
            [list("order", "status", "pendin"), list("order", "statu", "s"), list("orde", "rstatus", "pending")];
        assert!(others.iter().all(|other| !status.starts_with(other) && !other.starts_with(&status)));
        let (start, end) = rows_of("order");
        assert!(places.iter().all(|key| (&start..&end).contains(&key)));
        assert!(!(start..end).contains(&list("orders", "status", "pending")));
    }

    #[test]
    fn what_a_list_is_of_may_be_long_and_stays_apart() {
        let long = |end: &str| list("order", "customer", &format!("{}{end}", "x".repeat(OF_BYTES_MAX)));
        assert_ne!(long("a"), long("b"));
        assert!(place(&long("a"), 1, &"i".repeat(255)).len() < 1500);
    }

    #[test]
    fn an_entity_is_found_among_those_of_its_type() {
        let found = entity(&EntityKey::new("order", "ord_1").unwrap()).to_vec();
        let (start, end) = entities_of("order");
        assert!((start..end).contains(&found));
        assert_eq!(parse_entity_of("order", &found), Some("ord_1"));
        let (start, end) = entities_of("orde");
        assert!(!(start..end).contains(&found));
    }
}
