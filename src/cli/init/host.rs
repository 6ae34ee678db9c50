//! [`Host`]: the address of a machine.

use quorate_runtime::config::is_loopback;
use serde::{Deserialize, Serialize};
use std::{fmt, net::IpAddr, str::FromStr};

/// A host name or an IP address. It is safe in every file that the command writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Host(String);

impl Host {
    /// The host of `HOST:PORT`.
    pub fn of_address(address: &str) -> Option<Self> {
        address.rsplit_once(':')?.0.parse().ok()
    }

    pub fn is_ip_address(&self) -> bool {
        self.0.parse::<IpAddr>().is_ok()
    }

    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.0)
    }

    pub fn with_port(&self, port: u16) -> String {
        if self.0.contains(':') { format!("[{self}]:{port}") } else { format!("{self}:{port}") }
    }

    /// A machine often resolves its own name to loopback, so a node with a name listens on all interfaces.
    pub fn to_bind(&self) -> Self {
        if self.is_ip_address() || self.is_loopback() { self.clone() } else { Self("0.0.0.0".into()) }
    }
}

impl FromStr for Host {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        let is_label = |label: &str| {
            let is_plain = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
            is_plain && (1..=63).contains(&label.len()) && label.trim_matches('-') == label
        };
        let is_number = text.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
        match bare.parse::<IpAddr>() {
            Ok(address) if address.is_unspecified() => Err("write the address at which other machines reach this one"),
            Ok(address) => Ok(Self(address.to_string())),
            Err(_) if text.len() <= 253 && !is_number && text.split('.').all(is_label) => Ok(Self(text.to_lowercase())),
            Err(_) => Err("write a host name or an IP address, without a port"),
        }
    }
}

impl TryFrom<String> for Host {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
