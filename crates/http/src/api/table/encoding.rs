//! Finds the encoding of a file, and decodes it.

use crate::api::problem::{Code, Problem};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::borrow::Cow;

/// The first bytes of files that are not text, each with the cause and the fix.
const NOT_TEXT: [(&[u8], &str); 6] = [
    (b"PK\x03\x04", "an Excel workbook (.xlsx), an .ods file or a ZIP archive; save the sheet as CSV"),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook (.xls); save the sheet as CSV"),
    (b"%PDF-", "a PDF document; send the table as CSV"),
    (b"\x1f\x8b", "compressed; send it with `content-encoding: gzip`"),
    (b"\xff\xfe\0\0", "in UTF-32; save it as UTF-8"),
    (b"\0\0\xfe\xff", "in UTF-32; save it as UTF-8"),
];
/// Number of bytes in which the zeros of UTF-16 are counted.
const SAMPLE_BYTES: usize = 512;

/// The text of a file. Bytes that its encoding does not have are U+FFFD.
#[derive(Debug)]
pub struct Decoded<'a> {
    /// The decoded content, without a byte order mark.
    pub text: Cow<'a, str>,
    /// True if the file names no encoding and is not Unicode, so that it was read as Windows-1252.
    pub is_guessed: bool,
}

impl<'a> Decoded<'a> {
    /// A byte order mark takes precedence over `charset`. So does the content, if `charset` is UTF-8: clients send
    /// that label without a look at the file.
    ///
    /// # Errors
    /// 415 if the file is not text, or if the charset is unknown.
    pub fn of(bytes: &'a [u8], charset: Option<&str>) -> Result<Self, Problem> {
        if let Some((_, what)) = NOT_TEXT.iter().find(|(start, _)| bytes.starts_with(start)) {
            return Err(Problem::new(Code::UnsupportedMediaType, format!("the file is {what}")));
        }
        let named = charset.map(named).transpose()?.filter(|encoding| *encoding != UTF_8);
        let known = Encoding::for_bom(bytes).map(|(encoding, _)| encoding).or_else(|| utf16(bytes)).or(named);
        Ok(match (known, str::from_utf8(bytes)) {
            (Some(encoding), _) => Self { text: encoding.decode(bytes).0, is_guessed: false },
            (None, Ok(text)) => Self { text: text.into(), is_guessed: false },
            (None, Err(_)) => {
                let lines = bytes.split_inclusive(|byte| b"\r\n".contains(byte)).map(guess);
                Self { text: lines.collect::<String>().into(), is_guessed: true }
            }
        })
    }
}

fn named(charset: &str) -> Result<&'static Encoding, Problem> {
    let label = if charset.eq_ignore_ascii_case("utf-8-sig") { "utf-8" } else { charset };
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        Problem::new(Code::UnsupportedMediaType, format!("the charset `{charset}` is unknown; save the file as UTF-8"))
    })
}

/// In UTF-16, every second byte of ASCII text is zero.
fn utf16(bytes: &[u8]) -> Option<&'static Encoding> {
    let sample = &bytes[..bytes.len().min(SAMPLE_BYTES)];
    let zeros = |from: usize| sample.iter().skip(from).step_by(2).filter(|byte| **byte == 0).count();
    let is_most = |these: usize, others: usize| these > sample.len() / 4 && these > 4 * others;
    let (even, odd) = (zeros(0), zeros(1));
    [(is_most(odd, even), UTF_16LE), (is_most(even, odd), UTF_16BE)].into_iter().find_map(|(is, it)| is.then_some(it))
}

/// A file that was joined from two can have lines in UTF-8. Windows-1252 that is valid UTF-8 by chance, such as `É®`,
/// gives characters from U+0100 to U+07FF.
fn guess(line: &[u8]) -> Cow<'_, str> {
    match str::from_utf8(line) {
        Ok(text) if !text.contains(|c| ('\u{100}'..='\u{7ff}').contains(&c)) => text.into(),
        _ => WINDOWS_1252.decode_without_bom_handling(line).0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_encodings_give_the_same_text() {
        let text = "sku;größe €\r\n";
        let mut files = vec![WINDOWS_1252.encode(text).0.into_owned()];
        for text in [text.to_owned(), format!("\u{feff}{text}")] {
            files.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
            files.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
            files.push(text.into_bytes());
        }
        for (file, charset) in files.iter().flat_map(|file| [(file, None), (file, Some("UTF-8"))]) {
            assert_eq!(Decoded::of(file, charset).expect("text").text, text, "{file:?}");
        }
        assert_eq!(Decoded::of(b"\xf7\xe0\xe9", Some("windows-1251")).expect("text").text, "чай");
        assert_eq!(Decoded::of(b"\xc3\xb6\n\xf6\nCAF\xc9\xae", None).expect("text").text, "ö\nö\nCAFÉ®");
    }

    #[test]
    fn a_workbook_and_an_unknown_charset_are_named() {
        let refusal = |bytes: &[u8], charset| Decoded::of(bytes, charset).expect_err("refused").detail;
        assert!(refusal(b"PK\x03\x04\x14\0", None).contains(".xlsx"));
        assert!(refusal(b"sku", Some("ebcdic")).contains("ebcdic"));
    }
}
