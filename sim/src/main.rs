//! Deterministic simulation of a whole cluster: one thread, virtual time, one seed.
//!
//! ```text
//! cargo run -p sim -- --seeds 1000          many worlds, one process each; prints how to repeat what fails
//! cargo run -p sim -- --seed 17 --trace f   one world; writes its trace to f
//! ```
//!
//! A world runs the product's code (ingress, entities and their saga, shards, replication by openraft, catalog,
//! membership by foca) on in-memory links, gossip and disks. Clients and an operator work while faults are injected.
//! Then all faults end, and the responses and the replicas are checked.
//! sim/README.md says what is checked and what is not simulated.

mod alarms;
mod asks;
mod backups;
mod check;
mod conditions;
mod counters;
mod counts;
mod damage;
mod deploys;
mod desks;
mod disk;
mod faults;
mod gateway;
mod growth;
mod index;
mod limits;
mod load;
mod loads;
mod many;
mod operator;
mod overload;
mod planned;
mod points;
mod replicas;
mod requests;
mod rollouts;
mod settings;
mod singleton;
mod split;
mod stall;
mod summary;
mod tell_order;
mod trace;
mod transport;
mod upgrades;
mod world;
mod world_clock;

#[cfg(not(tokio_unstable))]
compile_error!("run cargo in the folder sim/, whose .cargo/config.toml makes the runtime repeatable");

use bytesize::ByteSize;
use clap::Parser;
use conditions::Condition;
use counters::Counters;
use loads::Loads;
use parking_lot::Mutex;
use points::Points;
use settings::Settings;
use std::{
    fs::File,
    panic,
    path::PathBuf,
    process::ExitCode,
    time::{Duration, Instant},
};
use summary::Summary;
use tracing_subscriber::layer::SubscriberExt;
use world::{World, until};

/// The maximum number of violations printed per world.
const SHOWN_MAX: usize = 20;

/// The time that a new cluster has to become ready.
const FOUNDED_WITHIN: Duration = Duration::from_secs(30);

/// The violations that were found while the world ran. Every panic is one, even if it was caught.
static VIOLATIONS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Simulates whole clusters, each from a seed.
#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Simulate this many worlds, each in a process of its own
    #[arg(long, default_value_t = 20, conflicts_with = "seed")]
    seeds: u64,
    /// The first of their seeds
    #[arg(long, visible_alias = "from", default_value_t = 1)]
    first: u64,
    /// Worlds at one time [default: half the cores]
    #[arg(long)]
    jobs: Option<usize>,
    /// Stop at the first world that fails, and succeed only if one does: for a bug put in on purpose
    #[arg(long, conflicts_with = "seed")]
    expect_violation: bool,
    /// Stop only at a violation with this text, and succeed only if there is one
    #[arg(long, requires = "expect_violation")]
    shows_as: Option<String>,
    /// Simulate one world, in this process
    #[arg(long)]
    seed: Option<u64>,
    /// Write everything that happens in it to this file
    #[arg(long, requires = "seed")]
    trace: Option<PathBuf>,
    /// Simulated minutes of trouble
    #[arg(long, default_value_t = 2)]
    minutes: u64,
    /// Nodes that found the cluster [default: the seed chooses]
    #[arg(long)]
    nodes: Option<usize>,
    /// Reshard the cluster in every world [default: the random seed chooses]
    #[arg(long)]
    grow: bool,
    /// Make only planned changes, and allow no failed request
    #[arg(long)]
    planned: bool,
    /// Clients that place orders
    #[arg(long, default_value_t = 4)]
    customers: u32,
    /// Real seconds that one world may take
    #[arg(long, default_value_t = 600)]
    wall_max: u64,
    /// Address space that it may take. One of ten minutes keeps 130 MB, and reserves a few times that
    #[arg(long, default_value_t = ByteSize::gib(3))]
    memory_max: ByteSize,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Count the work of operations in a cluster without faults, and print the totals as JSON
    Count(counts::Count),
    /// Count the round trips and syncs that an operation waits for, and print the means as JSON
    Waits(counts::Waits),
}

fn main() -> ExitCode {
    let mut args = Args::parse();
    if let Some(command) = args.command.take() {
        // The log's spans are a part of the work.
        quorate_telemetry::init(&Default::default(), None).expect("the process has no subscriber yet");
        let totals = simulate(0, async move || match command {
            Command::Count(count) => count.run().await,
            Command::Waits(waits) => waits.run().await,
        });
        return totals.inspect(|totals| println!("{totals}")).map_or(ExitCode::FAILURE, |_| ExitCode::SUCCESS);
    }
    let Some(seed) = args.seed else { return many::run(&args) };
    let file = match args.trace.as_ref().map(File::create).transpose() {
        Ok(file) => file,
        Err(error) => {
            eprintln!("error: `--trace`: {error}");
            return ExitCode::from(2);
        }
    };
    if let Err(error) = limits::limit_memory(args.memory_max) {
        eprintln!("error: the memory of this process cannot be limited: {error}");
        return ExitCode::from(2);
    }
    let trace = trace::Trace::new(file);
    // This cannot fail: the process has just started and has no subscriber yet.
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry().with(trace.clone()));
    limits::watch(trace.clone(), Duration::from_secs(args.wall_max));
    note_panics();
    let world = async move || if args.planned { planned::live(&args, seed).await } else { live(&args, seed).await };
    // If the thread panicked, `VIOLATIONS` has the reason.
    let (summary, wrong) = simulate(seed, world).unwrap_or_default();
    let mut found = std::mem::take(&mut *VIOLATIONS.lock());
    found.extend(wrong);
    let (lines, hash) = trace.finish();
    println!("seed {seed}: {summary}");
    print!("{}", Counters::of_this_world());
    println!("trace: {lines} lines, {hash}");
    found.iter().take(SHOWN_MAX).for_each(|found| println!("violation: {found}"));
    if found.len() > SHOWN_MAX {
        println!("and {} more", found.len() - SHOWN_MAX);
    }
    ExitCode::from(u8::from(!found.is_empty()))
}

/// Reports a violation that shows while the world runs.
fn violation(text: String) {
    tracing::error!(text, "a violation");
    VIOLATIONS.lock().push(format!("{text} (at {} µs)", world_clock::elapsed_us()));
}

fn note_panics() {
    let usual = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        let line = info.to_string().replace('\n', " ");
        VIOLATIONS.lock().push(format!("PANIC: {line}"));
        usual(info);
    }));
}

/// Runs `world` on a new thread, in virtual time. Returns `None` if it panics.
fn simulate<T: Send + 'static>(seed: u64, world: impl AsyncFnOnce() -> T + Send + 'static) -> Option<T> {
    // The recorder calibrates the CPU clock against the system clock, so create it before time is simulated.
    quorate_telemetry::metrics();
    let thread = std::thread::spawn(move || {
        world_clock::begin(seed);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()))
            .on_thread_unpark(world_clock::follow)
            .build();
        runtime.expect("a runtime starts").block_on(async {
            world_clock::follow();
            world().await
        })
    });
    thread.join().ok()
}

async fn live(args: &Args, seed: u64) -> (Summary, Vec<String>) {
    let points = Points::observe(seed);
    let world = World::start(Settings::draw(seed, args.nodes), seed);
    tracing::info!(founders = world.settings.founders, config = ?world.settings.config, "the settings");
    let distance = world.impose(Condition::RoundTrip(world.settings.round_trip));
    assert!(until(FOUNDED_WITHIN, || world.is_settled()).await, "a new cluster becomes ready");
    let backlogs = tokio::spawn(replicas::watch_backlogs(world.clone(), points));
    let verdicts = tokio::spawn(damage::watch_verdicts(world.clone(), points));
    let mut loads = Loads::start(&world, seed).await;
    let started = Instant::now();
    world.gateway.limit_rate(seed);
    let load = load::start(&world, args.customers, seed, started);
    let taken = backups::Backups::start(&world, started, seed);
    let notes = tell_order::Senders::start(&world, seed);
    let polls = asks::Polls::start(&world, seed);
    let end = tokio::time::Instant::now() + Duration::from_secs(60 * args.minutes);
    let trouble = async {
        let faults = faults::trouble(&world, points, end, seed).await;
        points.end_pauses();
        notes.stop();
        polls.stop();
        loads.stop();
        taken.stop();
        (faults, load.stop().await)
    };
    let operator = operator::operate(&world, points, end, args.grow, seed);
    let ((faults, history), ..) =
        tokio::join!(trouble, operator, singleton::ask_until(&world, end), alarms::set_until(&world, end, seed));
    let summary = Summary { faults, ..Summary::of(&history) };
    if !until(operator::SETTLED_WITHIN, || world.is_settled()).await {
        let shards: Vec<_> = world.nodes().iter().map(|up| (up.cluster.status(), up.cluster.shards())).collect();
        return (summary, vec![format!("NOT SETTLED: {shards:?}")]);
    }
    // The checks send thousands of requests, one after the other.
    drop(distance);
    singleton::finish(&world).await;
    alarms::check(&world).await;
    let after_deploys = deploys::finish(&world).await;
    asks::check(&world).await;
    let ((history, seen, mut found), ()) = tokio::join!(check::check(&world, history), loads.check());
    found.extend(after_deploys);
    found.extend(tell_order::check(&world).await);
    found.extend(replicas::compare_rows(&world).await);
    for machine in world.members() {
        found.extend(check::through_owner(&world, machine, &seen, &loads).await);
    }
    found.extend(stall::check(&world, seed).await);
    // The restored world has a node with the same id.
    backlogs.abort();
    verdicts.abort();
    let (backups, wrong) = taken.check(&world, &history, &loads, seed).await;
    found.extend(wrong);
    found.extend(overload::check(seed).await);
    found.extend(split::check(seed).await);
    found.extend(rollouts::check(&world, seed).await);
    (Summary { faults, backups, ..Summary::of(&history) }, found)
}
