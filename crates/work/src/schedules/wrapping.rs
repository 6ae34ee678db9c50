//! Cron ranges that wrap, such as `FRI-MON` and `22-2`. The parser refuses them, so they become lists first.

/// The values of one field of a cron expression.
struct Field {
    first: usize,
    last: usize,
    /// The names of the values, from `first` on.
    names: &'static [&'static str],
}

const MONTHS: [&str; 12] = ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// From the second to the day of the week. A year does not wrap.
const FIELDS: [Field; 6] = [
    Field { first: 0, last: 59, names: &[] },
    Field { first: 0, last: 59, names: &[] },
    Field { first: 0, last: 23, names: &[] },
    Field { first: 1, last: 31, names: &[] },
    Field { first: 1, last: 12, names: &MONTHS },
    Field { first: 0, last: 6, names: &WEEKDAYS },
];

/// The expression with a list in place of each range that wraps. All other parts stay as they are.
pub fn as_lists(expression: &str) -> String {
    let mut texts: Vec<String> = expression.split_whitespace().map(str::to_owned).collect();
    let without_seconds = usize::from(texts.len() == 5);
    for (text, field) in texts.iter_mut().zip(&FIELDS[without_seconds..]) {
        // A `+` before the day of the week asks for both kinds of days.
        let (plus, list) = text.split_at(usize::from(text.starts_with('+')));
        let parts: Vec<_> = list.split(',').map(|part| field.list(part).unwrap_or_else(|| part.to_owned())).collect();
        *text = format!("{plus}{}", parts.join(","));
    }
    texts.join(" ")
}

impl Field {
    /// `None` unless `part` is a range that wraps. As in Celery, a step counts on across the end.
    fn list(&self, part: &str) -> Option<String> {
        let (range, step) = part.split_once('/').unwrap_or((part, "1"));
        let step = step.parse::<usize>().ok().filter(|step| *step > 0)?;
        let (from, to) = range.split_once('-')?;
        let (from, to) = (self.value(from)?, self.value(to)?);
        let values = (from..=self.last).chain(self.first..=to).step_by(step);
        (from > to).then(|| values.map(|value| value.to_string()).collect::<Vec<_>>().join(","))
    }

    fn value(&self, text: &str) -> Option<usize> {
        let named = self.names.iter().position(|name| name.eq_ignore_ascii_case(text)).map(|at| self.first + at);
        // Sunday is also 7.
        let last = self.last + usize::from(self.names == WEEKDAYS);
        named.or_else(|| text.parse().ok().filter(|value| (self.first..=last).contains(value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ranges_that_wrap_become_lists() {
        for (expression, expected) in [
            ("0 22-2 * * fri-MON", "0 22,23,0,1,2 * * 5,6,0,1"),
            ("58-1 50-10/7,30 9-17 30-2 NOV-FEB/2 +7-2", "58,59,0,1 50,57,4,30 9-17 30,31,1,2 11,1 +0,1,2"),
            ("0 0 0 L * 1-5 2030-2020", "0 0 0 L * 1-5 2030-2020"),
            ("0 24-2,22-2/0 * * FRI-MON#2", "0 24-2,22-2/0 * * FRI-MON#2"),
            ("@daily", "@daily"),
        ] {
            assert_eq!(as_lists(expression), expected);
        }
    }
}
