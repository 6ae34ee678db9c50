use quorate::prelude::*;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};

struct Market;

struct Offer(u64, RpcReplyPort<u64>);

impl ractor::Message for Offer {}

impl Actor for Market {
    type Msg = Offer;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Offer>, (): ()) -> Result<u64, ActorProcessingErr> {
        Ok(0)
    }

    async fn handle(&self, _: ActorRef<Offer>, offer: Offer, best: &mut u64) -> Result<(), ActorProcessingErr> {
        let Offer(price, reply) = offer;
        *best = price.max(*best);
        Ok(reply.send(*best)?)
    }
}

impl Hosted for Market {
    const NAME: &'static str = "market";
    type Request = u64;
    type Reply = u64;

    fn message(price: u64, reply: RpcReplyPort<u64>) -> Offer {
        Offer(price, reply)
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let cluster = Cluster::in_memory(3).actor(Hosting::always(["main"]), |_| (Market, ())).start().await?;
    assert_eq!(cluster.actor::<Market>("main").ask(70).await?, 70);
    cluster.shutdown().await;
    Ok(())
}
