//! The bytes of format 5 that `tests/releases/compat/make.py` cannot record, because no HTTP request causes them.

use crate::{feed::StoredCursor, hosted::Lease, replica::entry::Item};
use quorate_entity::{Entity, ShardId, codec, wire};

#[test]
fn items_stay_readable() {
    let items: [(&[u8], Item); 3] = [
        (&[16, 1, 2], Item::TellsDone { source: ShardId(1), below: 2 }),
        (&[17, 1, 2, 3], Item::TimerPostponed { at_ms: 1, number: 2, until_ms: 3 }),
        (
            &[18, 1, 2, 2, b'n', b'o'],
            Item::TimerGivenUp { at_ms: 1, number: 2, error: "no".into(), pool: Default::default() },
        ),
    ];
    for (stored, item) in items {
        assert_eq!(wire::decode::<Item>("item", stored).expect("readable"), item);
    }
}

#[test]
fn a_lease_stays_readable() {
    let stored = b"\x83\xa6holder\x07\xa4time\x82\xa4secs\x05\xa5nanos\x00\xa5fence\x09";
    let state = codec::decode_as::<Lease, _>("state", stored).expect("readable");
    assert_eq!(Lease::TYPE, "_lease");
    assert_eq!(codec::encode_state::<Lease>(&state).expect("encodes"), stored);
}

#[test]
fn the_cursor_of_a_consumer_stays_readable() {
    let state: <StoredCursor as Entity>::State =
        codec::decode_as::<StoredCursor, _>("state", b"\xa8snapshot").expect("readable");
    assert_eq!((StoredCursor::TYPE, state.as_str()), ("_cursor", "snapshot"));
}
