//! Finds the columns with the units of a stock table: one column, or one for each location.

use super::{
    columns::Header,
    labels::Label,
    named::columns_named,
    source::{ODOO_COUNTS, Source, UnitsColumn},
};
use quorate_http::problem::Problem;
use std::collections::HashSet;

const QUANTITY: &str = "onhand onhandcurrent quantityonhand qtyonhand onhandquantity onhandqty stockonhand unitsonhand \
                        quantity qty stock stockquantity stockqty stocklevel currentstock inventory inventoryquantity \
                        inventoryqty variantinventoryqty variantinventoryquantity bestand lagerbestand menge anzahl \
                        quantite cantidad existencias inventario quantita giacenza voorraad aantal quantidade estoque";
const COUNTS: &str = "counted count countedquantity countedqty stockcount physicalcount shelfcount onshelf gezahlt \
                      istbestand inventurbestand zahlmenge compte contado geteld";
const NEW: &str = "onhandnew";
/// These names count only if the header has no other name of a quantity.
const AVAILABLE: &str = "instock unitsinstock available availablequantity quantityavailable units verfugbar disponible";
/// Names that exclude sold units in every table.
const UNSOLD: &str = "onhand available availablequantity quantityavailable verfugbar disponible";

/// The columns whose units are added up.
#[derive(Debug, Default)]
pub struct Units {
    pub columns: Vec<UnitsColumn>,
    /// Totals and other data among the columns of locations.
    pub left_out: Vec<usize>,
    /// The first of these that is a total.
    pub total: Option<usize>,
    /// True if the units include those that are sold and not shipped.
    pub is_count: bool,
    /// The column, if its header does not say whether it includes those units. `Quantity` is such a header.
    pub unclear: Option<usize>,
}

impl Units {
    pub fn exist(header: &Header<'_>) -> bool {
        let may_be_location = |at: &usize| matches!(label(header, *at), Label::Location | Label::Unclear);
        !candidates(header).is_empty()
            || !stores(header).is_empty()
            || Self::location_columns(header).iter().any(may_be_location)
    }

    /// True if the units are in a column with a known name, and the caller has named none.
    pub fn have_known_name(header: &Header<'_>) -> bool {
        header.named.units().is_none() && !candidates(header).is_empty()
    }

    pub fn of(header: &Header<'_>) -> Result<Self, Problem> {
        let stores = stores(header);
        if !stores.is_empty() {
            return Self::of_locations(header, stores);
        }
        let locations = Self::location_columns(header).into_iter();
        let mut locations = locations.map(|current| (UnitsColumn { current, new: None }, label(header, current)));
        let Some(current) = header.only("quantity", &candidates(header))? else {
            return Self::of_locations(header, locations.collect());
        };
        if header.named.units().is_some() {
            let columns = vec![UnitsColumn { current, new: None }];
            return Ok(Self { columns, is_count: header.named.counted.is_some(), ..Self::default() });
        }
        // In `COO,Berlin,Stock`, the last column can be the quantity or one more location.
        let is_quantity = |at| [QUANTITY, COUNTS, NEW, AVAILABLE].iter().any(|names| header.keys.is(at, names));
        let other = locations.find(|(column, label)| *label == Label::Location && !is_quantity(column.current));
        if let Some((other, _)) = other.filter(|_| header.location().is_empty()) {
            header.only("quantity", &[other.current, current])?;
        }
        let new = header.only("quantity", &header.free.all(NEW))?.filter(|at| *at != current);
        let is_count = is_count(header, current);
        let is_clear = is_count || header.keys.is(current, UNSOLD) || header.source.is_unsold(&header.keys.0[current]);
        let unclear = (!is_clear).then_some(current);
        Ok(Self { columns: vec![UnitsColumn { current, new }], is_count, unclear, ..Self::default() })
    }

    /// Refuses a column that may not be a location of its own.
    fn of_locations(header: &Header<'_>, found: Vec<(UnitsColumn, Label)>) -> Result<Self, Problem> {
        let (mut units, mut seen) = (Self::default(), HashSet::new());
        for (column, label) in found {
            let refuse = |what| Err(header.error("items", column.current, what));
            match label {
                Label::Unclear => return refuse("may not be a location; remove the column, or rename it if it is one"),
                Label::Location if !seen.insert(header.row.cell(column.current).to_lowercase()) => {
                    return refuse("is in the header twice; remove or rename one of these columns");
                }
                Label::Location => units.columns.push(column),
                Label::Total | Label::OtherData => units.left_out.push(column.current),
            }
            units.total = units.total.or((label == Label::Total).then_some(column.current));
        }
        Ok(units)
    }

    /// Shopify's export of available units has a column for each location, after `COO`. Its other export has a row
    /// for each, and the column `Location`.
    pub fn location_columns(header: &Header<'_>) -> Vec<usize> {
        let Header { keys, free, .. } = header;
        let origin = keys.first("coo").filter(|_| keys.has("handle") && !keys.has("location locationname"));
        origin.map(|at| (at + 1..keys.0.len()).filter(|at| !free.0[*at].is_empty()).collect()).unwrap_or_default()
    }

    /// The field that the units set.
    pub fn field(&self) -> &'static str {
        if self.is_count { "counted" } else { "on_hand" }
    }

    /// All columns that are read.
    pub fn all(&self) -> impl Iterator<Item = usize> {
        self.columns.iter().flat_map(|column| column.new.into_iter().chain([column.current]))
    }
}

/// The columns that can be the only column of units.
fn candidates(header: &Header<'_>) -> Vec<usize> {
    let usual = format!("{QUANTITY} {COUNTS}");
    match header.named.units() {
        Some(name) => columns_named(header.row, name),
        None => header.free.best(&[&usual, NEW, ODOO_COUNTS, header.source.units_names(), AVAILABLE]),
    }
}

/// The columns of Square's or Loyverse's stores, unless somebody has named a column or added one such as `Counted`.
fn stores(header: &Header<'_>) -> Vec<(UnitsColumn, Label)> {
    if header.named.units().is_some() || header.free.has(QUANTITY) || header.free.has(COUNTS) {
        return Vec::new();
    }
    let stores = header.source.store_columns(header.row);
    let is_total = |store| stores.len() > 1 && Label::of_cell(store) == Label::Total;
    let free = stores.iter().filter(|(column, _)| !header.free.0[column.current].is_empty());
    free.map(|&(column, store)| (column, if is_total(store) { Label::Total } else { Label::Location })).collect()
}

fn is_count(header: &Header<'_>, column: usize) -> bool {
    let Header { row, keys, source, .. } = header;
    // Only our own spelling means the units that are not sold. Elsewhere "On hand" is what is on the shelf.
    let is_ours =
        *source == Source::Export || keys.0[column] == "onhand" && !row.cell(column).contains(char::is_whitespace);
    keys.is(column, COUNTS)
        || keys.is(column, ODOO_COUNTS)
        || keys.0[column].contains("onhand") && !is_ours
        || *source == Source::Odoo && (keys.is(column, "quantity") || keys.is(column, source.units_names()))
}

fn label(header: &Header<'_>, column: usize) -> Label {
    Label::of_header(header.row.cell(column))
}
