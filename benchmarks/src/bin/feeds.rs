//! `feeds` builds a generation and an SQLite database from the same advisories and compares them.
//! Each step runs in its own process. Prints Markdown, and exits with 1 if the row counts differ.

use std::env;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand};
use kedge_benchmarks::feeds::{self, AdvisoryStore, Step};

/// Compare advisory storage in kedge and SQLite
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    work: Work,
}

#[derive(Subcommand)]
enum Work {
    /// Run all steps
    Compare {
        /// Mirror directory, organized by upstream host and path
        mirror: PathBuf,
        /// Output directory
        work: PathBuf,
        /// Number of alternating builds of each kind; the fastest is reported
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    #[command(hide = true)]
    Parse { mirror: PathBuf, packages: PathBuf },
    #[command(hide = true)]
    Generation { mirror: PathBuf, out: PathBuf },
    #[command(hide = true)]
    Changed { mirror: PathBuf, out: PathBuf },
    #[command(hide = true)]
    Sqlite { mirror: PathBuf, out: PathBuf },
    #[command(hide = true)]
    Difference { old: PathBuf, new: PathBuf },
    #[command(hide = true)]
    Lookups { file: PathBuf, packages: PathBuf },
}

fn main() -> Result<()> {
    let step = match Arguments::parse().work {
        Work::Compare { mirror, work, rounds } => return compare(&mirror, &work, rounds.max(1)),
        Work::Parse { mirror, packages } => feeds::parse(&mirror, &packages)?,
        Work::Generation { mirror, out } => feeds::build(&mirror, &out)?,
        Work::Changed { mirror, out } => feeds::change(&mirror, &out)?,
        Work::Sqlite { mirror, out } => feeds::build_sqlite(&mirror, &out)?,
        Work::Difference { old, new } => feeds::compare(&old, &new)?,
        Work::Lookups { file, packages } => {
            feeds::measure(&AdvisoryStore::open(&file)?, &packages)?
        }
    };
    writeln!(io::stdout(), "{}", serde_json::to_string(&step)?)?;
    Ok(())
}

/// Runs a step in its own process.
fn step(name: &str, first: &Path, second: &Path) -> Result<Step> {
    let mut command = Command::new(env::current_exe()?);
    let output = command.arg(name).args([first, second]).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "step '{name}' failed");
    serde_json::from_slice(&output.stdout).with_context(|| format!("step '{name}'"))
}

fn compare(mirror: &Path, work: &Path, rounds: usize) -> Result<()> {
    std::fs::create_dir_all(work)?;
    let [packages, ours, changed, theirs] =
        ["packages.json", "feeds.kdb", "changed.kdb", "feeds.sqlite"].map(|name| work.join(name));
    let parsed = step("parse", mirror, &packages)?;
    let mut kedge: Vec<Step> = Vec::new();
    let mut sqlite: Vec<Step> = Vec::new();
    for _ in 0..rounds {
        kedge.push(step("generation", mirror, &ours)?);
        if theirs.exists() {
            std::fs::remove_file(&theirs)?;
        }
        sqlite.push(step("sqlite", mirror, &theirs)?);
    }
    let quickest =
        |steps: Vec<Step>| steps.into_iter().min_by(|a, b| a.seconds.total_cmp(&b.seconds));
    let kedge = quickest(kedge).context("no round was run")?;
    let sqlite = quickest(sqlite).context("no round was run")?;
    step("changed", mirror, &changed)?;
    let difference = step("difference", &ours, &changed)?;
    let [our, their] = [&ours, &theirs].map(|file| step("lookups", file, &packages));
    let (our, their) = (our?, their?);

    let mut out = io::stdout().lock();
    let figure = |step: &Step, name: &str| step.figures.get(name).copied().unwrap_or_default();
    let (records, rows) = (figure(&kedge, "records"), figure(&kedge, "rows"));
    writeln!(
        out,
        "The data set has {records} records and {rows} rows. Parsing alone takes {:.2} s.\n",
        parsed.seconds
    )?;
    writeln!(out, "| Measure | kedge | SQLite | Ratio |\n|---|---|---|---|")?;
    let mut row = |name: &str, ours: f64, theirs: f64, ratio: f64, digits: usize| {
        writeln!(out, "| {name} | {ours:.digits$} | {theirs:.digits$} | {ratio:.2} |")
    };
    let (ours, theirs) = (kedge.seconds, sqlite.seconds);
    row("Build, s", ours, theirs, theirs / ours, 2)?;
    let (ours, theirs) = (ours - parsed.seconds, theirs - parsed.seconds);
    row("Build without parsing, s", ours, theirs, theirs / ours, 2)?;
    row(
        "Peak RSS of the build, MiB",
        kedge.peak_mib,
        sqlite.peak_mib,
        sqlite.peak_mib / kedge.peak_mib,
        0,
    )?;
    let size = |step: &Step| step.bytes as f64 / f64::from(1 << 20);
    row("Size, MiB", size(&kedge), size(&sqlite), size(&sqlite) / size(&kedge), 1)?;
    for name in our.figures.keys().filter(|name| name.contains(',')) {
        let (ours, theirs) = (figure(&our, name), figure(&their, name));
        row(&format!("Lookups/s, {name}"), ours, theirs, ours / theirs, 0)?;
    }
    row(
        "Peak RSS of the lookups, MiB",
        our.peak_mib,
        their.peak_mib,
        their.peak_mib / our.peak_mib,
        0,
    )?;
    writeln!(
        out,
        "\nComparing two generations that differ in one record takes {:.1} ms. Changed records: {}, packages: {}.\n",
        difference.seconds * 1000.0,
        figure(&difference, "records"),
        figure(&difference, "packages"),
    )?;
    writeln!(out, "| Feed | Items |\n|---|---|")?;
    for (driver, count) in &parsed.figures {
        writeln!(out, "| {driver} | {count} |")?;
    }
    let found = (figure(&our, "rows found"), figure(&their, "rows found"));
    writeln!(
        out,
        "\nAcross all packages, kedge has {} rows and SQLite has {}. kedge has fewer rows for two reasons.\n\
         If several documents of one distribution describe the same vulnerability, kedge merges their rows. It\n\
         also removes rows that are replaced by the NVD overrides.",
        found.0, found.1
    )?;
    let their_rows = figure(&sqlite, "rows");
    ensure!(rows == their_rows, "kedge has {rows} rows, but SQLite has {their_rows}");
    Ok(())
}
