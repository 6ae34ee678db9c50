//! Passes the commits of workers to their runs, and adds the news to the answers.

use super::{Runs, history::fitting, render};
use crate::{
    json::JsonText,
    runs::{
        Run,
        commit::{Commit, Op, Then},
        journal::{Cancellation, Entry},
        limits::ANSWER_BYTES_MAX,
        messages::{Command, Rejection, Reply},
        state::{State, Status},
    },
};
use futures::future::join_all;
use quorate_runtime::cluster::{AskError, AskOptions, Unavailable};
use serde::{Deserialize, Serialize};

/// The answer to a recorded commit.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Committed {
    pub status: Status,
    pub lease_until_ms: Option<u64>,
    pub seen: u64,
    /// Entries, as JSON.
    pub news: Vec<JsonText>,
    pub has_more: bool,
    pub cancellation: Cancellation,
}

/// The reason why a commit was not recorded, or may not have been.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Refusal {
    Rejected(Rejection),
    JournalFull,
    Unavailable(Unavailable),
}

impl Runs {
    /// The answers are in the order of the commits.
    pub(super) async fn commit(
        &self,
        commits: Vec<(String, Commit)>,
    ) -> Result<Vec<Result<Committed, Refusal>>, Unavailable> {
        let cluster = self.commands.cluster()?;
        let (mut runs, mut commands) = (Vec::with_capacity(commits.len()), Vec::with_capacity(commits.len()));
        for (id, mut commit) in commits {
            if self.carries(&id, &commit)? {
                let carry = Box::pin(self.unread_signals(&id, commit.seen)).await?;
                commit.ops.push(carry);
            }
            // Afterwards, the run may have its next lease.
            if self.is_returned(&id, &commit)? {
                self.tracker.index.lock().refund(&self.shard, &id);
                self.tracker.notes_changed.notify_one();
            }
            runs.push((id, commit.seen, commit.number.is_some()));
            commands.push(Command::Commit(Box::new(commit)));
        }
        let mut asks = Vec::with_capacity(runs.len());
        for ((id, ..), command) in runs.iter().zip(commands) {
            asks.push(self.commands.ask(&cluster, id, command, AskOptions::default()));
        }
        let replies = join_all(asks).await;
        let (mut answers, mut room) = (Vec::with_capacity(runs.len()), ANSWER_BYTES_MAX);
        for ((id, seen, is_numbered), reply) in runs.into_iter().zip(replies) {
            let answer = match reply.map(|answer| answer.reply) {
                Ok(Reply::Committed { status, lease_until_ms, resolved, cancellation }) => {
                    let bare =
                        Committed { status, lease_until_ms, seen, news: Vec::new(), has_more: false, cancellation };
                    let goes_on = lease_until_ms.is_some() || status == Status::Queued;
                    match is_numbered && goes_on && resolved != seen {
                        true => self.with_news(&id, bare, resolved, &mut room).await.map_err(Refusal::Unavailable),
                        false => Ok(bare),
                    }
                }
                Ok(Reply::JournalFull) => Err(Refusal::JournalFull),
                Err(AskError::Rejected(rejection)) => Err(Refusal::Rejected(rejection)),
                Err(AskError::Unavailable(unavailable)) => Err(Refusal::Unavailable(unavailable)),
                _ => Err(Refusal::Unavailable(Unavailable::unexpected_reply())),
            };
            let outcome = if answer.is_ok() { "recorded" } else { "refused" };
            metrics::counter!("quorate_run_commits_total", "outcome" => outcome).increment(1);
            answers.push(answer);
        }
        Ok(answers)
    }

    /// True if the commit gives back a lease under which the worker has recorded nothing.
    fn is_returned(&self, id: &str, commit: &Commit) -> Result<bool, Unavailable> {
        if !commit.ops.is_empty() || !matches!(commit.then, Then::Release { .. }) {
            return Ok(false);
        }
        let is_unused =
            |state: &State| state.running().is_some_and(|held| held.lease.token == commit.token && held.commits == 0);
        Ok(self.shard.look::<Run, _>(id, is_unused)?.unwrap_or(false))
    }

    /// True if the commit may pass unread signals on to a new journal.
    fn carries(&self, id: &str, commit: &Commit) -> Result<bool, Unavailable> {
        let has_successor = |state: &State| state.workflow.as_ref().is_some_and(|flow| flow.successor.is_some());
        Ok(match commit.then {
            Then::Restart(_) => true,
            // The events of its ops would share the decision with the copies.
            Then::Succeed(_) | Then::Fail(_) | Then::Cancelled if commit.ops.is_empty() => {
                self.shard.look::<Run, _>(id, has_successor)?.unwrap_or(false)
            }
            _ => false,
        })
    }

    async fn unread_signals(&self, id: &str, seen: u64) -> Result<Op, Unavailable> {
        let wanted = |state: &State| Some(state.workflow.as_ref()?.signals_to_carry(seen));
        let sequences = self.shard.look::<Run, _>(id, wanted)?.flatten().unwrap_or_default();
        let mut values = self.history.values(id, sequences.clone()).await?.unwrap_or_default();
        Ok(Op::Carry(sequences.into_iter().filter_map(|at| Some((at, values.remove(&at)?))).collect()))
    }

    /// Adds as many news as fit into `room`. Those after the commit's decision, at which the count was `resolved`, wait
    /// for the next commit: the worker would put them before its own entries, and a replay would not.
    async fn with_news(
        &self,
        id: &str,
        answer: Committed,
        resolved: u64,
        room: &mut usize,
    ) -> Result<Committed, Unavailable> {
        let seen = answer.seen;
        let look = |state: &State| -> Option<Vec<Entry>> {
            Some(state.workflow.as_ref()?.news(seen).filter(|entry| entry.resolved <= resolved).cloned().collect())
        };
        let mut news = self.shard.look::<Run, _>(id, look)?.flatten().unwrap_or_default();
        news.sort_unstable_by_key(|entry| entry.resolved);
        let sent = fitting(&news, room);
        // Without its events, the run is gone, and the next commit says so.
        let Some(views) = self.history.entries(id, sent).await? else { return Ok(answer) };
        let has_more = sent.len() < news.len();
        let seen = if has_more { sent.last().map_or(seen, |entry| entry.resolved) } else { resolved };
        let news = views.iter().map(render).collect::<Result<_, _>>()?;
        Ok(Committed { seen, news, has_more, ..answer })
    }
}
