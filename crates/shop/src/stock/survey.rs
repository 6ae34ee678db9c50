//! Adds up the unshipped units of a SKU from its orders, for a stock that does not keep track of them ([`super::shelf`]).

use super::{Command, Owner, Stock, StockView, Survey, sku};
use crate::{
    Order,
    order::{Status, lists},
};
use futures::{StreamExt, stream};
use quorate_runtime::cluster::{AskError, Cluster, Consistency, Listing, Unavailable};
use std::{sync::Arc, time::Duration};
use tokio::sync::Mutex;

/// The statuses of orders that can have unshipped units.
const OPEN: [Status; 3] = [Status::Confirmed, Status::PartiallyFulfilled, Status::NeedsAttention];
const PAGE: usize = 100;
/// Time that a read of stocks spends on surveys.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of surveys that one read makes at the same time.
const SURVEYS_IN_PROGRESS: usize = 8;

/// A node makes one long survey at a time.
#[derive(Default)]
struct LongSurvey(Arc<Mutex<()>>);

/// Fills in `unshipped` where it is absent. It stays absent if the orders cannot be read in time.
pub async fn complete(cluster: &Cluster, views: &mut [StockView]) {
    let unknown = views.iter_mut().filter(|view| view.unshipped.is_none());
    let surveys: Vec<_> = unknown.map(|view| complete_one(cluster, view)).collect();
    if !surveys.is_empty() {
        _ = tokio::time::timeout(READ_TIMEOUT, stream::iter(surveys).buffer_unordered(SURVEYS_IN_PROGRESS).count())
            .await;
    }
}

/// A SKU with many open orders is too expensive for each read. Its stock begins to keep track instead.
async fn complete_one(cluster: &Cluster, view: &mut StockView) {
    match of(cluster, &view.sku, 1).await {
        Ok(Some(survey)) => view.unshipped = Some(survey.unshipped),
        Ok(None) => {
            let Ok(permit) = cluster.local::<LongSurvey>().0.clone().try_lock_owned() else { return };
            let (cluster, sku) = (cluster.clone(), view.sku.clone());
            quorate_runtime::__private::supervision::spawn(async move {
                if let Err(error) = start_tracking(&cluster, &sku).await {
                    tracing::warn!(%sku, %error, "the unshipped units cannot be added up");
                }
                drop(permit);
            });
        }
        Err(error) => tracing::debug!(sku = view.sku, %error, "the unshipped units cannot be added up"),
    }
}

/// Makes a stock keep track of its unshipped units.
async fn start_tracking(cluster: &Cluster, sku: &str) -> Result<(), AskError<super::Rejection>> {
    if let Some(survey) = of(cluster, sku, usize::MAX).await? {
        cluster.entity::<Stock>(sku::entity_id(sku)).ask(Command::Track(survey)).await?;
    }
    Ok(())
}

/// `None` if the orders of one status fill more than `pages_max` pages.
pub(super) async fn of(cluster: &Cluster, sku: &str, pages_max: usize) -> Result<Option<Survey>, Unavailable> {
    let began_ms = cluster.now_ms();
    let stock = cluster.entity::<Stock>(sku::entity_id(sku)).state(Consistency::Linearizable).await?.state;
    let committed = stock.levels.committed;
    if let Some(unshipped) = stock.unshipped() {
        return Ok(Some(Survey { unshipped, committed }));
    }
    let mut unshipped = 0;
    for status in OPEN {
        let listing = Listing::of(lists::STATUS, status.name()).and(lists::SKU, sku).limit(PAGE);
        let mut after = None;
        for pages in 1.. {
            let page = cluster.list::<Order>(&listing.clone().after(after)).await?;
            for order in &page.data {
                let owner = Owner::order(&order.place.id);
                let is_later = order.state.details.as_ref().is_some_and(|details| details.created_at_ms > began_ms);
                if !is_later && !stock.open.contains(&owner) && stock.waiting.get(&owner).is_none() {
                    unshipped += u64::from(order.state.unshipped(sku));
                }
            }
            after = page.data.last().map(|order| order.place.clone());
            match page.has_more {
                true if pages == pages_max => return Ok(None),
                true => {}
                false => break,
            }
        }
    }
    Ok(Some(Survey { unshipped, committed }))
}
