//! The status of a verdict always describes the newest entry of its history.

use crate::policies::analyzed;
use crate::world::{World, node};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::command::Command;
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::refresh::VerdictUpdate;
use kedge_model::verdict::{Change, Inputs, LEVEL, VerdictStatus};
use kedge_state::{evaluation, verdict};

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
