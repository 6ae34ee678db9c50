//! The commands, views and errors of the shop without a cluster. A world of the test kit needs them.

pub use crate::order::api::place::order_id;

use super::{Error, OrderDraft, OrderRequest, stock::on_hand_setting};
use crate::{
    OrderView, StockView,
    order::{
        self, OrderState,
        api::{cancel::recorded, write},
    },
    stock::{self, Supply, routes},
};
use quorate_http::problem::Problem;
use quorate_runtime::cluster::AskError;

pub fn place_command(draft: OrderDraft) -> Result<order::Command, Error> {
    draft.validate().map_err(Error::invalid)
}

pub fn change_command(request: impl OrderRequest) -> Result<order::Command, Error> {
    Ok(recorded(request.into_command().map_err(Error::invalid)?, true))
}

pub fn order_view(id: &str, state: &OrderState, version: u64) -> Result<OrderView, Error> {
    OrderView::of(id, state, version).ok_or_else(|| Problem::not_found("order", id).into())
}

pub fn order_error(id: &str, error: AskError<order::Rejection>) -> Error {
    Problem::of_ask(error, |reason| write::rejected(id, &reason)).into()
}

/// The SKU as it is stored.
pub fn checked_sku(sku: &str) -> Result<String, Error> {
    Ok(routes::new_sku(sku)?)
}

pub fn set_stock_command(on_hand: u64) -> Result<stock::Command, Error> {
    Ok(stock::Command::Supply(Supply::Set(on_hand_setting(on_hand)?)))
}

pub fn stock_view(sku: &str, state: &stock::State, version: u64) -> Result<StockView, Error> {
    StockView::of(sku, state, version).ok_or_else(|| Problem::not_found("stock item", sku).into())
}

pub fn stock_error(sku: &str, error: AskError<stock::Rejection>) -> Error {
    Problem::of_ask(error, |reason| routes::rejected(sku, &reason)).into()
}
