//! Finds the columns of a stock table in its header: those that the caller has named, and the others by their names.

use super::{
    doubts::Doubts,
    excluded::Excluded,
    flags::Flags,
    keys::Keys,
    named::{NamedColumns, columns_named},
    source::{self, ODOO_SKU, Source},
    units::Units,
};
use quorate_http::{
    problem::Problem,
    table::{Errors, Position, Record, Records, UNDECODED, excerpt, is_undecoded},
};
use std::collections::BTreeMap;

const SKU: &str = "sku skus variantsku productsku itemsku sellersku skucode skuid skuno skunumber stockkeepingunit ugs";
const ITEM_NUMBER: &str = "artikelnummer artikelnr artnr articlenumber articleno itemnumber itemno itemcode \
                           productcode productnumber partnumber partno stockcode reference referencia codigo codice \
                           cod artikelcode";
const BARCODE: &str = "barcode ean gtin upc isbn";
const ITEM: &str = "code item article artikel product";
const BACKORDER_LIMIT: &str = "backorderlimit";
const LOCATION: &str = "location locationname warehouse lagerort standort emplacement ubicacion";
/// Number of rows that show whether a column has Odoo's names of products.
const SAMPLE_ROWS: usize = 100;

/// The indexes of the columns that an import reads.
#[derive(Debug)]
pub struct Columns {
    pub source: Source,
    pub sku: usize,
    /// True if the SKU is in brackets before the product's name, as in `[MUG-1] Mug`.
    pub is_sku_in_name: bool,
    /// True if the SKUs are barcodes only because no other header is a known name of a SKU.
    is_sku_guessed: bool,
    /// True if the caller has named the column of SKUs.
    is_sku_named: bool,
    pub units: Units,
    /// True if the caller has named the column of units, and so has decided what its numbers mean.
    pub are_units_named: bool,
    pub backorder_limit: Option<usize>,
    /// The location, and the bin or lot within it.
    pub location: Vec<usize>,
    pub flags: Flags,
    pub excluded: Excluded,
}

/// A row that may be the header.
pub struct Header<'a> {
    pub row: &'a Record<'a>,
    pub named: &'a NamedColumns,
    pub source: Source,
    /// The keys of all columns.
    pub keys: Keys,
    /// The keys of the columns that the caller has not named.
    pub free: Keys,
}

impl<'a> Header<'a> {
    pub fn of(row: &'a Record<'a>, named: &'a NamedColumns) -> Self {
        let keys = Keys::of(row);
        let free = keys.without(named.given().flat_map(|(_, name)| columns_named(row, name)));
        Self { row, named, source: Source::of(row, &keys), keys, free }
    }

    /// True if the row has all named columns, a column of SKUs and one of units.
    pub fn is_complete(&self) -> bool {
        self.missing().next().is_none() && !self.sku_columns().is_empty() && Units::exist(self)
    }

    /// The parameters whose columns are not in the row, with their values.
    pub fn missing(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.named.given().filter(|(_, name)| columns_named(self.row, name).is_empty())
    }

    pub fn sku_columns(&self) -> Vec<usize> {
        let weak = format!("{BARCODE} {ITEM}");
        self.candidates(self.named.sku.as_deref(), &[SKU, ITEM_NUMBER, ODOO_SKU, self.source.sku_names(), &weak])
    }

    /// The columns with the header that the caller has named, or else those of the first list that has any.
    fn candidates(&self, named: Option<&str>, lists: &[&str]) -> Vec<usize> {
        named.map_or_else(|| self.free.best(lists), |name| columns_named(self.row, name))
    }

    /// The column of a field. Two candidates are an error.
    pub fn only(&self, field: &str, found: &[usize]) -> Result<Option<usize>, Problem> {
        let [first, second, ..] = *found else { return Ok(found.first().copied()) };
        let first = excerpt(self.row.cell(first));
        let what =
            format!("and `{first}` can both be the {field}; choose one, or remove or rename one of these columns");
        Err(self.error("items", second, &what))
    }

    pub fn error(&self, field: &str, column: usize, what: &str) -> Problem {
        let name = Some(self.row.cell(column));
        let what = if name.is_some_and(is_undecoded) { UNDECODED } else { what };
        Errors::only(field, Position { line: Some(self.row.line), column: name, value: name }, what)
    }

    /// Refuses one column for two fields.
    fn check_named(&self) -> Result<(), Problem> {
        let mut taken = BTreeMap::new();
        for (parameter, name) in self.named.given() {
            let Some(column) = self.only("named column", &columns_named(self.row, name))? else { continue };
            if let Some(other) = taken.insert(column, parameter) {
                return Err(self.error(parameter, column, &format!("is named by both `{other}` and `{parameter}`")));
            }
        }
        Ok(())
    }

    /// The column of the location, and those that divide it.
    pub fn location(&self) -> Vec<usize> {
        let mut found = self.candidates(self.named.location.as_deref(), &[LOCATION, self.source.location_names()]);
        if self.named.location.is_none() && !Units::have_known_name(self) {
            // Among Shopify's columns of locations, `Warehouse` is the name of one location.
            let of_locations = Units::location_columns(self);
            found.retain(|at| of_locations.binary_search(at).is_err());
        }
        found.first().map(|at| [vec![*at], self.free.all(self.source.bin_names())].concat()).unwrap_or_default()
    }
}

impl Columns {
    /// The columns of a header that [is complete](Header::is_complete). `rows` are the rows below it.
    pub fn of(mut header: Header<'_>, rows: Records<'_>) -> Result<Self, Problem> {
        header.check_named()?;
        let sku = header.only("SKU", &header.sku_columns())?.unwrap_or_default();
        let is_sku_in_name =
            ![SKU, ITEM_NUMBER, ODOO_SKU].iter().any(|names| header.keys.is(sku, names)) && has_references(rows, sku);
        if is_sku_in_name {
            header.source = Source::Odoo;
        }
        let limit = header.candidates(header.named.backorder_limit.as_deref(), &[BACKORDER_LIMIT]);
        let units = Units::of(&header)?;
        let columns = Self {
            source: header.source,
            sku,
            is_sku_in_name,
            is_sku_guessed: header.free.is(sku, BARCODE)
                && header.keys.0.iter().filter(|key| !key.is_empty()).count() > 2,
            is_sku_named: header.named.sku.is_some(),
            are_units_named: header.named.units().is_some(),
            excluded: Excluded::of(&header, &units),
            units,
            backorder_limit: header.only("backorder limit", &limit)?,
            location: header.location(),
            flags: Flags::of(header.source, &header.free),
        };
        let mut read = columns.fields().into_iter().flat_map(|(_, all)| all);
        match read.find(|at| is_undecoded(header.row.cell(*at))) {
            Some(column) => Err(header.error("items", column, UNDECODED)),
            None => Ok(columns),
        }
    }

    /// The doubts that the columns leave, and that only the shop's own stock can resolve.
    pub fn doubts(&self, header: &Record<'_>) -> Doubts {
        Doubts {
            unclear_header: self.units.unclear.map(|column| excerpt(header.cell(column))),
            barcode_header: self.is_sku_guessed.then(|| excerpt(header.cell(self.sku))),
            may_list_skus: self.source == Source::Etsy || self.source == Source::Unknown && !self.is_sku_named,
            may_be_retyped: self.source != Source::Export,
        }
    }

    /// Names the columns that are added up as locations.
    pub fn locations_note(&self, header: &Record<'_>) -> Option<String> {
        let current: Vec<_> = self.units.columns.iter().map(|column| column.current).collect();
        let added = format!("these columns were added up as locations: {}", names(header, &current));
        match self.units.left_out[..] {
            [] => (current.len() > 1).then_some(added),
            _ => Some(format!("{added}; these were left out: {}", names(header, &self.units.left_out))),
        }
    }

    /// The headers that are read, by field.
    pub fn by_field(&self, header: &Record<'_>) -> BTreeMap<&'static str, String> {
        let read = self.fields().into_iter().filter(|(_, all)| !all.is_empty());
        read.map(|(field, all)| (field, names(header, &all))).collect()
    }

    fn fields(&self) -> [(&'static str, Vec<usize>); 4] {
        [
            ("sku", vec![self.sku]),
            (self.units.field(), self.units.all().collect()),
            ("backorder_limit", self.backorder_limit.into_iter().collect()),
            ("location", self.location.clone()),
        ]
    }
}

/// True if most of the first rows have a reference in this column, as Odoo writes it before a product's name.
fn has_references(rows: Records<'_>, column: usize) -> bool {
    let sample = rows.take(SAMPLE_ROWS).map_while(Result::ok).filter(|row| !row.cell(column).is_empty());
    sample.map(|row| if source::reference_in(row.cell(column)).is_some() { 1 } else { -1 }).sum::<i32>() > 0
}

fn names(header: &Record<'_>, columns: &[usize]) -> String {
    columns.iter().map(|at| excerpt(header.cell(*at))).collect::<Vec<_>>().join(", ")
}
