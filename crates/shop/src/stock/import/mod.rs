//! `POST /v1/inventory/import`: reads the whole file into a plan, and then sets each SKU by itself.
//!
//! ```text
//! Upload ─▶ table (columns) or json ─▶ Plan ─▶ stock entities ─▶ ImportedStock
//!                                       └─ any error: 422, and nothing changes
//! ```
//!
//! The export of another shop is the exception: an error in a cell refuses only its SKU. Such a shop allows rows that
//! we do not, and they would be in each of its exports again.
//!
//! A row with two meanings also refuses only its SKU, in any file (`doubts`, `new_skus`). A warning never reports a
//! doubt: it says how the import got a number.
//!
//! All rows of a refused SKU are left out, because a sum without one location would be wrong. Any file but such an
//! export is refused as a whole, because its author can correct it, and one wrong row often shows a wrong column.

mod answer;
mod changes;
mod columns;
mod doubts;
mod excluded;
mod flags;
mod json;
mod keys;
mod labels;
mod named;
mod new_skus;
mod plan;
mod source;
mod table;
mod units;
mod unknown;

pub use answer::{ImportedStock, RefusedRow};

use super::{
    Rejection, Setting, Stock,
    change::{self, Changed},
    sku,
};
use crate::openapi::{KeyHeader, ProblemResponse};
use axum::{
    extract::State,
    http::Uri,
    response::{IntoResponse, Response},
};
use changes::{DryRun, StockChange};
use doubts::Doubts;
use futures::{StreamExt, stream};
use named::NamedColumns;
use plan::{Plan, Row};
use quorate_entity::{Condition, Versions};
use quorate_http::{
    Api, Routes,
    conditions::Conditions,
    extract::Params,
    problem::{Code, Problem},
    reply, routes,
    table::{Syntax, Upload},
};
use quorate_runtime::{
    __private::Attempts,
    cluster::{AskError, AskOptions, Cluster, Consistency, Unavailable},
};
use std::time::Duration;

/// Maximum number of SKUs that an import changes at the same time.
const SKUS_IN_PROGRESS: usize = 64;
/// An import of more rows than this outlasts an election or an overload: it retries its rows.
const SHORT_ROWS_MAX: usize = 1000;
const RETRIES_MAX: u32 = 8;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The result of one row, unless the stock itself rejects it.
enum Imported {
    Set(Setting, Box<Changed>),
    Refused(RefusedRow),
}

pub fn routes() -> Routes {
    routes![import]
}

/// Set the units of many SKUs.
///
/// New SKUs are created, and a `backorder_limit` that is absent stays. The body is JSON, JSON Lines (`application/jsonl`), or
/// a table with a header, such as an export of this API or of another shop. It is in UTF-8, unless it has a byte order mark
/// or the content type has a `charset`. If a row is wrong, none is imported. In the export of another shop, only that row's
/// SKU is refused. So is a SKU whose row has two meanings: check `refused`. Each SKU changes by itself: send the request
/// again after 429 or 5xx.
///
/// A JSON item with both `backorder_limit` and `if_version` needs no units. An import reads all SKUs if it has a new
/// SKU or more than 1,000, unless each item has an `if_version`.
///
/// A table is wrong if a number is negative, has a fraction or is ambiguous, such as `1.234`, or if a spreadsheet has
/// damaged a SKU, as in `1.23457E+12`. It is also wrong if a SKU occurs twice at one location, a column or a row is
/// ambiguous, a total is not the sum of its locations, or a cell cannot be split or decoded.
#[utoipa::path(
    post, operation_id = "import_stock", path = "/v1/inventory/import", tag = "inventory",
    params(KeyHeader, DryRun, NamedColumns),
    request_body = json::Body,
    responses(
        (status = 200, description = "What was imported", body = ImportedStock),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn import(
    State(api): State<Api>,
    uri: Uri,
    conditions: Conditions,
    upload: Upload,
) -> Result<Response, Problem> {
    let mut params = Params::of(&uri)?;
    let DryRun { dry_run, changes } = DryRun::of(&mut params)?;
    let named = NamedColumns::of(&mut params)?;
    params.finish()?;
    conditions.refuse_version("several stock items have no common version")?;
    // The upload goes with the thread, so that the import counts as in progress even if its client has gone.
    let reading = tokio::task::spawn_blocking(move || {
        read(&upload, &named).map(|plan| (plan, named.identity(upload.identity()), upload))
    });
    let (mut plan, identity, _in_progress) =
        reading.await.map_err(|_| Problem::new(Code::Internal, "the file could not be read"))??;
    skip_totals(&api.cluster, &mut plan).await?;
    plan.answer.changes = changes.then(Vec::new);
    let options = (!dry_run).then(|| conditions.ask_options(&identity, &api.options));
    let (answer, replayed) = apply(&api.cluster, plan, options).await?;
    let mut response = axum::Json(ImportedStock { dry_run, ..answer }).into_response();
    if replayed {
        reply::mark_replayed(&mut response);
    }
    Ok(response)
}

fn read(upload: &Upload, named: &NamedColumns) -> Result<Plan, Problem> {
    match upload.decode()? {
        (text, Syntax::Delimited) => table::read(&text, named),
        (text, Syntax::Json) => named.refuse_for_json().and_then(|()| json::read_document(&text)),
        (text, Syntax::JsonLines) => named.refuse_for_json().and_then(|()| json::read_lines(&text)),
    }
}

/// A row that looks like a total is imported only if its SKU exists.
async fn skip_totals(cluster: &Cluster, plan: &mut Plan) -> Result<(), Problem> {
    for row in std::mem::take(&mut plan.totals) {
        let stock = cluster.entity::<Stock>(sku::entity_id(&row.sku)).state(Consistency::Linearizable).await?;
        if stock.state.levels.listed {
            plan.rows.push(row);
        } else {
            let detail = "the row is a total; if it is a SKU, create it first, or import it as JSON";
            plan.answer.skipped.note(row.line, &row.sku, "total", detail);
        }
    }
    Ok(())
}

/// Without `options` it is a dry run. Also returns true if the whole answer is a replay.
async fn apply(
    cluster: &Cluster,
    mut plan: Plan,
    options: Option<AskOptions>,
) -> Result<(ImportedStock, bool), Problem> {
    let retries = if plan.rows.len() > SHORT_ROWS_MAX { RETRIES_MAX } else { 0 };
    new_skus::refuse_doubtful(cluster, &mut plan, retries).await.map_err(|error| interrupted(error, 0))?;
    let Plan { rows, mut answer, doubts, .. } = plan;
    let doubts = &doubts;
    let results = stream::iter(rows).map(|row| {
        let (cluster, options) = (cluster.clone(), options.clone());
        async move {
            let result = Box::pin(import_row(&cluster, &row, doubts, options, retries)).await;
            (row, result)
        }
    });
    // In the order of the file, so that a replay lists the same rows.
    let mut results = results.buffered(SKUS_IN_PROGRESS);
    let mut replays = 0;
    while let Some((row, result)) = results.next().await {
        match result {
            Ok(Imported::Set(setting, changed)) => {
                if let Some(changes) = &mut answer.changes {
                    changes.extend(StockChange::of(setting, &changed));
                }
                replays += usize::from(changed.replayed);
                answer.add(&row, *changed);
            }
            Ok(Imported::Refused(refused)) => answer.refused.push(refused),
            // Nothing changed, so it makes no difference whether it was refused before.
            Err(AskError::Rejected(reason) | AskError::RejectedBefore(reason)) => {
                answer.refused.push(refusal(row.sku, &reason));
            }
            Err(error) => return Err(interrupted(error, if options.is_some() { answer.imported } else { 0 })),
        }
    }
    answer.refused.sort_unstable_by(|one, other| (&one.sku, &one.detail).cmp(&(&other.sku, &other.detail)));
    let is_replay = replays > 0 && replays == answer.imported;
    Ok((answer, is_replay))
}

async fn import_row(
    cluster: &Cluster,
    row: &Row,
    doubts: &Doubts,
    options: Option<AskOptions>,
    retries: u32,
) -> Result<Imported, AskError<Rejection>> {
    let doubt = with_retries(retries, || doubts.of_quantity(cluster, row)).await?;
    let has_key = options.as_ref().is_some_and(|options| options.idempotency.is_some());
    let condition = match doubt {
        None => row.condition(),
        // An earlier attempt may have set the SKU before the doubt arose. No version meets this condition, so the
        // command can only get that attempt's answer again.
        Some(_) if has_key => Condition { one_of: Some(Versions::Listed(Vec::new())), none_of: None },
        Some(refused) => return Ok(Imported::Refused(refused)),
    };
    let result = with_retries(retries, || set(cluster, row, options.clone(), condition.clone())).await;
    match result {
        Err(AskError::VersionMismatch { .. }) => Ok(Imported::Refused(doubt.unwrap_or_else(|| row.outdated()))),
        result => result,
    }
}

/// Repeats a call while the cluster is unavailable for a short time. If the outcome of one attempt is unknown, the error
/// of a later attempt does not replace that error.
async fn with_retries<T, E, F>(retries: u32, call: impl Fn() -> F) -> Result<T, AskError<Rejection>>
where
    F: Future<Output = Result<T, E>>,
    E: Into<AskError<Rejection>>,
{
    let mut attempts = Attempts::default();
    let mut attempt = 0;
    loop {
        let error = match call().await.map_err(Into::into) {
            Err(AskError::Unavailable(error)) => error,
            result => return result,
        };
        let is_brief = matches!(
            error,
            Unavailable::NoQuorum { .. }
                | Unavailable::OutcomeUnknown { .. }
                | Unavailable::Overloaded { .. }
                | Unavailable::TooOld { .. }
                | Unavailable::SettingDiffers { .. }
        );
        let error = attempts.failed(error);
        if !is_brief || attempt == retries {
            return Err(error.into());
        }
        attempt += 1;
        tokio::time::sleep(RETRY_PAUSE * attempt).await;
    }
}

async fn set(
    cluster: &Cluster,
    row: &Row,
    options: Option<AskOptions>,
    condition: Condition,
) -> Result<Imported, AskError<Rejection>> {
    let mut setting = row.setting();
    // The stock takes its unshipped units off a count. Those that the file has as sold are left out already.
    if row.sold > 0
        && let Some(super::Units::Counted(counted)) = &mut setting.units
        && let Some(survey) = super::survey::of(cluster, &row.sku, usize::MAX).await?
    {
        *counted += row.sold.min(survey.unshipped);
    }
    let is_dry_run = options.is_none();
    let changed = match options {
        Some(options) => change::set(cluster, &row.sku, setting, options, condition.clone()).await?,
        None => change::preview(cluster, &row.sku, setting).await?,
    };
    if is_dry_run && !condition.holds(changes::version_before(&changed)) {
        return Ok(Imported::Refused(row.outdated()));
    }
    Ok(Imported::Set(setting, Box::new(changed)))
}

fn refusal(sku: String, rejection: &Rejection) -> RefusedRow {
    if matches!(rejection, Rejection::NotFound) && sku::needs_escaped_path(&sku) {
        let detail = format!("`/v1/inventory/{sku}` is another path, so an import does not create this SKU; rename it");
        return RefusedRow { sku, reason: "reserved-name", detail };
    }
    RefusedRow { sku, reason: rejection.code(), detail: rejection.to_string() }
}

fn interrupted(error: AskError<Rejection>, imported: usize) -> Problem {
    let mut problem = Problem::of_ask(error, |reason| Problem::new(Code::Conflict, reason.to_string()));
    if imported > 0 {
        problem.detail = format!("at least {imported} SKUs were imported; for the next one: {}", problem.detail);
    }
    problem
}
