//! `kedge-sim` runs the simulation for a range of seeds and reports invariant violations.

#![allow(clippy::print_stdout, reason = "a command line program")]

use std::ops::Range;

use anyhow::{Context, Result, bail};
use clap::Parser;
use kedge_sim::limits::STEPS;
use kedge_sim::run::{Config, run};

/// Simulate kedge clusters under faults
#[derive(Debug, Parser)]
#[command(name = "kedge-sim", version)]
struct Arguments {
    /// Seeds to run, as `FROM..TO` (`TO` is exclusive)
    #[arg(long, value_parser = range)]
    seeds: Range<u64>,
    /// Duration of the fault phase, in simulated seconds
    #[arg(long, default_value_t = STEPS)]
    steps: u64,
    /// Print the full trace of every seed
    #[arg(long)]
    trace: bool,
    /// Print the nodes' logs
    #[arg(long)]
    log: bool,
    /// Continue after a failure
    #[arg(long)]
    keep_going: bool,
}

fn range(text: &str) -> Result<Range<u64>> {
    let (from, to) = text.split_once("..").context("expected a seed range in the form FROM..TO")?;
    let range = from.trim().parse()?..to.trim().parse()?;
    if range.is_empty() {
        bail!("seed range {text} is empty");
    }
    Ok(range)
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    if arguments.log {
        tracing_subscriber::fmt()
            .with_max_level(tracing_subscriber::filter::LevelFilter::INFO)
            .init();
    }
    let mut failed = Vec::new();
    for seed in arguments.seeds.clone() {
        let (steps, keep_trace) = (arguments.steps, arguments.trace);
        let ran = run(Config { steps, keep_trace, ..Config::new(seed) });
        for line in &ran.trace {
            println!("{line}");
        }
        match ran.outcome {
            Ok(summary) => println!("{summary}"),
            Err(failure) => {
                println!("{failure}");
                failed.push(seed);
                if !arguments.keep_going {
                    break;
                }
            }
        }
    }
    if !failed.is_empty() {
        println!("seeds that violated an invariant ({} in total): {failed:?}", failed.len());
        std::process::exit(1);
    }
    Ok(())
}
