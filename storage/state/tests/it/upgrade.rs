//! Gating commands by the cluster version, and raising it.

use crate::queue::check_indexes;
use crate::world::{World, add_image, install, machine, node, user};
use kedge_model::cluster::NodeRole;
use kedge_model::command::{AdmitNode, Command};
use kedge_model::job::{JobKind, JobState};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{Caller, NodeId};
use kedge_state::{event, job, parameter, version};

fn raise(level: u32) -> Command {
    Command::SetClusterLevel { level }
}

fn update_node(node: NodeId, level: u32) -> Command {
    Command::UpdateNode { node, address: "h:1".into(), level, version: format!("0.{level}") }
}

#[test]
fn a_command_newer_than_the_cluster_is_refused_and_changes_nothing() {
    let mut world = World::of_version_1();
    assert_eq!(version::level(&world.kv).unwrap(), 1);
    let put = || Command::PutParameter { name: "a".into(), value: vec![], expect: None };
    let refused = world.refused(node(), put());
    assert_eq!(refused.code, RejectionCode::ClusterVersion);
    assert!(refused.message.contains("version 1") && refused.message.contains("version 2"));
    assert_eq!(world.code(node(), install(1, None)), RejectionCode::ClusterVersion);
    assert_eq!(parameter::parameter(&world.kv, "a").unwrap(), None);
    world.ok(node(), raise(5));
    world.ok(node(), put());
}

#[test]
fn the_first_node_brings_its_version() {
    let mut world = World::of_version_1();
    let old = AdmitNode { level: 1, ..machine("one") };
    assert_eq!(world.code(node(), install(1, Some(old))), RejectionCode::ClusterVersion);
    world.ok(node(), install(1, Some(machine("one"))));
    let version = version::version(&world.kv).unwrap().unwrap();
    assert_eq!((version.level, version.since), (5, world.now));
}

#[test]
fn a_version_is_raised_when_every_node_knows_it_and_never_lowered() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Voter, None);
    let admin = || user("admin", "admin");
    assert_eq!(world.code(user("ann", "acme"), raise(6)), RejectionCode::Forbidden);
    world.ok(Caller::Node(two.id), update_node(two.id, 6));
    let refused = world.refused(admin(), raise(6));
    assert_eq!(refused.code, RejectionCode::ClusterVersion);
    assert!(refused.message.contains("one (node-1, program 0.1.0"), "{refused}");
    assert!(!refused.message.contains("two"), "{refused}");
    world.ok(node(), update_node(NodeId(1), 6));
    world.ok(admin(), raise(6));
    assert_eq!(version::level(&world.kv).unwrap(), 6);
    assert_eq!(world.code(admin(), raise(5)), RejectionCode::ClusterVersion);
    world.ok(admin(), raise(6));
    let events = event::list(&world.kv, &"admin".into()).unwrap();
    let raised = events.iter().filter(|event| event.kind == "system.cluster.version.raised");
    assert_eq!(raised.count(), 2, "from 1 to 5 and from 5 to 6, and not for what was so already");
}

#[test]
fn a_removed_node_does_not_hold_an_upgrade_back() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Learner, None);
    world.ok(node(), update_node(NodeId(1), 6));
    let admin = || user("admin", "admin");
    assert_eq!(world.code(admin(), raise(6)), RejectionCode::ClusterVersion);
    world.ok(admin(), Command::RemoveNode { node: two.id, force: false });
    world.ok(admin(), raise(6));
}

#[test]
fn without_nodes_no_person_vouches_for_a_later_version() {
    let mut world = World::of_version_1();
    assert_eq!(world.code(user("admin", "admin"), raise(5)), RejectionCode::ClusterVersion);
    assert_eq!(world.code(node(), raise(0)), RejectionCode::ClusterVersion);
    world.ok(node(), raise(5));
}

#[test]
fn incompatible_binaries_are_rejected_with_both_versions() {
    let mut world = World::new();
    for (level, word) in [(4, "install a newer release"), (7, "finalize")] {
        let refused = world.refused(node(), update_node(NodeId(1), level));
        assert_eq!(refused.code, RejectionCode::ClusterVersion);
        assert!(refused.message.contains(word), "{refused}");
        assert!(refused.message.contains(&format!("version {level}")), "{refused}");
        assert!(refused.message.contains("the cluster has version 5"), "{refused}");
    }
}

#[test]
fn waiting_and_held_jobs_survive_the_upgrade() {
    let mut world = World::of_version_1();
    for name in ["a", "b", "c", "d"] {
        world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", name))));
    }
    let held = world.lease(JobKind::Analyze);
    let failed = world.lease(JobKind::Analyze);
    let failure = kedge_model::image::Failure { code: "c".into(), message: "m".into() };
    let fail = Command::FailJob { job: failed.id, epoch: failed.epoch, failure, transient: true };
    world.ok(node(), fail);
    let before = job::of_account(&world.kv, &"acme".into(), None, 10).unwrap();
    world.ok(node(), raise(5));
    check_indexes(&world);
    let after = job::of_account(&world.kv, &"acme".into(), None, 10).unwrap();
    assert_eq!(before, after);
    assert_eq!(after.len(), 4);
    let finish = Command::FinishJob { job: held.id, epoch: held.epoch };
    world.ok(node(), finish);
    assert!(world.lease_next(JobKind::Analyze, 1).is_some());
    assert!(world.lease_next(JobKind::Analyze, 1).is_some());
    assert!(world.lease_next(JobKind::Analyze, 1).is_none(), "the failed one waits");
    world.now = world.now.plus_ms(10_000);
    assert_eq!(world.lease_next(JobKind::Analyze, 1).unwrap().id, failed.id);
    let done = job::get(&world.kv, held.id).unwrap().unwrap();
    assert_eq!(done.state, JobState::Done);
    check_indexes(&world);
}
