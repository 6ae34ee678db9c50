//! A node with a network has its own threads, and runs the app's futures on those of the app.

use super::{desk::*, *};
use crate::support::harness::free_ports;
use futures::FutureExt;
use quorate::{Config, cluster::OwnerService};
use std::{path::Path, sync::Barrier};
use tokio::runtime::{Handle, Runtime};

const WORKERS: usize = 2;

/// Logs the runtime on which it answers.
struct Witness(Log);

impl OwnerService for Witness {
    const NAME: &'static str = "witness";
    type Request = ();
    type Reply = ();

    async fn answer(self: Arc<Self>, (): ()) {
        self.0.add(on_runtime("answer", &Handle::current()));
    }
}

fn on_runtime(code: &str, runtime: &Handle) -> String {
    format!("{code} runs on {}", runtime.id())
}

/// Starts two nodes with one shard, each from its own runtime. The first one is the owner.
fn start_pair(dir: &Path, register: impl Fn(Builder) -> Builder) -> [(Runtime, Cluster); 2] {
    let seeds: Vec<_> = free_ports(2).iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let pair = [0, 1].map(|node| {
        let mut config = Config::for_node(format!("n{node}"), dir.join(node.to_string()));
        config.node.listen = seeds[node].clone();
        config.node.http = "127.0.0.1:0".into();
        config.node.seeds = seeds.clone();
        config.cluster.shards = 1;
        let builder = register(Cluster::builder(config).entity::<Pot>());
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(WORKERS).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let cluster = runtime.block_on(builder.start()).expect("it starts");
        (runtime, cluster)
    });
    for (runtime, cluster) in &pair {
        runtime.block_on(cluster.ready(PATIENCE)).expect("it is ready");
    }
    pair[0].0.block_on(pair[0].1.take_shards(HOUR)).expect("it becomes the owner");
    pair
}

#[test]
fn owner_serves_while_its_app_blocks_all_threads() {
    let dir = tempfile::tempdir().unwrap();
    let [(blocked, owner), (free, other)] = start_pair(dir.path(), |builder| builder);
    blocked.block_on(owner.entity::<Pot>("a").ask(Command::Add(1))).unwrap();
    let barrier = Arc::new(Barrier::new(WORKERS + 1));
    for _ in 0..WORKERS {
        let barrier = barrier.clone();
        blocked.spawn(async move { (barrier.wait(), barrier.wait()) });
    }
    barrier.wait();
    // Each commit needs both nodes.
    let added = free.block_on(other.entity::<Pot>("a").ask(Command::Add(1)));
    barrier.wait();
    assert_eq!(added.unwrap(), 2);
}

#[test]
fn futures_of_the_app_run_on_its_runtime() {
    let (dir, log) = (tempfile::tempdir().unwrap(), Log::default());
    let note = |code: &'static str| {
        let log = log.clone();
        move || log.add(on_runtime(code, &Handle::current()))
    };
    let [(app, _owner), (free, other)] = start_pair(dir.path(), |builder| {
        let (job, service, task, witness) = (note("job"), note("service"), note("owner task"), log.clone());
        with_desk(builder, Hosting::on_demand(), &log)
            .task_handler("report", move |_, (): ()| {
                job();
                async { Ok(()) }
            })
            .extend(move |extension| {
                let (service, task, witness) = (service.clone(), task.clone(), witness.clone());
                extension.service(|_| async move { service() });
                extension.owner_task(move |_| futures::future::ready(task.clone()).map(|task| task()));
                extension.owner_service(move |_| Arc::new(Witness(witness.clone())));
            })
    });
    free.block_on(async {
        desk(&other, "front").ask(vec![Step::LogRuntime]).await.unwrap();
        other.entity::<Pot>("a").ask(Command::Report).await.unwrap();
        other.ask_owner::<Witness>("a", &(), PATIENCE).await.unwrap();
        for code in ["actor", "job", "service", "owner task", "answer"] {
            log.wait_for(&on_runtime(code, app.handle())).await;
        }
    });
}
