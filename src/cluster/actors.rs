//! Hosted actors and consumers, whose code gets this package's [`Cluster`].

use super::{Builder, Cluster, FeedBatch, Hosted, Hosting};
use std::fmt::Display;

/// The place of one instance of a hosted actor.
#[derive(Clone)]
#[non_exhaustive]
pub struct Placed {
    /// The actor's id.
    pub id: String,
    /// The node on which it runs.
    pub cluster: Cluster,
    /// A number above that of every earlier instance with this id; 0 for an actor that starts on demand. An outside system
    /// that refuses lower fences is safe from a process that wakes after its lease has ended.
    pub fence: u64,
}

impl Builder {
    /// Registers a type of hosted actors. `make` returns an actor and the arguments of its `pre_start`, for each start and
    /// restart. Register the same types on every node.
    ///
    /// # Callers that leave
    /// A request counts against `Hosting::waiting_max` until the actor has handled it, or its caller has left. If the
    /// caller leaves after the request has begun, the reply port closes, and `send` fails. If `handle` returns that
    /// error as it is, the actor goes on. The port of a caller on another node closes when its time is up, or when its
    /// node is lost. A request to which `Hosted::message` replies counts as a tell.
    ///
    /// # Planned stops
    /// The shard waits only 0.5 s for an actor. Its entities and other actors then serve at the new owner, while a busy
    /// actor finishes at the old one. The next instance starts after its end.
    ///
    /// - A request that has begun gets as long as its caller waits, from 2.5 s to 25 s. Then the actor is killed. A
    ///   kept reply port counts as such a request.
    /// - An ask that has not begun goes to the next instance, and its caller's time keeps running.
    /// - The actor goes on with its tells for 5 s. The rest goes to the next instance, where newer requests may
    ///   overtake it.
    /// - The actor handles its own messages in the rest of its time.
    /// - `post_stop` gets 2.5 s more, and can still ask entities.
    ///
    /// `Hosting::stop_timeout` replaces the time for the work. Tells then begin in its first half, and `post_stop` also
    /// gets what is left of it. `Cluster::serve` gives the whole stop of a node 30 s. A node that has nobody to hand
    /// its shards to first lets all its actors serve, until their present requests have ended.
    ///
    /// # Restarts
    /// The pause before a restart doubles with each failure, and is short again after a minute without one. An actor
    /// that has begun a request always gets the shortest pause, so bad requests do not lengthen it. While the start
    /// fails, callers get `ActorDown` with the reason within about 1 s.
    ///
    /// By default, ractor stops an actor when a linked child ends. A singleton that has stopped itself restarts as
    /// after a failure. Another actor starts again at once if a request waits, and otherwise with its next request.
    ///
    /// A shard's owner keeps the failures of up to 256 actors of each type, and of as many entities, for an hour. A new
    /// owner starts without them.
    ///
    /// # Examples
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
    ///
    /// struct Locator(Placed);
    /// struct Where(RpcReplyPort<String>);
    ///
    /// impl ractor::Message for Where {}
    ///
    /// impl Hosted for Locator {
    ///     const NAME: &'static str = "locator";
    ///     type Request = ();
    ///     type Reply = String;
    ///
    ///     fn message((): (), reply: RpcReplyPort<String>) -> Where {
    ///         Where(reply)
    ///     }
    /// }
    ///
    /// impl Actor for Locator {
    ///     type Msg = Where;
    ///     type State = ();
    ///     type Arguments = ();
    ///
    ///     async fn pre_start(&self, _: ActorRef<Where>, (): ()) -> Result<(), ActorProcessingErr> {
    ///         Ok(())
    ///     }
    ///
    ///     async fn handle(&self, _: ActorRef<Where>, Where(reply): Where, _: &mut ()) -> Result<(), ActorProcessingErr> {
    ///         Ok(reply.send(self.0.cluster.name().to_owned())?)
    ///     }
    /// }
    ///
    /// let builder = Cluster::in_memory(1).actor(Hosting::always(["main"]), |placed| (Locator(placed), ()));
    /// ```
    pub fn actor<A: Hosted>(
        self,
        hosting: Hosting,
        make: impl Fn(Placed) -> (A, A::Arguments) + Send + Sync + 'static,
    ) -> Self {
        let make = move |node, id: &str, fence| make(Placed { id: id.to_owned(), cluster: Cluster(node), fence });
        self.map_runtime(|runtime| runtime.host(hosting, make))
    }

    /// Passes every change of these [published](Builder::publish) types to `handler`, at least once. A new consumer first
    /// gets the entities that exist. The cluster stores its progress under `name`.
    ///
    /// The handler runs at the owner of each shard. After an error or a panic, it gets the same changes again. It waits
    /// until [`Cluster::set_feed`](super::Handle::set_feed) has turned the feed on for these types.
    ///
    /// ```
    /// # use quorate::prelude::*;
    /// use quorate::cluster::FeedBatch;
    ///
    /// async fn report(_: Cluster, changes: FeedBatch) -> anyhow::Result<()> {
    ///     println!("{} orders have changed", changes.len());
    ///     Ok(())
    /// }
    ///
    /// let builder = Cluster::in_memory(1).app(Shop::new()).consumer("report", ["order"], report);
    /// ```
    pub fn consumer<Fut, E: Display>(
        self,
        name: &str,
        types: impl IntoIterator<Item = impl Into<String>>,
        handler: impl Fn(Cluster, FeedBatch) -> Fut + Send + Sync + 'static,
    ) -> Self
    where
        Fut: Future<Output = Result<(), E>> + Send + 'static,
    {
        let types = types.into_iter().map(Into::into).collect();
        self.map_runtime(|runtime| runtime.consume(name, types, move |node, batch| handler(Cluster(node), batch)))
    }
}
