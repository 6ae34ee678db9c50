//! The singleton that holds the connection to the bids from the saleroom.
//!
//! The feed sends one bid per line, and repeats all of them on a new connection. The lot rejects those that it has.

use crate::lot::{Lot, LotCalls};
use quorate::prelude::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    task::JoinSet,
};

pub struct Floor(pub Placed);

pub enum Message {
    Line(String),
    Disconnected,
    /// The reply is the name of the node.
    Where(RpcReplyPort<String>),
}

impl ractor::Message for Message {}

impl Hosted for Floor {
    const NAME: &'static str = "floor";
    type Request = ();
    type Reply = String;

    fn message((): (), reply: RpcReplyPort<String>) -> Message {
        Message::Where(reply)
    }
}

impl Actor for Floor {
    type Msg = Message;
    /// The Tokio task that reads the connection. It ends with the actor.
    type State = JoinSet<()>;
    /// The address of the feed.
    type Arguments = String;

    async fn pre_start(&self, me: ActorRef<Message>, feed: String) -> Result<JoinSet<()>, ActorProcessingErr> {
        let mut connection = TcpStream::connect(feed).await?;
        connection.write_all(format!("{}\n", self.0.fence).as_bytes()).await?;
        tracing::info!(node = self.0.cluster.name(), process = std::process::id(), "connected to the feed");
        let mut reader = JoinSet::new();
        reader.spawn(async move {
            let mut lines = BufReader::new(connection).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                _ = me.cast(Message::Line(line));
            }
            _ = me.cast(Message::Disconnected);
        });
        Ok(reader)
    }

    /// After an error, the cluster starts the actor again.
    async fn handle(
        &self,
        _: ActorRef<Message>,
        message: Message,
        _: &mut JoinSet<()>,
    ) -> Result<(), ActorProcessingErr> {
        let Placed { cluster, id, .. } = &self.0;
        match message {
            Message::Line(line) => match cluster.entity::<Lot>(id).bid(serde_json::from_str(&line)?).await {
                Ok(()) | Err(AskError::Rejected(_)) => {}
                Err(error) => return Err(error.into()),
            },
            Message::Disconnected => return Err("the feed has closed the connection".into()),
            Message::Where(reply) => _ = reply.send(cluster.name().to_owned()),
        }
        Ok(())
    }
}
