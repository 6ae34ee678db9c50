//! The fault `overload` of `quorate chaos` causes refusals, and the cluster keeps its guarantees.

use crate::{
    chaos::{report, run_plan, verdict},
    harness::shared_turn,
};

/// With this delay, one shard commits fewer documents than the flood offers, however fast the machine is.
const PLAN: &str = r#"
duration = "8s"
seed = 3
shards = 1

[[fault]]
at = "1s"
lasts = "6s"
kind = "delay"
delay = "20ms"

[[overload]]
at = "2s"
lasts = "4s"
node = 1
"#;

#[tokio::test]
async fn flood_is_partly_refused_and_refused_requests_change_nothing() {
    let _turn = shared_turn().await;
    let dir = tempfile::tempdir().expect("a directory");
    let (code, said) = run_plan(PLAN, &["--network", "proxy"], dir.path()).await;
    assert_eq!(code, Some(0), "{said}");
    let report = report(dir.path());
    let name = report["faults"][1]["name"].as_str().expect("two faults");
    let counts = name.strip_prefix("overload n1: ").expect(name);
    let count = |outcome: &str| {
        let number = counts.split(", ").find_map(|part| part.strip_suffix(outcome));
        number.and_then(|number| number.trim().parse::<u64>().ok()).expect(name)
    };
    assert!(count("served") > 0 && count("refused") > 0, "{said}");
    assert_eq!(verdict(&report, "overload-responses-true")["checked"], count("served") + count("refused"), "{said}");
}
