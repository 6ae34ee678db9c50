//! On full disks, nodes stay up, refuse writes, serve reads and can restart. They recover automatically when space is
//! free. The test uses small real file systems in a separate mount namespace.

use crate::{
    harness::{Cluster, Node, PATIENCE, run, shared_turn, wait_until},
    programs::{MOUNT, NSENTER, UNSHARE},
};
use serde_json::json;
use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
};

/// Large enough for a node, its reserve and some writes.
const DISK_BYTES: &str = "80m";
const SMALL: &[&str] =
    &["--set", "storage.segment_bytes=1MiB", "--set", "storage.reserve_bytes=16MiB", "--set", "cluster.shards=4"];

/// One disk per node's data directory. The disks exist as long as the process that holds their namespace.
struct Disks {
    holder: Child,
    /// The command prefix that enters the mount namespace.
    entrance: Vec<String>,
}

impl Disks {
    fn mount(cluster: &mut Cluster) -> Self {
        const SCRIPT: &str = r#"for dir; do mkdir -p "$dir" && mount -t tmpfs -o "size=$0" tmpfs "$dir" || exit 1; done
            echo mounted && exec cat"#;
        MOUNT.require();
        NSENTER.require();
        let is_root = rustix::process::geteuid().is_root();
        let (user, enter): (&[&str], &[&str]) =
            if is_root { (&[], &[]) } else { (&["--map-root-user"], &["--user", "--preserve-credentials"]) };
        let mut holder = UNSHARE
            .command()
            .args(user)
            .args(["--mount", "sh", "-c", SCRIPT, DISK_BYTES])
            .args(cluster.nodes().iter().map(|node| node.data_dir()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare runs");
        let mut said = String::new();
        BufReader::new(holder.stdout.take().expect("its output")).read_line(&mut said).expect("a line");
        if said.trim() != "mounted" {
            holder.wait().expect("it has ended");
            panic!("this test mounts small disks: run it as root, or allow unprivileged user namespaces");
        }
        let target = holder.id().to_string();
        let entrance = [&["nsenter", "--mount", "--target", &target], enter].concat();
        let entrance: Vec<String> = entrance.into_iter().map(str::to_owned).collect();
        cluster.start_through(&entrance);
        Self { holder, entrance }
    }

    fn run(&self, command: &str, node: &Node) {
        let [program, arguments @ ..] = &self.entrance[..] else { unreachable!("it is nsenter") };
        let mut shell = Command::new(program);
        shell.args(arguments).args(["sh", "-c", command]).arg(node.data_dir()).stderr(Stdio::null());
        assert!(shell.status().expect("a shell").success(), "{command}");
    }

    /// Takes the space that is free now. Writing until the disk is full could also take the node's reserve, if the
    /// node gave it up meanwhile.
    fn fill(&self, node: &Node) {
        // `head` fails if the node has taken some of that space first.
        const SCRIPT: &str = r#"head -c $(df -B1 --output=avail "$0" | tail -1) /dev/zero > "$0/fill"
            test -s "$0/fill""#;
        self.run(SCRIPT, node);
    }

    fn free(&self, node: &Node) {
        self.run(r#"rm "$0/fill""#, node);
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        // Nodes that still run keep their disks until they exit.
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

/// Sets stock levels through each node in turn until `stop` is set. Returns the acknowledged levels.
async fn write_on(cluster: &Cluster, stop: &AtomicBool) -> BTreeMap<String, u64> {
    let mut acknowledged = BTreeMap::new();
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let sku = format!("sku-{}", number % 16);
        match write(&cluster.nodes()[number as usize % 3], &sku, number).await {
            200 => _ = acknowledged.insert(sku, number),
            // The write may still take effect.
            504 => _ = acknowledged.remove(&sku),
            503 | 507 => {}
            other => panic!("{sku} was answered {other}"),
        }
    }
    acknowledged
}

async fn write(node: &Node, sku: &str, on_hand: u64) -> u16 {
    node.put(&format!("/v1/inventory/{sku}"), &json!({"on_hand": on_hand})).await.status
}

async fn is_read_only(node: &Node) -> bool {
    node.http_get("/metrics").await.text().contains("\nquorate_disk_read_only 1")
}

async fn assert_has(node: &Node, expected: &BTreeMap<String, u64>) {
    for (sku, on_hand) in expected {
        let path = format!("/v1/inventory/{sku}");
        let read = || async { node.http_get(&path).await.status == 200 };
        wait_until(&format!("{} reads {sku}", node.name), PATIENCE, read).await;
        assert_eq!(node.http_get(&path).await.json()["on_hand"], *on_hand, "{sku} at {}", node.name);
    }
}

#[tokio::test]
async fn full_disks_refuse_writes_and_serve_reads_until_there_is_space() {
    let _turn = shared_turn().await;
    let mut cluster = Cluster::plan(3, SMALL);
    let disks = Disks::mount(&mut cluster);
    cluster.nodes().iter().for_each(Node::restart);
    cluster.wait_ready("on small disks").await;
    let [first, others @ ..] = cluster.nodes() else { unreachable!("there are three") };

    let stop = AtomicBool::new(false);
    let fill_all = async {
        let last_written = || async { first.http_get("/v1/inventory/sku-15").await.status == 200 };
        wait_until("every SKU is written", PATIENCE, last_written).await;
        disks.fill(first);
        wait_until("one node is read-only", PATIENCE, || is_read_only(first)).await;
        let is_named = || async {
            let output = run(&["status", "--url", &first.url]).await;
            output.status.code() == Some(1)
                && String::from_utf8_lossy(&output.stderr).contains("the disk of this node is full")
        };
        wait_until("quorate status fails and names the full disk", PATIENCE, is_named).await;
        let served = || async { write(first, "alone", 1).await == 200 };
        wait_until("the two others take writes", PATIENCE, served).await;
        others.iter().for_each(|node| disks.fill(node));
        let refused = || async { write(first, "refused", 1).await == 507 };
        wait_until("writes are refused", PATIENCE, refused).await;
        for node in others {
            wait_until("all are read-only", PATIENCE, || is_read_only(node)).await;
        }
        stop.store(true, Ordering::Relaxed);
    };
    let (acknowledged, ()) = tokio::join!(write_on(&cluster, &stop), fill_all);
    assert!(acknowledged.len() > 8, "{acknowledged:?}");
    assert_has(first, &acknowledged).await;

    // Reads also work after a failover, and on a node that starts on a full disk.
    first.kill9();
    assert_has(&others[0], &acknowledged).await;
    first.restart();
    first.wait_ready("on a full disk").await;
    assert_has(first, &acknowledged).await;
    assert_eq!(write(first, "refused", 2).await, 507);

    cluster.nodes().iter().for_each(|node| disks.free(node));
    for node in cluster.nodes() {
        let taken = || async { !is_read_only(node).await && write(node, "again", 1).await == 200 };
        wait_until("writes are taken again", PATIENCE, taken).await;
        assert_has(node, &acknowledged).await;
    }
}
