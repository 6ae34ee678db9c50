//! Starts workflows, and runs them as their worker. The key and the input of a workflow are its name.
//!
//! Each lease commits one new value: as the next step, or at the end of the result. The result begins with the values
//! that the last lease finds in the journal. So it must have each acknowledged value in its place.

use super::client::{Client, RETRY_PAUSE, text};
use crate::{check::work::Item, history::Request};
use serde_json::{Value, json};

const STEPS: usize = 2;

/// Takes one workflow to its end. It then repeats the first request, which must not start the workflow again.
pub async fn run_one(client: &mut Client, item: &str) -> Result<(), String> {
    let path = path_of(client, item);
    let start = client.put(&path, &json!({"input": item}));
    client.write(&start, &[201]).await?;
    client.expected.add(item, "/status", json!("succeeded"));
    client.expected.add(item, "/entries", json!(STEPS));
    work_until_ended(client, &path).await?;
    client.write(&start, &[201]).await.map(drop)
}

pub async fn read_all(client: &mut Client) -> Result<Vec<Item>, String> {
    let list_path = format!("/v1/workflows?kind={}&limit=100", client.name);
    let mut items = client.read_list(&list_path, "key").await?;
    // The list has no results.
    for item in &mut items {
        let path = path_of(client, &item.name);
        item.state = client.read(&path).await?;
    }
    Ok(items)
}

async fn work_until_ended(client: &mut Client, path: &str) -> Result<(), String> {
    loop {
        let body = json!({"kind": client.name});
        let response = client.lease("/v1/runs/lease", body).await?;
        if let Some(leased) = response["runs"].get(0) {
            advance(client, leased).await?;
        }
        let workflow = client.read(path).await?;
        match text(&workflow["status"]) {
            "succeeded" | "failed" | "cancelled" => return Ok(()),
            // A long fault can let ten leases in a row expire.
            "blocked" => {
                let resume = client.post(&format!("{path}/resume"), &json!({}));
                client.write(&resume, &[200, 409]).await?;
            }
            _ => {}
        }
    }
}

/// Records the next step and releases the workflow, or ends the workflow after its last step.
async fn advance(client: &mut Client, leased: &Value) -> Result<(), String> {
    let mut values = journal_values(leased);
    let position = values.len();
    let value = Value::from(client.unique());
    let token = &leased["lease_token"];
    let mut body = json!({"id": leased["id"], "lease_token": token, "seen": leased["seen"], "number": 1});
    if position < STEPS {
        let name = format!("step-{position}");
        body["ops"] = json!([{"op": "step", "name": name, "value": value}]);
        body["then"] = json!({"release": {}});
    } else {
        values.push(value.clone());
        body["then"] = json!({"succeed": values});
    }
    if commit(client, &body).await? {
        client.expected.add(text(&leased["input"]), &format!("/result/{position}"), value);
    }
    Ok(())
}

/// Returns `false` if the lease is lost. An earlier attempt of the commit may have taken effect even then.
async fn commit(client: &mut Client, body: &Value) -> Result<bool, String> {
    // The cluster recognises a repeated commit by its number.
    let request = Request { key: None, ..client.post("/v1/runs/commit", &json!({"commits": [body]})) };
    loop {
        let response = client.write(&request, &[200]).await?.json();
        match text(&response["results"][0]["code"]) {
            "" => return Ok(true),
            "lease-lost" => return Ok(false),
            "not-found" | "conflict" | "validation-failed" => return Err(client.last_attempt.clone()),
            _ => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}

fn journal_values(leased: &Value) -> Vec<Value> {
    leased["journal"].as_array().into_iter().flatten().map(|entry| entry["value"].clone()).collect()
}

fn path_of(client: &Client, item: &str) -> String {
    format!("/v1/workflows/{}/{item}", client.name)
}
