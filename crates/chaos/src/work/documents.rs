//! Creates documents, and replaces each on the condition of its version. The id of a document is its name.

use super::client::Client;
use crate::{check::work::Item, history::Request};
use serde_json::json;

/// Writes one document twice. It then repeats the first write, which must not undo the second one.
pub async fn run_one(client: &mut Client, item: &str) -> Result<(), String> {
    let path = format!("/v1/documents/{}/{item}", client.name);
    let create = client.put(&path, &json!({"value": "first"}));
    let created = write(client, &create, 201).await?;
    let document = json!({"value": client.unique()});
    let replace = Request { if_match: Some(created), ..client.put(&path, &document) };
    let replaced = write(client, &replace, 200).await?;
    client.expected.add(item, "/document", document);
    client.expected.add(item, "/version", json!(replaced));
    client.write(&create, &[201]).await.map(drop)
}

pub async fn read_all(client: &mut Client) -> Result<Vec<Item>, String> {
    let path = format!("/v1/documents/{}?limit=100", client.name);
    client.read_list(&path, "id").await
}

/// Returns the acknowledged version.
async fn write(client: &mut Client, request: &Request, status: u16) -> Result<u64, String> {
    let response = client.write(request, &[status]).await?;
    let tag = response.header("etag").unwrap_or_default();
    tag.trim_matches('"').parse::<u64>().map_err(|_| format!("{} gets the invalid ETag `{tag}`", request.path))
}
