//! Reads values of format 1, in which every value was bincode. Only the conversion of its backups uses this module.

use crate::{
    Entity, Versioned,
    codec::{Error, decode_as, encode_in_buffer},
    wire,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{any::TypeId, cell::Cell};

/// Precedes a job's payload in bincode. No MessagePack value begins with the first byte. A handler's type of payloads
/// need not be serializable, so a payload cannot be encoded again.
pub(crate) const PAYLOAD_PREFIX: &[u8] = b"\xc1bincode";

thread_local! {
    static IS_UPCASTING: Cell<bool> = const { Cell::new(false) };
}

/// The kinds of values that an entity type stores, with the version where there is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value {
    Event(u16),
    Command(u16),
    Reply,
    Rejection,
}

/// Encodes a value of format 1 in the entity type's present codec and version. Replies and rejections have version 0.
pub fn recode<E: Entity>(value: Value, bytes: &[u8]) -> Result<Versioned, Error> {
    let (version, bytes) = match value {
        Value::Event(version) => {
            let event = read("event", (version, E::EVENT_VERSION), bytes, E::upcast_event)?;
            (E::EVENT_VERSION, write::<E, _>("event", &event)?)
        }
        Value::Command(version) => {
            let command = read("command", (version, E::COMMAND_VERSION), bytes, E::upcast_command)?;
            (E::COMMAND_VERSION, write::<E, _>("command", &command)?)
        }
        Value::Reply => (0, write::<E, E::Reply>("reply", &wire::decode("reply", bytes)?)?),
        Value::Rejection => (0, write::<E, E::Rejection>("rejection", &wire::decode("rejection", bytes)?)?),
    };
    Ok(Versioned { version, bytes })
}

/// Checks that a payload of format 1 is a `P`. Returns it in the form that [`crate::decode_payload`] reads.
pub fn payload<P: DeserializeOwned + 'static>(bytes: &[u8]) -> Result<Vec<u8>, Error> {
    if TypeId::of::<P>() == TypeId::of::<Vec<u8>>() {
        return Ok(bytes.to_vec());
    }
    wire::decode::<P>("task payload", bytes).map(|_| [PAYLOAD_PREFIX, bytes].concat())
}

/// True while an upcaster reads a value of format 1. It calls [`crate::codec::decode`], which meant bincode then.
pub(crate) fn is_upcasting() -> bool {
    IS_UPCASTING.get()
}

fn read<T: DeserializeOwned>(
    what: &'static str,
    (found, known): (u16, u16),
    bytes: &[u8],
    upcast: fn(u16, &[u8]) -> Result<T, Error>,
) -> Result<T, Error> {
    /// Ends the upcast, also after a panic.
    struct Upcasting;

    impl Drop for Upcasting {
        fn drop(&mut self) {
            IS_UPCASTING.set(false);
        }
    }

    match found {
        _ if found == known => wire::decode(what, bytes),
        _ if found > known => Err(Error::UnknownVersion { what, found, known }),
        _ => {
            IS_UPCASTING.set(true);
            let _upcasting = Upcasting;
            upcast(found, bytes)
        }
    }
}

/// Encodes a value, and checks that nothing of it is lost.
fn write<E: Entity, T: Serialize + DeserializeOwned>(what: &'static str, value: &T) -> Result<Vec<u8>, Error> {
    // Sorted, because two equal hash maps have their entries in different orders.
    let content = |value: &T| {
        wire::encode_any_size(what, value).map(|mut bytes| {
            bytes.sort_unstable();
            bytes
        })
    };
    let bytes = encode_in_buffer::<E, _>(what, value)?.to_vec();
    match decode_as::<E, T>(what, &bytes) {
        Ok(read) if content(&read)? == content(value)? => Ok(bytes),
        _ => {
            let detail = "MessagePack cannot hold this value; give the type `const CODEC: Codec = Codec::Bincode`";
            Err(Error::Malformed { what, detail: detail.to_owned() })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Context, Decision, decode_event, decode_payload};

    struct Patches;

    impl Entity for Patches {
        const TYPE: &'static str = "patches";
        const EVENT_VERSION: u16 = 2;
        type State = ();
        type Command = ();
        type Event = Option<Option<i64>>;
        type Reply = ();
        type Rejection = String;

        fn decide((): &(), (): (), _: &Context<'_>) -> Decision<Self> {
            Decision::reply(())
        }

        fn evolve((): &mut (), _: &Self::Event) {}

        fn upcast_event(_: u16, bytes: &[u8]) -> Result<Self::Event, Error> {
            crate::codec::decode("event", bytes).map(|number| Some(Some(number)))
        }
    }

    fn recoded<T: Serialize>(version: u16, event: T) -> Result<Option<Option<i64>>, Error> {
        decode_event::<Patches>(&recode::<Patches>(Value::Event(version), &wire::encode("event", &event)?)?)
    }

    #[test]
    fn upcaster_reads_bincode_only_during_the_conversion() {
        // In bincode, -3 is the byte 5, which MessagePack reads as 5.
        assert_eq!(recoded(1, -3_i64), Ok(Some(Some(-3))));
        assert_eq!(Patches::upcast_event(1, &[5]), Ok(Some(Some(5))));
        assert!(matches!(recoded(3, -3_i64), Err(Error::UnknownVersion { found: 3, .. })));
    }

    #[test]
    fn value_that_message_pack_would_change_is_refused() {
        assert_eq!(recoded(2, Some(Some(7_i64))), Ok(Some(Some(7))));
        assert!(recoded(2, Some(None::<i64>)).unwrap_err().to_string().contains("Codec::Bincode"));
    }

    #[test]
    fn payload_reaches_its_handler_as_it_was() {
        let bytes = wire::encode("payload", &-3_i64).unwrap();
        assert_eq!(decode_payload(payload::<i64>(&bytes).unwrap()), Ok(-3_i64));
        assert_eq!(decode_payload(payload::<Vec<u8>>(&bytes).unwrap()), Ok(bytes.clone()));
        assert!(payload::<String>(&bytes).is_err());
    }
}
