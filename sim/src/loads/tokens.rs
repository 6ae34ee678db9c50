//! Creates and revokes access tokens through any node. In the end, every node must know exactly those that are left.

use super::client::Client;
use crate::world::until;
use quorate_runtime::{
    __private::{StoredToken, TokenChange},
    cluster::{AskError, AskOptions, Idempotency},
};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

const KNOWN_WITHIN: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The number of tokens that were created. Those with an even number are revoked.
#[derive(Default)]
pub struct Tokens(AtomicU64);

impl Tokens {
    pub async fn run(&self, client: &Client) {
        while client.pause(5_000..=20_000).await {
            self.add(client).await;
        }
    }

    pub async fn check(&self, client: &Client) {
        self.add(client).await;
        let count = self.0.load(Ordering::Relaxed);
        let is_right = |machine: usize| {
            let Some(up) = client.world.node(machine) else { return true };
            let known = up.cluster.known_tokens();
            (0..count).all(|number| known.find(&number.to_string()).is_none() == number.is_multiple_of(2))
        };
        let agree = until(KNOWN_WITHIN, || client.world.members().into_iter().all(is_right)).await;
        client.expect(agree, || format!("a node lacks one of {count} tokens, or has a revoked one"));
    }

    async fn add(&self, client: &Client) {
        let number = self.0.fetch_add(1, Ordering::Relaxed);
        let name = format!("t{number}");
        let token = StoredToken { name: name.clone(), role: "read".into(), scopes: Vec::new(), created_at_ms: 0 };
        change(client, TokenChange::Create(number.to_string(), token), format!("create-{name}")).await;
        if number.is_multiple_of(2) {
            change(client, TokenChange::Revoke(name.clone()), format!("revoke-{name}")).await;
        }
    }
}

/// Repeats a change until a node acknowledges it.
async fn change(client: &Client, change: TokenChange, key: String) {
    let options = AskOptions { idempotency: Some(Idempotency { key, fingerprint: [0; 16] }), ..AskOptions::default() };
    loop {
        let machine = client.draw(0..=client.world.size() as u64 - 1) as usize;
        if let Some(up) = client.world.node(machine) {
            up.cluster.known_tokens();
            let changed = async { up.cluster.tokens().await?.change(change.clone(), options.clone()).await };
            match up.gone.run_until_cancelled(changed).await {
                None | Some(Err(AskError::Unavailable(_))) => {}
                Some(answer) => {
                    client.expect(answer.is_ok(), || format!("{change:?} is answered with {answer:?}"));
                    return;
                }
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
