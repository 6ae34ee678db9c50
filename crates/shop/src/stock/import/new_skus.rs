//! Checks the SKUs that an import would create. Spreadsheets drop zeros and people change the letter case, so a new SKU
//! can be the twin of one that exists. The existing one would then keep its old stock.
//!
//! The check reads the list of all SKUs. An index of plain spellings would be quicker, but every stock would store it.

use super::{
    RefusedRow, SHORT_ROWS_MAX, SKUS_IN_PROGRESS,
    doubts::Doubts,
    plan::{Plan, Row},
    with_retries,
};
use crate::stock::{LIST, Rejection, Stock, sku};
use futures::{StreamExt, stream};
use quorate_runtime::cluster::{AskError, Cluster, Consistency, Listing, Unavailable};
use std::collections::HashMap;

const PAGE: usize = 100;

/// The SKUs that have one [`plain_spelling`].
#[derive(Default)]
struct Spellings {
    /// Sorted.
    in_file: Vec<String>,
    in_shop: Vec<String>,
}

/// Moves the rows that would create a doubtful SKU to the refused ones.
pub async fn refuse_doubtful(cluster: &Cluster, plan: &mut Plan, retries: u32) -> Result<(), AskError<Rejection>> {
    // A short file often only updates stock. It then needs no list of all SKUs.
    let is_checked = plan.rows.iter().all(|row| row.if_version.is_some());
    if is_checked || plan.rows.len() <= SHORT_ROWS_MAX && !has_new_sku(cluster, &plan.rows).await? {
        return Ok(());
    }
    let mut spellings = HashMap::<String, Spellings>::new();
    for row in plan.rows.iter().filter(|row| row.setting().create) {
        spellings.entry(plain_spelling(&row.sku)).or_default().in_file.push(row.sku.clone());
    }
    spellings.values_mut().for_each(|similar| similar.in_file.sort_unstable());
    add_existing(cluster, &mut spellings, retries).await?;
    for row in std::mem::take(&mut plan.rows) {
        let similar = spellings.get(&plain_spelling(&row.sku)).filter(|_| row.setting().create);
        match similar.and_then(|similar| similar.refusal(&row, &plan.doubts)) {
            Some(refusal) => plan.answer.refused.push(refusal),
            None => plan.rows.push(row),
        }
    }
    Ok(())
}

impl Spellings {
    fn refusal(&self, row: &Row, doubts: &Doubts) -> Option<RefusedRow> {
        // A row with a version says itself whether its SKU is new.
        if row.if_version.is_some() || self.in_shop.contains(&row.sku) {
            return None;
        }
        // A program that writes both spellings means two SKUs.
        let twin = if doubts.may_be_retyped {
            self.in_shop.iter().chain(&self.in_file).find(|other| **other != row.sku)
        } else {
            self.in_shop.iter().find(|other| self.in_file.binary_search(other).is_err())
        };
        let Some(twin) = twin else { return doubts.of_new_sku(row) };
        let what = format!(
            "is not a known SKU, and differs from `{twin}` only in zeros or letter case; correct the spelling, or \
             create it first if it is another SKU"
        );
        Some(row.refusal("similar-sku", &what))
    }
}

async fn has_new_sku(cluster: &Cluster, rows: &[Row]) -> Result<bool, Unavailable> {
    let ids: Vec<String> = rows.iter().map(|row| sku::entity_id(&row.sku).into_owned()).collect();
    let reads = stream::iter(ids).map(|id| {
        let cluster = cluster.clone();
        async move { cluster.entity::<Stock>(id).state(Consistency::Linearizable).await }
    });
    let mut reads = reads.buffer_unordered(SKUS_IN_PROGRESS);
    while let Some(stock) = reads.next().await {
        if !stock?.state.levels.listed {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads all SKUs of the shop, and keeps those that resemble one of the file.
async fn add_existing(
    cluster: &Cluster,
    spellings: &mut HashMap<String, Spellings>,
    retries: u32,
) -> Result<(), AskError<Rejection>> {
    let mut after = None;
    loop {
        let listing = Listing::of(LIST, "").after(after).limit(PAGE);
        let page = with_retries(retries, || cluster.list::<Stock>(&listing)).await?;
        for stock in &page.data {
            let sku = sku::of_entity_id(&stock.place.id);
            if let Some(similar) = spellings.get_mut(&plain_spelling(&sku)) {
                similar.in_shop.push(sku.into_owned());
            }
        }
        after = page.data.last().map(|stock| stock.place.clone());
        if !page.has_more || after.is_none() {
            return Ok(());
        }
    }
}

/// The SKU in one letter case. A number loses the zeros that do not change its value, as it does in a spreadsheet.
fn plain_spelling(sku: &str) -> String {
    let (whole, fraction) = sku.split_once('.').unwrap_or((sku, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_digits(whole) && is_digits(fraction) {
        format!("0{}.{}0", whole.trim_start_matches('0'), fraction.trim_end_matches('0'))
    } else {
        sku.to_uppercase().to_lowercase()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_letter_case_and_zeros_without_value_are_ignored() {
        for (one, other) in [("00123", "123"), ("123.0", "123"), ("1.10", "1.1"), ("000", "0"), ("Größe", "GRÖSSE")]
        {
            assert_eq!(plain_spelling(one), plain_spelling(other), "{one}");
        }
        for (one, other) in [("120", "12"), ("1.01", "1.1"), ("10", "1.0"), ("A-01", "A-1"), ("a-b", "ab")] {
            assert_ne!(plain_spelling(one), plain_spelling(other), "{one}");
        }
    }
}
