//! The files that declare the shop's routes. Each lists its handlers in `routes![…]`.
//!
//! Each handler reads the request, sends a command to the entity, translates a rejection, and returns the
//! entity's view.

use crate::{
    exports,
    gateway::{self, stripe},
    in_progress, lists, order, payment, reservation, stock, webhooks,
};
use order::api::hooks::Hooks;
use payment::routes::AuthorizationValidity;
use quorate_http::Routes;

pub fn all(gateway: &gateway::Options, hooks: &Hooks) -> Routes {
    order::api::routes(hooks)
        .and(payment::routes::routes().extension(AuthorizationValidity(gateway.authorization_validity)))
        .and(stripe::routes::routes(gateway))
        .and(stripe::reconcile::routes().extension(AuthorizationValidity(gateway.authorization_validity)))
        .and(stock::routes::routes())
        .and(stock::import::routes())
        .and(reservation::routes::routes())
        .and(webhooks::routes::routes())
        .and(in_progress::routes::routes())
        .and(lists::routes())
        .and(exports::routes())
}
