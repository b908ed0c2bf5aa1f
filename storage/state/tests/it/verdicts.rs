//! The status of a verdict always describes the newest entry of its history.

use crate::policies::analyzed;
use crate::world::{World, add_image, node, user};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{AddImage, Command};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::refresh::VerdictUpdate;
use kedge_model::verdict::{Change, Inputs, LEVEL, VerdictStatus};
use kedge_state::{blobs, evaluation, policy, verdict};

fn status(verdict: &Evaluation, valid_until: i64) -> VerdictStatus {
    VerdictStatus {
        name: verdict.tag.clone(),
        action: verdict.action,
        gaps: vec!["feed_missing".into()],
        details: Some(verdict.details),
        inputs: Inputs { rules: 1, analysis: 2, findings: 3, context: 4 },
        exact_key: Digest::of(b"inputs"),
        valid_from: Timestamp(0),
        valid_until: Timestamp(valid_until),
        evaluated_at: verdict.at,
    }
}

/// Stores a verdict that was computed after `replaces` was read.
fn store(world: &mut World, verdict: &Evaluation, replaces: Option<Timestamp>, valid_until: i64) {
    let analyzed_at = world.image("acme", "x").analyzed_at;
    let update = VerdictUpdate { evaluation: verdict.clone(), replaces, analyzed_at };
    let verdicts = vec![(update, status(verdict, valid_until))];
    world.ok(node(), Change::Store { verdicts, job: None }.into());
}

fn stored(world: &World, of: &Evaluation) -> (Vec<Evaluation>, Vec<VerdictStatus>) {
    let Evaluation { account, digest, tag, policy, .. } = of;
    let history = evaluation::history(&world.kv, account, digest, tag, policy).unwrap();
    (history, verdict::statuses(&world.kv, account, digest, policy).unwrap())
}

fn world() -> (World, Evaluation) {
    let (mut world, stop) = analyzed();
    (kedge_model::refresh::LEVEL + 1..=LEVEL).for_each(|level| world.raise_to(level));
    store(&mut world, &stop, None, 10);
    (world, stop)
}

pub(crate) fn fill(world: &mut World) {
    let verdict = crate::policies::evaluation(world, Action::Stop);
    let verdict = Evaluation { tag: "h.io/team/app:18".into(), ..verdict };
    store(world, &verdict, None, 10);

    // The alert for this tag gets details that differ from the first verdict's.
    let image = AddImage { repository: "team/deltas".into(), ..add_image("acme", "deltas") };
    let (digest, tag) = (image.digest, "h.io/team/deltas:1");
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(image)));

    let policy = policy::active(&world.kv, &verdict.account).unwrap().unwrap().id;
    let verdict = Evaluation { digest, tag: tag.into(), policy, ..verdict };
    for details in [verdict.details, Digest::of(b"a delta")] {
        let verdict = Evaluation { details, ..verdict.clone() };
        world.ok(node(), Command::RecordEvaluation(Box::new(verdict)));
    }
}

#[test]
fn an_unchanged_verdict_renews_its_status_without_a_history_entry() {
    let (mut world, stop) = world();
    let later = Evaluation { at: stop.at.plus_ms(5), generation: "newer".into(), ..stop.clone() };

    store(&mut world, &later, Some(stop.at), 20);

    assert_eq!(stored(&world, &stop), (vec![stop.clone()], vec![status(&later, 20)]));
}

#[test]
fn a_verdict_does_not_replace_one_that_it_has_not_seen() {
    let (mut world, stop) = world();

    store(&mut world, &Evaluation { action: Action::Go, ..stop.clone() }, None, 20);

    assert_eq!(stored(&world, &stop), (vec![stop.clone()], vec![status(&stop, 10)]));
}

#[test]
fn a_verdict_without_a_status_deletes_the_previous_status() {
    let (mut world, stop) = world();
    let go = Evaluation { action: Action::Go, at: stop.at.plus_ms(5), ..stop.clone() };

    world.ok(node(), Command::RecordEvaluation(Box::new(go.clone())));

    assert_eq!(stored(&world, &stop), (vec![go, stop], Vec::new()));
}

#[test]
fn an_alert_keeps_the_base_of_its_details_after_the_image_is_deleted() {
    let (mut world, first) = world();
    let details = Digest::of(b"a delta");
    let changed = Evaluation { details, at: first.at.plus_ms(5), ..first.clone() };
    store(&mut world, &changed, Some(first.at), 10);

    let Evaluation { account, digest, .. } = first.clone();
    world.ok(user("ann", "acme"), Command::DeleteImage { account, digest, force: true });

    let referenced = blobs::referenced(&world.kv).unwrap();
    assert!(stored(&world, &first).0.is_empty());
    assert!(referenced.contains(&changed.details) && referenced.contains(&first.details));
}
