//! Sends the changes that people make to a stock.

pub use super::{
    messages::{Outcome, Setting, Units},
    survey::complete,
};

use super::{Command, Rejection, Reply, Stock, StockView, Supply, sku, supply, survey};
use quorate_entity::Condition;
use quorate_runtime::{
    __private::Feature,
    cluster::{Answer, AskError, AskOptions, Cluster, Consistency, Receipt, Unavailable},
};

/// A stock after a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changed {
    /// The stock as the API shows it.
    pub view: StockView,
    /// Says if the stock was created, changed or left as it was.
    pub outcome: Outcome,
    /// True if this is the first answer to the idempotency key again.
    pub replayed: bool,
    /// The proof of the write; `None` if nothing was written.
    pub receipt: Option<Receipt>,
}

/// Sets the levels of a SKU.
pub async fn set(
    cluster: &Cluster,
    sku: &str,
    setting: Setting,
    options: AskOptions,
    condition: Condition,
) -> Result<Changed, AskError<Rejection>> {
    let is_count = matches!(setting.units, Some(Units::Counted(_)));
    let condition = if is_count { learn_unshipped(cluster, sku, condition).await? } else { condition };
    ask(cluster, sku, Command::Supply(supply_of(cluster, setting)), options, condition).await
}

/// Adds units to a stock, or removes them.
pub async fn adjust(
    cluster: &Cluster,
    sku: &str,
    (delta, reason): (i64, String),
    options: AskOptions,
    condition: Condition,
) -> Result<Changed, AskError<Rejection>> {
    let command = Command::Supply(Supply::Adjust { delta, reason });
    ask(cluster, sku, command, options, condition).await
}

/// Removes a SKU.
pub(super) async fn remove(
    cluster: &Cluster,
    sku: &str,
    options: AskOptions,
    condition: Condition,
) -> Result<Answer<Reply>, AskError<Rejection>> {
    let condition = learn_unshipped(cluster, sku, condition).await?;
    cluster.entity::<Stock>(sku::entity_id(sku)).ask_if(Command::Remove, options, &condition).await
}

/// What [`set`] would answer now. Changes nothing.
pub async fn preview(cluster: &Cluster, sku: &str, setting: Setting) -> Result<Changed, AskError<Rejection>> {
    let id = sku::entity_id(sku);
    let mut found = cluster.entity::<Stock>(id.as_ref()).state(Consistency::Linearizable).await?;
    if found.state.unshipped().is_none()
        && let Some(survey) = survey::of(cluster, sku, usize::MAX).await?
    {
        found.state.shelf.track(survey.unshipped);
    }
    let reply = supply::preview(&found.state, supply_of(cluster, setting), &id).map_err(AskError::Rejected)?;
    let (view, outcome) = shown(sku, reply, found.version)?;
    Ok(Changed { view, outcome, replayed: false, receipt: None })
}

fn supply_of(cluster: &Cluster, setting: Setting) -> Supply {
    let is_count = matches!(setting.units, Some(Units::Counted(_)));
    if is_count && cluster.supports(Feature::ShortCounts) { Supply::Count(setting) } else { Supply::Set(setting) }
}

/// A count and a removal need the unshipped units. If the stock must learn them first, that event does not fail the
/// client's condition.
async fn learn_unshipped(cluster: &Cluster, sku: &str, condition: Condition) -> Result<Condition, AskError<Rejection>> {
    let stock = cluster.entity::<Stock>(sku::entity_id(sku));
    let found = stock.state(Consistency::Linearizable).await?;
    if found.state.unshipped().is_some() {
        return Ok(condition);
    }
    let Some(survey) = survey::of(cluster, sku, usize::MAX).await? else { return Ok(condition) };
    let unchanged = AskOptions { if_version: Some(found.version), ..AskOptions::default() };
    match stock.ask_with(Command::Track(survey), unchanged).await {
        Ok(tracked) => Ok(condition.moved(found.version, tracked.version)),
        Err(AskError::VersionMismatch { .. }) => stock.ask(Command::Track(survey)).await.map(|_| condition),
        Err(error) => Err(error),
    }
}

async fn ask(
    cluster: &Cluster,
    sku: &str,
    command: Command,
    options: AskOptions,
    condition: Condition,
) -> Result<Changed, AskError<Rejection>> {
    let answer = cluster.entity::<Stock>(sku::entity_id(sku)).ask_if(command, options, &condition).await?;
    let (mut view, outcome) = shown(sku, answer.reply, answer.version)?;
    complete(cluster, std::slice::from_mut(&mut view)).await;
    Ok(Changed { view, outcome, replayed: answer.replayed, receipt: answer.receipt })
}

fn shown(sku: &str, reply: Reply, version: u64) -> Result<(StockView, Outcome), Unavailable> {
    let shown = match reply {
        Reply::Supplied { levels, unshipped, outcome } => {
            StockView::of_levels(sku, &levels, version).map(|view| (StockView { unshipped, ..view }, outcome))
        }
        Reply::Short { levels, unshipped, outcome, missing } => {
            StockView::of_levels(sku, &levels, version).map(|view| (StockView { unshipped, missing, ..view }, outcome))
        }
        // Format 2 does not say whether anything changed.
        Reply::Levels(levels) => StockView::of_levels(sku, &levels, version)
            .map(|view| (view, if version == 1 { Outcome::Created } else { Outcome::Changed })),
        Reply::Ack | Reply::Tried(_) => None,
    };
    shown.ok_or_else(|| Unavailable::Invalid { detail: format!("the stock of {sku} answered without its levels") })
}
