use quorate::entity::codec;

#[derive(serde::Deserialize)]
struct AddedV1(u32);
struct Added { amount: u64, note: String }

// In `impl Entity`:
const EVENT_VERSION: u16 = 2;

fn upcast_event(version: u16, bytes: &[u8]) -> Result<Added, codec::Error> {
    match version {
        1 => codec::decode("event", bytes).map(|AddedV1(amount)| Added { amount: amount.into(), note: String::new() }),
        found => Err(codec::Error::UnknownVersion { what: "event", found, known: EVENT_VERSION }),
    }
}
