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
use std::iter;

/// Maximum length of a cell in Excel, in UTF-16 code units.
const EXCEL_CELL_MAX: usize = 32_767;
/// The rows of a page are encoded and sent in chunks of about this size, because one entry can have many rows.
const CHUNK_BYTES: usize = 64 << 10;

/// The form of an export.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Comma-separated values, with a header line.
    Csv,
    /// One JSON object per line.
    JsonLines,
    /// CSV with a byte order mark, in which text that looks like a number stays text, and every cell fits Excel.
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
    /// The text in place of a value that is too long for a cell of Excel. It says where the value is.
    const TOO_LONG: &'static str = "too long for a cell; export with format=jsonl";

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
    export_rows(format, name, read, iter::once).await
}

/// Like [`export`], with the rows that `rows_of` makes of each entry.
pub async fn export_rows<V, F, R>(
    format: Format,
    name: &str,
    read: impl Fn(Option<Place>) -> F + Send + 'static,
    rows_of: fn(V) -> R,
) -> Result<Response, Problem>
where
    V: Send + 'static,
    F: Future<Output = Result<Part<V>, Problem>> + Send,
    R: Iterator + Send + 'static,
    R::Item: Columns,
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
    let names = R::Item::COLUMNS.iter().map(|(name, _)| name).chain(R::Item::FIGURES);
    let head = match format {
        Format::Csv => csv_line(names),
        // Without the mark, Excel reads the file in the encoding of its system.
        Format::Excel => ["\u{feff}".as_bytes(), &csv_line(names)].concat(),
        Format::JsonLines => Vec::new(),
    };
    let pages = rest.map_ok(move |part| {
        let rows = part.found.into_iter().flat_map(move |entry| rows_of(entry.view));
        let lines = rows.map(move |row| match format {
            Format::Csv | Format::Excel => csv_line(cells(&row, format)),
            Format::JsonLines => json_line(&row),
        });
        stream::iter(chunks(lines).map(Ok::<_, Problem>))
    });
    let head = stream::once(async { Ok(Bytes::from(head)) });
    Ok(respond(format, name, head.chain(pages.try_flatten().map_err(|problem| problem.detail))))
}

fn chunks(mut lines: impl Iterator<Item = Vec<u8>>) -> impl Iterator<Item = Bytes> {
    iter::from_fn(move || {
        let mut chunk = lines.next()?;
        while chunk.len() < CHUNK_BYTES
            && let Some(line) = lines.next()
        {
            chunk.extend(line);
        }
        Some(chunk.into())
    })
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
    let fit = move |cell: String| {
        let is_too_long = format == Format::Excel && cell.encode_utf16().count() > EXCEL_CELL_MAX;
        if is_too_long { V::TOO_LONG.to_owned() } else { cell }
    };
    cells.map(fit).chain(view.figures())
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

    #[derive(Serialize)]
    struct Note(String);

    impl Columns for Note {
        const COLUMNS: &'static [(&'static str, &'static str)] = &[("text", "")];
    }

    #[test]
    fn only_excel_replaces_a_cell_that_is_too_long_for_it() {
        let cell = |text: &str, format| cells(&Note(text.to_owned()), format).collect::<String>();
        let longest = "ä".repeat(EXCEL_CELL_MAX);
        assert_eq!(cell(&longest, Format::Excel), longest);
        // Excel counts an emoji twice, and the apostrophe before a formula once.
        for text in [format!("{longest}a"), "🎁".repeat(EXCEL_CELL_MAX / 2 + 1), "=".repeat(EXCEL_CELL_MAX)] {
            assert_eq!(cell(&text, Format::Excel), Note::TOO_LONG);
            assert!(cell(&text, Format::Csv).ends_with(&text));
        }
    }

    #[test]
    fn chunks_have_all_lines_and_a_bounded_size() {
        let lines = (0..=u8::MAX).map(|byte| vec![byte; 1000]);
        let sent: Vec<_> = chunks(lines.clone()).collect();
        assert!(sent.iter().all(|chunk| chunk.len() < CHUNK_BYTES + 1000));
        assert_eq!(sent.concat(), lines.flatten().collect::<Vec<_>>());
    }

    #[test]
    fn cells_are_quoted_where_they_must_be() {
        assert_eq!(csv_line(["a", "b,c", "d\"e"]), b"a,\"b,c\",\"d\"\"e\"\n");
    }
}
