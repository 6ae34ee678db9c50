//! `/v1/inventory`.

use super::requests::{PutStockBody, UpdateStockBody};
use crate::{
    AdjustStock, Stock, StockView,
    fields::Checks,
    history,
    openapi::{ConsistencyParam, PageParams, ProblemResponse, WriteHeaders},
    problem::invalid,
    stock::{
        Event, Rejection, SetStock, Setting, archive,
        change::{self, Changed},
        sku,
    },
};
use axum::{
    extract::{Path, State},
    http::{StatusCode, Uri},
    response::Response,
};
use quorate_http::{
    Api, Routes,
    change::{Change, Form},
    conditions::Conditions,
    extract::{Params, invalid as invalid_parameter},
    problem::{Code, Problem},
    reply::{self, List},
    resource::Get,
    routes,
};
use quorate_runtime::{
    __private::Feature,
    cluster::{AskError, Cluster, Consistency, Recorded},
};
use serde::Serialize;
use utoipa::ToSchema;

/// Events read at a time while searching for changes by people.
const WINDOW: u64 = 100;

pub fn routes() -> Routes {
    routes![put, update, remove, adjust, adjustments, read]
}

/// Set the units of a SKU: those on hand, or the count of its shelf. Creates the SKU if it is new.
///
/// With `If-None-Match: *`, the request succeeds only if the SKU is new.
///
/// A refused change gets 409 `conflict`. The reason is `below-reserved` if `on_hand` would be less than `reserved`, and
/// `stock-limit` if more than 10¹² units would be on hand. During an upgrade from 0.1.5, a count below `unshipped` gets
/// `below-unshipped`.
#[utoipa::path(
    put, operation_id = "put_stock", path = "/v1/inventory/{sku}", tag = "inventory",
    params(("sku" = String, Path, description = "1 to 64 characters, percent-encoded", example = "mug-blue"), WriteHeaders),
    request_body = PutStockBody,
    responses(
        (status = 200, description = "The stock after it", body = StockView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn put(Path(sku): Path<String>, stock: Form<SetStock>) -> Result<Response, Problem> {
    set(new_sku(&sku)?, stock.check(|stock| stock.validate(true))?).await
}

/// Change the units on hand or the backorder limit of a SKU, and leave the other one as it is.
#[utoipa::path(
    patch, operation_id = "update_stock", path = "/v1/inventory/{sku}", tag = "inventory",
    params(("sku" = String, Path, example = "mug-blue"), WriteHeaders),
    request_body = UpdateStockBody,
    responses(
        (status = 200, description = "The stock after it", body = StockView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn update(Path(sku): Path<String>, stock: Form<SetStock>) -> Result<Response, Problem> {
    set(known_sku(&sku)?, stock.check(|stock| stock.validate(false))?).await
}

/// The response to the removal of a SKU.
#[derive(Serialize, ToSchema)]
struct DeletedStock {
    /// The SKU that was removed.
    #[schema(example = "mug-bleu")]
    sku: String,
    /// Always true.
    deleted: bool,
}

/// Remove a SKU, with its units on hand.
///
/// Responds with 409 and the reason `in-use` while units are reserved, backordered, or sold and not shipped.
///
/// Its old orders can still be returned and refunded, but those units do not bring it back. If you create it again, its
/// levels and its list of changes begin empty, and its `version` counts on.
#[utoipa::path(
    delete, operation_id = "delete_stock", path = "/v1/inventory/{sku}", tag = "inventory",
    params(("sku" = String, Path, example = "mug-bleu"), WriteHeaders),
    responses(
        (status = 200, description = "The SKU is removed", body = DeletedStock),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn remove(
    State(api): State<Api>,
    Path(sku): Path<String>,
    uri: Uri,
    conditions: Conditions,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    let sku = known_sku(&sku)?;
    api.cluster.require(Feature::SkuRemoval)?;
    let options = conditions.ask_options(b"{}", &api.options);
    let removed = change::remove(&api.cluster, &sku, options, conditions.condition()).await;
    let answer = removed.map_err(|error| Problem::of_ask(error, |reason| rejected(&sku, &reason)))?;
    Ok(reply::deleted(&DeletedStock { sku, deleted: true }, answer.replayed, answer.receipt))
}

/// Add units to the stock of a SKU, or remove them.
///
/// A change that takes more units than are free gets 409 `conflict` with the reason `insufficient-stock`. Backorders
/// never prevent a change: they wait for more units.
#[utoipa::path(
    post, operation_id = "adjust_stock", path = "/v1/inventory/{sku}/adjustments", tag = "inventory",
    params(("sku" = String, Path, example = "mug-blue"), WriteHeaders),
    request_body = AdjustStock,
    responses(
        (status = 200, description = "The stock after it", body = StockView),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn adjust(Path(sku): Path<String>, stock: Form<AdjustStock>) -> Result<Response, Problem> {
    let (sku, stock) = (known_sku(&sku)?, stock.check(AdjustStock::check)?);
    let (options, condition) = (stock.ask_options(), stock.conditions.condition());
    respond(&sku, change::adjust(&stock.api.cluster, &sku, stock.value, options, condition).await)
}

async fn set(sku: String, stock: Change<Setting>) -> Result<Response, Problem> {
    let (options, condition) = (stock.ask_options(), stock.conditions.condition());
    respond(&sku, change::set(&stock.api.cluster, &sku, stock.value, options, condition).await)
}

fn respond(sku: &str, changed: Result<Changed, AskError<Rejection>>) -> Result<Response, Problem> {
    let Changed { view, replayed, receipt, .. } =
        changed.map_err(|error| Problem::of_ask(error, |reason| rejected(sku, &reason)))?;
    Ok(reply::with_receipt(reply::written(StatusCode::OK, &view, view.version, replayed), receipt))
}

/// List the changes that people made to the stock of a SKU, newest first: the audit trail.
#[utoipa::path(
    get, operation_id = "list_adjustments", path = "/v1/inventory/{sku}/adjustments", tag = "inventory",
    params(("sku" = String, Path, example = "mug-blue"), PageParams, ConsistencyParam),
    responses(
        (status = 200, description = "A page of `put` and `adjusted` events", body = List<history::Event>),
    )
)]
pub async fn adjustments(
    State(api): State<Api>,
    Path(sku): Path<String>,
    uri: Uri,
) -> Result<axum::Json<List<history::Event>>, Problem> {
    let mut params = Params::of(&uri)?;
    let consistency = reply::consistency(&mut params)?;
    let sku = known_sku(&sku)?;
    // An event's id omits the prefix of the entity's id. A SKU has no prefix, so add one.
    let prefixed = format!("sku_{sku}");
    let asked = history::Asked::of(&mut params, &prefixed)?;
    params.finish()?;
    let trail = Trail { api: &api, sku: &sku, consistency };
    let changes = trail.before(asked.after, asked.limit + 1).await?;
    let shown = |(sequence, at_ms, fact)| history::Event::of(&prefixed, sequence, at_ms, &fact);
    let changes = changes.into_iter().map(shown).collect::<Result<_, _>>()?;
    Ok(axum::Json(asked.page(changes)))
}

/// Walks back through a stock's history, from one change by people to the previous one.
struct Trail<'a> {
    api: &'a Api,
    sku: &'a str,
    consistency: Consistency,
}

/// A change by people as the API shows it.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "snake_case")]
enum ManualChange {
    Put {
        on_hand: u64,
        backorder_limit: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        counted: Option<u64>,
    },
    Adjusted {
        delta: i64,
        reason: String,
    },
}

impl Trail<'_> {
    /// Up to `limit` changes before event number `after`, or the latest ones if it is 0.
    async fn before(&self, after: u64, limit: usize) -> Result<Vec<(u64, u64, ManualChange)>, Problem> {
        let mut next = self.start(after).await?;
        let mut changes = Vec::new();
        while next > 0 && changes.len() < limit {
            let looked_for = next;
            for Recorded { sequence, at_ms, event } in self.window(next).await?.into_iter().rev() {
                if let (true, Some(previous)) = (sequence == next, event.supply()) {
                    changes.extend(ManualChange::of(event).map(|change| (sequence, at_ms, change)));
                    next = previous;
                }
            }
            if next == looked_for {
                // Otherwise a lagging replica does not have the event yet, or the retention has deleted it.
                let Some(Recorded { sequence, at_ms, event }) = self.archived(next).await? else { break };
                next = event.supply().unwrap_or(0);
                changes.extend(ManualChange::of(event).map(|change| (sequence, at_ms, change)));
            }
        }
        changes.truncate(limit);
        Ok(changes)
    }

    async fn start(&self, after: u64) -> Result<u64, Problem> {
        if after > 0 {
            let seen = match self.window(after).await?.pop().filter(|seen| seen.sequence == after) {
                None => self.archived(after).await?,
                seen => seen,
            };
            let previous = seen.and_then(|seen| seen.event.supply());
            return previous.ok_or_else(|| invalid_parameter("starting_after", "is no adjustment of this stock item"));
        }
        let stock = self.api.cluster.entity::<Stock>(sku::entity_id(self.sku)).state(self.consistency).await?.state;
        let listed = stock.levels.listed.then_some(stock.last_supply);
        listed.ok_or_else(|| Problem::not_found("stock item", self.sku))
    }

    /// A change that a snapshot has removed from the history.
    async fn archived(&self, sequence: u64) -> Result<Option<Recorded<Event>>, Problem> {
        Ok(archive::read(&self.api.cluster, &sku::entity_id(self.sku), sequence, self.consistency).await?)
    }

    /// The last [`WINDOW`] events up to number `last`.
    async fn window(&self, last: u64) -> Result<Vec<Recorded<Event>>, Problem> {
        let after = last.saturating_sub(WINDOW);
        let stock = self.api.cluster.entity::<Stock>(sku::entity_id(self.sku));
        let mut events = stock.history(after, (last - after) as usize, self.consistency).await?;
        // After a restore, the numbers have a gap.
        events.retain(|event| event.sequence <= last);
        Ok(events)
    }
}

impl ManualChange {
    fn of(event: Event) -> Option<Self> {
        match event {
            Event::Put { on_hand, backorder_limit, .. } => Some(Self::Put { on_hand, backorder_limit, counted: None }),
            Event::Set { on_hand, backorder_limit, counted, .. } => {
                Some(Self::Put { on_hand, backorder_limit, counted })
            }
            Event::Adjusted { delta, reason, .. } => Some(Self::Adjusted { delta, reason }),
            _ => None,
        }
    }
}

/// Read the stock of a SKU.
#[utoipa::path(
    get, operation_id = "read_stock", path = "/v1/inventory/{sku}", tag = "inventory",
    params(("sku" = String, Path, example = "mug-blue"), ConsistencyParam),
    responses(
        (status = 200, description = "The stock", body = StockView),
        (status = 304, description = "The client has this version"),
    )
)]
pub async fn read(Path(sku): Path<String>, get: Get) -> Result<Response, Problem> {
    let sku = known_sku(&sku)?;
    let (view, applied_index) = view(&get.api.cluster, &sku, get.consistency).await?;
    Ok(get.respond(&view, view.version, applied_index))
}

/// The stock of a SKU, and the index of the last log entry that the replica had applied.
pub(crate) async fn view(cluster: &Cluster, sku: &str, consistency: Consistency) -> Result<(StockView, u64), Problem> {
    let found = cluster.entity::<Stock>(sku::entity_id(sku)).state(consistency).await?;
    let view = StockView::of(sku, &found.state, found.version);
    let mut view = view.ok_or_else(|| Problem::not_found("stock item", sku))?;
    change::complete(cluster, std::slice::from_mut(&mut view)).await;
    Ok((view, found.applied_index))
}

/// Checks the name of a SKU that may be new. A bad name is an error in the request here, not a 404.
pub(crate) fn new_sku(sku: &str) -> Result<String, Problem> {
    let mut checks = Checks::default();
    let sku = checks.sku("sku", sku);
    checks.finish(sku).map_err(invalid)
}

/// Checks the name of a SKU that must exist.
pub(crate) fn known_sku(sku: &str) -> Result<String, Problem> {
    new_sku(sku).map_err(|_| Problem::not_found("stock item", &sku.chars().take(sku::CHARS_MAX).collect::<String>()))
}

pub(crate) fn rejected(sku: &str, reason: &Rejection) -> Problem {
    match reason {
        Rejection::NotFound => Problem::not_found("stock item", sku),
        Rejection::BelowReserved { .. }
        | Rejection::InsufficientStock { .. }
        | Rejection::TooMany { .. }
        | Rejection::BelowUnshipped { .. }
        | Rejection::UnshippedUnknown
        | Rejection::InUse { .. }
        | Rejection::BelowBackorderLimit { .. } => {
            Problem::new(Code::Conflict, reason.to_string()).with("reason", reason.code().into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sku_that_cannot_be_a_name_is_a_field_error() {
        for bad in ["", " ", "a\tb", &"x".repeat(sku::CHARS_MAX + 1)] {
            let problem = new_sku(bad).expect_err("refused");
            assert_eq!((problem.code, problem.errors[0].field.as_str()), (Code::ValidationFailed, "sku"), "{bad:?}");
        }
        assert!(new_sku("mug-blue").is_ok());
    }

    #[test]
    fn a_refused_change_says_why() {
        let problem = rejected("mug", &Rejection::BelowReserved { on_hand: 1, reserved: 2 });
        assert_eq!((problem.code, &problem.extra[0]), (Code::Conflict, &("reason", "below-reserved".into())));
        assert!(problem.detail.contains('2'), "{}", problem.detail);
        assert_eq!(rejected("mug", &Rejection::NotFound).code, Code::NotFound);
    }
}
