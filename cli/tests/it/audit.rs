//! `kedgectl audit export` and `verify`. Hashes and signatures follow the manual's description.

use crate::run::{Home, Run};
use crate::stub::Stub;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_artifact::digest::Digest;
use kedge_fetch::bundle::SigningKey;
use serde_json::{Value, json};

fn key(seed: u8) -> SigningKey {
    SigningKey::from_seed(&[seed; 32]).unwrap()
}

fn hash(fields: &[&str]) -> String {
    let text: String = fields.iter().map(|field| format!("{}:{field},", field.len())).collect();
    Digest::of(text.as_bytes()).to_string()
}

/// A valid hash chain of records with these numbers.
fn chain(numbers: &[u64], user: &str) -> Vec<Value> {
    let (mut previous, at) = ("none".to_owned(), "2026-01-01T00:00:00Z");
    let record = |number: &u64| {
        let fields =
            [&*previous, &number.to_string(), at, user, "a", "", "", "op", "/", "", "done"];
        let own = hash(&fields);
        let record = json!({"number": number, "at": at, "user": user, "account": "a", "address": "",
            "request_id": "", "operation": "op", "path": "/", "subject": "", "outcome": "done",
            "previous": previous, "hash": own});
        previous = own;
        record
    };
    numbers.iter().map(record).collect()
}

/// The lines of a page from a log in which retention has dropped records up to number 4.
fn page(key: &SigningKey, after: u64, records: &[Value], is_end: bool) -> Vec<Value> {
    let digest = hash(&records.iter().map(|it| it["hash"].as_str().unwrap()).collect::<Vec<_>>());
    let last = records.last().map_or(after, |record| record["number"].as_u64().unwrap());
    let at = "2026-01-02T00:00:00Z";
    let text =
        format!("kedge audit checkpoint 1\nc\n{at}\n{after}\n{last}\n{digest}\n4\n{is_end}\n");
    let checkpoint = json!({"cluster": "c", "at": at, "after": after, "last": last,
        "digest": digest, "dropped_through": 4, "is_end": is_end, "key_id": key.public().id(),
        "signature": STANDARD.encode(key.sign_text(&text))});
    [records, &[json!({"checkpoint": checkpoint})]].concat()
}

/// Records 2, 5 and 6, a checkpoint, records 7 and 8, and the final checkpoint.
fn export(key: &SigningKey, user: &str) -> Vec<Value> {
    let records = chain(&[2, 5, 6, 7, 8], user);
    [page(key, 0, &records[..3], false), page(key, 6, &records[3..], true)].concat()
}

fn verify(lines: &[Value]) -> Run {
    let home = Home::new();
    let public = home.path("audit.pub");
    std::fs::write(&public, key(1).public().to_pem()).unwrap();
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    home.run_with(&["audit", "verify", "-", "--key", public.to_str().unwrap()], text.as_bytes())
}

#[track_caller]
fn assert_rejected(lines: &[Value], reason: &str) {
    let run = verify(lines);
    assert_eq!(run.code, 1, "{run:?}");
    assert!(run.stderr.contains(reason) && !run.stderr.contains("intact"), "{run:?}");
}

#[test]
fn a_complete_export_is_intact() {
    let run = verify(&export(&key(1), "ann"));
    assert!(run.code == 0 && run.stderr.contains("5 records up to 8 are intact"), "{run:?}");
}

#[test]
fn empty_truncated_and_unsigned_exports_are_rejected() {
    let lines = export(&key(1), "ann");
    assert_rejected(&[], "empty");
    assert_rejected(&page(&key(1), 0, &[], true), "empty");
    for end in 1..lines.len() {
        assert_rejected(&lines[..end], "truncated");
    }
    assert_rejected(&lines[1..], "do not match");
    assert_rejected(&lines[4..], "missing");
    assert_rejected(&chain(&[1, 2, 3], "ann"), "no signed checkpoint");
    let mut ended_early = lines[..4].to_vec();
    ended_early[3]["checkpoint"]["is_end"] = json!(true);
    assert_rejected(&ended_early, "invalid signature");
}

#[test]
fn changed_rehashed_and_extended_exports_are_rejected() {
    let (lines, forged) = (export(&key(1), "ann"), export(&key(2), "eve"));
    let mut changed = lines.clone();
    changed[1]["user"] = json!("eve");
    assert_rejected(&changed, "record 5 was changed");
    let mut annotated = lines.clone();
    annotated[1]["note"] = json!("approved");
    assert_rejected(&annotated, "added fields");
    let mut rehashed = forged.clone();
    (rehashed[3], rehashed[6]) = (lines[3].clone(), lines[6].clone());
    assert_rejected(&rehashed, "do not match");
    assert_rejected(&forged, "not trusted");
    assert_rejected(&[lines, chain(&[10], "eve")].concat(), "continues after");
    assert_rejected(&page(&key(1), 0, &chain(&[5, 7], "ann"), true), "lacks records before 7");
}

fn logged_in(stub: &Stub) -> Home {
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_API_KEY", "kedge_canary");
    home
}

#[test]
fn an_export_ends_with_a_checkpoint_and_is_verified_with_the_key_of_the_node() {
    let lines = export(&key(1), "ann");
    let body = |lines: &[Value]| {
        let (end, records) = lines.split_last().unwrap();
        json!({"records": records, "checkpoint": end["checkpoint"]}).to_string()
    };
    let public = json!({"id": key(1).public().id(), "public_key": key(1).public().to_pem()});
    let stub = Stub::new(vec![
        ("GET /kedge/v1/audit/export?after=0", 200, body(&lines[..4])),
        ("GET /kedge/v1/audit/export?after=6", 200, body(&lines[4..])),
        ("GET /kedge/v1/audit/key", 200, public.to_string()),
    ]);
    let home = logged_in(&stub);
    let text = home.ok(&["audit", "export"]).stdout;
    let written: Vec<Value> = text.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    assert_eq!(written, lines);
    let run = home.run_with(&["audit", "verify", "-"], text.as_bytes());
    assert!(run.code == 0 && run.stderr.contains("from the node"), "{run:?}");
    assert!(home.ok(&["audit", "verify"]).stderr.contains("intact"));
}

#[test]
fn a_search_continues_after_an_empty_page() {
    let stub = Stub::new(vec![
        ("GET /kedge/v1/audit?before=9", 200, json!({"records": chain(&[2], "ann")}).to_string()),
        ("GET /kedge/v1/audit", 200, json!({"records": [], "next_before": 9}).to_string()),
    ]);
    let mut home = Home::new();
    home.set("KEDGE_URL", &stub.url);
    home.set("KEDGE_API_KEY", "kedge_canary");
    assert!(home.ok(&["audit", "list", "--username", "ann"]).stdout.contains("ann"));
    assert!(stub.requests().iter().all(|request| request.line.contains("username=ann")));
}
