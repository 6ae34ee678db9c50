//! Passes all serde data shapes through a node: decide, commit, checkpoint, and read after a restart. A value that
//! cannot be decoded is refused before the commit.

use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, Consistency, EntityRef, StartError, Unavailable},
    entity::Codec,
    testing::World,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned};
use std::{collections::BTreeMap, fmt::Debug, marker::PhantomData, net::IpAddr, path::Path, time::Duration};

const PATIENCE: Duration = Duration::from_secs(20);

trait Shape: Serialize + DeserializeOwned + Clone + PartialEq + Debug + Send + Sync + 'static {
    const TYPE: &'static str;
    fn example() -> Self;
}

/// Has values of one shape as commands, events, states and replies.
struct Keeper<T>(PhantomData<fn() -> T>);

impl<T: Shape> Entity for Keeper<T> {
    const TYPE: &'static str = T::TYPE;
    type State = Vec<T>;
    type Command = T;
    type Event = T;
    type Reply = T;
    type Rejection = String;

    fn decide(_: &Vec<T>, value: T, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![value.clone()], value)
    }

    fn evolve(state: &mut Vec<T>, event: &T) {
        state.push(event.clone());
    }
}

macro_rules! shapes {
    ($($name:ident $type:literal $example:expr;)*) => {
        $(impl Shape for $name {
            const TYPE: &'static str = $type;
            fn example() -> Self { $example }
        })*

        fn register(builder: Builder) -> Builder {
            builder$(.entity::<Keeper<$name>>())*
        }

        async fn keep_all(cluster: &Cluster) {
            $(keep::<$name>(cluster).await;)*
        }

        async fn find_all(cluster: &Cluster, count: usize) {
            $(find::<$name>(cluster, count).await;)*
        }
    };
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Tagged {
    Moved { to: u64, by: BTreeMap<u32, i64>, from: IpAddr },
    Stopped,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "value")]
enum Adjacent {
    Pair(f32, char),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(u64),
    Text(String),
    Bytes { bytes: Vec<u8> },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Flattened {
    number: u64,
    #[serde(flatten)]
    inner: Inner,
    #[serde(flatten)]
    others: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Inner {
    largest: u64,
    smallest: i64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Skipped {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    approved_by: Option<String>,
    text: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Json {
    body: serde_json::Value,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Plain {
    large: u128,
    small: i128,
    bytes: Vec<u8>,
    result: Result<(), String>,
    pairs: BTreeMap<(u8, bool), Option<Duration>>,
    unit: (),
}

/// Tells `Some(None)` from `None`, which it leaves out.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Patch {
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    coupon: Change,
}

fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Change, D::Error> {
    Option::deserialize(from).map(Some)
}

shapes! {
    Patch "patch" Patch { coupon: Some(None) };
    Tagged "tagged" Tagged::Moved { to: u64::MAX, by: [(7, i64::MIN)].into(), from: [127, 0, 0, 1].into() };
    Adjacent "adjacent" Adjacent::Pair(0.1, 'é');
    Untagged "untagged" Untagged::Bytes { bytes: vec![0, 127, 128, 255] };
    Flattened "flattened" Flattened {
        number: 1,
        inner: Inner { largest: u64::MAX, smallest: i64::MIN },
        others: [("colour".to_owned(), "red".to_owned())].into(),
    };
    Skipped "skipped" Skipped { approved_by: None, text: "\u{1}x".into() };
    Json "json" Json { body: serde_json::json!({ "list": [null, 1.5, u64::MAX, { "deep": "er" }] }) };
    Plain "plain" Plain {
        large: u128::MAX,
        small: i128::MIN,
        bytes: vec![0, 255],
        result: Err("no".into()),
        pairs: [((1, true), Some(Duration::from_millis(1500))), ((2, false), None)].into(),
        unit: (),
    };
}

async fn keep<T: Shape>(cluster: &Cluster) {
    let reply = ask(&cluster.entity::<Keeper<T>>("one"), T::example).await;
    assert_eq!(reply.expect(T::TYPE), T::example());
}

async fn find<T: Shape>(cluster: &Cluster, count: usize) {
    let entity = cluster.entity::<Keeper<T>>("one");
    let state = entity.state(Consistency::Linearizable).await.expect(T::TYPE).state;
    assert_eq!(state, vec![T::example(); count]);
    let history = entity.history(0, 100, Consistency::Linearizable).await.expect(T::TYPE);
    assert_eq!(history.into_iter().map(|recorded| recorded.event).collect::<Vec<_>>(), state);
}

/// Retries until the shard accepts the command. With [`start`]'s configuration, all earlier writes are then in a
/// checkpoint.
async fn ask<E: Entity>(
    entity: &EntityRef<E>,
    command: impl Fn() -> E::Command,
) -> Result<E::Reply, AskError<E::Rejection>> {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        match entity.ask(command()).await {
            Err(AskError::Unavailable(Unavailable::Overloaded { limit })) => {
                assert!(tokio::time::Instant::now() < deadline, "no checkpoint is taken: {limit}");
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            answer => return answer,
        }
    }
}

/// A node on disk with one shard that takes a checkpoint after every change.
async fn start(dir: &Path, register: impl FnOnce(Builder) -> Builder) -> Cluster {
    crate::logs();
    let small = |config: &mut quorate::Config| {
        config.cluster.shards = 1;
        config.shard.checkpoint_bytes = bytesize::ByteSize::b(1);
    };
    register(Cluster::single_node(dir)).configure(small).start().await.expect("a node")
}

#[tokio::test(flavor = "multi_thread")]
async fn every_shape_of_value_survives_a_checkpoint_and_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path(), register).await;
    keep_all(&cluster).await;
    find_all(&cluster, 1).await;
    cluster.shutdown().await;
    drop(cluster);

    let cluster = start(dir.path(), register).await;
    find_all(&cluster, 1).await;
    keep_all(&cluster).await;
    find_all(&cluster, 2).await;
    cluster.shutdown().await;
}

/// Its state cannot be encoded, or, after version 1, is larger than any that is stored.
struct Unstorable<const STATE: u16 = 2>;

#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
struct Awkward {
    #[serde(serialize_with = "only_false")]
    broken: bool,
    large: String,
}

fn only_false<S: Serializer>(value: &bool, serializer: S) -> Result<S::Ok, S::Error> {
    match value {
        true => Err(serde::ser::Error::custom("cannot be written")),
        false => serializer.serialize_bool(false),
    }
}

const LARGE: usize = 2 << 20;

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Grow {
    Broken,
    Large,
}

impl<const STATE: u16> Entity for Unstorable<STATE> {
    const TYPE: &'static str = "unstorable";
    const STATE_VERSION: u16 = STATE;
    type State = Awkward;
    type Command = Grow;
    type Event = Grow;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Awkward, command: Grow, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![command], ())
    }

    fn evolve(state: &mut Awkward, event: &Grow) {
        match event {
            Grow::Broken => state.broken = true,
            Grow::Large => state.large = "7".repeat(if STATE == 1 { 1 } else { LARGE }),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_that_cannot_be_stored_ends_no_replica_and_is_folded_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let register = |builder: Builder| builder.entity::<Unstorable>().entity::<Keeper<Plain>>();
    let states = [("broken", Grow::Broken), ("large", Grow::Large)];
    let cluster = start(dir.path(), Builder::entity::<Unstorable<1>>).await;
    ask(&cluster.entity::<Unstorable<1>>("large"), || Grow::Large).await.expect("it is small in this build");
    cluster.shutdown().await;
    drop(cluster);

    let cluster = start(dir.path(), register).await;
    for (id, grow) in states {
        ask(&cluster.entity::<Unstorable>(id), || grow).await.expect("an event like any other");
    }
    keep::<Plain>(&cluster).await;
    find_awkward(&cluster).await;
    cluster.shutdown().await;
    drop(cluster);

    let cluster = start(dir.path(), register).await;
    find_awkward(&cluster).await;
    keep::<Plain>(&cluster).await;
    cluster.shutdown().await;
}

async fn find_awkward(cluster: &Cluster) {
    let read = async |id| {
        let state = cluster.entity::<Unstorable>(id).state(Consistency::Linearizable).await;
        state.expect("its history is folded").state
    };
    assert!(read("broken").await == Awkward { broken: true, large: String::new() });
    assert!(read("large").await == Awkward { broken: false, large: "7".repeat(LARGE) });
}

/// `None` leaves a value as it is, and `Some(None)` removes it.
type Change = Option<Option<String>>;

/// Puts `Some(None)` into the kind of value that its command names.
struct Nested;

impl Entity for Nested {
    const TYPE: &'static str = "nested";
    type State = Change;
    type Command = (String, Change);
    type Event = Change;
    type Reply = Change;
    type Rejection = String;

    fn decide(_: &Change, (kind, _): (String, Change), _: &Context<'_>) -> Decision<Self> {
        let nested_if = |wanted: &str| (kind == wanted).then_some(None);
        Decision::accept(vec![nested_if("event")], nested_if("reply"))
    }

    fn evolve(state: &mut Change, _: &Change) {
        *state = Some(None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_option_is_refused_in_messages_and_kept_in_a_state() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path(), Builder::entity::<Nested>).await;
    let mut world = World::new(1).entity::<Nested>();
    for kind in ["command", "event", "reply"] {
        let command = || (kind.to_owned(), (kind == "command").then_some(None));
        for answer in [ask(&cluster.entity::<Nested>("a"), command).await, world.ask::<Nested>("a", command())] {
            let error = answer.expect_err(kind).to_string();
            assert!(error.contains(&format!("the {kind} has a `Some(None)`")) && error.contains("an enum"), "{error}");
        }
    }
    let command = || ("state".to_owned(), None);
    assert_eq!(ask(&cluster.entity::<Nested>("a"), command).await, Ok(None));
    assert_eq!(world.ask::<Nested>("a", command()), Ok(None));
    assert_eq!((world.state::<Nested>("a"), world.version::<Nested>("a")), (Some(None), 1));
    // This command waits for the checkpoint with the first state.
    ask(&cluster.entity::<Nested>("b"), command).await.expect("it is accepted");
    cluster.shutdown().await;
    drop(cluster);

    let cluster = start(dir.path(), Builder::entity::<Nested>).await;
    let found = cluster.entity::<Nested>("a").state(Consistency::Linearizable).await.expect("readable");
    assert_eq!((found.state, found.version), (Some(None), 1));
    cluster.shutdown().await;
}

/// A counter that produces undecodable values or invalid effects on request.
struct Careless;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Command {
    Count,
    SkipField,
    WriteJson,
    ReplyJson,
    RejectWithJson,
    TellUnreadable,
    TellNobody,
    ScheduleUnreadable,
    Write { bytes: usize },
}

#[derive(Clone, Serialize, Deserialize)]
enum Event {
    Counted,
    Noted(Skipped),
    Json(Json),
    Written(String),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("{0:?}")]
struct Refusal(Json);

impl Entity for Careless {
    const TYPE: &'static str = "careless";
    const CODEC: Codec = Codec::Bincode;
    type State = u64;
    type Command = Command;
    type Event = Event;
    type Reply = Option<Json>;
    type Rejection = Refusal;

    fn decide(_: &u64, command: Command, context: &Context<'_>) -> Decision<Self> {
        let counted = || Decision::accept(vec![Event::Counted], None);
        match command {
            Command::Count => counted(),
            Command::SkipField => Decision::accept(vec![Event::Counted, Event::Noted(Skipped::example())], None),
            Command::WriteJson => Decision::accept(vec![Event::Json(Json::example())], None),
            Command::ReplyJson => Decision::accept(vec![Event::Counted], Some(Json::example())),
            Command::RejectWithJson => Decision::reject(Refusal(Json::example())),
            Command::TellUnreadable => counted().with(Effect::tell::<Listener>("one", &Json::example())),
            Command::TellNobody => counted().with(Effect::tell::<Careless>("sensor 7/a", &Command::Count)),
            Command::ScheduleUnreadable => {
                counted().with(Effect::schedule::<Listener>("later", context.now_ms, &Json::example()))
            }
            Command::Write { bytes } => Decision::accept(vec![Event::Written("7".repeat(bytes))], None),
        }
    }

    fn evolve(state: &mut u64, _: &Event) {
        *state += 1;
    }
}

/// Takes commands that its codec cannot read.
struct Listener;

impl Entity for Listener {
    const TYPE: &'static str = "listener";
    const CODEC: Codec = Codec::Bincode;
    type State = ();
    type Command = Json;
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide(_: &(), _: Json, _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(_: &mut (), (): &()) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_read_again_is_refused_and_the_entity_goes_on() {
    crate::logs();
    let cluster = Cluster::in_memory(1).entity::<Careless>().entity::<Listener>().start().await.expect("a node");
    let careless = cluster.entity::<Careless>("one");
    let mut counted = 0;
    for (command, culprit) in [
        (Command::SkipField, "approved_by"),
        (Command::WriteJson, "Codec::MessagePack"),
        (Command::ReplyJson, "Codec::MessagePack"),
        (Command::RejectWithJson, "Refusal"),
        (Command::TellUnreadable, "listener/one"),
        (Command::TellNobody, "careless/sensor 7/a"),
        (Command::ScheduleUnreadable, "later"),
    ] {
        let refused = careless.ask(command).await;
        let Err(AskError::Unavailable(Unavailable::InvalidDecision { key, detail })) = refused else {
            panic!("{command:?}: {refused:?}")
        };
        assert!(key == "careless/one" && detail.contains(culprit), "{command:?}: {detail}");
        careless.ask(Command::Count).await.expect("it goes on at once");
        counted += 1;
    }
    let state = careless.state(Consistency::Linearizable).await.expect("readable");
    assert_eq!((state.state, state.version), (counted, counted), "nothing of what was refused is committed");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_decision_that_is_too_large_is_refused_with_its_size_and_the_entity_goes_on() {
    crate::logs();
    let cluster = Cluster::in_memory(1).entity::<Careless>().entity::<Listener>().start().await.expect("a node");
    let careless = cluster.entity::<Careless>("one");
    for written in [700 << 10, 2 << 20] {
        let refused = careless.ask(Command::Write { bytes: written }).await;
        let Err(AskError::Unavailable(Unavailable::DecisionTooLarge { bytes, limit, .. })) = refused else {
            panic!("{refused:?}")
        };
        assert!(bytes > written && limit < written, "{bytes} of {limit}");
        careless.ask(Command::Count).await.expect("it goes on at once");
    }
    careless.ask(Command::Write { bytes: 600 << 10 }).await.expect("there is room for as much");
    cluster.shutdown().await;
}

/// Has the name of another type.
struct Impostor;

impl Entity for Impostor {
    const TYPE: &'static str = "listener";
    type State = ();
    type Command = ();
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide(_: &(), (): (), _: &Context<'_>) -> Decision<Self> {
        Decision::reply(())
    }

    fn evolve(_: &mut (), (): &()) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn two_entity_types_with_one_name_do_not_start() {
    let started = Cluster::in_memory(1).entity::<Listener>().entity::<Impostor>().start().await;
    let Err(StartError::Config(error)) = started else { panic!("it started") };
    assert!(error.contains("codecs::Listener") && error.contains("codecs::Impostor"), "{error}");
    let twice = Cluster::in_memory(1).entity::<Listener>().entity::<Listener>().start().await;
    twice.expect("the same type twice is one type").shutdown().await;
}
