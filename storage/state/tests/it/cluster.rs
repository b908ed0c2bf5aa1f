//! Nodes, join tokens and cluster CAs.

use crate::queue::check_indexes;
use crate::world::{World, add_image, install, machine, node, user};
use kedge_artifact::digest::Digest;
use kedge_model::cluster::{Node, NodeRole, NodeState};
use kedge_model::command::{AdmitNode, Command, ReadmitNode, Response};
use kedge_model::event::Event;
use kedge_model::job::{JobKind, JobState};
use kedge_model::limits::{
    AUTHORITIES_MAX, JOIN_TOKEN_MS_MAX, JOIN_TOKENS_MAX, NODES_MAX, VOTERS_MAX,
};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{Caller, NodeId};
use kedge_state::{authority, event, job, token};

fn admin() -> Caller {
    user("admin", "admin")
}

fn token(hash: u8, valid_ms: i64) -> Command {
    let (role, replaces) = (NodeRole::Voter, None);
    Command::CreateJoinToken { hash: [hash; 32], role, replaces, valid_ms }
}

fn admit(hash: u8, name: &str) -> Command {
    Command::AdmitNode(Box::new(AdmitNode { token: [hash; 32], ..machine(name) }))
}

fn of(response: Response) -> Node {
    match response {
        Response::Node(node) => *node,
        other => panic!("a node was expected, not {other:?}"),
    }
}

fn remove(node: NodeId, force: bool) -> Command {
    Command::RemoveNode { node, force }
}

fn role(node: NodeId, role: NodeRole) -> Command {
    Command::SetNodeRole { node, role }
}

fn stored(world: &World, id: NodeId) -> Node {
    kedge_state::node::node(&world.kv, id).unwrap().unwrap()
}

/// Returns the event types of the `admin` account, newest first.
fn kinds(world: &World) -> Vec<String> {
    let events = event::list(&world.kv, &"admin".into()).unwrap();
    events.into_iter().map(|event| event.kind).collect()
}

#[test]
fn the_first_authority_brings_the_first_node_and_only_once() {
    let mut world = World::of_version_1();
    let first = || install(1, Some(machine("one")));
    assert_eq!(world.code(admin(), first()), RejectionCode::Forbidden);
    assert_eq!(world.code(Caller::Node(NodeId(2)), first()), RejectionCode::Forbidden);
    let one = of(world.ok(node(), first()));
    assert_eq!((one.id, one.role, one.state), (NodeId(1), NodeRole::Voter, NodeState::Active));
    let again = install(2, Some(machine("other")));
    assert_eq!(world.code(node(), again), RejectionCode::Initialised);
    assert_eq!(kedge_state::node::nodes(&world.kv).unwrap(), [one]);
    assert!(world.events.contains(&Event::ClusterChanged));
}

#[test]
fn the_newest_authority_signs_and_stays() {
    let mut world = World::new();
    world.ok(node(), install(2, None));
    let digests = |world: &World| -> Vec<u8> {
        authority::authorities(&world.kv).unwrap().iter().map(|known| known.digest[0]).collect()
    };
    assert_eq!(digests(&world), [2, 1], "newest first");
    assert_eq!(world.code(node(), install(2, None)), RejectionCode::AuthorityState);
    let retire = |n: u8| Command::RetireAuthority { digest: [n; 32] };
    assert_eq!(world.code(user("ann", "acme"), retire(1)), RejectionCode::Forbidden);
    assert_eq!(world.code(admin(), retire(2)), RejectionCode::AuthorityState, "it signs");
    assert_eq!(world.code(admin(), retire(9)), RejectionCode::AuthorityState, "unknown");
    world.ok(admin(), retire(1));
    assert_eq!(digests(&world), [2]);
    for n in 3..=AUTHORITIES_MAX as u8 + 1 {
        world.ok(node(), install(n, None));
    }
    let refused = world.refused(node(), install(100, None));
    assert!(refused.message.contains("limit of 4 trusted CAs"), "{refused}");
}

#[test]
fn a_token_is_used_once() {
    let mut world = World::new();
    world.ok(admin(), token(7, 1_000));
    assert_eq!(world.code(node(), admit(8, "two")), RejectionCode::JoinTokenRefused);
    assert_eq!(world.code(admin(), admit(7, "two")), RejectionCode::Forbidden);
    let entry = world.entry(node(), admit(7, "two"));
    let first = world.apply(&entry).response;
    let two = of(first.clone().unwrap());
    assert_eq!(two.id, NodeId(world.index), "the number is the index of the admission");
    assert_eq!(world.apply(&entry).response, first, "the same request has the same answer");
    let refused = world.refused(node(), admit(7, "three"));
    assert_eq!(refused.code, RejectionCode::JoinTokenRefused);
    assert!(refused.message.contains(&two.id.to_string()), "{refused}");
    assert_eq!(kedge_state::node::nodes(&world.kv).unwrap().len(), 2);
    assert_eq!(token::token(&world.kv, &[7; 32]).unwrap().unwrap().used_by, Some(two.id));
}

#[test]
fn a_token_is_invalid_after_expiry_or_revocation() {
    let mut world = World::new();
    world.ok(admin(), token(7, 1_000));
    world.now = world.now.plus_ms(1_000);
    let refused = world.refused(node(), admit(7, "two"));
    assert_eq!(refused.code, RejectionCode::JoinTokenRefused);
    assert!(refused.message.contains("expired"), "{refused}");
    world.ok(admin(), token(8, 1_000));
    assert_eq!(token::token(&world.kv, &[7; 32]).unwrap(), None, "spent ones are forgotten");
    let revoke = || Command::RevokeJoinToken { hash: [8; 32] };
    assert_eq!(world.code(user("ann", "acme"), revoke()), RejectionCode::Forbidden);
    world.ok(admin(), revoke());
    assert_eq!(world.code(admin(), revoke()), RejectionCode::JoinTokenRefused);
    assert_eq!(world.code(node(), admit(8, "two")), RejectionCode::JoinTokenRefused);
}

#[test]
fn tokens_are_for_administrators_and_within_limits() {
    let mut world = World::new();
    assert_eq!(world.code(user("ann", "acme"), token(7, 1_000)), RejectionCode::Forbidden);
    for valid_ms in [i64::MIN, 0, JOIN_TOKEN_MS_MAX + 1, i64::MAX] {
        let refused = world.refused(admin(), token(7, valid_ms));
        assert!(refused.message.contains("lifetime of a join token"), "{refused}");
    }
    assert_eq!(world.code(admin(), token(0, 1_000)), RejectionCode::Invalid, "means no token");
    for n in 1..=JOIN_TOKENS_MAX as u8 {
        world.ok(admin(), token(n, 1_000));
    }
    assert_eq!(world.code(admin(), token(1, 1_000)), RejectionCode::Invalid, "exists");
    let refused = world.refused(admin(), token(200, 1_000));
    assert!(refused.message.contains("limit of 64 unused join tokens"), "{refused}");
    world.now = world.now.plus_ms(1_000);
    world.ok(admin(), token(200, 1_000));
}

#[test]
fn a_refused_admission_leaves_the_token() {
    let mut world = World::new();
    world.ok(admin(), token(7, 1_000));
    let good = AdmitNode { token: [7; 32], ..machine("two") };
    let bad = [
        (AdmitNode { address: "nowhere".into(), ..good.clone() }, RejectionCode::Invalid),
        (AdmitNode { name: "a b".into(), ..good.clone() }, RejectionCode::Invalid),
        (AdmitNode { level: 4, ..good.clone() }, RejectionCode::ClusterVersion),
        (AdmitNode { level: 7, ..good.clone() }, RejectionCode::ClusterVersion),
        (AdmitNode { version: "v".repeat(65), ..good.clone() }, RejectionCode::Limit),
        (
            AdmitNode { public_key: machine("one").public_key, ..good.clone() },
            RejectionCode::NodeState,
        ),
    ];
    for (command, code) in bad {
        assert_eq!(world.code(node(), Command::AdmitNode(Box::new(command))), code);
    }
    world.ok(node(), Command::AdmitNode(Box::new(good)));
}

#[test]
fn numbers_and_names_are_unique() {
    let mut world = World::new();
    let mut ids = vec![NodeId(1)];
    let mut keyed = |world: &mut World, name: &str, key: &str| {
        let hash = *Digest::of(key.as_bytes()).as_bytes();
        let make = Command::CreateJoinToken {
            hash,
            role: NodeRole::Worker,
            replaces: None,
            valid_ms: 1_000,
        };
        world.ok(admin(), make);
        let command = AdmitNode { token: hash, public_key: hash, ..machine(name) };
        let node = of(world.ok(node(), Command::AdmitNode(Box::new(command))));
        assert!(!ids.contains(&node.id));
        ids.push(node.id);
        node
    };
    assert_eq!(keyed(&mut world, "one", "a").name, "one-2");
    assert_eq!(keyed(&mut world, "one", "b").name, "one-3");
    let long = "n".repeat(64);
    assert_eq!(keyed(&mut world, &long, "c").name, long);
    assert_eq!(keyed(&mut world, &long, "d").name, format!("{}-2", "n".repeat(62)));
    let second = kedge_state::node::nodes(&world.kv).unwrap()[1].id;
    world.ok(admin(), remove(second, false));
    assert_eq!(keyed(&mut world, "one", "e").name, "one-2", "a removed node's name is free");
}

#[test]
fn nodes_and_voters_are_limited() {
    let mut world = World::new();
    for n in 2..=VOTERS_MAX {
        world.join(&format!("v{n}"), NodeRole::Voter, None);
    }
    let first = kedge_state::node::nodes(&world.kv).unwrap()[0].id;
    let worker = world.join("w", NodeRole::Learner, None);
    let refused = world.refused(admin(), role(worker.id, NodeRole::Voter));
    assert!(refused.message.contains("limit of 7 voters"), "{refused}");
    let instead = world.join("instead", NodeRole::Voter, Some(first));
    assert_eq!(instead.replaces, Some(first), "a replacement is no voter more");
    for n in kedge_state::node::nodes(&world.kv).unwrap().len()..NODES_MAX {
        world.join(&format!("w{n}"), NodeRole::Worker, None);
    }
    world.ok(admin(), token(7, 1_000));
    let refused = world.refused(node(), admit(7, "more"));
    assert!(refused.message.contains("limit of 64 nodes"), "{refused}");
}

#[test]
fn roles_change_step_by_step() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Worker, None).id;
    assert_eq!(
        world.code(user("ann", "acme"), role(two, NodeRole::Learner)),
        RejectionCode::Forbidden
    );
    assert_eq!(world.code(admin(), role(two, NodeRole::Voter)), RejectionCode::NodeState);
    for next in [NodeRole::Learner, NodeRole::Voter] {
        assert_eq!(of(world.ok(admin(), role(two, next))).role, next);
    }
    assert_eq!(world.code(admin(), role(two, NodeRole::Worker)), RejectionCode::NodeState);
    world.ok(admin(), role(NodeId(1), NodeRole::Learner));
    assert_eq!(world.code(admin(), role(two, NodeRole::Learner)), RejectionCode::QuorumAtRisk);
    assert_eq!(kinds(&world)[..2], ["system.cluster.node.demoted", "system.cluster.node.promoted"]);
    let before = kinds(&world).len();
    world.ok(admin(), role(two, NodeRole::Voter));
    assert_eq!(kinds(&world).len(), before, "what is so already is no event");
    assert_eq!(world.code(admin(), role(NodeId(99), NodeRole::Voter)), RejectionCode::NodeNotFound);
}

#[test]
fn voter_removal_preserves_a_quorum() {
    let mut world = World::new();
    assert_eq!(
        world.code(admin(), remove(NodeId(1), true)),
        RejectionCode::QuorumAtRisk,
        "the last"
    );
    let two = world.join("two", NodeRole::Voter, None).id;
    let three = world.join("three", NodeRole::Voter, None).id;
    assert_eq!(world.code(user("ann", "acme"), remove(two, true)), RejectionCode::Forbidden);
    assert_eq!(of(world.ok(admin(), remove(two, false))).state, NodeState::Removed);
    assert_eq!(world.code(admin(), remove(two, true)), RejectionCode::NodeState, "gone is gone");
    let refused = world.refused(admin(), remove(three, false));
    assert_eq!(refused.code, RejectionCode::QuorumAtRisk);
    assert!(refused.message.contains("force"), "{refused}");
    world.ok(admin(), remove(three, true));
    assert_eq!(world.code(admin(), remove(NodeId(1), true)), RejectionCode::QuorumAtRisk);
}

#[test]
fn a_voter_that_another_replaces_goes_without_force() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Voter, Some(NodeId(1))).id;
    world.ok(Caller::Node(two), remove(NodeId(1), false));
    assert_eq!(stored(&world, NodeId(1)).state, NodeState::Removed);
    assert_eq!(world.code(admin(), remove(two, true)), RejectionCode::QuorumAtRisk);
    let gone = Command::CreateJoinToken {
        hash: [7; 32],
        role: NodeRole::Voter,
        replaces: Some(NodeId(1)),
        valid_ms: 1,
    };
    assert_eq!(world.code(admin(), gone), RejectionCode::NodeState);
}

#[test]
fn a_removed_node_s_jobs_are_free_at_once_and_cost_no_attempt() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Worker, None).id;
    for name in ["x", "y"] {
        world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", name))));
    }
    let theirs = world.lease_next(JobKind::Analyze, two.0).unwrap();
    let mine = world.lease_next(JobKind::Analyze, 1).unwrap();
    world.ok(admin(), remove(two, false));
    check_indexes(&world);
    let state = |id| job::get(&world.kv, id).unwrap().unwrap().state;
    assert_eq!((state(theirs.id), state(mine.id)), (JobState::Ready, JobState::Leased));
    assert!(world.lease_next(JobKind::Analyze, two.0).is_none(), "it gets nothing any more");
    let again = world.lease_next(JobKind::Analyze, 1).unwrap();
    assert_eq!((again.id, again.attempts), (theirs.id, 1));
    let late = Command::FinishJob { job: theirs.id, epoch: theirs.epoch };
    assert_eq!(world.code(Caller::Node(two), late), RejectionCode::NodeState);
}

#[test]
fn nothing_a_removed_node_proposes_is_applied() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Voter, None).id;
    let entry = world.entry(Caller::Node(two), remove(two, true));
    let first = world.apply(&entry).response;
    assert!(first.is_ok(), "a node may take itself out");
    assert_eq!(world.apply(&entry).response, first, "and is told so again");
    for command in [install(7, None), Command::Prune, remove(NodeId(1), true)] {
        assert_eq!(world.code(Caller::Node(two), command), RejectionCode::NodeState);
    }
}

#[test]
fn a_draining_node_gets_no_work_until_it_returns() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Worker, None).id;
    let drain = |drain| Command::DrainNode { node: two, drain };
    assert_eq!(world.code(user("ann", "acme"), drain(true)), RejectionCode::Forbidden);
    assert_eq!(world.code(node(), drain(true)), RejectionCode::Forbidden, "not for another node");
    world.ok(Caller::Node(two), drain(true));
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "x"))));
    assert!(world.lease_next(JobKind::Analyze, two.0).is_none());
    assert!(world.lease_next(JobKind::Analyze, 99).is_none(), "nor does an unknown one");
    let job = world.next(JobKind::Analyze).unwrap().id;
    let lease = Command::LeaseJob { job, node: two, until: world.now.plus_ms(1_000) };
    assert_eq!(world.code(node(), lease), RejectionCode::NodeState);
    world.events.clear();
    world.ok(admin(), drain(false));
    assert!(world.events.contains(&Event::JobReady(JobKind::Analyze)), "workers look again");
    assert!(world.lease_next(JobKind::Analyze, two.0).is_some());
}

#[test]
fn only_the_node_itself_updates_its_address() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Voter, None).id;
    let tell = |address: &str| Command::UpdateNode {
        node: two,
        address: address.into(),
        level: 6,
        version: "0.2.0".into(),
    };
    for other in [node(), admin()] {
        assert_eq!(world.code(other, tell("h:1")), RejectionCode::Forbidden);
    }
    assert_eq!(world.code(Caller::Node(two), tell("h")), RejectionCode::Invalid);
    world.ok(Caller::Node(two), tell("h:1"));
    let node = stored(&world, two);
    assert_eq!((node.address.as_str(), node.level, node.version.as_str()), ("h:1", 6, "0.2.0"));
    let count = kinds(&world).len();
    world.ok(Caller::Node(two), tell("h:1"));
    assert_eq!(kinds(&world).len(), count, "saying the same again is no event");
    world.ok(admin(), remove(two, true));
    assert_eq!(world.code(Caller::Node(two), tell("h:2")), RejectionCode::NodeState);
}

#[test]
fn a_node_that_lost_its_log_comes_back_under_a_new_number() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Voter, None).id;
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "x"))));
    let held = world.lease_next(JobKind::Analyze, two.0).unwrap();
    let back = |old| Command::ReadmitNode(Box::new(ReadmitNode { old, public_key: [9; 32] }));
    for other in [node(), admin()] {
        assert_eq!(world.code(other, back(two)), RejectionCode::Forbidden);
    }
    let new = of(world.ok(Caller::Node(two), back(two)));
    assert_eq!(new.id, NodeId(world.index));
    assert_eq!((new.name.as_str(), new.role, new.replaces), ("two", NodeRole::Voter, Some(two)));
    let old = stored(&world, two);
    assert_eq!((old.name.as_str(), old.state), ("two-lost", NodeState::Draining));
    let job = job::get(&world.kv, held.id).unwrap().unwrap();
    assert_eq!(job.state, JobState::Ready, "nobody works on it any more");
    assert_eq!(of(world.ok(Caller::Node(two), back(two))), new, "asked again, answered again");
    let other = ReadmitNode { old: two, public_key: [8; 32] };
    let other = Command::ReadmitNode(Box::new(other));
    let refused = world.refused(Caller::Node(two), other);
    assert_eq!(refused.code, RejectionCode::NodeState, "there is one new number, not two");
    assert!(refused.message.contains(&new.id.to_string()), "{refused}");
    // The reconciler removes the old ID once the new node is a voter.
    world.ok(node(), remove(two, false));
    check_indexes(&world);
}

#[test]
fn every_change_records_an_admin_event() {
    let mut world = World::new();
    let two = world.join("two", NodeRole::Learner, None).id;
    world.ok(admin(), Command::DrainNode { node: two, drain: true });
    world.ok(admin(), Command::DrainNode { node: two, drain: false });
    world.ok(admin(), remove(two, false));
    let mut kinds = kinds(&world);
    kinds.reverse();
    let expected = [
        "node.added",
        "version.raised",
        "authority.installed",
        "token.created",
        "node.added",
        "node.draining",
        "node.returned",
        "node.removed",
    ];
    assert_eq!(kinds, expected.map(|kind| format!("system.cluster.{kind}")));
    let events = event::list(&world.kv, &"acme".into()).unwrap();
    assert!(events.is_empty(), "tenants are told nothing of it");
}
