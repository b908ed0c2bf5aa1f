//! Password logins with several LDAP directories.

use kedge_testkit::node::TestNode;
use reqwest::StatusCode;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::json;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// Operation tags from RFC 4511, section 4.
const BIND_REQUEST: u8 = 0x60;
const BIND_RESPONSE: u8 = 0x61;
const SEARCH_REQUEST: u8 = 0x63;
const SEARCH_RESULT_DONE: u8 = 0x65;
const INVALID_CREDENTIALS: u8 = 49;

/// Serves a directory without entries until the client leaves.
async fn serve(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> std::io::Result<()> {
    loop {
        let [_, first] = stream.read_u16().await?.to_be_bytes();
        let length = match first {
            0x81 => stream.read_u8().await?.into(),
            0x82 => stream.read_u16().await?.into(),
            short => usize::from(short),
        };
        let mut message = vec![0; length];
        stream.read_exact(&mut message).await?;

        let (tag, code) = match message[3] {
            BIND_REQUEST => (BIND_RESPONSE, INVALID_CREDENTIALS),
            SEARCH_REQUEST => (SEARCH_RESULT_DONE, 0),
            _ => return Ok(()),
        };
        stream.write_all(&[0x30, 12, 2, 1, message[2], tag, 7, 10, 1, code, 4, 0, 4, 0]).await?;
    }
}

/// Returns the URL and the certificate of a directory that knows no user.
async fn empty_directory() -> (String, String) {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let config = rustls::ServerConfig::builder_with_provider(kedge_egress::tls_provider().into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = config.with_single_cert(vec![made.cert.der().clone()], key.into()).unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ldaps://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(acceptor.accept(stream).await.unwrap()));
        }
    });
    (url, made.cert.pem())
}

#[tokio::test]
async fn guesses_are_throttled_while_another_directory_is_down() {
    let node = TestNode::start().await;
    let (url, certificate) = empty_directory().await;
    // The node's API does not speak TLS.
    let broken_url = format!("ldaps://{}", node.node().address());
    for (name, url) in [("up", url), ("down", broken_url)] {
        let provider =
            json!({"ldap": {"url": url, "base": "dc=example"}, "certificates": certificate});
        let path = format!("/kedge/v1/identity-providers/{name}?validate=false");
        node.admin.put(&path, &provider).await.ok();
    }

    let mut statuses = Vec::new();
    for number in 0..20 {
        let login = json!({"username": "eve", "password": format!("guess number {number}")});
        statuses.push(node.admin.anonymous().post("/kedge/v1/session", &login).await.status);
    }

    assert!(statuses[0].is_server_error(), "the password may be right: {statuses:?}");
    assert!(statuses.contains(&StatusCode::TOO_MANY_REQUESTS), "{statuses:?}");
}
