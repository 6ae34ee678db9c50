//! Reshards the cluster while the faults go on. A resharding that the cluster refuses or cancels is begun again.

use super::injector::Injector;
use crate::{cluster::Node, faults::Times, growth::Move, report::FaultRecord, verdict::Verdict};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const INVARIANT: &str = "moves-complete";
const EXPECTATION: &str = "the resharding is complete once the faults have ended";
const PATH: &str = "/admin/v1/growth";
const POLL: Duration = Duration::from_millis(250);
/// Longer than a node waits for the other members when it checks a resharding.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest time that a cluster waits between two attempts to switch.
const ATTEMPT_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The verdict on the reshardings of a run, and a record of each.
pub(super) struct Moves {
    /// `None` if the run has no reshardings.
    pub verdict: Option<Verdict>,
    pub records: Vec<FaultRecord>,
}

/// The course of one resharding, as far as the nodes have shown it.
#[derive(Default)]
struct Course {
    times: Times,
    is_under_way: bool,
    refusals: u32,
    cancellations: u32,
    /// The latest reason why the resharding is not complete.
    obstacle: String,
}

/// Makes the reshardings in their order. Their time is limited only after `healed`.
pub(super) async fn run(injector: &Injector, moves: &[Move], healed: &CancellationToken) -> Moves {
    let Injector { testbed, started, .. } = injector;
    let within = testbed.settings.plan.recover_within + ATTEMPT_PAUSE_MAX;
    let mut verdict = Verdict::new(INVARIANT);
    let mut records = Vec::new();
    for planned in moves {
        if !testbed.is_due((*started + planned.at).into()).await {
            break;
        }
        let mut course = Course::default();
        let deadline = async {
            healed.cancelled().await;
            tokio::time::sleep(within).await;
        };
        let is_complete = tokio::select! {
            () = complete(injector, *planned, &mut course) => true,
            () = deadline => false,
        };
        let Course { times, refusals, cancellations, obstacle, .. } = course;
        let trouble = (!is_complete).then(|| format!("not complete after {within:?} without faults: {obstacle}"));
        let detail = || format!("{planned}: {}", trouble.as_deref().unwrap_or_default());
        verdict.expect(is_complete, detail, Vec::new);
        let name = format!("{planned} ({refusals} refused, {cancellations} cancelled)");
        records.push(FaultRecord::named(name, EXPECTATION, planned.at, times, *started, trouble));
        if !is_complete {
            break;
        }
    }
    Moves { verdict: (!moves.is_empty()).then_some(verdict), records }
}

/// Asks one node after the other until the cluster has the shards.
async fn complete(injector: &Injector, planned: Move, course: &mut Course) {
    let note = |what: &str| injector.note_with_time(&format!("{planned}: {what}"));
    for node in injector.testbed.cluster.nodes().iter().cycle() {
        match node.ask(PATH).await {
            Some(growth) if growth["shards"] == planned.shards => break,
            Some(growth) if growth["move"].is_null() => {
                if std::mem::take(&mut course.is_under_way) {
                    course.cancellations += 1;
                    note(&format!("cancelled: {}", growth["cancelled"]));
                }
                course.begin(node, planned.shards).await;
                if course.is_under_way {
                    note("under way");
                }
            }
            Some(growth) => {
                course.obstacle = growth["move"].to_string();
                if !std::mem::replace(&mut course.is_under_way, true) {
                    note("under way");
                }
            }
            None if course.obstacle.is_empty() => course.obstacle = format!("no node answers `GET {PATH}`"),
            None => {}
        }
        tokio::time::sleep(POLL).await;
    }
    course.times.healed = Some(Instant::now());
    note("complete");
}

impl Course {
    /// Asks for the resharding. Without an answer it may have begun, which the next look at the cluster shows.
    async fn begin(&mut self, node: &Node, shards: u16) {
        self.times.begun.get_or_insert_with(Instant::now);
        let client = node.client().with_timeout(BEGIN_TIMEOUT);
        self.obstacle = match client.put(PATH, &json!({"shards": shards}), &[]).await {
            Ok(answer) => {
                self.is_under_way = answer.is_success();
                self.refusals += u32::from(!answer.is_success());
                format!("{} answers {}: {}", node.name, answer.status, answer.text())
            }
            Err(error) => error.to_string(),
        };
    }
}
