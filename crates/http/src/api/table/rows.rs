//! Small tables whose columns are exactly the fields of a type. For files that people make, see [`super::Upload`].

use crate::api::{
    Api,
    body::Limits,
    extract::{parse, without_bom},
    problem::{Code, FieldError, Problem},
};
use axum::{
    body::Bytes,
    extract::{FromRef, FromRequest, Request},
    http::header,
};
use serde::{Deserialize, de::DeserializeOwned};

/// Rows that a client sends: CSV with a head line, JSON Lines, or a JSON object with `items`.
pub struct Rows<T> {
    /// The parsed rows, in the order of the body.
    pub rows: Vec<T>,
    /// The body before parsing.
    pub bytes: Bytes,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Items<T> {
    items: Vec<T>,
}

impl<T: DeserializeOwned> FromRequest<Api> for Rows<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        let media_type = request.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let media_type = media_type.unwrap_or_default().split(';').next().unwrap_or_default().trim().to_lowercase();
        let read: fn(&[u8]) -> Result<Vec<T>, Problem> = match media_type.as_str() {
            "application/json" => |bytes| parse::<Items<T>>(bytes).map(|body| body.items),
            "text/csv" => read_csv,
            "application/jsonl" | "application/x-ndjson" => read_json_lines,
            _ => {
                let detail = "send text/csv, application/jsonl or application/json as the content-type";
                return Err(Problem::new(Code::UnsupportedMediaType, detail));
            }
        };
        let bytes = without_bom(Limits::from_ref(api).read_request(request).await?)?;
        Ok(Self { rows: read(&bytes)?, bytes })
    }
}

fn read_csv<T: DeserializeOwned>(bytes: &[u8]) -> Result<Vec<T>, Problem> {
    // Spreadsheets begin a UTF-8 file with a byte order mark.
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    let mut reader = csv::ReaderBuilder::new().trim(csv::Trim::All).from_reader(bytes);
    collect(reader.deserialize().map(|row| row.map_err(|error| csv_error(&error))))
}

/// The part of the message that is about the row.
fn csv_error(error: &csv::Error) -> String {
    match error.kind() {
        csv::ErrorKind::Deserialize { err, .. } => err.to_string(),
        _ => error.to_string(),
    }
}

fn read_json_lines<T: DeserializeOwned>(bytes: &[u8]) -> Result<Vec<T>, Problem> {
    let lines = bytes.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    collect(lines.map(|line| parse(line).map_err(|problem| problem.detail)))
}

/// Reports at most this many wrong rows.
const ERRORS_MAX: usize = 100;

/// All rows, or the errors of the wrong ones.
fn collect<T>(found: impl Iterator<Item = Result<T, String>>) -> Result<Vec<T>, Problem> {
    let (mut rows, mut errors) = (Vec::new(), Vec::new());
    for (at, row) in found.enumerate() {
        match row {
            Ok(row) => rows.push(row),
            Err(detail) => errors.push(FieldError { field: format!("items[{at}]"), detail }),
        }
    }
    errors.truncate(ERRORS_MAX);
    if errors.is_empty() { Ok(rows) } else { Err(Problem::validation(errors)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Row {
        sku: String,
        on_hand: i64,
        limit: Option<i64>,
    }

    fn row(sku: &str, on_hand: i64, limit: Option<i64>) -> Row {
        Row { sku: sku.into(), on_hand, limit }
    }

    #[test]
    fn a_table_is_read_as_spreadsheets_save_it() {
        let rows = read_csv::<Row>("\u{feff}sku, on_hand, limit\r\nmug, 3,\r\n\"a,b\",4,5\r\n".as_bytes());
        assert_eq!(rows.expect("valid"), [row("mug", 3, None), row("a,b", 4, Some(5))]);
        let lines =
            read_json_lines::<Row>(b"{\"sku\":\"mug\",\"on_hand\":3}\n\n{\"sku\":\"cup\",\"on_hand\":0,\"limit\":1}");
        assert_eq!(lines.expect("valid"), [row("mug", 3, None), row("cup", 0, Some(1))]);
    }

    #[test]
    fn every_wrong_row_is_named() {
        let fields = |problem: Problem| problem.errors.into_iter().map(|error| error.field).collect::<Vec<_>>();
        let wrong = read_csv::<Row>(b"sku,on_hand\nmug,x\ncup,1\npot\n").expect_err("refused");
        assert_eq!(fields(wrong), ["items[0]", "items[2]"]);
        let wrong = read_json_lines::<Row>(b"{}\n{\"sku\":\"cup\",\"on_hand\":0}\n[").expect_err("refused");
        assert_eq!(fields(wrong), ["items[0]", "items[2]"]);
        assert!(read_csv::<Row>(b"sku,amount\nmug,1\n").is_err(), "unknown and missing columns");
    }
}
