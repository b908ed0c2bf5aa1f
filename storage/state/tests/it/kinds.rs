//! Properties of every kind of row, including future kinds. Add a new kind to [`full`]; no other
//! change is needed in this file.

use crate::audit::audited;
use crate::feeds::sync;
use crate::golden::{fill, fill_2, rows};
use crate::keys::{create, used};
use crate::roles::grant;
use crate::world::{World, add_image, node, user};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::account::{AccountState, Role};
use kedge_model::audit::{Audited, Origin};
use kedge_model::command::{AddImage, Command, PutDriver, PutVex, Response, entities};
use kedge_model::day;
use kedge_model::feed::{DriverReport, DriverSettings};
use kedge_model::limits::{DAYS_KEPT_MAX, IMAGE_TAGS_MAX, TAG_HISTORY_MAX};
use kedge_model::session;
use kedge_model::tokens::{AccountName, RequestId};
use kedge_model::trust::{self, ClaimCondition, TrustRule};
use kedge_state::{apply, blobs, decode_entry, encode_entry, row};
use kedge_storage::keyspaces::{Keyspace, Owner};
use kedge_storage::kv::{Kv, Page, Txn, View};
use kedge_storage::memory::MemoryKv;
use std::collections::BTreeSet;

/// Builds a cluster with a row of every kind. Rows that can belong to an account belong to `acme`,
/// and each document has distinct bytes. Add new kinds last, so that earlier rows keep their bytes.
pub(crate) fn full() -> World {
    let mut world = full_27();
    world.raise_to(28);

    let condition = ClaimCondition { claim: "repository".into(), pattern: "acme/*".into() };
    let rule = TrustRule {
        name: "acme-ci".into(),
        issuer: "https://issuer.example".into(),
        audience: "https://kedge.example".into(),
        conditions: vec![condition],
        ..TrustRule::default()
    };
    let rule = Box::new(rule);
    let role = "read-only".into();
    let put = trust::Change::Put { rule, account: "acme".into(), role, team: None };

    // The record pins the form of changed fields.
    let origin = Origin { operation: "put_trust_rule".into(), ..Origin::default() };
    let audited = Audited { origin, command: put.into() };
    world.ok(crate::decisions::admin(), Command::Audited(Box::new(audited)));
    world
}

/// Like `full`, for cluster version 27.
fn full_27() -> World {
    let mut world = full_23();
    (24..=27).for_each(|level| world.raise_to(level));
    crate::exposure::fill(&mut world);
    world
}

/// Like `full`, for cluster version 23.
fn full_23() -> World {
    let mut world = full_20();
    (21..=23).for_each(|level| world.raise_to(level));
    crate::usage::fill(&mut world);
    crate::builds::fill(&mut world);
    world.ok(node(), crate::decisions::record_package_name());
    crate::alert_series::fill(&mut world);
    world
}

/// Like `full`, for cluster version 20.
pub(crate) fn full_20() -> World {
    let mut world = full_19();
    world.raise_to(20);
    crate::running::fill_registration(&mut world);
    let dropped = kedge_model::loss::Change::Drop(Digest::of(b"lost"));
    world.ok(crate::decisions::admin(), dropped.into());
    world
}

/// Like `full`, for cluster version 19.
fn full_19() -> World {
    let mut world = full_18();
    world.raise_to(19);
    crate::waivers::fill(&mut world);
    world
}

/// Like `full`, for cluster version 18.
pub(crate) fn full_18() -> World {
    let mut world = full_17();
    world.raise_to(18);
    crate::verdicts::fill(&mut world);
    world
}

/// Like `full`, for cluster version 17.
fn full_17() -> World {
    let mut world = full_16();
    world.raise_to(17);
    world.ok(user("ann", "acme"), crate::signatures::put_limited("vendor"));
    world
}

/// Like `full`, for cluster version 16.
pub(crate) fn full_16() -> World {
    let mut world = full_15();
    world.raise_to(16);
    crate::signatures::fill(&mut world);
    world
}

/// Like `full`, for cluster version 15.
pub(crate) fn full_15() -> World {
    let mut world = full_14();
    world.raise_to(15);
    crate::incidents::fill(&mut world);
    crate::families::fill(&mut world);
    let kept = kedge_model::retention::Settings {
        source_revisions: 1,
        application_versions: 2,
        expired_exception_days: 3,
    };
    world.ok(crate::decisions::admin(), kedge_model::retention::Change::Set(kept).into());
    let (name, id) = ("pool".to_owned(), kedge_model::tokens::NodeId(u64::MAX));
    let key = kedge_model::worker::Change::CreateKey { name: name.clone(), hash: [7; 32] };
    world.ok(crate::decisions::admin(), key.into());
    let node = kedge_model::tokens::Caller::Node(kedge_model::tokens::NodeId(1));
    world.ok(node, kedge_model::worker::Change::Register { id, name, key: [7; 32] }.into());
    world
}

/// Like `full`, for cluster version 14.
fn full_14() -> World {
    let mut world = full_13();
    world.raise_to(14);
    world.ok(crate::decisions::admin(), crate::limited_users::create("lim"));
    world
}

/// Like `full`, for cluster version 13.
fn full_13() -> World {
    let mut world = full_12();
    world.raise_to(13);
    let source = kedge_state::source::list(&world.kv, &"acme".into()).unwrap().remove(0);
    world.ok(node(), crate::imports::record_verdict(&source, 1));
    world
}

/// Like `full`, for cluster version 12.
fn full_12() -> World {
    let mut world = full_11();
    world.raise_to(12);
    for (caller, command) in crate::decisions::commands() {
        world.ok(caller, command);
    }
    world
}

/// Like `full`, for cluster version 11.
fn full_11() -> World {
    let mut world = full_8();
    (9..=11).for_each(|level| world.raise_to(level));
    crate::feeds::fill_running_sync(&mut world);
    world
}

/// Like `full`, for cluster version 8.
fn full_8() -> World {
    let mut world = full_7();
    world.raise_to(8);
    let put = crate::exceptions::put("acme", "CVE-2030-1", None);
    world.ok(user("ann", "acme"), put);
    for (caller, change) in crate::reach::changes(world.now) {
        world.ok(caller, Command::Entity(Box::new(entities::Change::Reach(change))));
    }
    for (caller, command) in crate::identities::commands() {
        world.ok(caller, command);
    }
    for (caller, command) in crate::subscriptions::commands() {
        world.ok(caller, command);
    }
    for (caller, command) in crate::running::commands() {
        world.ok(caller, command);
    }
    crate::reports::fill(&mut world);
    crate::archives::fill(&mut world);
    for (caller, command) in crate::notifications::commands() {
        world.ok(caller, command);
    }
    crate::imports::fill(&mut world);
    crate::relationships::fill(&mut world);
    crate::alerts::fill(&mut world);
    crate::policies::fill(&mut world);
    world
}

/// Like `full`, for cluster version 7.
fn full_7() -> World {
    let mut world = full_6();
    world.raise_to(7);
    world.ok(user("ann", "acme"), grant("admin", Role::ReadOnly, Some(Timestamp(i64::MAX))));
    let end = world.now.plus_ms(1_000);
    world.ok(user("ann", "acme"), create("ann", "acme key", end));
    world.ok(node(), used("ann", "acme key", end));
    let session = session::Change::Begin {
        hash: [9; 32],
        password: [8; 16],
        address: "192.0.2.1".into(),
        agent: "the browser of acme".into(),
    };
    let session = Command::Entity(Box::new(entities::Change::Session(session)));
    world.ok(user("ann", "acme"), audited("begin_session", session));
    let days = day::Change::Record(vec![("acme".into(), a_day(1))]);
    world.ok(node(), Command::Entity(Box::new(entities::Change::Day(days))));
    world
}

fn a_day(day: u32) -> day::Day {
    let (findings, fixable) = ([5, 6, 7, 8, 9, 10], 11);
    day::Day { day, images: 2, stopped: 3, exploited_images: 4, findings, fixable }
}

/// Like `full`, for cluster version 6.
fn full_6() -> World {
    let mut world = World::of_version_6();
    let (ann, admin) = (|| user("ann", "acme"), || user("admin", "admin"));
    fill(&mut world);
    fill_2(&mut world);
    for tag in 0..=IMAGE_TAGS_MAX {
        let add = AddImage { tag: tag.to_string(), ..add_image("acme", "x") };
        world.ok(ann(), Command::AddImage(Box::new(add)));
    }
    for build in 0..=TAG_HISTORY_MAX {
        let add = add_image("acme", &build.to_string());
        world.ok(ann(), Command::AddImage(Box::new(add)));
    }
    let dockerfile = Some(Digest::of(b"dockerfile"));
    let add = AddImage { dockerfile, ..add_image("acme", "with a Dockerfile") };
    world.ok(ann(), Command::AddImage(Box::new(add)));
    let vex = PutVex {
        account: "acme".into(),
        name: "n".into(),
        document: Digest::of(b"vex"),
        author: "a".into(),
        statement_count: 1,
    };
    world.ok(ann(), Command::PutVex(Box::new(vex)));
    let settings = DriverSettings::default();
    let driver = PutDriver { name: "osv".into(), settings, expect: None };
    world.ok(admin(), Command::PutDriver(Box::new(driver)));
    sync(&mut world, Some("h"), vec![DriverReport { name: "osv".into(), ..Default::default() }]);
    world.ok(admin(), Command::RollBackFeeds { from: "h".into() });
    sync(&mut world, Some("i"), Vec::new());
    world.ok(node(), Command::Prune);
    let mut fleeting = world.entry(node(), Command::SyncFeeds { force: false });
    fleeting.request = RequestId::fleeting(1_000, [1; 7]);
    world.apply(&fleeting).response.unwrap();
    world
}

/// A later count for a day replaces the earlier count, and deleted accounts get no row.
#[test]
fn daily_rows_are_unique_and_bounded() {
    let mut world = full();
    let mut record = |days: Vec<(AccountName, day::Day)>| {
        let change = entities::Change::Day(day::Change::Record(days));
        world.ok(node(), Command::Entity(Box::new(change)));
        kedge_state::day::list(&world.kv, &"acme".into()).unwrap()
    };
    let later = day::Day { images: 20, ..a_day(1) };
    let days = record(vec![("acme".into(), later.clone()), ("nobody".into(), a_day(1))]);
    assert_eq!(days, [later]);
    for first in (2..1_000).step_by(100) {
        record((first..first + 100).map(|day| ("acme".into(), a_day(day))).collect());
    }
    let days = record(Vec::new());
    assert_eq!((days.len(), days[0].day), (DAYS_KEPT_MAX, 1_001), "the last one first");
    assert!(kedge_state::day::list(&world.kv, &"nobody".into()).unwrap().is_empty());
}

fn dump(view: &dyn View) -> Page {
    view.range(b"", None, false, usize::MAX).unwrap()
}

fn assert_golden(world: &World, file: &str) {
    let path = format!("{}/testdata/{file}", env!("CARGO_MANIFEST_DIR"));
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(rows(world, Keyspace::ALL), expected, "expected {path}");
}

#[test]
fn rows_of_version_6_keep_their_bytes() {
    assert_golden(&full_6(), "rows-v6.txt");
}

#[test]
fn rows_of_version_7_keep_their_bytes() {
    assert_golden(&full_7(), "rows-v7.txt");
}

#[test]
fn rows_of_version_8_keep_their_bytes() {
    assert_golden(&full_8(), "rows-v8.txt");
}

#[test]
fn rows_of_version_11_keep_their_bytes() {
    assert_golden(&full_11(), "rows-v11.txt");
}

#[test]
fn rows_of_version_12_keep_their_bytes() {
    assert_golden(&full_12(), "rows-v12.txt");
}

#[test]
fn rows_of_version_13_keep_their_bytes() {
    assert_golden(&full_13(), "rows-v13.txt");
}

#[test]
fn rows_of_version_14_keep_their_bytes() {
    assert_golden(&full_14(), "rows-v14.txt");
}

#[test]
fn rows_of_version_15_keep_their_bytes() {
    assert_golden(&full_15(), "rows-v15.txt");
}

#[test]
fn rows_of_version_16_keep_their_bytes() {
    assert_golden(&full_16(), "rows-v16.txt");
}

#[test]
fn rows_of_version_17_keep_their_bytes() {
    assert_golden(&full_17(), "rows-v17.txt");
}

#[test]
fn rows_of_version_18_keep_their_bytes() {
    assert_golden(&full_18(), "rows-v18.txt");
}

#[test]
fn rows_of_version_19_keep_their_bytes() {
    assert_golden(&full_19(), "rows-v19.txt");
}

#[test]
fn rows_of_version_20_keep_their_bytes() {
    assert_golden(&full_20(), "rows-v20.txt");
}

#[test]
fn rows_of_version_23_keep_their_bytes() {
    assert_golden(&full_23(), "rows-v23.txt");
}

#[test]
fn rows_of_version_27_keep_their_bytes() {
    assert_golden(&full_27(), "rows-v27.txt");
}

/// A difference here is a change to the on-disk format, which needs a new version with a migration.
/// `UPDATE_GOLDEN=1` adds new rows to the file.
#[test]
fn every_kind_keeps_its_bytes() {
    // An upgrade deletes the rows of some kinds.
    let earlier = full_27();
    let world = full();
    for kind in row::kinds() {
        let has_row = |it: &World| !it.kv.prefix(&[kind.keyspace as u8], 1).unwrap().is_empty();
        let is_there = has_row(&earlier) || has_row(&world);
        assert!(is_there, "add a row of kind '{}' to full()", kind.name);
    }
    for keyspace in Keyspace::ALL.iter().filter(|it| it.owner() == Owner::Reserved) {
        let found = world.kv.prefix(&[*keyspace as u8], 1).unwrap();
        assert!(found.is_empty(), "{keyspace:?} is in use: who owns its rows?");
    }
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/rows-v28.txt");
        std::fs::write(path, rows(&world, Keyspace::ALL)).unwrap();
    }
    assert_golden(&world, "rows-v28.txt");
}

/// The second store receives the log as bytes, in batches.
#[test]
fn applied_twice_on_two_stores_gives_equal_rows() {
    let world = full();
    let peer = MemoryKv::new();
    for (number, entries) in world.log.chunks(7).enumerate() {
        let mut txn = Txn::new(&peer);
        for (offset, entry) in entries.iter().enumerate() {
            let entry = decode_entry(&encode_entry(entry).unwrap()).unwrap();
            apply(&mut txn, &entry, (number * 7 + offset + 1) as u64).unwrap();
        }
        peer.apply(txn.into_batch()).unwrap();
    }
    assert!(dump(&world.kv) == dump(&peer));
}

/// Command fields that hold the digest of an image or its parts rather than of a stored blob.
const NO_BLOBS: [&str; 18] = [
    "asset",
    "index",
    "slot",
    "by",
    "image",
    "digest",
    "parent_digest",
    "image_id",
    "sbom_content",
    "images",
    "digests",
    "from",
    "to",
    "id",
    "subject",
    "signers",
    "trust_id",
    "exact_key",
];

/// Returns the digests in a command, with their field names.
fn digests(command: &Command) -> Vec<(String, Digest)> {
    let text = format!("{command:?}");
    let one = |(at, _): (usize, &str)| {
        let digest = text.get(at..at + 71)?.parse().ok()?;
        let field = text[..at].rsplit_once(": ")?.0;
        let start = field.rfind([' ', '{', '(']).map_or(0, |at| at + 1);
        Some((field[start..].to_owned(), digest))
    };
    text.match_indices("sha256:").filter_map(one).collect()
}

/// A blob that a row names but does not declare as referenced would be garbage collected and
/// omitted from backups.
#[test]
fn every_blob_in_a_row_is_referenced() {
    let world = full();
    let referenced = blobs::referenced(&world.kv).unwrap();
    let carried: BTreeSet<(String, Digest)> =
        world.log.iter().flat_map(|entry| digests(&entry.command)).collect();
    assert!(carried.len() > 100 && carried.contains(&("document".into(), Digest::of(b"vex"))));
    let is_kept = |key: &[u8]| {
        let keyspace = Keyspace::ALL.iter().find(|keyspace| key[0] == **keyspace as u8).unwrap();
        keyspace.owner() != Owner::Time
    };
    let rows = dump(&world.kv);
    for (field, digest) in carried.iter().filter(|(field, _)| !NO_BLOBS.contains(&&field[..])) {
        let holds = |value: &[u8]| value.windows(32).any(|bytes| bytes == digest.as_bytes());
        if let Some((key, _)) = rows.iter().find(|(key, value)| is_kept(key) && holds(value)) {
            let what = format!("{field} {digest} in keyspace {:#x}", key[0]);
            assert!(referenced.contains(digest), "{what}: name it in the table of rows");
        }
    }
}

#[test]
fn rows_read_one_by_one_name_the_same_blobs() {
    let world = full();
    let mut found = BTreeSet::new();
    for (key, value) in dump(&world.kv) {
        found.extend(blobs::of_row(&key, &value).unwrap());
    }
    assert_eq!(found, blobs::referenced(&world.kv).unwrap());
}

/// Keyspaces that still name a deleted account, each with the reason.
const REMEMBERED: [(Keyspace, &str); 2] = [
    (Keyspace::Audit, "who did what in it is still to be known"),
    (Keyspace::Events, "the administrators' list says that it was deleted"),
];

#[test]
fn deleting_an_account_removes_all_its_rows() {
    let mut world = full();
    let names = |bytes: &[u8]| bytes.windows(4).any(|word| word == b"acme");
    for state in [AccountState::Disabled, AccountState::Deleting] {
        let set = Command::SetAccountState { account: "acme".into(), state };
        world.ok(user("admin", "admin"), set);
    }
    // Responses and jobs are retained for a week, and pruning runs every ten minutes.
    for _ in 0..10 * 144 {
        world.now = world.now.plus_ms(600_000);
        while world.ok(node(), Command::Prune) != Response::Count(0) {}
    }
    assert!(world.now > Timestamp(10 * 24 * 3_600_000));
    let left: BTreeSet<u8> = dump(&world.kv)
        .into_iter()
        .filter(|(key, value)| names(key) || names(value))
        .map(|(key, _)| key[0])
        .collect();
    assert_eq!(left, REMEMBERED.map(|(keyspace, _)| keyspace as u8).into());
}
