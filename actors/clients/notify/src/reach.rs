//! Applies the egress rules to connections that do not use HTTP.

use kedge_egress::Rules;
use std::net::SocketAddr;
use tokio::net::lookup_host;

/// Resolves a server to its allowed addresses. Fails if there are none.
pub(crate) async fn resolve(rules: &Rules, server: (&str, u16)) -> Result<Vec<SocketAddr>, String> {
    let mut refused = "the host name did not resolve to any address".to_owned();
    let mut open = Vec::new();
    for address in lookup_host(server).await.map_err(|error| error.to_string())? {
        match rules.check(address.ip()) {
            Ok(()) => open.push(address),
            Err(error) => refused = format!("{error} (see work.allowed_networks)"),
        }
    }
    if open.is_empty() { Err(refused) } else { Ok(open) }
}
