//! Exchanging the tokens of pipelines. The claims follow the documentation of GitHub and GitLab.

use crate::provider::{Provider, Signer};
use crate::world::{ADMIN, ALICE, Answer, PASSWORD, World};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

const RULE: &str = "/kedge/v1/trust-rules/shop-ci";
const AUDIENCE: &str = "https://kedge.example";

struct Site {
    world: World,
    provider: Provider,
    signer: Signer,
}

fn merged(mut base: Value, changes: &Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

fn github(changes: &Value) -> Value {
    let push = json!({
        "sub": "repo:example/shop:ref:refs/heads/main", "repository": "example/shop",
        "repository_owner": "example", "repository_owner_id": "65", "repository_id": "74",
        "ref": "refs/heads/main", "ref_type": "branch", "event_name": "push", "head_ref": "",
    });
    merged(push, changes)
}

fn gitlab(changes: &Value) -> Value {
    let push = json!({
        "sub": "project_path:example/shop:ref_type:branch:ref:main", "project_path": "example/shop",
        "namespace_path": "example", "namespace_id": "72", "project_id": "20", "ref": "main",
        "ref_path": "refs/heads/main", "pipeline_source": "push", "runner_id": 1,
    });
    merged(push, changes)
}

impl Site {
    async fn start(claims: &Value) -> Self {
        let (provider, signer) = Provider::start().await;
        let site = Self { world: World::start().await, provider, signer };

        site.put(RULE, &json!({"claims": claims})).await.expect(200);
        site
    }

    async fn put(&self, path: &str, changes: &Value) -> Answer {
        let rule = json!({"issuer": self.provider.issuer(), "audience": AUDIENCE,
            "claims": {"repository": ["example/*"]}, "role": "read-only", "account": "team-a"});
        self.world.send("PUT", path, ADMIN, &merged(rule, changes)).await
    }

    fn token(&self, signer: &Signer, claims: &Value) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let usual = json!({"iss": self.provider.issuer(), "aud": AUDIENCE, "iat": now,
            "nbf": now - 5, "exp": now + 300});
        signer.sign(&merged(usual, claims))
    }

    async fn send(&self, token: &str) -> Answer {
        let call = self.world.call("POST", "/kedge/v1/token-exchange");
        call.json(&json!({"token": token})).send().await
    }

    async fn exchange(&self, claims: &Value) -> Answer {
        self.send(&self.token(&self.signer, claims)).await
    }

    async fn status(&self, exchanged: &Answer, method: &str, path: &str) -> u16 {
        let bearer = format!("Bearer {}", exchanged.json()["access_token"].as_str().unwrap());
        self.world.call(method, path).header("authorization", &bearer).send().await.status.as_u16()
    }

    /// Waits for the record, which a node writes in the background.
    async fn recorded(&self, text: &str) -> String {
        let search = async {
            loop {
                let page = self.world.get("/kedge/v1/audit?text=exchange_token", ADMIN).await;
                if page.text.contains(text) {
                    return page.text;
                }
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(std::time::Duration::from_secs(30), search).await.expect(text)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_gives_the_role_of_its_rule_until_it_expires_or_the_rule_changes() {
    let site = Site::start(&json!({"repository": ["example/*"]})).await;

    let first = site.exchange(&github(&json!({}))).await.expect(200);
    assert_eq!(site.status(&first, "GET", "/v2/images").await, 200);
    assert_eq!(site.status(&first, "DELETE", "/v2/registries/x").await, 403);
    site.recorded("repo:example/shop").await;

    site.put(RULE, &json!({"role": "read-write"})).await.expect(200);
    assert_eq!(site.status(&first, "GET", "/v2/images").await, 401);

    let second = site.exchange(&github(&json!({}))).await.expect(200);
    assert_eq!(site.status(&second, "DELETE", "/v2/registries/x").await, 404);

    site.world.ahead.store(16 * 60_000, Ordering::Relaxed);
    assert_eq!(site.status(&second, "GET", "/v2/images").await, 401);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_foreign_token_is_refused_and_only_the_audit_log_has_the_reason() {
    let site = Site::start(&json!({"repository": ["example/*"], "ref": ["refs/heads/main"]})).await;
    site.exchange(&github(&json!({}))).await.expect(200);

    for (changes, reason) in [
        (json!({"repository": "example-evil/shop"}), "repository is example-evil/shop"),
        (json!({"ref": "refs/heads/main2"}), "ref is refs/heads/main2"),
        (json!({"aud": "https://other.example"}), "audience"),
        (json!({"iss": "https://other.example"}), "no rule has the issuer"),
        (json!({"exp": 1_000}), "expired"),
        (json!({"repository_owner_id": "66"}), "ID changed"),
        (json!({"event_name": "pull_request"}), "the event pull_request,"),
        (json!({"event_name": "pull_request_target"}), "the event pull_request_target"),
        (json!({"event_name": "workflow_run"}), "the event workflow_run"),
    ] {
        let token = site.token(&site.signer, &github(&changes));
        let refused = site.send(&token).await.expect(403);

        assert!(!refused.text.contains("shop-ci"), "{}", refused.text);
        assert!(!site.recorded(reason).await.contains(token.rsplit('.').next().unwrap()));
    }

    for forger in [Signer::new("one"), site.signer.with_header("none", Some("one"))] {
        site.send(&site.token(&forger, &github(&json!({})))).await.expect(403);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_request_is_accepted_only_from_the_same_project() {
    let site = Site::start(&json!({"project_path": ["example/*"]})).await;
    let request = "merge_request_event";

    for (changes, status) in [
        (json!({}), 200),
        (json!({"pipeline_source": request, "job_project_id": "20"}), 200),
        (json!({"pipeline_source": request, "job_project_id": "21"}), 403),
        (json!({"pipeline_source": request}), 403),
        (json!({"project_path": "stranger/shop"}), 403),
    ] {
        site.exchange(&gitlab(&changes)).await.expect(status);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_cannot_admit_strangers_or_gain_other_credentials() {
    let site = Site::start(&json!({"repository": ["example/*"]})).await;

    for changes in [
        json!({"claims": {"repository": ["*/shop"]}}),
        json!({"claims": {"repository": ["example*/shop"]}}),
        json!({"claims": {"repository": ["example/shop", "*"]}}),
        json!({"claims": {"ref": ["refs/heads/main"]}}),
        json!({"audience": "*"}),
        json!({"role": "administrator", "account": "admin"}),
    ] {
        site.put("/kedge/v1/trust-rules/other", &changes).await.expect(400);
    }
    site.put("/kedge/v1/trust-rules/alice", &json!({})).await.expect(400);

    let password = json!({"type": "password", "value": PASSWORD});
    let path = "/v2/accounts/team-a/users/shop-ci/credentials";
    site.world.send("POST", path, ALICE, &password).await.expect(400);

    let tomorrow =
        kedge_artifact::time::Timestamp(kedge_cluster::options::system_clock()() + 86_400_000);
    let key = json!({"name": "ci", "username": "shop-ci", "expires_at": tomorrow});
    let refused = site.world.send("POST", "/kedge/v1/api-keys", ALICE, &key).await.expect(400);
    assert!(refused.text.contains("trust rule"), "{}", refused.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_is_refused_while_its_issuer_is_unavailable() {
    let (provider, signer) = Provider::start().await;
    provider.be_broken().await;
    let site = Site { world: World::start().await, provider, signer };

    let refused = site.put(RULE, &json!({})).await.expect(400);
    assert!(refused.text.contains("failed to fetch the keys"), "{}", refused.text);
}
