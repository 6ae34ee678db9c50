//! Exports of orders and stock. Programs rely on the names and positions of columns: append new ones.

mod lines;

use crate::{
    Money, OrderView, StockView,
    lists::{OrderSearch, StockSearch, WorkFilters},
    openapi::{ConsistencyParam, ExportParams, OrderFilters, StockFilters},
    order::AdjustmentKind,
};
use axum::{extract::State, http::Uri, response::Response};
use jiff::{Timestamp, tz::TimeZone};
use lines::LineRow;
use quorate_http::{
    Api, Routes,
    extract::{Params, invalid},
    problem::Problem,
    reply, routes,
    table::{Columns, Format, export, export_rows},
};
use utoipa::{IntoParams, ToSchema};

/// Entries that an export reads at a time.
const STEP: usize = 100;

pub fn routes() -> Routes {
    routes![orders, inventory]
}

/// The thing that one row of an export of orders describes.
#[derive(Clone, Copy, ToSchema)]
#[schema(rename_all = "lowercase")]
enum Rows {
    Orders,
    Lines,
}

/// The query parameters that only the export of orders has.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
struct OrderExportParams {
    /// `orders` (the default), or `lines`: one row for each line of an order. With `to_ship=true`, only the lines
    /// that have units left to ship.
    #[param(inline)]
    rows: Option<Rows>,
    /// The time zone in which `created_at` is written, by its name in the IANA database. The default is UTC.
    #[param(value_type = Option<String>, example = "Europe/Berlin")]
    timezone: Option<TimeZone>,
}

impl OrderExportParams {
    fn of(params: &mut Params) -> Result<Self, Problem> {
        let rows = params.choice("rows", &[("orders", Rows::Orders), ("lines", Rows::Lines)])?;
        let timezone = params.take("timezone")?.map(|name| TimeZone::get(&name)).transpose();
        let unknown = |_| invalid("timezone", "is no time zone; write one such as \"Europe/Berlin\" or \"UTC\"");
        Ok(Self { rows, timezone: timezone.map_err(unknown)? })
    }
}

/// Export orders as a table, newest first: CSV with the most important columns, or whole orders as JSON Lines.
///
/// The columns are `id`, `number`, `created_at`, `status`, `payment_status`, `fulfillment_status`, `customer_id`,
/// `email`, `currency`, `subtotal`, `total`, `refunded`, `items`, both addresses from `shipping_name` to
/// `billing_phone`, `tax`, `shipping`, `discount`, `tax_included`, `amount_due`, `payment`, `reservation`,
/// `amount_paid`, `amount_credited`, `amount_lost` and `amount_owed`. Each amount has a second column that ends in
/// `_major`, with the currency's decimals.
///
/// With `rows=lines`, the columns are `order_id`, those from `number` to `currency`, `line`, `sku`, `name`, `quantity`,
/// `unit_price`, `amount`, `stocked`, `shipped`, `returned`, `cancelled`, `left_to_ship`, the shipping address,
/// `unit_price_major` and `amount_major`. Tax, shipping, discounts and payments are left out, so no sum counts them
/// twice. All unshipped units of a cancelled, rejected or expired order count as `cancelled`.
#[utoipa::path(
    get, operation_id = "export_orders", path = "/v1/orders/export", tag = "orders",
    params(OrderFilters, WorkFilters, ExportParams, OrderExportParams, ConsistencyParam),
    responses(
        (status = 200, description = "All matching orders", content((String = "text/csv"), (String = "application/jsonl"))),
    ),
)]
pub async fn orders(State(api): State<Api>, uri: Uri) -> Result<Response, Problem> {
    let mut params = Params::of(&uri)?;
    let (format, consistency) = (Format::of(&mut params)?, reply::consistency(&mut params)?);
    let OrderExportParams { rows, timezone } = OrderExportParams::of(&mut params)?;
    let search = OrderSearch::of(&mut params)?;
    params.finish()?;
    let lines_of = if search.is_to_ship() { LineRow::left_to_ship } else { LineRow::all_of };
    let read = move |after| {
        let (api, search, timezone) = (api.clone(), search.clone(), timezone.clone());
        async move {
            let mut part = search.read(&api, after, STEP, consistency).await?;
            if let Some(timezone) = &timezone {
                part.found.iter_mut().for_each(|order| make_local(&mut order.view.created_at, timezone));
            }
            Ok(part)
        }
    };
    match rows.unwrap_or(Rows::Orders) {
        Rows::Orders => export(format, "orders", read).await,
        Rows::Lines => export_rows(format, "order-lines", read, lines_of).await,
    }
}

/// Export stock as a table, sorted by SKU. `POST /v1/inventory/import` accepts the file as it is.
#[utoipa::path(
    get, operation_id = "export_stock", path = "/v1/inventory/export", tag = "inventory",
    params(StockFilters, ExportParams, ConsistencyParam),
    responses(
        (status = 200, description = "The stock of every matching SKU", content((String = "text/csv"), (String = "application/jsonl"))),
    ),
)]
pub async fn inventory(State(api): State<Api>, uri: Uri) -> Result<Response, Problem> {
    let mut params = Params::of(&uri)?;
    let (format, consistency) = (Format::of(&mut params)?, reply::consistency(&mut params)?);
    let search = StockSearch::of(&mut params)?;
    params.finish()?;
    let read = move |after| {
        let (api, search) = (api.clone(), search.clone());
        async move { search.read(&api, after, STEP, consistency).await }
    };
    export(format, "inventory", read).await
}

impl Columns for OrderView {
    const COLUMNS: &'static [(&'static str, &'static str)] = &[
        ("id", "/id"),
        ("number", "/number"),
        ("created_at", "/created_at"),
        ("status", "/status"),
        ("payment_status", "/payment_status"),
        ("fulfillment_status", "/fulfillment_status"),
        ("customer_id", "/customer_id"),
        ("email", "/email"),
        ("currency", "/currency"),
        ("subtotal", "/subtotal/amount"),
        ("total", "/total/amount"),
        ("refunded", "/refunded/amount"),
        ("items", "/items"),
        ("shipping_name", "/shipping_address/name"),
        ("shipping_line1", "/shipping_address/line1"),
        ("shipping_line2", "/shipping_address/line2"),
        ("shipping_city", "/shipping_address/city"),
        ("shipping_state", "/shipping_address/state"),
        ("shipping_postal_code", "/shipping_address/postal_code"),
        ("shipping_country", "/shipping_address/country"),
        ("shipping_phone", "/shipping_address/phone"),
        ("billing_name", "/billing_address/name"),
        ("billing_line1", "/billing_address/line1"),
        ("billing_line2", "/billing_address/line2"),
        ("billing_city", "/billing_address/city"),
        ("billing_state", "/billing_address/state"),
        ("billing_postal_code", "/billing_address/postal_code"),
        ("billing_country", "/billing_address/country"),
        ("billing_phone", "/billing_address/phone"),
    ];
    const FIGURES: &'static [&'static str] = &[
        "tax",
        "shipping",
        "discount",
        "subtotal_major",
        "tax_major",
        "shipping_major",
        "discount_major",
        "total_major",
        "refunded_major",
        "tax_included",
        "amount_due",
        "tax_included_major",
        "amount_due_major",
        "payment",
        "reservation",
        "amount_paid",
        "amount_credited",
        "amount_lost",
        "amount_owed",
        "amount_paid_major",
        "amount_credited_major",
        "amount_lost_major",
        "amount_owed_major",
    ];
    const TOO_LONG: &'static str = "too long for a cell; export with rows=lines";

    fn figures(&self) -> Vec<String> {
        let sum = |kind| self.adjustments.iter().filter(|one| one.kind == kind).map(|one| one.amount).sum::<i64>();
        let sums = [AdjustmentKind::Tax, AdjustmentKind::Shipping, AdjustmentKind::Discount].map(sum);
        let [subtotal, total, refunded] = [&self.subtotal, &self.total, &self.refunded].map(Money::amount);
        let amounts = [subtotal].into_iter().chain(sums).chain([total, refunded]);
        let majors = amounts.map(|amount| major(amount, self.currency.exponent()));
        let mut cells: Vec<_> = sums.iter().map(i64::to_string).chain(majors).collect();
        let included = self.adjustments.iter().filter(|one| one.included.is_some()).map(|one| one.amount).sum::<i64>();
        let due = self.amount_due.as_ref().map_or(0, Money::amount);
        cells.extend([included, due].map(|amount| amount.to_string()));
        cells.extend([included, due].map(|amount| major(amount, self.currency.exponent())));
        cells.push(if self.payment.is_some() { "external" } else { "gateway" }.to_owned());
        // An order's request accepts only ids that begin with `res_`, so a spreadsheet reads this cell as text.
        cells.push(self.reservation.clone().unwrap_or_default());
        let amounts =
            [&self.amount_paid, &self.amount_credited, &self.amount_lost, &self.amount_owed].map(Money::amount);
        cells.extend(amounts.map(|amount| amount.to_string()));
        cells.extend(amounts.map(|amount| major(amount, self.currency.exponent())));
        cells
    }
}

impl Columns for StockView {
    const COLUMNS: &'static [(&'static str, &'static str)] = &[
        ("sku", "/sku"),
        ("on_hand", "/on_hand"),
        ("backorder_limit", "/backorder_limit"),
        ("reserved", "/reserved"),
        ("available", "/available"),
        ("committed", "/committed"),
        ("backordered", "/backordered"),
        ("unshipped", "/unshipped"),
    ];
}

/// Writes an RFC 3339 time with the day, the hour and the offset that it has in a time zone.
fn make_local(time: &mut String, timezone: &TimeZone) {
    if let Ok(at) = time.parse::<Timestamp>() {
        *time = format!("{:.3}", at.display_with_offset(timezone.to_offset(at)));
    }
}

/// Minor units as major units, with this many digits after the point.
fn major(amount: i64, digits: u8) -> String {
    let unit = 10_i64.pow(u32::from(digits));
    match usize::from(digits) {
        0 => amount.to_string(),
        digits => format!("{}.{:0digits$}", amount / unit, amount % unit),
    }
}
