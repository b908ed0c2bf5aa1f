//! Requests through an in-process proxy, which responds itself and forwards nothing.

use super::*;
use crate::proxy_config::ProxyVariables;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// `bob:p@ss%41` in Base64.
const AUTHORIZATION: &str = "Basic Ym9iOnBAc3MlNDE=";

struct Server {
    address: String,
    heads: Arc<Mutex<Vec<String>>>,
}

impl Server {
    async fn start(status: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let heads = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&heads);
        tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(socket.read_u8().await.unwrap());
                }
                received.lock().push(String::from_utf8(head).unwrap());
                let response = format!("HTTP/1.1 {status} X\r\nConnection: close\r\n\r\n");
                socket.write_all(response.as_bytes()).await.unwrap();
            }
        });
        Self { address, heads }
    }

    fn lines(&self) -> Vec<String> {
        self.heads.lock().iter().map(|head| head.lines().next().unwrap().to_owned()).collect()
    }

    fn client(&self, reach: Reach) -> Client {
        self.client_trusting(reach, Trust::Roots(Vec::new()))
    }

    /// Returns a client whose proxy variables name this server.
    fn client_trusting(&self, reach: Reach, trust: Trust) -> Client {
        let url = format!("http://bob:p%40ss%2541@{}", self.address);
        let variables = ProxyVariables::read(|name| name.starts_with("HTTP").then(|| url.clone()));
        let timeout = Duration::from_secs(60);
        let options = Options {
            user_agent: "test".to_owned(),
            reach,
            trust,
            connect_timeout: timeout,
            read_timeout: timeout,
        };
        Client::with_config(&options, None, ProxyConfig::from_variables(&variables)).unwrap()
    }
}

async fn get(client: &Client, url: &str) -> Result<u16, Fault> {
    let url = url.parse().unwrap();
    let sent = client.request(Method::GET, &url).await?.send().await;
    sent.map(|response| response.status().as_u16()).map_err(|error| client.fault(&url, &error))
}

fn guarded(explicit: bool) -> Reach {
    Reach::Guarded(Rules { networks: Arc::new([]), explicit, is_for_tenant: false })
}

#[tokio::test]
async fn http_is_forwarded_with_credentials_and_loopback_is_direct() {
    let (proxy, origin) = (Server::start(200).await, Server::start(204).await);
    let client = proxy.client(Reach::Anywhere { proxy: None });
    assert_eq!(get(&client, "http://feeds.invalid/a").await.unwrap(), 200);
    assert_eq!(get(&client, &format!("http://{}/b", origin.address)).await.unwrap(), 204);
    assert_eq!(proxy.lines(), ["GET http://feeds.invalid/a HTTP/1.1"]);
    assert!(proxy.heads.lock()[0].contains(AUTHORIZATION));
    assert!(!origin.heads.lock()[0].contains(AUTHORIZATION));
}

#[tokio::test]
async fn https_uses_connect_and_an_error_names_the_proxy_without_its_password() {
    let proxy = Server::start(407).await;
    let client = proxy.client(Reach::Anywhere { proxy: None });
    let fault = get(&client, "https://feeds.invalid/a").await.unwrap_err();
    assert_eq!(proxy.lines(), ["CONNECT feeds.invalid:443 HTTP/1.1"]);
    assert!(proxy.heads.lock()[0].contains(AUTHORIZATION));
    assert!(fault.what.starts_with(&format!("through the proxy {}: ", proxy.address)), "{fault:?}");
    let shown = format!("{fault:?} {client:?}");
    assert!(!["bob", "p@ss", "p%40ss"].iter().any(|secret| shown.contains(secret)), "{shown}");
}

#[tokio::test]
async fn the_proxy_of_a_feature_wins_and_direct_clients_have_none() {
    let (general, own) = (Server::start(200).await, Server::start(202).await);
    let client = general.client(Reach::Anywhere { proxy: Some(format!("http://{}", own.address)) });
    assert_eq!(get(&client, "http://feeds.invalid/").await.unwrap(), 202);
    assert!(general.lines().is_empty());
    let url = "http://feeds.invalid/".parse().unwrap();
    assert!(general.client(Reach::Direct).proxy_for(&url).unwrap().is_none());
}

#[tokio::test]
async fn address_rules_apply_to_the_target_and_not_to_the_configured_proxy() {
    let proxy = Server::start(200).await;
    let client = proxy.client(guarded(false));
    client.lookups.insert("public.invalid", &["1.1.1.1"]);
    client.lookups.insert("mixed.invalid", &["1.1.1.1", "10.0.0.1"]);
    for url in ["http://mixed.invalid/", "https://mixed.invalid/", "http://10.0.0.1/"] {
        let fault = get(&client, url).await.unwrap_err();
        assert_eq!(fault.what, "10.0.0.1 is a private address", "{url}");
    }
    let fault = get(&client, &format!("http://{}/", proxy.address)).await.unwrap_err();
    assert_eq!(fault.kind, FaultKind::Egress);
    assert_eq!(get(&client, "http://public.invalid/").await.unwrap(), 200);
    assert_eq!(proxy.lines(), ["GET http://public.invalid/ HTTP/1.1"]);
}

#[tokio::test]
async fn a_name_that_only_the_proxy_resolves_needs_tls() {
    for (scheme, explicit, trust, is_allowed) in [
        ("https", false, Trust::Roots(Vec::new()), true),
        ("https", false, Trust::AnyCertificate, false),
        ("https", true, Trust::AnyCertificate, true),
        ("http", true, Trust::Roots(Vec::new()), false),
    ] {
        let proxy = Server::start(403).await;
        let client = proxy.client_trusting(guarded(explicit), trust);
        client.lookups.insert("hidden.invalid", &[]);
        let fault = get(&client, &format!("{scheme}://hidden.invalid/")).await.unwrap_err();
        assert_eq!(fault.kind != FaultKind::Egress, is_allowed, "{fault:?}");
        assert_eq!(proxy.lines().len(), usize::from(is_allowed));
    }
}
