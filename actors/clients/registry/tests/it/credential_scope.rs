//! Credentials go only to their configured destinations, regardless of the responses of registries,
//! token servers and storage.

use crate::fake::{CANARY, Fake, MANIFEST, RecordedRequest, Reply, descriptor, open_options};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_registry::{Client, Credential, Endpoint, Mirror, Options};
use proptest::prelude::*;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// The registry, another port on its host, and two other hosts.
const SERVERS: usize = 4;

/// A server's response, which may refer to another server by index.
#[derive(Debug, Clone, Copy)]
enum Move {
    Basic,
    Bearer(usize, usize),
    Redirect(usize, usize),
    Token,
    Manifest,
}

/// The paths that servers direct the client to.
const PATHS: [&str; 6] = [
    "/token",
    "/v2/",
    "/v2/team/app/manifests/1",
    "/v2/team-b/app/manifests/1",
    "/v2/other/app/manifests/1",
    "/v2/team/../other/token",
];

fn moves() -> impl Strategy<Value = Vec<Move>> {
    let place = || (0..SERVERS, 0..PATHS.len());
    let one = prop_oneof![
        Just(Move::Basic),
        place().prop_map(|(server, path)| Move::Bearer(server, path)),
        place().prop_map(|(server, path)| Move::Redirect(server, path)),
        Just(Move::Token),
        Just(Move::Manifest),
    ];
    proptest::collection::vec(one, 1..12)
}

/// The owner of the credentials: the registry or its mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    Registry,
    Mirror,
}

/// The mirror's password.
const MIRROR_CANARY: &str = "canary-of-the-mirror";

impl Owner {
    const ALL: [Self; 2] = [Self::Registry, Self::Mirror];

    const fn login(self) -> (&'static str, &'static str) {
        match self {
            Self::Registry => ("bob", CANARY),
            Self::Mirror => ("eve", MIRROR_CANARY),
        }
    }

    /// Returns the token that token servers issue for these credentials.
    const fn token(self) -> &'static str {
        match self {
            Self::Registry => "token-of-bob",
            Self::Mirror => "token-of-eve",
        }
    }

    fn credential(self) -> Credential {
        let (username, password) = self.login();
        Credential::Basic { username: username.into(), password: password.to_owned().into() }
    }

    /// Returns true if a request contains the credentials or a token derived from them.
    fn is_in(self, seen: &RecordedRequest) -> bool {
        let (username, password) = self.login();
        let basic = STANDARD.encode(format!("{username}:{password}"));
        let secrets = [basic.as_str(), password, self.token()];
        let texts = [&seen.path, &seen.head, &seen.body];
        secrets.iter().any(|secret| texts.iter().any(|text| text.contains(secret)))
    }
}

/// Plays the responses in order, regardless of which server receives the request.
fn play(
    hosts: Arc<Mutex<Vec<String>>>,
    moves: Arc<Vec<Move>>,
    turn: Arc<AtomicUsize>,
) -> impl Fn(&RecordedRequest) -> Reply {
    move |seen| {
        let hosts = hosts.lock().unwrap();
        let url = |server: usize, path: usize| format!("http://{}{}", hosts[server], PATHS[path]);
        match moves[turn.fetch_add(1, Ordering::SeqCst) % moves.len()] {
            Move::Basic => Reply::new(401, &[("WWW-Authenticate", "Basic realm=\"x\"")], ""),
            Move::Bearer(server, path) => {
                let challenge = format!("Bearer realm=\"{}\",service=\"s\"", url(server, path));
                Reply::new(401, &[("WWW-Authenticate", &challenge)], "")
            }
            Move::Redirect(server, path) => Reply::redirect(&url(server, path)),
            Move::Token => {
                let owner = Owner::ALL.into_iter().find(|owner| owner.is_in(seen));
                let token = owner.map_or("token-of-nobody", Owner::token);
                Reply::ok(format!(r#"{{"token":"{token}","expires_in":300}}"#))
            }
            Move::Manifest => Reply::ok(MANIFEST),
        }
    }
}

/// Returns true if the credentials are configured for this destination. Independent of the client's
/// logic.
fn is_named(server: usize, path: &str, repositories: &str, token_server: Option<usize>) -> bool {
    let path = path.split('?').next().unwrap();
    let is_repository = path.starts_with("/v2/") && path != "/v2/";
    let is_own = match repositories {
        "" => true,
        _ => path.starts_with("/v2/team/") && !path.contains(".."),
    };
    (server == 0 && (!is_repository || is_own)) || Some(server) == token_server
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn credentials_go_only_to_configured_destinations(
        moves in moves(),
        repositories in prop_oneof![Just(""), Just("team"), Just("team/*")],
        token_server in proptest::option::of(1..SERVERS),
        mirror in proptest::option::of(1..SERVERS),
        is_identity in any::<bool>(),
        operation in 0..5_usize,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let seen = runtime.block_on(async {
            let hosts = Arc::new(Mutex::new(Vec::new()));
            let (moves, turn) = (Arc::new(moves), Arc::new(AtomicUsize::new(0)));
            let mut servers = Vec::new();
            for ip in ["127.0.0.1", "127.0.0.1", "127.0.0.2", "127.0.0.3"] {
                let handler = play(hosts.clone(), moves.clone(), turn.clone());
                let server = Fake::http_at(ip, handler).await;
                hosts.lock().unwrap().push(server.host());
                servers.push(server);
            }
            let credential = if is_identity {
                Credential::Identity { token: CANARY.to_owned().into() }
            } else {
                Owner::Registry.credential()
            };
            let mirrors = mirror.map(|server| Mirror {
                endpoint: Endpoint {
                    credential: Owner::Mirror.credential(),
                    ..servers[server].endpoint()
                },
                prefix: "hub".into(),
            });
            let endpoint = Endpoint {
                credential,
                repositories: repositories.to_owned(),
                mirrors: mirrors.into_iter().collect(),
                token_hosts: token_server.map(|server| servers[server].host()).into_iter().collect(),
                ..servers[0].endpoint()
            };
            let client = Client::new(Options { retries_max: 1, ..open_options() }).unwrap();
            let reference = servers[0].reference("team/app:1");
            for _ in 0..2 {
                // The result is irrelevant to this test.
                match operation {
                    0 => drop(client.ping(&endpoint).await),
                    1 => drop(client.resolve(&endpoint, &reference).await),
                    2 => drop(client.digest(&endpoint, &reference).await),
                    3 => drop(client.tags(&endpoint, "team/app").await),
                    _ => drop(client.blob_bytes(&endpoint, "team/app", &descriptor(b"x"), 9).await),
                }
            }
            servers.iter().map(Fake::seen_with_probes).collect::<Vec<_>>()
        });
        for (server, requests) in seen.iter().enumerate() {
            for seen in requests {
                let is_fine = is_named(server, &seen.path, repositories, token_server);
                prop_assert!(is_fine || !Owner::Registry.is_in(seen), "server {server}: {seen:?}");
                let is_fine = Some(server) == mirror;
                prop_assert!(is_fine || !Owner::Mirror.is_in(seen), "server {server}: {seen:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_login_for_one_team_is_not_used_for_another() {
    let fake = Fake::http(|_| Reply::ok(MANIFEST)).await;
    let endpoint = Endpoint { repositories: "team/*".into(), ..fake.endpoint_as_bob() };
    let client = Client::new(open_options()).unwrap();
    client.resolve(&endpoint, &fake.reference("team/app")).await.unwrap();
    let error = client.resolve(&endpoint, &fake.reference("other/app")).await.unwrap_err();
    assert_eq!(error.code(), "registry_auth_failed");
    assert!(error.to_string().contains("team/*"), "{error}");
    assert_eq!(fake.seen().len(), 1);
}
