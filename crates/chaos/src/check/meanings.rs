//! The meaning of each check in one sentence, for the report.

/// Returns `None` for a name that is no check of a run.
pub fn of(invariant: &str) -> Option<&'static str> {
    Some(match invariant {
        "load-succeeds" => "Your load ended with exit code 0, or by the SIGTERM that it got after the faults.",
        "worker-stays-up" => "Your worker never ended by itself.",
        "check-passes" => "Your check ended with exit code 0.",
        "load-writes" => "The cluster acknowledged writes of your load, so the run has tested something.",
        "invariants-hold" => "No node found an entity whose state fails its own check, or two replicas that differ.",
        "no-dead-letters" => "The cluster gave up on no task, job or message between entities.",
        "heals" => "The cluster recovered from each fault in time, and became idle at the end.",
        "faults-hit-their-phase" => "Every combined fault happened during the phase that it aimed at.",
        "faults-do-what-they-must" => "Each node reacted to its fault as that kind of fault requires.",
        "nodes-stay-up" => "No node stopped without a fault.",
        "replicas-identical" => "All copies of each shard have the same data.",
        "one-owner-per-term" => "No two nodes owned one shard in the same Raft term.",
        "memory-bounded" => "No node used more than 768 MiB of memory.",
        "no-replica-repaired" => "No copy of a shard was found to be wrong, or had to be replaced for that reason.",
        "moves-complete" => "Each planned resharding was complete in time.",
        "rollout-completes" => "One node ran the next build and went back, and then every node started with it.",
        "overload-responses-true" => "Each served request of an overload took effect, and no refused one did.",
        "acknowledged-writes-kept" => "Every node shows every write that was acknowledged.",
        "refused-writes-absent" => "No write exists whose final answer said that nothing happened.",
        "receipts-confirmed" => "A majority of the replicas has the log entry that each receipt names.",
        "linearizable" => "One order of the reads and writes of each tested SKU explains all responses.",
        "stock-conserved" => "The sums of every SKU are consistent, and no adjustment happened twice.",
        "money-conserved" => {
            "Each order's account adds up, and it keeps the price of the goods that its customer keeps."
        }
        "one-charge-per-order" => "The card gateway has one authorization for each payment, and the shop's sums.",
        "every-saga-ended" => "No order, payment or reservation is unfinished or needs attention.",
        "idempotent-replies-identical" => "Each repeated request got the same response as the first one.",
        "responses-valid" => "Every response was possible: no stock was oversold, and no valid order was refused.",
        "feed-complete" => "A consumer of the feed got every change once, and in order.",
        "tasks-completed-once" => "Each acknowledged task exists once, and was completed once.",
        "workflows-completed-once" => "Each acknowledged workflow has succeeded, and none of its steps was lost.",
        "documents-written-once" => "Each document has the value and the version of its last acknowledged write.",
        "every-replica-serves" => "Each node shows the same final state when it owns its shards.",
        _ => return None,
    })
}
