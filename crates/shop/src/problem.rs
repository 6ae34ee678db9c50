//! Turns the validation errors of entities into problems.

use crate::FieldError;
use quorate_http::problem::{self, Problem};

impl From<FieldError> for problem::FieldError {
    fn from(error: FieldError) -> Self {
        Self { field: error.field, detail: error.detail }
    }
}

/// A 422 problem that lists the fields that an entity found invalid.
pub fn invalid(errors: Vec<FieldError>) -> Problem {
    Problem::validation(errors.into_iter().map(Into::into).collect())
}
