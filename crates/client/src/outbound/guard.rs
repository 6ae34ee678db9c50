//! [`Guard`]: keeps requests away from the node's own machine and network.

use super::Range;
use reqwest::{
    Url,
    dns::{Addrs, Name, Resolve, Resolving},
};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

/// Maximum time for the lookup of a name that this node does not dial itself.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The ranges that have no public servers.
const INTERNAL: &[Range] = &[
    Range::v4([0, 0], 8),                                         // unspecified
    Range::v4([10, 0], 8),                                        // private
    Range::v4([100, 64], 10),                                     // shared
    Range::v4([127, 0], 8),                                       // loopback
    Range::v4([169, 254], 16),                                    // link-local
    Range::v4([172, 16], 12),                                     // private
    Range::v4([192, 0], 24),                                      // protocol assignments
    Range::v4([192, 168], 16),                                    // private
    Range::v4([224, 0], 3),                                       // multicast, reserved and broadcast
    Range::v6(Ipv6Addr::UNSPECIFIED, 96),                         // unspecified, loopback and IPv4-compatible
    Range::v6(Ipv6Addr::new(0, 0, 0, 0, 0, 0xffff, 0, 0), 96),    // IPv4-mapped
    Range::v6(Ipv6Addr::new(0x64, 0xff9b, 1, 0, 0, 0, 0, 0), 48), // local NAT64
    Range::v6(Ipv6Addr::new(0x2002, 0, 0, 0, 0, 0, 0, 0), 16),    // 6to4
    Range::v6(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0), 6),     // private, link-local, site-local and multicast
];
/// A gateway passes these addresses on to the IPv4 address in their last 32 bits.
const NAT64: Range = Range::v6(Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0), 96);

/// The rule on the addresses to which a node sends.
#[derive(Debug, Clone)]
pub struct Guard {
    allowed: Vec<Range>,
    /// An address of this node that no interface may have, as behind NAT.
    advertised: Option<IpAddr>,
}

/// A host that leads to the node's own machine or network.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{host}` is on the node's own machine or network; to send there, an operator must add its range to `outbound.allow`"
)]
pub struct Forbidden {
    host: String,
}

impl Guard {
    /// Permits public addresses that are not this node's, and all addresses in `allowed`.
    pub fn new(allowed: &[Range], advertised_host: &str) -> Self {
        Self { allowed: allowed.to_vec(), advertised: literal(advertised_host) }
    }

    /// Checks a URL before it is stored. A name without addresses passes, because each request is checked again.
    ///
    /// # Errors
    /// The host has only forbidden addresses.
    pub async fn check(&self, url: &str) -> Result<(), Forbidden> {
        // The client dials the host as this parser reads it: `http://2130706433` is 127.0.0.1.
        let url = Url::parse(url).ok();
        let Some(host) = url.as_ref().and_then(Url::host_str) else { return Ok(()) };
        self.permitted(host, known_addresses(host).await).map(drop)
    }

    /// Checks a request that is sent without a proxy. The resolver checks names, but never sees an address.
    pub(super) fn check_direct(&self, host: &str) -> Result<(), Forbidden> {
        self.permitted(host, literal(host).into_iter().collect()).map(drop)
    }

    /// Checks a request that goes to a proxy, which may choose any address of the host.
    pub(super) async fn check_proxied(&self, host: &str) -> Result<(), Forbidden> {
        let are_permitted = known_addresses(host).await.into_iter().all(|address| self.permits(address));
        if are_permitted { Ok(()) } else { Err(Forbidden { host: host.to_owned() }) }
    }

    /// Leaves out the forbidden addresses. Fails if that leaves none of them.
    fn permitted(&self, host: &str, mut addresses: Vec<IpAddr>) -> Result<Vec<IpAddr>, Forbidden> {
        let had_some = !addresses.is_empty();
        addresses.retain(|address| self.permits(*address));
        if had_some && addresses.is_empty() { Err(Forbidden { host: host.to_owned() }) } else { Ok(addresses) }
    }

    fn permits(&self, address: IpAddr) -> bool {
        is_permitted(address, &self.allowed, |address| self.advertised == Some(address) || is_of_this_machine(address))
    }
}

/// The client dials only these addresses, so a name cannot change between the check and the connection.
impl Resolve for Guard {
    fn resolve(&self, name: Name) -> Resolving {
        let guard = self.clone();
        Box::pin(async move {
            let addresses = guard.permitted(name.as_str(), look_up(name.as_str()).await?)?;
            let addresses: Addrs = Box::new(addresses.into_iter().map(|address| SocketAddr::new(address, 0)));
            Ok(addresses)
        })
    }
}

/// The rule itself.
fn is_permitted(address: IpAddr, allowed: &[Range], is_own: impl Fn(IpAddr) -> bool) -> bool {
    let address = match address {
        IpAddr::V6(nat64) if NAT64.contains(address) => Ipv4Addr::from_bits(nat64.to_bits() as u32).into(),
        other => other,
    };
    if allowed.iter().any(|range| range.contains(address.to_canonical())) {
        return true;
    }
    !INTERNAL.iter().any(|range| range.contains(address)) && !is_own(address)
}

/// Asks the kernel, and sends nothing. With `ip_nonlocal_bind`, any address can be bound, but it cannot be connected.
fn is_of_this_machine(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok_and(|socket| socket.local_addr().and_then(|own| socket.connect(own)).is_ok())
}

/// The address that a host of a URL spells out.
fn literal(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// The addresses of a host, as far as this node can find them in time.
async fn known_addresses(host: &str) -> Vec<IpAddr> {
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, look_up(host)).await;
    found.ok().and_then(Result::ok).unwrap_or_default()
}

async fn look_up(host: &str) -> io::Result<Vec<IpAddr>> {
    if let Some(address) = literal(host) {
        return Ok(vec![address]);
    }
    // These names are loopback (RFC 6761), also for a proxy whose resolver knows that while the node's does not.
    let is_localhost = host.trim_end_matches('.').rsplit('.').next() == Some("localhost");
    let found = tokio::net::lookup_host((if is_localhost { "localhost" } else { host }, 0)).await?;
    Ok(found.map(|address| address.ip()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "203.0.113.7";

    fn permits(address: &str, allowed: &[&str]) -> bool {
        let allowed: Vec<Range> = allowed.iter().map(|range| range.parse().expect("a range")).collect();
        is_permitted(address.parse().expect(address), &allowed, |address| address.to_string() == OWN)
    }

    #[test]
    fn own_machine_and_network_are_forbidden() {
        let addresses = "0.0.0.0 0.1.2.3 10.0.0.0 10.255.255.255 100.64.0.0 100.127.255.255 127.0.0.1 127.255.0.9 \
            169.254.0.1 172.16.0.0 172.31.255.255 192.0.0.8 192.168.255.255 224.0.0.1 255.255.255.255 203.0.113.7 \
            :: ::1 ::10.0.0.1 ::ffff:127.0.0.1 ::ffff:203.0.113.7 64:ff9b::10.0.0.1 64:ff9b::203.0.113.7 64:ff9b:1::1 \
            2002:a00:1::1 fc00::1 fdff::1 fe80::1 fec0::1 ff02::1";
        for address in addresses.split_whitespace() {
            assert!(!permits(address, &[]), "{address}");
        }
    }

    #[test]
    fn public_addresses_beside_those_ranges_are_permitted() {
        let addresses = "1.0.0.0 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 126.255.255.255 128.0.0.0 \
            169.253.255.255 169.255.0.0 172.15.255.255 172.32.0.0 192.0.1.0 192.169.0.0 203.0.113.8 223.255.255.255 \
            2001:db8::1 64:ff9b::203.0.113.8";
        for address in addresses.split_whitespace() {
            assert!(permits(address, &[]), "{address}");
        }
    }

    #[test]
    fn allowed_ranges_open_only_their_own_addresses() {
        let allowed = ["10.77.0.0/24", "fd00::/8", OWN];
        for address in ["10.77.0.9", "::ffff:10.77.0.9", "fd00::9", OWN] {
            assert!(permits(address, &allowed), "{address}");
        }
        for address in ["10.77.1.9", "::ffff:10.77.1.9", "fc00::9", "127.0.0.1"] {
            assert!(!permits(address, &allowed), "{address}");
        }
    }

    #[test]
    fn name_keeps_only_its_permitted_addresses() {
        let guard = Guard::new(&["127.0.0.0/8".parse().expect("a range")], "n1");
        let [v4, v6] = [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()];
        assert_eq!(guard.permitted("both", vec![v6, v4]), Ok(vec![v4]));
        assert_eq!(guard.permitted("one", vec![v6]), Err(Forbidden { host: "one".into() }));
    }

    #[test]
    fn kernel_knows_an_address_of_this_machine() {
        assert!(is_of_this_machine(Ipv4Addr::LOCALHOST.into()));
    }
}
