//! Builds that differ in what they store. A rollout gives no wrong answer, and a build that would misread is refused.

use super::{
    nodes::{Nodes, until},
    rollouts::declared,
};
use quorate::{entity::codec, prelude::*, testing::assert_stored_readable};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{fmt::Debug, marker::PhantomData, time::Duration};

/// The state or the event of a meter.
trait Form: Debug + Default + Clone + Serialize + DeserializeOwned + Send + Sync + 'static {
    fn add(&mut self, n: u64);
    fn number(&self) -> u64;
}

macro_rules! form {
    ($name:ident { $first:ident: $number:ty $(, $other:ident)? }) => {
        #[derive(Debug, Default, Clone, Serialize, Deserialize)]
        struct $name {
            $first: $number,
            $($other: Option<u64>,)?
        }

        impl Form for $name {
            fn add(&mut self, n: u64) {
                self.$first = (self.number() + n).into();
                $(self.$other = Some(n);)?
            }

            fn number(&self) -> u64 {
                Option::<u64>::from(self.$first).unwrap_or(0)
            }
        }
    };
}

form!(Used { used: u64 });
form!(Total { total: u64 });
form!(MaybeTotal { total: Option<u64> });
form!(UsedAndLast { used: u64, last });

/// Adds numbers. `VERSION` is that of its events and states. With `TOGETHER`, all meters share a shard.
struct Meter<S = Used, E = Used, const VERSION: u16 = 1, const LISTS: u16 = 1, const TOGETHER: bool = false>(
    PhantomData<(S, E)>,
);

impl<S: Form, E: Form, const VERSION: u16, const LISTS: u16, const TOGETHER: bool> Entity
    for Meter<S, E, VERSION, LISTS, TOGETHER>
{
    const TYPE: &'static str = "meter";
    const EVENT_VERSION: u16 = VERSION;
    const STATE_VERSION: u16 = VERSION;
    const LISTS_VERSION: u16 = LISTS;
    type State = S;
    type Command = u64;
    type Event = E;
    type Reply = S;
    type Rejection = String;

    fn decide(state: &S, n: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![form(n)], form(state.number() + n))
    }

    fn evolve(state: &mut S, event: &E) {
        state.add(event.number());
    }

    fn rows(_: &S) -> Vec<Row> {
        vec![Row::new("all", LISTS.to_string(), 0)]
    }

    fn placement(id: &str) -> &str {
        if TOGETHER { "meters" } else { id }
    }

    fn upcast_event(version: u16, bytes: &[u8]) -> Result<E, codec::Error> {
        match version {
            1 => codec::decode("event", bytes).map(|Used { used }| form(used)),
            found => Err(codec::Error::UnknownVersion { what: "event", found, known: VERSION }),
        }
    }
}

/// A correct second release: the event is renamed, and its version is raised.
type Second = Meter<Used, Total, 2>;
type WithOtherLists = Meter<Used, Used, 1, 2>;
type Together = Meter<Used, Used, 1, 1, true>;

fn form<F: Form>(n: u64) -> F {
    let mut form = F::default();
    form.add(n);
    form
}

fn build<E: Entity>(builder: Builder) -> Builder {
    builder.entity::<E>()
}

/// The numbers of all meters.
async fn list<E: Entity<State: Form>>(cluster: &Cluster, consistency: Consistency) -> Result<Vec<u64>, Unavailable> {
    let page = cluster.list::<E>(&Listing::of("all", E::LISTS_VERSION.to_string()).consistency(consistency)).await?;
    Ok(page.data.iter().map(|listed| listed.state.number()).collect())
}

#[track_caller]
fn assert_too_old<T: Debug>(answer: Result<T, Unavailable>) {
    assert!(matches!(&answer, Err(why) if why.is_owner_too_old() && why.is_retryable()), "{answer:?}");
}

/// A stopped node that has stored the meter `a` with the number 10.
async fn stored() -> Nodes {
    let mut nodes = Nodes::start(1, build::<Meter>).await;
    let meter = nodes.node(0).entity::<Meter>("a");
    meter.ask(10u64).await.expect("it adds");
    nodes.checkpointed(meter.state(Consistency::Linearizable).await.expect("it is read").applied_index).await;
    nodes.stop_node(0).await;
    nodes
}

async fn assert_starts_and_reads<E: Entity<State: Form>>(nodes: &mut Nodes) {
    nodes.start_node(0, build::<E>).await;
    nodes.ready().await;
    assert_eq!(list::<E>(nodes.node(0), Consistency::Linearizable).await, Ok(vec![10]));
    nodes.stop_node(0).await;
}

async fn assert_refused(nodes: &mut Nodes, app: impl FnOnce(Builder) -> Builder, cause: &str) {
    let why = nodes.try_start_node(0, app).await.expect_err(cause);
    assert!(why.contains("would misread stored data: entity meter/") && why.contains(cause), "{why}");
}

fn fixture() -> String {
    let mut world = World::new(1).entity::<Meter>();
    world.ask::<Meter>("a", 10u64).expect("it adds");
    world.fixture::<Meter>()
}

#[track_caller]
fn assert_fixture_fails<E: Entity>(cause: &str) {
    let fixture = fixture();
    let panic = std::panic::catch_unwind(|| assert_stored_readable::<E>(&fixture)).expect_err(cause);
    let why = quorate_telemetry::panic_message(&*panic);
    assert!(why.contains("entity meter/a") && why.contains(cause), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_node_answers_rightly_or_says_that_it_is_too_old() {
    let mut nodes = Nodes::start(3, build::<Second>).await;
    let owner = nodes.owner().expect("an owner");
    let other = (owner + 1) % 3;
    nodes.node(owner).entity::<Second>("a").ask(4u64).await.expect("it closes the way back");
    nodes.restart(other, build::<Meter>).await;
    let meter = nodes.node(other).entity::<Meter>("a");
    meter.ask(6u64).await.expect("the new owner decides");
    assert_too_old(meter.state(Consistency::Linearizable).await.map(drop));
    assert_too_old(meter.history(0, 10, Consistency::Linearizable).await.map(drop));
    assert_too_old(list::<Meter>(nodes.node(other), Consistency::Linearizable).await);
    until("the old replica to have the event", async || meter.state(Consistency::Local).await.is_err()).await;
    assert_too_old(list::<Meter>(nodes.node(other), Consistency::Local).await);

    nodes.restart(other, build::<Meter<Used, Total, 2, 2>>).await;
    assert_too_old(list::<Meter<Used, Total, 2, 2>>(nodes.node(other), Consistency::Linearizable).await);

    nodes.restart(other, build::<Meter<Total, Total, 3>>).await;
    let unread = nodes.node(other).entity::<Meter<Total, Total, 3>>("a").ask(1u64).await;
    assert!(matches!(unread, Err(AskError::Unavailable(Unavailable::OutcomeUnknown { .. }))), "{unread:?}");

    nodes.restart(other, build::<Second>).await;
    until("the whole list", async || list::<Second>(nodes.node(other), Consistency::Local).await == Ok(vec![11])).await;
    nodes.shutdown().await;
}

#[tokio::test]
async fn list_of_an_old_owner_fails_rather_than_lack_an_entity() {
    let mut nodes = stored().await;
    nodes.start_node(0, build::<Second>).await;
    nodes.node(0).entity::<Second>("b").ask(20u64).await.expect("it adds");
    nodes.restart(0, build::<WithOtherLists>).await;
    assert_too_old(list::<WithOtherLists>(nodes.node(0), Consistency::Linearizable).await);
    nodes.restart(0, build::<Second>).await;
    assert_eq!(list::<Second>(nodes.node(0), Consistency::Linearizable).await, Ok(vec![10, 20]));
    nodes.shutdown().await;
}

#[tokio::test]
async fn build_that_would_misread_is_refused_and_changes_nothing() {
    let mut nodes = stored().await;
    assert_refused(&mut nodes, build::<Meter<MaybeTotal>>, "raise `STATE_VERSION`").await;
    assert_refused(&mut nodes, build::<Meter<UsedAndLast>>, "lacks values").await;
    assert_refused(&mut nodes, build::<Meter<Used, Total>>, "raise `EVENT_VERSION`").await;
    assert_refused(&mut nodes, build::<Meter<Used, MaybeTotal>>, "`EVENT_VERSION` if `Event` has").await;
    assert_starts_and_reads::<Meter>(&mut nodes).await;

    nodes.start_node(0, |builder| build::<Meter<Used, Total>>(builder).accept_misread("meter")).await;
    nodes.restart(0, build::<Meter<Used, Total>>).await;
    nodes.shutdown().await;
}

#[tokio::test]
async fn builds_that_read_rightly_start_and_so_does_a_rollback() {
    let mut nodes = stored().await;
    assert_starts_and_reads::<Meter<Total>>(&mut nodes).await;
    assert_starts_and_reads::<Meter<MaybeTotal, Total, 2>>(&mut nodes).await;
    assert_starts_and_reads::<Meter>(&mut nodes).await;
    // A single shard has all entities.
    assert_starts_and_reads::<Together>(&mut nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_with_an_outdated_state_do_not_outvote_the_right_one() {
    type Filled = Meter<UsedAndLast>;
    let filled = |builder: Builder| {
        let builder = builder.configure(|config| config.shard.audit_interval = Duration::from_millis(5));
        build::<Filled>(builder).app_version("2").accept_misread("meter")
    };
    let mut nodes = Nodes::start(3, build::<Meter>).await;
    // A build that appears second counts as the successor. The other one would then fold its outdated states again.
    until("the catalog to have the build", async || declared(nodes.node(0)).await == 3).await;
    nodes.restart(0, filled).await;
    let meter = nodes.node(1).entity::<Meter>("a");
    let added = meter.ask_once_with("first", 10u64, quorate::cluster::AskOptions::default()).await.expect("it adds");
    nodes.checkpointed(added.receipt.expect("it was written").index).await;
    nodes.restart(1, filled).await;
    nodes.restart(2, filled).await;

    // Each replica acts on one comparison before it takes part in the next but one.
    let right = nodes.node(0);
    for round in 0..3 {
        let other = right.entity::<Filled>("b");
        other.ask_once(round.to_string(), 1u64).await.expect("it adds");
        let index = other.state(Consistency::Linearizable).await.expect("it is read").applied_index;
        until("all replicas are compared", async || {
            let replicas = right.replicas().await;
            let compared =
                replicas.iter().filter(|replica| replica.shard.0 == 0).filter_map(|replica| replica.compared);
            compared.filter(|rows| rows.index >= index).count() == 3
        })
        .await;
    }
    assert!(right.replicas().await.iter().all(|replica| replica.bar.is_none() && replica.last_refill.is_none()));
    let state = right.entity::<Filled>("a").state(Consistency::Local).await.expect("it is read").state;
    assert_eq!(state.last, Some(10));
    nodes.shutdown().await;
}

#[tokio::test]
async fn changed_placement_is_refused() {
    let sharded = |builder: Builder| builder.configure(|config| config.cluster.shards = 4);
    let mut nodes = Nodes::start(1, |builder| build::<Meter>(sharded(builder))).await;
    for id in 0..8 {
        nodes.node(0).entity::<Meter>(id.to_string()).ask(10u64).await.expect("it adds");
    }
    nodes.stop_node(0).await;
    assert_refused(&mut nodes, |builder| build::<Together>(sharded(builder)), "undo the change of `placement`").await;
    nodes.start_node(0, |builder| build::<Meter>(sharded(builder))).await;
    assert_eq!(list::<Meter>(nodes.node(0), Consistency::Linearizable).await, Ok(vec![10; 8]));
    nodes.shutdown().await;
}

#[test]
fn fixture_shows_the_same_mistakes_before_a_deploy() {
    assert_stored_readable::<Meter>(&fixture());
    assert_stored_readable::<Meter<Total, Total, 2>>(&fixture());
    assert_fixture_fails::<Together>("undo the change of `placement`");
    assert_fixture_fails::<Meter<Used, Total>>("raise `EVENT_VERSION`");
    assert_fixture_fails::<Meter<MaybeTotal>>("raise `STATE_VERSION`");
    assert_fixture_fails::<Meter<Total>>("cannot be decoded");
    assert_fixture_fails::<Meter<UsedAndLast>>("lacks values");
}
