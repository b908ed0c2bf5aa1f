//! Bulk decisions, saved views, teams and triage settings.

use crate::node::home;
use crate::run::Run;
use crate::stub::Stub;
use serde_json::{Value, json};

const CREATE: &str = "POST /kedge/v1/decisions";
const PREVIEW: &str = "POST /kedge/v1/decisions/preview";
const PUT_RULES: &str = "PUT /kedge/v1/team-rules";
const END: &str = "2999-01-31T00:00:00Z";

fn node(responses: &[(&'static str, Value)]) -> Stub {
    Stub::new(responses.iter().map(|(line, body)| (*line, 200, body.to_string())).collect())
}

fn run(stub: &Stub, line: &str) -> Run {
    home(stub).run(&line.split(' ').collect::<Vec<_>>())
}

fn ok(stub: &Stub, line: &str) -> Run {
    home(stub).ok(&line.split(' ').collect::<Vec<_>>())
}

/// Returns the body of the last request with exactly this method and target.
fn sent(stub: &Stub, line: &str) -> Option<Value> {
    let request = stub.requests().into_iter().rfind(|request| request.line == line)?;
    Some(serde_json::from_str(&request.body).unwrap_or_default())
}

fn summary(findings: u64, assets: u64) -> Value {
    json!({"finding_count": findings, "vulnerability_count": 1, "asset_count": assets,
        "vulnerabilities": ["CVE-2030-1000"], "assets": ["q.io/app:1"], "teams": ["web"]})
}

fn preview(findings: u64) -> Value {
    json!({"selected": summary(findings, 1), "covered": summary(3 * findings, 3),
        "needs_approval": false, "warnings": ["Not included: 1 asset"], "token": "v1,t"})
}

fn decision(status: &str, is_requested: bool) -> Value {
    let request = is_requested.then(|| json!({"by": "ann", "reason": "requested"}));
    json!({"id": 7, "action": "accept", "scope": "repository", "status": status, "reason": "old",
        "expires_at": END, "covered": summary(6, 3), "request": request, "created_by": "ann",
        "created_at": END, "revision": 4,
        "history": [{"event": "created", "at": END, "by": "ann", "text": "first"}]})
}

#[test]
fn a_decision_is_previewed_confirmed_and_sent_with_the_token() {
    let stub = node(&[(PREVIEW, preview(2)), (CREATE, decision("active", false))]);
    let line = "finding accept cve-2030-1000 --team web --reason unused --expires 2999-01-31";
    let dry = ok(&stub, &format!("{line} --dry-run"));
    assert!(dry.stdout.contains("2 findings in 1 asset"), "{dry:?}");
    assert!(dry.stdout.contains("6 findings in 3 assets"), "{dry:?}");
    assert_eq!(dry.stderr, "warning: Not included: 1 asset\n");
    let unconfirmed = run(&stub, line);
    assert_eq!(unconfirmed.code, 64);
    assert!(unconfirmed.stderr.contains("accept 6 findings in 3 assets?"), "{unconfirmed:?}");
    assert_eq!(sent(&stub, CREATE), None);

    assert!(ok(&stub, &format!("{line} --yes")).stderr.contains("decision 7 is active until"));
    let expected = json!({"selection": {"filter": "team=web&vulnerability=CVE-2030-1000"},
        "action": "accept", "scope": "repository", "reason": "unused", "expires_at": END,
        "preview": "v1,t"});
    assert_eq!(sent(&stub, CREATE), Some(expected));
}

#[test]
fn an_acceptance_without_an_expiry_names_the_flag() {
    let mut endless = decision("active", false);
    endless["expires_at"] = Value::Null;
    let stub = node(&[(PREVIEW, preview(2)), (CREATE, endless)]);
    let line = "finding accept --all --reason x";
    let before = run(&stub, line).stderr;
    assert!(before.contains("never expires; to set an expiry, pass --expires"), "{before}");
    let after = ok(&stub, &format!("{line} -y")).stderr;
    assert!(after.contains("'kedgectl decision edit 7 --expires 30d'"), "{after}");
    assert!(!run(&stub, &format!("{line} --expires 30d")).stderr.contains("never"));
    assert!(ok(&stub, "finding accept --help").stdout.contains("without --expires"));
}

#[test]
fn each_action_sends_only_its_own_field() {
    let stub = node(&[(PREVIEW, preview(2)), (CREATE, decision("active", false))]);
    for (command, field, value) in [
        ("not-affected --reason x --justification", "justification", "component_not_present"),
        ("assign --to", "assignee", "ann"),
        ("ticket --endpoint", "endpoint", "jira"),
    ] {
        ok(&stub, &format!("finding {command} {value} --all --expires never -y"));
        let body = sent(&stub, CREATE).unwrap();
        let fields = ["justification", "assignee", "endpoint", "expires_at"];
        let present: Vec<_> = fields.into_iter().filter(|name| body.get(name).is_some()).collect();
        assert_eq!((present, &body[field]), (vec![field], &json!(value)));
    }
}

#[test]
fn a_missing_blank_or_empty_selection_changes_nothing() {
    let stub = node(&[(PREVIEW, preview(0)), (CREATE, decision("active", false))]);
    for filter in [
        "--scope=asset",
        "--state=all --assets=all",
        "--team=",
        "--running --repository=",
        "--running --text=",
        "--vulnerability=,",
        "--all --expires=2001-01-01",
    ] {
        assert_eq!(
            run(&stub, &format!("finding accept --reason x -y {filter}")).code,
            64,
            "{filter}"
        );
    }
    assert_eq!(run(&stub, "finding notify -y").code, 64);
    assert!(stub.requests().is_empty());
    let empty = run(&stub, "finding accept --reason x -y --all");
    assert!(empty.code == 1 && empty.stderr.contains("selection_empty"), "{empty:?}");
    assert_eq!(sent(&stub, CREATE), None);
}

#[test]
fn a_pending_decision_is_reported_even_with_quiet() {
    let stub = node(&[(PREVIEW, preview(2)), (CREATE, decision("pending", true))]);
    let run = ok(&stub, "finding accept --all --reason x -y --quiet -o name");
    assert_eq!(run.stdout, "7\n");
    assert!(run.stderr.contains("decision 7 awaits approval and has no effect yet"), "{run:?}");
}

#[test]
fn an_edit_keeps_the_other_terms_and_a_review_sends_the_revision() {
    let (get, put) = ("GET /kedge/v1/decisions/7", "PUT /kedge/v1/decisions/7");
    let stub = node(&[(get, decision("active", false)), (put, decision("active", true))]);
    assert!(ok(&stub, "decision get 7").stdout.contains("by ann: first"));
    assert!(
        ok(&stub, "decision edit 7 --reason new").stderr.contains("the change awaits approval")
    );
    assert_eq!(sent(&stub, put), Some(json!({"revision": 4, "reason": "new", "expires_at": END})));
    ok(&stub, "decision edit 7 --expires never");
    assert_eq!(sent(&stub, put), Some(json!({"revision": 4, "reason": "old"})));
    assert_eq!(run(&stub, "decision edit 7").code, 64);
    assert!(run(&stub, "decision approve 7 -y").stderr.contains("has no pending request"));

    let review = "POST /kedge/v1/decisions/7/review";
    let stub = node(&[(get, decision("pending", true)), (review, decision("active", false))]);
    ok(&stub, "decision approve 7 -y");
    assert_eq!(sent(&stub, review), Some(json!({"revision": 4, "approve": true, "comment": ""})));
    ok(&stub, "decision reject 7 -y --revision 3 --comment no");
    assert_eq!(
        sent(&stub, review),
        Some(json!({"revision": 3, "approve": false, "comment": "no"}))
    );
}

#[test]
fn decisions_are_read_page_by_page() {
    let page = json!({"decisions": [decision("active", true)], "total": 3});
    let stub = node(&[("GET /kedge/v1/decisions?", page)]);
    let run = ok(&stub, "decision list --status pending --limit 2");
    assert_eq!(run.stdout.matches("active, change pending").count(), 2, "{run:?}");
    assert!(run.stderr.contains("showing 2 of 3 decisions"), "{run:?}");
    assert!(stub.requests().pop().unwrap().line.contains("offset=1"));
}

#[test]
fn a_message_is_sent_only_after_confirmation_and_only_with_a_recipient() {
    let notify = "POST /kedge/v1/findings/notify";
    let result = |endpoints: &[&str]| {
        let team =
            json!({"name": "web", "finding_count": 2, "asset_count": 1, "endpoints": endpoints});
        json!({"teams": [team], "warnings": ["Not notified: assets without a team (1)."]})
    };
    let stub = node(&[(notify, result(&["chat"]))]);
    assert!(run(&stub, "finding notify --overdue").stderr.contains("notify web (2 findings)?"));
    assert_eq!(sent(&stub, notify).unwrap()["dry_run"], true);
    let done = ok(&stub, "finding notify --overdue -y");
    assert_eq!(done.stderr.matches("Not notified").count(), 1, "{done:?}");
    assert_eq!(sent(&stub, notify).unwrap()["dry_run"], false);
    assert_eq!(run(&node(&[(notify, result(&[]))]), "finding notify --overdue -y").code, 1);
}

#[test]
fn omitted_settings_are_kept() {
    let settings = json!({"target_days": {"exploited": 7, "high": 30}, "require_approval": true});
    let view = json!({"name": "urgent", "filter": "", "endpoints": ["e1"], "updated_by": "ann",
        "updated_at": END});
    let team = json!({"name": "web", "description": "Shop", "endpoints": ["e1"],
        "min_severity": "low", "asset_count": 1});
    let put_settings = "PUT /kedge/v1/triage-settings";
    let (put_view, put_team) = ("PUT /kedge/v1/views/urgent", "PUT /kedge/v1/teams/web");
    let stub = node(&[
        ("GET /kedge/v1/triage-settings", settings.clone()),
        (put_settings, settings),
        ("GET /kedge/v1/views", json!({"views": [&view]})),
        (put_view, view),
        ("GET /kedge/v1/teams", json!({"teams": [team], "unassigned_count": 0, "warnings": []})),
        (put_team, json!({})),
    ]);
    assert!(ok(&stub, "finding settings").stdout.contains("7 days"));
    assert_eq!(sent(&stub, put_settings), None);
    ok(&stub, "finding settings --high-days none --low-days 180");
    let expected = json!({"target_days": {"exploited": 7, "low": 180}, "require_approval": true});
    assert_eq!(sent(&stub, put_settings), Some(expected));

    ok(&stub, "view save urgent --exploited --group asset");
    let expected = json!({"filter": "exploited=true&group=asset", "endpoints": ["e1"]});
    assert_eq!(sent(&stub, put_view), Some(expected));
    ok(&stub, "view save urgent --no-notify");
    assert_eq!(sent(&stub, put_view).unwrap()["endpoints"], json!([]));

    ok(&stub, "team set web --notify chat");
    let expected = json!({"description": "Shop", "endpoints": ["chat"], "min_severity": "low"});
    assert_eq!(sent(&stub, put_team), Some(expected));
    assert!(ok(&stub, "team list").stdout.contains("e1"));
}

#[test]
fn team_rules_are_previewed_and_changed_with_their_revision() {
    let rules = json!({"rules": [{"label": "team"}], "revision": 3});
    let preview = json!({"teams": [], "unassigned_count": 1, "rule_counts": [1], "move_count": 1,
        "moves": [{"asset": "q.io/app:1", "from": "none", "to": "web"}], "warnings": []});
    let stub = node(&[
        ("GET /kedge/v1/team-rules", rules.clone()),
        ("POST /kedge/v1/team-rules/preview", preview),
        (PUT_RULES, rules),
    ]);
    let add = "team rule add --team web --repository app";
    assert!(ok(&stub, &format!("{add} --dry-run")).stdout.contains("q.io/app:1"));
    assert_eq!(run(&stub, &format!("{add} --position 3")).code, 64);
    assert_eq!(run(&stub, "team rule add --team web").code, 64);
    assert_eq!(run(&stub, "team rule delete 2 -y").code, 3);
    assert_eq!(run(&stub, "team rule delete 1").code, 64);
    let apply =
        |file: &str| home(&stub).run_with(&["team", "rule", "apply", "-", "-y"], file.as_bytes());
    let exported = ok(&stub, "team rule list -o json").stdout;
    assert!(apply(&exported).stderr.contains("unchanged"));
    assert_eq!(apply(r#"{"rules": [{"tema": "web"}]}"#).code, 1);
    assert_eq!(sent(&stub, PUT_RULES), None);

    ok(&stub, &format!("{add} --position 1"));
    let expected = json!([{"team": "web", "repository": "app"}, {"label": "team"}]);
    assert_eq!(sent(&stub, PUT_RULES), Some(json!({"rules": expected, "revision": 3})));
    for (file, revision) in [(r#"{"rules": []}"#, 3), (r#"{"rules": [], "revision": 2}"#, 2)] {
        assert_eq!(apply(file).code, 0);
        assert_eq!(sent(&stub, PUT_RULES), Some(json!({"rules": [], "revision": revision})));
    }
}

#[test]
fn a_team_role_goes_to_a_user_or_a_group() {
    let grant = "POST /kedge/v1/teams/web/members";
    let member = json!({"team": "web", "group": "devs", "role": "read-only", "granted_at": END,
        "granted_by": "admin"});
    let stub = node(&[(grant, member), ("DELETE /kedge/v1/teams/web/members", json!({}))]);
    assert!(ok(&stub, "team grant web devs read-only --group").stdout.contains("devs"));
    assert_eq!(sent(&stub, grant), Some(json!({"group": "devs", "role": "read-only"})));
    ok(&stub, "team revoke web ann read-only");
    let line = stub.requests().pop().unwrap().line;
    assert!(line.contains("username=ann") && !line.contains("group"), "{line}");
}

#[test]
fn an_approver_sees_the_exploited_and_running_findings() {
    let mut pending = decision("pending", true);
    pending["request"]["preview"] = json!({"selected": summary(6, 3), "covered": summary(6, 3),
        "needs_approval": true, "token": "v1,t", "exploited_count": 2,
        "exploited_vulnerabilities": ["CVE-2030-1000"], "running_finding_count": 4, "warnings": []});
    let waiver = json!({"id": "decision:7", "kind": "decision", "status": "pending", "subject": "",
        "effect": "", "scope": "", "author": "ann", "reason": "", "created_at": END, "renewable": true,
        "request": {"revision": "4", "by": "ann", "description": "", "has_document": false}});
    let stub = node(&[("GET /kedge/v1/decisions/7", pending), ("GET /kedge/v1/waivers/", waiver)]);

    for line in ["decision approve 7", "waiver approve decision:7"] {
        let unconfirmed = run(&stub, line);
        assert!(unconfirmed.stderr.contains("2: CVE-2030-1000"), "{unconfirmed:?}");
        assert!(unconfirmed.stderr.contains("4 findings"), "{unconfirmed:?}");
    }
}
