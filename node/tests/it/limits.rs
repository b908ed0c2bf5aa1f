//! One client can neither stop a node nor lock others out.

use kedge_app::limits::{EVENT_STREAMS_MAX, EVENT_STREAMS_PER_USER_MAX};
use kedge_testkit::node::{PASSWORD, TestNode};
use kedge_web::limits::{PAGES_AT_ONCE, PENDING_SIGN_INS_MAX};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

async fn node_with_child_processes() -> TestNode {
    TestNode::start_with(|config| {
        config.work.isolation.program = Some(env!("CARGO_BIN_EXE_kedge").into());
        config.work.isolation.sbom_memory_mib = 128;
    })
    .await
}

#[tokio::test]
async fn templates_cannot_exhaust_memory_cpu_or_stack() {
    let node = node_with_child_processes().await;
    let preview = async |template: &str| {
        let body = json!({"kind": "webhook", "configuration": {"url": "http://127.0.0.1/unused"}, "body_template": template});
        node.admin.post("/kedge/v1/notifications/preview", &body).await
    };
    let tree = "{% set n = namespace(a='x' * 9999) %}\
                {% for i in range(60) %}{% set n.a = [n.a, n.a] %}{% endfor %}";
    for template in [
        "{{ [[1]]|tojson(indent=1000000000) }}".to_owned(),
        "{{ (['x' * 99999] * 99999)|join }}".to_owned(),
        format!("{tree}{{{{ n.a ~ '' }}}}"),
        format!("{tree}{{{{ n.a|upper }}}}"),
        format!("{tree}{{{{ debug(n) }}}}"),
        "{% set n = namespace() %}{% set n.a = n %}{{ n|string }}".to_owned(),
    ] {
        let answer = preview(&template).await;
        assert_eq!(answer.status, 400, "{template}: {}", answer.text);
        assert!(
            answer.text.contains("body_template needs too much"),
            "{template}: {}",
            answer.text
        );
    }
    assert_eq!(preview("{{ [account]|tojson }} ok").await.json()["text"], r#"["admin"] ok"#);
    assert!(preview("\n{{ titel }}").await.text.contains("body_template, line 2"));
}

#[tokio::test]
async fn sboms_are_parsed_within_their_memory_limit() {
    let node = node_with_child_processes().await;
    node.sync_feeds().await;
    let scan = async |member: &str, text: String| {
        let sbom =
            format!(r#"{{"bomFormat":"CycloneDX","specVersion":"1.6","{member}":"{text}"}}"#);
        node.admin.send_text("/v2/vulnerability-scan", "application/json", sbom).await
    };
    // The parser's error quotes this string, with six bytes for each character.
    let quoted = scan("metadata", "\x7f".repeat(20 << 20)).await;
    let long = scan("serialNumber", "x".repeat((128 << 20) / 3)).await;
    for (answer, cause) in [(quoted, "128 MiB of memory"), (long, "without its file list")] {
        assert!(answer.status == 413 && answer.text.contains(cause), "{}", answer.text);
    }
    assert_eq!(scan("serialNumber", "x".into()).await.status, 200);
    let unknown = node.admin.post("/v2/vulnerability-scan", &json!({})).await;
    assert!(
        unknown.status == 400 && unknown.text.contains("unrecognized SBOM format"),
        "{}",
        unknown.text
    );
}

#[tokio::test]
async fn a_vex_document_cannot_expand_without_bound() {
    let node = node_with_child_processes().await;
    // Every statement gets its own copy of the author.
    let add = async |author_bytes: usize| {
        let statement = json!({"id": "CVE-2030-0001", "analysis": {"state": "not_affected"},
            "affects": [{"ref": "pkg:npm/a@1"}]});
        let document = json!({"bomFormat": "CycloneDX", "vulnerabilities": vec![statement; 4_000],
            "metadata": {"authors": [{"name": "x".repeat(author_bytes)}]}});
        node.admin.post("/kedge/v1/vex?name=a", &document).await
    };
    let refused = add(1 << 20).await;
    assert!(
        refused.status == 400 && refused.text.contains("indexing needs too much memory"),
        "{}",
        refused.text
    );
    assert_eq!(add(10).await.json()["statement_count"], 4_000);
    let unknown = node.admin.post("/kedge/v1/vex?name=a", &json!({})).await;
    assert!(unknown.text.contains("unsupported VEX format"), "{}", unknown.text);
}

#[tokio::test]
async fn a_user_and_an_account_get_a_share_of_the_event_streams() {
    let node = TestNode::start().await;
    node.admin.post("/v2/accounts", &json!({"name": "team"})).await;
    let (client, url) =
        (reqwest::Client::new(), format!("{}/kedge/v1/events/stream", node.admin.base()));
    let open =
        async |user: &str| client.get(&url).basic_auth(user, Some(PASSWORD)).send().await.unwrap();
    let mut streams = Vec::new();
    let full_users = EVENT_STREAMS_MAX / 2 / EVENT_STREAMS_PER_USER_MAX;
    for index in 0..=full_users {
        let user = format!("user{index}");
        let body = json!({"username": user, "password": PASSWORD});
        node.admin.post("/v2/accounts/team/users", &body).await;
        let grant = json!({"username": user, "for_account": "team"});
        node.admin.post("/v2/rbac-manager/roles/read-only/members", &grant).await;
        let (allowed, limit) = match index < full_users {
            true => (EVENT_STREAMS_PER_USER_MAX, "has reached the limit of"),
            false => (0, "its full share on this node"),
        };
        for _ in 0..allowed {
            streams.push(open(&user).await.error_for_status().unwrap());
        }
        let refused = open(&user).await;
        assert_eq!(refused.status(), 429);
        assert!(refused.json::<Value>().await.unwrap().to_string().contains(limit));
    }
    assert_eq!(open("admin").await.status(), 200);
}

#[tokio::test]
async fn unfinished_sign_ins_do_not_block_the_console() {
    let node = TestNode::start().await;
    let mut unfinished = Vec::new();
    for index in 0..PAGES_AT_ONCE + PENDING_SIGN_INS_MAX {
        let path = ["/console/sign-in", "/console/sign-in/corp/callback"][index % 2];
        let address = node.admin.base().trim_start_matches("http://");
        let mut stream = TcpStream::connect(address).await.unwrap();
        let head = format!(
            "POST {path} HTTP/1.1\r\nhost: node\r\nexpect: 100-continue\r\ncontent-length: 99\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        // The node sends "100 Continue" when it starts to read the body.
        let mut status = [0; 12];
        stream.read_exact(&mut status).await.unwrap();
        assert_eq!(&status, b"HTTP/1.1 100", "request {index}");
        unfinished.push(stream);
    }
    assert_eq!(node.admin.get("/console/").await.status, 200);
    let form = [("username", "admin"), ("password", PASSWORD)];
    let answer = node.admin.anonymous().submit("/console/sign-in", &form).await;
    assert!(answer.headers.contains_key("set-cookie"), "{}", answer.status);
}
