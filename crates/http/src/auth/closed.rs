//! A node without access tokens serves only its own machine, and only under its own host names, unless `http.open` is set.
//!
//! The names matter because of DNS rebinding: another site can make its own name point to 127.0.0.1. A browser then lets
//! that site's pages use the node, but it still sends their name in `Host`.
//!
//! The node's start refuses an open node, and the loading of its configuration does not: a program may add its tokens
//! in between, and `config show` must work.

use super::{
    access::{self, Access},
    local,
};
use crate::{
    api::{
        peer::peer_of,
        problem::{Code, Problem},
    },
    options::Options,
};
use axum::{
    extract::Request,
    http::{header, uri::Authority},
};
use quorate_runtime::config::{Node, split_address};
use quorate_telemetry::names;
use std::net::IpAddr;

/// The host names to which a node without tokens answers, besides `localhost` and IP addresses.
pub(crate) struct Closed {
    names: Vec<String>,
    /// Any client can send `Host: localhost`. So only a node in memory, which tests call without a connection, serves
    /// a request whose origin the app's server has not named.
    needs_peer: bool,
}

impl Closed {
    /// `None` if tokens decide about access, or if the operator has opened the node.
    pub fn of(options: &Options, node: Option<&Node>, is_on_disk: bool) -> Option<Self> {
        if !options.is_closed() {
            return None;
        }
        let mut names: Vec<String> = options.hosts.iter().map(|name| bare(name).to_owned()).collect();
        if let Some(node) = node {
            let addresses = [node.http.as_str(), node.advertised()];
            names.extend(addresses.into_iter().filter_map(split_address).map(|(host, _)| bare(host).to_owned()));
            names.push(node.name.clone());
        }
        Some(Self { names, needs_peer: is_on_disk })
    }

    /// The reason to refuse a request. Routes that need no token have no data, so everybody may use them.
    pub fn refusal(&self, request: &Request) -> Option<Problem> {
        let problem = self.objection(request)?;
        if access::of(request.method(), request.uri().path()) == Access::Open {
            return None;
        }
        metrics::counter!(names::HTTP_REFUSED, "reason" => "not_local").increment(1);
        Some(problem)
    }

    fn objection(&self, request: &Request) -> Option<Problem> {
        let peer = peer_of(request.extensions()).map(|peer| peer.ip());
        if peer.is_none() && self.needs_peer {
            return Some(Problem::new(Code::LocalOnly, local::UNKNOWN_PEER));
        }
        if let Some(peer) = peer
            && !peer.to_canonical().is_loopback()
        {
            let detail =
                format!("this request comes from {peer}, and the node has neither `http.tokens` nor `http.open`");
            return Some(Problem::new(Code::LocalOnly, detail));
        }
        // Browsers always send a host.
        let in_uri = request.uri().authority().map(|authority| authority.as_str().as_bytes());
        let sent = in_uri.or(request.headers().get(header::HOST).map(|host| host.as_bytes()))?;
        if Authority::try_from(sent).is_ok_and(|authority| self.is_own(bare(authority.host()), peer.is_some())) {
            return None;
        }
        let host = String::from_utf8_lossy(sent);
        let detail = format!(
            "the request is for {host:.300}, and the node has neither `http.tokens` nor that name in `http.hosts`"
        );
        Some(Problem::new(Code::UnknownHost, detail))
    }

    fn is_own(&self, host: &str, is_peer_known: bool) -> bool {
        if self.names.iter().any(|name| name.eq_ignore_ascii_case(host)) {
            return true;
        }
        match host.parse::<IpAddr>() {
            // If an app's own server does not name its clients, only the address shows that it serves the network.
            Ok(address) => is_peer_known || address.to_canonical().is_loopback() || address.is_unspecified(),
            // No name server can change the address of these names (RFC 6761).
            Err(_) => host.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
        }
    }
}

/// A host without the brackets of an IPv6 address, and without the last dot of a full name.
fn bare(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches([']', '.'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::{Role, tokens::TokenOptions};
    use axum::{body::Body, extract::ConnectInfo};
    use std::net::SocketAddr;

    const LOCAL: Option<&str> = Some("127.0.0.1:1024");

    fn refusal(uri: &str, host: &str, peer: Option<&str>) -> Option<Code> {
        let mut request = Request::get(uri).header("host", host).body(Body::empty()).expect("a request");
        if let Some(peer) = peer {
            request.extensions_mut().insert(ConnectInfo::<SocketAddr>(peer.parse().expect("an address")));
        }
        let options = Options { hosts: vec!["shop.example".into()], ..Options::default() };
        let node = Node { name: "n1".into(), advertise: Some("n1.example:7101".into()), ..Node::default() };
        Closed::of(&options, Some(&node), false).expect("it is closed").refusal(&request).map(|problem| problem.code)
    }

    #[test]
    fn own_names_and_addresses_are_served() {
        let hosts = ["localhost", "LOCALHOST.:80", "app.localhost", "127.0.0.1:80", "[::1]:80", "192.0.2.1"];
        for host in hosts.into_iter().chain(["n1:8080", "n1.example", "Shop.Example:443"]) {
            assert_eq!(refusal("/v1/orders", host, LOCAL), None, "{host}");
        }
    }

    #[test]
    fn foreign_names_are_refused() {
        for host in ["other.test", "localhost.other.test", "127.0.0.1.other.test", "x.shop.example", "a b", ""] {
            assert_eq!(refusal("/v1/orders", host, LOCAL), Some(Code::UnknownHost), "{host}");
        }
        assert_eq!(refusal("http://other.test/v1/orders", "localhost", LOCAL), Some(Code::UnknownHost));
    }

    #[test]
    fn other_machines_are_refused() {
        assert_eq!(refusal("/v1/orders", "localhost", Some("192.0.2.7:1024")), Some(Code::LocalOnly));
        assert_eq!(refusal("/v1/orders", "192.0.2.1:8080", None), Some(Code::UnknownHost));
        assert_eq!(refusal("/v1/orders", "127.0.0.1:8080", None), None);
    }

    #[test]
    fn routes_without_data_stay_open() {
        for path in ["/readyz", "/livez", "/v1/gateway/stripe"] {
            assert_eq!(refusal(path, "other.test", Some("192.0.2.7:1024")), None, "{path}");
        }
    }

    #[test]
    fn tokens_or_the_operator_open_a_node() {
        let tokens = vec![TokenOptions::new("ops", Role::Admin, "a-token-of-an-operator")];
        assert!(Closed::of(&Options { tokens, ..Options::default() }, None, true).is_none());
        assert!(Closed::of(&Options { open: true, ..Options::default() }, None, true).is_none());
    }
}
