//! Recognises the program that wrote a table, and knows what only that program writes.

use super::keys::{Keys, QUESTION, is_among};
use quorate_http::table::{Record, column_key, text, whole_number};
use std::collections::HashMap;

/// Odoo's `Internal Reference`: its label in several languages, and the name of its field.
pub const ODOO_SKU: &str = "internalreference productinternalreference defaultcode productiddefaultcode \
                            internereferenz referenceinterne referenciainterna riferimentointerno internereferentie";
/// Odoo's `Quantity On Hand`, which includes units that are sold and not shipped.
pub const ODOO_COUNTS: &str = "inventoriedquantity bestandsmenge vorratigemenge quantiteenstock cantidadamano \
                               cantidadalamano quantitainpossesso quantidadeemmaos aantalopvoorraad";
/// The translations of WooCommerce's `Stock` that are no usual name of a quantity. Some also mean "warehouse".
const WOOCOMMERCE_UNITS: &str = "lager magazzino stanmagazynowy lagersaldo lagerbeholdning запасы запаси";
/// Loyverse's `In stock`, before the name of a store in brackets.
const LOYVERSE_UNITS: &str = "instock eninventario enstock emestoque auflager";
pub const LOYVERSE_TRACKING: &str = "trackstock seguirelinventario";
const TRANSLATED_TYPE: &str = "typ tipo rodzaj тип";
/// The programs that their headers alone identify. A table needs one header of each list. The first match counts.
const SIGNATURES: [(Source, &[&str]); 6] = [
    (Source::Export, &["backorderlimit", "reserved"]),
    (Source::Medusa, &["producthandle variantmanageinventory", "variantsku"]),
    (Source::Wix, &["handleid handle", "fieldtype"]),
    (Source::Squarespace, &["productidnoneditable variantidnoneditable"]),
    (Source::Etsy, &["currencycode", "materials variation1type"]),
    (Source::Shopify, &["urlhandle variantsku onhandcurrent"]),
];
/// Words in place of a quantity, for a product whose units nobody counts.
const NOT_TRACKED: &str = "notstocked parent unlimited infinite instock nottracked untracked";
/// Words in place of the quantity 0.
const SOLD_OUT: &str = "outofstock soldout";

/// The program that wrote a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Our own export.
    Export,
    Shopify,
    WooCommerce,
    Odoo,
    Square,
    Loyverse,
    Magento,
    Medusa,
    Wix,
    Squarespace,
    Etsy,
    Unknown,
}

/// A column of units.
#[derive(Debug, Clone, Copy)]
pub struct UnitsColumn {
    pub current: usize,
    /// A column such as `On hand (new)`. It replaces the current units where it is filled.
    pub new: Option<usize>,
}

impl Source {
    pub fn of(header: &Record<'_>, keys: &Keys) -> Self {
        let has_stores = header.cells.iter().any(|name| name.ends_with(']'));
        let has_start = |start: &str| keys.0.iter().any(|key| key.starts_with(start));
        let is_stock_status = |at: usize| keys.is(at, QUESTION) && keys.is(at + 1, WOOCOMMERCE_UNITS);
        let has_woocommerce_columns = keys.has(QUESTION) && (keys.has("id type") || keys.has(TRANSLATED_TYPE))
            || keys.has("id") && keys.has(TRANSLATED_TYPE) && keys.has(WOOCOMMERCE_UNITS)
            || (0..keys.0.len()).any(is_stock_status);
        if let Some((source, _)) = SIGNATURES.iter().find(|(_, lists)| lists.iter().all(|names| keys.has(names))) {
            *source
        } else if keys.has(LOYVERSE_TRACKING) && has_stores {
            Self::Loyverse
        } else if keys.has("handle") {
            if !keys.has("coo") && (has_stores || keys.has(LOYVERSE_TRACKING)) { Self::Loyverse } else { Self::Shopify }
        } else if has_start("currentquantity") && (keys.has("token variationname") || has_start("newquantity")) {
            Self::Square
        } else if keys.has("sourcecode storeviewcode attributesetcode useconfigmanagestock isinstock") {
            Self::Magento
        } else if keys.has(ODOO_SKU) {
            Self::Odoo
        } else if has_woocommerce_columns {
            Self::WooCommerce
        } else {
            Self::Unknown
        }
    }

    /// True for a program that allows what we do not, such as negative stock or two products with one SKU.
    pub fn is_other_shop(self) -> bool {
        !matches!(self, Self::Export | Self::Unknown)
    }

    /// Names of the SKU that mean something else in other tables.
    pub fn sku_names(self) -> &'static str {
        if self.is_other_shop() { "ref артикул" } else { "" }
    }

    /// Names of the quantity that mean something else in other tables.
    pub fn units_names(self) -> &'static str {
        match self {
            Self::WooCommerce => WOOCOMMERCE_UNITS,
            Self::Odoo => "qtyavailable cantidaddisponible quantitedisponible quantitadisponibile",
            _ => "",
        }
    }

    /// True if this key is the program's own header for the units that are not sold.
    pub fn is_unsold(self, key: &str) -> bool {
        let names = match self {
            Self::Export | Self::WooCommerce => return true,
            Self::Shopify | Self::Medusa => "variantinventoryqty variantinventoryquantity inventoryquantity",
            Self::Loyverse => LOYVERSE_UNITS,
            Self::Magento | Self::Etsy => "qty quantity",
            Self::Wix => "inventory",
            Self::Squarespace => "stock",
            Self::Odoo | Self::Square | Self::Unknown => "",
        };
        is_among(key, names)
    }

    /// Names of the location that mean something else in other tables.
    pub fn location_names(self) -> &'static str {
        match self {
            Self::Magento => "sourcecode",
            Self::Odoo => "locationid",
            _ => "",
        }
    }

    /// Names of the columns that divide a location. A SKU can have a row for each part.
    pub fn bin_names(self) -> &'static str {
        if self == Self::Odoo { "binname lotserialnumber lotid package packageid" } else { "binname" }
    }

    /// Square and Loyverse have a column for each store. Returns these columns with the names of their stores.
    pub fn store_columns<'a>(self, header: &'a Record<'_>) -> Vec<(UnitsColumn, &'a str)> {
        let columns = header.cells.iter().map(|name| &**name).enumerate();
        match self {
            Self::Square => {
                let after = |start: &'static str| {
                    columns.clone().filter_map(move |(at, name)| Some((strip_start(name, start)?.trim(), at)))
                };
                let new: HashMap<_, _> = after("New Quantity").collect();
                let column = |(store, current)| (UnitsColumn { current, new: new.get(store).copied() }, store);
                after("Current Quantity").map(column).collect()
            }
            Self::Loyverse => columns
                .filter_map(|(current, name)| {
                    let (name, store) = name.strip_suffix(']')?.split_once('[')?;
                    is_among(&column_key(name), LOYVERSE_UNITS).then_some((UnitsColumn { current, new: None }, store))
                })
                .collect(),
            _ => Vec::new(),
        }
    }

    /// True if a cell of units says that the product has no stock of its own.
    pub fn is_not_tracked(self, cell: &str) -> bool {
        is_word(cell, NOT_TRACKED) || cell == "∞" || self == Self::Square && is_word(cell, "no")
    }

    /// Reads a cell of the column with this header. Loyverse writes three decimals, so its `8.000` is not ambiguous.
    pub fn number(self, header: &str, cell: &str) -> Result<i64, &'static str> {
        if is_word(cell, SOLD_OUT) {
            return Ok(0);
        }
        let cell = text::unescape(cell).unwrap_or(cell);
        let is_of_loyverse = self == Self::Loyverse && (header.ends_with(']') || column_key(header) == "instock");
        match cell.split_once('.') {
            Some((_, decimals)) if is_of_loyverse && decimals.len() == 3 => whole_number(&format!("{cell}0")),
            _ => whole_number(cell),
        }
    }
}

/// The reference in Odoo's name of a product, such as `[MUG-1] Mug`.
pub fn reference_in(name: &str) -> Option<&str> {
    name.strip_prefix('[')?.split_once("] ").map(|(reference, _)| reference)
}

fn is_word(cell: &str, words: &str) -> bool {
    cell.starts_with(char::is_alphabetic) && is_among(&column_key(cell), words)
}

fn strip_start<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    text.split_at_checked(start.len()).filter(|(first, _)| first.eq_ignore_ascii_case(start)).map(|(_, rest)| rest)
}
