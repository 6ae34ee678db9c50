//! Chooses the node for a command from the addresses in `--url`.

use super::{Failure, args::Target, operator::failure};
use futures::{StreamExt, stream::FuturesOrdered};
use quorate_client::node::{Client, Error, Response};
use std::time::Duration;

/// Time for which a silent node delays the choice of another one.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

impl Target {
    pub fn urls(&self) -> Vec<&str> {
        let urls: Vec<&str> = self.url.split(',').map(str::trim).filter(|url| !url.is_empty()).collect();
        if urls.is_empty() { vec![&self.url] } else { urls }
    }
}

/// A client for the first node that serves, or else for the first one that answers.
pub(super) async fn client(target: &Target) -> Result<Client, Failure> {
    let urls = target.urls();
    let chosen = if urls.len() > 1 { choose(target, &urls).await? } else { None };
    target.credentials.client(chosen.unwrap_or(urls[0]), target.timeout)
}

async fn choose<'a>(target: &Target, urls: &[&'a str]) -> Result<Option<&'a str>, Failure> {
    let mut probes = FuturesOrdered::new();
    for &url in urls {
        let client = target.credentials.client(url, PROBE_TIMEOUT.min(target.timeout))?;
        probes.push_back(async move { (url, probe(&client).await) });
    }
    let mut answering = None;
    let mut slow = None;
    while let Some((url, answer)) = probes.next().await {
        match answer {
            Ok(response) if response.is_success() => return Ok(Some(url)),
            Ok(_) => answering = answering.or(Some(url)),
            Err(Error::TimedOut { .. }) => slow = slow.or(Some(url)),
            Err(_) => {}
        }
    }
    Ok(answering.or(slow))
}

/// `quorate ready`. Every address counts, or a rolling restart would go on because another node is ready.
pub(super) async fn ready(target: &Target) -> Result<(), Failure> {
    let urls = target.urls();
    for url in &urls {
        let client = target.credentials.client(url, target.timeout)?;
        let response = probe(&client).await.map_err(|error| failure(&error))?;
        match super::operator::accept(&client.url(), "/readyz", &response) {
            Err(Failure::Unavailable(why)) if urls.len() > 1 => {
                return Err(Failure::unavailable(format!("{url}: {why}")));
            }
            answer => answer?,
        };
    }
    Ok(())
}

async fn probe(client: &Client) -> Result<Response, Error> {
    client.get("/readyz?serving=true").await
}
