//! Fixtures of whole entities as a release has stored them: placement, events and state.

use crate::fixture::{hex, unhex};
use quorate_entity::{Entity, Versioned, codec};
use quorate_runtime::replica::Registry;

/// One entity of a fixture.
struct Sample<'a> {
    id: &'a str,
    placement: &'a str,
    events: Vec<Versioned>,
    state: Option<Versioned>,
}

/// Checks that this build finds and reads the entities that an earlier one has stored. A node makes the same checks at
/// its start. This one is stricter: it also fails for a state that a node could repair.
///
/// [`World::fixture`](crate::World::fixture) writes `fixture`. Keep one for each release, and never change it.
///
/// bincode stores no names, so two fields of one type that have changed places still decode. For a type with that
/// codec, also call [`assert_events_readable`](crate::assert_events_readable), which compares the values.
///
/// # Panics
/// If the fixture is empty, if `placement` has changed, if an event cannot be read, or if a state of the present
/// [`Entity::STATE_VERSION`] is not the one that its events lead to.
#[track_caller]
pub fn assert_stored_readable<E: Entity>(fixture: &str) {
    let mut registry = Registry::default();
    registry.add_entity::<E>();
    let check = |sample: &Sample<'_>| {
        check::<E>(&registry, sample).map_err(|problem| format!("entity {}/{}: {problem}", E::TYPE, sample.id))
    };
    if let Err(problem) = parse(fixture).and_then(|samples| samples.iter().try_for_each(check)) {
        panic!("the fixture of `{}`: {problem}", E::TYPE);
    }
}

/// The lines of one entity.
pub fn lines<E: Entity>(id: &str, events: &[Versioned], state: &E::State) -> Result<String, codec::Error> {
    let events: String =
        events.iter().map(|event| format!("event {} {}\n", event.version, hex(&event.bytes))).collect();
    let state = hex(&codec::encode_state::<E>(state)?);
    Ok(format!("entity {id} {}\n{events}state {} {state}\n", E::placement(id), E::STATE_VERSION))
}

fn check<E: Entity>(registry: &Registry, sample: &Sample<'_>) -> Result<(), String> {
    let (before, now) = (sample.placement, E::placement(sample.id));
    if before != now.trim() {
        return Err(format!("its placement was `{before}`, and is now `{now}`; undo the change of `placement`"));
    }
    if let Some(problem) = sample.events.iter().find_map(|event| registry.misread_event(E::TYPE, event)) {
        return Err(problem);
    }
    // A node starts despite a newer event or a panic, but a test must fail.
    let mut state = E::State::default();
    for event in &sample.events {
        E::evolve(&mut state, &quorate_entity::decode_event::<E>(event).map_err(|error| error.to_string())?);
    }
    let reading = sample.state.as_ref().map(|state| registry.read_state(E::TYPE, state, &sample.events));
    reading.and_then(|reading| reading.problem()).map_or(Ok(()), |problem| Err(problem.to_owned()))
}

fn parse(fixture: &str) -> Result<Vec<Sample<'_>>, String> {
    let mut samples: Vec<Sample<'_>> = Vec::new();
    for line in fixture.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let malformed = || format!("the line `{line}` was not written by `World::fixture`");
        let mut words = line.splitn(3, ' ');
        let [kind, first, rest] = [(); 3].map(|()| words.next().unwrap_or_default());
        let value = || Some(Versioned { version: first.parse().ok()?, bytes: unhex(rest)? });
        match (kind, samples.last_mut()) {
            ("entity", _) => samples.push(Sample { id: first, placement: rest, events: Vec::new(), state: None }),
            ("event", Some(sample)) => sample.events.push(value().ok_or_else(malformed)?),
            ("state", Some(sample)) => sample.state = Some(value().ok_or_else(malformed)?),
            _ => return Err(malformed()),
        }
    }
    match samples.is_empty() {
        true => Err("it has no entities; fill it with the result of `World::fixture`".into()),
        false => Ok(samples),
    }
}
