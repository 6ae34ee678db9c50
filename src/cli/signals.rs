//! The signals that stop a command.

use super::Failure;
use crate::signals::ListenError;
pub(super) use crate::signals::Signals;

impl From<ListenError> for Failure {
    fn from(error: ListenError) -> Self {
        Self::operation(error.to_string())
    }
}
