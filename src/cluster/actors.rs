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
