//! The hash that tells a repeated command from another one under the same idempotency key.
//!
//! RELEASED-IS-FOREVER: fingerprints are stored. So a command keeps the form that releases have hashed, unless that form
//! can differ for equal commands or be equal for different ones.
//!
//! | form | for |
//! |---|---|
//! | sorted JSON | a command without hash sets whose JSON loses nothing |
//! | its encoding | a command without a JSON form, and without collections in an arbitrary order |
//! | its [text](super::text()) | all others |

use super::{same, text::text_and_order};
use crate::Entity;
use serde::Deserialize;
use serde_json::Value;

/// Never change it.
const DOMAIN: &str = "quorate 2026 command fingerprint";

/// The fingerprint of a command, which is `encoded` in its type's codec.
pub fn fingerprint<E: Entity>(command: &E::Command, encoded: &[u8]) -> [u8; 16] {
    let described = std::cell::LazyCell::new(|| text_and_order(command));
    // JSON writes `null` for infinite numbers, for NaN and for `Some(None)`.
    let is_whole = |json: &Value| {
        !has(json, Value::is_null) || E::Command::deserialize(json).is_ok_and(|read| same::<E, _>(&read, command))
    };
    let has_set = |json: &Value| has(json, |part| part.as_array().is_some_and(|all| all.len() > 1)) && described.1.sets;
    match serde_json::to_value(command) {
        Ok(mut json) if !has_set(&json) && is_whole(&json) => {
            json.sort_all_objects();
            hash(b"j", json.to_string().as_bytes())
        }
        Err(_) if !described.1.sets && !described.1.maps => hash(b"b", encoded),
        _ => hash(b"t", described.0.as_bytes()),
    }
}

/// True if `json` or one of its parts fits.
fn has(json: &Value, fits: fn(&Value) -> bool) -> bool {
    fits(json)
        || match json {
            Value::Array(parts) => parts.iter().any(|part| has(part, fits)),
            Value::Object(parts) => parts.values().any(|part| has(part, fits)),
            _ => false,
        }
}

fn hash(form: &[u8], bytes: &[u8]) -> [u8; 16] {
    let mut fingerprint = [0; 16];
    blake3::Hasher::new_derive_key(DOMAIN).update(form).update(bytes).finalize_xof().fill(&mut fingerprint);
    fingerprint
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Codec, Context, Decision, encode_command};
    use serde::{Serialize, de::DeserializeOwned};
    use std::{
        collections::{BTreeMap, HashMap, HashSet},
        marker::PhantomData,
    };

    struct Takes<C>(PhantomData<fn() -> C>);

    impl<C: Serialize + DeserializeOwned + Send + 'static> Entity for Takes<C> {
        const TYPE: &'static str = "takes";
        const CODEC: Codec = Codec::Bincode;
        type State = ();
        type Command = C;
        type Event = ();
        type Reply = ();
        type Rejection = String;

        fn decide((): &(), _: C, _: &Context<'_>) -> Decision<Self> {
            Decision::reply(())
        }

        fn evolve((): &mut (), (): &()) {}
    }

    fn of<C: Serialize + DeserializeOwned + Send + 'static>(command: C) -> [u8; 16] {
        fingerprint::<Takes<C>>(&command, &encode_command::<Takes<C>>(&command).expect("encodes").bytes)
    }

    #[test]
    fn equal_commands_have_one_fingerprint() {
        let cells = || (0..20).map(|n| ((n, n), n)).collect::<HashMap<(u8, u8), u8>>();
        let set = || (0..20).collect::<HashSet<u8>>();
        let large = || (0..20).map(|n| (n, u128::MAX)).collect::<HashMap<u8, u128>>();
        assert_eq!(
            [of(cells()), of(set()), of(large()), of(f64::NAN)],
            [of(cells()), of(set()), of(large()), of(f64::NAN)]
        );
    }

    #[test]
    fn commands_with_the_same_json_differ() {
        let floats = [None, Some(f64::INFINITY), Some(f64::NEG_INFINITY), Some(f64::NAN)].map(of);
        assert_eq!(HashSet::from(floats).len(), 4);
        assert_ne!(of(None::<Option<u8>>), of(Some(None::<u8>)));
    }

    #[test]
    fn other_commands_keep_their_released_fingerprints() {
        let map = HashMap::from([("b".to_owned(), vec![Some(2), None]), ("a".to_owned(), Vec::new())]);
        assert_eq!(of(map), hash(b"j", br#"{"a":[],"b":[2,null]}"#));
        assert_eq!(of(BTreeMap::from([((1_u8, 2_u8), 3_u8), ((4, 5), 6)])), hash(b"b", &[2, 1, 2, 3, 4, 5, 6]));
    }
}
