//! [`StockRef`]: reads and changes the stock of a SKU.

use super::{Error, offline::stock_error, once};
use crate::{
    AdjustStock, StockView,
    stock::{
        SetStock, Setting, change,
        routes::{known_sku, new_sku, view},
    },
};
use quorate_entity::Condition;
use quorate_runtime::cluster::{AskOptions, Cluster, Consistency};

/// The address of the stock of one SKU. Cheap to clone.
#[derive(Clone)]
pub struct StockRef {
    pub(super) cluster: Cluster,
    pub(super) sku: String,
}

impl StockRef {
    /// The levels as they are now.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// let is_sold_out = shop.stock("mug").read().await?.available <= 0;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The code is `NotFound` if there is no such SKU.
    pub async fn read(&self) -> Result<StockView, Error> {
        let sku = known_sku(&self.sku)?;
        Ok(Box::pin(view(&self.cluster, &sku, Consistency::Linearizable)).await?.0)
    }

    /// Sets the units that are not sold, and creates the SKU if it is new. It keeps the backorder limit.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// assert_eq!(shop.stock("mug").set(100).await?.on_hand, 100);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The SKU is invalid, or more units are reserved.
    pub async fn set(&self, on_hand: u64) -> Result<StockView, Error> {
        self.apply(new_sku(&self.sku)?, on_hand_setting(on_hand)?).await
    }

    /// Sets the number of units that orders may wait for.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// shop.stock("mug").set_backorder_limit(20).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`StockRef::read`].
    pub async fn set_backorder_limit(&self, units: u64) -> Result<StockView, Error> {
        let request = SetStock { on_hand: None, counted: None, backorder_limit: Some(signed(units)) };
        self.apply(known_sku(&self.sku)?, request.validate(false).map_err(Error::invalid)?).await
    }

    /// Adds units, or removes them if `delta` is negative, once for `key`.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// # async fn run(shop: ShopRef) -> Result<(), Error> {
    /// shop.stock("mug").adjust("delivery-12", 48, "delivery 12").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// There is no such SKU, or fewer units are free than `delta` removes.
    pub async fn adjust(&self, key: impl Into<String>, delta: i64, reason: &str) -> Result<StockView, Error> {
        let sku = known_sku(&self.sku)?;
        let request = AdjustStock { delta, reason: reason.to_owned() };
        let options = once(key.into(), "/v1/inventory", &request);
        let adjustment = request.check().map_err(Error::invalid)?;
        let changed = Box::pin(change::adjust(&self.cluster, &sku, adjustment, options, Condition::default())).await;
        changed.map(|changed| changed.view).map_err(|error| stock_error(&sku, error))
    }

    async fn apply(&self, sku: String, setting: Setting) -> Result<StockView, Error> {
        let set = change::set(&self.cluster, &sku, setting, AskOptions::default(), Condition::default());
        Box::pin(set).await.map(|changed| changed.view).map_err(|error| stock_error(&sku, error))
    }
}

pub(super) fn on_hand_setting(on_hand: u64) -> Result<Setting, Error> {
    let request = SetStock { on_hand: Some(signed(on_hand)), counted: None, backorder_limit: None };
    Ok(Setting { create: true, ..request.validate(false).map_err(Error::invalid)? })
}

/// The checks refuse `i64::MAX`, too.
fn signed(units: u64) -> i64 {
    i64::try_from(units).unwrap_or(i64::MAX)
}
