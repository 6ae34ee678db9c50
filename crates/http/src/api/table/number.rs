//! Whole numbers as people and spreadsheets write them. A number with two readings is an error.

const NO_NUMBER: &str = "is not a number";
const NOT_WHOLE: &str = "is not a whole number";
const TOO_LARGE: &str = "is too large";
const AMBIGUOUS: &str = "is ambiguous: its separator can mark thousands or decimals; write the number without it";
const ROUNDED: &str = "may be rounded; write the number with all its digits";
/// A longer text is no number.
const BYTES_MAX: usize = 64;

/// Reads `5`, `+5`, `5.0`, `5,00`, `1 234`, `1'234`, `1.234,0`, `1,234,567` or `1.234E+03`.
///
/// # Errors
/// The reason, to follow the text in a sentence.
pub fn whole_number(text: &str) -> Result<i64, &'static str> {
    if let Ok(number) = text.parse() {
        return Ok(number);
    }
    if text.len() > BYTES_MAX {
        return Err(NO_NUMBER);
    }
    let text: String = text.chars().map(plain).collect();
    let (sign, text) = text.strip_prefix('-').map_or((1, text.strip_prefix('+').unwrap_or(&text)), |rest| (-1, rest));
    let digits = match text.split_once(['E', 'e']) {
        Some((mantissa, exponent)) => scientific(mantissa, exponent)?,
        None => decimal(text)?,
    };
    digits.parse::<i64>().map(|number| sign * number).map_err(|_| TOO_LARGE)
}

/// Replaces full-width digits, the minus sign, and the kinds of spaces and apostrophes between thousands.
fn plain(c: char) -> char {
    match c {
        '０'..='９' => char::from_digit(u32::from(c) - u32::from('０'), 10).unwrap_or(c),
        '\u{2212}' => '-',
        '\u{a0}' | '\u{202f}' | '\u{2009}' | '\'' | '’' => ' ',
        _ => c,
    }
}

fn decimal(text: &str) -> Result<String, &'static str> {
    // A mark that occurs twice separates thousands.
    let mark = text.chars().rfind(|c| ['.', ','].contains(c)).filter(|mark| text.matches(*mark).count() == 1);
    let (whole, fraction) = mark.and_then(|mark| text.split_once(mark)).unwrap_or((text, "0"));
    let digits = ungrouped(whole).filter(|_| is_digits(fraction)).ok_or(NO_NUMBER)?;
    if fraction.len() == 3 && whole.len() <= 3 && !whole.starts_with('0') {
        return Err(AMBIGUOUS);
    }
    if is_zero(fraction) { Ok(digits) } else { Err(NOT_WHOLE) }
}

/// The digits of a number with one kind of separator between its thousands, or none.
fn ungrouped(text: &str) -> Option<String> {
    let Some(separator) = text.chars().find(|c| ['.', ',', ' '].contains(c)) else {
        return is_digits(text).then(|| text.to_owned());
    };
    let groups: Vec<&str> = text.split(separator).collect();
    let [first, middle @ .., last] = &groups[..] else { return None };
    let all_have = |digits: usize| middle.iter().all(|group| group.len() == digits);
    // India writes 12,34,567.
    let is_grouped = first.len() <= 3 && last.len() == 3 && (all_have(3) || (separator == ',' && all_have(2)));
    (is_grouped && !first.starts_with('0') && groups.iter().all(|group| is_digits(group))).then(|| groups.concat())
}

fn scientific(mantissa: &str, exponent: &str) -> Result<String, &'static str> {
    let (whole, fraction) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, "0"));
    let exponent = exponent.parse::<u8>().ok().filter(|_| is_digits(whole) && is_digits(fraction)).ok_or(NO_NUMBER)?;
    let exponent = usize::from(exponent);
    match fraction.split_at_checked(exponent) {
        Some((moved, rest)) if is_zero(rest) => Ok(format!("{whole}{moved}")),
        Some(_) => Err(NOT_WHOLE),
        // A spreadsheet shows 1234 as 1.23E+03.
        None if fraction.len() > 1 => Err(ROUNDED),
        None => Ok(format!("{whole}{fraction:0<exponent$}")),
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_zero(digits: &str) -> bool {
    digits.bytes().all(|digit| digit == b'0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_with_one_reading_is_read() {
        for (number, texts) in [
            (5, &["5", "+5", "005", "5.0", "5,00", "5.0000", "5E+00", "５"][..]),
            (0, &["0.000", "-0", "0E+00"]),
            (-3, &["-3", "−3", "-3,0"]),
            (1200, &["1 200", "1\u{a0}200,0", "1'200", "1.200,00", "1,200.000", "1200.000", "1.200E+03", "1.2e3"]),
            (1_234_567, &["1,234,567", "1.234.567", "12,34,567", "1 234 567.0"]),
        ] {
            for text in texts {
                assert_eq!(whole_number(text), Ok(number), "{text}");
            }
        }
    }

    #[test]
    fn every_other_text_is_refused_with_its_reason() {
        for (reason, texts) in [
            (AMBIGUOUS, &["1.234", "1,234", "5.000", "-100,000"][..]),
            (NOT_WHOLE, &["2.5", "0,125", "1.234,5", "1.25E+01"]),
            (ROUNDED, &["1.23E+03"]),
            (TOO_LARGE, &["99999999999999999999", "1e200"]),
            (
                NO_NUMBER,
                &["", "-", "n/a", "NaN", "inf", "5 pcs", "1 2", "1.2.3", "24.12.2026", "5.", "--5", "1e", "5%"],
            ),
        ] {
            for text in texts {
                assert_eq!(whole_number(text), Err(reason), "{text}");
            }
        }
    }
}
