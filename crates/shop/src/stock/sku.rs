//! SKUs, and the ids of their stock entities.
//!
//! An entity id has only visible ASCII characters, and no `/`. A *plain* SKU has the same ones and is its own id. Any
//! other SKU is escaped, and padded until it is longer than a plain SKU can be, so that no two SKUs share an id. The
//! escapes sort like the characters that they replace, because the list of stocks is sorted by id.
//!
//! | character | in the id |
//! |---|---|
//! | space | `!!` |
//! | `/` | `.` and a vertical bar |
//! | `!`, vertical bar, `}`, `~` | `!1` to `!4` |
//! | U+0080 to U+0FFF | `}` and two digits of base 64 |
//! | U+1000 to U+3FFFF | `~` and three such digits |

use super::SKU_BYTES_MAX;
use quorate_entity::EntityKey;
use std::borrow::Cow;
use unicode_normalization::UnicodeNormalization;

/// The longest SKU, in characters.
pub const CHARS_MAX: usize = 64;
/// ASCII characters that escapes use, and that are escaped themselves.
const RESERVED: [char; 4] = ['!', '|', '}', '~'];
const PADDING: char = '!';
const SHORT_ESCAPES_END: u32 = 1 << 12;
const LONG_ESCAPES_END: u32 = 1 << 18;

/// The SKU as it is stored: without spaces around it, and with composed letters (Unicode NFC). Keyboards and files
/// write the same letter in different ways.
pub fn normal(sku: &str) -> String {
    if sku.is_ascii() {
        return sku.trim_matches(' ').to_owned();
    }
    let spaced: String = sku.nfc().map(|c| if c.is_whitespace() && !c.is_control() { ' ' } else { c }).collect();
    spaced.trim_matches(' ').to_owned()
}

/// Checks a SKU that is [`normal`]. The error completes a sentence about it.
pub fn check(sku: &str) -> Result<(), String> {
    let chars = sku.chars().count();
    if !(1..=CHARS_MAX).contains(&chars) {
        return Err(format!("must have 1 to {CHARS_MAX} characters, has {chars}"));
    }
    if let Some(hidden) = sku.chars().find(|c| is_hidden(*c)) {
        return Err(format!("must not contain control or invisible characters, has U+{:04X}", u32::from(hidden)));
    }
    EntityKey::check_id(&entity_id(sku)).map_err(|_| format!("must have at most {} such characters", CHARS_MAX - 1))
}

/// True if `/v1/inventory/{sku}` reaches this SKU only with a percent-encoded letter, as in `%65xport`. Its plain path
/// is that of another route, or clients resolve it before they send it. An import does not create such a SKU. A `PUT`
/// to the percent-encoded path does, because the Python client uses that path.
pub(crate) fn needs_escaped_path(sku: &str) -> bool {
    matches!(sku, "export" | "import" | "." | "..")
}

/// True if the SKU is its own entity id. Format 2 has no other SKUs.
pub fn is_plain(sku: &str) -> bool {
    sku.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'/')
}

/// The id of the stock entity of a SKU.
pub fn entity_id(sku: &str) -> Cow<'_, str> {
    if is_plain(sku) {
        return Cow::Borrowed(sku);
    }
    let mut id = String::new();
    for c in sku.chars() {
        let code = u32::from(c);
        let digit = |place: u32| char::from(b'0' + ((code >> (6 * place)) & 63) as u8);
        match (c, RESERVED.iter().position(|reserved| *reserved == c)) {
            (' ', _) => id.push_str("!!"),
            ('/', _) => id.push_str(".|"),
            (_, Some(at)) => id.extend(['!', char::from(b'1' + at as u8)]),
            _ if c.is_ascii() => id.push(c),
            _ if code < SHORT_ESCAPES_END => id.extend(['}', digit(1), digit(0)]),
            _ => id.extend(['~', digit(2), digit(1), digit(0)]),
        }
    }
    id.extend(std::iter::repeat_n(PADDING, (SKU_BYTES_MAX + 1).saturating_sub(id.len())));
    Cow::Owned(id)
}

/// The SKU of a stock entity.
pub fn of_entity_id(id: &str) -> Cow<'_, str> {
    let sku = if id.len() > SKU_BYTES_MAX { unescape(id.trim_end_matches(PADDING)) } else { None };
    sku.filter(|sku| entity_id(sku) == id).map_or(Cow::Borrowed(id), Cow::Owned)
}

fn unescape(id: &str) -> Option<String> {
    let (mut sku, mut rest) = (String::new(), id.chars().peekable());
    let digit = |c: char| u32::from(c).checked_sub(u32::from(b'0'));
    while let Some(c) = rest.next() {
        sku.push(match c {
            '!' if rest.next_if_eq(&'!').is_some() => ' ',
            '!' => *RESERVED.get(digit(rest.next()?)?.checked_sub(1)? as usize)?,
            '.' if rest.next_if_eq(&'|').is_some() => '/',
            '}' | '~' => {
                let mut digits = rest.by_ref().take(if c == '}' { 2 } else { 3 });
                char::from_u32(digits.try_fold(0, |code, c| Some((code << 6) | digit(c)?))?)?
            }
            other => other,
        });
    }
    Some(sku)
}

/// True for a character that makes two different SKUs look the same, or that shows a wrong encoding.
fn is_hidden(c: char) -> bool {
    let is_invisible = matches!(
        c,
        '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
    );
    c.is_control() || is_invisible || c == char::REPLACEMENT_CHARACTER || u32::from(c) >= LONG_ESCAPES_END
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn plain_sku_is_its_own_id() {
        for sku in ["mug-blue", "50%20off", "a!!b", "~}|", &"x".repeat(CHARS_MAX)] {
            assert_eq!((entity_id(sku).as_ref(), of_entity_id(sku).as_ref()), (sku, sku));
        }
    }

    #[test]
    fn ids_sort_like_their_skus() {
        let skus =
            ["GRAU", "GRÖSSE", "GRÖSSE-1", "MUG", "MUG B", "MUG B 2", "MUG-A", "S.L", "S/M", "S0", "ЧАШКА", "杯子"];
        assert!(skus.is_sorted() && skus.map(entity_id).is_sorted());
    }

    #[test]
    fn one_name_is_one_sku_however_it_was_typed() {
        assert_eq!(normal(" GRO\u{308}SSE\u{a0}1 "), "GRÖSSE 1");
    }

    #[test]
    fn sku_that_cannot_be_seen_or_is_too_long_is_refused() {
        for bad in ["", "a\nb", "a\u{200b}b", "GR\u{fffd}SSE", &"x".repeat(65), &"杯".repeat(64)] {
            assert!(check(bad).is_err(), "{bad:?}");
        }
        for good in ["ö".repeat(64), "杯".repeat(63), "/".repeat(64)] {
            assert_eq!(check(&good), Ok(()));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn every_sku_has_a_valid_id_that_leads_back_to_it(sku in "[a!|}~./ ÖЯ杯😀]{1,60}") {
            let sku = normal(&sku);
            prop_assume!(!sku.is_empty());
            prop_assert_eq!(check(&sku), Ok(()));
            let id = entity_id(&sku);
            prop_assert_eq!(of_entity_id(&id), sku.as_str());
        }
    }
}
