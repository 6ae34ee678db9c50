//! Converts between the minor units of ISO 4217 and Stripe's units. Nothing is ever rounded.

use crate::{Currency, Money};

/// Stripe counts these in whole units. ISK and UGX have no minor unit either, but Stripe takes them in hundredths.
const NO_DECIMALS: [&str; 15] =
    ["BIF", "CLP", "DJF", "GNF", "JPY", "KMF", "KRW", "MGA", "PYG", "RWF", "VND", "VUV", "XAF", "XOF", "XPF"];
const THREE_DECIMALS: [&str; 5] = ["BHD", "JOD", "KWD", "OMR", "TND"];

/// `None` if the amount is no whole number of Stripe's unit.
pub fn to_stripe(money: Money) -> Option<i64> {
    rescale(money.amount(), money.currency().exponent(), decimals(money.currency()))
}

/// `None` for an unknown currency, or an amount that is no whole number of its minor unit.
pub fn from_stripe(amount: i64, currency: &str) -> Option<Money> {
    let currency: Currency = currency.to_ascii_uppercase().parse().ok()?;
    Money::new(rescale(amount, decimals(currency), currency.exponent())?, currency).ok()
}

fn decimals(currency: Currency) -> u8 {
    match currency.code() {
        code if NO_DECIMALS.contains(&code) => 0,
        code if THREE_DECIMALS.contains(&code) => 3,
        _ => 2,
    }
}

fn rescale(amount: i64, from_decimals: u8, to_decimals: u8) -> Option<i64> {
    let factor = 10_i64.pow(u32::from(from_decimals.abs_diff(to_decimals)));
    if to_decimals >= from_decimals {
        amount.checked_mul(factor)
    } else {
        (amount % factor == 0).then(|| amount / factor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn money(amount: i64, code: &str) -> Money {
        Money::new(amount, code.parse().expect("known")).expect("in range")
    }

    #[test]
    fn amounts_are_converted_where_stripes_unit_differs() {
        for (code, ours, theirs) in [
            ("USD", 1999, 1999),
            ("JPY", 500, 500),
            ("KWD", 5120, 5120),
            ("HUF", 1045, 1045),
            ("TWD", 80045, 80045),
            ("ISK", 5, 500),
            ("UGX", 5, 500),
            ("MGA", 500, 5),
        ] {
            assert_eq!(to_stripe(money(ours, code)), Some(theirs), "{code}");
            assert_eq!(from_stripe(theirs, &code.to_lowercase()), Some(money(ours, code)), "{code}");
        }
    }

    #[test]
    fn a_fraction_of_a_unit_is_not_rounded() {
        assert_eq!(to_stripe(money(550, "MGA")), None);
        assert_eq!(from_stripe(550, "isk"), None);
        assert_eq!((from_stripe(-1, "usd"), from_stripe(1, "xyz"), from_stripe(i64::MAX, "mga")), (None, None, None));
    }

    #[test]
    fn every_currency_converts_there_and_back() {
        for code in Currency::codes() {
            let ours = money(1_230_000, code);
            assert_eq!(to_stripe(ours).and_then(|theirs| from_stripe(theirs, code)), Some(ours), "{code}");
        }
    }
}
