//! [`Range`]: a range of IP addresses.

use serde::{Deserialize, Serialize};
use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    str::FromStr,
};

/// A range of IP addresses, written as `10.77.0.0/24` or `fd00::/8`. An address alone is a range of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Range {
    first: IpAddr,
    prefix_bits: u32,
}

/// A text that is not a [`Range`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a range of addresses; write its first address and its prefix length, as in \"10.77.0.0/24\"")]
pub struct BadRange(String);

impl Range {
    pub(super) const fn v4(first: [u8; 2], prefix_bits: u32) -> Self {
        Self { first: IpAddr::V4(Ipv4Addr::new(first[0], first[1], 0, 0)), prefix_bits }
    }

    pub(super) const fn v6(first: Ipv6Addr, prefix_bits: u32) -> Self {
        Self { first: IpAddr::V6(first), prefix_bits }
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        address.is_ipv4() == self.first.is_ipv4()
            && (bits(address) ^ bits(self.first)).leading_zeros() >= self.prefix_bits
    }
}

impl FromStr for Range {
    type Err = BadRange;

    fn from_str(text: &str) -> Result<Self, BadRange> {
        let bad = || BadRange(text.to_owned());
        let (first, prefix) = text.split_once('/').map_or((text, None), |(first, prefix)| (first, Some(prefix)));
        let first: IpAddr = first.parse().map_err(|_| bad())?;
        let all_bits = if first.is_ipv4() { 32 } else { 128 };
        let prefix_bits = prefix.map_or(Ok(all_bits), str::parse::<u32>).map_err(|_| bad())?;
        // `10.77.0.5/8` may be a typing error, and would allow far more than one host.
        let is_first = bits(first).checked_shl(prefix_bits).is_none_or(|rest| rest == 0);
        if prefix_bits <= all_bits && is_first { Ok(Self { first, prefix_bits }) } else { Err(bad()) }
    }
}

impl TryFrom<String> for Range {
    type Error = BadRange;

    fn try_from(text: String) -> Result<Self, BadRange> {
        text.parse()
    }
}

impl From<Range> for String {
    fn from(range: Range) -> Self {
        range.to_string()
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix_bits)
    }
}

/// The bits of an address, from the highest bit of the result on.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_has_the_addresses_of_its_prefix_and_family() {
        for (range, inside, outside) in [
            ("10.77.0.0/24", "10.77.0.255", "10.77.1.0"),
            ("10.77.0.5", "10.77.0.5", "10.77.0.4"),
            ("0.0.0.0/0", "255.255.255.255", "::1"),
            ("fd00::/8", "fdff::1", "fe00::"),
            ("::1", "::1", "::"),
        ] {
            let range: Range = range.parse().expect("a range");
            let has = |address: &str| range.contains(address.parse().expect("an address"));
            assert_eq!((has(inside), has(outside)), (true, false), "{range}");
            assert_eq!(range.to_string().parse(), Ok(range));
        }
    }

    #[test]
    fn other_texts_are_refused() {
        for text in ["", "*", "localhost", "10.77.0.0/", "10.77.0.0/33", "10.77.0.5/8", "10.77/16", "::/129", "[::1]"] {
            assert_eq!(text.parse::<Range>(), Err(BadRange(text.into())));
        }
    }
}
