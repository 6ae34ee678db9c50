//! Finds the columns of a stock table in its header. Names are compared as [`column_key`] writes them.

use super::labels::Label;
use quorate_http::{
    problem::Problem,
    table::{Errors, Position, Record, column_key, excerpt},
};
use std::collections::{BTreeMap, HashSet};

// Each text lists names. A later text counts only if the header has no name of an earlier one.
const SKU: [&str; 3] = [
    "sku skus variantsku productsku itemsku sellersku skucode skuid skuno skunumber stockkeepingunit ugs",
    "artikelnummer artikelnr artnr articlenumber articleno itemnumber itemno itemcode productcode productnumber \
     partnumber partno stockcode reference referencia codigo codice cod artikelcode",
    "barcode ean gtin upc isbn code item article artikel product",
];
const UNITS: [&str; 2] = [
    "onhand onhandcurrent quantityonhand qtyonhand onhandquantity onhandqty stockonhand unitsonhand quantity qty stock \
     stockquantity stockqty stocklevel currentstock inventory inventoryquantity inventoryqty variantinventoryqty \
     bestand lagerbestand menge anzahl quantite cantidad existencias inventario quantita giacenza voorraad aantal \
     quantidade estoque",
    "instock unitsinstock available availablequantity quantityavailable units onhandnew verfugbar disponible",
];
const COUNTS: &str = "counted count countedquantity countedqty stockcount physicalcount shelfcount onshelf gezahlt \
                      istbestand inventurbestand zahlmenge compte contado geteld";
const BACKORDER_LIMIT: &str = "backorderlimit";
const LOCATION: &str = "location locationname warehouse lagerort standort emplacement ubicacion";
/// Ends of names that do not change their meaning, as in `Quantity (pcs)`.
const SUFFIXES: [&str; 7] = ["noteditable", "pcs", "pieces", "units", "stk", "stuck", "ea"];

/// The program that wrote a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Our own export.
    Export,
    /// Shopify or WooCommerce, whose stock can be negative.
    OtherShop,
    Unknown,
}

/// The indexes of the columns that an import reads.
#[derive(Debug)]
pub struct Columns {
    pub source: Source,
    pub sku: usize,
    /// One column, or one for each location.
    pub units: Vec<usize>,
    /// Totals and other data among the columns of locations.
    pub left_out: Vec<usize>,
    /// The first of these that is a total.
    pub total: Option<usize>,
    /// Shopify's `On hand (new)`. It replaces the units where it is filled.
    pub new_units: Option<usize>,
    pub is_count: bool,
    pub backorder_limit: Option<usize>,
    /// The location, and the bin within it.
    pub location: Vec<usize>,
    /// Empty for a product whose stock Shopify does not track.
    pub tracker: Option<usize>,
}

struct Keys(Vec<String>);

impl Columns {
    /// True if the row names a column of SKUs and one of units.
    pub fn is_header(row: &Record<'_>) -> bool {
        let keys = Keys::of(row);
        let may_be_location = |at: &usize| matches!(Label::of_header(row.cell(*at)), Label::Location | Label::Unclear);
        let has_units = !keys.units().is_empty() || keys.location_columns().iter().any(may_be_location);
        has_units && !keys.best(&SKU).is_empty()
    }

    /// The columns of a row that [`Columns::is_header`] accepts. Two candidates for one column are an error.
    pub fn of(header: &Record<'_>) -> Result<Self, Problem> {
        let keys = Keys::of(header);
        let only = |field: &str, found: Vec<usize>| match found[..] {
            [first, second, ..] => {
                let (first, name) = (excerpt(header.cell(first)), Some(header.cell(second)));
                let what = format!("and `{first}` can both be the {field}; remove or rename one of these columns");
                Err(Errors::only("items", Position { line: Some(header.line), column: name, value: name }, &what))
            }
            _ => Ok(found.first().copied()),
        };
        let (source, units) = (keys.source(), only("quantity", keys.units())?);
        // Only our own spelling means the units that are not sold. Elsewhere "On hand" is what is on the shelf.
        let is_count = units.is_some_and(|at| {
            let is_ours =
                source == Source::Export || keys.0[at] == "onhand" && !header.cell(at).contains(char::is_whitespace);
            is_among(&keys.0[at], COUNTS) || keys.0[at].contains("onhand") && !is_ours
        });
        let label = |at: &usize| Label::of_header(header.cell(*at));
        let (mut locations, mut left_out): (Vec<_>, Vec<_>) =
            keys.location_columns().into_iter().partition(|at| matches!(label(at), Label::Location | Label::Unclear));
        let mut location = keys.all(LOCATION).first().map(|at| [vec![*at], keys.all("binname")].concat());
        if let Some(units) = units {
            // In `COO,Berlin,Stock`, the last column can be the quantity or one more location.
            locations.retain(|at| label(at) == Label::Location && !keys.is_quantity(*at));
            let other = locations.first().copied().filter(|_| location.is_none());
            only("quantity", other.into_iter().chain([units]).collect())?;
            (locations, left_out) = (vec![units], Vec::new());
        } else {
            check_locations(header, &locations)?;
            // Here `Warehouse` is the name of one location.
            location = None;
        }
        Ok(Self {
            source,
            sku: only("SKU", keys.best(&SKU))?.unwrap_or_default(),
            units: locations,
            total: left_out.iter().copied().find(|at| label(at) == Label::Total),
            left_out,
            new_units: only("quantity", keys.all("onhandnew"))?.filter(|at| Some(*at) != units),
            is_count,
            backorder_limit: only("backorder limit", keys.all(BACKORDER_LIMIT))?,
            location: location.unwrap_or_default(),
            tracker: keys.all("variantinventorytracker inventorytracker").first().copied(),
        })
    }

    /// The field that the units set.
    pub fn units_field(&self) -> &'static str {
        if self.is_count { "counted" } else { "on_hand" }
    }

    /// Says which columns are added up and which are left out, if there is a choice.
    pub fn warning(&self, header: &Record<'_>) -> Option<String> {
        let added = format!("these columns were added up as locations: {}", names(header, &self.units));
        match self.left_out[..] {
            [] => (self.units.len() > 1).then_some(added),
            _ => Some(format!("{added}; these were left out: {}", names(header, &self.left_out))),
        }
    }

    /// The headers that are read, by field.
    pub fn named(&self, header: &Record<'_>) -> BTreeMap<&'static str, String> {
        let fields = [
            ("sku", vec![self.sku]),
            (self.units_field(), self.new_units.iter().chain(&self.units).copied().collect()),
            ("backorder_limit", self.backorder_limit.into_iter().collect()),
            ("location", self.location.clone()),
        ];
        let read = fields.into_iter().filter(|(_, all)| !all.is_empty());
        read.map(|(field, all)| (field, names(header, &all))).collect()
    }
}

fn names(header: &Record<'_>, columns: &[usize]) -> String {
    columns.iter().map(|at| excerpt(header.cell(*at))).collect::<Vec<_>>().join(", ")
}

/// Refuses a column that may not be a location of its own.
fn check_locations(header: &Record<'_>, columns: &[usize]) -> Result<(), Problem> {
    let mut seen = HashSet::new();
    for name in columns.iter().map(|at| header.cell(*at)) {
        let what = match Label::of_header(name) {
            Label::Unclear => "may not be a location; remove the column, or rename it if it is one",
            _ if !seen.insert(name.to_lowercase()) => "is in the header twice; remove or rename one of these columns",
            _ => continue,
        };
        let at = Position { line: Some(header.line), column: Some(name), value: Some(name) };
        return Err(Errors::only("items", at, what));
    }
    Ok(())
}

impl Keys {
    fn of(header: &Record<'_>) -> Self {
        // WooCommerce's `In stock?` holds yes or no.
        let key = |name: &str| if name.ends_with('?') { "?".to_owned() } else { column_key(name) };
        Self(header.cells.iter().map(|name| key(name)).collect())
    }

    fn all(&self, names: &str) -> Vec<usize> {
        (0..self.0.len()).filter(|at| is_among(&self.0[*at], names)).collect()
    }

    fn has(&self, names: &str) -> bool {
        !self.all(names).is_empty()
    }

    fn best(&self, ranks: &[&str]) -> Vec<usize> {
        ranks.iter().map(|names| self.all(names)).find(|found| !found.is_empty()).unwrap_or_default()
    }

    fn units(&self) -> Vec<usize> {
        self.best(&[&format!("{} {COUNTS}", UNITS[0]), "onhandnew", UNITS[1]])
    }

    fn is_quantity(&self, at: usize) -> bool {
        UNITS.iter().chain([&COUNTS]).any(|names| is_among(&self.0[at], names))
    }

    /// Shopify's export of available units has a column for each location, after `COO`. Its other export has a row
    /// for each, and the column `Location`.
    fn location_columns(&self) -> Vec<usize> {
        let origin =
            self.all("coo").first().copied().filter(|_| self.has("handle") && !self.has("location locationname"));
        origin.map(|at| (at + 1..self.0.len()).filter(|at| !self.0[*at].is_empty()).collect()).unwrap_or_default()
    }

    fn source(&self) -> Source {
        if self.has(BACKORDER_LIMIT) && self.has("reserved") {
            Source::Export
        } else if self.has("handle urlhandle variantsku onhandcurrent") || self.has("?") && self.has("id type") {
            Source::OtherShop
        } else {
            Source::Unknown
        }
    }
}

fn is_among(key: &str, names: &str) -> bool {
    let is_name = |name: &str| key.strip_prefix(name).is_some_and(|rest| rest.is_empty() || SUFFIXES.contains(&rest));
    names.split(' ').any(is_name)
}
