//! Tables for spreadsheets and scripts: exports and imports as CSV or JSON Lines.
//!
//! ```text
//! export   list ─▶ Columns ─▶ text::escape ─▶ CSV
//! import   Upload ─▶ decoded text ─▶ Table ─▶ records ─▶ text::unescape, whole_number ─▶ the app's rows, or Errors
//! ```
//!
//! This module knows how people and spreadsheets write tables. The app knows what its columns mean.

mod encoding;
mod errors;
mod export;
mod header;
mod number;
mod records;
pub mod text;
mod upload;

pub use encoding::{UNDECODED, is_undecoded};
pub use errors::{Errors, Position, excerpt};
pub use export::{Columns, Format, export, export_rows};
pub use header::{Table, column_key};
pub use number::whole_number;
pub use records::{Malformed, Record, Records, SEPARATORS, line_ends, trim};
pub(crate) use upload::Imports;
pub use upload::{Syntax, Upload};
