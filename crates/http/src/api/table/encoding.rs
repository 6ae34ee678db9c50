//! Decodes a file. Nothing is guessed: the caller names the charset, or the file is Unicode.

use super::trim;
use crate::api::problem::{Code, Problem};
use encoding_rs::{Encoding, UTF_8};
use std::borrow::Cow;

/// The error for a value that [`is_undecoded`]. It continues a sentence that begins with the value.
pub const UNDECODED: &str = "has bytes that cannot be decoded; save the file as UTF-8, or name its `charset`, as in \
                             `content-type: text/csv; charset=windows-1252`";

/// The text of a file, without a byte order mark. The mark takes precedence over `charset`, whose default is UTF-8.
/// Bytes that the charset does not have become U+FFFD.
///
/// # Errors
/// 415 if the charset is unknown, or if the first line is not text.
pub fn decode<'a>(bytes: &'a [u8], charset: Option<&str>) -> Result<Cow<'a, str>, Problem> {
    let (text, encoding, _) = charset.map_or(Ok(UTF_8), named)?.decode(bytes);
    let first_line = trim(&text).split(['\r', '\n']).next().unwrap_or_default();
    if first_line.contains('\0') {
        let detail = format!(
            "the file is not text in {}; save a workbook (.xlsx, .xls or .ods) as CSV, unpack an archive, or name the \
             file's `charset`, such as `utf-16le`",
            encoding.name()
        );
        return Err(Problem::new(Code::UnsupportedMediaType, detail));
    }
    Ok(text)
}

/// True if a part of this text could not be decoded.
pub fn is_undecoded(text: &str) -> bool {
    text.contains(char::REPLACEMENT_CHARACTER)
}

fn named(charset: &str) -> Result<&'static Encoding, Problem> {
    let label = if charset.eq_ignore_ascii_case("utf-8-sig") { "utf-8" } else { charset };
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        let detail = format!(
            "the charset `{charset}` is unknown; use a name such as `windows-1252` or `shift_jis`, or save the file as \
             UTF-8"
        );
        Problem::new(Code::UnsupportedMediaType, detail)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_decides_before_the_charset() {
        let marked = "\u{feff}sku;größe €\r\n";
        let files: [Vec<u8>; 3] = [
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into(),
        ];
        for file in &files {
            for charset in [None, Some("UTF-8"), Some("windows-1250")] {
                assert_eq!(decode(file, charset).expect("text"), "sku;größe €\r\n", "{file:?}");
            }
        }
        assert_eq!(decode(b"\xf7\xe0\xe9", Some("windows-1251")).expect("text"), "чай");
    }

    #[test]
    fn stray_byte_damages_only_itself() {
        assert_eq!(decode(b"KUBEK-\xc5\xbb,\xf6", None).expect("text"), "KUBEK-Ż,\u{fffd}");
    }

    #[test]
    fn a_workbook_and_an_unknown_charset_are_named() {
        let refusal = |bytes: &[u8], charset| decode(bytes, charset).expect_err("refused").detail;
        assert!(refusal(b"PK\x03\x04\x14\0\x06\0", None).contains(".xlsx"));
        assert!(refusal(b"s\0k\0u\0", None).contains("utf-16le"));
        assert!(refusal(b"sku", Some("ebcdic")).contains("ebcdic"));
    }
}
