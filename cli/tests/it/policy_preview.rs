//! `kedgectl policy preview`, against a stub node.

use crate::node::home;
use crate::stub::Stub;
use serde_json::json;

#[test]
fn sources_are_listed_or_reported_as_not_previewed() {
    let mut preview = json!({"policy_id": "p", "compared_with": "q", "warnings": [], "rules": [],
        "changes": [], "total": 0, "newly": {"stop": 0, "warn": 0, "go": 0, "unchanged": 1},
        "looked_at": {"images": 1, "looked_at": 1, "incomplete": 0, "older_data": 0,
            "not_looked_at": []}});
    let run = |body: String| {
        let stub = Stub::new(vec![("POST /kedge/v1/policies/preview", 200, body)]);
        home(&stub).ok(&["policy", "preview", "--id", "p"])
    };
    let older = run(preview.to_string());
    assert!(older.stderr.contains("sources and SBOMs were not previewed"), "{}", older.stderr);

    preview["sources"] = json!({"count": 2, "looked_at": 1, "total": 1, "warnings": ["timeout"],
        "newly": {"stop": 1, "warn": 0, "go": 0, "unchanged": 0},
        "changes": [{"source_id": "a", "name": "firmware@1", "before": "go", "after": "stop",
            "causes": []}]});
    let output = run(preview.to_string());
    assert!(output.stdout.contains("firmware@1"), "{}", output.stdout);
    for text in ["1 of 2 sources and SBOMs evaluated: 1 newly stop", "timeout"] {
        assert!(output.stderr.contains(text), "{}", output.stderr);
    }
}
