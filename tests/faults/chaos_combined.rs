//! The combined faults of `quorate chaos` hit their phases, and the cluster keeps its guarantees.

use crate::{
    chaos::{node_script, report, run_plan, verdict},
    harness::shared_turn,
};

/// Runs one combination of all three faults, without a network namespace.
async fn hits_and_passes(kind: &str) {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    let plan = format!("duration = \"5s\"\nseed = 3\n[[combined]]\nkind = \"{kind}\"\nwith = [\"reset\", \"kill\"]\n");
    let (code, said) = run_plan(&plan, &["--network", "proxy"], dir.path()).await;
    assert_eq!(code, Some(0), "{said}");
    let report = report(dir.path());
    assert_eq!(verdict(&report, "faults-hit-their-phase")["checked"], 1);
    let last = report["faults"].as_array().and_then(|faults| faults.last()?["name"].as_str()).expect("a fault");
    assert!(last.starts_with(kind) && last.contains("hit its phase") && last.ends_with("kills: 1"), "{last}");
    for invariant in [
        "every-replica-serves",
        "no-replica-repaired",
        "tasks-completed-once",
        "workflows-completed-once",
        "documents-written-once",
    ] {
        assert!(verdict(&report, invariant)["checked"].as_u64() > Some(0), "{said}");
    }
}

#[tokio::test]
async fn cluster_survives_faults_during_an_installation() {
    hits_and_passes("during-install").await;
}

#[tokio::test]
async fn cluster_survives_faults_during_a_purge() {
    hits_and_passes("during-purge").await;
}

#[tokio::test]
async fn cluster_survives_faults_while_a_member_leaves() {
    hits_and_passes("during-leave").await;
}

#[tokio::test]
async fn cluster_survives_faults_while_a_member_joins() {
    hits_and_passes("during-join").await;
}

#[tokio::test]
async fn fault_that_never_hits_its_phase_fails_the_run() {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    // These nodes keep their whole log, so none needs a snapshot.
    let binary = node_script(dir.path(), "", "--set replication.entries_kept=1000000");
    let plan = "duration = \"5s\"\nseed = 3\nrecover_within = \"5s\"\n[[combined]]\nkind = \"during-install\"\n";
    let (code, said) = run_plan(plan, &["--binary", &binary], dir.path()).await;
    assert_eq!(code, Some(1), "{said}");
    assert!(said.lines().last().is_some_and(|line| line.starts_with("error: the run did not pass: ")), "{said}");
    let report = report(dir.path());
    let hit = verdict(&report, "faults-hit-their-phase");
    assert!(
        hit["checked"] == 0 && hit["skipped"].as_str().is_some_and(|why| why.contains("missed its phase")),
        "{hit}"
    );
    let faults = report["faults"].as_array().cloned().expect("faults");
    let has_missed = |name: &str| name.ends_with("missed its phase");
    assert!(faults.len() == 3 && faults.iter().all(|fault| fault["name"].as_str().is_some_and(has_missed)), "{said}");
}
