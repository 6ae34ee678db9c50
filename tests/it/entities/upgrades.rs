//! Rolling upgrades of an app.

use super::nodes::{Nodes, until};
use axum::{body::Body, http::Request};
use quorate::{
    Builder, Cluster, Context, Decision, Entity,
    cluster::{AskError, Unavailable},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Debug;
use tower::ServiceExt;

/// The first build of a number.
struct Old;

#[derive(Clone, Serialize, Deserialize)]
enum OldStep {
    Add,
}

impl Entity for Old {
    const TYPE: &'static str = "number";
    type State = u64;
    type Command = OldStep;
    type Event = OldStep;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, step: OldStep, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![step], ())
    }

    fn evolve(number: &mut u64, OldStep::Add: &OldStep) {
        *number += 1;
    }
}

/// A later build of a number, or a new type.
struct New<const COMMANDS: u16 = 1, const IS_NUMBER: bool = true>;

#[derive(Clone, Serialize, Deserialize)]
enum Step {
    Add,
    Double,
}

impl<const COMMANDS: u16, const IS_NUMBER: bool> Entity for New<COMMANDS, IS_NUMBER> {
    const TYPE: &'static str = if IS_NUMBER { "number" } else { "other_number" };
    const COMMAND_VERSION: u16 = COMMANDS;
    const STATE_VERSION: u16 = 2;
    type State = u64;
    type Command = Step;
    type Event = Step;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, step: Step, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![step], ())
    }

    fn evolve(number: &mut u64, step: &Step) {
        match step {
            Step::Add => *number += 1,
            Step::Double => *number *= 2,
        }
    }
}

type NewType = New<1, false>;

fn old(builder: Builder) -> Builder {
    builder.entity::<Old>()
}

fn new(builder: Builder) -> Builder {
    builder.entity::<New>().entity::<NewType>()
}

#[track_caller]
fn assert_too_old<T: Debug>(answer: Result<T, AskError<String>>) {
    let is_too_old = |why: &Unavailable| why.is_owner_too_old() && why.is_retryable();
    assert!(matches!(&answer, Err(AskError::Unavailable(why)) if is_too_old(why)), "{answer:?}");
}

/// The versions of the app in `GET /admin/v1/members`, by the names of the members.
async fn listed_versions(cluster: &Cluster) -> Value {
    let request = Request::get("/admin/v1/members").body(Body::empty()).expect("a request");
    let response = crate::http::router(cluster.clone()).oneshot(request).await.expect("a response");
    let body = axum::body::to_bytes(response.into_body(), 1 << 20).await.expect("a body");
    let members: Value = serde_json::from_slice(&body).expect("JSON");
    let members = members["data"].as_array().expect("a list").iter();
    members.map(|member| (member["name"].as_str().expect("a name"), member["app_version"].clone())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_of_members_follows_a_rollout() {
    let mut nodes = Nodes::start(3, |builder| builder.app_version("1")).await;
    let before = json!({"node-1": "1", "node-2": "1", "node-3": "1"});
    until("all to show version 1", async || listed_versions(nodes.node(0)).await == before).await;
    nodes.restart(1, |builder| builder.app_version("2")).await;
    nodes.restart(2, |builder| builder).await;
    let after = json!({"node-1": "1", "node-2": "2", "node-3": null});
    for node in 0..3 {
        until("the new versions to be shown", async || listed_versions(nodes.node(node)).await == after).await;
    }
    nodes.shutdown().await;
}

#[tokio::test]
async fn long_app_version_is_listed_whole() {
    let version = "1".repeat(1000);
    let cluster = Cluster::in_memory(1).app_version(&version).start().await.expect("it starts");
    assert_eq!(listed_versions(&cluster).await, json!({"node-1": version}));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_owner_refuses_new_commands_until_all_members_run_the_new_version() {
    let mut nodes = Nodes::start(3, |builder| old(builder).app_version("1")).await;
    until("all to run version 1", async || nodes.node(0).all_members_run("1")).await;
    nodes.node(0).entity::<Old>("a").ask(OldStep::Add).await.expect("it adds");
    let owner = nodes.owner().expect("an owner");
    let [first, second] = [(owner + 1) % 3, (owner + 2) % 3];
    let upgraded = |builder: Builder| new(builder).app_version("2");

    nodes.restart(first, upgraded).await;
    let name = nodes.node(first).name().to_owned();
    until("the new version to be seen", async || nodes.node(owner).app_versions()[&name].as_deref() == Some("2")).await;
    assert_eq!(nodes.node(owner).status().members_of_other_versions, [name]);
    assert!(!nodes.node(owner).all_members_run("1") && !nodes.node(first).all_members_run("2"));
    assert_too_old(nodes.node(first).entity::<New>("a").ask(Step::Double).await);
    assert_too_old(nodes.node(first).entity::<NewType>("a").ask(Step::Add).await);
    let unknown = nodes.node(second).entity::<NewType>("a").ask(Step::Add).await;
    assert!(matches!(unknown, Err(AskError::Unavailable(Unavailable::UnknownType { .. }))), "{unknown:?}");

    nodes.restart(second, |builder| builder.entity::<New<2>>()).await;
    assert_too_old(nodes.node(second).entity::<New<2>>("a").ask(Step::Add).await);

    nodes.restart(second, upgraded).await;
    nodes.restart(owner, upgraded).await;
    until("all to run version 2", async || (0..3).all(|node| nodes.node(node).all_members_run("2"))).await;
    let number = nodes.node(first).entity::<New>("a");
    until("the command to succeed", async || number.ask(Step::Double).await.is_ok()).await;
    nodes.shutdown().await;
}

#[tokio::test]
async fn owner_that_cannot_read_an_event_is_too_old_for_its_entity() {
    let mut nodes = Nodes::start(1, new).await;
    nodes.node(0).entity::<New>("a").ask(Step::Double).await.expect("it doubles");
    nodes.restart(0, old).await;
    for _ in 0..2 {
        assert_too_old(nodes.node(0).entity::<Old>("a").ask(OldStep::Add).await);
    }
    nodes.restart(0, new).await;
    nodes.node(0).entity::<New>("a").ask(Step::Add).await.expect("it adds");
    nodes.shutdown().await;
}
