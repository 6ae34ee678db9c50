//! Receives a file to import, within limits of its own: a file is larger and takes longer than other bodies.

use super::encoding;
use crate::api::{
    Api,
    body::{self, Limits, Memory},
    problem::{Code, Problem},
};
use crate::options::Options;
use axum::{
    body::Bytes,
    extract::{FromRequest, Request},
    http::header,
};
use serde_json::json;
use std::{borrow::Cow, sync::Arc};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// An import counts with the size of its file, up to this. From here on, its number of rows bounds its memory.
const LARGE_BYTES: u32 = 1 << 20;
/// Two large imports run at a time, with room for small ones. Further ones wait.
const IN_PROGRESS_BYTES_MAX: usize = 5 * LARGE_BYTES as usize / 2;

/// Content types of a table.
const TABLE_TYPES: [&str; 8] = [
    "text/csv",
    "text/x-csv",
    "text/comma-separated-values",
    "text/tab-separated-values",
    "text/tsv",
    "application/csv",
    "application/x-csv",
    "application/vnd.ms-excel",
];
/// Content types that curl and libraries send for any file. They name no syntax.
const GENERIC_TYPES: [&str; 4] = ["text/plain", "application/octet-stream", "application/x-www-form-urlencoded", ""];

/// The limits that the imports of a node share.
#[derive(Debug, Clone)]
pub struct Imports {
    limits: Limits,
    in_progress: Arc<Semaphore>,
}

/// The syntax of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// Cells with a separator between them.
    Delimited,
    /// One JSON value.
    Json,
    /// One JSON value per line.
    JsonLines,
}

/// A file to import. The import is in progress until this is dropped.
#[derive(Debug)]
pub struct Upload {
    bytes: Bytes,
    /// `None` if the content type names no syntax.
    syntax: Option<Syntax>,
    charset: Option<String>,
    _in_progress: OwnedSemaphorePermit,
}

impl Syntax {
    /// The syntax with which a text begins. It applies only if the content type names none.
    pub fn of(text: &str) -> Self {
        let after = |bracket: char| text.trim_start().strip_prefix(bracket).map_or("", str::trim_start);
        if after('{').starts_with("\"items\"") || after('[').starts_with('{') {
            Self::Json
        } else if after('{').starts_with('"') {
            Self::JsonLines
        } else {
            Self::Delimited
        }
    }
}

impl Imports {
    pub fn of(options: &Options) -> Self {
        let bytes_max = options.import_bytes_max.as_u64();
        let limits = Limits {
            body_bytes_max: usize::try_from(bytes_max).unwrap_or(usize::MAX),
            body_read_timeout: options.import_read_timeout,
            memory: Memory::new(bytes_max.saturating_mul(2)),
        };
        Self { limits, in_progress: Arc::new(Semaphore::new(IN_PROGRESS_BYTES_MAX)) }
    }

    async fn receive(&self, request: Request) -> Result<Upload, Problem> {
        let content_type = request.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let (syntax, charset) = match media_type(content_type.unwrap_or_default()) {
            Ok(found) => found,
            Err(refusal) => {
                body::discard(request.into_body());
                return Err(refusal);
            }
        };
        let bytes = self.limits.read_request(request).await.map_err(explain)?;
        let weight = u32::try_from(bytes.len()).unwrap_or(u32::MAX).min(LARGE_BYTES);
        let permit = self.in_progress.clone().acquire_many_owned(weight).await;
        Ok(Upload { bytes, syntax, charset, _in_progress: permit.expect("the semaphore is never closed") })
    }
}

impl FromRequest<Api> for Upload {
    type Rejection = Problem;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Problem> {
        api.imports.receive(request).await
    }
}

impl Upload {
    /// The text of the file, and its syntax. A large file takes a while: call it on a thread that may block.
    ///
    /// # Errors
    /// 415 if the charset is unknown, or if the file is not text.
    pub fn decode(&self) -> Result<(Cow<'_, str>, Syntax), Problem> {
        let text = encoding::decode(&self.bytes, self.charset.as_deref())?;
        let syntax = self.syntax.unwrap_or_else(|| Syntax::of(&text));
        Ok((text, syntax))
    }

    /// JSON that stands for the file in the fingerprint of an idempotency key: a small JSON body itself, so that its
    /// white space does not matter, or else the hash of the file.
    pub fn identity(&self) -> Bytes {
        let is_small_json = self.bytes.len() <= LARGE_BYTES as usize
            && self.syntax == Some(Syntax::Json)
            && self.bytes.trim_ascii_start().starts_with(b"{");
        match is_small_json {
            true => self.bytes.clone(),
            false => json!(blake3::hash(&self.bytes).to_hex().as_str()).to_string().into(),
        }
    }
}

/// The syntax and the charset in a content type.
fn media_type(content_type: &str) -> Result<(Option<Syntax>, Option<String>), Problem> {
    let lower = content_type.to_ascii_lowercase();
    let mut parts = lower.split(';').map(str::trim);
    let refuse = |detail: &str| Err(Problem::new(Code::UnsupportedMediaType, detail));
    let syntax = match parts.next().unwrap_or_default() {
        "application/json" => Some(Syntax::Json),
        "application/jsonl" | "application/x-ndjson" | "application/x-jsonlines" => Some(Syntax::JsonLines),
        table if TABLE_TYPES.contains(&table) => Some(Syntax::Delimited),
        generic if GENERIC_TYPES.contains(&generic) => None,
        "multipart/form-data" => return refuse("the body is a form; send the file itself, with `curl --data-binary`"),
        other if other.contains("spreadsheet") => {
            return refuse("the file is an Excel workbook (.xlsx) or an .ods file; save the sheet as CSV");
        }
        _ => return refuse("send text/csv, application/jsonl or application/json as the content-type"),
    };
    Ok((syntax, parts.find_map(|part| Some(part.strip_prefix("charset=")?.trim_matches('"').to_owned()))))
}

/// Names the limit of imports instead of that of other bodies.
fn explain(mut problem: Problem) -> Problem {
    match problem.code {
        Code::PayloadTooLarge => problem.detail.push_str(" (`http.import_bytes_max`); split the file"),
        Code::BodyMemoryFull => {
            problem.detail =
                "other imports use the memory that `http.import_bytes_max` allows; nothing happened".into();
        }
        _ => {}
    }
    problem
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytesize::ByteSize;
    use flate2::{Compression, write::GzEncoder};
    use futures::FutureExt;
    use std::io::Write;

    fn file(bytes: usize) -> Request {
        Request::new(vec![b'x'; bytes].into())
    }

    /// A file in gzip. Its first `random` bytes do not shrink.
    fn compressed_file(bytes: usize, random: usize) -> Request {
        let mut content = vec![b'x'; bytes];
        blake3::Hasher::new().finalize_xof().fill(&mut content[..random]);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(&content).expect("in memory");
        let request = Request::post("/").header(header::CONTENT_ENCODING, "gzip");
        request.body(encoder.finish().expect("in memory").into()).expect("a request")
    }

    #[tokio::test]
    async fn a_compressed_file_is_refused_for_now_only_if_it_can_fit_later() {
        const LIMIT: usize = 100_000;
        let imports = Imports::of(&Options { import_bytes_max: ByteSize::b(LIMIT as u64), ..Options::default() });
        let refusal = async |bytes, random| imports.receive(compressed_file(bytes, random)).await.expect_err("refused");
        for random in [0, LIMIT / 2, LIMIT - 1000] {
            let largest = imports.receive(compressed_file(LIMIT, random)).await.expect("as large as allowed");
            assert_eq!(largest.bytes.len(), LIMIT);
            drop(largest);
            assert_eq!(refusal(LIMIT + 1, random).await.code, Code::PayloadTooLarge, "{random}");
        }
        let _other = imports.receive(file(LIMIT)).await.expect("as large as allowed");
        assert_eq!(refusal(LIMIT, 0).await.code, Code::BodyMemoryFull);
        assert_eq!(refusal(LIMIT + 1, 0).await.code, Code::PayloadTooLarge);
    }

    #[tokio::test]
    async fn a_third_large_import_waits_for_one_of_two() {
        let imports = Imports::of(&Options::default());
        let first = imports.receive(file(2 << 20)).await.expect("room");
        let _second = imports.receive(file(2 << 20)).await.expect("room");
        imports.receive(file(1000)).await.expect("room for a small one");
        let mut third = Box::pin(imports.receive(file(2 << 20)));
        assert!(third.as_mut().now_or_never().is_none());
        drop(first);
        third.await.expect("its turn");
    }

    #[tokio::test]
    async fn files_beyond_the_limits_of_imports_are_refused() {
        let imports = Imports::of(&Options { import_bytes_max: ByteSize::b(1000), ..Options::default() });
        let refusal = async |bytes| imports.receive(file(bytes)).await.expect_err("refused");
        let _largest = imports.receive(file(1000)).await.expect("as large as allowed");
        for (bytes, code) in [(1001, Code::PayloadTooLarge), (600, Code::BodyMemoryFull)] {
            let problem = refusal(bytes).await;
            assert!(problem.code == code && problem.detail.contains("import_bytes_max"), "{problem:?}");
        }
    }
}
