use crate::world::{World, install, machine, node, user};
use kedge_model::command::{Command, Response};
use kedge_model::limits::{ANSWER_KEPT_MS, PARAMETER_BYTES_MAX, PARAMETER_NAME_BYTES_MAX};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::{Caller, NodeId, RequestId};
use kedge_state::Applier;
use kedge_state::{parameter, version};
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::{Batch, Kv as _, Txn, View as _};
use kedge_storage::memory::MemoryKv;

fn admin() -> Caller {
    user("admin", "admin")
}

fn put(name: &str, value: &[u8], expect: Option<u64>) -> Command {
    Command::PutParameter { name: name.into(), value: value.into(), expect }
}

fn delete(name: &str, expect: Option<u64>) -> Command {
    Command::DeleteParameter { name: name.into(), expect }
}

fn version(response: Response) -> u64 {
    match response {
        Response::Parameter(parameter) => parameter.version,
        other => panic!("a parameter was expected, not {other:?}"),
    }
}

/// Reduces rejections to their codes. Before cluster version 10, a repeated request returns the stored
/// text of earlier releases.
fn codes<T>(responses: &[Result<T, Rejection>]) -> Vec<Result<&T, RejectionCode>> {
    responses.iter().map(|it| it.as_ref().map_err(|rejection| rejection.code)).collect()
}

#[test]
fn a_writer_that_names_a_version_writes_only_over_it() {
    let mut world = World::new();
    let first = version(world.ok(admin(), put("a", b"1", Some(0))));
    assert_eq!(first, world.index);
    assert_eq!(world.code(admin(), put("a", b"2", Some(0))), RejectionCode::VersionConflict);
    let second = version(world.ok(node(), put("a", b"2", Some(first))));
    let refused = world.refused(admin(), put("a", b"3", Some(first)));
    assert_eq!(refused.code, RejectionCode::VersionConflict);
    assert!(refused.message.contains(&second.to_string()), "{refused}");
    version(world.ok(admin(), put("a", b"4", None)));
    assert_eq!(parameter::parameter(&world.kv, "a").unwrap().unwrap().value, b"4");
    assert_eq!(world.code(admin(), delete("a", Some(first))), RejectionCode::VersionConflict);
    world.ok(admin(), delete("a", None));
    assert_eq!(world.code(admin(), delete("a", None)), RejectionCode::ParameterNotFound);
    assert_eq!(world.code(admin(), put("a", b"5", Some(second))), RejectionCode::VersionConflict);
}

#[test]
fn a_repeated_write_does_not_write_over_a_later_one() {
    let mut world = World::new();
    let entry = world.entry(admin(), put("a", b"1", None));
    let first = world.apply(&entry).response;
    world.ok(admin(), put("a", b"2", None));
    assert_eq!(world.apply(&entry).response, first);
    assert_eq!(parameter::parameter(&world.kv, "a").unwrap().unwrap().value, b"2");
}

#[test]
fn fleeting_responses_are_kept_for_minutes() {
    let mut world = World::new();
    let year_ms = 365 * 24 * 3_600_000;
    // The clock of the node that generated the ID has no effect, however wrong it is.
    let entries = [0, year_ms, -year_ms].map(|ahead_ms| {
        let mut entry = world.entry(admin(), put("a", b"1", None));
        entry.request = RequestId::fleeting(world.now.0 + ahead_ms, [7; 7]);
        entry
    });
    let first = entries.each_ref().map(|entry| world.apply(entry).response);
    world.ok(admin(), put("a", b"2", None));
    world.now = world.now.plus_ms(ANSWER_KEPT_MS - 1);
    assert_eq!(world.ok(node(), Command::Prune), Response::Count(0));
    assert_eq!(entries.each_ref().map(|entry| world.apply(entry).response), first);
    assert_eq!(parameter::parameter(&world.kv, "a").unwrap().unwrap().value, b"2");
    world.now = world.now.plus_ms(1);
    assert_eq!(world.ok(node(), Command::Prune), Response::Count(3));
    assert_ne!(world.apply(&entries[0]).response, first[0]);
}

/// Nodes of two releases apply the same entries during an upgrade, so changing this key requires a
/// new cluster version.
#[test]
fn shared_row_key_is_stable() {
    let request = RequestId::fleeting(0x0102_0304_0507, [0xaa; 7]);
    assert_eq!(request.moment(), *b"\xf1ee\x01\x02\x03\x04\x05\x06");
}

#[test]
fn answers_of_one_moment_share_a_row() {
    let mut world = World::of_version_1();
    let mut count = 0;
    let mut next = |world: &World, name: &str| {
        count += 1;
        let mut entry = world.entry(admin(), put(name, b"1", None));
        entry.request = RequestId::fleeting(1_000, [count; 7]);
        entry
    };
    let rows = |world: &World| {
        let prefix = Key::new(Keyspace::Answers).build();
        world.kv.prefix(&prefix, 1_000).unwrap().len()
    };
    // One response predates the cluster version, and the rest exceed one row.
    let long = "n".repeat(PARAMETER_NAME_BYTES_MAX);
    let mut entries = vec![next(&world, "a")];
    let mut first = vec![world.apply(&entries[0]).response];
    world.ok(node(), install(1, Some(machine("one"))));
    for name in std::iter::repeat_n("b", 9).chain([long.as_str(); 60]) {
        entries.push(next(&world, name));
        first.push(world.apply(entries.last().unwrap()).response);
    }
    assert!((2..60).contains(&rows(&world)), "{} rows", rows(&world));
    let before = parameter::parameters(&world.kv, None, 9).unwrap();
    let again: Vec<_> = entries.iter().map(|entry| world.apply(entry).response).collect();
    assert_eq!(codes(&again), codes(&first));
    assert_eq!(parameter::parameters(&world.kv, None, 9).unwrap(), before);
    let unknown = next(&world, "b");
    assert!(!first.contains(&world.apply(&unknown).response), "another request of that moment");

    world.now = world.now.plus_ms(ANSWER_KEPT_MS - 1);
    assert_eq!(world.ok(node(), Command::Prune), Response::Count(0));
    world.now = world.now.plus_ms(1);
    let all = rows(&world) as u64;
    assert_eq!(world.ok(node(), Command::Prune), Response::Count(all));
    assert_eq!(rows(&world), 0);
}

/// Any batching of the log produces the same bytes and responses: in each cluster version, and when
/// the version is raised within a batch.
#[test]
fn answers_do_not_depend_on_batches() {
    for (before, after) in [(1, 1), (1, 5), (1, 6), (5, 5), (5, 6), (6, 6)] {
        check_batches(before, after);
    }
}

fn check_batches(before: u32, after: u32) {
    let mut world = match before {
        1 => World::of_version_1(),
        5 => World::new(),
        _ => World::of_version_6(),
    };
    let (start, seed) = (world.index, world.kv.range(b"", None, false, usize::MAX).unwrap());
    let long = "n".repeat(PARAMETER_NAME_BYTES_MAX);
    let mut log = Vec::new();
    for count in 0..200_u8 {
        let name = if count % 3 == 0 { &long } else { "b" };
        let mut entry = world.entry(admin(), put(name, &[count], None));
        // Every fifth request repeats the previous request.
        let unique = count - u8::from(count % 5 == 4);
        entry.request = RequestId::fleeting(1_000 + i64::from(unique / 90), [unique; 7]);
        log.push(entry);
        if count == 50 && after > before {
            let (node, level) = (NodeId(1), after);
            let (address, version) = ("127.0.0.1:8229".to_owned(), "0.1.0".to_owned());
            let reported = Command::UpdateNode { node, address, level, version };
            log.push(world.entry(Caller::Node(node), reported));
            let mut raise = world.entry(Caller::Node(node), Command::SetClusterLevel { level });
            raise.request = RequestId::fleeting(1_000, [201; 7]);
            log.push(raise);
        }
        if count == 150 {
            // Some responses are pruned in the middle of a batch.
            world.now = world.now.plus_ms(ANSWER_KEPT_MS + 1);
            log.push(world.entry(node(), Command::Prune));
        }
    }
    let alone: Vec<_> = log.iter().map(|entry| world.apply(entry).response).collect();
    assert_eq!(codes(&alone)[4], codes(&alone)[3]);
    assert_eq!(version::level(&world.kv).unwrap(), after);
    for length in [2, 7, 300] {
        let peer = MemoryKv::new();
        let mut batch = Batch::new();
        seed.iter().for_each(|(key, value)| batch.put(key.clone(), value.clone()));
        peer.apply(batch).unwrap();
        let (mut applier, mut index, mut together) = (Applier::default(), start, Vec::new());
        for entries in log.chunks(length) {
            let mut txn = Txn::new(&peer);
            for entry in entries {
                index += 1;
                let applied = applier.apply(&mut txn, entry, index).unwrap();
                txn.add(applied.writes).unwrap();
                together.push(applied.response);
            }
            applier.settle(&mut txn).unwrap();
            peer.apply(txn.into_batch()).unwrap();
        }
        assert!(codes(&together) == codes(&alone), "from {before} to {after}, batches of {length}");
        let [one, other] = [&world.kv, &peer].map(|kv| kv.range(b"", None, false, usize::MAX));
        assert!(one.unwrap() == other.unwrap(), "from {before} to {after}, batches of {length}");
    }
}

#[test]
fn limits_and_rights_hold() {
    let mut world = World::new();
    assert_eq!(world.code(user("ann", "acme"), put("a", b"1", None)), RejectionCode::Forbidden);
    for (command, limit) in [
        (put("", b"1", None), "name must be 1 to 256 bytes"),
        (put(&"a".repeat(PARAMETER_NAME_BYTES_MAX + 1), b"", None), "name must be 1 to 256 bytes"),
        (put("a", &vec![0; PARAMETER_BYTES_MAX + 1], None), "exceeds the limit of 16384 bytes"),
    ] {
        let refused = world.refused(admin(), command);
        assert_eq!(refused.code, RejectionCode::Limit);
        assert!(refused.message.contains(limit), "{refused}");
    }
    world.ok(admin(), put(&"a".repeat(PARAMETER_NAME_BYTES_MAX), &[0; PARAMETER_BYTES_MAX], None));
}

#[test]
fn pages_follow_each_other() {
    let mut world = World::new();
    for name in ["c", "a", "b/x", "b"] {
        world.ok(admin(), put(name, b"", None));
    }
    let names = |after, limit| -> Vec<String> {
        let page = parameter::parameters(&world.kv, after, limit).unwrap();
        page.into_iter().map(|parameter| parameter.name).collect()
    };
    assert_eq!(names(None, 2), ["a", "b"]);
    assert_eq!(names(Some("b"), 9), ["b/x", "c"]);
}

/// Responses to client requests are stored for a day, even if the leader's clock jumps.
#[test]
fn a_clock_that_jumps_forgets_no_answer() {
    let day_ms = 24 * 3_600_000;
    for jump_ms in [3 * day_ms, -3 * day_ms, 0] {
        let mut world = World::of_version_6();
        world.now = world.now.plus_ms(400 * day_ms);
        world.ok(node(), Command::Prune);
        let entry = world.entry(admin(), put("a", b"1", None));
        let first = world.apply(&entry).response;
        world.ok(admin(), put("a", b"2", None));
        let is_known = |world: &mut World| world.apply(&entry).response == first;
        for round in 0..130 {
            // The clock jumps, and is correct again for the second half of the day.
            let wrong_ms = match round {
                0 => jump_ms,
                65 => -jump_ms,
                _ => 0,
            };
            world.now = world.now.plus_ms(wrong_ms + 600_000);
            // The leader repeats pruning immediately while rows remain.
            (0..5).for_each(|_| drop(world.ok(node(), Command::Prune)));
            assert!(is_known(&mut world), "jump of {jump_ms} ms, round {round}");
        }
        for _ in 0..5 * 144 {
            world.now = world.now.plus_ms(600_000);
            world.ok(node(), Command::Prune);
        }
        assert!(!is_known(&mut world), "it is forgotten in the end");
    }
}

/// Simulates a cluster that was stopped for a month or restored from a month-old backup.
#[test]
fn a_long_pause_does_not_keep_answers_for_as_long() {
    let day_ms = 24 * 3_600_000;
    let mut world = World::of_version_6();
    world.ok(node(), Command::Prune);
    world.now = world.now.plus_ms(30 * day_ms);
    let entry = world.entry(admin(), put("a", b"1", None));
    let first = world.apply(&entry).response;
    world.ok(admin(), put("a", b"2", None));
    for _ in 0..3 * 144 {
        world.now = world.now.plus_ms(600_000);
        world.ok(node(), Command::Prune);
    }
    assert_ne!(world.apply(&entry).response, first, "it is forgotten within three days");
}
