//! `quorate dev`: a whole cluster on this machine, with one process per node.
//!
//! ```text
//! plan (names, ports, directories) ─▶ start ─▶ wait until every /readyz is 200 ─▶ print ─▶ watch ─▶ drain
//! ```
//!
//! Invariants:
//! - No node outlives this process ([`local`]).
//! - A node that ends later is reported, not restarted: users kill nodes to see what happens.
//!
//! The nodes are real processes, so that `kill -9` has the same effect as in production.

mod plan;
mod test_node;

use super::{Failure, Program, args, output, signals::Signals};
use futures::future::{join_all, try_join_all};
pub(super) use plan::Plan;
use quorate_chaos::local::{self, Node};
use std::time::{Duration, Instant};

/// Longest wait until every node is ready.
const READY_MAX: Duration = Duration::from_secs(60);
/// Longest wait until every node has drained. It exceeds a node's own limit. After it the nodes are killed.
const DRAIN_MAX: Duration = Duration::from_secs(75);
/// Interval at which the processes are checked.
const WATCH_EVERY: Duration = Duration::from_millis(100);

pub(super) async fn run(args: args::Dev, program: Program) -> Result<(), Failure> {
    if args.test {
        return test_node::run(&args, program).await;
    }
    let mut signals = Signals::listen()?;
    let started = Instant::now();
    let plan = Plan::new(&args)?;
    plan.prepare()?;
    plan.start()?;
    let ready = tokio::select! {
        ready = try_join_all(plan.nodes.iter().map(|node| node.ready_within(READY_MAX))) => ready,
        why = signals.next() => {
            output::note(&format!("\n{why}: stopping"));
            return drain(&plan, &mut signals).await;
        }
    };
    if let Err(why) = ready {
        // Report the first failure, not the result of stopping the other nodes.
        let _ = drain(&plan, &mut signals).await;
        return Err(Failure::operation(format!("{why} (the logs are in {}/*/log)", plan.dir.display())));
    }
    output::answer(&plan.welcome(started.elapsed(), program.examples))?;
    watch(&plan, &mut signals).await;
    drain(&plan, &mut signals).await
}

/// Returns after a signal, or when no node is left.
pub(super) async fn watch(plan: &Plan, signals: &mut Signals) {
    loop {
        tokio::select! {
            why = signals.next() => return output::note(&format!("\n{why}: draining the cluster (again to stop at once)")),
            () = tokio::time::sleep(WATCH_EVERY) => {}
        }
        for node in &plan.nodes {
            let Some(status) = node.ended() else { continue };
            output::note(&format!("{} {}. Its log: {}", node.name, local::describe(status), node.log().display()));
            if plan.nodes.iter().all(|node| node.pid().is_none()) {
                return output::note("no node is left");
            }
            output::note(&format!("start it again, in another terminal:\n  {}", plan::command_line(node)));
        }
    }
}

/// Makes every node drain and waits for it. The nodes are killed after a second signal or after [`DRAIN_MAX`].
pub(super) async fn drain(plan: &Plan, signals: &mut Signals) -> Result<(), Failure> {
    let running: Vec<&Node> = plan.nodes.iter().filter(|node| node.pid().is_some()).collect();
    running.iter().for_each(|node| node.drain());
    let killed = |why: &str| {
        running.iter().for_each(|node| node.kill9());
        Err(Failure::operation(format!("{why}; nothing acknowledged is lost")))
    };
    let ended = tokio::select! {
        ended = join_all(running.iter().map(|node| node.ended_within(DRAIN_MAX))) => ended,
        _ = signals.next() => return killed("killed before the drain was over"),
    };
    match ended.into_iter().collect::<Result<Vec<_>, _>>() {
        Err(_) => killed("the drain took too long: killed the remaining nodes"),
        Ok(ended) if ended.iter().all(|status| status.success()) => Ok(()),
        Ok(_) => Err(Failure::operation("a node did not drain cleanly; see its log")),
    }
}
