//! Text files as editors and shells save them: UTF-8 with or without a byte order mark, or UTF-16 with one, which
//! Windows PowerShell writes.

use std::{fs, io, path::Path};

/// The text of a file, without its byte order mark.
///
/// # Errors
/// The file cannot be read, or has another encoding.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&fs::read(path)?)
}

/// Like [`read`], for the bytes of a file.
///
/// # Errors
/// The bytes have another encoding. The error quotes none of them, because they may be a secret.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    if has_errors {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the text is not in UTF-8; save it as UTF-8"));
    }
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_selects_the_encoding_and_is_removed() {
        let marked = "\u{feff}größe\r\n";
        let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in ["größe\r\n".as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).expect("text"), "größe\r\n");
        }
        for bytes in [b"gr\xf6\xdfe".as_slice(), &little[..5]] {
            assert!(decode(bytes).expect_err("refused").to_string().contains("UTF-8"));
        }
    }
}
