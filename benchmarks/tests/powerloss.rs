//! Tests the power loss model on a real program: correct syncing loses nothing, and a missing sync
//! is detected.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};

use kedge_benchmarks::powerloss::disk::Survival;
use kedge_benchmarks::powerloss::{self, Cut, Damage};
use kedge_rig::random::Random;

/// Runs `scribe` and cuts the power. Returns the acknowledged values whose files were lost, and the
/// number lost from the log.
fn lost_by(habit: &str, keep: Survival, seed: u64) -> (BTreeSet<u32>, usize, Damage) {
    let dir = tempfile::tempdir().unwrap();
    let library = powerloss::build(dir.path()).unwrap();
    let (root, side) = (dir.path().join("data"), dir.path().join("side"));
    let cut = Cut::watch(&library, &root, &side, seed).unwrap();
    let outcome = Command::new(env!("CARGO_BIN_EXE_scribe"))
        .arg(&root)
        .arg(habit)
        .envs(cut.environment())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(outcome.status.success(), "{}", String::from_utf8_lossy(&outcome.stderr));
    let said = String::from_utf8(outcome.stdout).unwrap();
    let acknowledged: Vec<u32> = said.lines().map(|line| line.parse().unwrap()).collect();
    assert_eq!(acknowledged.len(), 200);
    let damage = cut.strike(keep, &mut Random::new(seed)).unwrap();
    let is_there = |number: &u32| {
        let content = fs::read_to_string(root.join(format!("value-{number}")));
        content.is_ok_and(|text| text == number.to_string())
    };
    let lost = acknowledged.iter().copied().filter(|number| !is_there(number)).collect();
    let log = fs::read(root.join("log")).unwrap();
    let (records, _) = log.as_chunks();
    let kept = records.iter().zip(0_u32..).filter(|(b, i)| **b == i.to_le_bytes()).count();
    (lost, acknowledged.len() - kept, damage)
}

#[test]
fn a_program_that_syncs_loses_nothing() {
    for (seed, keep) in
        [(1, Survival::Nothing), (2, Survival::Pieces(4_096)), (3, Survival::Pieces(512))]
    {
        let (lost, lost_of_log, damage) = lost_by("right", keep, seed);
        assert!(
            lost.is_empty() && lost_of_log == 0,
            "{keep:?}: {lost:?}, {lost_of_log} of the log"
        );
        assert!(damage.changes_count > 1_000, "{damage:?}");
        assert_eq!(damage.unsynced_bytes, 0);
    }
}

#[test]
fn a_program_that_forgets_to_sync_is_caught() {
    let (lost, lost_of_log, damage) = lost_by("no-sync", Survival::Nothing, 1);
    assert_eq!((lost.len(), lost_of_log), (200, 200), "{damage:?}");
    assert!(damage.unsynced_bytes > 0);
    let (some, _, _) = lost_by("no-sync", Survival::Pieces(4_096), 2);
    assert!(!some.is_empty() && some.len() < 200, "{}", some.len());
}

#[test]
fn a_missing_directory_sync_is_detected() {
    let (lost, lost_of_log, damage) = lost_by("no-dir-sync", Survival::Nothing, 1);
    assert!(lost.len() > 100, "{}", lost.len());
    assert_eq!(lost_of_log, 0);
    assert!(damage.unsynced_names_count > 0);
}
