//! The document as a pure state machine.

use super::*;

const ID: &str = "users:ada";

fn decide(state: &State, now_ms: u64, command: Command) -> Result<(State, Vec<Effect>, Reply), Rejection> {
    match Document::decide(state, command, &Context { id: ID, version: 0, now_ms, random: 0 }) {
        Decision::Reject(rejection) => Err(rejection),
        Decision::Accept { events, effects, reply } => {
            let mut state = state.clone();
            events.iter().for_each(|event| Document::evolve(&mut state, event));
            if effects.contains(&Effect::Erase) {
                state = State::default();
            }
            Ok((state, effects, reply))
        }
    }
}

fn put(state: &State, now_ms: u64, json: &str, ttl_ms: Option<u64>) -> (State, Vec<Effect>, Reply) {
    decide(state, now_ms, Command::Put { json: JsonText::from_checked(json), ttl_ms }).expect("a put is never refused")
}

#[test]
fn a_document_is_created_replaced_and_deleted() {
    let (state, _, reply) = put(&State::default(), 10, "1", None);
    assert_eq!((state.collection.as_str(), reply), ("users", Reply::Created));
    let (state, _, reply) = put(&state, 20, "2", None);
    assert_eq!((state.created_at_ms, state.updated_at_ms, reply), (10, 20, Reply::Changed));
    let (gone, _, _) = decide(&state, 30, Command::Delete).expect("it exists");
    assert_eq!(decide(&gone, 40, Command::Delete), Err(Rejection::NotFound));
    assert_eq!(decide(&gone, 40, Command::Patch { patch: JsonText::from_checked("{}") }), Err(Rejection::NotFound));
}

#[test]
fn a_document_is_gone_at_its_time_and_a_put_gives_it_another_one() {
    let (state, effects, _) = put(&State::default(), 10, "1", Some(100));
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Schedule { at_ms: 110, .. })));
    assert!(state.exists_at(109) && !state.exists_at(110));
    let (early, ..) = decide(&state, 109, Command::Expire).expect("a timer is never refused");
    assert_eq!(early, state, "too early");
    let (expired, ..) = decide(&state, 110, Command::Expire).expect("a timer is never refused");
    assert_eq!(expired, State::default());
    let (state, effects, reply) = put(&state, 110, "2", None);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::CancelSchedule { .. })));
    assert_eq!((state.exists_at(u64::MAX), reply), (true, Reply::Created), "the old one was gone");
}

#[test]
fn patches_are_merged_as_in_the_appendix_of_rfc_7396() {
    for (target, patch, merged) in [
        (r#"{"a":"b"}"#, r#"{"a":"c"}"#, r#"{"a":"c"}"#),
        (r#"{"a":"b"}"#, r#"{"b":"c"}"#, r#"{"a":"b","b":"c"}"#),
        (r#"{"a":"b"}"#, r#"{"a":null}"#, "{}"),
        (r#"{"a":"b","b":"c"}"#, r#"{"a":null}"#, r#"{"b":"c"}"#),
        (r#"{"a":["b"]}"#, r#"{"a":"c"}"#, r#"{"a":"c"}"#),
        (r#"{"a":"c"}"#, r#"{"a":["b"]}"#, r#"{"a":["b"]}"#),
        (r#"{"a":{"b":"c"}}"#, r#"{"a":{"b":"d","c":null}}"#, r#"{"a":{"b":"d"}}"#),
        (r#"{"a":[{"b":"c"}]}"#, r#"{"a":[1]}"#, r#"{"a":[1]}"#),
        (r#"["a","b"]"#, r#"["c","d"]"#, r#"["c","d"]"#),
        (r#"{"a":"b"}"#, r#"["c"]"#, r#"["c"]"#),
        (r#"{"a":"foo"}"#, "null", "null"),
        (r#"{"a":"foo"}"#, r#""bar""#, r#""bar""#),
        (r#"{"e":null}"#, r#"{"a":1}"#, r#"{"a":1,"e":null}"#),
        ("[1,2]", r#"{"a":"b","c":null}"#, r#"{"a":"b"}"#),
        ("{}", r#"{"a":{"bb":{"ccc":null}}}"#, r#"{"a":{"bb":{}}}"#),
        (
            r#"{"n":123456789012345678901234567890}"#,
            r#"{"a":1.10}"#,
            r#"{"a":1.10,"n":123456789012345678901234567890}"#,
        ),
    ] {
        assert_eq!(merge(Some(target), patch), merged, "{target} and {patch}");
    }
}

#[test]
fn patch_keeps_all_json_that_a_document_accepts() {
    for (target, patch, merged) in [
        (r#"{"a":1,"caf\ud83d":2}"#, r#"{"b":3}"#, r#"{"a":1,"b":3,"caf\ud83d":2}"#),
        (r#"{"a":1}"#, r#"{"caf\ud83d":2}"#, r#"{"a":1,"caf\ud83d":2}"#),
        (r#"{"a":{"b":1,"\ude00":2}}"#, r#"{"a":{"c":3}}"#, r#"{"a":{"b":1,"c":3,"\ude00":2}}"#),
        (r#"{"\ud83c":1,"\ud83d":2,"\ufffd":3}"#, r#"{"\uD83D":null}"#, r#"{"\ud83c":1,"\ufffd":3}"#),
        (r#"{"\ud83d\n":1,"\ud83d\u0041":2}"#, r#"{"\ud83dA":3}"#, r#"{"\ud83d\n":1,"\ud83dA":3}"#),
        (r#"{"\ud83d\ude00":{"a":1}}"#, r#"{"😀":{"b":2}}"#, r#"{"😀":{"a":1,"b":2}}"#),
        (r#"{"a":"\ud83d","b":1e999}"#, r#"{"c":-1e999}"#, r#"{"a":"\ud83d","b":1e999,"c":-1e999}"#),
        (r#"{"a":1,"b":2,"a":3}"#, r#"{"b":null,"b":4}"#, r#"{"a":3,"b":4}"#),
        (r#"{"a":1,"b":2,"\u0061":3}"#, r#"{ "a" : null }"#, r#"{"b":2}"#),
    ] {
        assert_eq!(merge(Some(target), patch), merged, "{target} and {patch}");
    }
    let deepest = |members: &str| format!("{}{{{members}}}{}", r#"{"a":"#.repeat(127), "}".repeat(127));
    assert_eq!(merge(Some(&deepest(r#""b":1"#)), &deepest(r#""c":2"#)), deepest(r#""b":1,"c":2"#));
}

#[test]
fn a_patch_cannot_make_a_document_too_large() {
    let half = |name: &str| format!(r#"{{"{name}":"{}"}}"#, "x".repeat(DOCUMENT_BYTES_MAX / 2));
    let (state, ..) = put(&State::default(), 10, &half("a"), None);
    let patch = Command::Patch { patch: JsonText::from_checked(half("b")) };
    assert!(matches!(decide(&state, 20, patch), Err(Rejection::TooLarge { .. })));
}
