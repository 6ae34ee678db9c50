//! Members that leave permanently and join again as new members.

use super::{Stage, Trouble, directory::empty};
use crate::{
    cluster::Node,
    local::{ASK_TIMEOUT, describe},
};
use serde_json::json;
use std::time::{Duration, Instant};

/// Pause between two leave requests.
const ASK_PAUSE: Duration = Duration::from_millis(200);

/// A member leaves under load, while other faults may be active. After a while it joins again with an empty
/// directory: with the same name, as a new member.
pub async fn leave(stage: &Stage<'_>, node: u16) -> Result<(), Trouble> {
    let leaver = stage.take(node).await;
    stage.begun();
    ask(stage, &leaver).await?;
    wait_ended(stage, &leaver).await?;
    stage.last().await;
    empty(&leaver)?;
    stage.healed();
    stage.bring_back(&leaver).await
}

/// A member that was asked to leave must end with exit code 0.
pub(super) async fn wait_ended(stage: &Stage<'_>, leaver: &Node) -> Result<(), Trouble> {
    let ended = leaver.ended_within(stage.recover_within).await;
    let status = ended.map_err(|still| Trouble::NotHealed(format!("{still}, although it was asked to leave")))?;
    if !status.success() {
        let how = describe(status);
        return Err(Trouble::Unexpected(format!("{} {how} instead of leaving: {}", leaver.name, leaver.last_words())));
    }
    Ok(())
}

/// Asks one node after the other until one gets a decision from the catalog. An answer may get lost, so the request
/// must be safe to repeat.
pub(super) async fn ask(stage: &Stage<'_>, leaver: &Node) -> Result<(), Trouble> {
    let (began, path) = (Instant::now(), format!("/admin/v1/members/{}/leave", leaver.name));
    let mut said = String::from("no answer");
    for asked in stage.cluster.nodes().iter().cycle() {
        if began.elapsed() > stage.recover_within {
            return Err(Trouble::NotHealed(format!("no node makes {} leave: {said}", leaver.name)));
        }
        match asked.client().with_timeout(ASK_TIMEOUT).post(&path, &json!({}), &[]).await {
            // 404: the member has already left, by a request whose answer got lost.
            Ok(answer) if matches!(answer.status, 202 | 404) => return Ok(()),
            Ok(answer) => said = answer.text().into_owned(),
            Err(error) => said = error.to_string(),
        }
        tokio::time::sleep(ASK_PAUSE).await;
    }
    Ok(())
}
