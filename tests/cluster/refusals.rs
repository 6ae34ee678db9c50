//! A node asks for a retry only if the request can succeed later.

use crate::harness::{Cluster, run, shared_turn};

#[tokio::test]
async fn a_restore_fits_into_little_memory_for_bodies() {
    let _turn = shared_turn().await;
    let settings = ["--set", "http.body_memory_max=4MiB", "--set", "cluster.shards=1"];
    let (source, target) = tokio::join!(Cluster::start_with(1, &settings), Cluster::start_with(1, &settings));
    let file = source.dir().join("all.backup").display().to_string();
    for (command, cluster) in [("backup", &source), ("restore", &target)] {
        let output = run(&[command, &file, "--url", &cluster.node(0).url]).await;
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
