//! `/v1/orders`. The route of an action and its body are in one file.

pub(crate) mod cancel;
pub(crate) mod draft;
pub(crate) mod events;
pub(crate) mod fulfill;
pub(crate) mod hooks;
pub(crate) mod invoice;
pub(crate) mod place;
mod read;
pub(crate) mod returns;
mod stream;
pub(super) mod update;
pub(crate) mod view;
pub(crate) mod write;

use quorate_http::Routes;

pub(crate) fn routes(hooks: &hooks::Hooks) -> Routes {
    place::routes(hooks)
        .and(cancel::routes())
        .and(update::routes())
        .and(read::routes())
        .and(invoice::routes())
        .and(fulfill::routes())
        .and(returns::routes())
}
