//! The doubts that a file leaves, and that only the shop's own stock can resolve. If a doubt remains, the import leaves
//! that SKU as it is, and the refusal says how to decide.

use super::{
    RefusedRow,
    plan::Row,
    unknown::{NAME_SKU, NAME_UNITS},
};
use crate::stock::survey;
use quorate_runtime::cluster::{Cluster, Unavailable};

/// The reason for a quantity that may not be the number of units to sell.
pub const UNCLEAR_QUANTITY: &str = "unclear-quantity";
const UNCLEAR_SKU: &str = "unclear-sku";

/// The doubts about all rows of a file. JSON has none.
#[derive(Debug, Default)]
pub struct Doubts {
    /// The header of the units, if it does not say whether they include the unshipped ones.
    pub unclear_header: Option<String>,
    /// The header of the SKUs, if it is that of barcodes.
    pub barcode_header: Option<String>,
    /// True if a cell with commas can be a list of SKUs, as Etsy writes it.
    pub may_list_skus: bool,
    /// True if people or spreadsheets may have written one SKU in two ways within the file.
    pub may_be_retyped: bool,
}

impl Doubts {
    /// Refuses a row whose meaning depends on the unshipped units of its SKU.
    pub async fn of_quantity(&self, cluster: &Cluster, row: &Row) -> Result<Option<RefusedRow>, Unavailable> {
        let has_doubt = self.unclear_header.is_some() || row.withheld > 0;
        // The quantity 0 leaves nothing to sell, whatever it means.
        if !has_doubt || row.units <= Some(0) {
            return Ok(None);
        }
        let unshipped = survey::of(cluster, &row.sku, usize::MAX).await?.map_or(0, |survey| survey.unshipped);
        let what = match &self.unclear_header {
            Some(header) if unshipped > 0 => format!(
                "has {unshipped} units that are sold and not shipped, and `{header}` does not say whether it includes \
                 them; choose that column as the count of the shelf (`column.counted`) if it does, or else as the \
                 units that are not sold (`column.on_hand`)"
            ),
            _ if row.withheld > unshipped => withheld(row.withheld),
            _ => return Ok(None),
        };
        Ok(Some(row.refusal(UNCLEAR_QUANTITY, &what)))
    }

    /// Refuses a row whose SKU does not exist, and may not be a SKU at all.
    pub fn of_new_sku(&self, row: &Row) -> Option<RefusedRow> {
        let what = if self.may_list_skus && row.sku.contains(',') {
            "can be a list of SKUs with one quantity; give each SKU its own row, or create it first if it is one SKU"
                .to_owned()
        } else {
            let header = self.barcode_header.as_ref()?;
            format!("is not a known SKU, and `{header}` has barcodes; {NAME_SKU}")
        };
        Some(row.refusal(UNCLEAR_SKU, &what))
    }
}

/// Continues a sentence about a SKU whose quantity may include units that another program has sold.
pub fn withheld(units: u64) -> String {
    format!(
        "has {units} units that the file shows as sold or set aside, and they would be sold again if its quantity \
         includes them; {NAME_UNITS}"
    )
}
