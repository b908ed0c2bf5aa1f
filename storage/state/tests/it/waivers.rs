//! Approval requests, superseded builds, tickets, reviews and the ledger.

use crate::decisions::{accept, admin, ann};
use crate::kinds::full_18;
use crate::world::{World, add_image, node, result};
use kedge_artifact::digest::Digest;
use kedge_model::command::{Command, PutVex};
use kedge_model::decision::Scope;
use kedge_model::image::{AnalysisResult, Image};
use kedge_model::import::{self, ImageImport};
use kedge_model::ledger::{self, Baseline, Movement};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_model::waiver::{self, Cause, FactChange, WaiverId};
use kedge_model::{approval, build, ticket};
use kedge_state::{application, notification, vex};

fn acme() -> AccountName {
    "acme".into()
}

fn put_vex(content: &str) -> Command {
    Command::PutVex(Box::new(PutVex {
        account: acme(),
        name: "held".into(),
        document: Digest::of(content.as_bytes()),
        author: "vendor".into(),
        statement_count: 1,
    }))
}

fn end_exemption() -> Command {
    approval::Change::EndVexExemption { account: acme() }.into()
}

fn enable_superseding() -> Command {
    let settings = build::SettingsV1 { is_enabled: true, minor_lines: vec!["python".into()] };
    build::Change::SetSettings { account: acme(), settings }.into()
}

fn supersede(old: &Image, new: &Image) -> Command {
    let replacement =
        build::Replacement { image: old.digest, by: new.digest, updated_at: old.last_updated };
    build::Change::Mark { account: acme(), superseded: vec![replacement], current: vec![] }.into()
}

fn pin(image: &Image) -> Command {
    build::Change::Pin { account: acme(), image: image.digest, reason: "in use".into() }.into()
}

fn advance_ledger(replaces: Option<Baseline>, baseline: Baseline) -> Command {
    let teams = vec![("blue".into(), Movement { opening: 3, fixed: 1, ..Movement::default() })];
    ledger::Change::Advance { account: acme(), replaces, baseline, teams }.into()
}

fn add(world: &mut World, content: &str) -> Image {
    world.ok(ann(), Command::AddImage(Box::new(add_image("acme", content))));
    world.image("acme", content)
}

/// Returns a cluster whose account required approval before the upgrade.
fn upgraded() -> World {
    let mut world = full_18();
    world.raise_to(19);
    world
}

/// Writes a row of each kind that cluster version 19 adds.
pub(crate) fn fill(world: &mut World) {
    world.ok(ann(), end_exemption());
    world.ok(ann(), put_vex("held vex"));
    world.ok(ann(), crate::keys::create("ann", "recorded", world.now.plus_ms(86_400_000)));

    let analyzed = add_image("acme", "analyzed");
    let digest = analyzed.digest;
    let result = AnalysisResult { catalogers: "1.0+0123456789ab".into(), ..result() };
    let analyzed = ImageImport { add: analyzed, result, import: None, vex: None };
    world.ok(admin(), import::Change::Image(Box::new(analyzed)).into());
    world.ok(ann(), Command::DeleteImage { account: acme(), digest, force: true });

    let old = add(world, "old build");
    let new = add(world, "new build");
    world.ok(ann(), enable_superseding());
    world.ok(node(), supersede(&world.image("acme", "old build"), &new));
    world.ok(ann(), pin(&new));
    assert!(kedge_state::build::supersession(&world.kv, &acme(), &old.digest).unwrap().is_some());

    let application = application::list(&world.kv, &acme()).unwrap().remove(0).id;
    let version = application::versions(&world.kv, &acme(), &application).unwrap().remove(0).id;
    let end =
        build::Change::SetSupport { account: acme(), application, version, is_supported: false };
    world.ok(ann(), end.into());

    fill_findings(world);
}

fn fill_findings(world: &mut World) {
    world.ok(ann(), accept(Scope::Account, &[], None));
    let decision = kedge_state::decision::list(&world.kv, &acme()).unwrap()[0].id;
    let changes = vec![FactChange { cause: Cause::Exploited, vulnerability: "CVE-2030-1".into() }];
    let waiver = WaiverId::Decision(decision);
    let teams = vec!["blue".into()];
    world.ok(
        node(),
        waiver::Change::RequestReview { account: acme(), waiver, changes, teams }.into(),
    );

    let message = notification::deliveries(&world.kv, &acme(), None, 1).unwrap()[0].number;
    let issue =
        ticket::Issue { api_url: "https://h.io/api/7".into(), page_url: "https://h.io/7".into() };
    world.ok(node(), ticket::Change::Link { account: acme(), decision, message, issue }.into());

    let first = Baseline { at: world.now, blob: Digest::of(b"first baseline") };
    world.ok(node(), advance_ledger(None, first));
    let second = Baseline { at: world.now.plus_ms(1), blob: Digest::of(b"second baseline") };
    world.ok(node(), advance_ledger(Some(first), second));
}

#[test]
fn an_upgraded_account_keeps_the_vex_exemption_until_it_ends_it() {
    let mut world = upgraded();
    let stored = |world: &World| vex::get(&world.kv, &acme(), "held").unwrap().unwrap().document;
    world.ok(ann(), put_vex("exempt"));
    assert_eq!(stored(&world), Digest::of(b"exempt"));

    world.ok(ann(), end_exemption());
    world.ok(ann(), put_vex("replacement"));
    assert_eq!(stored(&world), Digest::of(b"exempt"));

    let waiver = WaiverId::Vex("held".into());
    let request = kedge_state::approval::get(&world.kv, &acme(), &waiver).unwrap().unwrap();
    let approve = |revision| {
        let waiver = waiver.clone();
        let comment = String::new();
        approval::Change::Review { account: acme(), waiver, revision, is_approved: true, comment }
    };
    assert_eq!(world.code(ann(), approve(request.revision).into()), RejectionCode::OwnRequest);
    let outdated = approve(request.revision + 1).into();
    assert_eq!(world.code(admin(), outdated), RejectionCode::VersionConflict);

    world.ok(admin(), approve(request.revision).into());
    assert_eq!(stored(&world), Digest::of(b"replacement"));
}

#[test]
fn a_pin_wins_over_a_concurrent_mark() {
    let mut world = upgraded();
    add(&mut world, "old build");
    let new = add(&mut world, "new build");
    let old = world.image("acme", "old build");
    world.ok(ann(), enable_superseding());

    world.ok(ann(), pin(&old));
    world.ok(node(), supersede(&old, &new));

    assert_eq!(kedge_state::build::supersession(&world.kv, &acme(), &old.digest).unwrap(), None);
}

#[test]
fn the_commands_need_their_cluster_version() {
    let mut world = full_18();
    for command in [end_exemption(), enable_superseding()] {
        assert_eq!(world.code(ann(), command), RejectionCode::ClusterVersion);
    }
}

#[test]
fn a_review_for_a_rename_needs_its_cluster_version() {
    let mut world = upgraded();
    let waiver = WaiverId::Decision(1);
    let cause = Cause::Renamed { from: "libssl3".into(), to: "libssl3t64".into() };
    let changes = vec![FactChange { cause, vulnerability: "CVE-2030-1".into() }];
    let request = waiver::Change::RequestReview {
        account: acme(),
        waiver: waiver.clone(),
        changes: changes.clone(),
        teams: Vec::new(),
    };

    (20..waiver::RENAME_LEVEL).for_each(|level| world.raise_to(level));
    assert_eq!(world.code(node(), request.clone().into()), RejectionCode::ClusterVersion);

    world.raise_to(waiver::RENAME_LEVEL);
    world.ok(node(), request.into());
    let review = kedge_state::waiver::review(&world.kv, &acme(), &waiver).unwrap().unwrap();
    assert_eq!(review.changes, changes);
}
