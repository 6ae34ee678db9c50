//! The routes of the feed of committed changes.

mod pages;
mod settings;

use crate::{
    api::problem::{Code, Problem},
    routes::Routes,
};
use quorate_runtime::cluster::FeedError;
use serde_json::json;

/// The routes below `/v1/`.
pub fn routes() -> Routes {
    settings::routes().and(pages::routes())
}

pub use settings::admin_routes;

impl From<FeedError> for Problem {
    fn from(error: FeedError) -> Self {
        let detail = error.to_string();
        match error {
            FeedError::Unavailable(unavailable) => unavailable.into(),
            FeedError::Off => Self::new(Code::FeedOff, "the feed is off: publish types with `PUT /admin/v1/feed`"),
            FeedError::CursorExpired => Self::new(Code::CursorExpired, detail),
            FeedError::Reset => Self::new(Code::FeedReset, detail),
            FeedError::InvalidCursor => Self::field(Code::InvalidCursor, "cursor", detail),
            FeedError::UnknownPart { .. } => Self::new(Code::NotFound, detail),
            FeedError::UnknownType { known, .. } => {
                Self::field(Code::ValidationFailed, "types", detail).with("published", json!(known))
            }
            FeedError::InvalidRetention => Self::field(Code::ValidationFailed, "retention", detail),
            _ => Self::new(Code::Conflict, detail),
        }
    }
}
