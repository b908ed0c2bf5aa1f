//! `kedgectl repo add` with a pattern, against a stub node.

use crate::run::Home;
use crate::stub::Stub;
use serde_json::{Value, json};

#[test]
fn a_pattern_skips_existing_watches_and_continues_after_a_failure() {
    let entries = [("a", false), ("b", true), ("c", false)]
        .map(|(name, has_watch)| json!({"repository": name, "has_watch": has_watch}));
    let stub = Stub::new(vec![
        ("GET /kedge/v1/repositories/catalog", 200, json!({"repositories": entries}).to_string()),
        ("", 400, json!({"title": "Bad Request", "detail": "no tags", "status": 400}).to_string()),
    ]);
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_API_KEY", "kedge_canary");
    let run = home.run(&["repo", "add", "shop/*"]);
    assert!(run.code != 0 && run.stderr.contains("skipped a: "), "{}", run.stderr);
    let requests = stub.requests();
    let bodies = requests.iter().filter_map(|it| serde_json::from_str::<Value>(&it.body).ok());
    let watched: Vec<Value> = bodies.map(|body| body["repository"].clone()).collect();
    assert_eq!(watched, ["a", "c"]);
}
