//! Reads one page of a list, compares its entries, and records the differences.

use super::{
    DAY_MS,
    compare::{self, Finding},
    cursor::{Cursor, Step},
    difference::{Difference, Kind},
};
use crate::{
    Order, Payment,
    gateway::{
        http::{answer::word, call::escaped},
        stripe::{
            SHOP,
            api::{Api, within_rate_limit},
            intent::INTENTS,
            list::{DISPUTES, REFUNDS},
            records::{self, Refund, money},
            routes::{payment_of, send, unreadable},
        },
    },
    order::{self, PaymentTrack, lists},
    payment::{Command, History, State},
};
use futures::{FutureExt, StreamExt, TryStreamExt, future::BoxFuture, stream};
use quorate_entity::newest_first;
use quorate_http::problem::{Code, Problem};
use quorate_runtime::cluster::{Cluster, Consistency, Listing, Place};
use serde_json::Value;
use std::time::Duration;

/// The shop's payments in one page.
const PAYMENTS_PAGE: usize = 20;
/// Entries that are compared at the same time. Stripe's test mode allows 25 requests per second.
const CONCURRENCY: usize = 4;
/// A refund can fail this long after it was made, so such a failure can be within the period although the refund is not.
const FAILURE_LAG_MS: u64 = 30 * DAY_MS;
/// The same for the decision about a dispute.
const DECISION_LAG_MS: u64 = 180 * DAY_MS;
/// The wait for a payment that records a difference only after a query of its own.
const QUERY_WAIT: Duration = Duration::from_secs(2);

/// The settings of a reconciliation.
pub struct Run<'a> {
    pub cluster: &'a Cluster,
    pub api: &'a Api,
    pub shop: String,
    pub since_ms: u64,
    pub apply: bool,
    pub only_own: bool,
    pub authorization_valid_ms: u64,
}

pub struct Page {
    pub differences: Vec<Difference>,
    /// The number of the shop's payments that were compared.
    pub payments: usize,
    /// The position in the list; `None` at its end.
    pub after: Option<String>,
}

type Found = Result<Vec<Difference>, Problem>;

impl Run<'_> {
    pub async fn page(&self, cursor: &Cursor) -> Result<Page, Problem> {
        let (step, after, start) = (cursor.step(), cursor.after.as_deref(), newest_first(self.since_ms));
        let (list, lag_ms) = match step {
            Step::Payments => return self.payments(Listing::of(lists::ALL, "").orders(0..=start), after).await,
            Step::OlderPayments(status) => {
                let older = Listing::of(lists::STATUS, status.name()).orders(start.saturating_add(1)..=u64::MAX);
                return self.payments(older, after).await;
            }
            Step::Intents => (INTENTS, 0),
            Step::FailedRefunds => (REFUNDS, FAILURE_LAG_MS),
            Step::Refunds => (REFUNDS, 0),
            Step::Disputes => (DISPUTES, DECISION_LAG_MS),
        };
        let since_s = self.since_ms.saturating_sub(lag_ms) / 1000;
        let page = within_rate_limit(|| self.api.created_since(list, since_s, after)).await.map_err(unreadable)?;
        let checks = page.objects.iter().map(|object| match step {
            Step::Intents => self.charge(object).boxed(),
            Step::Disputes => self.dispute(object).boxed(),
            _ => self.refund(object, step == Step::FailedRefunds).boxed(),
        });
        Ok(Page { differences: all(checks.collect()).await?, payments: 0, after: page.next })
    }

    async fn payments(&self, listing: Listing, after: Option<&str>) -> Result<Page, Problem> {
        let place = |text: &str| {
            let place = text
                .split_once(':')
                .and_then(|(order, id)| Some(Place { order: order.parse().ok()?, id: id.to_owned() }));
            place.ok_or_else(|| Problem::field(Code::ValidationFailed, "cursor", "must be the `next_cursor` of a page"))
        };
        let page =
            self.cluster.list::<Payment>(&listing.after(after.map(place).transpose()?).limit(PAYMENTS_PAGE)).await?;
        let checks =
            page.data.iter().map(|listed| self.payment(&listed.place.id, &listed.state, listed.version).boxed());
        let differences = all(checks.collect()).await?;
        let after =
            page.data.last().filter(|_| page.has_more).map(|last| format!("{}:{}", last.place.order, last.place.id));
        Ok(Page { differences, payments: page.data.len(), after })
    }

    /// Compares one of the shop's payments with its intent.
    async fn payment(&self, id: &str, payment: &State, version: u64) -> Found {
        // Other gateways, which the shop may have used before, prepare no authorization.
        let Some(reference) = payment.authorization.as_deref().filter(|_| payment.tail.is_prepared) else {
            return Ok(Vec::new());
        };
        let mismatch = |detail: &str| (Difference::new(Kind::Mismatch, reference, payment.amount, detail), None);
        let intent = self.intent(reference).await?;
        let finding = match &intent {
            None => Some(mismatch("Stripe has no such intent; the API key may be that of another account or mode")),
            Some(intent) => match compare::intent(payment, intent) {
                // The money of a charge that the payment denies can only be refunded at Stripe.
                Some((_, None))
                    if payment.captured == 0 && intent["status"] == "succeeded" && self.kept(intent).await? <= 0 =>
                {
                    None
                }
                None if payment.refunded_by_gateway() > 0
                    && payment.refunded_by_gateway() > compare::sum(self.refunds(reference).await?.iter()) =>
                {
                    Some(mismatch("the payment has refunded more than Stripe has refunds for"))
                }
                finding => finding,
            },
        };
        // A payment that has changed meanwhile is at work, and Stripe's response may be older than that change.
        let entity = self.cluster.entity::<Payment>(id);
        let Some((difference, report)) = finding else { return Ok(Vec::new()) };
        if entity.state(Consistency::Linearizable).await?.version != version {
            return Ok(Vec::new());
        }
        let mut difference = difference.of_payment(id, payment);
        if let (true, Some(report), Some(intent)) = (self.apply, report, &intent) {
            send(
                self.cluster,
                id,
                Command::GatewayReported { authorization: reference.to_owned(), report, deferrals: 0 },
            )
            .await?;
            difference.resolved = compare::intent(&entity.changed(version, QUERY_WAIT).await?.state, intent).is_none();
        }
        Ok(vec![difference])
    }

    /// Looks for the payment and the order of one of Stripe's intents.
    async fn charge(&self, intent: &Value) -> Found {
        let has_money = matches!(intent["status"].as_str(), Some("succeeded" | "requires_capture" | "processing"));
        let Some(reference) = word(&intent["id"]).filter(|_| has_money) else { return Ok(Vec::new()) };
        let [hint, order_id, shop] = ["payment_id", "order_id", SHOP].map(|name| word(&intent["metadata"][name]));
        if shop.as_ref().is_some_and(|shop| *shop != self.shop) {
            return Ok(Vec::new());
        }
        let amount = compare::received(intent).or_else(|| money(intent, "amount"));
        let about = |kind, detail: &str| Difference {
            payment_id: hint.clone(),
            order_id: order_id.clone(),
            ..Difference::new(kind, &reference, amount, detail)
        };
        let mut differences = Vec::new();
        let found = compare::found_charge(intent, &self.shop, self.authorization_valid_ms);
        let obstacle = match (payment_of(self.cluster, &reference, hint.as_deref()).await?, found) {
            (Some(id), _) => {
                let payment = self.state(&id).await?;
                self.missing_order(payment.order_id.as_deref().filter(|_| !payment.tail.disputes.has_lost())).await?
            }
            (None, Some((id, _))) if self.state(&id).await?.exists() => {
                Some("its payment has another intent, so the customer may have paid twice")
            }
            (None, Some((id, found))) => {
                let mut unrecorded =
                    about(Kind::UnrecordedCharge, "Stripe has a charge of this shop that the shop does not have");
                let order_id = found.order_id.clone();
                if self.apply {
                    send(self.cluster, &id, Command::Record(Box::new(found))).await?;
                    unrecorded.resolved = self.state(&id).await?.authorization.as_ref() == Some(&reference);
                }
                differences.push(unrecorded);
                self.missing_order(order_id.as_deref()).await?
            }
            (None, None) if self.only_own && shop.is_none() => None,
            (None, None) => Some("no payment of this shop has this intent"),
        };
        if let Some(obstacle) = obstacle
            && self.kept(intent).await? > 0
        {
            differences.push(about(Kind::ChargeWithoutOrder, obstacle));
        }
        Ok(differences)
    }

    /// The reason why the order of a charge has not taken its money; `None` if it has, or still can.
    async fn missing_order(&self, order_id: Option<&str>) -> Result<Option<&'static str>, Problem> {
        Ok(self.order(order_id).await?.and_then(|order| match (&order.details, &order.ending, order.payment) {
            (None, ..) => Some("the shop has no such order"),
            (_, Some(_), PaymentTrack::Pending | PaymentTrack::Declined) => {
                Some("its order has ended without this charge")
            }
            _ => None,
        }))
    }

    /// Compares one of Stripe's refunds, if it is of the kind that this step compares.
    async fn refund(&self, object: &Value, wants_failed: bool) -> Found {
        let refund = Refund::read(object).filter(|refund| refund.failure.is_some() == wants_failed);
        let (Some(refund), Some(intent)) = (refund, word(&object["payment_intent"])) else { return Ok(Vec::new()) };
        let Some(id) = payment_of(self.cluster, &intent, word(&object["metadata"]["payment_id"]).as_deref()).await?
        else {
            let kind = if wants_failed { Kind::FailedRefund } else { Kind::UnrecordedRefund };
            let difference = Difference::new(
                kind,
                &refund.id,
                refund.amount,
                "it is a refund of a charge that the shop does not have",
            );
            return self.of_unrecorded_charge(&intent, difference).await;
        };
        let history = History::read(self.cluster, &id, Consistency::Linearizable).await?;
        let Some(finding) = compare::refund(&history, &refund) else { return Ok(Vec::new()) };
        let is_resolved = |after: &History| compare::refund(after, &refund).is_none();
        self.record(&history, intent, finding, &is_resolved).await
    }

    async fn dispute(&self, object: &Value) -> Found {
        let (Some(dispute), Some(intent)) = (records::dispute(object), word(&object["payment_intent"])) else {
            return Ok(Vec::new());
        };
        let Some(id) = payment_of(self.cluster, &intent, None).await? else {
            let detail = "it is a dispute of a charge that the shop does not have";
            return self
                .of_unrecorded_charge(&intent, Difference::new(Kind::Dispute, &dispute.id, dispute.amount, detail))
                .await;
        };
        let history = History::read(self.cluster, &id, Consistency::Linearizable).await?;
        if let Some(finding) = compare::inquiry(&history, object) {
            return self
                .record(&history, intent, finding, &|after: &History| compare::inquiry(after, object).is_none())
                .await;
        }
        let order = self.order(history.state().order_id.as_deref()).await?;
        let Some(finding) = compare::dispute(history.state(), order.as_ref(), &dispute) else { return Ok(Vec::new()) };
        self.record(&history, intent, finding, &|after: &History| after.state().tail.disputes.knows(&dispute, true))
            .await
    }

    /// Sends the report of a finding, and checks that the payment has taken it.
    async fn record(
        &self,
        before: &History,
        authorization: String,
        (difference, report): Finding,
        is_resolved: &(dyn Fn(&History) -> bool + Sync),
    ) -> Found {
        let mut difference = difference.of_payment(before.id(), before.state());
        if let Some(report) = report.filter(|_| self.apply) {
            send(self.cluster, before.id(), Command::GatewayReported { authorization, report, deferrals: 0 }).await?;
            difference.resolved =
                is_resolved(&History::read(self.cluster, before.id(), Consistency::Linearizable).await?);
        }
        Ok(vec![difference])
    }

    /// Keeps a difference whose intent no payment has, if `apply` would record that intent first.
    async fn of_unrecorded_charge(&self, intent: &str, difference: Difference) -> Found {
        let is_in_period =
            |intent: &Value| intent["created"].as_u64().is_none_or(|created| created >= self.since_ms / 1000);
        let intent = self.intent(intent).await?.filter(is_in_period);
        let found = intent.and_then(|intent| compare::found_charge(&intent, &self.shop, self.authorization_valid_ms));
        Ok(match found {
            Some((id, found)) if found.captured.is_some() && !self.state(&id).await?.exists() => {
                vec![Difference { payment_id: Some(id), order_id: found.order_id, ..difference }]
            }
            _ => Vec::new(),
        })
    }

    /// The minor units of an intent that its customer has paid or is about to pay, and has not got back.
    async fn kept(&self, intent: &Value) -> Result<i64, Problem> {
        let refunds = self.refunds(intent["id"].as_str().unwrap_or_default()).await?;
        let paid = compare::received(intent).or_else(|| money(intent, "amount")).map_or(i64::MAX, |paid| paid.amount());
        Ok(paid - compare::sum(refunds.iter().filter(|refund| refund.failure.is_none())))
    }

    async fn refunds(&self, intent: &str) -> Result<Vec<Refund>, Problem> {
        Ok(Refund::all_of(intent, &within_rate_limit(|| self.api.refunds_of(intent)).await.map_err(unreadable)?))
    }

    /// `None` if the account has no such intent.
    async fn intent(&self, id: &str) -> Result<Option<Value>, Problem> {
        match within_rate_limit(|| self.api.try_get(format!("{INTENTS}/{}", escaped(id)))).await.map_err(unreadable)? {
            Ok(intent) => Ok(Some(intent)),
            Err(failure) if failure.is_not_found() => Ok(None),
            Err(failure) => Err(unreadable(failure.into_error())),
        }
    }

    async fn state(&self, id: &str) -> Result<State, Problem> {
        Ok(self.cluster.entity::<Payment>(id).state(Consistency::Linearizable).await?.state)
    }

    async fn order(&self, id: Option<&str>) -> Result<Option<order::OrderState>, Problem> {
        let Some(id) = id else { return Ok(None) };
        Ok(Some(self.cluster.entity::<Order>(id).state(Consistency::Linearizable).await?.state))
    }
}

async fn all(checks: Vec<BoxFuture<'_, Found>>) -> Found {
    stream::iter(checks).buffered(CONCURRENCY).try_concat().await
}
