//! Determines the client's address behind trusted proxies.

use crate::Source;
use axum::http::HeaderMap;
use ipnet::IpNet;
use std::net::IpAddr;

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_PROTO: &str = "x-forwarded-proto";

/// The trusted proxies.
#[derive(Debug, Clone, Default)]
pub(crate) struct Proxies(Vec<IpNet>);

impl Proxies {
    /// Parses addresses and networks (`address/prefix`). Invalid entries were rejected at startup.
    pub(crate) fn new(networks: &[String]) -> Self {
        Self(networks.iter().filter_map(|text| parse(text)).collect())
    }

    fn has(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.0.iter().any(|network| network.contains(&address))
    }

    /// Returns the client behind a connection. Forwarded addresses are read from the nearest hop outward,
    /// and only while a trusted proxy wrote them, so the client cannot forge its address.
    pub(crate) fn client(&self, peer: Source, headers: &HeaderMap) -> Source {
        let Some(address) = peer.address.filter(|address| self.has(*address)) else {
            return peer;
        };
        let texts = headers.get_all(FORWARDED_FOR).iter().filter_map(|value| value.to_str().ok());
        let hops: Vec<&str> = texts.flat_map(|text| text.split(',')).map(str::trim).collect();
        let mut client = address;
        for hop in hops.iter().rev() {
            let Some(next) = parse_hop(hop) else { break };
            client = next;
            if !self.has(next) {
                break;
            }
        }
        let proto = headers.get(FORWARDED_PROTO).and_then(|value| value.to_str().ok());
        let is_secure = proto.map_or(peer.is_secure, |proto| proto.eq_ignore_ascii_case("https"));
        Source { address: Some(client), is_secure }
    }
}

/// Parses an address or a network.
pub(crate) fn parse(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

/// Some proxies add the port.
fn parse_hop(text: &str) -> Option<IpAddr> {
    let bare = text.trim_start_matches('[').trim_end_matches(']');
    let with_port = || text.parse::<std::net::SocketAddr>().ok().map(|address| address.ip());
    bare.parse().ok().or_else(with_port)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    fn client(peer: &str, headers: &[(&'static str, &'static str)]) -> (String, bool) {
        let proxies = Proxies::new(&["10.0.0.0/8".to_owned(), "::1".to_owned()]);
        let pairs = headers
            .iter()
            .map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_static(value)));
        let peer = Source { address: Some(peer.parse().unwrap()), is_secure: false };
        let source = proxies.client(peer, &pairs.collect());
        (source.address.unwrap().to_string(), source.is_secure)
    }

    #[test]
    fn only_trusted_proxies_are_believed() {
        let forged = [("x-forwarded-for", "192.0.2.1"), ("x-forwarded-proto", "https")];
        assert_eq!(client("198.51.100.7", &forged), ("198.51.100.7".into(), false));
        assert_eq!(client("10.0.0.1", &forged), ("192.0.2.1".into(), true));
        assert_eq!(client("::ffff:10.0.0.1", &forged), ("192.0.2.1".into(), true));
        assert_eq!(client("10.0.0.1", &[]), ("10.0.0.1".into(), false));
    }

    #[test]
    fn what_the_client_wrote_itself_is_left_out() {
        let check = |value: &'static str, expect: &str| {
            assert_eq!(client("10.0.0.1", &[("x-forwarded-for", value)]).0, expect, "{value}");
        };
        check("1.1.1.1, 192.0.2.1", "192.0.2.1");
        check("1.1.1.1, 192.0.2.1, 10.0.0.2", "192.0.2.1");
        check("192.0.2.1:4711", "192.0.2.1");
        check("[2001:db8::1]:4711", "2001:db8::1");
        check("unknown", "10.0.0.1");
        check("192.0.2.1, unknown", "10.0.0.1");
    }
}
