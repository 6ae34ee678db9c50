//! [`Error`]: a problem of the shop, as an error for Rust.

use crate::{FieldError, problem::invalid};
use quorate_http::problem::{Code, Problem};
use quorate_runtime::cluster::Unavailable;

/// The problem with which the shop's route would respond. After [`Code::OutcomeUnknown`], the change may have happened.
///
/// ```
/// # use quorate_shop::library::*;
/// # async fn run(order: OrderRef) {
/// if let Err(error) = order.change("transfer-4711", RecordPayment::new(500, "EUR")).await {
///     assert_eq!(error.reason(), Some("more-than-due"), "{error}");
/// }
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("{}: {}", .0.code.as_str(), .0.detail)]
pub struct Error(Box<Problem>);

impl Error {
    /// The kind of problem.
    pub fn code(&self) -> Code {
        self.0.code
    }

    /// The case of a conflict, such as `more-than-left`.
    pub fn reason(&self) -> Option<&str> {
        self.0.extra.iter().find(|(member, _)| *member == "reason")?.1.as_str()
    }

    /// The whole problem, with the wrong fields.
    pub fn problem(&self) -> &Problem {
        &self.0
    }

    pub(super) fn invalid(errors: Vec<FieldError>) -> Self {
        invalid(errors).into()
    }
}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        Self(Box::new(problem))
    }
}

impl From<Unavailable> for Error {
    fn from(unavailable: Unavailable) -> Self {
        Problem::from(unavailable).into()
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        *error.0
    }
}
