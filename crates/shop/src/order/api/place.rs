//! `POST /v1/orders`, and the steps that it shares with programs that place orders.

use super::{
    draft::OrderDraft,
    hooks::Hooks,
    view::OrderView,
    write::{ROUTE, rejected, write},
};
use crate::{
    FieldError,
    gateway::settings::require_gateway,
    openapi::{CreateHeaders, ProblemResponse},
    order::{
        model::{Command, Rejection},
        saga::Order,
    },
    problem::invalid,
    stored::reserving::without_asks,
};
use axum::{Extension, http::StatusCode, response::Response};
use quorate_entity::Condition;
use quorate_http::{
    Routes,
    change::{Change, Form},
    identity,
    problem::Problem,
    resource::add_location,
    routes,
};
use quorate_runtime::cluster::{AskError, AskOptions, Cluster};
use utoipa::openapi::{OpenApi, RefOr, schema::Schema};

/// A shop without hooks has a handler that does no work for them.
pub(super) fn routes(hooks: &Hooks) -> Routes {
    if hooks.is_empty() {
        return routes![place];
    }
    Routes::default().route(place_with_hooks, describe_with_hooks).extension(hooks.clone())
}

/// Place an order.
///
/// Responds once the order is durable on a quorum. With `Prefer: wait=5`, responds once the order has
/// settled, or after 5 s with its current state.
///
/// The shop removes white space around e-mail addresses, address fields, names and SKUs. It treats a blank optional
/// field as absent, and also an address that has only a country. `country` and `currency` may be in lower case.
#[utoipa::path(
    post, operation_id = "place_order", path = "/v1/orders", tag = "orders",
    params(CreateHeaders),
    request_body = OrderDraft,
    responses(
        (status = 201, description = "The order", body = OrderView, headers(
            ("location" = String, description = "Path of the order"),
            ("etag" = String, description = "Its version"),
            ("idempotent-replayed" = Option<String>, description = "`true` when this is the first answer again"),
            ("preference-applied" = Option<String>, description = "The wait that was applied"),
        )),
        (status = 409, response = ProblemResponse),
    )
)]
async fn place(order: Form<Box<OrderDraft>>) -> Result<Response, Problem> {
    let (id, change) = new_order(order)?;
    if names_card(&change.value) {
        require_gateway::<Order>(&change.api.cluster, &id).await?;
    }
    let mut response = write(&id, change, StatusCode::CREATED).await?;
    add_location(&mut response, ROUTE, &id);
    Ok(response)
}

/// The id and the command of a new order.
fn new_order(order: Form<Box<OrderDraft>>) -> Result<(String, Change<Command>), Problem> {
    let id = order_id(order.conditions().required_key()?);
    let change = order.check(|body| body.validate())?;
    let cluster = change.api.cluster.clone();
    Ok((id, change.map(|command| without_asks::place_command(&cluster, command))))
}

async fn place_with_hooks(
    Extension(hooks): Extension<Hooks>,
    order: Form<Box<OrderDraft>>,
) -> Result<Response, Problem> {
    let id = order_id(order.conditions().required_key()?);
    let change = order.check(Ok::<_, Vec<FieldError>>)?;
    let mut draft = (*change.value).clone();
    // gRPC sends 0 for a price that its client has left out.
    for item in &mut draft.items {
        item.unit_price.take_if(|price| *price == 0);
    }
    let command = Box::pin(command(&change.api.cluster, &hooks, &id, draft, change.ask_options())).await?;
    let mut response = write(&id, change.map(|_| command), StatusCode::CREATED).await?;
    add_location(&mut response, ROUTE, &id);
    Ok(response)
}

/// The description of [`place`], in which a line needs no price.
fn describe_with_hooks() -> OpenApi {
    let mut description = routes![place].describe(OpenApi::default());
    let item = description.components.as_mut().and_then(|components| components.schemas.get_mut("OrderItem"));
    if let Some(RefOr::T(Schema::Object(item))) = item {
        item.required.retain(|field| field != "unit_price");
    }
    description
}

/// The key determines the order's id, so a retry reaches the same order through any node.
pub fn order_id(key: &str) -> String {
    identity::derived_id("ord_", ROUTE, key)
}

/// The command that places a draft after the hooks. Send it with `options`, whose fingerprint must be that of the draft
/// before the hooks.
pub(crate) async fn command(
    cluster: &Cluster,
    hooks: &Hooks,
    id: &str,
    draft: OrderDraft,
    options: AskOptions,
) -> Result<Command, Problem> {
    let command = match hooks.run(cluster, draft).await.and_then(|draft| draft.validate().map_err(invalid)) {
        Ok(command) => without_asks::place_command(cluster, command),
        Err(refusal) if hooks.is_empty() => return Err(refusal),
        Err(refusal) => return repetition(cluster, id, options).await?.ok_or(refusal),
    };
    if names_card(&command) {
        require_gateway::<Order>(cluster, id).await?;
    }
    Ok(command)
}

/// A command that changes nothing, and gets the first answer to this idempotency key. `None` if there is no order. Hooks
/// may refuse a request that they have accepted before, and its card may be charged.
async fn repetition(cluster: &Cluster, id: &str, options: AskOptions) -> Result<Option<Command>, Problem> {
    let nothing = Command::Update(Box::default());
    // An entity looks up the key before it checks the version, and does not store a mismatch.
    let lookup = AskOptions { if_version: Some(Condition::NEVER), ..options };
    match cluster.entity::<Order>(id).ask_with(nothing.clone(), lookup).await {
        Ok(_) => Ok(Some(nothing)),
        Err(AskError::VersionMismatch { actual: 0 }) => Ok(None),
        Err(AskError::VersionMismatch { .. }) => Err(rejected(id, &Rejection::AlreadyExists)),
        Err(error) => Err(Problem::of_ask(error, |reason| rejected(id, &reason))),
    }
}

fn names_card(command: &Command) -> bool {
    match command {
        Command::Place(order)
        | Command::PlaceWith(order, _)
        | Command::PlaceOnTerms(order, ..)
        | Command::PlaceAllLines(order, ..) => !order.payment_method.is_empty(),
        _ => false,
    }
}
