//! Tells the name of a location from that of a total or of other data, in a header or in a cell.

use quorate_http::table::column_key;

// Each text lists names, as `column_key` writes them.
const TOTALS: &str = "total totals subtotal grandtotal sum summe gesamt gesamtsumme zwischensumme insgesamt ergebnis \
                      gesamtergebnis totalgeneral soustotal somme suma totale totaal итого 合計 合计";
/// Further names of the total of all locations.
const ALL_LOCATIONS: &str = "all alle alllocations allwarehouses allestandorte overall totalstock totalqty \
                             totalquantity totalunits totalinventory totalavailable gesamtbestand gesamtmenge";
const OTHER_DATA: &str = "price prices unitprice cost costs unitcost value amount msrp rrp margin discount tax vat \
                          weight grams barcode ean gtin upc isbn id date year note notes comment comments description \
                          title vendor supplier category status incoming committed unavailable reserved sold ordered \
                          reorder min max minimum maximum difference backorderlimit preis kosten wert gewicht datum \
                          notiz bemerkung prix cout poids precio coste peso prezzo costo prijs";

/// What a name stands for where a location is expected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    Location,
    Total,
    /// `Price`, for example.
    OtherData,
    /// `Total Berlin` or `Best Price Outlet`, for example.
    Unclear,
}

impl Label {
    pub fn of_header(name: &str) -> Self {
        match Self::of_cell(name) {
            Self::Location if is_among(name, OTHER_DATA) || name.ends_with('?') => Self::OtherData,
            Self::Location if has_word(name, OTHER_DATA) => Self::Unclear,
            label => label,
        }
    }

    /// A cell of a column of locations is never [`Label::OtherData`].
    pub fn of_cell(name: &str) -> Self {
        if is_total(name) || is_among(name, ALL_LOCATIONS) {
            Self::Total
        } else if has_word(name, TOTALS) {
            Self::Unclear
        } else {
            Self::Location
        }
    }
}

/// True if the whole text is a word for a total.
pub fn is_total(text: &str) -> bool {
    is_among(text, TOTALS)
}

fn has_word(text: &str, names: &str) -> bool {
    text.split(|c: char| !c.is_alphanumeric()).any(|word| is_among(word, names))
}

fn is_among(text: &str, names: &str) -> bool {
    let key = column_key(text);
    !key.is_empty() && names.split(' ').any(|name| name == key)
}
