//! Asks and their replies.

use super::{assert_contains, failure_of, robot::*};
use crate::{World, explore};
use quorate_entity::{ASK_REPLY_BYTES_MAX, ASKS_MAX, Effect};
use std::{collections::BTreeSet, time::Duration};

/// A world in which the first refusal makes a dead letter.
fn impatient_world() -> World {
    world(0).configure(|shard| (shard.refusals_max, shard.refusals_for) = (1, Duration::ZERO))
}

#[test]
fn replies_and_rejections_come_back_in_the_order_of_the_asks() {
    explore(0..20, |seed| {
        let mut world = world(seed).delay_tells(Duration::from_secs(1));
        ask(&mut world, "z", [note("1"), note("2")]);
        ask(&mut world, "a", [ask_all("t", [("z", note("3")), ("y", Do::Reject), ("a", note("own"))])]);
        world.run_until_idle();
        assert_eq!(world.state::<Robot>("a"), ["own", r#"t: [Ok(3), Err(Rejected("no")), Ok(1)]"#]);
        assert!(world.rejections().is_empty());
    });
}

#[test]
fn an_empty_list_of_asks_gets_empty_replies() {
    let mut world = world(0);
    ask(&mut world, "a", [ask_all("t", [])]);
    world.settle();
    assert_eq!(world.state::<Robot>("a"), ["t: []"]);
}

#[test]
fn asks_and_tells_of_a_pair_stay_in_order() {
    explore(0..20, |seed| {
        let mut world = world(seed).delay_tells(Duration::from_secs(1));
        let asks = ask_all("t", [("z", note("2")), ("z", note("3"))]);
        ask(&mut world, "a", [tell("z", note("1")), asks, tell("z", note("4"))]);
        world.run_until_idle();
        assert_eq!(world.state::<Robot>("z").concat(), "1234");
        assert_eq!(world.state::<Robot>("a"), ["t: [Ok(2), Ok(3)]"]);
    });
}

#[test]
fn replies_race_with_a_tell_of_the_receiver() {
    let ending = |seed| {
        let mut world = world(seed);
        ask(&mut world, "a", [ask_all("t", [("z", tell("a", note("tell")))])]);
        world.settle();
        world.state::<Robot>("a").join(", ")
    };
    let endings: BTreeSet<_> = (0..50).map(ending).collect();
    assert_eq!(Vec::from_iter(endings), ["t: [Ok(0)], tell", "tell, t: [Ok(0)]"]);
}

#[test]
fn copies_of_an_ask_and_of_its_replies_are_decided_once() {
    let mut world = world(0);
    ask(&mut world, "a", [ask_all("t", [("y", note("1")), ("z", note("1"))])]);
    let mut delivered = Vec::new();
    while let Some(message) = world.messages_mut().pop() {
        assert!(message.command::<Robot>().is_some());
        delivered.push(message.clone());
        world.deliver(message.clone());
        world.deliver(message);
    }
    let receivers: Vec<_> = delivered.iter().map(|message| &*message.receiver().id).collect();
    assert_eq!(receivers, ["z", "y", "a"]);
    world.messages_mut().extend(delivered);
    world.settle();
    assert_eq!(world.state::<Robot>("a"), ["t: [Ok(1), Ok(1)]"]);
    assert_eq!((world.version::<Robot>("y"), world.version::<Robot>("z")), (1, 1));
    assert_contains(&world.steps(), "ask `t` from robot/a to robot/z: a repeat");
}

#[test]
fn replies_can_be_dropped_or_rejected() {
    let mut world = world(0);
    ask(&mut world, "a", [ask_all("unwanted", [("z", note("1"))]), ask_all("rejected", [("z", note("2"))])]);
    world.settle();
    assert_eq!((world.version::<Robot>("a"), world.version::<Robot>("z")), (0, 2));
    assert_eq!(world.rejections(), ["replies to `rejected` of robot/a: no"]);
}

#[test]
fn too_large_an_answer_makes_a_dead_letter_and_its_deletion_loses_the_ask() {
    let mut world = impatient_world();
    ask(&mut world, "a", [ask_all("t", [("z", Do::RejectWith(ASK_REPLY_BYTES_MAX)), ("y", note("1"))])]);
    world.run_until_idle();
    assert_contains(&world.dead_letters()[0].error, "the limit is 256");
    assert_eq!(world.version::<Robot>("a"), 0);
    world.discard_dead_letters();
    world.settle();
    assert_eq!(world.state::<Robot>("a"), ["t: [Err(Lost), Ok(1)]"]);
}

#[test]
fn a_dead_ask_is_answered_after_a_retry() {
    let mut world = impatient_world();
    ask(&mut world, "z", [Do::Grow(500 << 10)]);
    ask(&mut world, "a", [ask_all("t", [("z", Do::Grow(500 << 10))])]);
    world.run_until_idle();
    assert_eq!((world.dead_letters().len(), world.version::<Robot>("a")), (1, 0));
    ask(&mut world, "z", [Do::Clear]);
    world.retry_dead_letters();
    world.settle();
    assert_eq!(world.state::<Robot>("a"), ["t: [Ok(1)]"]);
}

#[test]
fn dead_replies_arrive_after_a_retry() {
    let mut world = impatient_world();
    ask(&mut world, "a", [Do::Grow(500 << 10), ask_all("large", [("z", note("1"))])]);
    world.run_until_idle();
    assert_eq!((world.dead_letters().len(), world.version::<Robot>("a")), (1, 1));
    ask(&mut world, "a", [Do::Clear]);
    world.retry_dead_letters();
    world.settle();
    assert_eq!((world.version::<Robot>("a"), world.version::<Robot>("z")), (3, 1));
}

#[test]
fn replies_continue_the_chain_of_their_asks() {
    for (chain_max, notes) in [(1, vec![]), (2, vec!["t: [Ok(2)]"])] {
        let mut world = world(0).configure(|shard| shard.chain_max = chain_max);
        ask(&mut world, "a", [ask_all("again", [("z", note("1"))])]);
        world.settle();
        assert_eq!(world.state::<Robot>("a"), notes);
        assert_eq!(world.dead_letters().len(), 1 - notes.len());
        world.retry_dead_letters();
        world.settle();
        assert_eq!(world.state::<Robot>("a"), ["t: [Ok(2)]"]);
    }
}

#[test]
fn replies_reach_an_erased_sender() {
    let mut world = world(0);
    ask(&mut world, "a", [note("old"), ask_all("t", [("z", note("1"))]), Do::Effect(Effect::erase())]);
    world.settle();
    assert_eq!(world.state::<Robot>("a"), ["t: [Ok(1)]"]);
}

#[test]
fn too_many_receivers_fail_the_test() {
    let asks = ask_all("t", vec![("z", Do::Clear); ASKS_MAX + 1]);
    assert_contains(&failure_of(|| ask(&mut world(0), "a", [asks])), "2049 receivers");
}

#[test]
fn an_ask_fails_in_a_world_that_cannot_store_asks() {
    let failure = failure_of(|| {
        let mut world = world(0);
        world.store_asks(false);
        ask(&mut world, "a", [ask_all("t", [])]);
    });
    assert_contains(&failure, "cannot store asks");
}
