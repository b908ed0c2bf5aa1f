//! Egress rules for registries. Addresses that are always blocked, such as cloud metadata, are
//! tested without a connection in `kedge-egress`.

use crate::fake::{Fake, MANIFEST, Reply, client, open_client};
use kedge_registry::{EgressRule, Endpoint};

#[tokio::test]
async fn loopback_is_closed_unless_added() {
    let fake = Fake::http(|_| Reply::ok(MANIFEST)).await;
    let port = fake.address.port();
    let client = client();
    for host in [
        fake.host(),
        format!("localhost:{port}"),
        format!("2130706433:{port}"),
        format!("0177.0.0.1:{port}"),
        format!("0x7f.1:{port}"),
        format!("[::ffff:127.0.0.1]:{port}"),
    ] {
        let error = client.ping(&Endpoint::anonymous(&host)).await.unwrap_err();
        assert_eq!(error.code(), "egress_refused", "{host}: {error}");
    }
    assert_eq!(fake.seen_all(), 0);
    client.ping(&fake.endpoint()).await.unwrap();
    open_client().ping(&Endpoint::anonymous(fake.host())).await.unwrap();
}

#[tokio::test]
async fn exception_for_another_port_does_not_apply() {
    let fake = Fake::http(|_| Reply::ok(MANIFEST)).await;
    let endpoint = Endpoint {
        egress: EgressRule::ExplicitHost(format!("127.0.0.1:{}", fake.address.port() ^ 1)),
        ..Endpoint::anonymous(fake.host())
    };
    assert_eq!(client().ping(&endpoint).await.unwrap_err().code(), "egress_refused");
    // A connection opened under the exception is not reused without it.
    let client = client();
    client.ping(&fake.endpoint()).await.unwrap();
    let error = client.ping(&Endpoint::anonymous(fake.host())).await.unwrap_err();
    assert_eq!(error.code(), "egress_refused");
}

#[tokio::test]
async fn a_host_is_only_a_host() {
    for host in ["", "a/b", "u@127.0.0.1", "127.0.0.1/v2/?x="] {
        let error = client().ping(&Endpoint::explicit(host)).await.unwrap_err();
        assert_eq!(error.code(), "registry_host_invalid", "{host}: {error}");
    }
}
