//! Finds the units of a row that the other program does not offer, because they are sold or set aside. This shop has no
//! orders for them.

use super::{columns::Header, source::Source, units::Units};
use quorate_http::table::Record;

const SOLD: &str = "committed committedquantity committedstock qtycommitted quantitycommitted allocated allocatedquantity \
                    reserved reservedquantity reservedqty qtyreserved quantityreserved reserviert reserviertemenge \
                    quantitereservee cantidadreservada outgoing outgoingqty";
const SET_ASIDE: &str = "unavailable unavailablequantity";
const AVAILABLE: &str = "available availablequantity availableqty availablestock quantityavailable freetouse \
                         freetousequantity freeqty verfugbar verfugbaremenge";

/// The columns that exclude units.
#[derive(Debug, Default)]
pub struct Excluded {
    parts: Vec<usize>,
    /// The column of all units, and that of the available ones.
    difference: Option<(usize, usize)>,
    /// True if the quantity is known to contain these units, so that the import can leave them out.
    pub is_subtracted: bool,
}

impl Excluded {
    pub fn of(header: &Header<'_>, units: &Units) -> Self {
        let [column] = units.columns[..] else { return Self::default() };
        let is_shopify = header.source == Source::Shopify;
        // In our own export, these columns are about the shop's own orders.
        let is_ours = header.source == Source::Export || !is_shopify && header.row.cell(column.current) == "on_hand";
        if is_ours || header.keys.is(column.current, AVAILABLE) {
            return Self::default();
        }
        // The available units follow from the current quantity, not from a new one.
        let has_current = !header.keys.is(column.current, "onhandnew");
        Self {
            parts: [SOLD, SET_ASIDE].into_iter().filter_map(|names| header.free.first(names)).collect(),
            difference: has_current.then_some(column.current).zip(header.free.first(AVAILABLE)),
            is_subtracted: is_shopify
                && header.named.units().is_none()
                && (units.is_count || header.keys.is(column.current, "onhand")),
        }
    }

    /// The number of excluded units. The error is a column whose number cannot be read.
    pub fn units(&self, source: Source, header: &Record<'_>, row: &Record<'_>) -> Result<i64, usize> {
        let number = |at: usize| match row.cell(at) {
            cell if cell.is_empty() || source.is_not_tracked(cell) => Ok(None),
            cell => source.number(header.cell(at), cell).map(Some).map_err(|_| at),
        };
        let mut units = 0_i64;
        for at in &self.parts {
            units = units.saturating_add(number(*at)?.unwrap_or(0).max(0));
        }
        // With both parts, the difference says nothing more, and staff may have typed a new quantity over the old one.
        if self.parts.len() < 2
            && let Some((all, available)) = self.difference
            && let (Ok(Some(all)), Ok(Some(available))) = (number(all), number(available))
        {
            units = units.max(all.saturating_sub(available));
        }
        Ok(units)
    }
}
