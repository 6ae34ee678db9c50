//! Uses the Rust names that the manual of the last release shows outside of its code blocks. It is only compiled.
//!
//! Each module is a page. A type is named only if the page names it, or if a program cannot do without its name.

use quorate::prelude::*;
use std::{path::Path, sync::Arc, time::Duration};

const SECOND: Duration = Duration::from_secs(1);

/// Implements each item of `Entity` that a page names.
struct Every;

impl Entity for Every {
    const TYPE: &'static str = "every";
    const CODEC: quorate::entity::Codec = quorate::entity::Codec::Bincode;
    const EVENT_VERSION: u16 = 2;
    const COMMAND_VERSION: u16 = 2;
    const STATE_VERSION: u16 = 2;
    const LISTS_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = u64;
    type Rejection = String;

    fn decide(state: &u64, added: u64, context: &Context<'_>) -> Decision<Self> {
        let _: (&str, u64, u64, u64) = (context.id, context.version, context.now_ms, context.random);
        if added == 0 {
            return Decision::reply(*state).with_all([Effect::erase(), Effect::cancel_schedule("expiry")]);
        }
        let mut draft = Draft::<Self>::new(state);
        draft.emit(added);
        draft.accept(added).with(Effect::forget_history()).with(Effect::versions_from(context.now_ms))
    }

    fn evolve(_: &mut u64, _: &u64) {}

    fn placement(id: &str) -> &str {
        id
    }

    fn check(_: &u64) -> Result<(), String> {
        Ok(())
    }

    fn exists(_: &u64, _now_ms: u64) -> bool {
        true
    }

    fn is_in_progress(_: &u64) -> bool {
        false
    }

    fn listed(state: &u64) -> std::borrow::Cow<'_, u64> {
        std::borrow::Cow::Borrowed(state)
    }

    fn task_discarded(_handler: &str, _tag: &str) -> Option<u64> {
        None
    }

    fn upcast_event(_version: u16, bytes: &[u8]) -> Result<u64, quorate::entity::codec::Error> {
        quorate::entity::Codec::Bincode.decode("event", bytes)
    }

    fn upcast_command(_version: u16, bytes: &[u8]) -> Result<u64, quorate::entity::codec::Error> {
        quorate::entity::codec::decode("command", bytes)
    }
}

mod library {
    use super::*;
    use quorate::cluster::{Extension, Network, OwnedShard, Tap, Tapped};

    async fn start_and_stop(config: Config) -> anyhow::Result<()> {
        let _: [Builder; 2] = [Cluster::single_node("data"), Cluster::in_memory_over(Network::default(), 3)];
        let cluster = Cluster::builder(config)
            .configure(|config| config.cluster.shards = 8)
            .app(Work::new())
            .app(quorate::app(|builder| builder.entity::<Every>()))
            .task_handler_with_cluster("job", |_: Cluster, _: TaskContext, _: u64| async { Ok(()) })
            .service(|cluster: Cluster| async move { cluster.draining().await })
            .extend(extend)
            .start()
            .await?;
        cluster.ready(SECOND).await?;
        cluster.failed().await;
        cluster.left().await;
        Ok(())
    }

    impl Tap<Every> for Every {
        fn effects(&self, decided: &Tapped<'_, Every>) -> Vec<Effect> {
            let _: (&Context<'_>, &u64, &[u64]) = (decided.context, decided.state, decided.events);
            Vec::new()
        }
    }

    fn extend(node: &mut Extension<'_>) {
        node.tap::<Every>(Arc::new(Every));
        node.service(|node| async move { Cluster::from(node).draining().await });
        node.restarting_service(|node| async move { Cluster::from(node).draining().await });
        node.task_fallback(|_: TaskContext, _| async { Ok(Vec::new()) });
        node.owner_task(|shard: OwnedShard| async move {
            shard.before_hand_over(|| async {});
            let _ = shard.follow::<Every>();
            let _: Result<Option<u64>, Unavailable> = shard.look::<Every, _>("id", |state| *state);
            shard.idle(async {}).await;
        });
    }
}

mod library_gateway {
    use super::*;
    use quorate::shop::gateway::{
        Error, HttpGateway, PaymentGateway, Progress,
        messages::{GatewayRequest, GatewayResponse, NextAction, Operation},
    };

    struct Wrapping(HttpGateway, NextAction);

    impl PaymentGateway for Wrapping {
        async fn attempt(&self, request: &GatewayRequest, _attempt: u32) -> Result<GatewayResponse, Error> {
            let reference: String = request.key.clone();
            let _ = (&request.payment_method, &request.amount, request.capture, &request.authorization);
            match request.operation {
                Operation::Authorize => Ok(GatewayResponse::ActionRequired { reference, next_action: self.1.clone() }),
                Operation::Capture => Ok(GatewayResponse::Approved { reference }),
                Operation::Refund => Ok(GatewayResponse::Declined { reason: reference }),
                Operation::Query => Ok(GatewayResponse::NotFound),
                Operation::Void if request.capture => Err(Error::Fatal(reference)),
                Operation::Void => Err(Error::Unanswered(reference)),
            }
        }

        fn needs_progress(&self) -> bool {
            self.0.needs_progress()
        }

        async fn attempt_with(&self, request: &GatewayRequest, progress: &Progress) -> Result<GatewayResponse, Error> {
            let _: (Duration, &Option<String>, bool) = (progress.age, &progress.shop, progress.is_off_session);
            let _ = (&progress.payer, &progress.authorization, progress.key_is_known(SECOND));
            let _ = GatewayResponse::Pending { reference: String::new() };
            let _ = GatewayResponse::Prepared { reference: String::new() };
            let _ = GatewayResponse::Abandoned { reference: None };
            self.0.attempt_with(request, progress).await
        }
    }

    fn register(builder: Builder, gateway: Wrapping) -> Builder {
        builder.app(Shop::new().gateway(gateway))
    }
}

mod program {
    fn describe(program: quorate::Program) -> quorate::Program {
        program.about("Sells seats.")
    }
}

mod embedding_http {
    use super::*;
    use axum::{Extension, Router, routing::get};
    use quorate::http::{Draining, RouteGroup};

    async fn handler(key: Option<IdempotencyKey>, draining: Option<Extension<Draining>>) {}

    fn refuse(error: AskError<Problem>) -> Problem {
        Problem::of_ask(error, |rejection| rejection)
    }

    fn routers(cluster: &Cluster, config: &Config) -> [Router; 3] {
        let groups = [RouteGroup::App, RouteGroup::Docs];
        [cluster.http_router(), cluster.http_router_with(&groups), cluster.node_router(&config.http)]
    }

    fn add_routes(builder: Builder) -> Builder {
        let routes = Router::new().route("/v1/carts", get(handler));
        builder.routes(quorate::http::App { routes, description: None, console: vec![""], ..Default::default() })
    }
}

mod entities {
    use super::*;
    use futures::StreamExt;
    use quorate::{
        cluster::{Answer, EventsError, Recorded},
        entity::{Condition, Versions},
    };

    async fn ask(cluster: &Cluster, entity: EntityRef<Every>) -> anyhow::Result<()> {
        let key: String = quorate::http::identity::derived_id("prefix", "route", "key");
        let idempotency = Some(Idempotency { key, fingerprint: [0; 16] });
        let answer: Answer<u64> = entity.ask_with(1_u64, AskOptions { idempotency, ..AskOptions::default() }).await?;
        let _: (u64, u64, bool) = (answer.reply, answer.version, answer.replayed);
        let _ = answer.receipt.map(|receipt| cluster.check_receipt(receipt));
        let condition = Condition { one_of: Some(Versions::Any), none_of: Some(Versions::Listed(vec![1])) };
        entity.ask_if(1_u64, AskOptions::default(), &condition).await?;
        let _: Option<Result<Recorded<u64>, EventsError>> = entity.events(0).next().await;
        let _: bool = entity.until_told(1, Every::TYPE, SECOND).await;
        let page = cluster.list::<Every>(&Listing::of("all", "").orders(0..=9).and("status", "open")).await?;
        let _: (u64, u64, bool) = (page.data[0].state, page.data[0].version, page.has_more);
        Ok(())
    }

    fn took_effect(error: AskError<String>) -> Option<bool> {
        use Unavailable::*;
        let _: Option<&String> = error.rejection();
        let _: [bool; 2] = [error.is_retryable(), error.is_outcome_unknown()];
        let unavailable = match error {
            AskError::Rejected(_) | AskError::RejectedBefore(_) => return Some(false),
            AskError::VersionMismatch { .. } | AskError::IdempotencyKeyReused => return Some(false),
            AskError::Unavailable(unavailable) => unavailable,
        };
        let _: [bool; 2] = [unavailable.is_retryable(), unavailable.is_owner_too_old()];
        let _: [bool; 2] = [unavailable.is_held(), unavailable.is_actor_down()];
        match unavailable {
            NoQuorum { .. } | Overloaded { .. } | Unavailable::ShuttingDown => Some(false),
            DiskFull { .. } | Restoring { .. } | Stopped { .. } | Frozen { .. } => Some(false),
            EntityFailed { .. } | InvalidDecision { .. } | UnknownType { .. } | Invalid { .. } => Some(false),
            DecisionTooLarge { .. } => Some(false),
            OutcomeUnknown { .. } => None,
        }
    }
}

mod effects {
    use super::*;
    use quorate::entity::{Retry, TimedTask};

    fn jobs(retry: Retry) -> Decision<Every> {
        let _ = [TaskError::retry_after("busy", 3), TaskError::Fatal(String::new())];
        let _ = TaskQueue {
            rate_per_second: Some(1.0),
            cluster_rate_per_second: Some(1.0),
            retry,
            deadline: Some(SECOND),
            ..TaskQueue::default()
        };
        let timed = TimedTask::new("handler", "tag", 1_u64).run_at_ms(1).deadline_ms(2).retry(retry);
        Decision::reply(0).with(Effect::task("handler", "tag", 1_u64)).with(timed)
    }

    async fn dead_letters(cluster: &Cluster) -> anyhow::Result<()> {
        cluster.tasks(None, 10).await?;
        for letter in cluster.dead_letters(None, 10).await?.data {
            cluster.retry_dead_letter(letter.id, None).await?;
            cluster.discard_dead_letter(letter.id, None).await?;
        }
        Ok(())
    }
}

mod actors {
    use super::*;

    fn host(builder: Builder) -> (Builder, Hosting) {
        let hosting = Hosting::on_demand().idle(SECOND).waiting_max(1).actors_max(1).stop_timeout(SECOND);
        (builder.entity_backoff::<quorate::shop::Order>(SECOND, SECOND), hosting.backoff(SECOND, SECOND).lease(SECOND))
    }

    async fn tell<A: Hosted>(placed: Placed, request: A::Request) -> Result<(), Unavailable> {
        let _: u64 = placed.fence;
        placed.cluster.actor::<A>(placed.id).timeout(SECOND).tell(request).await
    }
}

mod versions {
    use super::*;
    use quorate::cluster::backup::BackupReader;

    async fn backups(builder: Builder) -> anyhow::Result<()> {
        let cluster = builder.accept_misread("cart").start().await?;
        cluster.backup().await?;
        cluster.restore(futures::stream::empty::<std::io::Result<bytes::Bytes>>()).await?;
        let _ = BackupReader::default();
        Ok(())
    }
}

mod testing_entities {
    use super::*;
    use quorate::{
        cluster::Network,
        testing::{TaskFaults, assert_stored_readable},
    };

    fn world(world: World) {
        let _ = [TaskFaults::None, TaskFaults::Transient];
        let mut world =
            world.delay_tells(SECOND).task_faults(TaskFaults::Permanent).check_events::<Every>(|_, _, _| {});
        world.settle();
        world.run_until_idle();
        world.step();
        world.run_some();
        world.skip(SECOND);
        let timer = world.timers_mut().remove(0);
        world.deliver(timer);
        let job = world.messages_mut().remove(0);
        world.finish_task(job, Ok(Vec::new()));
        assert!(world.rejections().is_empty());
        assert_stored_readable::<Every>(&world.fixture::<Every>());
    }

    fn faults(network: Network) {
        network.clone().isolate("node-1");
        network.partition("node-1", "node-2");
        network.cut("node-1", "node-2");
        network.delay("node-1", "node-2", SECOND);
        network.heal_all();
    }
}

mod feed {
    use super::*;
    use quorate::{
        cluster::{FeedChange, FeedCursor, FeedError},
        entity::ShardId,
    };

    impl quorate::Published for Every {
        const COMPACTS_HISTORY: bool = true;

        fn view(_id: &str, _: &u64, _version: u64) -> Option<serde_json::Value> {
            None
        }

        fn event(_: &u64) -> Option<(String, serde_json::Value)> {
            None
        }
    }

    fn consume(builder: Builder) -> Builder {
        builder.consumer("search", ["every"], |_, changes| async move {
            let _: bool = changes.is_reset;
            for FeedChange { id, kind, events, state, .. } in changes {}
            anyhow::Ok(())
        })
    }

    async fn after_error(cluster: &Cluster, shard: ShardId, cursor: FeedCursor, error: FeedError) {
        if let FeedError::Reset = error {
            let _: Result<Vec<(ShardId, FeedCursor)>, _> = cluster.shard_feed(shard).successors(&cursor).await;
        }
    }
}

mod runs {
    use quorate::work::runs::{signal_workflow, start_workflow, tell_actor};

    fn effects() -> anyhow::Result<[quorate::Effect; 3]> {
        let signal = signal_workflow("kind", "key", "name", &1)?;
        Ok([start_workflow("kind", "key", &1)?, signal, tell_actor("kind", "key", "method", &(1,))?])
    }
}

/// The pages of docs/operate.
mod operate {
    use super::*;
    use quorate::config::Loaded;

    fn start(loaded: Loaded) {
        let _ = loaded.into_builder().owner_priority(1).allow_faults().salvage(Path::new("data"), Path::new("scratch"));
    }

    async fn operate(cluster: &Cluster) -> anyhow::Result<()> {
        cluster.hold(SECOND).await?;
        cluster.accept_setting("gateway.kind").await?;
        cluster.plan_growth(32).await?;
        cluster.grow(32).await?;
        cluster.growth().await?;
        cluster.cancel_growth().await?;
        Ok(())
    }
}
