//! The members of an order's JSON that [`OrderView`] has no fields for. `compat::order` attaches them to the view.

use super::{
    OrderState, OrderView, PaymentTrack, Status, StockTrack, account::Account, external::receipt_id,
    resolve::Resolution, terms::Terms,
};
use crate::{Currency, Money, money};
use quorate_http::time::rfc3339;
use serde::{Deserialize, Serialize, Serializer, ser};
use serde_json::{Value, json};
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{ObjectBuilder, RefOr, Schema, Type},
};

const DUE: &str = "due";

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Additions {
    pub terms: Terms,
    pub account: Account,
    members: Members,
    is_due: bool,
}

#[derive(Default, Serialize, Deserialize, ToSchema)]
struct Members {
    /// The money that the customer still has to pay. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    amount_due: Option<Money>,
    /// The money that has arrived outside the gateway, oldest first. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    payments: Option<Vec<RecordedPayment>>,
    /// The credits that staff have given, oldest first. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    credits: Option<Vec<GivenCredit>>,
    /// While the order needs attention: the actions that `POST …/resolve` accepts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    actions: Option<Vec<Resolution>>,
}

/// The members of the account that every order has.
#[derive(Serialize, ToSchema)]
struct Amounts {
    /// The money that has arrived, before refunds and disputes.
    amount_paid: Money,
    /// The debt that was waived by credits, returns and cancellations. Only an order with `"payment": "external"` has any.
    amount_credited: Money,
    /// The money that the customer's bank has taken back in lost disputes.
    amount_lost: Money,
    /// The money that the customer is still to get. While some refunds need attention, it is the sum of those alone.
    amount_owed: Money,
}

/// The JSON of an order, without the members that belong into its lines.
#[derive(Serialize)]
struct WithAmounts<'a> {
    #[serde(flatten, serialize_with = "OrderView::serialize")]
    order: &'a OrderView,
    #[serde(flatten)]
    amounts: Amounts,
}

/// Money that has arrived outside the gateway.
#[derive(Serialize, Deserialize, ToSchema)]
struct RecordedPayment {
    /// The id of the recorded payment. It ends in its number within the order, from 1.
    #[schema(example = "rcp_6h303vaz912sekgbtnhkqjstc6_1")]
    id: String,
    /// The money that has arrived.
    amount: Money,
    /// The text that the request gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    reference: Option<String>,
    /// When the payment was recorded.
    #[schema(format = DateTime)]
    created_at: String,
}

/// A part of the debt that staff have waived.
#[derive(Serialize, Deserialize, ToSchema)]
struct GivenCredit {
    /// The money that the customer no longer has to pay.
    amount: Money,
    /// The reason that the request gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// When the credit was given.
    #[schema(format = DateTime)]
    created_at: String,
}

impl Additions {
    /// For a view that [`OrderView::of`] has made.
    #[expect(clippy::expect_used, reason = "the view has encoded them itself")]
    pub fn of_view(view: &OrderView) -> Self {
        let carried = view.additions().expect("the additions of a view are valid");
        carried.unwrap_or_else(|| Self { account: view.implied_account(), ..Self::default() })
    }

    fn add_to(&self, order: &mut Value) {
        self.terms.add_to(order);
        if self.is_due {
            order["payment_status"] = DUE.into();
        }
        if let (Some(order), Value::Object(members)) = (order.as_object_mut(), json!(self.members)) {
            order.extend(members);
        }
    }
}

impl Amounts {
    fn of(account: Account, currency: Currency) -> Result<Self, money::Error> {
        Ok(Self {
            amount_paid: Money::new(account.paid, currency)?,
            amount_credited: Money::new(account.credited, currency)?,
            amount_lost: Money::new(account.lost, currency)?,
            amount_owed: Money::new(account.owed, currency)?,
        })
    }
}

impl OrderView {
    /// Adds the account, the books, and the ways out of `needs_attention`.
    pub(super) fn with_additions(mut self, state: &OrderState, account: Account) -> Self {
        let needs_attention = state.status == Status::NeedsAttention;
        if !state.books().terms.are_shown() && !needs_attention && account == self.implied_account() {
            // Without extras, the members of the JSON keep their order, on which released scripts rely.
            self.extras.take_if(|extras| extras.is_empty());
            return self;
        }
        let books = state.books();
        let mut members = Members::default();
        if needs_attention {
            members.actions = Some(state.resolutions());
        }
        if books.terms.is_external {
            members.amount_due = Money::new(account.due, self.currency).ok();
            let payments = state.receipts().map(|(at, receipt)| RecordedPayment {
                id: receipt_id(&self.id, at),
                amount: receipt.amount,
                reference: receipt.reference.clone(),
                created_at: rfc3339(receipt.at_ms),
            });
            members.payments = Some(payments.collect());
            let credits = books.credits.iter().map(|credit| GivenCredit {
                amount: credit.amount,
                reason: credit.reason.clone(),
                created_at: rfc3339(credit.at_ms),
            });
            members.credits = Some(credits.collect());
            // A return lowers the amount due one event before it changes the track, and a webhook can show that state.
            let is_confirmed = state.stock == StockTrack::Committed && state.ending.is_none();
            if is_confirmed || state.payment == PaymentTrack::Unknown {
                self.payment_status = state.external_track();
            }
        }
        for (at, amount) in &books.terms.included {
            self.adjustments.get_mut(*at).into_iter().for_each(|tax| tax.amount = *amount);
        }
        let is_due = state.stock == StockTrack::Committed && account.due > 0;
        self.set_additions(&Additions { terms: books.terms.clone(), account, members, is_due });
        self
    }

    /// The account of a view that carries no additions. Most orders have this one, and save the time for encoding it.
    fn implied_account(&self) -> Account {
        let refunded = self.refunded.amount();
        let refundable = self.refundable.map_or(0, |refundable| refundable.amount());
        Account { paid: refunded + refundable, refunded, ..Account::default() }
    }
}

impl Serialize for OrderView {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let additions = self.additions().map_err(ser::Error::custom)?;
        let account = additions.as_ref().map_or_else(|| self.implied_account(), |additions| additions.account);
        let order =
            WithAmounts { order: self, amounts: Amounts::of(account, self.currency).map_err(ser::Error::custom)? };
        let Some(extras) = &self.extras else { return order.serialize(to) };
        let mut json = serde_json::to_value(order).map_err(ser::Error::custom)?;
        extras.add_to(&mut json);
        if let Some(additions) = additions {
            additions.add_to(&mut json);
        }
        json.serialize(to)
    }
}

/// The schema of an order's whole JSON.
pub(crate) fn schema() -> RefOr<Schema> {
    let mut schema = OrderView::schema();
    if let RefOr::T(Schema::Object(order)) = &mut schema {
        for part in [Amounts::schema(), Members::schema()] {
            if let RefOr::T(Schema::Object(part)) = part {
                order.properties.extend(part.properties);
                order.required.extend(part.required);
            }
        }
        let text = |description: &str| ObjectBuilder::new().schema_type(Type::String).description(Some(description));
        let mut statuses = json!(PaymentTrack::schema())["enum"].as_array().cloned().unwrap_or_default();
        statuses.push(DUE.into());
        let texts = [
            ("payment_status", text("The status of its payment.").enum_values(Some(statuses))),
            ("payment", text("Present if the customer pays outside the gateway.").enum_values(Some(["external"]))),
            ("reservation", text("The id of the reservation that the order was placed with.")),
        ];
        order.properties.extend(texts.map(|(name, schema)| (name.to_owned(), schema.into())));
    }
    schema
}
