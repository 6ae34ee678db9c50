//! Collects the writes whose final answer said that nothing happened, and looks them up after the run.
//!
//! ```text
//! Writers, which never retry ──────┐
//! the history ─────────────────────┼─▶ paths ─▶ GET each ─▶ check::refused
//! the file of the user's commands ─┘
//! ```
//!
//! Each path names a resource that only its write would have created.

use crate::{
    check::refused::{INVARIANT, Lookup, judge},
    history::Request,
    load::transport::{Error, Http, Node},
    verdict::Verdict,
};
use futures::future::join_all;
use serde_json::json;
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read as _},
    path::Path,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The environment variable with the path of the file, to which the user's commands append one path per line.
pub const FILE_VARIABLE: &str = "CHAOS_REFUSED_FILE";

const FILE_BYTES_MAX: u64 = 4 << 20;
/// A writer ends after this many refusals. It bounds the final reads.
const REFUSALS_MAX: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(250);
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Number of paths that are looked up at the same time.
const READERS: usize = 8;

/// One client for each node. Each sends every write only once, because a retry would hide the effect of a refused one.
pub struct Writers {
    stop: CancellationToken,
    running: JoinSet<Vec<String>>,
}

impl Writers {
    /// # Errors
    /// A URL is invalid.
    pub fn start(urls: &[String]) -> Result<Self, Error> {
        let stop = CancellationToken::new();
        let mut running = JoinSet::new();
        for (number, node) in Node::connect_all(&Http, urls)?.into_iter().enumerate() {
            running.spawn(write_documents(number, node, stop.clone()));
        }
        Ok(Self { stop, running })
    }

    /// Stops the clients, and returns the paths of the refused writes.
    pub async fn finish(self) -> Vec<String> {
        self.stop.cancel();
        self.running.join_all().await.concat()
    }
}

/// Looks up `paths` and those in `file`. Returns `None` if there are none. Failed reads are repeated for `within`.
pub async fn check(paths: Vec<String>, file: &Path, urls: &[String], within: Duration) -> Option<Verdict> {
    let listed = match read_file(file) {
        Ok(listed) => listed,
        Err(error) => return Some(Verdict::skipped(INVARIANT, format!("{FILE_VARIABLE} cannot be read: {error}"))),
    };
    let listed = listed.lines().map(str::trim).filter(|line| !line.is_empty());
    let paths: BTreeSet<&str> = paths.iter().map(String::as_str).chain(listed).collect();
    if paths.is_empty() {
        return None;
    }
    let paths = Vec::from_iter(paths);
    let deadline = Instant::now() + within;
    let readers = paths.chunks(paths.len().div_ceil(READERS)).map(|paths| look_up_all(paths, urls, deadline));
    Some(judge(&join_all(readers).await.concat()))
}

async fn write_documents(writer: usize, node: Node, stop: CancellationToken) -> Vec<String> {
    let mut refused = Vec::new();
    for number in 0_u64.. {
        let path = format!("/v1/documents/chaos-once/{writer}-{number}");
        // A new document fails this condition, so that a run without faults has a refusal to check, too.
        let if_match = refused.is_empty().then_some(1);
        let request = Request { if_match, ..Request::put(&path, &json!({})) };
        let answer = node.send(&request, ANSWER_MAX).await;
        if answer.is_ok_and(|answer| matches!(answer.status, 400..500 | 503 | 507)) {
            refused.push(path);
        }
        if refused.len() == REFUSALS_MAX || stop.run_until_cancelled(tokio::time::sleep(PAUSE)).await.is_none() {
            break;
        }
    }
    refused
}

/// A missing file is empty.
fn read_file(path: &Path) -> io::Result<String> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(String::new()),
        file => file?,
    };
    if file.metadata()?.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("it is larger than {} MiB", FILE_BYTES_MAX >> 20)));
    }
    let mut text = String::new();
    file.take(FILE_BYTES_MAX).read_to_string(&mut text)?;
    Ok(text)
}

/// Ends at the first failure after the deadline, because each further one could take a whole timeout.
async fn look_up_all<'a>(paths: &[&'a str], urls: &[String], deadline: Instant) -> Vec<(&'a str, Lookup)> {
    let nodes = Node::connect_all(&Http, urls).unwrap_or_default();
    let mut lookups = Vec::new();
    for path in paths {
        let lookup = look_up(path, &nodes, deadline).await;
        let gives_up = matches!(lookup, Lookup::Failed(_)) && Instant::now() >= deadline;
        lookups.push((*path, lookup));
        if gives_up {
            break;
        }
    }
    lookups
}

async fn look_up(path: &str, nodes: &[Node], deadline: Instant) -> Lookup {
    if !path.starts_with('/') {
        return Lookup::Failed("write a path such as /v1/documents/notes/1".into());
    }
    let request = Request::get(path);
    for node in nodes.iter().cycle() {
        let why = match node.send(&request, ANSWER_MAX).await {
            Ok(answer) if answer.is_success() => return Lookup::Exists,
            // A mistyped route must not pass for a missing resource.
            Ok(answer) if answer.status == 404 && answer.json()["code"] != "route-not-found" => return Lookup::Missing,
            Ok(answer) if matches!(answer.status, 429 | 500..) => answer.text().into_owned(),
            Ok(answer) => return Lookup::Failed(answer.text().into_owned()),
            Err(error @ Error::BadRequest(_)) => return Lookup::Failed(error.to_string()),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= deadline {
            return Lookup::Failed(why);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Lookup::Failed("no node has a valid address".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn missing_file_has_no_verdict_and_a_bad_one_is_undecided() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("refused");
        let verdict = || check(Vec::new(), &path, &[], Duration::ZERO);
        assert_eq!(verdict().await, None);
        std::fs::write(&path, "\nnotes/1\n").expect("written");
        assert!(verdict().await.and_then(|verdict| verdict.skipped).is_some_and(|why| why.contains("write a path")));
        File::create(&path).and_then(|file| file.set_len(FILE_BYTES_MAX + 1)).expect("written");
        assert!(verdict().await.and_then(|verdict| verdict.skipped).is_some_and(|why| why.ends_with("than 4 MiB")));
    }
}
