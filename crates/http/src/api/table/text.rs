//! Keeps text as text in a spreadsheet, with an apostrophe before it. [`unescape`] reverses [`escape`].

/// A cell that begins with one of these is a formula, or could be taken for an escaped cell.
const ESCAPED: [char; 7] = ['=', '+', '-', '@', '\t', '\r', '\''];
/// Error values that do not end in `!` or `?`: mostly `#N/A` in the languages of Excel.
const ERRORS: &str = "#N/A #NV #N/V #N/D #N/B #I/T #I/A #YOK #Н/Д #Δ/Υ #HIÁNYZIK #NENÍ_K_DISPOZICI #NEDOSTUPNÝ \
                      #GETTING_DATA";

/// The cell for a text. With `numbers`, text that a spreadsheet would turn into a number or a date is escaped, too.
pub fn escape(text: &str, numbers: bool) -> String {
    let is_escaped =
        text.starts_with(ESCAPED) || is_scientific(text) || is_error(text) || (numbers && is_like_a_number(text));
    if is_escaped { format!("'{text}") } else { text.to_owned() }
}

/// The text of a cell that is escaped, or written as `="00123"`. `None` for every other cell.
pub fn unescape(cell: &str) -> Option<&str> {
    let is_escaped = |text: &&str| text.starts_with(ESCAPED) || is_error(text) || is_like_a_number(text);
    let escaped = cell.strip_prefix('\'').filter(is_escaped);
    escaped.or_else(|| cell.strip_prefix("=\"")?.strip_suffix('"').filter(|text| !text.contains('"')))
}

/// True for a number as a spreadsheet shortens it, such as `1.23457E+12`. Codes such as `12E4` are not.
pub fn is_scientific(text: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let Some((mantissa, exponent)) = text.split_once(['E', 'e']) else { return false };
    let (whole, fraction) = mantissa.split_once(['.', ',']).map_or((mantissa, None), |(a, b)| (a, Some(b)));
    let power = exponent.strip_prefix('+');
    whole.len() == 1
        && is_digits(whole)
        && is_digits(power.unwrap_or(exponent))
        && fraction.map_or(power.is_some(), is_digits)
}

/// True for what a spreadsheet shows in place of a value, such as `#N/A`, `#WERT!`, `#¿NOMBRE?` or `#####`. Codes such
/// as `#1042` or `#A-7` are not.
pub fn is_error(text: &str) -> bool {
    let Some(rest) = text.strip_prefix('#') else { return false };
    let is_name = |name: &str| {
        name.contains(char::is_alphabetic)
            && name.chars().all(|c| c.is_alphabetic() && !c.is_lowercase() || "¡¿/0_. ".contains(c))
    };
    rest.strip_suffix(['!', '?']).is_some_and(is_name)
        || ERRORS.split(' ').any(|error| error == text)
        || rest.len() > 1 && rest.bytes().all(|byte| byte == b'#')
}

fn is_like_a_number(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_digit() || ".,-+/: Ee".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_text_is_no_formula_and_is_read_back() {
        let texts =
            ["=1+1", "+49 30", "-Bob", "@a", "\tx", "'", "'=x", "'12", "=\"a\"", "007", "1-2", "1.2E+12", "mug"];
        for (text, numbers) in texts.into_iter().flat_map(|text| [(text, false), (text, true)]) {
            let cell = escape(text, numbers);
            assert!(!cell.starts_with(['=', '+', '-', '@', '\t']), "{cell}");
            assert_eq!(unescape(&cell).unwrap_or(&cell), text);
        }
        assert_eq!([escape("007", false), escape("007", true)], ["007", "'007"]);
        assert_eq!([unescape("'90s-tee"), unescape("=\"007\"")], [None, Some("007")]);
    }

    #[test]
    fn an_error_value_differs_from_a_code_and_is_escaped() {
        for error in "#N/A #NV #WERT! #BEZUG! #DIV/0! #NAME? #¡VALOR! #¿NOMBRE? #N/D #ЗНАЧ! #####".split(' ') {
            assert!(is_error(error), "{error}");
            assert_eq!(unescape(&escape(error, false)), Some(error));
        }
        for code in ["#1042", "#A-7", "#RED", "#S/M", "#1!", "#", "WERT!"] {
            assert!(!is_error(code), "{code}");
            assert_eq!(escape(code, false), code);
        }
    }

    #[test]
    fn a_shortened_number_differs_from_a_code() {
        for number in ["1.23457E+12", "4,00638E+12", "1E+12", "1.5e12"] {
            assert!(is_scientific(number), "{number}");
        }
        for code in ["1E5", "12E+4", "E+1", "1.5E", "TEE+1", "1.2.3E+4"] {
            assert!(!is_scientific(code), "{code}");
        }
    }
}
