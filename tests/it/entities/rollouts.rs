//! Rollouts of an app whose second build adds or removes a field, or raises a version.

use super::nodes::{Nodes, PATIENCE, until};
use quorate::{cluster::AskOptions, entity::codec, prelude::*};
use quorate_runtime::cluster::rollout::{self, UnreadablePart};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{fmt::Debug, marker::PhantomData};

/// The fields of a seller in one build.
trait Fields: Debug + Default + Clone + Serialize + DeserializeOwned + Send + Sync + 'static {}

#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
struct Name {
    name: String,
}

/// serde does not report the fields that it ignores beside a flattened one.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
struct Plain {
    #[serde(flatten)]
    name: Name,
}

#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
struct Rated {
    name: String,
    #[serde(default)]
    rating: Option<u8>,
}

impl Fields for Plain {}
impl Fields for Rated {}

fn plain(name: &str) -> Plain {
    Plain { name: Name { name: name.into() } }
}

fn rated(name: &str, rating: Option<u8>) -> Rated {
    Rated { name: name.into(), rating }
}

#[derive(Serialize, Deserialize)]
enum Command<F> {
    Set(F),
    /// Sets the fields with a timer, after this number of milliseconds.
    SetLater(F, u64),
    /// Replaces the history by one event.
    Compact,
}

struct Seller<F, const EVENTS: u16 = 1, const COMMANDS: u16 = 1>(PhantomData<F>);

impl<F: Fields, const EVENTS: u16, const COMMANDS: u16> Entity for Seller<F, EVENTS, COMMANDS> {
    const TYPE: &'static str = "seller";
    const EVENT_VERSION: u16 = EVENTS;
    const COMMAND_VERSION: u16 = COMMANDS;
    type State = F;
    type Command = Command<F>;
    type Event = F;
    type Reply = ();
    type Rejection = String;

    fn decide(state: &F, command: Command<F>, context: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Set(fields) => Decision::accept(vec![fields], ()),
            Command::SetLater(fields, after_ms) => {
                Decision::accept(vec![state.clone()], ()).with(Effect::schedule::<Self>(
                    "later",
                    context.now_ms + after_ms,
                    &Command::Set(fields),
                ))
            }
            Command::Compact => Decision::accept(vec![state.clone()], ()).with(Effect::forget_history()),
        }
    }

    fn evolve(state: &mut F, event: &F) {
        state.clone_from(event);
    }

    fn upcast_event(_: u16, bytes: &[u8]) -> Result<F, codec::Error> {
        match EVENTS {
            1 => Err(codec::Error::UnknownVersion { what: "event", found: 2, known: 1 }),
            _ => codec::decode("event", bytes),
        }
    }

    fn upcast_command(_: u16, bytes: &[u8]) -> Result<Command<F>, codec::Error> {
        match COMMANDS {
            1 => Err(codec::Error::UnknownVersion { what: "command", found: 2, known: 1 }),
            _ => codec::decode("command", bytes),
        }
    }
}

/// Its command is no longer that of a [`Seller`].
struct Renamed;

impl Entity for Renamed {
    const TYPE: &'static str = "seller";
    type State = Plain;
    type Command = u64;
    type Event = Plain;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Plain, _: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(state: &mut Plain, event: &Plain) {
        state.clone_from(event);
    }
}

type First = Seller<Plain>;
type WithRating = Seller<Rated>;
type WithVersions = Seller<Rated, 2, 2>;

/// Replicas compare their states if they have one executable and one app version. Here all builds share the executable.
fn build<E: Entity>(builder: Builder) -> Builder {
    builder.entity::<E>().app_version(std::any::type_name::<E>())
}

async fn state<E: Entity>(cluster: &Cluster, consistency: Consistency) -> E::State {
    cluster.entity::<E>("ada").state(consistency).await.expect("it is read").state
}

#[track_caller]
fn assert_too_old(answer: Result<(), AskError<String>>) {
    let is_too_old = |why: &Unavailable| why.is_owner_too_old() && why.is_retryable();
    assert!(matches!(&answer, Err(AskError::Unavailable(why)) if is_too_old(why)), "{answer:?}");
}

/// Three nodes with the build `Old`, of which one follower gets `New`. Returns the owner, that node, and the third one.
async fn canary<Old: Entity, New: Entity>() -> (Nodes, [usize; 3]) {
    let mut nodes = Nodes::start(3, build::<Old>).await;
    until("the catalog to have the build", async || declared(nodes.node(0)).await == 3).await;
    let owner = nodes.owner().expect("an owner");
    let (canary, third) = ((owner + 1) % 3, (owner + 2) % 3);
    nodes.restart(canary, build::<New>).await;
    until("all to see the rollout", async || (0..3).all(|node| rollout::rollout(nodes.node(node)).is_some())).await;
    (nodes, [owner, canary, third])
}

/// The number of members whose build the catalog has.
pub async fn declared(cluster: &Cluster) -> usize {
    let (_, catalog) = cluster.inspect("_catalog", "cluster", Consistency::Linearizable).await.expect("a catalog");
    catalog["layouts"]["builds"]["members"].as_object().map_or(0, serde_json::Map::len)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn added_field_moves_its_shard_to_the_new_build_and_reaches_every_replica() {
    let (mut nodes, [owner, canary, third]) = canary::<First, WithRating>().await;
    let seller = nodes.node(canary).entity::<WithRating>("ada");
    seller.ask(Command::Set(rated("Ada", None))).await.expect("both builds understand it");
    assert_eq!(nodes.owner(), Some(owner));
    let patient = AskOptions { timeout: Some(PATIENCE), ..AskOptions::default() };
    seller.ask_with(Command::Set(rated("Ada", Some(0))), patient).await.expect("it waits for the new build");
    assert_eq!(nodes.owner(), Some(canary));
    let decided = seller.ask_with(Command::Set(rated("Ada", Some(5))), AskOptions::default()).await;
    let written = decided.expect("the new build decides").receipt.expect("it was written");

    nodes.node(owner).take_shards(PATIENCE).await.expect("the old build owns the shard again");
    let read = seller.state(Consistency::Linearizable).await.expect("it is read");
    assert_eq!(read.state, rated("Ada", Some(5)));
    assert_too_old(nodes.node(owner).entity::<First>("ada").ask(Command::Compact).await);

    nodes.checkpointed(written.index).await;
    for node in [owner, third] {
        nodes.restart(node, build::<WithRating>).await;
        assert_eq!(state::<WithRating>(nodes.node(node), Consistency::Local).await, rated("Ada", Some(5)));
    }
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reader_gets_all_its_fields_from_an_owner_that_knows_of_no_later_build() {
    let (nodes, [owner, canary, _]) = canary::<WithRating, First>().await;
    nodes.node(owner).take_shards(PATIENCE).await.expect("the build with the field owns the shard");
    nodes.node(owner).entity::<WithRating>("ada").ask(Command::Set(rated("Ada", Some(5)))).await.expect("it decides");
    nodes.node(canary).take_shards(PATIENCE).await.expect("the build without the field owns the shard");
    assert_eq!(state::<WithRating>(nodes.node(owner), Consistency::Linearizable).await, rated("Ada", Some(5)));
    assert_eq!(state::<First>(nodes.node(canary), Consistency::Linearizable).await, plain("Ada"));
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_field_is_ignored_in_commands_and_timers() {
    let (mut nodes, [owner, canary, third]) = canary::<WithRating, First>().await;
    nodes.node(canary).take_shards(PATIENCE).await.expect("the new build owns the shard");
    let seller = nodes.node(third).entity::<WithRating>("ada");
    seller.ask(Command::Set(rated("Ada", Some(5)))).await.expect("the new build has removed the field");

    nodes.node(owner).take_shards(PATIENCE).await.expect("the old build owns the shard");
    seller.ask(Command::SetLater(rated("Lovelace", Some(4)), 3000)).await.expect("it sets a timer");
    nodes.restart(owner, build::<First>).await;
    nodes.restart(third, build::<First>).await;
    let is_set = async || state::<First>(nodes.node(canary), Consistency::Linearizable).await == plain("Lovelace");
    until("the timer to fire", is_set).await;
    nodes.node(canary).entity::<First>("ada").ask(Command::Compact).await.expect("no later build has written events");
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn higher_versions_own_no_shard_before_the_last_node_and_the_way_back_is_open_until_then() {
    let (mut nodes, [owner, canary, third]) = canary::<First, WithVersions>().await;
    let seller = nodes.node(canary).entity::<WithVersions>("ada");
    seller.ask(Command::Set(rated("Ada", None))).await.expect("both builds understand it");
    assert_too_old(seller.ask(Command::Set(rated("Ada", Some(5)))).await);

    nodes.restart(owner, build::<WithVersions>).await;
    assert_eq!(nodes.owner(), Some(third));
    seller.ask(Command::Set(rated("Lovelace", None))).await.expect("the last old node decides");
    let counts = |cluster| rollout::rollout(cluster).map(|now| (now.builds[1].nodes.len(), now.way_back_open));
    until("the status to show two nodes", async || counts(nodes.node(third)) == Some((2, true))).await;
    assert_eq!(state::<First>(nodes.node(third), Consistency::Linearizable).await, plain("Lovelace"));

    nodes.stop_node(third).await;
    until("the new build to decide", async || seller.ask(Command::Set(rated("Ada", Some(5)))).await.is_ok()).await;
    nodes.start_node(third, build::<First>).await;
    nodes.ready().await;
    let counts = |cluster| rollout::rollout(cluster).map(|now| (now.builds[1].nodes.len(), now.way_back_open));
    until("the way back to be closed", async || counts(nodes.node(third)) == Some((2, false))).await;
    assert_ne!(nodes.owner(), Some(third));
    nodes.shutdown().await;
}

#[tokio::test]
async fn renamed_command_of_a_timer_refuses_the_start_or_shows_in_the_status() {
    let mut nodes = Nodes::start(1, build::<First>).await;
    nodes.node(0).entity::<First>("ada").ask(Command::SetLater(plain("Ada"), 3000)).await.expect("it sets a timer");
    nodes.stop_node(0).await;
    let why = nodes.try_start_node(0, build::<Renamed>).await.expect_err("it cannot read the timer");
    assert!(why.contains("entity seller/ada") && why.contains("raise `COMMAND_VERSION`"), "{why}");

    nodes.start_node(0, |builder| build::<Renamed>(builder).accept_misread("seller")).await;
    let shows_timer = async || {
        let found = rollout::unreadable(nodes.node(0)).await;
        found.iter().any(|one| one.what == UnreadablePart::Timer && one.entity.to_string() == "seller/ada")
    };
    until("the status to show the timer", shows_timer).await;
    nodes.shutdown().await;
}

#[tokio::test]
async fn timer_with_an_added_field_waits_after_a_rollback() {
    let mut nodes = Nodes::start(1, build::<First>).await;
    until("the catalog to have the build", async || declared(nodes.node(0)).await == 1).await;
    nodes.restart(0, build::<WithRating>).await;
    let later = Command::SetLater(rated("Ada", Some(5)), 4000);
    nodes.node(0).entity::<WithRating>("ada").ask(later).await.expect("it sets a timer");
    let has_stored = async || {
        let catalog = nodes.node(0).inspect("_catalog", "cluster", Consistency::Linearizable).await;
        catalog.expect("a catalog").1["layouts"]["builds"]["known"][1]["has_stored"] == true
    };
    until("the catalog to know of the timer", has_stored).await;

    nodes.restart(0, build::<First>).await;
    until("the status to show the timer", async || !rollout::unreadable(nodes.node(0)).await.is_empty()).await;
    nodes.restart(0, build::<WithRating>).await;
    let is_set = async || state::<WithRating>(nodes.node(0), Consistency::Linearizable).await.rating == Some(5);
    until("the timer to fire", is_set).await;
    nodes.shutdown().await;
}
