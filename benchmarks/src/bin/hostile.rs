//! Runs each malicious test image through its own `kedgectl` process, and prints a table of
//! expected and actual results, time and peak memory.
//!
//! `benchmarks/hostile.sh` publishes the table. To run single cases:
//! `cargo run -p kedge-benchmarks -F programs --bin hostile -- target/release/kedgectl [ID…]`

// This is a command-line program.
#![allow(clippy::print_stdout)]

#[path = "../../../actors/clients/source/tests/it/catalogue/cases.rs"]
mod cases;

use anyhow::{Context as _, Result, bail};
use cases::{CASES, Case};
use kedge_sha256::Sha256;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Read as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

/// Memory and time limits for every case.
const PEAK_BYTES_MAX: u64 = 512 << 20;
const TIME_LIMIT: Duration = Duration::from_secs(30);

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

struct Run {
    verdict: String,
    took: Duration,
    peak_bytes: u64,
}

/// A directory that is removed on drop.
struct ScratchDir(PathBuf);

impl ScratchDir {
    fn new(name: &str) -> Result<Self> {
        let path =
            std::env::temp_dir().join(format!("kedge-hostile-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&path)?;
        Ok(Self(path))
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn main() -> Result<ExitCode> {
    let mut arguments = std::env::args().skip(1);
    let Some(program) = arguments.next().map(PathBuf::from) else {
        bail!("usage: hostile PATH-OF-KEDGECTL [ID…]");
    };
    let wanted: Vec<String> = arguments.collect();
    println!("| Case | Description | Expected | Actual | Seconds | Peak MiB |");
    println!("| --- | --- | --- | --- | --- | --- |");
    let mut wrong = 0;
    for case in CASES {
        if !wanted.is_empty() && !wanted.iter().any(|id| case.id.starts_with(id.as_str())) {
            continue;
        }
        let run = measure(&program, case).with_context(|| case.id.to_owned())?;
        let bounded = run.took <= TIME_LIMIT && run.peak_bytes <= PEAK_BYTES_MAX;
        let good = bounded && run.verdict == case.expect;
        wrong += usize::from(!good);
        println!(
            "| {} | {} | {} ({:?}) | {}{} | {:.2} | {} |",
            case.id,
            case.what,
            case.expect,
            case.promise,
            run.verdict,
            if good { "" } else { " **differs**" },
            run.took.as_secs_f64(),
            run.peak_bytes >> 20
        );
    }
    Ok(if wrong == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn measure(program: &Path, case: &Case) -> Result<Run> {
    let folder = ScratchDir::new(case.id)?;
    let image = folder.0.join("image");
    std::fs::create_dir(&image)?;
    let target = (case.build)(&image);
    let document = folder.0.join("sbom.json");
    let begun = Instant::now();
    let mut child = Command::new(program)
        .args(["sbom", "generate", &target, "-o"])
        .arg(format!("kedge-json={}", document.display()))
        // Cases share layer digests, and a cached layer would not be read.
        .arg("--no-layer-cache")
        .env("KEDGE_PROGRESS", "none")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start {}", program.display()))?;
    // Drain stderr concurrently: there is a warning for every problem.
    let mut stderr = child.stderr.take().context("stderr is not piped")?;
    let words = std::thread::spawn(move || {
        let mut text = String::new();
        let _ = stderr.read_to_string(&mut text);
        text
    });
    let mut peak_bytes = 0;
    let status = loop {
        peak_bytes = peak_bytes.max(peak(child.id()));
        if let Some(status) = child.try_wait()? {
            break status;
        }
        if begun.elapsed() > 4 * TIME_LIMIT {
            child.kill()?;
        }
        std::thread::sleep(Duration::from_millis(2));
    };
    let took = begun.elapsed();
    let words = words.join().unwrap_or_default();
    let verdict = match (status.success(), status.signal()) {
        (true, _) => of_document(&document)?,
        (false, Some(signal)) => format!("ended by signal {signal}"),
        (false, None) => format!("reject {}", code(&words)),
    };
    Ok(Run { verdict, took, peak_bytes })
}

/// Returns the peak memory of a process, or 0 if it has exited.
fn peak(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.trim().trim_end_matches(" kB").trim().parse::<u64>().ok());
    kib.unwrap_or(0) * 1024
}

/// Extracts the code from `error: message [code]`.
fn code(words: &str) -> String {
    let mut codes =
        words.lines().filter_map(|line| line.trim_end().strip_suffix(']')?.rsplit_once('['));
    codes
        .next_back()
        .map(|(_, code)| code.to_owned())
        .unwrap_or_else(|| "without a code".to_owned())
}

fn of_document(path: &Path) -> Result<String> {
    let document: Value = serde_json::from_slice(&std::fs::read(path)?)?;
    let list = |name: &str| document[name].as_array().cloned().unwrap_or_default();
    let packages = list("packages").len();
    let gaps = list("problems").into_iter().filter(|problem| problem["severity"] != "info");
    let codes: BTreeSet<String> =
        gaps.map(|problem| problem["code"].as_str().unwrap_or("?").to_owned()).collect();
    if codes.is_empty() {
        return Ok(format!("ok {packages}"));
    }
    Ok(format!("degraded {packages} {}", codes.into_iter().collect::<Vec<_>>().join(",")))
}
