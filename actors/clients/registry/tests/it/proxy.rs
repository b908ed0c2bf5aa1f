//! Registries behind a proxy. The proxy sees neither credentials nor content.

use crate::fake::{CANARY, Fake, MANIFEST, Reply, options};
use kedge_registry::login::{Addresses, Kind, LoginRequest};
use kedge_registry::{Client, Credential, EgressRule, Endpoint, Options, Proxy};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A proxy that tunnels to the requested target and records all traffic.
struct FakeProxy {
    address: SocketAddr,
    read: Arc<Mutex<Vec<u8>>>,
}

impl FakeProxy {
    /// Starts a proxy that requires `login`, if given.
    async fn start(login: Option<&'static str>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let read = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&read);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(serve(socket, login, Arc::clone(&log)));
            }
        });
        Self { address, read }
    }

    fn named(&self) -> Proxy {
        Proxy::parse(&self.address.to_string()).unwrap()
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.read.lock().unwrap()).into_owned()
    }

    /// Returns the requested `CONNECT` targets.
    fn targets(&self) -> Vec<String> {
        let text = self.text();
        let lines = text.lines().filter_map(|line| line.split_once("CONNECT "));
        lines.filter_map(|(_, rest)| rest.split(' ').next().map(str::to_owned)).collect()
    }
}

async fn serve(mut socket: TcpStream, login: Option<&'static str>, log: Arc<Mutex<Vec<u8>>>) {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let Ok(byte) = socket.read_u8().await else { return };
        head.push(byte);
    }
    log.lock().unwrap().extend_from_slice(&head);
    let head = String::from_utf8(head).unwrap();
    if login.is_some_and(|login| !head.contains(&format!("Basic {login}"))) {
        let refused = b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n";
        let _ = socket.write_all(refused).await;
        return;
    }
    let target = head.split(' ').nth(1).unwrap();
    let Ok(mut far) = TcpStream::connect(target).await else { return };
    if socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.is_err() {
        return;
    }
    let (mut near_in, mut near_out) = socket.split();
    let (mut far_in, mut far_out) = far.split();
    let outwards = async {
        let mut bytes = [0; 4096];
        while let Ok(count @ 1..) = near_in.read(&mut bytes).await {
            log.lock().unwrap().extend_from_slice(&bytes[..count]);
            if far_out.write_all(&bytes[..count]).await.is_err() {
                break;
            }
        }
    };
    let inwards = tokio::io::copy(&mut far_in, &mut near_out);
    tokio::select! {
        () = outwards => {}
        _ = inwards => {}
    }
}

/// Starts a registry with its own certificate behind a proxy.
async fn behind(
    proxy: Proxy,
    handler: impl Fn(&crate::fake::RecordedRequest) -> Reply + Send + Sync + 'static,
) -> (Fake, Endpoint) {
    let (fake, der) = Fake::https(handler).await;
    let endpoint =
        Endpoint { roots: vec![der].into(), proxy: Some(proxy), ..fake.endpoint_as_bob() };
    (fake, endpoint)
}

fn client() -> Client {
    Client::new(Options { retries_max: 0, ..options() }).unwrap()
}

#[tokio::test]
async fn a_proxy_learns_the_host_and_no_login() {
    let proxy = FakeProxy::start(None).await;
    let (fake, endpoint) = behind(proxy.named(), |seen| match seen.authorization() {
        Some(_) => Reply::ok(MANIFEST),
        None => Reply::new(401, &[("WWW-Authenticate", "Basic realm=\"x\"")], ""),
    })
    .await;
    client().resolve(&endpoint, &fake.reference("team/app:1")).await.unwrap();
    assert!(fake.seen().iter().any(|seen| seen.authorization().is_some()));
    assert!(proxy.targets().iter().all(|target| *target == fake.host()), "{:?}", proxy.targets());
    let (text, encoded) = (proxy.text(), "Ym9iOmNhbmFyeS0");
    assert!(!text.contains(CANARY) && !text.contains(encoded) && !text.contains("team/app"));
}

#[tokio::test]
async fn a_proxy_gets_its_own_login_and_the_registry_does_not() {
    // `eve:proxy-secret`
    let proxy = FakeProxy::start(Some("ZXZlOnByb3h5LXNlY3JldA==")).await;
    let (fake, endpoint) = behind(proxy.named(), |_| Reply::ok(MANIFEST)).await;
    let reference = fake.reference("a");
    let error = client().resolve(&endpoint, &reference).await.unwrap_err();
    assert!(error.to_string().contains("the proxy credentials are missing or wrong"), "{error}");
    assert_eq!(fake.seen_all(), 0);
    let own = proxy.named().with_login("eve", "proxy-secret");
    let endpoint = Endpoint { proxy: Some(own), ..endpoint };
    client().resolve(&endpoint, &reference).await.unwrap();
    let seen = fake.seen_with_probes();
    assert!(seen.iter().all(|seen| seen.header("proxy-authorization").is_none()), "{seen:?}");
}

#[tokio::test]
async fn the_address_rules_hold_for_what_a_proxy_connects_to() {
    let proxy = FakeProxy::start(None).await;
    let (fake, endpoint) = behind(proxy.named(), |_| Reply::ok(MANIFEST)).await;
    let port = fake.address.port();
    for host in [fake.host(), format!("localhost:{port}"), format!("2130706433:{port}")] {
        let closed =
            Endpoint { host: host.clone(), egress: EgressRule::PublicOnly, ..endpoint.clone() };
        let error = client().ping(&closed).await.unwrap_err();
        assert_eq!(error.code(), "egress_refused", "{host}: {error}");
    }
    // A redirect does not bypass the rules either.
    let to = format!("https://localhost:{port}/v2/a/manifests/latest");
    let (fake, endpoint) = behind(proxy.named(), move |_| Reply::redirect(&to)).await;
    let error = client().resolve(&endpoint, &fake.reference("a")).await.unwrap_err();
    assert_eq!(error.code(), "egress_refused", "{error}");
    assert!(proxy.targets().iter().all(|target| *target == fake.host()), "{:?}", proxy.targets());
}

#[tokio::test]
async fn without_tls_nothing_goes_through_a_proxy() {
    let proxy = FakeProxy::start(None).await;
    let fake = Fake::http(|_| Reply::ok(MANIFEST)).await;
    let endpoint =
        Endpoint { proxy: Some(proxy.named()), tls_verify: false, ..fake.endpoint_as_bob() };
    client().resolve(&endpoint, &fake.reference("a")).await.unwrap_err();
    assert_eq!(fake.seen_all(), 0);
    assert!(!proxy.text().contains(CANARY));
}

#[tokio::test]
async fn unreachable_proxy_is_reported_and_not_bypassed() {
    let gone = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = gone.local_addr().unwrap().to_string();
    drop(gone);
    let (fake, endpoint) = behind(Proxy::parse(&address).unwrap(), |_| Reply::ok(MANIFEST)).await;
    let error = client().resolve(&endpoint, &fake.reference("a")).await.unwrap_err();
    assert!(error.to_string().contains(&format!("through the proxy {address}")), "{error}");
    assert_eq!(fake.seen_all(), 0);
}

/// A provider's credential service uses the registry's proxy if the service uses TLS.
#[tokio::test]
async fn provider_requests_use_the_same_proxy() {
    let proxy = FakeProxy::start(None).await;
    let (ecr, der) = Fake::https(|_| {
        Reply::ok(
            r#"{"authorizationData":[{"authorizationToken":"QVdTOng=","expiresAt":1767312000}]}"#,
        )
    })
    .await;
    let addresses =
        Addresses { aws_ecr: format!("https://{}/", ecr.host()), ..Addresses::default() };
    let mut options = Options { addresses, extra_roots: vec![der], retries_max: 0, ..options() };
    options.environment.aws_region = "eu-west-1".into();
    let credential =
        Credential::Basic { username: "AKIDEXAMPLE".into(), password: CANARY.to_owned().into() };
    let endpoint =
        Endpoint { credential, proxy: Some(proxy.named()), ..Endpoint::explicit("127.0.0.1:1") };
    let now = kedge_artifact::time::Timestamp(1_767_268_800_000);
    let order = LoginRequest { kind: Kind::AwsEcr, endpoint, now };
    let pass = Client::new(options).unwrap().exchange_credentials(&order).await.unwrap();
    assert_eq!((pass.username.as_str(), proxy.targets()), ("AWS", vec![ecr.host()]));
}
