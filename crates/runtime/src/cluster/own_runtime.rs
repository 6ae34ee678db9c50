//! [`OwnRuntime`]: the threads of a node with a network, which an app's Tokio tasks cannot block.
//!
//! Nothing can take the work from a thread that the app blocks unseen, so the node needs a runtime of its own. A
//! request from the app to an entity then crosses between the runtimes twice. The program `quorate` has no code that
//! blocks, so it uses one runtime. So do nodes without a network: they have no link to lose, and tests may control
//! their time.

use crate::node::Node;
use futures::future::BoxFuture;
use quorate_net::__private::supervision;
use std::{io, sync::Arc, thread, time::Duration};
use tokio::runtime::{self, Handle, Runtime};

/// A thread that is still blocked delays the end of the runtime by this time.
const END_MAX: Duration = Duration::from_secs(2);

type Started = Result<Arc<Node>, String>;

/// Ends the node's tasks when it is dropped, which frees its ports and its directory.
pub(super) struct OwnRuntime(Option<Runtime>);

impl OwnRuntime {
    pub fn start() -> io::Result<Self> {
        Ok(Self(Some(multi_threaded().thread_name("quorate-node").build()?)))
    }

    pub fn handle(&self) -> Handle {
        self.0.as_ref().expect("it ends only when it is dropped").handle().clone()
    }

    /// Starts a node, and keeps the runtime until that node has stopped, or until the caller's runtime ends.
    pub async fn run_node(mut self, start: BoxFuture<'static, Started>) -> Started {
        let ended = supervision::spawn_on(&self.handle(), start).await;
        let node = ended.ok().flatten().ok_or("the start of the node has panicked")??;
        let running = node.clone();
        supervision::spawn(async move {
            running.until_stopped().await;
            if let Some(runtime) = self.0.take() {
                runtime.shutdown_background();
            }
        });
        Ok(node)
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        let Some(runtime) = self.0.take() else { return };
        // Tokio refuses to wait for a runtime inside of another one.
        _ = thread::spawn(move || runtime.shutdown_timeout(END_MAX)).join();
    }
}

/// The settings of a runtime that runs a node.
pub fn multi_threaded() -> runtime::Builder {
    // With one worker, every decision would have to hand the worker's tasks to another thread.
    let is_single_core = thread::available_parallelism().is_ok_and(|cores| cores.get() == 1);
    let mut builder = runtime::Builder::new_multi_thread();
    if is_single_core && std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(2);
    }
    // Idle threads take turns, so with tokio's 10 s, a few hand-offs per second would keep dozens of them alive.
    builder.thread_keep_alive(Duration::from_millis(250)).enable_all();
    builder
}
