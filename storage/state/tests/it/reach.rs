//! Registry connection settings, short-lived tokens and login failures.

use crate::world::{World, node, user};
use kedge_artifact::time::Timestamp;
use kedge_model::command::{Command, PutRegistry, Response, entities};
use kedge_model::image::Failure;
use kedge_model::job::{JobKind, JobState};
use kedge_model::limits::JOB_PATIENCE_MS;
use kedge_model::reach::{Change, Reach, RegistryToken};
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::tokens::{AccountName, Caller, NodeId};
use kedge_state::{event, job, reach, registry};

const NAME: &str = "123456789012.dkr.ecr.us-east-1.amazonaws.com";

fn world() -> World {
    let mut world = World::new();
    (6..=8).for_each(|level| world.raise_to(level));
    world
}

fn put(create: bool) -> Change {
    let entry = PutRegistry {
        account: "acme".into(),
        registry: NAME.into(),
        name: "images of acme".into(),
        kind: RegistryKind::AwsEcr,
        user: "AKIDEXAMPLE".into(),
        sealed_password: Some(b"sealed key".to_vec()),
        verify_tls: true,
        create,
    };
    let reach = Reach {
        certificates: "PEM of acme".into(),
        token_hosts: vec!["tokens.acme.example".into()],
        mirrors: vec!["mirror.acme.example/ecr".into()],
        proxy: "http://proxy.acme.example:3128".into(),
    };
    Change::Put { entry, reach }
}

fn failure() -> Failure {
    Failure { code: "registry_auth_failed".into(), message: "the key is gone".into() }
}

fn pass(of: Timestamp) -> Change {
    let pass = RegistryToken {
        of,
        user: "AWS".into(),
        sealed_password: b"sealed pass".to_vec(),
        made_at: of,
        expires_at: of.plus_ms(1),
    };
    Change::Made { account: "acme".into(), registry: NAME.into(), pass }
}

fn record_login(of: Timestamp, failure: Option<Failure>) -> Change {
    Change::Tried { account: "acme".into(), registry: NAME.into(), of, failure }
}

fn entity(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Reach(change)))
}

/// Returns changes that add one row of each kind to the account `acme`, with the clock stopped.
pub(crate) fn changes(now: Timestamp) -> Vec<(Caller, Change)> {
    let by_node = |change| (node(), change);
    vec![
        (user("ann", "acme"), put(true)),
        by_node(pass(now)),
        by_node(record_login(now, Some(failure()))),
    ]
}

fn row(world: &World) -> Registry {
    registry::get(&world.kv, &AccountName::from("acme"), NAME).unwrap().unwrap()
}

fn kinds(world: &World) -> Vec<String> {
    let rows = event::list(&world.kv, &"acme".into()).unwrap();
    rows.into_iter().map(|event| event.kind).filter(|kind| kind.contains(".login.")).collect()
}

#[test]
fn a_token_is_bound_to_the_current_credentials() {
    let mut world = world();
    world.ok(user("ann", "acme"), entity(put(true)));
    let first = row(&world);
    world.ok(node(), entity(pass(first.last_updated)));
    assert_eq!(reach::pass(&world.kv, &first).unwrap().unwrap().user, "AWS");
    world.now = world.now.plus_ms(5);
    world.ok(user("ann", "acme"), entity(put(false)));
    assert_eq!(reach::pass(&world.kv, &row(&world)).unwrap(), None);
    // This token was obtained before the change, with credentials that are no longer stored.
    world.ok(node(), entity(pass(first.last_updated)));
    assert_eq!(reach::pass(&world.kv, &row(&world)).unwrap(), None);
    let delete = Command::DeleteRegistry { account: "acme".into(), registry: NAME.into() };
    world.ok(user("ann", "acme"), delete);
    assert_eq!(reach::get(&world.kv, &"acme".into(), NAME).unwrap(), None);
}

#[test]
fn login_failure_and_recovery_are_each_reported_once() {
    let mut world = world();
    world.ok(user("ann", "acme"), entity(put(true)));
    let of = row(&world).last_updated;
    world.ok(node(), entity(record_login(of, None)));
    assert_eq!(kinds(&world), Vec::<String>::new());
    world.ok(node(), entity(record_login(of, Some(failure()))));
    let since = world.now;
    world.now = world.now.plus_ms(60_000);
    world.ok(node(), entity(record_login(of, Some(failure()))));
    assert_eq!(kinds(&world), ["user.registry.login.failed"]);
    assert_eq!(reach::trouble(&world.kv, &row(&world)).unwrap().unwrap().since, since);
    world.ok(node(), entity(record_login(of, None)));
    assert_eq!(kinds(&world), ["user.registry.login.restored", "user.registry.login.failed"]);
    assert_eq!(reach::trouble(&world.kv, &row(&world)).unwrap(), None);
}

#[test]
fn a_job_waits_for_a_registry_and_is_not_lost() {
    let mut world = world();
    let add = crate::world::add_image("acme", "1");
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add)));
    let lease = |world: &mut World| {
        let until = world.now.plus_ms(60_000);
        let command = Command::LeaseNext { kind: JobKind::Analyze, node: NodeId(1), until };
        match world.ok(node(), command) {
            Response::Job(job) => Some(*job),
            _ => None,
        }
    };
    for _ in 0..20 {
        let job = lease(&mut world).expect("it is due");
        let until = world.now.plus_ms(3_600_000);
        let wait = Change::Wait { job: job.id, epoch: job.epoch, failure: failure(), until };
        world.ok(node(), entity(wait));
        let job = job::get(&world.kv, job.id).unwrap().unwrap();
        assert_eq!((job.state, job.attempts, job.not_before), (JobState::Ready, 0, until));
        assert!(lease(&mut world).is_none(), "not before its time");
        world.now = until;
    }
    // Postponement is limited too.
    world.now = world.now.plus_ms(JOB_PATIENCE_MS);
    let job = lease(&mut world).expect("it is due");
    let until = world.now.plus_ms(3_600_000);
    let wait = Change::Wait { job: job.id, epoch: job.epoch, failure: failure(), until };
    world.ok(node(), entity(wait));
    assert_eq!(job::get(&world.kv, job.id).unwrap().unwrap().attempts, 1);
}
