//! One order and a model of its intent at Stripe, with staff in the Dashboard, a customer and a bank. The model writes
//! Stripe's JSON, and the shop's own code reads it as it reads webhooks and the lists of a reconciliation.

use super::{
    refunds::{command, placed, view},
    world::World,
};
use crate::{
    Order, OrderView, Payment,
    gateway::{
        messages::{GatewayRequest, GatewayResponse, JobResult, NextAction, Operation, operation_of},
        stripe::{
            event::{Event, Subject},
            reconcile::compare,
            records::{self, Refund, Source},
        },
    },
    order::{self, Rejection, api::draft::OrderDraft},
    payment::{self, History, Report},
    webhooks::events::apply,
};
use quorate_testing::Message;
use serde_json::{Value, json};

pub const ORDER: &str = "ord_1";
pub const PAYMENT: &str = "pay_1";
const INTENT: &str = "pi_1";

/// The way in which the customer pays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Card,
    /// The customer must confirm.
    Confirmed,
    /// The bank decides later.
    Debit,
    Voucher,
}

/// The fate of one job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Luck {
    Answered,
    /// Like `Answered`, but a new refund stays `pending`.
    Slow,
    ResponseLost,
    Unreachable,
}

pub struct Shop {
    pub world: World,
    pub method: Method,
    pub intent: Value,
    pub refunds: Vec<Value>,
    pub dispute: Option<Value>,
    /// The share of the payment that a dispute is about.
    pub disputed_percent: i64,
    /// The webhooks that Stripe has not delivered yet.
    pub events: Vec<Value>,
    /// The keys of the refunds that Stripe has refused. It repeats the first response to a key.
    pub refused: Vec<String>,
}

impl Shop {
    pub fn place(order: OrderDraft, method: Method) -> Self {
        let world = placed(order);
        let total = view(&world).total.amount();
        let intent = json!({"id": INTENT, "status": "requires_confirmation", "amount": total, "currency": "eur"});
        Self {
            world,
            method,
            intent,
            refunds: Vec::new(),
            dispute: None,
            disputed_percent: 100,
            events: Vec::new(),
            refused: Vec::new(),
        }
    }

    pub fn order(&self) -> OrderView {
        view(&self.world)
    }

    pub fn payment(&self) -> payment::State {
        self.world.kit.state::<Payment>(PAYMENT)
    }

    /// Sends the body of a route to the order.
    pub fn request(&mut self, route: &str, body: Value) -> Result<(), Rejection> {
        self.world.ask::<Order>(ORDER, &command(route, body)).map(drop)
    }

    /// The names of the webhook events that the order has announced.
    pub fn announced(&self) -> Vec<&'static str> {
        let mut state = order::OrderState::default();
        self.world.kit.events::<Order>(ORDER).iter().filter_map(|event| apply::<Order>(&mut state, event)).collect()
    }

    /// Delivers a message, or an earlier tell of the same two entities: TELLS-IN-ORDER.
    pub fn deliver(&mut self, at: usize, luck: Luck) {
        let messages = self.world.kit.messages_mut();
        let (from, to) = (messages[at].sender(), messages[at].receiver());
        let is_in_lane = |other: &Message| from != to && (other.sender(), other.receiver()) == (from, to);
        let first = messages.iter().position(is_in_lane).unwrap_or(at);
        let message = messages.remove(first);
        let Some(task) = message.task() else {
            self.world.kit.deliver(message);
            return assert_eq!(self.world.kit.rejections(), [""; 0]);
        };
        let request = GatewayRequest::decode(&task.payload).expect("decodes");
        let response = (luck != Luck::Unreachable).then(|| self.respond(&request, luck));
        let result = response.filter(|_| luck != Luck::ResponseLost).ok_or_else(|| "timed out".to_owned());
        let encoded = |response| JobResult::Format4(response, Some("shop".into())).encode().expect("encodes");
        self.world.kit.finish_task(message, result.map(encoded));
    }

    /// Delivers all messages. It sends no webhook, and lets no time pass.
    pub fn settle(&mut self) {
        while !self.world.kit.messages().is_empty() {
            self.deliver(0, Luck::Answered);
        }
    }

    /// Lets time pass, with all timers that come due in it.
    pub fn wait(&mut self, ms: u64) {
        let end_ms = self.world.kit.now_ms() + ms;
        self.settle();
        while let Some(next_ms) = self.world.kit.timers().iter().map(Message::due_ms).min().filter(|at| *at <= end_ms) {
            self.world.advance(next_ms.saturating_sub(self.world.kit.now_ms()));
            self.settle();
        }
        self.world.advance(end_ms.saturating_sub(self.world.kit.now_ms()));
    }

    /// Hands one webhook to the payment, as the route does.
    pub fn receive(&mut self, event: &Value) {
        let history = self.history();
        let reports = match Event::read(event).expect("an event about the intent").subject {
            Subject::Payment(payment::Notice::Disputed(dispute)) => {
                let inquiry = records::inquiry_report(&event["data"]["object"], &history);
                vec![inquiry.unwrap_or(Report::Dispute { dispute, is_current: false })]
            }
            Subject::Payment(notice) => vec![Report::Notice(notice)],
            Subject::Refund(refund) => Vec::from_iter(refund.report(&history, Source::Webhook)),
            Subject::Refunds => {
                self.listed().iter().filter_map(|refund| refund.report(&history, Source::Lookup)).collect()
            }
        };
        reports.into_iter().for_each(|report| self.report(report));
    }

    /// Delivers all webhooks and all messages.
    pub fn receive_all(&mut self) {
        std::mem::take(&mut self.events).iter().for_each(|event| self.receive(event));
        self.settle();
    }

    /// Does what `quorate reconcile --apply` does for this payment, and returns the differences.
    pub fn reconcile(&mut self) -> Vec<String> {
        let mut found = Vec::new();
        let mut record = |shop: &mut Self, finding: Option<compare::Finding>| {
            let Some((difference, report)) = finding else { return };
            found.push(difference.detail);
            report.into_iter().for_each(|report| shop.report(report));
        };
        if self.payment().authorization.is_some() {
            let finding = compare::intent(&self.payment(), &self.intent);
            record(self, finding);
        }
        for refund in self.listed() {
            let finding = compare::refund(&self.history(), &refund);
            record(self, finding);
        }
        let finding = self.dispute.as_ref().and_then(|object| compare::inquiry(&self.history(), object));
        record(self, finding);
        if let Some(dispute) = self.dispute.as_ref().and_then(records::dispute) {
            let finding = compare::dispute(&self.payment(), Some(self.world.order(ORDER)), &dispute);
            record(self, finding);
        }
        found
    }

    /// The customer or their bank moves an open intent on to this status.
    pub fn intent_becomes(&mut self, status: &str) {
        if self.is("requires_action") || self.is("processing") {
            self.set_status(status);
        }
    }

    /// Makes a refund if Stripe allows it, and returns its index. Without a key, staff make it in the Dashboard.
    pub fn refund(&mut self, amount: i64, key: Option<&str>, status: &str) -> Option<usize> {
        let is_disputed = self.dispute.as_ref().is_some_and(|dispute| dispute["status"] == "needs_response");
        if is_disputed || amount > self.paid() - self.refunded() - self.charged_back() {
            return None;
        }
        let at = self.refunds.len();
        self.refunds.push(json!({
            "id": format!("re_{at}"), "payment_intent": INTENT, "amount": amount, "currency": "eur", "status": status,
            "metadata": {"operation_key": key},
        }));
        self.announce("refund.created", self.refunds[at].clone());
        self.announce("charge.refunded", json!({"id": "ch_1", "payment_intent": INTENT}));
        Some(at)
    }

    /// A failure is final.
    pub fn refund_becomes(&mut self, at: usize, status: &str) {
        if self.refunds[at]["status"] != "failed" {
            self.refunds[at]["status"] = status.into();
            self.announce("refund.updated", self.refunds[at].clone());
        }
    }

    /// A dispute goes from `needs_response` to `lost` or `won`, and seldom from `lost` to `won`. It can begin as an inquiry.
    pub fn dispute_becomes(&mut self, status: &str) {
        let rank = |status: &str| {
            ["warning_needs_response", "needs_response", "lost", "won"].iter().position(|known| *known == status)
        };
        if self.is("succeeded")
            && rank(status) > self.dispute.as_ref().and_then(|dispute| rank(dispute["status"].as_str()?))
        {
            let dispute = json!({"id": "dp_1", "payment_intent": INTENT, "status": status, "amount": (self.paid() * self.disputed_percent / 100).max(1), "currency": "eur"});
            self.announce("charge.dispute.updated", dispute.clone());
            self.dispute = Some(dispute);
        }
    }

    pub fn paid(&self) -> i64 {
        if self.is("succeeded") { self.intent["amount"].as_i64().expect("an amount") } else { 0 }
    }

    /// The sum of Stripe's refunds that have not failed.
    pub fn refunded(&self) -> i64 {
        self.refunds
            .iter()
            .filter(|refund| refund["status"] != "failed")
            .filter_map(|refund| refund["amount"].as_i64())
            .sum()
    }

    /// The money that the bank has taken back.
    pub fn charged_back(&self) -> i64 {
        let lost = self.dispute.as_ref().filter(|dispute| dispute["status"] == "lost");
        lost.and_then(|dispute| dispute["amount"].as_i64()).unwrap_or(0)
    }

    fn is(&self, status: &str) -> bool {
        self.intent["status"] == status
    }

    fn set_status(&mut self, status: &str) {
        self.intent["status"] = status.into();
        self.intent["amount_received"] = self.paid().into();
        self.announce(&format!("payment_intent.{status}"), self.intent.clone());
    }

    fn announce(&mut self, kind: &str, object: Value) {
        self.events.push(json!({"type": kind, "data": {"object": object}}));
    }

    fn listed(&self) -> Vec<Refund> {
        Refund::all_of(INTENT, &self.refunds)
    }

    fn history(&self) -> History {
        let mut history = History::new(PAYMENT);
        self.world.kit.events::<Payment>(PAYMENT).iter().for_each(|event| history.apply(event));
        history
    }

    pub fn report(&mut self, report: Report) {
        let command = payment::Command::GatewayReported { authorization: INTENT.into(), report, deferrals: 0 };
        self.world.ask::<Payment>(PAYMENT, &command).expect("accepted");
    }

    fn respond(&mut self, request: &GatewayRequest, luck: Luck) -> GatewayResponse {
        use GatewayResponse::{ActionRequired, Approved, Declined, NotFound, Pending, Prepared};
        let (operation, reference) = (operation_of(&request.key).expect("our key"), INTENT.to_owned());
        let status = self.intent["status"].as_str().expect("a status").to_owned();
        match (operation, status.as_str()) {
            (Operation::Refund, _) => return self.respond_to_refund(request, luck),
            (Operation::Authorize, "requires_confirmation") | (Operation::Void, "requires_action")
                if request.operation == Operation::Query =>
            {
                return NotFound;
            }
            (Operation::Authorize, _) if request.authorization.is_none() => return Prepared { reference },
            (Operation::Authorize, "requires_confirmation") => self.set_status(match self.method {
                Method::Card => "succeeded",
                Method::Debit => "processing",
                Method::Confirmed | Method::Voucher => "requires_action",
            }),
            (Operation::Void, "requires_action") => self.set_status("canceled"),
            _ => {}
        }
        let kind = if self.method == Method::Voucher { "multibanco_display_details" } else { "use_stripe_sdk" };
        match (operation, self.intent["status"].as_str().expect("a status")) {
            (Operation::Authorize, "succeeded") | (Operation::Void, "canceled") => Approved { reference },
            (Operation::Authorize, "processing") => Pending { reference },
            (Operation::Authorize, "requires_action") => ActionRequired {
                reference,
                next_action: NextAction { kind: kind.into(), url: None, client_secret: None },
            },
            (_, status) => Declined { reason: status.to_owned() },
        }
    }

    fn respond_to_refund(&mut self, request: &GatewayRequest, luck: Luck) -> GatewayResponse {
        let known = self.refunds.iter().position(|refund| refund["metadata"]["operation_key"] == *request.key);
        let is_disputed = self.dispute.as_ref().is_some_and(|dispute| dispute["status"] == "needs_response");
        let reason = if is_disputed { "charge_disputed" } else { "charge_not_refundable" };
        let refusal = GatewayResponse::Declined { reason: reason.into() };
        if known.is_none() && request.operation == Operation::Query {
            return GatewayResponse::NotFound;
        }
        if self.refused.contains(&request.key) {
            return refusal;
        }
        let status = if luck == Luck::Slow { "pending" } else { "succeeded" };
        let Some(at) = known.or_else(|| self.refund(request.amount.amount(), Some(&request.key), status)) else {
            self.refused.push(request.key.clone());
            return refusal;
        };
        assert_eq!(self.refunds[at]["amount"], request.amount.amount(), "one key stands for one refund");
        let reference = format!("re_{at}");
        match self.refunds[at]["status"].as_str() {
            Some("succeeded") => GatewayResponse::Approved { reference },
            Some("pending") => GatewayResponse::Pending { reference },
            _ => GatewayResponse::Declined { reason: "failed".into() },
        }
    }
}
