//! Rewrites JSON so that `jsonb` accepts it. One document must not halt the copy.
//!
//! | valid JSON that PostgreSQL refuses | becomes |
//! |---|---|
//! | `\u0000`, and half of a surrogate pair | U+FFFD |
//! | `\u00e9`, in a database with the encoding `SQL_ASCII` | `é` |
//! | a number beyond the range of `numeric` | a string with its text |
//! | more levels than the server's stack holds | the whole value as a string |
//!
//! It works on the text, because parsing would round large numbers.

/// Maximum nesting. With its default stack, PostgreSQL parses about ten times as much.
const DEPTH_MAX: usize = 1000;
/// Maximum digits of a number, when written without an exponent. `numeric` has 16,383 after the point.
const DIGITS_MAX: u64 = 16_000;

/// `json` must be valid.
pub(crate) fn storable(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    let (mut rest, mut depth) = (json, 0_usize);
    while let Some(first) = rest.chars().next() {
        let (token, after) = rest.split_at(token_length(first, rest));
        match first {
            '"' => push_string(&mut out, token),
            '-' | '0'..='9' if !fits_numeric(token) => out.extend(["\"", token, "\""]),
            _ => out.push_str(token),
        }
        match first {
            '[' | '{' if depth == DEPTH_MAX => return serde_json::Value::from(json).to_string(),
            '[' | '{' => depth += 1,
            ']' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        rest = after;
    }
    out
}

/// A value for a column of type `text`, which cannot hold U+0000 either.
pub(crate) fn storable_text(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}

/// The length of the string, the number or the single character that `text` starts with.
fn token_length(first: char, text: &str) -> usize {
    match first {
        '"' => {
            let (bytes, mut at) = (text.as_bytes(), 1);
            while at < bytes.len() && bytes[at] != b'"' {
                at += if bytes[at] == b'\\' { 2 } else { 1 };
            }
            (at + 1).min(text.len())
        }
        '-' | '0'..='9' => {
            text.find(|next: char| !matches!(next, '0'..='9' | '-' | '+' | '.' | 'e' | 'E')).unwrap_or(text.len())
        }
        _ => first.len_utf8(),
    }
}

fn fits_numeric(number: &str) -> bool {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    exponent.parse::<i32>().is_ok_and(|exponent| digits.len() as u64 + u64::from(exponent.unsigned_abs()) <= DIGITS_MAX)
}

fn push_string(out: &mut String, mut rest: &str) {
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let mut units = Vec::new();
        while let Some(unit) = escaped_unit(rest) {
            units.push(unit);
            rest = &rest[6..];
        }
        if units.is_empty() {
            let (escape, after) = rest.split_at_checked(2).unwrap_or((rest, ""));
            out.push_str(escape);
            rest = after;
        }
        for decoded in char::decode_utf16(units) {
            match decoded {
                Ok('\0') | Err(_) => out.push(char::REPLACEMENT_CHARACTER),
                Ok(ascii) if ascii.is_ascii() => out.push_str(&format!("\\u{:04x}", u32::from(ascii))),
                Ok(other) => out.push(other),
            }
        }
    }
    out.push_str(rest);
}

/// The value of the escape `\uXXXX` that `text` starts with.
fn escaped_unit(text: &str) -> Option<u16> {
    u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_json_is_unchanged() {
        let json = r#"{"a": [true, false, null, -1.5e-300, 123456789012345678901234567890], "é": "\\u0000 \" \n \u0022 [1e99999"}"#;
        assert_eq!(storable(json), json);
    }

    #[test]
    fn escapes_that_jsonb_refuses_are_replaced() {
        assert_eq!(storable(r#"{"\u0000":"a\\\u0000b"}"#), "{\"\u{fffd}\":\"a\\\\\u{fffd}b\"}");
        assert_eq!(storable(r#""\ud83d\ude00 \ud83d \ude00\u00e9""#), "\"😀 \u{fffd} \u{fffd}é\"");
    }

    #[test]
    fn numbers_beyond_numeric_become_strings() {
        assert_eq!(storable("[1e999999,-1E-20000,1e99999999999]"), r#"["1e999999","-1E-20000","1e99999999999"]"#);
    }

    #[test]
    fn a_value_that_is_nested_too_deeply_becomes_a_string() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert_eq!(storable(&nested(DEPTH_MAX)), nested(DEPTH_MAX));
        assert_eq!(storable(&nested(DEPTH_MAX + 1)), format!("\"{}\"", nested(DEPTH_MAX + 1)));
    }
}
