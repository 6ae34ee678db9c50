//! Checks the header `Stripe-Signature`: `t=<seconds>,v1=<HMAC-SHA256 of "<seconds>.<body>", in hex>`.
//!
//! The header has several `v1` values while a secret is being replaced.

use ring::hmac;

/// Maximum difference between the time of a signature and this node's clock, in seconds.
const TOLERANCE_S: u64 = 300;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("it must have the form `t=<seconds>,v1=<signature>`")]
    Malformed,
    #[error("no signature in it matches the body and `gateway.webhook_secret`")]
    Wrong,
    #[error("its time is more than {TOLERANCE_S} s from this node's clock")]
    Stale,
}

pub fn check(header: &str, body: &[u8], secret: &str, now_ms: u64) -> Result<(), Error> {
    let values = |name: &'static str| header.split(',').filter_map(move |pair| pair.trim().strip_prefix(name));
    let time = values("t=").next().ok_or(Error::Malformed)?;
    let time_s: u64 = time.parse().map_err(|_| Error::Malformed)?;
    let mut signed = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()));
    [time.as_bytes(), b".", body].into_iter().for_each(|part| signed.update(part));
    // The body is hashed once, however many signatures there are. `blake3::Hash` compares in constant time.
    let expected = blake3::Hash::from_slice(signed.sign().as_ref()).map_err(|_| Error::Wrong)?;
    if !values("v1=").any(|given| blake3::Hash::from_hex(given).is_ok_and(|given| given == expected)) {
        return Err(Error::Wrong);
    }
    if time_s.abs_diff(now_ms / 1000) > TOLERANCE_S { Err(Error::Stale) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &[u8] = br#"{"id":"evt_1"}"#;
    const NOW_MS: u64 = 1_800_000_000_000;
    /// Computed by Stripe's Python package for this body, this time and the secret `whsec_test`.
    const GOOD: &str = "45705be2a45ab5acdd1395cc695e9e7073125385ec24194921c401dff44176f8";

    fn checked(header: &str, now_ms: u64) -> Result<(), Error> {
        check(header, BODY, "whsec_test", now_ms)
    }

    #[test]
    fn one_right_signature_among_several_is_enough() {
        assert_eq!(checked(&format!("t=1800000000,v1={GOOD}"), NOW_MS), Ok(()));
        let other = "0".repeat(64);
        assert_eq!(checked(&format!("t=1800000000,v1={other},v1=x, v1={GOOD},v0={other}"), NOW_MS), Ok(()));
    }

    #[test]
    fn another_body_secret_time_or_scheme_is_refused() {
        let header = format!("t=1800000000,v1={GOOD}");
        assert_eq!(check(&header, b"{}", "whsec_test", NOW_MS), Err(Error::Wrong));
        assert_eq!(check(&header, BODY, "whsec_other", NOW_MS), Err(Error::Wrong));
        for header in [format!("t=1800000001,v1={GOOD}"), format!("t=1800000000,v0={GOOD}"), "t=1800000000,v1=".into()]
        {
            assert_eq!(checked(&header, NOW_MS), Err(Error::Wrong), "{header}");
        }
        for header in [String::new(), format!("v1={GOOD}"), format!("t=-1,v1={GOOD}")] {
            assert_eq!(checked(&header, NOW_MS), Err(Error::Malformed), "{header}");
        }
    }

    #[test]
    fn a_signature_is_good_for_five_minutes() {
        let header = format!("t=1800000000,v1={GOOD}");
        assert_eq!(checked(&header, NOW_MS + 300_000), Ok(()));
        assert_eq!(checked(&header, NOW_MS + 301_000), Err(Error::Stale));
        assert_eq!(checked(&header, NOW_MS - 301_000), Err(Error::Stale));
    }
}
