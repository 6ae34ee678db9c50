//! Golden fixtures: events as a release stored them, which every later build must read.

use crate::compare::same_bytes_in_any_order;
use quorate_entity::{
    Codec, Entity, Versioned,
    compare::{same, text},
    decode_event, encode_event,
};

/// Checks that this build reads the events that were stored in `version`, and returns them.
///
/// `fixture` has one line for each event of `expected`: a label, a space, and the event's bytes in hex. Lines that
/// begin with `#` are comments. Start with an empty fixture: the failure prints the lines to add. Never change a line.
/// After a change of the event type, change `expected`; after a new [`Entity::EVENT_VERSION`], add another fixture.
///
/// # Panics
/// If a line is missing, cannot be decoded, or holds another event than the expected one. With [`Codec::Bincode`], also
/// if an event is written differently in the same version.
#[track_caller]
pub fn assert_events_readable<E: Entity>(version: u16, fixture: &str, expected: &[E::Event]) -> Vec<E::Event> {
    match check::<E>(version, fixture, expected) {
        Ok(events) => events,
        Err(problem) => panic!("the fixture of `{}` in version {version}: {problem}", E::TYPE),
    }
}

fn check<E: Entity>(version: u16, fixture: &str, expected: &[E::Event]) -> Result<Vec<E::Event>, String> {
    let lines = fixture.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines: Vec<_> = lines.collect();
    let read = |(line, event): (&&str, &E::Event)| {
        check_line::<E>(version, line, event).map_err(|problem| format!("the line `{line}` {problem}"))
    };
    let events = lines.iter().zip(expected).map(read).collect::<Result<Vec<_>, _>>()?;
    if expected.is_empty() || lines.len() > expected.len() {
        return Err(format!("it has {} events, and {} are expected; list each of them", lines.len(), expected.len()));
    }
    if lines.len() == expected.len() {
        return Ok(events);
    }
    if version != E::EVENT_VERSION {
        return Err(format!("it has only {} events; add new ones to version {}", lines.len(), E::EVENT_VERSION));
    }
    let line = |(at, event): (usize, &E::Event)| written::<E>(event).map(|bytes| format!("{at} {}", hex(&bytes)));
    let missing = expected.iter().enumerate().skip(lines.len()).map(line).collect::<Result<Vec<_>, _>>()?;
    Err(format!("events are missing; add these lines:\n{}", missing.join("\n")))
}

fn check_line<E: Entity>(version: u16, line: &str, expected: &E::Event) -> Result<E::Event, String> {
    const FIX: &str = "undo the change, or raise `EVENT_VERSION` and read the old form in `upcast_event`";
    let digits = line.split_once(' ').map_or("", |(_, digits)| digits);
    let stored = Versioned { version, bytes: unhex(digits).ok_or("is not a label, a space, and bytes in hex")? };
    let event = decode_event::<E>(&stored).map_err(|error| format!("cannot be decoded: {error}; {FIX}"))?;
    if !same::<E, _>(&event, expected) {
        return Err(format!("is read as {}, and not as {}; {FIX}", text(&event), text(expected)));
    }
    // MessagePack has field names, so a type can gain optional fields within a version.
    let is_fixed = version == E::EVENT_VERSION && E::CODEC == Codec::Bincode;
    if is_fixed && !same_bytes_in_any_order(&written::<E>(expected)?, &stored.bytes) {
        return Err(format!("is written differently by this build; {FIX}"));
    }
    Ok(event)
}

fn written<E: Entity>(event: &E::Event) -> Result<Vec<u8>, String> {
    encode_event::<E>(event).map(|event| event.bytes).map_err(|error| format!("cannot be encoded: {error}"))
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub fn unhex(digits: &str) -> Option<Vec<u8>> {
    let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    (0..digits.len()).step_by(2).map(byte).collect()
}
