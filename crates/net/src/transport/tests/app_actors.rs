//! The links share ractor's registries with the rest of their process.

use super::*;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, pg};

struct Listener;

#[cfg_attr(feature = "async-trait", ractor::async_trait)]
impl Actor for Listener {
    type Msg = String;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, me: ActorRef<String>, (): ()) -> Result<(), ActorProcessingErr> {
        pg::join("news".into(), vec![me.get_cell()]);
        Ok(())
    }
}

async fn listener(name: String) -> ActorCell {
    Actor::spawn(Some(name), Listener, ()).await.unwrap().0.get_cell()
}

async fn pair() -> Pair {
    Pair::start(Kind::Ractor, Options::default(), Arc::new(Obedient::default())).await
}

#[tokio::test]
async fn peer_learns_of_no_actor_of_the_app() {
    // Its announcement would exceed the largest frame.
    let early = listener("x".repeat(3 << 20)).await;
    let pair = pair().await;
    let late = listener("late".into()).await;
    assert_eq!(pair.a.ask(&pair.b, "hello").await.unwrap(), "hello");
    assert_eq!(pg::get_members(&"news".to_owned()).len(), 2);
    early.stop(None);
    late.stop(None);
    pair.close().await;
}

#[tokio::test]
async fn clusters_with_the_same_names_share_a_process() {
    for pair in [pair().await, pair().await, pair().await] {
        assert_eq!(pair.a.ask(&pair.b, "hello").await.unwrap(), "hello");
        pair.close().await;
    }
}
