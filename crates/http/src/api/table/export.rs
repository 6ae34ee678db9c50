//! Streams a list as CSV or JSON Lines.

use super::text;
use crate::api::{extract::Params, lists::Part, problem::Problem};
use axum::{
    body::{Body, Bytes},
    http::{HeaderValue, header},
    response::{IntoResponse, Response},
};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use quorate_runtime::cluster::Place;
use serde::Serialize;
use serde_json::Value;

/// The form of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Comma-separated values, with a header line.
    Csv,
    /// One JSON object per line.
    JsonLines,
    /// CSV with a byte order mark, in which text that looks like a number stays text.
    Excel,
}

impl Format {
    /// Takes the query parameter `format`. The default is CSV.
    pub fn of(params: &mut Params) -> Result<Self, Problem> {
        let words = [("csv", Self::Csv), ("jsonl", Self::JsonLines), ("excel", Self::Excel)];
        Ok(params.choice("format", &words)?.unwrap_or(Self::Csv))
    }

    fn media_type(self) -> &'static str {
        match self {
            Self::Csv | Self::Excel => "text/csv; charset=utf-8; header=present",
            Self::JsonLines => "application/jsonl",
        }
    }
}

/// The columns of a resource in a CSV export: their names, and the places of their values in its JSON.
pub trait Columns: Serialize {
    /// For each column, its name and the JSON pointer to its value.
    const COLUMNS: &'static [(&'static str, &'static str)];
    /// The names of further columns, with numbers that are computed.
    const FIGURES: &'static [&'static str] = &[];

    /// The cells of [`Self::FIGURES`].
    fn figures(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Streams a whole list. `read` returns the entries after a position. If a later page cannot be read, the connection breaks
/// off, so that a client does not take a part for the whole.
pub async fn export<V, F>(
    format: Format,
    name: &str,
    read: impl Fn(Option<Place>) -> F + Send + 'static,
) -> Result<Response, Problem>
where
    V: Columns + Send + 'static,
    F: Future<Output = Result<Part<V>, Problem>> + Send,
{
    // The first page is read before the response begins, so that its error has a status.
    let first = read(None).await?;
    let rest = stream::try_unfold((Some(first), None, read), |(ready, after, read)| async move {
        let part = match (ready, &after) {
            (Some(first), _) => first,
            (None, None) => return Ok(None),
            (None, Some(_)) => read(after).await?,
        };
        let after = part.found.last().filter(|_| part.has_more).map(|entry| entry.place.clone());
        Ok::<_, Problem>(Some((part, (None, after, read))))
    });
    let names = V::COLUMNS.iter().map(|(name, _)| name).chain(V::FIGURES);
    let head = match format {
        Format::Csv => csv_line(names),
        // Without the mark, Excel reads the file in the encoding of its system.
        Format::Excel => ["\u{feff}".as_bytes(), &csv_line(names)].concat(),
        Format::JsonLines => Vec::new(),
    };
    let lines = rest.map_ok(move |part| {
        let lines = part.found.iter().map(|entry| match format {
            Format::Csv | Format::Excel => csv_line(cells(&entry.view, format)),
            Format::JsonLines => json_line(&entry.view),
        });
        Bytes::from(lines.collect::<Vec<_>>().concat())
    });
    let head = stream::once(async { Ok(Bytes::from(head)) });
    Ok(respond(format, name, head.chain(lines.map_err(|problem| problem.detail))))
}

fn respond(format: Format, name: &str, body: impl Stream<Item = Result<Bytes, String>> + Send + 'static) -> Response {
    let extension = if format == Format::JsonLines { "jsonl" } else { "csv" };
    let file = HeaderValue::from_str(&format!("attachment; filename=\"{name}.{extension}\""));
    let mut response = Body::from_stream(body).into_response();
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(format.media_type()));
    if let Ok(file) = file {
        response.headers_mut().insert(header::CONTENT_DISPOSITION, file);
    }
    response
}

fn cells<V: Columns>(view: &V, format: Format) -> impl Iterator<Item = String> + use<V> {
    let json = serde_json::to_value(view).unwrap_or_default();
    let cells = V::COLUMNS.iter().map(move |(_, place)| match json.pointer(place) {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => text::escape(text, format == Format::Excel),
        Some(other) => other.to_string(),
    });
    cells.chain(view.figures())
}

fn csv_line(cells: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    // Writing to memory cannot fail.
    let _ = writer.write_record(cells);
    writer.into_inner().unwrap_or_default()
}

fn json_line(view: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(view).unwrap_or_default();
    line.push(b'\n');
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_quoted_where_they_must_be() {
        assert_eq!(csv_line(["a", "b,c", "d\"e"]), b"a,\"b,c\",\"d\"\"e\"\n");
    }
}
