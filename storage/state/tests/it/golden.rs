//! Golden bytes of every row and of the log entry. A difference here is a change to the on-disk
//! format, which needs a new version with a migration instead. Replaying a log must always produce
//! the same bytes, including logs from before the cluster had a version.

use crate::world::{World, add_image, install, machine, node, result, user};
use kedge_artifact::digest::Digest;
use kedge_model::cluster::NodeRole;
use kedge_model::command::{
    ActivateGeneration, AdmitNode, ChangedVulnerabilities, Command, FinishSync, ImageChange,
    PutDriver, PutRegistry, PutVex, ReadmitNode, RecordChanges,
};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::feed::{DriverReport, DriverSettings, DriverStatus, Generation};
use kedge_model::image::Failure;
use kedge_model::job::JobKind;
use kedge_model::registry::RegistryKind;
use kedge_model::tokens::{Epoch, JobId, NodeId};
use kedge_state::encode_entry;
use kedge_storage::codec;
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;

fn registry() -> Command {
    Command::PutRegistry(Box::new(PutRegistry {
        account: "acme".into(),
        registry: "h.io".into(),
        name: "h".into(),
        kind: RegistryKind::DockerV2,
        user: "bob".into(),
        sealed_password: Some(vec![1, 2, 3]),
        verify_tls: true,
        create: true,
    }))
}

fn evaluation(world: &World) -> Evaluation {
    Evaluation {
        account: "acme".into(),
        digest: Digest::of(b"x"),
        tag: "h.io/team/app:1".into(),
        policy: "default".into(),
        document: Digest::of(b"default policy"),
        sbom: Digest::of(b"sbom"),
        generation: "g".into(),
        engine: "1".into(),
        action: Action::Warn,
        at: world.now,
        details: Digest::of(b"details"),
    }
}

/// Adds a row of every kind in version 1.
pub(crate) fn fill(world: &mut World) {
    world.ok(user("ann", "acme"), registry());
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "x"))));
    let job = world.lease(JobKind::Analyze);
    let done =
        Command::FinishAnalysis { job: job.id, epoch: job.epoch, result: Box::new(result()) };
    world.ok(node(), done);
    let evaluation = evaluation(world);
    world.ok(node(), Command::RecordEvaluation(Box::new(evaluation)));
    let activate = ActivateGeneration {
        job: None,
        generation: Some(Generation {
            id: "g".into(),
            blob: Digest::of(b"g"),
            bytes: 7,
            built_at: world.now,
            record_count: 3,
            imported: false,
        }),
        drivers: vec![DriverStatus {
            name: "osv".into(),
            record_count: 3,
            last_success: Some(world.now),
            error: String::new(),
        }],
    };
    world.ok(node(), Command::ActivateGeneration(Box::new(activate)));
}

/// Adds a row of every additional kind in a cluster of version 5.
pub(crate) fn fill_2(world: &mut World) {
    for name in ["y", "z"] {
        world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", name))));
    }
    let job = world.lease_next(JobKind::Analyze, 1).unwrap();
    let failure = Failure { code: "c".into(), message: "m".into() };
    let fail = Command::FailJob { job: job.id, epoch: job.epoch, failure, transient: true };
    world.ok(node(), fail);
    world.lease_next(JobKind::Analyze, 1).unwrap();
    world.join("two", NodeRole::Voter, None);
    let put = Command::PutParameter { name: "p".into(), value: vec![1, 2], expect: Some(0) };
    world.ok(node(), put);
}

/// Returns the count and digest of the rows in some keyspaces.
pub(crate) fn rows(world: &World, keyspaces: &[Keyspace]) -> String {
    let mut found = String::new();
    for keyspace in keyspaces {
        let rows = world.kv.prefix(&[*keyspace as u8], 1_000).unwrap();
        if rows.is_empty() {
            continue;
        }
        let all: Vec<u8> =
            rows.iter().flat_map(|(key, value)| [&key[..], value].concat()).collect();
        found.push_str(&format!("{keyspace:?} {} {}\n", rows.len(), Digest::of(&all).short()));
    }
    found
}

fn check(world: &World, file: &str) {
    let mut found = rows(world, Keyspace::ALL);
    let entry = world.entry(user("ann", "acme"), registry());
    let bytes = encode_entry(&entry).unwrap();
    found.push_str(&format!("entry {} {}\n", bytes.len(), Digest::of(&bytes).short()));
    let path = format!("{}/testdata/{file}", env!("CARGO_MANIFEST_DIR"));
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(found, expected, "the format on disk changed; expected {path}");
}

#[test]
fn rows_of_version_1_keep_their_bytes() {
    let mut world = World::of_version_1();
    fill(&mut world);
    check(&world, "rows-v1.txt");
}

#[test]
fn rows_of_version_5_keep_their_bytes() {
    let mut world = World::new();
    fill(&mut world);
    fill_2(&mut world);
    check(&world, "rows-v5.txt");
}

/// Pins the log encoding of the commands of version 2.
#[test]
fn commands_of_version_2_keep_their_bytes() {
    let world = World::new();
    let until = world.now;
    let commands = [
        Command::LeaseNext { kind: JobKind::Evaluate, node: NodeId(3), until },
        Command::ExpireHeld { held: vec![(JobId(4), Epoch(5), until)] },
        Command::PutParameter { name: "n".into(), value: vec![6], expect: Some(7) },
        Command::DeleteParameter { name: "n".into(), expect: None },
        install(8, Some(AdmitNode { level: 2, ..machine("m") })),
        Command::RetireAuthority { digest: [9; 32] },
        Command::CreateJoinToken {
            hash: [10; 32],
            role: NodeRole::Learner,
            replaces: Some(NodeId(11)),
            valid_ms: 12,
        },
        Command::RevokeJoinToken { hash: [13; 32] },
        Command::AdmitNode(Box::new(AdmitNode { level: 2, ..machine("m") })),
        Command::ReadmitNode(Box::new(ReadmitNode { old: NodeId(14), public_key: [15; 32] })),
        Command::UpdateNode {
            node: NodeId(16),
            address: "h:1".into(),
            level: 17,
            version: "v".into(),
        },
        Command::SetNodeRole { node: NodeId(18), role: NodeRole::Worker },
        Command::DrainNode { node: NodeId(19), drain: true },
        Command::RemoveNode { node: NodeId(20), force: true },
        Command::SetClusterLevel { level: 21 },
        Command::FinishEvaluation {
            job: JobId(22),
            epoch: Epoch(23),
            evaluations: vec![evaluation(&world)],
        },
    ];
    check_commands(&world, &commands, "commands-v2.txt");
}

/// Pins the log encoding of the commands of version 3.
#[test]
fn commands_of_version_3_keep_their_bytes() {
    let world = World::new();
    let digest = Digest::of(b"x");
    let settings = DriverSettings {
        enabled: Some(true),
        schedule: Some("60".into()),
        base_url: Some("b".into()),
        proxy: Some("p".into()),
        ca_pem: Some("c".into()),
        bytes_per_second: Some(1),
        sealed_token: vec![2],
    };
    let put = PutDriver { name: "osv".into(), settings, expect: Some(3) };
    let report = DriverReport {
        name: "osv".into(),
        record_count: 4,
        record_change: -5,
        last_attempt: Some(world.now),
        last_success: None,
        received_bytes: 6,
        failure_count: 7,
        not_before: Some(world.now),
        error: "e".into(),
    };
    let (job, epoch) = (JobId(8), Epoch(9));
    let changed = |count| ChangedVulnerabilities { count, ids: vec!["CVE-1".into()] };
    let change = ImageChange {
        account: "acme".into(),
        digest,
        added: changed(1),
        updated: changed(2),
        removed: changed(3),
    };
    let done = Some(("acme".into(), digest));
    let vex = PutVex {
        account: "acme".into(),
        name: "n".into(),
        document: digest,
        author: "a".into(),
        statement_count: 10,
    };
    let commands = [
        Command::LeaseNext { kind: JobKind::Refresh, node: NodeId(3), until: world.now },
        Command::PutDriver(Box::new(put)),
        Command::SyncDrivers { drivers: vec!["osv".into()], force: true },
        Command::FinishSync(Box::new(FinishSync {
            job,
            epoch,
            generation: None,
            reports: vec![report],
        })),
        Command::RollBackFeeds { from: "g".into() },
        Command::ReleaseFeeds,
        Command::RecordChanges(Box::new(RecordChanges { job, epoch, changes: vec![change], done })),
        Command::PutVex(Box::new(vex)),
        Command::DeleteVex { account: "acme".into(), name: "n".into() },
    ];
    check_commands(&world, &commands, "commands-v3.txt");
}

fn check_commands(world: &World, commands: &[Command], file: &str) {
    let mut found = String::new();
    for command in commands {
        let text = format!("{command:?}");
        let word = text.split([' ', '(', '{']).next().unwrap();
        let bytes = encode_entry(&world.entry(node(), command.clone())).unwrap();
        found.push_str(&format!("{word} {} {}\n", bytes.len(), Digest::of(&bytes).short()));
    }
    let path = format!("{}/testdata/{file}", env!("CARGO_MANIFEST_DIR"));
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(found, expected, "the format of the log changed; expected {path}");
}

#[test]
fn a_digest_is_stored_as_its_bytes() {
    // The encoding reads them as floats, so these include a signaling NaN, a quiet one and a negative zero.
    let words = [0x7ff0_0000_0000_0001_u64, u64::MAX, 1 << 63, 0x0102_0304_0506_0708];
    let bytes = words.map(u64::to_le_bytes).concat();
    let digest = Digest::from_bytes(bytes.clone().try_into().unwrap());

    let mut encoded = Vec::new();
    codec::encode_message("digest", &digest, &mut encoded).unwrap();

    assert_eq!(encoded, bytes);
    assert_eq!(codec::decode_message("digest", &encoded), Ok(digest));
}
