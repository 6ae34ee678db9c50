//! `POST /v1/runs/commit`.

use super::{not_found, refuse_conditions, rejected, require_runs, unexpected_reply};
use crate::{
    api::{forwarded, scopes::require_run},
    dispatcher::{
        runs as owner,
        runs::{Committed, Refusal, Request},
    },
    json::JsonText,
    queues::{Queue, Settings},
    runs::{
        commit::{Commit, NewChild, Op},
        id,
        journal::Cancellation,
        limits::{COMMIT_BYTES_MAX, COMMITS_MAX},
        messages::journal_full,
        request::commits::{CommitRuns, RunCommit},
        state::Status,
        view::leased::EntryView,
    },
};
use axum::response::Response;
use futures::future::join_all;
use quorate_http::{
    __private::{Area, Rights},
    Api, Routes,
    change::Change,
    problem::{Code, Problem},
    reply, routes,
    time::rfc3339,
};
use quorate_runtime::{__private::Feature, cluster::Consistency};
use serde::Serialize;
use std::collections::HashMap;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![commit]
}

/// The answers to commits, in the order of the request.
#[derive(Serialize, ToSchema)]
struct CommitResults {
    results: Vec<CommitResult>,
}

#[derive(Serialize, ToSchema)]
#[serde(untagged)]
enum CommitResult {
    Recorded(RecordedCommit),
    Refused(RefusedCommit),
}

#[derive(Serialize, ToSchema)]
struct RecordedCommit {
    id: String,
    #[schema(inline)]
    status: Status,
    /// Send it with the next commit.
    seen: u64,
    /// The entries that the server has changed after the commit's `seen`, the oldest change first.
    #[schema(value_type = Vec<EntryView>)]
    news: Vec<JsonText>,
    /// True if the next commit gets more news.
    has_more: bool,
    cancel_requested: bool,
    /// True until an entry has met the cancellation.
    cancel_pending: bool,
    /// `null` if the commit has ended the lease.
    #[schema(format = DateTime)]
    lease_until: Option<String>,
}

/// Nothing was recorded, unless the code is `outcome-unknown`.
#[derive(Serialize, ToSchema)]
struct RefusedCommit {
    id: String,
    /// As in a problem.
    code: &'static str,
    detail: String,
}

/// Commits of one kind that go to its owner together.
struct Group {
    kind: String,
    /// The places of the commits in the request.
    places: Vec<usize>,
    commits: Vec<(String, Commit)>,
    bytes: usize,
}

/// Record the steps of workflows and the turns of actors.
///
/// Each commit is one decision, and is answered by itself. It extends its lease. The last commit of a lease may be
/// repeated, so this route needs no idempotency key. The status is 403 if the token's scopes allow none of the commits.
///
/// A request may have only one commit for each run. If a commit that keeps its lease is repeated, the result omits the
/// journal changes after the first result. After a commit that ends its lease, `status` can be `running`, because
/// another worker may have the run by then. The header `x-forwarded-to-owner` describes only the kind of the first
/// commit.
#[utoipa::path(
    post, operation_id = "commit_runs", path = "/v1/runs/commit", tag = "workers",
    request_body = CommitRuns,
    responses((status = 200, description = "An answer for each commit", body = CommitResults, headers(("x-forwarded-to-owner" = String)))),
)]
async fn commit(rights: Rights, change: Change<CommitRuns>) -> Result<Response, Problem> {
    refuse_conditions(&change.conditions)?;
    let Change { api, value: CommitRuns { commits }, .. } = change;
    if !(1..=COMMITS_MAX).contains(&commits.len()) {
        return Err(Problem::field(Code::ValidationFailed, "commits", format!("must have 1 to {COMMITS_MAX} commits")));
    }
    require_runs(&api)?;
    let ids: Vec<String> = commits.iter().map(|commit| commit.id.clone()).collect();
    let (mut answers, mut groups, mut queues) = (Vec::with_capacity(ids.len()), Vec::<Group>::new(), HashMap::new());
    for (place, commit) in commits.into_iter().enumerate() {
        match prepare(&api, &rights, commit, &mut queues).await {
            Ok((kind, commit, bytes)) => add_to_group(&mut groups, kind, place, (ids[place].clone(), commit), bytes),
            Err(problem) => answers.push((place, Err(problem))),
        }
    }
    let is_forbidden =
        |answer: &Result<_, Problem>| answer.as_ref().is_err_and(|problem| problem.code == Code::Forbidden);
    if groups.is_empty()
        && answers.iter().all(|(_, answer)| is_forbidden(answer))
        && let Some((_, Err(refusal))) = answers.first()
    {
        return Err(refusal.clone());
    }
    let first_kind = groups.first().map(|group| group.kind.clone());
    let sends: Vec<_> = groups.into_iter().map(|group| send(&api, group)).collect();
    answers.extend(join_all(sends).await.into_iter().flatten());
    answers.sort_unstable_by_key(|(place, _)| *place);
    let results = ids.into_iter().zip(answers).map(|(id, (_, answer))| result(id, answer));
    let mut response = reply::json(&CommitResults { results: results.collect() });
    if let Some(kind) = first_kind {
        forwarded::mark(&api, &kind, &mut response).await;
    }
    Ok(response)
}

/// Checks a commit, and gives its tasks the rules of their queues. Returns its kind and its size, too.
async fn prepare(
    api: &Api,
    rights: &Rights,
    commit: RunCommit,
    queues: &mut HashMap<String, Settings>,
) -> Result<(String, Commit, usize), Problem> {
    let kind = id::parse(&commit.id).ok_or_else(|| not_found(&commit.id))?.1.to_owned();
    require_run(rights, &commit.id)?;
    let (mut commit, bytes) = commit.checked(api.cluster.now_ms())?;
    commit.ops.iter().try_for_each(|op| require_target(rights, op))?;
    let tasks: Vec<_> = commit.child_tasks().collect();
    for task in tasks {
        if !queues.contains_key(&task.queue) {
            let found = api.cluster.entity::<Queue>(task.queue.as_str()).state(Consistency::Linearizable).await?;
            queues.insert(task.queue.clone(), found.state);
        }
        task.policy = queues[&task.queue].policy(task.policy.retry);
    }
    if api.cluster.supports(Feature::ChildLists) {
        commit.link_child_tasks();
    }
    Ok((kind, commit, bytes))
}

/// Refuses an op that reaches a queue or a kind outside the token's scopes.
fn require_target(rights: &Rights, op: &Op) -> Result<(), Problem> {
    match op {
        Op::Child { child: NewChild::Task(task) | NewChild::LinkedTask(task), .. } => {
            rights.require(Area::Queues, &task.queue)
        }
        Op::Child { child: NewChild::Workflow { kind, .. }, .. } => rights.require(Area::Workflows, kind),
        Op::Send { to, .. } => require_run(rights, to),
        Op::Step { .. }
        | Op::Wait { .. }
        | Op::Cancelled { .. }
        | Op::CancelChild { .. }
        | Op::Progress(_)
        | Op::Turn { .. }
        | Op::SetTimer { .. }
        | Op::RemoveTimer { .. }
        | Op::Emit { .. }
        | Op::Reply { .. }
        | Op::Carry(_) => Ok(()),
    }
}

fn add_to_group(groups: &mut Vec<Group>, kind: String, place: usize, commit: (String, Commit), bytes: usize) {
    let bytes = bytes + commit.0.len();
    match groups.iter_mut().rfind(|group| group.kind == kind && group.bytes + bytes <= COMMIT_BYTES_MAX) {
        Some(group) => {
            group.places.push(place);
            group.commits.push(commit);
            group.bytes += bytes;
        }
        None => groups.push(Group { kind, places: vec![place], commits: vec![commit], bytes }),
    }
}

/// Returns an answer for each place of the group.
async fn send(api: &Api, group: Group) -> Vec<(usize, Result<Committed, Problem>)> {
    let Group { kind, places, commits, .. } = group;
    let ids: Vec<String> = commits.iter().map(|(id, _)| id.clone()).collect();
    let problem =
        match owner::ask_owner(&api.cluster, &kind, &Request::Commit(commits), api.options.write_timeout).await {
            Ok(owner::Reply::Committed(answers)) if answers.len() == places.len() => {
                let answers = answers.into_iter().zip(ids).map(|(answer, id)| answer.map_err(|why| refused(&id, why)));
                return places.into_iter().zip(answers).collect();
            }
            Ok(_) => unexpected_reply(),
            Err(refused) => refused.into(),
        };
    places.into_iter().map(|place| (place, Err(problem.clone()))).collect()
}

fn refused(id: &str, refusal: Refusal) -> Problem {
    match refusal {
        Refusal::Rejected(rejection) => rejected(id, &rejection),
        Refusal::JournalFull => Problem::new(Code::JournalFull, journal_full()),
        Refusal::Unavailable(unavailable) => unavailable.into(),
    }
}

fn result(id: String, answer: Result<Committed, Problem>) -> CommitResult {
    match answer {
        Ok(Committed { status, lease_until_ms, seen, news, has_more, cancellation }) => {
            CommitResult::Recorded(RecordedCommit {
                id,
                status,
                seen,
                news,
                has_more,
                cancel_requested: cancellation != Cancellation::None,
                cancel_pending: cancellation == Cancellation::Pending,
                lease_until: lease_until_ms.map(rfc3339),
            })
        }
        Err(problem) => {
            CommitResult::Refused(RefusedCommit { id, code: problem.code.as_str(), detail: problem.detail })
        }
    }
}
