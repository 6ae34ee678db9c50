//! Lists of orders, payments, reservations and stock. An entry has the same form as a `GET` of that resource.

use crate::{
    Order, OrderView, Payment, PaymentView, Reservation, ReservationView, Stock, StockView,
    openapi::{
        ConsistencyParam, OrderFilters, PageParams, PaymentFilters, ProblemResponse, ReservationFilters, StockFilters,
    },
    order::{self, CUSTOMER_ID_CHARS_MAX, Status, lists},
    payment, reservation,
    stock::{self, ON_HAND_MAX, change, sku},
};
use axum::{Json, extract::State, http::Uri};
use futures::future::try_join_all;
use quorate_entity::{EntityKey, newest_first};
use quorate_http::{
    Api, Routes,
    extract::{Params, invalid},
    lists::{Asked, Entry, Part, no_place, page, place_by, time, unavailable},
    problem::{Code, Problem},
    reply::List,
    resource::Shown,
    routes,
};
use quorate_runtime::{
    __private::Searched,
    cluster::{Consistency, Listing, Place},
};
use std::ops::RangeInclusive;
use utoipa::{IntoParams, ToSchema};

/// SKUs that a filter reads at a time.
const FILTER_STEP: usize = 100;
const EMAIL_CHARS_MAX: usize = 254;
const NUMBER_CHARS_MAX: usize = 32;

pub fn routes() -> Routes {
    routes![orders, payments, reservations, inventory]
}

/// The filters of orders that staff work from.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
pub struct WorkFilters {
    /// `due`: only confirmed orders that are paid outside the gateway, and not in full yet.
    #[param(inline)]
    payment_status: Option<PaymentFilter>,
    /// `true`: only orders with units that should leave now. `false`: only the others. An order is to ship from its
    /// confirmation until its last unit is shipped or cancelled, even if its invoice is unpaid or a refund needs
    /// attention. It is not to ship while a dispute holds it. Neither is it after a full refund or credit, unless its
    /// remaining units were free or staff have acknowledged a refund at the gateway.
    to_ship: Option<bool>,
}

/// The payment statuses that have a list.
#[derive(Clone, Copy, ToSchema)]
#[schema(rename_all = "lowercase")]
enum PaymentFilter {
    Due,
}

impl WorkFilters {
    fn of(params: &mut Params) -> Result<Self, Problem> {
        Ok(Self {
            payment_status: params.choice("payment_status", &[("due", PaymentFilter::Due)])?,
            to_ship: params.optional_flag("to_ship")?,
        })
    }
}

/// List orders, newest first.
///
/// All filters can be combined. `starting_after` accepts any order, even one that no longer matches the filters. Orders
/// that are added or changed between two pages never cause another order to be repeated or skipped. The list needs every
/// shard: if one of them cannot answer, the request fails.
///
/// A page with several filters ends early if its time is up. If it has no order by then, the response is 429, and the
/// problem's member `starting_after` has the value with which the search continues.
///
/// Each filter but `to_ship=false` uses an index, and several filters together cost as much as the one with the fewest
/// orders. An order's number comes from the first ten characters after `ord_`. If your program chooses ids with 26
/// characters there, let the first ten differ: a search for a number fails if more than 256 ids share it in one shard.
#[utoipa::path(
    get, operation_id = "list_orders", path = "/v1/orders", tag = "orders",
    params(OrderFilters, WorkFilters, PageParams, ConsistencyParam),
    responses(
        (status = 200, description = "A page of orders", body = List<OrderView>),
        (status = 400, response = ProblemResponse), (status = 429, response = ProblemResponse),
        (status = 503, response = ProblemResponse),
    )
)]
pub async fn orders(State(api): State<Api>, uri: Uri) -> Result<Json<List<OrderView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let asked = Asked::of(&mut params)?;
    let search = OrderSearch::of(&mut params)?;
    params.finish()?;
    let after = match asked.starting_after {
        Some(ref id) => Some(place_of(&api, id, asked.consistency).await?),
        None => None,
    };
    match search.read_page(&api, after, asked.limit, asked.consistency).await? {
        Found::Part(part) => Ok(part.into()),
        Found::NothingUpTo(place) => {
            let detail = format!("no order has matched so far; continue with starting_after={}", place.id);
            Err(Problem::new(Code::Overloaded, detail).retry_after(1).with("starting_after", place.id.into()))
        }
    }
}

/// The result of the search for one page.
enum Found<V> {
    Part(Part<V>),
    /// The time has ended, and no entry up to this position matches.
    NothingUpTo(Place),
}

impl<V> Found<V> {
    /// Merges the results of several lists. Nothing is known after the position at which one of them has stopped.
    fn merge(results: Vec<Self>, limit: usize) -> Self {
        let mut parts = Vec::new();
        let mut stops = Vec::new();
        for result in results {
            match result {
                Self::Part(part) => parts.push(part),
                Self::NothingUpTo(place) => stops.push(place),
            }
        }
        let mut merged = Part::merge(parts, limit);
        let Some(stop) = stops.into_iter().min() else { return Self::Part(merged) };
        merged.found.retain(|entry| entry.place <= stop);
        if merged.found.is_empty() {
            return Self::NothingUpTo(stop);
        }
        Self::Part(Part { has_more: true, ..merged })
    }
}

/// The lists that together contain the orders that match all filters.
#[derive(Clone)]
pub struct OrderSearch {
    listings: Vec<Listing>,
    to_ship: Option<bool>,
}

impl OrderSearch {
    pub fn of(params: &mut Params) -> Result<Self, Problem> {
        let customer = text(params, "customer_id", CUSTOMER_ID_CHARS_MAX)?;
        let search = text(params, "search", EMAIL_CHARS_MAX)?;
        let number = text(params, "number", NUMBER_CHARS_MAX)?.as_deref().map(listed_number);
        let checked = |sku: String| sku::check(&sku).map(|()| sku).map_err(|what| invalid("sku", what));
        let sku = text(params, "sku", sku::CHARS_MAX)?.map(|sku| checked(sku::normal(&sku))).transpose()?;
        let email = text(params, "email", EMAIL_CHARS_MAX)?.as_deref().map(listed_email);
        let metadata = params.take("metadata")?;
        if metadata.as_ref().is_some_and(|pair| !pair.contains('=')) {
            return Err(invalid("metadata", "must be KEY=VALUE, for example metadata=channel%3Dweb"));
        }
        let statuses = params.choices("status", &Status::ALL.map(|status| (status.name(), status)))?;
        let WorkFilters { payment_status, to_ship } = WorkFilters::of(params)?;
        let created = created(params)?;
        // A shard begins with the first list, so those that are usually short come first.
        let lists = [
            (lists::NUMBER, number),
            (lists::EMAIL, email),
            (lists::CUSTOMER, customer),
            (lists::UNPAID, payment_status.map(|PaymentFilter::Due| String::new())),
            (lists::METADATA, metadata),
            (lists::SKU, sku),
        ];
        let filters: Vec<_> = lists.into_iter().filter_map(|(list, of)| Some((list, of?))).collect();
        let statuses = if to_ship == Some(true) {
            let is_asked = |status: &Status| statuses.is_empty() || statuses.contains(status);
            lists::TO_SHIP_STATUSES.into_iter().filter(is_asked).map(Some).collect()
        } else if statuses.is_empty() {
            vec![None]
        } else {
            statuses.into_iter().map(Some).collect()
        };
        let meanings = search.map_or(vec![None], |text| meanings_of(&text).map(Some).into());
        let mut listings = Vec::new();
        for meaning in meanings {
            for status in &statuses {
                let status = status.map(|status| (lists::STATUS, status.name().to_owned()));
                let mut all = meaning.iter().chain(&filters).cloned().chain(status);
                let (list, of) = all.next().unwrap_or((lists::ALL, String::new()));
                let listing = all.fold(Listing::of(list, of), |listing, (list, of)| listing.and(list, of));
                listings.push(listing.orders(created.clone()));
            }
        }
        Ok(Self { listings, to_ship })
    }

    /// True if the search has only orders to ship.
    pub fn is_to_ship(&self) -> bool {
        self.to_ship == Some(true)
    }

    /// Searches until it has an order, or until the lists end.
    pub async fn read(
        &self,
        api: &Api,
        mut after: Option<Place>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Part<OrderView>, Problem> {
        loop {
            match self.read_page(api, after, limit, consistency).await? {
                Found::Part(part) => return Ok(part),
                Found::NothingUpTo(place) => after = Some(place),
            }
        }
    }

    /// Searches for at most the time that a list has.
    async fn read_page(
        &self,
        api: &Api,
        after: Option<Place>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Found<OrderView>, Problem> {
        let listings = self.listings.iter().map(|listing| listing.clone().after(after.clone()).limit(limit));
        let searches: Vec<_> = listings.map(|listing| search_orders(api, listing, self.to_ship, consistency)).collect();
        Ok(Found::merge(try_join_all(searches).await?, limit))
    }
}

/// The lists in which the parameter `search` looks for its text.
fn meanings_of(text: &str) -> [(&'static str, String); 4] {
    [
        (lists::NUMBER, listed_number(text)),
        (lists::EMAIL, listed_email(text)),
        (lists::CUSTOMER, text.to_owned()),
        (lists::SKU, sku::normal(text)),
    ]
}

fn listed_number(number: &str) -> String {
    number.trim_start_matches('#').to_ascii_uppercase()
}

fn listed_email(email: &str) -> String {
    email.trim().to_lowercase()
}

async fn search_orders(
    api: &Api,
    listing: Listing,
    to_ship: Option<bool>,
    consistency: Consistency,
) -> Result<Found<OrderView>, Problem> {
    let keep = |state: &order::OrderState| to_ship.is_none_or(|wanted| state.is_to_ship() == wanted);
    let searched = api.cluster.search::<Order>(&listing.consistency(consistency), keep).await;
    let page = match searched.map_err(|error| unavailable(error, consistency))? {
        Searched::Found(page) => page,
        Searched::NothingUpTo(place) => return Ok(Found::NothingUpTo(place)),
    };
    let entries = page.data.into_iter().filter_map(|order| {
        let view = Order::view(&order.place.id, &order.state, order.version)?;
        Some(Entry { place: order.place, version: order.version, view })
    });
    Ok(Found::Part(Part { found: entries.collect(), has_more: page.has_more }))
}

/// List payments, newest first: those of orders and standalone ones.
#[utoipa::path(
    get, operation_id = "list_payments", path = "/v1/payments", tag = "payments",
    params(PaymentFilters, PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of payments", body = List<PaymentView>)),
)]
pub async fn payments(State(api): State<Api>, uri: Uri) -> Result<Json<List<PaymentView>>, Problem> {
    let statuses = payment::Status::ALL.map(|status| (status.name(), status.name()));
    let created = |state: &payment::State| state.exists().then_some(state.created_at_ms);
    let (asked, _, listing) = by_status::<Payment>(&api, &uri, &statuses, created).await?;
    page::<Payment>(&api, &asked, listing).await
}

/// List standalone reservations, newest first. Those of orders are part of their order.
#[utoipa::path(
    get, operation_id = "list_reservations", path = "/v1/reservations", tag = "reservations",
    params(ReservationFilters, PageParams, ConsistencyParam),
    responses((status = 200, description = "A page of reservations", body = List<ReservationView>)),
)]
pub async fn reservations(State(api): State<Api>, uri: Uri) -> Result<Json<List<ReservationView>>, Problem> {
    let statuses = reservation::Status::ALL.map(|status| (status.name(), status.name()));
    let created = |state: &reservation::State| state.exists().then_some(state.created_at_ms);
    let (asked, status, listing) = by_status::<Reservation>(&api, &uri, &statuses, created).await?;
    let now_ms = api.cluster.now_ms();
    // An expired reservation is in the list of the held ones until its timer fires.
    let keep = |state: &reservation::State| status.is_none_or(|status| state.status_at(now_ms).name() == status);
    let view = |id: &str, state: &reservation::State, version| ReservationView::at(id, state, version, now_ms);
    Ok(Part::read_where::<Reservation>(&api, &listing.limit(asked.limit), asked.consistency, keep, view).await?.into())
}

/// The requested page, status and listing, for entities that are in the lists `all` and `status`.
async fn by_status<E: Shown>(
    api: &Api,
    uri: &Uri,
    statuses: &[(&'static str, &'static str)],
    created_at_ms: impl Fn(&E::State) -> Option<u64>,
) -> Result<(Asked, Option<&'static str>, Listing), Problem> {
    let mut params = Params::of(uri)?;
    let asked = Asked::of(&mut params)?;
    let status = params.choice("status", statuses)?;
    params.finish()?;
    let after = match &asked.starting_after {
        Some(id) if EntityKey::new("", id.as_str()).is_ok() => {
            let place = place_by::<E>(api, id, asked.consistency, created_at_ms).await?;
            Some(place.ok_or_else(|| no_place(id, E::NAMED))?)
        }
        Some(id) => return Err(no_place(id, E::NAMED)),
        None => None,
    };
    let listing = status.map_or_else(|| Listing::of(lists::ALL, ""), |status| Listing::of(lists::STATUS, status));
    Ok((asked, status, listing.after(after)))
}

/// List stock, sorted by SKU. Filters apply to all SKUs.
///
/// `available_max` up to 1,000 and a `search` of at least 3 characters use an index. Other values read all SKUs, and so
/// does any filter during an upgrade from 0.1.5.
#[utoipa::path(
    get, operation_id = "list_stock", path = "/v1/inventory", tag = "inventory",
    params(StockFilters, PageParams, ConsistencyParam),
    responses(
        (status = 200, description = "A page of stock items; `starting_after` is a SKU", body = List<StockView>),
        (status = 400, response = ProblemResponse), (status = 429, response = ProblemResponse),
        (status = 503, response = ProblemResponse),
    )
)]
pub async fn inventory(State(api): State<Api>, uri: Uri) -> Result<Json<List<StockView>>, Problem> {
    let mut params = Params::of(&uri)?;
    let asked = Asked::of(&mut params)?;
    let search = StockSearch::of(&mut params)?;
    params.finish()?;
    let after = match asked.starting_after.as_deref().map(sku::normal) {
        // The list is sorted by name, so any valid name marks a position, even without a stock item.
        Some(sku) if sku::check(&sku).is_ok() || EntityKey::check_id(&sku).is_ok() => {
            Some(Place { order: 0, id: sku::entity_id(&sku).into_owned() })
        }
        Some(sku) => return Err(no_place(&sku, "SKU")),
        None => None,
    };
    Ok(search.read(&api, after, asked.limit, asked.consistency).await?.into())
}

/// Filters of stock. A search checks the SKUs of the lists that come closest, until a page is full.
#[derive(Clone)]
pub struct StockSearch {
    available_max: Option<i64>,
    /// In lower case.
    text: Option<String>,
}

impl StockSearch {
    pub fn of(params: &mut Params) -> Result<Self, Problem> {
        let text = text(params, "search", sku::CHARS_MAX)?;
        if text.as_ref().is_some_and(|text| text.contains(char::is_control)) {
            return Err(invalid("search", "must not contain control characters"));
        }
        let available_max = params.signed("available_max")?;
        if available_max.is_some_and(|most| most.unsigned_abs() > ON_HAND_MAX) {
            return Err(invalid("available_max", format!("must be from -{ON_HAND_MAX} to {ON_HAND_MAX}")));
        }
        Ok(Self { available_max, text: text.map(|text| sku::normal(&text).to_lowercase()) })
    }

    pub async fn read(
        &self,
        api: &Api,
        mut after: Option<Place>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Part<StockView>, Problem> {
        let is_filtered = self.available_max.is_some() || self.text.is_some();
        let candidates = stock::lists::candidates(&api.cluster, self.available_max, self.text.as_deref());
        let candidates = candidates.consistency(consistency).limit(if is_filtered { FILTER_STEP } else { limit });
        let (mut found, mut has_more) = (Vec::new(), true);
        // With a filter, only one more match shows that there is another page.
        while has_more && (found.is_empty() || is_filtered && found.len() <= limit) {
            let searched = api.cluster.search::<Stock>(&candidates.clone().after(after), |_| true).await;
            let page = match searched.map_err(|error| unavailable(error, consistency))? {
                Searched::Found(page) => page,
                Searched::NothingUpTo(place) => {
                    after = Some(place);
                    continue;
                }
            };
            after = page.data.last().map(|stock| stock.place.clone());
            has_more = page.has_more && after.is_some();
            for stock in page.data {
                let view = Stock::view(&stock.place.id, &stock.state, stock.version);
                found.extend(view.filter(|view| self.matches(view)).map(|view| (stock.place, view)));
            }
        }
        has_more |= found.len() > limit;
        let (places, mut views): (Vec<_>, Vec<_>) = found.into_iter().take(limit).unzip();
        change::complete(&api.cluster, &mut views).await;
        let found = places.into_iter().zip(views).map(|(place, view)| Entry { place, version: view.version, view });
        Ok(Part { found: found.collect(), has_more })
    }

    fn matches(&self, stock: &StockView) -> bool {
        self.available_max.is_none_or(|most| stock.available <= most)
            && self.text.as_ref().is_none_or(|text| stock.sku.to_lowercase().contains(text))
    }
}

fn text(params: &mut Params, name: &'static str, chars_max: usize) -> Result<Option<String>, Problem> {
    let text = params.take(name)?;
    match text.as_ref().map(|text| text.chars().count()) {
        Some(0) => Err(invalid(name, "must not be empty")),
        Some(chars) if chars > chars_max => Err(invalid(name, format!("must have at most {chars_max} characters"))),
        _ => Ok(text),
    }
}

/// The sort keys of entities created from `created_after` (inclusive) to `created_before` (exclusive).
fn created(params: &mut Params) -> Result<RangeInclusive<u64>, Problem> {
    let from = time(params, "created_after")?.unwrap_or(0);
    let before = time(params, "created_before")?;
    Ok(match before {
        // Nothing is older than the epoch.
        Some(0) => empty(),
        Some(before) => newest_first(before - 1)..=newest_first(from),
        None => 0..=newest_first(from),
    })
}

#[allow(clippy::reversed_empty_ranges)]
fn empty() -> RangeInclusive<u64> {
    1..=0
}

/// The position of an order in the lists. It never changes.
async fn place_of(api: &Api, id: &str, consistency: Consistency) -> Result<Place, Problem> {
    if !id.starts_with("ord_") || EntityKey::new("", id).is_err() {
        return Err(no_place(id, "order"));
    }
    let created = |state: &order::OrderState| state.details.as_ref().map(|details| details.created_at_ms);
    place_by::<Order>(api, id, consistency, created).await?.ok_or_else(|| no_place(id, "order"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn params(query: &str) -> Params {
        Params::of(&format!("/x?{query}").parse().expect("a URI")).expect("well-formed")
    }

    #[test]
    fn merged_page_ends_where_one_list_has_run_out_of_time() {
        let place = |order: u64| Place { order, id: format!("ord_{order}") };
        let merged = |stops: &[u64]| {
            let found = [3, 8].map(|order| Entry { place: place(order), version: 1, view: order }).into();
            let mut results = vec![Found::Part(Part { found, has_more: false })];
            results.extend(stops.iter().map(|stop| Found::NothingUpTo(place(*stop))));
            match Found::merge(results, 20) {
                Found::Part(part) => Ok((part.found.iter().map(|entry| entry.view).collect::<Vec<_>>(), part.has_more)),
                Found::NothingUpTo(place) => Err(place.order),
            }
        };
        assert_eq!(merged(&[]), Ok((vec![3, 8], false)));
        assert_eq!(merged(&[9]), Ok((vec![3, 8], true)));
        assert_eq!(merged(&[9, 5]), Ok((vec![3], true)));
        assert_eq!(merged(&[5, 2]), Err(2));
    }

    #[test]
    fn a_span_of_time_has_its_beginning_and_not_its_end() {
        let (day, next) = (86_400_000, 2 * 86_400_000);
        let span = |query: &str| created(&mut params(query)).expect("times");
        let orders = span("created_after=1970-01-02T00:00:00Z&created_before=1970-01-03T00:00:00Z");
        let holds = [day - 1, day, next - 1, next].map(|at_ms| orders.contains(&newest_first(at_ms)));
        assert_eq!(holds, [false, true, true, false]);
        assert!(span("").contains(&newest_first(0)) && span("").contains(&newest_first(next)));
        for nothing in [
            "created_before=1970-01-01T00:00:00Z",
            "created_after=1970-01-03T00:00:00Z&created_before=1970-01-02T00:00:00Z",
            "created_after=1970-01-02T00:00:00Z&created_before=1970-01-02T00:00:00Z",
        ] {
            assert!(span(nothing).is_empty(), "{nothing}");
        }
    }

    #[test]
    fn a_time_that_is_none_is_named() {
        for name in ["created_after", "created_before"] {
            let problem = created(&mut params(&format!("{name}=2026-11-23"))).expect_err("refused");
            assert_eq!((problem.code, problem.errors[0].field.as_str()), (Code::InvalidParameter, name));
        }
    }
}
