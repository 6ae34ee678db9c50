//! The routes that create, list, resume and revoke access tokens. A client makes the token, and sends only its hash.

use crate::{
    api::{
        Api,
        change::{Change, OptionalChange},
        extract::{Nothing, Params},
        problem::{Code, Problem},
        reply::List,
        rights::check_scope,
        schemas::{KeyHeader, ProblemResponse},
        time::rfc3339,
    },
    options::{
        Role,
        tokens::{check_name, unhex},
    },
    routes,
    routes::Routes,
};
use axum::{
    Json,
    extract::{Path, State},
    http::Uri,
};
use quorate_runtime::__private::{StoredToken, TokenChange, TokenEntry, TokenRefusal};
use quorate_telemetry::__private::program;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![create, list, resume, revoke]
}

/// A new token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({
    "role": "write", "scopes": ["queues:mail"],
    "sha256": "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
}))]
pub struct CreateToken {
    #[schema(pattern = "^(metrics|read|write|admin)$")]
    role: String,
    /// Each is `queues:NAME`, `workflows:KIND`, `actors:KIND`, `documents:COLLECTION`, `app:NAME` or `checkout`. A name may
    /// end in `*`.
    /// Without scopes, only the role limits the token.
    #[serde(default)]
    scopes: Vec<String>,
    /// The SHA-256 of the token, which must have 16 to 512 random characters.
    #[schema(pattern = "^[0-9a-fA-F]{64}$")]
    sha256: String,
}

/// A token, without its text.
#[derive(Serialize, ToSchema)]
#[schema(as = AccessToken)]
pub struct TokenView {
    #[schema(example = "mailer")]
    name: String,
    #[schema(example = "write")]
    role: String,
    scopes: Vec<String>,
}

/// A token in the list.
#[derive(Serialize, ToSchema)]
pub struct ListedToken {
    #[serde(flatten)]
    #[schema(inline)]
    token: TokenView,
    /// False for an entry of this node's `http.tokens`.
    stored: bool,
    #[schema(format = DateTime)]
    created_at: Option<String>,
    /// True if the token comes from a restored backup, and does not work until it is resumed.
    suspended: bool,
}

/// A token that works.
#[derive(Serialize, ToSchema)]
pub struct ResumedToken {
    name: String,
    /// Always false.
    suspended: bool,
}

/// A token that no longer works.
#[derive(Serialize, ToSchema)]
pub struct RevokedToken {
    name: String,
    /// Always true.
    revoked: bool,
}

/// Create an access token.
///
/// It works within 2 s on every node that reaches the majority. Repeating the request changes nothing. A suspended token
/// with the same name or text is replaced. 409 if another token has the name, or if the node has no `http.tokens` and so
/// asks for none.
#[utoipa::path(
    put, operation_id = "create_token", path = "/admin/v1/tokens/{name}", tag = "administration",
    params(("name" = String, Path, example = "mailer"), KeyHeader),
    request_body = CreateToken,
    responses((status = 200, description = "The token", body = TokenView), (status = 409, response = ProblemResponse))
)]
pub async fn create(Path(name): Path<String>, change: Change<CreateToken>) -> Result<Json<TokenView>, Problem> {
    if change.api.options.tokens.is_empty() {
        let detail = "this node has no `http.tokens`, so it asks nobody for a token; put an admin's token there first, as \
                      `quorate init` does";
        return Err(Problem::new(Code::Conflict, program::named(detail)));
    }
    change.value.check(&name)?;
    let CreateToken { role, scopes, sha256 } = &change.value;
    let created_at_ms = change.api.cluster.now_ms();
    let token = StoredToken { name: name.clone(), role: role.clone(), scopes: scopes.clone(), created_at_ms };
    let view = TokenView::of(&token);
    let create = TokenChange::Create(sha256.to_ascii_lowercase(), token);
    store(&name, change.map(|_| create)).await?;
    Ok(Json(view))
}

/// List the access tokens, sorted by name.
#[utoipa::path(
    get, operation_id = "list_tokens", path = "/admin/v1/tokens", tag = "administration",
    responses((status = 200, description = "All tokens", body = List<ListedToken>), (status = 503, response = ProblemResponse))
)]
pub async fn list(State(api): State<Api>, uri: Uri) -> Result<Json<List<ListedToken>>, Problem> {
    Params::none(&uri)?;
    let mut data = Vec::new();
    for TokenEntry { token, is_suspended } in api.cluster.tokens().await?.stored().await? {
        data.push(ListedToken {
            token: TokenView::of(&token),
            stored: true,
            created_at: Some(rfc3339(token.created_at_ms)),
            suspended: is_suspended,
        });
    }
    for entry in &api.options.tokens {
        let token = TokenView { name: entry.name.clone(), role: entry.role.to_string(), scopes: Vec::new() };
        data.push(ListedToken { token, stored: false, created_at: None, suspended: false });
    }
    data.sort_by(|one, other| one.token.name.cmp(&other.token.name));
    Ok(Json(List { data, has_more: false }))
}

/// Resume an access token.
///
/// A restore brings back the tokens of its backup as suspended, because some may have been revoked since. A resumed token
/// works within 2 s. Resuming a token that works changes nothing. 409 for an entry of `http.tokens`.
#[utoipa::path(
    delete, operation_id = "resume_token", path = "/admin/v1/tokens/{name}/suspension", tag = "administration",
    params(("name" = String, Path, example = "mailer"), KeyHeader),
    responses((status = 200, description = "It works", body = ResumedToken), (status = 409, response = ProblemResponse))
)]
pub async fn resume(
    Path(name): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Json<ResumedToken>, Problem> {
    check_existing_name(&name)?;
    store(&name, change.map(|_| TokenChange::Resume(name.clone()))).await?;
    Ok(Json(ResumedToken { name, suspended: false }))
}

/// Revoke an access token.
///
/// Within 2 s, every node that reaches the majority refuses new requests with it. 409 for an entry of `http.tokens`.
#[utoipa::path(
    delete, operation_id = "revoke_token", path = "/admin/v1/tokens/{name}", tag = "administration",
    params(("name" = String, Path, example = "mailer"), KeyHeader),
    responses((status = 200, description = "It is revoked", body = RevokedToken), (status = 409, response = ProblemResponse))
)]
pub async fn revoke(
    Path(name): Path<String>,
    OptionalChange(change): OptionalChange<Nothing>,
) -> Result<Json<RevokedToken>, Problem> {
    check_existing_name(&name)?;
    store(&name, change.map(|_| TokenChange::Revoke(name.clone()))).await?;
    Ok(Json(RevokedToken { name, revoked: true }))
}

/// The problem does not quote the name, which may be a token by mistake.
fn check_existing_name(name: &str) -> Result<(), Problem> {
    check_name(name).map_err(|_| Problem::new(Code::NotFound, "there is no such token; give its name, not its text"))
}

async fn store(name: &str, change: Change<TokenChange>) -> Result<(), Problem> {
    change.conditions.refuse_version("a token has no version")?;
    let options = change.ask_options();
    let Change { api, value, .. } = change;
    let is_configured = api.options.tokens.iter().any(|entry| entry.name == name);
    let configured =
        || Problem::new(Code::Conflict, format!("`{name}` is in `http.tokens`; change it there, on each node"));
    if is_configured && matches!(value, TokenChange::Create(..)) {
        return Err(configured());
    }
    api.cluster.tokens().await?.change(value, options).await.map_err(|error| {
        Problem::of_ask(error, |refusal| match refusal {
            TokenRefusal::NotFound(_) if is_configured => configured(),
            TokenRefusal::NotFound(_) => Problem::not_found("token", name),
            TokenRefusal::Exists(_) | TokenRefusal::TooMany => Problem::new(Code::Conflict, refusal.to_string()),
        })
    })
}

impl CreateToken {
    fn check(&self, name: &str) -> Result<(), Problem> {
        let wrong = |field: &str, detail: &str| Problem::field(Code::ValidationFailed, field, detail);
        check_name(name).map_err(|fix| wrong("name", fix))?;
        let role =
            Role::parse(&self.role).ok_or_else(|| wrong("role", "must be `metrics`, `read`, `write` or `admin`"))?;
        if role == Role::Metrics && !self.scopes.is_empty() {
            return Err(wrong("scopes", "would leave the role `metrics` no route"));
        }
        for (index, scope) in self.scopes.iter().enumerate() {
            check_scope(scope).map_err(|fix| wrong(&format!("scopes[{index}]"), fix))?;
        }
        unhex(&self.sha256).map(drop).ok_or_else(|| wrong("sha256", "must be 64 hexadecimal digits"))
    }
}

impl TokenView {
    fn of(token: &StoredToken) -> Self {
        Self { name: token.name.clone(), role: token.role.clone(), scopes: token.scopes.clone() }
    }
}
