//! An app's code that panics. Only its entity or its service is affected, the panic is counted, and a corrected build
//! recovers everything.

use super::{
    Command, Counter,
    nodes::{Nodes, PATIENCE, until},
    wait_value,
};
use futures::FutureExt;
use quorate::{
    cluster::{OwnedShard, OwnerService},
    entity::Retry,
    prelude::*,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

/// Each function, with the label `kind` of its panic on an owner, and on a follower if that runs it. Those that make
/// all lists of the type fail come last.
const FUNCTIONS: [(&str, &str, Option<&str>); 15] = [
    ("decide", "decide", None),
    ("clone", "decide", None),
    ("task_finished", "task_finished", None),
    ("task_discarded", "task_discarded", None),
    ("handler", "job", None),
    ("placement", "placement", Some("placement")),
    ("is_in_progress", "is_in_progress", Some("is_in_progress")),
    ("exists", "exists", Some("exists")),
    ("listed", "listed", Some("listed")),
    ("encode_state", "encode", Some("encode")),
    ("decode_state", "decode", Some("decode")),
    ("check", "check", Some("check")),
    ("rows", "rows", Some("rows")),
    ("evolve", "decide", Some("evolve")),
    ("decode_event", "decide", Some("evolve")),
];
/// The id for which `placement` panics.
const NOWHERE: &str = "nowhere";
/// The command that a tell or a job causes.
const ECHO: &str = "echo";

/// Keeps the name of a function. If it `IS_BROKEN`, that function panics.
struct Brittle<const IS_BROKEN: bool>;

#[derive(Debug, Default)]
struct Heard<const IS_BROKEN: bool> {
    word: String,
    words: u64,
    echoes: u64,
}

#[derive(Clone, Serialize)]
struct Said<const IS_BROKEN: bool>(String);

fn trip(is_broken: bool, word: &str, function: &str) {
    assert!(!is_broken || word != function, "{function} is broken");
}

impl<const IS_BROKEN: bool> Clone for Heard<IS_BROKEN> {
    fn clone(&self) -> Self {
        trip(IS_BROKEN, &self.word, "clone");
        Self { word: self.word.clone(), ..*self }
    }
}

impl<const IS_BROKEN: bool> Serialize for Heard<IS_BROKEN> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        trip(IS_BROKEN, &self.word, "encode_state");
        (&self.word, self.words, self.echoes).serialize(serializer)
    }
}

impl<'de, const IS_BROKEN: bool> Deserialize<'de> for Heard<IS_BROKEN> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (word, words, echoes) = <(String, u64, u64)>::deserialize(deserializer)?;
        trip(IS_BROKEN, &word, "decode_state");
        Ok(Self { word, words, echoes })
    }
}

impl<'de, const IS_BROKEN: bool> Deserialize<'de> for Said<IS_BROKEN> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).inspect(|word| trip(IS_BROKEN, word, "decode_event")).map(Self)
    }
}

impl<const IS_BROKEN: bool> Entity for Brittle<IS_BROKEN> {
    const TYPE: &'static str = "brittle";
    const LISTS_VERSION: u16 = 1;
    type State = Heard<IS_BROKEN>;
    type Command = String;
    type Event = Said<IS_BROKEN>;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Self::State, word: String, _: &Context<'_>) -> Decision<Self> {
        trip(IS_BROKEN, &word, "decide");
        let accept = Decision::accept(vec![Said(word.clone())], ());
        let once = Retry { attempts_max: 1, ..Retry::default() };
        match word.as_str() {
            "" => Decision::reply(()),
            "placement" => accept.with(Effect::tell::<Self>(NOWHERE, &ECHO.to_owned())),
            "handler" | "task_finished" | "task_discarded" => {
                accept.with(Effect::job_with_retry("work", &word, word.clone(), once))
            }
            _ => accept,
        }
    }

    fn evolve(heard: &mut Self::State, Said(word): &Self::Event) {
        trip(IS_BROKEN, word, "evolve");
        match word == ECHO {
            true => heard.echoes += 1,
            false => (heard.word, heard.words) = (word.clone(), heard.words + 1),
        }
    }

    fn placement(id: &str) -> &str {
        trip(IS_BROKEN, id, NOWHERE);
        id
    }

    fn exists(heard: &Self::State, _: u64) -> bool {
        trip(IS_BROKEN, &heard.word, "exists");
        true
    }

    fn is_in_progress(heard: &Self::State) -> bool {
        trip(IS_BROKEN, &heard.word, "is_in_progress");
        false
    }

    fn rows(heard: &Self::State) -> Vec<Row> {
        trip(IS_BROKEN, &heard.word, "rows");
        vec![Row::new("word", heard.word.clone(), 0)]
    }

    fn listed(heard: &Self::State) -> Cow<'_, Self::State> {
        trip(IS_BROKEN, &heard.word, "listed");
        Cow::Borrowed(heard)
    }

    fn check(heard: &Self::State) -> Result<(), String> {
        trip(IS_BROKEN, &heard.word, "check");
        Ok(())
    }

    fn task_finished(outcome: TaskOutcome) -> Option<String> {
        trip(IS_BROKEN, &outcome.tag, "task_finished");
        outcome.result.is_ok().then(|| ECHO.to_owned())
    }

    fn task_discarded(_: &str, tag: &str) -> Option<String> {
        trip(IS_BROKEN, tag, "task_discarded");
        None
    }
}

fn build<const IS_BROKEN: bool>(builder: Builder) -> Builder {
    let work = async |_: TaskContext, word: String| {
        trip(IS_BROKEN, &word, "handler");
        if word == "task_discarded" { Err(TaskError::Fatal("for the operator".into())) } else { Ok(()) }
    };
    let impatient = |config: &mut Config| {
        (config.shard.refusals_max, config.shard.refusals_for) = (2, Duration::from_millis(100));
        config.shard.audit_interval = Duration::from_millis(100);
    };
    let double = async |_: TaskContext, n: Vec<u8>| Ok(n);
    let builder = builder.entity::<Brittle<IS_BROKEN>>().entity::<Counter>().configure(impatient);
    builder.task_handler("work", work).task_handler("double", double)
}

/// The number of panics that an operator sees.
fn panics(kind: &str, name: &str) -> u64 {
    let (text, kind) = (quorate_telemetry::metrics().render(), format!("kind=\"{kind}\""));
    let lines = text.lines().filter(|line| line.starts_with("quorate_panics_total"));
    let lines = lines.filter(|line| line.contains(&kind) && line.contains(name));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

/// Says the word twice, and returns the number of commands that have succeeded.
async fn say_twice<const IS_BROKEN: bool>(cluster: &Cluster, word: &str) -> u64 {
    let entity = cluster.entity::<Brittle<IS_BROKEN>>(word);
    u64::from(entity.ask_once("1", word).await.is_ok()) + u64::from(entity.ask_once("2", word).await.is_ok())
}

/// Makes a function panic. Each answer must be right, or an error.
async fn provoke(cluster: &Cluster, word: &str) {
    let (entity, said) = (cluster.entity::<Brittle<true>>(word), say_twice::<true>(cluster, word).await);
    if let Ok(now) = entity.state(Consistency::Linearizable).await {
        assert_eq!(now.state.words, said, "{word}");
    }
    if let Ok(page) = cluster.list::<Brittle<true>>(&Listing::of("word", word)).await {
        assert_eq!(page.data.iter().map(|listed| listed.state.words).sum::<u64>(), said, "{word}");
    }
}

/// Runs the functions that only some requests need.
async fn use_rarely(cluster: &Cluster, word: &str) {
    let wait = Duration::from_millis(100);
    _ = cluster.entity::<Brittle<true>>(word).ask_and_settle("", AskOptions::default(), "brittle", wait).await;
    _ = cluster.list::<Brittle<true>>(&Listing::of("word", word).consistency(Consistency::Local)).await;
    _ = cluster.entity::<Brittle<true>>(NOWHERE).state(Consistency::Local).await;
    for letter in cluster.dead_letters(None, 100).await.expect("they can be read").data {
        if &*letter.entity.id == "task_discarded" {
            cluster.discard_dead_letter(letter.id, None).await.expect("it is discarded");
        }
    }
}

/// Another entity of the type answers, and tells, timers and jobs of the shard take effect.
async fn assert_others_work(cluster: &Cluster, word: &str) {
    cluster.entity::<Brittle<true>>("sound").ask("sound").await.expect(word);
    let commands = [
        Command::AddTo { id: word.to_owned(), amount: 1 },
        Command::AddLater { amount: 10, after_ms: 1 },
        Command::AddByTask(100),
    ];
    for command in commands {
        cluster.entity::<Counter>(word).ask(command).await.expect(word);
    }
    wait_value(cluster, word, 111, word).await;
    assert_eq!(cluster.failed().now_or_never(), None, "{word}");
}

async fn assert_all_recovered(nodes: &Nodes) {
    let cluster = nodes.node(0);
    for (word, ..) in FUNCTIONS {
        assert_eq!(say_twice::<false>(cluster, word).await, 2, "{word}");
    }
    for id in [NOWHERE, "handler", "task_finished"] {
        until(id, async || {
            for letter in cluster.dead_letters(None, 100).await.expect("they can be read").data {
                _ = cluster.retry_dead_letter(letter.id, None).await;
            }
            let now = cluster.entity::<Brittle<false>>(id).state(Consistency::Linearizable).await;
            now.expect(id).state.echoes == 2
        })
        .await;
    }
    for node in 0..3 {
        for (word, ..) in FUNCTIONS {
            let listing = Listing::of("word", word).consistency(Consistency::Local);
            until(word, async || {
                let page = nodes.node(node).list::<Brittle<false>>(&listing).await.expect(word);
                page.data.iter().map(|listed| listed.state.words).eq([2])
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn panic_in_each_function_affects_only_its_entity_until_the_build_is_corrected() {
    for on_owner in [true, false] {
        let mut nodes = Nodes::start(3, if on_owner { build::<true> } else { build::<false> }).await;
        let owner = nodes.owner().expect("an owner");
        let (asked, broken) = if on_owner { (owner, vec![0, 1, 2]) } else { ((owner + 1) % 3, vec![(owner + 1) % 3]) };
        if !on_owner {
            nodes.restart(asked, build::<true>).await;
        }
        for (word, at_owner, at_follower) in FUNCTIONS {
            let (cluster, kind) = (nodes.node(asked), if on_owner { Some(at_owner) } else { at_follower });
            let count = |kind| panics(kind, if kind == "job" { "work" } else { "brittle" });
            let before = kind.map(count);
            provoke(cluster, word).await;
            until(&format!("a panic in {word}; on the owner: {on_owner}"), async || {
                use_rarely(cluster, word).await;
                kind.is_none() || kind.map(count) > before
            })
            .await;
            assert_others_work(cluster, word).await;
        }
        for node in broken {
            nodes.restart(node, build::<false>).await;
        }
        assert_all_recovered(&nodes).await;
        nodes.shutdown().await;
    }
}

/// Answers with the number of its run, and panics if the request says so.
struct Moody(u32);

impl OwnerService for Moody {
    const NAME: &'static str = "moody";
    type Request = bool;
    type Reply = u32;

    async fn answer(self: Arc<Self>, panics: bool) -> u32 {
        assert!(!panics, "asked to");
        self.0
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_start_again_after_a_panic() {
    let runs: Arc<[AtomicU32; 3]> = Arc::default();
    let all = runs.clone();
    let run = move |which: usize| all[which].fetch_add(1, Ordering::Relaxed) + 1;
    let nodes = Nodes::start(1, |builder| {
        let (of_node, run) = (run.clone(), run.clone());
        let builder = builder.entity::<Counter>().service(move |_| {
            let run = of_node(0);
            async move { assert!(run > 2) }
        });
        builder.extend(move |node| {
            let (of_task, of_service) = (run.clone(), run.clone());
            node.owner_task(move |_| {
                let run = of_task(1);
                async move { assert!(run > 2) }
            });
            node.owner_service(move |shard: OwnedShard| {
                let run = of_service(2);
                assert!(run > 1, "while it opens");
                shard.spawn(async move { assert!(run > 2, "in its task") });
                Arc::new(Moody(run))
            });
        })
    })
    .await;
    let cluster = nodes.node(0);
    until("three runs of each", async || runs.iter().all(|runs| runs.load(Ordering::Relaxed) == 3)).await;
    let failed = cluster.ask_owner::<Moody>("", &true, PATIENCE).await;
    assert!(matches!(failed, Err(Unavailable::EntityFailed { .. })), "{failed:?}");
    assert_eq!(cluster.ask_owner::<Moody>("", &false, PATIENCE).await, Ok(3), "a request causes no restart");
    assert_eq!((panics("owner_service", "moody"), panics("service", "services_start_again")), (3, 2));
    cluster.entity::<Counter>("a").ask(Command::Add(1)).await.expect("it adds");
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn panic_of_a_service_that_cannot_start_again_ends_its_node() {
    let builder = Cluster::in_memory(1).extend(|node| {
        node.service(async |cluster| {
            cluster.entity::<Counter>("a").changed(0, PATIENCE).await.expect("it changes");
            panic!("for good");
        });
    });
    let cluster = builder.entity::<Counter>().start().await.expect("it starts");
    _ = cluster.entity::<Counter>("a").ask(Command::Add(1)).await;
    let why = tokio::time::timeout(PATIENCE, cluster.failed()).await.expect("it fails");
    assert!(why.contains("for good"), "{why}");
    assert!(cluster.ready(PATIENCE).await.is_err());
    cluster.shutdown().await;
}
