//! Entities that `#[quorate::entity]` writes: calls, effects, the trait's other items, and stored commands.

mod routes;

use quorate::{
    entity::{Versioned, codec},
    http::utoipa,
    prelude::*,
};
use quorate_entity::{decode_command, encode_command};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
struct Account {
    balance: i64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("{missing} are missing")]
struct TooLittle {
    missing: i64,
}

#[quorate::entity(name = "account", http = "/v1/accounts", get(state, is_rich), post(deposit, withdraw, close))]
impl Account {
    const LISTS_VERSION: u16 = 1;
    const LISTS: &[&str] = &["rich"];

    /// Add money.
    ///
    /// A bonus counts, too.
    fn deposit(account: &mut Draft<Self>, amount: u32, #[serde(default)] bonus: u32) -> Self {
        account.emit(i64::from(amount) + i64::from(bonus));
        account.state.clone()
    }

    /// It emits before it rejects.
    fn withdraw(account: &mut Draft<Self>, amount: u32) -> Result<i64, TooLittle> {
        account.emit(-i64::from(amount));
        match account.state.balance {
            left @ 0.. => Ok(left),
            left => Err(TooLittle { missing: -left }),
        }
    }

    fn close(account: &mut Draft<Self>) {
        account.effect(Effect::erase());
    }

    /// Its parameters have the names of the variables in `decide`.
    fn collect_later(account: &mut Draft<Self>, now: &Context<'_>, draft: String, value: u32) {
        let collect = AccountCommand::Collect { from: draft, amount: value };
        account.effect(Effect::schedule::<Self>("collect", now.now_ms + 1000, &collect));
    }

    fn collect(account: &mut Draft<Self>, from: String, amount: u32) {
        account.effect(Effect::ask::<Self>(amount.to_string(), from, &AccountCommand::Withdraw { amount }));
    }

    fn give(account: &mut Draft<Self>, to: String, amount: u32) -> Result<(), String> {
        Self::withdraw(account, amount).map_err(|error| error.to_string())?;
        account.effect(Effect::tell::<Self>(to, &AccountCommand::Deposit { amount, bonus: 0 }));
        Ok(())
    }

    fn is_rich(&self) -> bool {
        self.balance >= 100
    }

    fn evolve(&mut self, change: &i64) {
        self.balance += change;
    }

    fn replied(replies: Replies) -> Option<Self::Command> {
        match replies.one::<Self>() {
            Ok(AccountReply::Withdraw(_)) => {
                Some(AccountCommand::Deposit { amount: replies.tag.parse().ok()?, bonus: 0 })
            }
            _ => None,
        }
    }

    fn rows(&self) -> Vec<Row> {
        self.is_rich().then(|| Row::new("rich", "", 0)).into_iter().collect()
    }

    fn check(account: &Self) -> Result<(), String> {
        if account.balance < 0 { Err("the balance is negative".into()) } else { Ok(()) }
    }

    fn exists(&self, now_ms: u64) -> bool {
        now_ms > 0 && self.balance != 13
    }
}

/// The first build of a type whose state is not the type itself.
struct First;

#[quorate::entity(name = "lamp")]
impl First {
    fn dim(lamp: &mut Draft<Self>, to: u8) {
        lamp.emit(to);
    }

    fn reset(lamp: &mut Draft<Self>) {
        lamp.emit(0);
    }

    fn evolve(level: &mut u8, next: &u8) {
        *level = *next;
    }
}

/// The next build has reordered and renamed its commands, and has added a parameter.
struct Second;

#[quorate::entity(name = "lamp")]
impl Second {
    fn reset(lamp: &mut Draft<Self>, #[serde(default = "full")] level: u8) {
        lamp.emit(level);
    }

    #[serde(rename = "dim")]
    fn set_level(lamp: &mut Draft<Self>, #[serde(rename = "to")] level: u8) {
        lamp.emit(level);
    }

    fn evolve(level: &mut u8, next: &u8) {
        *level = *next;
    }

    fn upcast_command(_version: u16, bytes: &[u8]) -> Result<Self::Command, codec::Error> {
        Ok(SecondCommand::SetLevel { level: codec::decode("command", bytes)? })
    }
}

fn full() -> u8 {
    100
}

fn json_of<T: Serialize>(value: &T) -> Value {
    serde_json::to_value(value).expect("JSON")
}

#[tokio::test]
async fn each_call_has_its_own_reply_and_rejection() {
    crate::logs();
    let cluster = Cluster::in_memory(1).entity::<Account>().start().await.expect("it starts");
    let ada = cluster.entity::<Account>("ada");
    assert_eq!(ada.deposit(100, 20).await, Ok(Account { balance: 120 }));
    assert_eq!(ada.withdraw(121).await, Err(AskError::Rejected(TooLittle { missing: 1 })));
    assert_eq!(ada.give("bob".into(), 122).await, Err(AskError::Rejected("2 are missing".to_owned())));
    let stored = ada.state(Consistency::Linearizable).await.expect("a state");
    assert_eq!((stored.state.balance, stored.version), (120, 1), "a rejection drops its events");

    let rich = cluster.list::<Account>(&Listing::of("rich", "")).await.expect("a page");
    assert_eq!(rich.data.len(), 1);
    assert!(cluster.list::<Account>(&Listing::of("poor", "")).await.is_err());
    assert!(Account::check(&Account { balance: -1 }).is_err());
    cluster.shutdown().await;
}

#[tokio::test]
async fn call_with_a_key_takes_effect_once() {
    crate::logs();
    let cluster = Cluster::in_memory(1).entity::<Account>().start().await.expect("it starts");
    let ada = cluster.entity::<Account>("ada");
    let too_little = TooLittle { missing: 5 };
    assert_eq!(ada.withdraw(5).once("early").await, Err(AskError::Rejected(too_little.clone())));
    ada.deposit(20, 0).await.expect("accepted");
    assert_eq!(ada.withdraw(5).once("early").await, Err(AskError::RejectedBefore(too_little)));

    assert_eq!(ada.withdraw(5).once("key").await, Ok(15));
    let again = ada.withdraw(5).once("key").with(AskOptions::default()).await.expect("accepted");
    assert_eq!((again.reply, again.version, again.replayed), (15, 2, true));
    assert_eq!(ada.close().once("key").await, Err(AskError::IdempotencyKeyReused));
    let stale = AskOptions { if_version: Some(1), ..AskOptions::default() };
    assert_eq!(ada.withdraw(1).with(stale).await, Err(AskError::VersionMismatch { actual: 2 }));
    cluster.shutdown().await;
}

#[test]
fn commands_work_as_tells_asks_and_timers_in_a_world() {
    let mut world = World::new(1).entity::<Account>();
    world.at::<Account>("ada").deposit(50, 0).expect("accepted");
    assert_eq!(world.at::<Account>("ada").withdraw(51), Err(AskError::Rejected(TooLittle { missing: 1 })));
    world.at::<Account>("ada").give("bob".into(), 20).expect("accepted");
    world.at::<Account>("eve").collect_later("bob".into(), 5).expect("accepted");
    world.at::<Account>("max").collect("ada".into(), 99).expect("accepted");
    let balances = |world: &World| ["ada", "bob", "eve", "max"].map(|id| world.state::<Account>(id).balance);
    world.settle();
    assert_eq!(balances(&world), [30, 20, 0, 0]);
    world.advance(Duration::from_secs(2));
    assert_eq!(balances(&world), [30, 15, 5, 0]);
}

#[test]
fn commands_are_stored_by_name_and_a_later_build_reads_them() {
    let read = |stored: &Versioned| json_of(&decode_command::<Second>(stored).expect("readable"));
    let dim = encode_command::<First>(&FirstCommand::Dim { to: 7 }).expect("encoded");
    assert_eq!(dim.bytes, b"\x81\xa3dim\x81\xa2to\x07", "timers and tells contain these bytes");
    assert!(matches!(decode_command::<Second>(&dim), Ok(SecondCommand::SetLevel { level: 7 })));
    let reset = encode_command::<First>(&FirstCommand::Reset {}).expect("encoded");
    assert_eq!(read(&reset), json!({"reset": {"level": 100}}));
    assert_eq!(read(&Versioned { version: 0, bytes: vec![9] }), json!({"dim": {"to": 9}}));
    assert_eq!(json_of(&FirstReply::Dim(())), json_of(&SecondReply::SetLevel(())));
}
