//! A hosted actor whose requests wait for lines in the log, so that a test decides the order of events.

use super::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};

pub struct Desk(Log, Placed);

/// Each reply is the name of the node.
#[derive(Serialize, Deserialize)]
pub enum Step {
    Log(String),
    /// Logs `waits for LINE`, and waits for that line.
    Await(String),
    /// Like `Await`, but it blocks the thread.
    Block(String),
    /// Asks another desk to log `consulted`.
    Consult(String),
    /// Sends these steps to its own mailbox.
    Later(Vec<Step>),
    /// Repeats itself through the mailbox.
    Poll,
    /// Keeps the reply port.
    Listen,
    /// Logs the number of kept ports that are open.
    CountListeners,
    DropPort,
    LogRuntime,
    /// As the first step, it makes `Hosted::message` reply.
    Cast,
    BreakChild,
    Quit,
    Panic,
}

pub struct Message(Vec<Step>, Option<RpcReplyPort<String>>);

impl ractor::Message for Message {}

struct Printer;

impl Hosted for Desk {
    const NAME: &'static str = "desk";
    type Request = Vec<Step>;
    type Reply = String;

    fn message(steps: Vec<Step>, reply: RpcReplyPort<String>) -> Message {
        if !matches!(steps.first(), Some(Step::Cast)) {
            return Message(steps, Some(reply));
        }
        _ = reply.send("accepted".into());
        Message(steps, None)
    }
}

impl Actor for Desk {
    type Msg = Message;
    type State = Vec<RpcReplyPort<String>>;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<Self::State, ActorProcessingErr> {
        self.0.add(format!("{} starts", self.1.id));
        if self.1.id == "unknown" { Err("no such customer".into()) } else { Ok(Vec::new()) }
    }

    async fn handle(
        &self,
        me: ActorRef<Message>,
        Message(steps, mut reply): Message,
        listeners: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let Self(log, at) = self;
        for step in steps {
            match step {
                Step::Log(line) => log.add(line),
                Step::Await(line) => {
                    log.add(format!("waits for {line}"));
                    log.wait_for(&line).await;
                }
                Step::Block(line) => {
                    log.add(format!("waits for {line}"));
                    let began = std::time::Instant::now();
                    while log.count(&line) == 0 && began.elapsed() < PATIENCE {
                        std::thread::sleep(Duration::from_millis(10));
                    }
                }
                Step::Consult(id) => _ = desk(&at.cluster, &id).ask(vec![note("consulted")]).await?,
                Step::Later(steps) => me.cast(Message(steps, None))?,
                Step::Poll => {
                    log.add("poll");
                    tokio::time::sleep(Duration::from_millis(20)).await;
                    me.cast(Message(vec![Step::Poll], None))?;
                }
                Step::Listen => listeners.extend(reply.take()),
                Step::CountListeners => {
                    listeners.retain(|listener| !listener.is_closed());
                    log.add(format!("{} listeners", listeners.len()));
                }
                Step::DropPort => reply = None,
                Step::LogRuntime => log.add(format!("actor runs on {}", tokio::runtime::Handle::current().id())),
                Step::Cast => {}
                Step::BreakChild => Actor::spawn_linked(None, Printer, (), me.get_cell()).await?.0.cast(())?,
                Step::Quit => me.stop(None),
                Step::Panic => panic!("on request"),
            }
        }
        if let Some(reply) = reply {
            reply.send(at.cluster.name().into()).inspect_err(|_| log.add("the port is closed"))?;
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<Message>, _: &mut Self::State) -> Result<(), ActorProcessingErr> {
        self.0.add(format!("{} stops", self.1.id));
        Ok(())
    }
}

impl Actor for Printer {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<()>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(&self, _: ActorRef<()>, (): (), (): &mut ()) -> Result<(), ActorProcessingErr> {
        Err("out of paper".into())
    }
}

pub fn with_desk(builder: Builder, hosting: Hosting, log: &Log) -> Builder {
    let log = log.clone();
    builder.actor(hosting, move |at| (Desk(log.clone(), at), ()))
}

/// One node with one shard.
pub async fn one_desk_node(hosting: Hosting, log: &Log) -> Cluster {
    let builder = Cluster::in_memory(1).configure(|config| config.cluster.shards = 1);
    with_desk(builder, hosting, log).start().await.expect("it starts")
}

pub fn desk(cluster: &Cluster, id: &str) -> quorate::cluster::HostedRef<Desk> {
    cluster.actor(id).timeout(PATIENCE)
}

pub fn note(line: impl ToString) -> Step {
    Step::Log(line.to_string())
}

/// Asks in a task. Returns when the desk has begun the request, which then waits for the line `go`.
pub async fn begin(
    cluster: &Cluster,
    log: &Log,
    then: impl IntoIterator<Item = Step>,
) -> tokio::task::JoinHandle<Result<String, Unavailable>> {
    let front = desk(cluster, "front");
    let steps = [Step::Await("go".into())].into_iter().chain(then).collect();
    let asked = tokio::spawn(async move { front.ask(steps).await });
    log.wait_for("waits for go").await;
    asked
}
