//! The page behind each problem's `type`.

use crate::{
    api::{
        extract::Params,
        problem::{Code, Problem},
    },
    routes,
    routes::Routes,
};
use axum::{Json, extract::Path, http::Uri};
use quorate_telemetry::__private::program;
use serde::Serialize;
use utoipa::ToSchema;

pub fn routes() -> Routes {
    routes![explain]
}

/// The explanation of a problem code.
#[derive(Serialize, ToSchema)]
pub struct Explanation {
    code: &'static str,
    r#type: String,
    status: u16,
    title: &'static str,
    fix: String,
    documentation: String,
}

/// Explain a problem code.
#[utoipa::path(
    get, operation_id = "explain_problem", path = "/problems/{code}", tag = "documentation",
    params(("code" = String, Path, description = "A problem's `code`", example = "no-quorum")),
    responses(
        (status = 200, description = "The meaning of the code, and the recommended action", body = Explanation),
    )
)]
pub async fn explain(Path(code): Path<String>, uri: Uri) -> Result<Json<Explanation>, Problem> {
    Params::none(&uri)?;
    let unknown = || Problem::not_found("problem code", &code.chars().take(64).collect::<String>());
    let known = Code::parse(&code).ok_or_else(unknown)?;
    Ok(Json(Explanation {
        code: known.as_str(),
        r#type: known.uri(),
        status: known.status().as_u16(),
        title: known.title(),
        fix: program::named(known.fix()),
        documentation: format!("docs/reference/errors.md#{}", known.as_str()),
    }))
}
