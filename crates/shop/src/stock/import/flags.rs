//! Reads the columns beside a quantity that say what the quantity means.

use super::{
    keys::{Keys, is_among},
    source::{LOYVERSE_TRACKING, Source},
};
use quorate_http::table::{Record, column_key};

const NO: &str = "n no 0 false";
const YES: &str = "y yes 1 true";
/// Magento's products that consist of others, and Odoo's products without stock.
const TYPES_WITHOUT_STOCK: &str = "configurable grouped bundle service dienstleistung servicio servizio dienst servico \
                                   consumable verbrauchsartikel consommable consumible consumabile verbruiksartikel";
/// Odoo books sold and lost units to these locations.
const OUTSIDE_LOCATIONS: [&str; 3] = ["Virtual Locations/", "Partner Locations/", "Partners/"];
const UNIT_NAMES: &str = "unitofmeasure uom uomid uomidid unit unitandprecision mengeneinheit maßeinheit unitedemesure \
                          unidaddemedida unidad unitadimisura";
const PIECES: &str = "unit units uomproductuomunit pc pcs piece pieces each ea einheit einheiten stk stuck unite \
                      unites unidad unidades unita stuks";

/// The columns in which another program says whether it counts a product's units, and what a unit is.
#[derive(Debug, Default)]
pub struct Flags {
    /// Is empty, or says no, if the stock is not tracked.
    tracker: Option<usize>,
    /// Says no if the stock is not tracked. Loyverse leaves it empty for a product's further variants.
    tracking: Option<usize>,
    /// Magento ignores `tracking` where this says yes.
    uses_default: Option<usize>,
    product_type: Option<usize>,
    odoo_location: Option<usize>,
    /// Magento sells no units where this says no.
    in_stock: Option<usize>,
    by_weight: Option<usize>,
    unit: Option<usize>,
}

impl Flags {
    pub fn of(source: Source, keys: &Keys) -> Self {
        let tracker = keys.first("variantinventorytracker inventorytracker");
        match source {
            Source::Square => {
                Self { tracking: keys.first("stockable"), unit: keys.first(UNIT_NAMES), ..Self::default() }
            }
            Source::Loyverse => Self {
                tracking: keys.first(LOYVERSE_TRACKING),
                by_weight: keys.first("soldbyweight vendidoporpeso"),
                ..Self::default()
            },
            Source::Magento => Self {
                tracking: keys.first("managestock"),
                uses_default: keys.first("useconfigmanagestock"),
                product_type: keys.first("producttype type"),
                in_stock: keys.first("isinstock").or(keys.first("status").filter(|_| keys.has("sourcecode"))),
                by_weight: keys.first("isqtydecimal"),
                ..Self::default()
            },
            Source::Medusa => Self { tracking: keys.first("variantmanageinventory"), ..Self::default() },
            Source::Odoo => Self {
                tracker: keys.first("trackinventory isstorable"),
                product_type: keys
                    .first("producttype type detailedtype produktart typedarticle tipodeproducto tipoprodotto"),
                odoo_location: keys.first("location locationid"),
                unit: keys.first(UNIT_NAMES),
                ..Self::default()
            },
            _ => Self { tracker, ..Self::default() },
        }
    }

    /// False if the row's quantity is no stock of its SKU, whatever the number is.
    pub fn is_tracked(&self, row: &Record<'_>) -> bool {
        let is_off = self.tracker.is_some_and(|at| row.cell(at).is_empty())
            || says(row, self.tracker, NO)
            || says(row, self.tracking, NO) && !says(row, self.uses_default, YES);
        let location = self.odoo_location.map_or("", |at| row.cell(at));
        let is_outside = OUTSIDE_LOCATIONS.iter().any(|start| location.starts_with(start));
        !is_off && !is_outside && !says(row, self.product_type, TYPES_WITHOUT_STOCK)
    }

    /// The column that says that the row's quantity may not be a number of pieces.
    pub fn other_unit(&self, row: &Record<'_>) -> Option<usize> {
        if says(row, self.by_weight, YES) {
            return self.by_weight;
        }
        self.unit.filter(|at| !row.cell(*at).is_empty() && !says(row, self.unit, PIECES))
    }

    /// True if the other program does not sell the row's units.
    pub fn is_out_of_stock(&self, row: &Record<'_>) -> bool {
        says(row, self.in_stock, NO)
    }
}

/// True if the table has this column, and the row has one of the words in it.
fn says(row: &Record<'_>, column: Option<usize>, words: &str) -> bool {
    column.is_some_and(|at| is_among(&column_key(row.cell(at)), words))
}
