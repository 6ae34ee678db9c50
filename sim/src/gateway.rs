//! The simulated card gateway. It loses responses, declines payments and adds latency. In some worlds, it has a rate
//! limit. The checks compare its ledger with the payments.

use crate::counters;
use quorate::shop::gateway::{
    Error, PaymentGateway,
    messages::{GatewayRequest, GatewayResponse, Operation},
};
use quorate_shop::gateway::{attempt_through, messages::operation_of};
use quorate_test_gateway::{Intent, Ledger, Request};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

const LOSES_ANSWERS: f64 = 0.05;
const DECLINES: f64 = 0.05;
const SLOW: f64 = 0.05;
const FAST_MS: std::ops::RangeInclusive<u64> = 5..=80;
const SLOW_MS: std::ops::RangeInclusive<u64> = 1_000..=8_000;
/// The requests that a gateway with a rate limit serves in each second.
const SERVED_PER_SECOND: u32 = 5;
/// The seconds in which another program uses up the whole limit. An order waits less long for an unknown outcome.
const USED_UP_S: std::ops::Range<u64> = 10..85;

const REFUSED: &str = "gateway: a request meets the rate limit";

/// Clones share the same state.
#[derive(Clone)]
pub struct Gateway {
    ledger: Arc<Mutex<Ledger>>,
    random: Arc<Mutex<StdRng>>,
    /// The intents with an open dispute. Their refunds are declined.
    disputed: Arc<Mutex<BTreeSet<String>>>,
    limit: Arc<Mutex<Option<RateLimit>>>,
}

struct RateLimit {
    began: Instant,
    /// The present second since `began`, and the number of its requests.
    second: u64,
    requests: u32,
}

impl RateLimit {
    fn admits(&mut self) -> bool {
        let second = self.began.elapsed().as_secs();
        if second != self.second {
            self.second = second;
            self.requests = 0;
        }
        self.requests += 1;
        self.requests <= SERVED_PER_SECOND && !USED_UP_S.contains(&second)
    }
}

impl Gateway {
    pub fn new(seed: u64) -> Self {
        Self {
            ledger: Arc::default(),
            disputed: Arc::default(),
            limit: Arc::default(),
            random: Arc::new(Mutex::new(StdRng::seed_from_u64(seed))),
        }
    }

    /// Begins the rate limit, in one world of seven.
    pub fn limit_rate(&self, seed: u64) {
        counters::declare(REFUSED);
        if seed.is_multiple_of(7) {
            *lock(&self.limit) = Some(RateLimit { began: Instant::now(), second: 0, requests: 0 });
        }
    }

    pub fn has_rate_limit(&self) -> bool {
        lock(&self.limit).is_some()
    }

    /// A copy of the ledger.
    pub fn ledger(&self) -> Ledger {
        lock(&self.ledger).clone()
    }

    /// Changes or reads an intent, as staff do in the gateway's dashboard.
    pub fn with_intent<T>(&self, id: &str, visit: impl FnOnce(&mut Intent) -> T) -> T {
        visit(lock(&self.ledger).intents.get_mut(id).expect("the gateway has made the intent"))
    }

    pub fn set_disputed(&self, intent: &str, is_open: bool) {
        let mut disputed = lock(&self.disputed);
        disputed.retain(|other| other != intent);
        disputed.extend(is_open.then(|| intent.to_owned()));
    }

    fn admits(&self) -> bool {
        lock(&self.limit).as_mut().is_none_or(RateLimit::admits)
    }

    fn draw(&self, probability: f64) -> bool {
        lock(&self.random).random_bool(probability)
    }

    fn answer(&self, request: &GatewayRequest, declined: bool) -> Result<GatewayResponse, Error> {
        let mut ledger = lock(&self.ledger);
        let is_query = request.operation == Operation::Query;
        if !is_query && operation_of(&request.key) != Some(request.operation) {
            ledger.offences.push(format!("the key names another operation: {request:?}"));
        }
        attempt_through(request, |call| {
            let form = call.form.into_body();
            let Some(call) = Request::read(is_query, &call.path, Some(&request.key), &form) else {
                ledger.offences.push(format!("it cannot be read: {request:?}"));
                return (400, form);
            };
            let (status, answer) = match request.operation {
                Operation::Authorize if declined => ledger.decline(&call, "card_declined"),
                Operation::Refund if lock(&self.disputed).contains(call.intent()) => {
                    ledger.decline(&call, "charge_disputed")
                }
                _ => ledger.carry_out(&call),
            };
            (status, answer.to_string().into())
        })
    }
}

impl PaymentGateway for Gateway {
    async fn attempt(&self, request: &GatewayRequest, _: u32) -> Result<GatewayResponse, Error> {
        if !self.admits() {
            counters::count(REFUSED);
            return Err(Error::RateLimited { retry_after: None });
        }
        let slow = self.draw(SLOW);
        let took = lock(&self.random).random_range(if slow { SLOW_MS } else { FAST_MS });
        let (declined, lost) = (self.draw(DECLINES), self.draw(LOSES_ANSWERS));
        // Half of the latency comes before the operation and half after, so an attempt can time out on either side.
        tokio::time::sleep(Duration::from_millis(took / 2)).await;
        let answer = self.answer(request, declined);
        tokio::time::sleep(Duration::from_millis(took / 2)).await;
        if lost { Err(Error::Unanswered("the answer was lost".into())) } else { answer }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
