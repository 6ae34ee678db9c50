//! Finds the units of a row that the other program does not offer, because they are sold or set aside. A shop that moves
//! here has no orders for them.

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
    sold: Option<usize>,
    set_aside: Option<usize>,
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
        let [sold, set_aside] = [SOLD, SET_ASIDE].map(|names| header.free.first(names));
        Self {
            sold,
            set_aside,
            difference: has_current.then_some(column.current).zip(header.free.first(AVAILABLE)),
            is_subtracted: is_shopify
                && sold.or(set_aside).is_some()
                && header.named.units().is_none()
                && (units.is_count || header.keys.is(column.current, "onhand")),
        }
    }

    /// The number of all excluded units, and of the sold ones among them. The error is a column whose number cannot be read.
    pub fn units(&self, source: Source, header: &Record<'_>, row: &Record<'_>) -> Result<(i64, i64), usize> {
        let number = |at: usize| match row.cell(at) {
            cell if cell.is_empty() || source.is_not_tracked(cell) => Ok(None),
            cell => source.number(header.cell(at), cell).map(Some).map_err(|_| at),
        };
        let part = |column: Option<usize>| column.map_or(Ok(None), number).map(|units| units.unwrap_or(0).max(0));
        let set_aside = part(self.set_aside)?;
        let mut units = part(self.sold)?.saturating_add(set_aside);
        // With both parts, the difference says nothing more, and staff may have typed a new quantity over the old one.
        let is_given = |column: Option<usize>| column.is_some_and(|at| !row.cell(at).is_empty());
        if !(is_given(self.sold) && is_given(self.set_aside))
            && let Some((all, available)) = self.difference
            && let (Ok(Some(all)), Ok(Some(available))) = (number(all), number(available))
        {
            units = units.max(all.saturating_sub(available));
        }
        Ok((units, units - set_aside))
    }
}
