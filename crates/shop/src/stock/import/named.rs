//! The columns that the caller names, as in `column.sku=Part`. The import finds the other ones by their headers.

use axum::body::Bytes;
use quorate_http::{
    extract::{Params, invalid},
    problem::Problem,
    table::{Record, column_key},
};
use serde_json::json;
use utoipa::IntoParams;

/// The headers that the caller has named for the fields of a table.
#[derive(Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct NamedColumns {
    /// The header of the column with the SKUs. Only a table has columns; JSON has fixed names.
    #[param(rename = "column.sku")]
    pub sku: Option<String>,
    /// The header of the column with the units that are not sold. Do not give it together with `column.counted`.
    #[param(rename = "column.on_hand")]
    pub on_hand: Option<String>,
    /// The header of the column with the units on the shelf, including those that are sold and not shipped.
    #[param(rename = "column.counted")]
    pub counted: Option<String>,
    /// The header of the column with the location. The units of a SKU at all locations are added up.
    #[param(rename = "column.location")]
    pub location: Option<String>,
    /// The header of the column with the backorder limit.
    #[param(rename = "column.backorder_limit")]
    pub backorder_limit: Option<String>,
}

const PARAMETERS: [&str; 5] =
    ["column.sku", "column.on_hand", "column.counted", "column.location", "column.backorder_limit"];

impl NamedColumns {
    /// A blank parameter counts as absent, because forms send it so.
    pub fn of(params: &mut Params) -> Result<Self, Problem> {
        let [sku, on_hand, counted, location, backorder_limit] =
            PARAMETERS.map(|name| params.take(name).map(|value| value.and_then(crate::fields::filled)));
        let named = Self {
            sku: sku?,
            on_hand: on_hand?,
            counted: counted?,
            location: location?,
            backorder_limit: backorder_limit?,
        };
        if named.on_hand.is_some() && named.counted.is_some() {
            return Err(invalid("column.counted", "must not be given together with `column.on_hand`"));
        }
        Ok(named)
    }

    /// Each parameter that is given, with its header.
    pub fn given(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let headers = [&self.sku, &self.on_hand, &self.counted, &self.location, &self.backorder_limit];
        PARAMETERS.into_iter().zip(headers).filter_map(|(parameter, header)| Some((parameter, header.as_deref()?)))
    }

    /// The header of the units, whichever field they set.
    pub fn units(&self) -> Option<&str> {
        self.on_hand.as_deref().or(self.counted.as_deref())
    }

    pub fn refuse_for_json(&self) -> Result<(), Problem> {
        let Some((parameter, _)) = self.given().next() else { return Ok(()) };
        Err(invalid(parameter, "names a column of a table, but the body is JSON, whose fields have fixed names"))
    }

    /// The JSON that stands for the request in the fingerprint of an idempotency key. The same file with other columns
    /// is another request. Without named columns, it is the file alone, as stored fingerprints have it.
    pub fn identity(&self, file: Bytes) -> Bytes {
        let given: Vec<_> = self.given().collect();
        if given.is_empty() { file } else { json!([String::from_utf8_lossy(&file), given]).to_string().into() }
    }
}

/// The columns with this header. If none has exactly that spelling, letter case and punctuation do not matter.
pub fn columns_named(header: &Record<'_>, name: &str) -> Vec<usize> {
    let columns = 0..header.cells.len();
    let exact: Vec<_> = columns.clone().filter(|at| header.cell(*at) == name).collect();
    let key = column_key(name);
    if !exact.is_empty() || key.is_empty() {
        return exact;
    }
    columns.filter(|at| column_key(header.cell(*at)) == key).collect()
}
