//! Asks between entities: each takes effect once, and the sender gets all replies once.

use crate::entities::nodes::{Nodes, PATIENCE, until};
use futures::{TryStreamExt, stream};
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, AskOptions, Clock, Consistency, DeadLetterStatus, Idempotency, Unavailable},
    entity::{ASK_REPLY_BYTES_MAX, NoReply, Replies, ShardId},
};
use quorate_net::transport::memory::Network;
use serde::{Deserialize, Serialize};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

const SHARDS: u16 = 4;
const SENDER: &str = "home:sender";
/// A clerk refuses the replies with this tag until it is open.
const REFUSED_TAG: &str = "refused";

/// Takes notes, and asks other clerks. The part of its id before the colon selects the shard. An owner may decide the
/// local tells and asks of a predictable type together with their cause.
pub struct Clerk<const IS_PREDICTABLE: bool = false>;

type Outcome = Result<String, NoReply<String>>;

#[derive(Default, Clone, Serialize, Deserialize)]
pub struct Records {
    sends: u32,
    notes: Vec<u32>,
    /// The outcomes of each command with replies.
    replies: Vec<Vec<Outcome>>,
    is_open: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Command {
    Send(Vec<Effect>),
    /// Replies with the clerk's id and the number of its notes, so a second decision has another reply.
    Note(u32),
    /// Takes a note, and replies with a text of this many bytes.
    ReplyWith(usize),
    Reject(String),
    RefuseUntilOpen,
    RefuseUntilMs(u64),
    PanicUntilOpen,
    Open,
    Replied {
        tag: String,
        outcomes: Vec<Outcome>,
    },
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Event {
    Sent,
    Noted(u32),
    Opened,
    Replied(Vec<Outcome>),
}

impl<const IS_PREDICTABLE: bool> Entity for Clerk<IS_PREDICTABLE> {
    const TYPE: &'static str = "clerk";
    const IS_PREDICTABLE: bool = IS_PREDICTABLE;
    type State = Records;
    type Command = Command;
    type Event = Event;
    type Reply = String;
    type Rejection = String;

    fn placement(id: &str) -> &str {
        id.split_once(':').map_or(id, |(placement, _)| placement)
    }

    fn decide(records: &Records, command: Command, context: &Context<'_>) -> Decision<Self> {
        let accept = |event| Decision::<Self>::accept(vec![event], String::new());
        let note = |number| {
            Decision::<Self>::accept(vec![Event::Noted(number)], format!("{}#{}", context.id, records.notes.len() + 1))
        };
        // The runtime refuses a decision with an invalid id.
        let refuse = || Decision::<Self>::reply(String::new()).with(Effect::tell::<Self>("", &Command::Open));
        match command {
            Command::Send(effects) => accept(Event::Sent).with_all(effects),
            Command::Note(number) => note(number),
            Command::ReplyWith(bytes) => Decision::accept(vec![Event::Noted(0)], "x".repeat(bytes)),
            Command::Reject(reason) => Decision::reject(reason),
            Command::RefuseUntilOpen if !records.is_open => refuse(),
            Command::RefuseUntilMs(at_ms) if context.now_ms < at_ms => refuse(),
            Command::PanicUntilOpen if !records.is_open => panic!("asked to"),
            Command::RefuseUntilOpen | Command::RefuseUntilMs(_) | Command::PanicUntilOpen => note(0),
            Command::Open => accept(Event::Opened),
            Command::Replied { tag, .. } if tag == REFUSED_TAG && !records.is_open => refuse(),
            Command::Replied { outcomes, .. } => accept(Event::Replied(outcomes)),
        }
    }

    fn evolve(records: &mut Records, event: &Event) {
        match event {
            Event::Sent => records.sends += 1,
            Event::Noted(number) => records.notes.push(*number),
            Event::Opened => records.is_open = true,
            Event::Replied(outcomes) => records.replies.push(outcomes.clone()),
        }
    }

    fn replied(replies: Replies) -> Option<Command> {
        let outcomes = replies.of::<Self>().collect();
        Some(Command::Replied { tag: replies.tag, outcomes })
    }
}

/// A node of a cluster with clerks.
struct Office<const IS_PREDICTABLE: bool = false>(Cluster);

impl<const IS_PREDICTABLE: bool> Office<IS_PREDICTABLE> {
    async fn start(builder: Builder, shards: u16) -> Self {
        crate::logs();
        let builder = builder.entity::<Clerk<IS_PREDICTABLE>>().configure(move |config| config.cluster.shards = shards);
        Self(builder.start().await.expect("a cluster in memory starts"))
    }

    /// Repeats a command under a key of its own until it is known to be taken.
    async fn command(&self, id: &str, command: Command) {
        static KEYS: AtomicU64 = AtomicU64::new(0);
        let key = KEYS.fetch_add(1, Ordering::Relaxed).to_string();
        let clerk = self.0.entity::<Clerk<IS_PREDICTABLE>>(id);
        until(&format!("{id} to take a command"), async || {
            let idempotency = Some(Idempotency { key: key.clone(), fingerprint: [0; 16] });
            clerk.ask_with(command.clone(), AskOptions { idempotency, ..AskOptions::default() }).await.is_ok()
        })
        .await;
    }

    async fn send(&self, id: &str, effects: impl Into<Vec<Effect>>) {
        self.command(id, Command::Send(effects.into())).await;
    }

    async fn read(&self, id: &str) -> Option<Records> {
        Some(self.0.entity::<Clerk<IS_PREDICTABLE>>(id).state(Consistency::Linearizable).await.ok()?.state)
    }

    async fn records(&self, id: &str) -> Records {
        self.read(id).await.expect("a healthy cluster answers")
    }

    async fn wait_notes(&self, id: &str, notes: &[u32]) {
        let has_notes = async || self.read(id).await.is_some_and(|records| records.notes == notes);
        until(&format!("{id} to have the notes {notes:?}"), has_notes).await;
    }

    /// Waits until no effect is left. The clerk must have got exactly these replies, in one command.
    async fn wait_replies(&self, id: &str, expected: &[Outcome]) {
        let has_replies = async || self.read(id).await.is_some_and(|records| !records.replies.is_empty());
        until(&format!("the replies of {id}"), has_replies).await;
        until("empty outboxes", async || self.0.shards().iter().all(|shard| shard.outbox == 0)).await;
        assert_eq!(self.records(id).await.replies, [expected]);
    }

    async fn wait_letter(&self) -> DeadLetterStatus {
        let letters = async || self.0.dead_letters(None, 10).await.expect("it answers").data;
        until("a dead letter", async || !letters().await.is_empty()).await;
        let mut letters = letters().await;
        assert_eq!(letters.len(), 1, "{letters:?}");
        letters.remove(0)
    }

    async fn stop(&self, id: &str) {
        until(&format!("{id} to stop"), async || self.0.stop_entity("clerk", id, None).await.is_ok()).await;
    }

    async fn resume(&self, id: &str) {
        until(&format!("{id} to resume"), async || self.0.resume_entity("clerk", id, None).await.is_ok()).await;
    }

    async fn owner_of(&self, id: &str) -> String {
        let mut name = None;
        until(&format!("an owner of {id}"), async || {
            let Ok((status, _)) = self.0.inspect("clerk", id, Consistency::Linearizable).await else { return false };
            let owner = self.0.members().into_iter().find(|member| Some(member.node) == status.owner);
            name = owner.map(|member| member.name);
            name.is_some()
        })
        .await;
        name.expect("the wait has found it")
    }
}

/// Asks to clerks in all shards. One clerk is stopped, one has rejected its ask, and the others have replied.
struct OpenAsks {
    sender: String,
    answered: Vec<String>,
    stopped: String,
}

impl OpenAsks {
    async fn begin(office: &Office, name: &str) -> Self {
        let placements = ["home".to_owned()].into_iter().chain((0..12).map(|n| format!("p{n}")));
        let answered: Vec<_> = placements.map(|placement| format!("{placement}:{name}")).collect();
        let sender = format!("home:{name}-sender");
        let stopped = remote(&format!("{name}-stopped"));
        office.stop(&stopped).await;
        // The note after the rejected ask shows that the clerk has decided both.
        let mut asks = vec![(&stopped, Command::Note(1)), (&answered[1], Command::Reject("no".into()))];
        asks.extend(answered.iter().map(|id| (id, Command::Note(1))));
        office.send(&sender, [Effect::ask_all::<Clerk>("", asks)]).await;
        for id in &answered {
            office.wait_notes(id, &[1]).await;
        }
        Self { sender, answered, stopped }
    }

    async fn finish(&self, office: &Office) {
        office.resume(&self.stopped).await;
        let mut expected = vec![reply(&self.stopped, 1), Err(NoReply::Rejected("no".into()))];
        expected.extend(self.answered.iter().map(|id| reply(id, 1)));
        office.wait_replies(&self.sender, &expected).await;
        for id in self.answered.iter().chain([&self.stopped]) {
            office.wait_notes(id, &[1]).await;
        }
    }
}

/// Returns `false` if the cluster refuses an ask because of an old member.
pub async fn ask_is_answered(cluster: &Cluster) -> bool {
    match cluster.entity::<Clerk>(SENDER).ask(Command::Send(vec![ask("r", Command::Note(1))])).await {
        Ok(_) => {}
        Err(AskError::Unavailable(Unavailable::TooOld { .. })) => return false,
        Err(other) => panic!("{other:?}"),
    }
    let office: Office = Office(cluster.clone());
    until("the reply", async || office.read(SENDER).await.is_some_and(|records| !records.replies.is_empty())).await;
    true
}

fn ask(id: &str, command: Command) -> Effect {
    Effect::ask::<Clerk>("", id, &command)
}

fn tell(id: &str, command: Command) -> Effect {
    Effect::tell::<Clerk>(id, &command)
}

fn reply(id: &str, notes: usize) -> Outcome {
    Ok(format!("{id}#{notes}"))
}

/// An id in the shard of [`SENDER`].
fn local(name: &str) -> String {
    format!("home:{name}")
}

/// An id in another shard.
fn remote(name: &str) -> String {
    let is_remote = |placement: &String| ShardId::of(placement, SHARDS) != ShardId::of("home", SHARDS);
    format!("{}:{name}", (0..100).map(|n| format!("p{n}")).find(is_remote).expect("there are other shards"))
}

async fn start(nodes: usize) -> Office {
    Office::start(Cluster::in_memory(nodes), SHARDS).await
}

/// Starts a cluster in which a refused command soon becomes a dead letter.
async fn start_impatient() -> Office {
    let builder = Cluster::in_memory(1).configure(|config| {
        config.shard.refusals_max = 3;
        config.shard.refusals_for = Duration::from_millis(100);
    });
    Office::start(builder, SHARDS).await
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_and_rejections_come_back_in_the_order_of_the_asks() {
    async fn test<const IS_PREDICTABLE: bool>() {
        let office = Office::<IS_PREDICTABLE>::start(Cluster::in_memory(3), SHARDS).await;
        let (mut asks, mut expected) = (Vec::new(), Vec::new());
        for id in [remote("a"), local("a"), SENDER.into()].into_iter().chain((0..12).map(|n| format!("p{n}:b"))) {
            asks.extend([(id.clone(), Command::Note(1)), (id.clone(), Command::Reject(id.clone()))]);
            expected.extend([reply(&id, 1), Err(NoReply::Rejected(id))]);
        }
        office.send(SENDER, [Effect::ask_all::<Clerk>("", asks)]).await;
        office.wait_replies(SENDER, &expected).await;
        let inspector = office.0.inspector("clerk").await.expect("it is registered");
        for id in [remote("a"), local("a")] {
            assert!(inspector.refusals(&id).await.expect("it answers").rejected_tells.is_empty());
        }
        office.0.shutdown().await;
    }
    test::<false>().await;
    test::<true>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ask_all_takes_no_receiver_and_1500_receivers() {
    let office = start(1).await;
    for count in [0, 1500] {
        let sender = local(&format!("sender-{count}"));
        let ids: Vec<_> = (0..count).map(|n| format!("r{n}")).collect();
        office.send(&sender, [Effect::ask_all::<Clerk>("", ids.iter().map(|id| (id, Command::Note(1))))]).await;
        office.wait_replies(&sender, &ids.iter().map(|id| reply(id, 1)).collect::<Vec<_>>()).await;
    }
    office.0.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn asks_and_tells_of_a_pair_stay_in_order_also_to_the_sender_itself() {
    async fn test<const IS_PREDICTABLE: bool>() {
        let office = Office::<IS_PREDICTABLE>::start(Cluster::in_memory(1), SHARDS).await;
        for (sender, to) in [(local("a"), local("r")), (local("b"), remote("r")), (local("c"), local("c"))] {
            let asks = Effect::ask_all::<Clerk>("", [(&to, Command::Note(2)), (&to, Command::Note(3))]);
            office.send(&sender, [tell(&to, Command::Note(1)), asks, tell(&to, Command::Note(4))]).await;
            office.wait_replies(&sender, &[reply(&to, 2), reply(&to, 3)]).await;
            office.wait_notes(&to, &[1, 2, 3, 4]).await;
        }
        office.0.shutdown().await;
    }
    test::<false>().await;
    test::<true>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn too_large_an_answer_changes_nothing_and_its_discarded_letter_is_a_lost_ask() {
    let office = start_impatient().await;
    let commands = [Command::ReplyWith(ASK_REPLY_BYTES_MAX), Command::Reject("x".repeat(ASK_REPLY_BYTES_MAX))];
    for (number, command) in commands.into_iter().enumerate() {
        for to in [local(&format!("r{number}")), remote(&format!("r{number}"))] {
            let sender = local(&format!("sender-{}", to.replace(':', "-")));
            let asks = Effect::ask_all::<Clerk>("", [(&to, command.clone()), (&to, Command::Note(1))]);
            office.send(&sender, [asks]).await;
            let letter = office.wait_letter().await;
            assert!(letter.error.contains(&ASK_REPLY_BYTES_MAX.to_string()), "{letter:?}");
            office.wait_notes(&to, &[1]).await;
            assert!(office.records(&sender).await.replies.is_empty());
            office.0.discard_dead_letter(letter.id, None).await.expect("it is discarded");
            office.wait_replies(&sender, &[Err(NoReply::Lost), reply(&to, 1)]).await;
        }
    }
    office.0.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_ask_is_answered_after_a_retry() {
    let office = start_impatient().await;
    for (sender, to) in [(local("a"), local("r")), (local("b"), remote("r"))] {
        let asks = Effect::ask_all::<Clerk>("", [(&to, Command::Note(1)), (&to, Command::RefuseUntilOpen)]);
        office.send(&sender, [asks]).await;
        let letter = office.wait_letter().await;
        office.command(&to, Command::Open).await;
        assert!(office.records(&sender).await.replies.is_empty());
        office.0.retry_dead_letter(letter.id, None).await.expect("it is retried");
        office.wait_replies(&sender, &[reply(&to, 1), reply(&to, 2)]).await;
    }
    office.0.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_replies_arrive_after_a_retry() {
    let office = start_impatient().await;
    let to = remote("r");
    office.send(SENDER, [Effect::ask::<Clerk>(REFUSED_TAG, &to, &Command::Note(1))]).await;
    let letter = office.wait_letter().await;
    office.command(SENDER, Command::Open).await;
    office.0.retry_dead_letter(letter.id, None).await.expect("it is retried");
    office.wait_replies(SENDER, &[reply(&to, 1)]).await;
    assert_eq!(office.records(&to).await.notes, [1]);
    office.0.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn panic_in_a_local_receiver_loses_neither_the_decision_nor_its_effects() {
    let office = Office::<true>::start(Cluster::in_memory(1), SHARDS).await;
    let [healthy, told, asked] = ["healthy", "told", "asked"].map(local);
    let asks = Effect::ask_all::<Clerk>("", [(&asked, Command::PanicUntilOpen), (&healthy, Command::Note(1))]);
    office.send(SENDER, [tell(&told, Command::PanicUntilOpen), tell(&told, Command::Note(1)), asks]).await;
    office.wait_notes(&healthy, &[1]).await;
    assert_eq!(office.records(SENDER).await.sends, 1);
    for id in [&told, &asked] {
        office.command(id, Command::Open).await;
    }
    office.wait_replies(SENDER, &[reply(&asked, 1), reply(&healthy, 1)]).await;
    office.wait_notes(&told, &[0, 1]).await;
    office.0.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_sender_gets_its_replies_when_it_is_resumed() {
    let office = start(1).await;
    let open = OpenAsks::begin(&office, "r").await;
    office.stop(&open.sender).await;
    office.resume(&open.stopped).await;
    office.wait_notes(&open.stopped, &[1]).await;
    assert!(office.records(&open.sender).await.replies.is_empty());
    office.resume(&open.sender).await;
    open.finish(&office).await;
    office.0.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_survive_a_restart() {
    let app = |builder: Builder| builder.entity::<Clerk>();
    let mut nodes = Nodes::start(1, app).await;
    let open = OpenAsks::begin(&Office(nodes.node(0).clone()), "r").await;
    let sender = nodes.node(0).entity::<Clerk>(&open.sender);
    nodes.checkpointed(sender.state(Consistency::Linearizable).await.expect("it answers").applied_index).await;
    nodes.restart(0, app).await;
    open.finish(&Office(nodes.node(0).clone())).await;
    nodes.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_survive_the_loss_of_the_senders_owner_and_of_a_receivers_owner() {
    let network = Network::new();
    let office: Office = Office::start(Cluster::in_memory_over(network.clone(), 3), SHARDS).await;
    for (name, lost) in [("a", SENDER.to_owned()), ("b", remote("b"))] {
        let open = OpenAsks::begin(&office, name).await;
        let owner = office.owner_of(&lost).await;
        network.isolate(&owner);
        open.finish(&Office(office.0.on_node(usize::from(owner == "node-1")))).await;
        network.heal_all();
    }
    office.0.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_survive_a_restore_into_any_number_of_shards() {
    let office = start(1).await;
    let open = OpenAsks::begin(&office, "r").await;
    let parts: Vec<_> = office.0.backup().await.expect("it begins").into_stream().try_collect().await.expect("it ends");
    office.0.shutdown().await;

    for shards in [SHARDS, 1, 3] {
        let into: Office = Office::start(Cluster::in_memory(1), shards).await;
        into.0.restore(stream::iter(parts.clone().into_iter().map(Ok::<_, String>))).await.expect("it is restored");
        open.finish(&into).await;
        into.0.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_survive_a_move_to_more_shards() {
    let office = start(1).await;
    let open = OpenAsks::begin(&office, "r").await;
    let cluster = &office.0;
    cluster.grow(2 * SHARDS).await.expect("the move begins");
    until("the switch", async || cluster.growing_to().is_none() && cluster.shards().len() == usize::from(2 * SHARDS))
        .await;
    open.finish(&office).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_ask_waits_during_a_hold() {
    const REFUSED_FOR_MS: u64 = 600_000;
    let (clock, hand) = Clock::movable();
    let office: Office = Office::start(Cluster::in_memory(1).clock(clock), SHARDS).await;
    let (quick, slow) = (remote("quick"), remote("slow"));
    let later = Command::RefuseUntilMs(office.0.now_ms() + REFUSED_FOR_MS);
    office.send(SENDER, [Effect::ask_all::<Clerk>("", [(&quick, Command::Note(1)), (&slow, later)])]).await;
    office.wait_notes(&quick, &[1]).await;
    office.0.hold(PATIENCE).await.expect("it is held");
    hand.advance(Duration::from_millis(REFUSED_FOR_MS));
    let backup = office.0.backup().await.expect("backups go on");
    backup.into_stream().try_collect::<Vec<_>>().await.expect("it ends");
    assert!(office.records(&slow).await.notes.is_empty() && office.records(SENDER).await.replies.is_empty());

    office.0.end_hold().await.expect("the hold ends");
    office.wait_replies(SENDER, &[reply(&quick, 1), reply(&slow, 1)]).await;
    office.0.shutdown().await;
}
