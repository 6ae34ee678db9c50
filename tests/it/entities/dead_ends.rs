//! Decisions that would leave an entity unusable, or with a wrong state, are refused.

use super::nodes::Nodes;
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, Consistency, Unavailable},
};
use quorate_entity::codec::STATE_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};

/// A text. Each unit of length in its events takes `SCALE` bytes, so a later build can find a state above the limit.
struct Text<const SCALE: u16>;

#[derive(Clone, Serialize, Deserialize)]
enum Edit {
    Append(String),
    /// A small event that makes the state much larger.
    Pad(usize),
    Cut(usize),
    Read,
    Erase,
}

impl<const SCALE: u16> Entity for Text<SCALE> {
    const TYPE: &'static str = "text";
    const STATE_VERSION: u16 = SCALE;
    type State = String;
    type Command = Edit;
    type Event = Edit;
    /// The length before the command.
    type Reply = usize;
    type Rejection = String;

    fn decide(text: &String, edit: Edit, _: &Context<'_>) -> Decision<Self> {
        match edit {
            Edit::Read => Decision::reply(text.len()),
            Edit::Erase => Decision::reply(text.len()).with(Effect::erase()),
            edit => Decision::accept(vec![edit], text.len()),
        }
    }

    fn evolve(text: &mut String, edit: &Edit) {
        match edit {
            Edit::Append(more) => text.push_str(more),
            Edit::Pad(length) => text.push_str(&" ".repeat(length * usize::from(SCALE))),
            Edit::Cut(length) => text.truncate(text.len() - length),
            Edit::Read | Edit::Erase => {}
        }
    }
}

fn is_too_large(answer: &Result<usize, AskError<String>>) -> bool {
    let limit = format!("the limit is {STATE_BYTES_MAX}");
    matches!(answer, Err(AskError::Unavailable(Unavailable::Invalid { detail })) if detail.ends_with(&limit))
}

#[tokio::test]
async fn decision_that_would_cross_the_limit_of_the_state_is_refused() {
    let cluster = Cluster::in_memory(1).entity::<Text<1>>().start().await.expect("it starts");
    for (id, grow) in [("large-events", Edit::Append("x".repeat(100_000))), ("small-events", Edit::Pad(100_000))] {
        let text = cluster.entity::<Text<1>>(id);
        for _ in 0..7 {
            text.ask(grow.clone()).await.expect("it fits");
        }
        let refused = text.ask(grow.clone()).await;
        assert!(is_too_large(&refused), "{refused:?}");
        assert_eq!(text.ask(Edit::Cut(50_000)).await, Ok(700_000));
        assert_eq!(text.ask(grow).await, Ok(650_000));
        assert_eq!(text.state(Consistency::Linearizable).await.expect("readable").state.len(), 750_000);
    }
    assert!(is_too_large(&cluster.entity::<Text<1>>("at-once").ask(Edit::Pad(2 << 20)).await));
    cluster.shutdown().await;
}

#[tokio::test]
async fn state_above_the_limit_can_shrink_and_be_erased_but_not_grow() {
    let mut nodes = Nodes::start(1, Builder::entity::<Text<1>>).await;
    // The second state becomes too large to be stored.
    let lengths = [("stored", 450_000), ("unstored", 700_000)];
    for (id, length) in lengths {
        nodes.node(0).entity::<Text<1>>(id).ask(Edit::Pad(length)).await.expect("it fits");
    }
    nodes.restart(0, Builder::entity::<Text<2>>).await;
    for (id, length) in lengths {
        let text = nodes.node(0).entity::<Text<2>>(id);
        assert!(is_too_large(&text.ask(Edit::Pad(1)).await));
        assert_eq!(text.ask(Edit::Cut(10)).await, Ok(2 * length));
        assert_eq!(text.ask(Edit::Read).await, Ok(2 * length - 10));
        text.ask(Edit::Erase).await.expect("it is erased");
        assert_eq!(text.ask(Edit::Pad(1)).await, Ok(0));
    }
    nodes.shutdown().await;
}

/// Counts votes. Equal states of this type have different encodings.
struct Poll;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Votes {
    counts: HashMap<u32, u32>,
    voters: HashSet<u32>,
    arrivals: Vec<u32>,
}

#[derive(Clone, Serialize, Deserialize)]
enum Event {
    Voted { voter: u32, choice: u32 },
    Is(Votes),
}

impl Entity for Poll {
    const TYPE: &'static str = "poll";
    type State = Votes;
    /// The events, and whether to forget the earlier ones.
    type Command = (Vec<Event>, bool);
    type Event = Event;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Votes, (events, forgets): (Vec<Event>, bool), _: &Context<'_>) -> Decision<Self> {
        Decision::accept(events, ()).with_all(forgets.then(Effect::forget_history))
    }

    fn evolve(votes: &mut Votes, event: &Event) {
        match event {
            Event::Voted { voter, choice } => {
                votes.voters.insert(*voter);
                votes.arrivals.push(*voter);
                *votes.counts.entry(*choice).or_default() += 1;
            }
            Event::Is(whole) => {
                votes.voters.extend(&whole.voters);
                votes.counts.extend(&whole.counts);
                if votes.arrivals.is_empty() {
                    votes.arrivals.clone_from(&whole.arrivals);
                }
            }
        }
    }
}

#[tokio::test]
async fn history_is_forgotten_only_if_the_new_events_contain_the_state() {
    let cluster = Cluster::in_memory(1).entity::<Poll>().start().await.expect("it starts");
    let poll = cluster.entity::<Poll>("lunch");
    let vote = |voter: u32| Event::Voted { voter, choice: voter % 30 };
    poll.ask(((0..100).map(vote).collect::<Vec<_>>(), true)).await.expect("it has no history yet");
    let before = poll.state(Consistency::Linearizable).await.expect("readable").state;
    // The second decision leads to a state of the same size, in which one count differs.
    let mut without_one = before.clone();
    without_one.counts.remove(&0);
    // The third one leads to a state that differs only in the order of a list.
    let mut reordered = before.clone();
    reordered.arrivals.reverse();
    for events in [vec![vote(100)], vec![Event::Is(without_one), vote(0)], vec![Event::Is(reordered)]] {
        let refused = poll.ask((events, true)).await;
        let Err(AskError::Unavailable(Unavailable::InvalidDecision { detail, .. })) = &refused else {
            panic!("{refused:?}")
        };
        assert!(detail.contains("forget_history"), "{detail}");
    }
    poll.ask((vec![Event::Is(before.clone())], true)).await.expect("the event contains the state");
    assert_eq!(poll.state(Consistency::Linearizable).await.expect("readable").state, before);
    assert_eq!(poll.history(0, 10, Consistency::Linearizable).await.expect("readable").len(), 1);
    cluster.shutdown().await;
}
