//! `finding list`, and the sources and SBOMs that `vuln images` reports.

use crate::node::{DIGEST, home, image};
use crate::stub::Stub;
use serde_json::{Value, json};

const FINDINGS: &str = "GET /kedge/v1/findings";

fn counts() -> Value {
    json!({"critical": 2, "high": 0, "medium": 0, "low": 0, "negligible": 0, "unknown": 0,
        "fixable": 2, "known_exploited": 2})
}

fn states(open: u64, accepted: u64) -> Value {
    json!({"open": open, "accepted": accepted, "not_affected": 0, "suppressed": 0})
}

fn row(id: &str, asset: &str) -> Value {
    json!({
        "vulnerability": {"id": id, "advisory": id, "aliases": [], "title": "", "epss": 0.94,
            "severity": "critical", "exploited": true, "malicious": false},
        "package": {"name": "log4j-core", "version": "2.14.1", "type": "java",
            "fixed_in": "2.15.0", "path": ""},
        "asset": {"id": DIGEST, "kind": "image", "name": asset, "current": true, "containers": 3,
            "verdict": "stop", "team": "web"},
        "key": "web", "origin": "base", "teams": ["web", "none"], "assignee": "ann",
        "first_seen": "2030-01-01T08:00:00Z", "first_seen_estimated": true,
        "due_at": "2030-01-08T08:00:00Z", "overdue_count": 1,
        "state": "open", "reason": "", "finding_count": 2, "findings": counts(),
        "states": states(2, 4), "vulnerability_count": 1, "package_count": 1, "asset_count": 2,
        "running_asset_count": 1
    })
}

fn page(rows: &[Value]) -> Value {
    let count = rows.len() as u64;
    json!({
        "rows": rows, "row_count": count, "next_offset": null, "finding_count": 2 * count,
        "findings": counts(), "states": states(2 * count, 4 * count), "vulnerability_known": null,
        "coverage": {"assets": 5, "checked": 5, "incomplete": 0, "pending": 0, "not_analyzed": 0,
            "failed": 0},
        "warnings": [], "generation": "g1"
    })
}

fn node(page: &Value) -> Stub {
    Stub::new(vec![
        (FINDINGS, 200, page.to_string()),
        ("GET /v2/images?", 200, json!({"items": [image("analyzed")]}).to_string()),
    ])
}

/// Returns the sorted query parameters of the last request.
fn parameters(stub: &Stub) -> String {
    let line = stub.requests().pop().unwrap().line;
    let mut pairs: Vec<&str> = line.split_once('?').unwrap().1.split('&').collect();
    pairs.sort_unstable();
    pairs.join(" ")
}

#[test]
fn each_grouping_has_a_table_and_hidden_findings_are_counted() {
    let stub = node(&page(&[row("CVE-2030-1000", "q.io/app:1")]));
    let home = home(&stub);
    for (group, expected) in [
        (
            "vulnerability",
            "CVE-2030-1000 Critical KEV log4j-core 2.14.1 2.15.0 2 1 2 open, 4 accepted",
        ),
        ("upgrade", "log4j-core 2.14.1 2.15.0 java 2 1 2 2 0 2 2"),
        ("asset", "q.io/app:1 image 3 stop 2 2 0 2 2 open, 4 accepted"),
        ("finding", "CVE-2030-1000 Critical KEV log4j-core 2.14.1 2.15.0 q.io/app:1 3 open"),
    ] {
        let run = home.ok(&["finding", "list", "--group", group]);
        let cells: Vec<&str> = run.stdout.lines().nth(1).unwrap().split_whitespace().collect();
        let assignee = if group == "finding" { " ann" } else { "" };
        let triage = format!("web +1 2030-01-08 (1 overdue) 2030-01-01 (est.){assignee}");
        assert_eq!(cells.join(" "), format!("{expected} {triage}"));
        assert_eq!(run.stderr, "2 open findings. 4 are hidden: 4 accepted (use --state all)\n");
    }
    assert!(!home.ok(&["finding", "list", "--state", "all"]).stderr.contains("hidden"));
    let document = home.ok(&["finding", "list", "-o", "json"]).json();
    assert_eq!(document["kind"], "FindingList");
    assert_eq!(document["coverage"]["checked"], 5);
}

#[test]
fn an_older_sbom_shows_its_last_verdict_or_that_it_has_none() {
    let older = |name: &str, last: Option<&str>| {
        let mut row = row("CVE-2030-1000", name);
        row["asset"] = json!({"id": name, "kind": "sbom", "name": name, "current": false,
            "containers": 0, "team": "web", "last_verdict": last});
        row
    };
    let stub = node(&page(&[older("fw@2", Some("stop")), older("fw@1", None)]));
    let run = home(&stub).ok(&["finding", "list", "--assets", "all", "--group", "asset"]);
    let lines: Vec<&str> = run.stdout.lines().collect();
    assert!(lines[1].contains("stop (last)") && lines[2].contains("not evaluated"), "{run:?}");
}

#[test]
fn arguments_become_query_parameters() {
    let stub = node(&page(&[]));
    let home = home(&stub);
    let uuid = "0b9f3c1e-7a52-4d1b-9c3e-5f6a7b8c9d0e";
    for (arguments, expected) in [
        ("log4j", "text=log4j"),
        ("cve-2030-1000", "vulnerability=CVE-2030-1000"),
        ("--text CVE-2030-1000", "text=CVE-2030-1000"),
        ("--running log4j", "running=true text=log4j"),
        ("--exploited=false", "exploited=false"),
        ("--severity High,critical", "severity=high%2Ccritical"),
        ("--state open,all", "state=all"),
        ("--state fixed", "state=fixed"),
        ("cve-2030-1000 DSA-1", "vulnerability=CVE-2030-1000%2CDSA-1"),
        ("--team web,none --overdue", "overdue=true team=web%2Cnone"),
        ("--origin base --sort first_seen", "origin=base sort=first_seen"),
        ("--max-age-days 9 --min-age-days 2", "max_age_days=9 min_age_days=2"),
        ("--assignee none --decision 7", "assignee=none decision=7"),
        ("--application shop", "application=shop"),
        ("--label tier", "label=tier"),
        ("--asset q.io/app:1", &format!("asset={}", DIGEST.replace(':', "%3A"))),
        (&format!("--asset {uuid}"), &format!("asset={uuid}")),
    ] {
        let words: Vec<&str> =
            ["finding", "list"].into_iter().chain(arguments.split(' ')).collect();
        home.ok(&words);
        let sent = parameters(&stub).replace("group=vulnerability", "").replace("limit=500", "");
        assert_eq!(sent.trim(), expected);
    }
    for bad in ["--min-epss=NaN", "--min-epss=94", "--state=gone", "--team=", "--limit=0"] {
        assert_eq!(home.run(&["finding", "list", bad]).code, 64, "{bad}");
    }
}

#[test]
fn a_saved_view_determines_the_columns_and_the_totals() {
    let view = json!({"name": "all", "filter": "group=team&state=all", "endpoints": [],
        "updated_by": "ann", "updated_at": "2030-01-01T08:00:00Z"});
    let stub = Stub::new(vec![
        ("GET /kedge/v1/views", 200, json!({"views": [view]}).to_string()),
        (FINDINGS, 200, page(&[row("CVE-1", "a")]).to_string()),
    ]);
    let run = home(&stub).ok(&["finding", "list", "--view", "all"]);
    let cells: Vec<&str> = run.stdout.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(cells.join(" "), "web 2 1 2 2 0 2 1 2030-01-08 2030-01-01 (est.)");
    assert!(!run.stderr.contains("hidden") && parameters(&stub).contains("view=all"), "{run:?}");
}

#[test]
fn pages_are_read_up_to_the_limit() {
    let (mut first, mut second) = (page(&[row("CVE-1", "a")]), page(&[row("CVE-2", "a")]));
    (first["next_offset"], first["row_count"]) = (1.into(), 3.into());
    (second["next_offset"], second["row_count"]) = (2.into(), 4.into());
    let stub = Stub::new(vec![
        ("GET /kedge/v1/findings?group=vulnerability&limit=1&offset=1", 200, second.to_string()),
        (FINDINGS, 200, first.to_string()),
    ]);
    let run = home(&stub).ok(&["finding", "list", "--limit", "2", "-o", "name"]);
    assert_eq!(run.stdout, "CVE-1\nCVE-2\n");
    assert!(run.stderr.contains("showing 2 of 3 rows"), "{run:?}");
    assert!(run.stderr.contains("the findings changed while they were listed"), "{run:?}");
}

#[test]
fn an_unknown_id_or_an_incomplete_result_is_not_reported_as_clean() {
    let mut unknown = page(&[]);
    unknown["vulnerability_known"] = false.into();
    let run = home(&node(&unknown)).ok(&["finding", "list", "CVE-2030-1000"]);
    assert!(run.stderr.contains("no feed has a record of CVE-2030-1000"), "{run:?}");
    assert!(!run.stderr.contains("0 open findings"), "{run:?}");

    let mut partial = page(&[]);
    (partial["coverage"]["checked"], partial["coverage"]["pending"]) = (3.into(), 2.into());
    let run = home(&node(&partial)).ok(&["finding", "list", "--quiet"]);
    assert!(run.stderr.contains("3 of 5 assets checked, 2 still being matched"), "{run:?}");
    partial["warnings"] = json!(["Not included yet: 2 assets"]);
    let run = home(&node(&partial)).ok(&["finding", "list", "--quiet"]);
    assert_eq!(run.stderr, "warning: Not included yet: 2 assets\n");

    let mut mixed = page(&[row("CVE-2030-1000", "a")]);
    mixed["vulnerability_known"] = false.into();
    let run = home(&node(&mixed)).ok(&["finding", "list", "CVE-2030-1000", "CVE-2030-9999"]);
    assert!(run.stderr.contains("at least one of CVE-2030-1000,CVE-2030-9999"), "{run:?}");
}

#[test]
fn control_characters_do_not_reach_the_terminal() {
    let mut page = page(&[row("CVE-1", "app\u{1b}[2J")]);
    page["warnings"] = json!(["no data\u{1b}[2J"]);
    let run = home(&node(&page)).ok(&["finding", "list", "--group", "asset"]);
    assert!(run.stdout.contains("app\u{fffd}[2J"), "{run:?}");
    assert!(run.stderr.contains("warning: no data\u{fffd}[2J"), "{run:?}");
}

#[test]
fn an_incomplete_search_of_images_reports_no_absence() {
    let partial = json!({"page": "1", "next_page": "", "returned_count": 0, "images": [],
        "looked_at": {"indexed": 1, "images": 2}});
    let stub =
        Stub::new(vec![("GET /kedge/v1/query/images/by-vulnerability", 200, partial.to_string())]);

    let run = home(&stub).ok(&["vuln", "images", "CVE-1"]);
    assert!(run.stderr.contains("the search is incomplete"), "{run:?}");
    assert!(!run.stderr.contains("not found in any"), "{run:?}");
}

#[test]
fn older_builds_are_named_beside_the_piped_table() {
    let older = format!("sha256:{}", "7".repeat(64));
    let found = |digest: &str, current: bool| {
        json!({"image": {"image_digest": digest, "tag_history": []}, "affected_packages": [],
            "current": current})
    };
    let images = json!({"page": "1", "next_page": "", "returned_count": 2, "has_more": false,
        "looked_at": {"indexed": 2, "images": 2}, "images": [found(DIGEST, true), found(&older, false)]});
    let stub = Stub::new(vec![
        ("GET /kedge/v1/query/images/by-vulnerability", 200, images.to_string()),
        ("POST /kedge/v1/exceptions/preview", 200, images.to_string()),
    ]);

    for (command, header) in [
        ("vuln images CVE-1", "TAG DIGEST VERDICT PACKAGES FIXED IN STATUS"),
        ("exception add CVE-1 --reason r --dry-run", "IMAGE PACKAGES"),
    ] {
        let run = home(&stub).ok(&command.split(' ').collect::<Vec<_>>());
        let titles: Vec<&str> = run.stdout.lines().next().unwrap().split_whitespace().collect();

        assert_eq!(titles.join(" "), header);
        assert!(run.stderr.contains("includes 1 older build"), "{run:?}");
        assert!(run.stderr.contains("--assets all: 777777777777\n"), "{run:?}");
    }
}

#[test]
fn a_team_member_is_sent_from_the_search_of_images_to_the_list() {
    let message = format!(
        "Not authorized. Requires permissions: domain=admin action=listImages target=*; {}",
        kedge_api::kedge::teams::LIMITED_TO_TEAMS
    );
    let refusal = json!({"message": message, "httpcode": 403, "detail": {}}).to_string();
    let stub = Stub::new(vec![("GET /kedge/v1/query/images/by-vulnerability", 403, refusal)]);

    let run = home(&stub).run(&["vuln", "images", "CVE-1"]);
    assert!(run.stderr.contains("finding list --vulnerability CVE-1 --group asset"), "{run:?}");
}

#[test]
fn a_search_of_images_names_the_affected_sboms() {
    let empty = json!({"page": "1", "next_page": "", "returned_count": 0, "images": []});
    let images = ("GET /kedge/v1/query/images/by-vulnerability", 200, empty.to_string());
    let mut sboms = page(&[row("CVE-1", "gateway@7.3.1")]);
    sboms["row_count"] = 3.into();
    let stub = Stub::new(vec![
        images.clone(),
        ("GET /kedge/v1/findings?group=asset&kind=sbom", 200, sboms.to_string()),
        (FINDINGS, 200, page(&[]).to_string()),
    ]);
    let run = home(&stub).ok(&["vuln", "images", "CVE-1"]);
    assert!(run.stderr.contains("found in 3 uploaded SBOMs: gateway@7.3.1, and 2 more"), "{run:?}");
    assert!(run.stderr.contains("finding list --vulnerability CVE-1 --kind sbom"), "{run:?}");
    assert!(!run.stderr.contains("source"), "{run:?}");
    for flags in [&["-o", "json"][..], &["--running"]] {
        let run = home(&stub).ok(&[&["vuln", "images", "CVE-1"], flags].concat());
        assert!(!run.stderr.contains("SBOM"), "{run:?}");
    }

    let older = Stub::new(vec![images]);
    let run = home(&older).ok(&["vuln", "images", "CVE-1"]);
    assert_eq!(run.stderr, "CVE-1 was not found in any analyzed image\n");
}
