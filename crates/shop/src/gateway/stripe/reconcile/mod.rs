//! `POST /admin/v1/reconcile`: compares the payments of a period with Stripe's records, one page per request.
//!
//! The steps of a [`Cursor`] run in this order, because each needs what the ones before it have recorded:
//!
//! ```text
//! the shop's payments ─▶ Stripe's intents ─▶ failed refunds ─▶ other refunds ─▶ disputes
//! ```
//!
//! A reconciliation only reads from Stripe. It records a difference with the report that a webhook would have sent, so it
//! is safe beside webhooks and clients, and safe to repeat.

pub(crate) mod compare;
mod cursor;
mod difference;
mod run;

use crate::{gateway::settings, openapi::ProblemResponse, payment::routes::AuthorizationValidity};
use axum::{Extension, Json};
use cursor::Cursor;
use difference::Difference;
use quorate_http::{
    Routes,
    change::OptionalChange,
    problem::{Code, Problem},
    routes,
    time::{parse_rfc3339, rfc3339},
};
use run::Run;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use utoipa::ToSchema;

const DAY_MS: u64 = 86_400_000;
/// The period of a request without `since`. Stripe keeps its events for as long.
const PERIOD_MS: u64 = 30 * DAY_MS;
/// A client's clock may be this far ahead.
const CLOCK_TOLERANCE_MS: u64 = 300_000;
const OWNERS_TIMEOUT: Duration = Duration::from_secs(5);

/// Body of `POST /admin/v1/reconcile`; it may be empty.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(example = json!({"since": "2026-11-23T00:00:00Z", "apply": false}))]
pub(crate) struct Reconcile {
    /// The start of the period. If absent, 30 days ago.
    #[schema(format = DateTime)]
    since: Option<String>,
    /// Record what Stripe has done. Nothing is sent to Stripe in either case.
    apply: bool,
    /// Leave out unknown charges that do not have this shop's id, such as those of other programs on the account.
    only_own: bool,
    /// The `next_cursor` of the previous page. Send its `since`, too.
    #[schema(max_length = 300)]
    cursor: Option<String>,
}

/// One page of a reconciliation. It can be empty although more pages follow.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Reconciliation {
    /// The start of the period.
    #[schema(format = DateTime)]
    since: String,
    /// The number of the shop's payments that this page has compared.
    payments: usize,
    /// The differences that this page has found.
    data: Vec<Difference>,
    /// True until the last page.
    has_more: bool,
    /// The `cursor` of the next request; `null` on the last page.
    next_cursor: Option<String>,
}

pub fn routes() -> Routes {
    routes![reconcile]
}

/// Compare the payments of a period with Stripe's records.
///
/// Each request compares one page. Repeat it with `cursor` while `has_more` is true, as `quorate reconcile` does. It never
/// moves money, and a repeated request records nothing twice. The gateway must be Stripe.
///
/// It also checks older payments that are still open. It looks 30 days further back for failed refunds, and 180 days
/// for disputes, because their outcomes come late. It makes one request to Stripe for each payment.
#[utoipa::path(
    post, operation_id = "reconcile_payments", path = "/admin/v1/reconcile", tag = "administration",
    request_body(content = Option<Reconcile>, example = json!({"since": "2026-11-23T00:00:00Z"})),
    responses(
        (status = 200, description = "A page of differences", body = Reconciliation),
        (status = 409, response = ProblemResponse),
    )
)]
pub(crate) async fn reconcile(
    Extension(AuthorizationValidity(validity)): Extension<AuthorizationValidity>,
    OptionalChange(request): OptionalChange<Reconcile>,
) -> Result<Json<Reconciliation>, Problem> {
    let (cluster, Reconcile { since, apply, only_own, cursor }) = (request.api.cluster, request.value);
    cluster.check_settings(settings::CALLS)?;
    cluster.check_settings(&[settings::AUTHORIZATION_VALIDITY])?;
    let stripe = super::shared(&cluster).ok_or_else(|| {
        Problem::new(Code::Conflict, "only Stripe's records can be compared, and `gateway.kind` is not \"stripe\"")
            .with("reason", "gateway-not-stripe".into())
    })?;
    let wrong = |field, detail| Problem::field(Code::ValidationFailed, field, detail);
    let since_ms = match since {
        Some(since) => {
            parse_rfc3339(&since).ok_or_else(|| wrong("since", "must be a time such as 2026-11-23T00:00:00Z"))?
        }
        None => cluster.now_ms().saturating_sub(PERIOD_MS),
    };
    if since_ms > cluster.now_ms() + CLOCK_TOLERANCE_MS {
        return Err(wrong("since", "must not be in the future"));
    }
    let cursor = cursor.map_or(Some(Cursor::FIRST), |text| Cursor::parse(&text));
    let cursor = cursor.ok_or_else(|| wrong("cursor", "must be the `next_cursor` of a page"))?;
    let run = Run {
        cluster: &cluster,
        api: &stripe.api,
        shop: crate::gateway::shop_id::read(&cluster, OWNERS_TIMEOUT).await?,
        since_ms,
        apply,
        only_own,
        authorization_valid_ms: u64::try_from(validity.as_millis()).unwrap_or(u64::MAX),
    };
    let page = Box::pin(run.page(&cursor)).await?;
    let next_cursor = cursor.next(page.after).map(|next| next.to_string());
    let (since, has_more) = (rfc3339(since_ms), next_cursor.is_some());
    Ok(Json(Reconciliation { since, payments: page.payments, data: page.differences, has_more, next_cursor }))
}
