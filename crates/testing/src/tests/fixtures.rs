//! Golden fixtures notice the changes that make stored events unreadable.

use super::{assert_contains, failure_of};
use crate::assert_events_readable;
use quorate_entity::{Codec, Context, Decision, Entity, codec};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::marker::PhantomData;

/// One build of an entity type, with the events `T`.
struct Build<T, const VERSION: u16 = 1, const IS_BINCODE: bool = false>(PhantomData<T>);

impl<T, const VERSION: u16, const IS_BINCODE: bool> Entity for Build<T, VERSION, IS_BINCODE>
where
    T: Serialize + DeserializeOwned + Clone + Send + Sync + 'static,
{
    const TYPE: &'static str = "meter";
    const CODEC: Codec = if IS_BINCODE { Codec::Bincode } else { Codec::MessagePack };
    const EVENT_VERSION: u16 = VERSION;
    type State = ();
    type Command = ();
    type Event = T;
    type Reply = ();
    type Rejection = String;

    fn decide((): &(), (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve((): &mut (), _: &T) {}

    fn upcast_event(_: u16, bytes: &[u8]) -> Result<T, codec::Error> {
        let First { a } = codec::decode("event", bytes)?;
        codec::decode("event", &codec::encode("event", &Renamed { b: a })?)
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct First {
    a: u8,
}

#[derive(Clone, Serialize, Deserialize)]
struct Extended {
    a: u8,
    #[serde(default)]
    unit: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Renamed {
    b: u8,
}

const FIXTURE: &str = "# A comment\n0 81a16107\n\n";

fn failure<E: Entity>(version: u16, fixture: &str, expected: &[E::Event]) -> String {
    failure_of(|| _ = assert_events_readable::<E>(version, fixture, expected))
}

#[test]
fn the_failure_prints_the_missing_lines() {
    assert_contains(&failure::<Build<First>>(1, "", &[First { a: 7 }]), "add these lines:\n0 81a16107");
    assert_contains(&failure::<Build<First>>(1, FIXTURE, &[First { a: 7 }, First { a: 8 }]), "lines:\n1 81a16108");
    assert_eq!(assert_events_readable::<Build<First>>(1, FIXTURE, &[First { a: 7 }])[0].a, 7);
}

#[test]
fn an_optional_field_needs_no_new_version() {
    let read = assert_events_readable::<Build<Extended>>(1, FIXTURE, &[Extended { a: 7, unit: None }]);
    assert_eq!(read[0].a, 7);
}

#[test]
fn a_renamed_field_fails_until_an_upcaster_reads_it() {
    assert_contains(&failure::<Build<Renamed>>(1, FIXTURE, &[Renamed { b: 7 }]), "cannot be decoded");
    assert_eq!(assert_events_readable::<Build<Renamed, 2>>(1, FIXTURE, &[Renamed { b: 7 }])[0].b, 7);
}

#[test]
fn swapped_fields_and_other_bytes_fail_in_bincode() {
    let swapped = failure::<Build<(u8, u8), 1, true>>(1, "0 0102", &[(2, 1)]);
    assert_contains(&swapped, "is read as (1, 2), and not as (2, 1)");
    assert_contains(&failure::<Build<u16, 1, true>>(1, "0 fb0700", &[7]), "is written differently");
}

#[test]
fn a_fixture_that_does_not_match_its_list_fails() {
    assert_contains(&failure::<Build<First>>(1, FIXTURE, &[]), "it has 1 events, and 0 are expected");
    assert_contains(&failure::<Build<First>>(1, "0 81a", &[First { a: 7 }]), "bytes in hex");
    assert_contains(&failure::<Build<Renamed, 2>>(1, "", &[Renamed { b: 7 }]), "add new ones to version 2");
}
