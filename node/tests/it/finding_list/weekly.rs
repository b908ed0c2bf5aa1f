//! The weekly report and its email, and the pages of other reports.

use super::fixture::{Fixture, delete, get, post, put, python_image, text};
use super::{DJANGO, FLASK, REQUESTS};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::tokens::AccountName;
use kedge_state::ledger;
use kedge_testkit::node::{Client, TestNode};
use kedge_testkit::registry::FakeRegistry;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

const DAYS: &str = "/kedge/v1/summary/days";
const REPORT: &str = "/kedge/v1/weekly-report";
const EMAIL: &str = "/kedge/v1/weekly-report/email";

async fn start() -> Fixture {
    let fixture = Fixture::start().await;
    let web = fixture.add_image("shop/web", &python_image(&[DJANGO, FLASK])).await;
    fixture.add_image("data/etl", &python_image(&[DJANGO, REQUESTS])).await;
    let rules = json!({"rules": [{"team": "shop", "repository": "shop/*"}]});
    put(&fixture.node.admin, "/kedge/v1/team-rules", &rules).await;
    fixture.report_running("prod", "shop", &[&web]).await;
    fixture
}

/// Collects every count with its filter.
fn links(value: &Value) -> Vec<(Value, String)> {
    match value {
        Value::Object(it) if it.contains_key("filter") => {
            vec![(it["count"].clone(), text(&it["filter"]))]
        }
        Value::Object(it) => it.values().flat_map(links).collect(),
        Value::Array(it) => it.iter().flat_map(links).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

/// Starts an SMTP server that rejects `gone@`, and returns its port and its conversations.
async fn mail_server() -> (u16, UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, (sender, received)) = (listener.local_addr().unwrap().port(), unbounded_channel());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (input, mut output) = stream.into_split();
            let (mut lines, mut all, mut is_data) =
                (BufReader::new(input).lines(), String::new(), false);
            output.write_all(b"220 ready\r\n").await.unwrap();
            while let Ok(Some(line)) = lines.next_line().await {
                all += &format!("{line}\n");
                let reply = match line.as_str() {
                    "QUIT" => break,
                    "." => "250 queued\r\n",
                    _ if is_data => continue,
                    "DATA" => "354 go on\r\n",
                    line if line.contains("<gone@") => "550 no such user\r\n",
                    _ => "250 ok\r\n",
                };
                is_data = line == "DATA";
                output.write_all(reply.as_bytes()).await.unwrap();
            }
            let _ = sender.send(all);
        }
    });
    (port, received)
}

/// Sends the report and returns the delivery after it has ended.
async fn send(admin: &Client) -> Value {
    let id = post(admin, &format!("{EMAIL}/deliveries"), &Value::Null).await["id"].clone();
    let has_ended =
        |it: &Value| it["deliveries"][0]["id"] == id && it["deliveries"][0]["state"] != "running";
    admin.until(EMAIL, has_ended).await["deliveries"][0].clone()
}

#[tokio::test]
async fn every_number_equals_its_list() {
    let fixture = start().await;
    let admin = &fixture.node.admin;
    // The fixture's advisories are published in the future, so they have no time to fix.
    let advisory = json!({"id": "PYSEC-2020-9", "modified": "2030-02-01T00:00:00Z",
        "published": "2020-01-01T00:00:00Z", "database_specific": {"severity": "HIGH"},
        "affected": [{"package": {"ecosystem": "PyPI", "name": "jinja2"}, "versions": ["2.0"]}]});
    let path = "mirror/osv-vulnerabilities.storage.googleapis.com/PyPI/PYSEC-2020-9.json";
    std::fs::write(fixture.node.path(path), advisory.to_string()).unwrap();
    fixture.node.sync_feeds().await;
    fixture.add_image("data/etl", &python_image(&[REQUESTS, ("jinja2", "2.0")])).await;
    fixture.add_image("data/etl", &python_image(&[REQUESTS])).await;
    // Accepting a finding in the newer image does not fix it.
    fixture.add_image("data/job", &python_image(&[("jinja2", "2.0")])).await;
    let job =
        fixture.add_image("data/job", &python_image(&[("jinja2", "2.0"), ("six", "1.0")])).await;
    let accept = json!({"selection": {"filter": format!("asset={job}")}, "action": "accept",
        "scope": "asset", "reason": "isolated"});
    post(admin, "/kedge/v1/decisions", &accept).await;
    let report = get(admin, REPORT).await;
    let links = links(&report);
    assert!(links.len() > 12, "{report}");
    for (count, filter) in links {
        let page = fixture.list(&format!("{filter}&group=finding")).await;
        assert_eq!(count, page["row_count"], "{filter}");
    }

    // The changes stand between these parts if a background task has already started the ledger.
    let open = "1 critical or high finding is open";
    let exploited = ", and known exploited CVE-2030-0200 is open in 1 running asset";
    let headline = text(&report["headline"]);
    assert!(headline.starts_with(open) && headline.ends_with(exploited), "{headline}");

    assert_eq!(report["teams"][0]["name"], "shop");
    assert_eq!(report["time_to_fix"][1]["fixed_count"], 1, "{report}");
    let page = admin.get("/console/reports/weekly").await.text;
    for part in [open, exploited, "Owned by shop", "once no old image is in use"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    let pdf = admin.get(&format!("/console/download{REPORT}/pdf")).await;
    assert!(pdf.text.starts_with("%PDF") && pdf.text.contains("/Pages/Count 1/"));
}

#[tokio::test]
async fn the_daily_count_includes_a_running_image_whose_tag_has_moved() {
    let fixture = start().await;
    fixture.add_image("shop/web", &python_image(&[REQUESTS])).await;
    assert_eq!(fixture.list("").await["findings"]["critical"], 2);
    let is_recorded = |list: &Value| {
        assert!(fixture.node.node().system().tasks().run_now("record_days"));
        list["days"][0]["critical"] == 2
    };
    fixture.node.admin.until(DAYS, is_recorded).await;
}

#[tokio::test]
async fn after_a_downtime_the_changes_name_their_real_beginning() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let clock = &fixture.node.config().clock_offset;
    let baseline = || {
        let handle = fixture.node.node().handle();
        handle.read(|view| ledger::baseline(view, AccountName::admin())).unwrap()
    };

    // The node distrusts a clock that jumps ahead, so the downtime begins in the past.
    clock.add_ms(-16 * DAY_MS);
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    admin.until("/v2/status", |_| baseline().is_some()).await;
    let stopped_at = baseline().unwrap().at;
    fixture.add_image("data/etl", &python_image(&[DJANGO, REQUESTS])).await;
    clock.add_ms(16 * DAY_MS);

    let report = admin.until(REPORT, |report| report["changes"]["closing"] == 2).await;
    let since: Timestamp = text(&report["changes"]["since"]).parse().unwrap();
    assert_eq!(since, stopped_at);
    assert_eq!(report["changes"]["full_week"], false);
    assert_eq!(report["figures"][2]["change"], Value::Null);
}

#[tokio::test]
async fn no_day_is_recorded_without_vulnerability_data() {
    let fixture = Fixture { node: TestNode::start().await, registry: FakeRegistry::open().await };
    let (admin, tasks) = (&fixture.node.admin, fixture.node.node().system().tasks());
    fixture.add_registry(admin).await;
    fixture.add_image("shop/web", &python_image(&[DJANGO])).await;
    assert!(tasks.run_now("record_days"));
    let has_run = |_: &Value| {
        tasks.status().iter().any(|it| it.name == "record_days" && it.last_success.is_some())
    };
    admin.until(DAYS, has_run).await;
    assert_eq!(get(admin, DAYS).await["days"], json!([]));
}

#[tokio::test]
async fn an_account_without_checked_assets_has_no_numbers() {
    let node = TestNode::start().await;
    let report = get(&node.admin, REPORT).await;
    assert_eq!(report["headline"], "This account has no assets yet");
    assert!(links(&report).iter().all(|(count, _)| count.is_null()), "{report}");
    let page = node.admin.get("/console/reports/weekly").await;
    assert!(page.text.contains("Unknown") && page.text.contains("needs a mail server"));
}

#[tokio::test]
async fn the_email_has_the_pdf_and_failures_are_visible() {
    let fixture = start().await;
    let admin = &fixture.node.admin;
    let request = |to: &[&str]| json!({"schedule": "every friday at 5 pm", "recipients": to});
    let refused = admin.put(EMAIL, &request(&["ann@example.com"])).await;
    assert!(refused.status == 400 && refused.text.contains("no email endpoint"));
    assert_eq!(admin.post(&format!("{EMAIL}/deliveries"), &Value::Null).await.status, 404);

    let (port, mut received) = mail_server().await;
    let server = json!({"kind": "smtp", "selectors": [], "configuration": {"host": "127.0.0.1",
        "port": port, "use_tls": false, "from": "kedge@example.com", "to": "ops@example.com"}});
    let id = text(&post(admin, "/kedge/v1/notifications/endpoints", &server).await["id"]);
    assert!(admin.put(EMAIL, &request(&["ann"])).await.text.contains("recipients: 'ann'"));
    let saved = put(admin, EMAIL, &request(&["ann@example.com", "Bo <bo@example.com>"])).await;
    assert_eq!(saved["schedule"], "Every Friday at 17:00 UTC");
    assert!(text(&saved["next_at"]).contains("T17:00:00"), "{saved}");
    assert_eq!(get(admin, "/kedge/v1/reports").await["reports"], json!([]));
    let reader = fixture.add_user("admin", "reader", "read-only").await;
    assert_eq!(reader.put(EMAIL, &request(&["eve@example.com"])).await.status, 403);

    assert_eq!(send(admin).await["row_count"], 2);
    let mail = received.recv().await.unwrap();
    // `JVBERi0` is `%PDF-` in Base64.
    for part in ["RCPT TO:<bo@example.com>", "multipart/mixed", "application/pdf", "\nJVBERi0"] {
        assert!(mail.contains(part), "{part}: {mail}");
    }
    assert!(!mail.contains("ops@example.com"), "{mail}");

    for (to, problem) in [
        (&["gone@example.com"][..], "was not sent"),
        (&["gone@example.com", "ann@example.com"][..], "only some recipients"),
    ] {
        put(admin, EMAIL, &request(to)).await;
        let delivery = send(admin).await;
        assert!(text(&delivery["problem"]).contains(problem), "{delivery}");
        assert!(admin.get("/console/reports/weekly").await.text.contains("550 no such user"));
    }
    delete(admin, &format!("/kedge/v1/notifications/endpoints/{id}")).await;
    assert!(text(&send(admin).await["problem"]).contains("endpoint was deleted"));
    delete(admin, EMAIL).await;
    assert_eq!(get(admin, EMAIL).await["recipients"], json!([]));
}

#[tokio::test]
async fn a_page_of_a_report_has_the_totals_of_all_rows() {
    let fixture = start().await;
    let admin = &fixture.node.admin;
    let path = "/kedge/v1/report-templates/vulnerabilities/report?format=json";
    let all = get(admin, path).await;
    let page = get(admin, &format!("{path}&offset=1&limit=2")).await;
    assert_eq!(page["rows"], json!([all["rows"][1], all["rows"][2]]));
    assert_eq!(page["totals"], all["totals"]);
    assert_eq!(all["totals"]["rows"], all["rows"].as_array().unwrap().len());
    assert_eq!(all["totals"]["values"]["critical"], 2);
    assert_eq!(get(admin, &format!("{path}&limit=1")).await["totals"]["complete"], false);
    let beyond = admin.get("/console/reports?template=vulnerabilities&page=9").await;
    assert!(beyond.text.contains("past the end of the report"), "{}", beyond.text);
}
