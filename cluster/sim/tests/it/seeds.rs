//! Runs eight seeds, or the range in `KEDGE_SIM_SEEDS=FROM..TO`, split across parallel tests.

use kedge_sim::run::{Config, run};

/// Duration of the fault phase in seconds, short enough to run on every change.
const STEPS: u64 = 12;

/// Runs every fourth seed, starting at offset `part`.
fn check(part: u64) {
    let asked = std::env::var("KEDGE_SIM_SEEDS").ok();
    let seeds = match &asked {
        Some(text) => {
            let (from, to) = text.split_once("..").expect("expected seeds in the form FROM..TO");
            from.parse().unwrap()..to.parse().unwrap()
        }
        None => 1..9,
    };
    for seed in seeds.skip(usize::try_from(part).unwrap()).step_by(4) {
        match run(Config { steps: STEPS, ..Config::new(seed) }).outcome {
            Ok(summary) => {
                println!("{summary}");
                assert!(summary.operations.0 > 0, "nothing was asked for: {summary}");
                assert!(summary.jobs.1 > 0, "no job was done: {summary}");
            }
            Err(failure) => panic!("\n{failure}"),
        }
    }
}

#[test]
fn seeds_hold_first_quarter() {
    check(0);
}

#[test]
fn seeds_hold_second_quarter() {
    check(1);
}

#[test]
fn seeds_hold_third_quarter() {
    check(2);
}

#[test]
fn seeds_hold_last_quarter() {
    check(3);
}
