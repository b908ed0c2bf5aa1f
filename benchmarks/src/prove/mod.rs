//! *Proofs* are tests and benchmarks on real clusters, one per file. The `prove` binary runs them
//! and prints a Markdown report. `etcd`, `nemesis`, `probe` and `values` are shared helpers.

pub mod etcd;
pub mod failover;
pub mod idle;
pub mod images;
pub mod linearizability;
pub mod load;
pub mod nemesis;
pub mod overload;
pub mod powerloss;
pub mod probe;
pub mod revoke;
pub mod rolling;
pub mod snapshot;
pub mod upgrade;
pub mod values;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use kedge_rig::node::Program;

/// Options shared by all proofs
#[derive(Debug, Clone, clap::Args)]
pub struct Common {
    /// Path to the kedge binary
    #[arg(long, value_name = "FILE")]
    pub kedge: PathBuf,
    /// Random seed, which repeats a run as far as timing allows
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
}

impl Common {
    #[must_use]
    pub fn program(&self) -> Program {
        Program::new(&self.kedge)
    }
}

/// The figures of a proof, in Markdown. The method is in `benchmarks/results/`.
#[derive(Debug, Default)]
pub struct Report(String);

impl Report {
    pub fn line(&mut self, text: &str) {
        let _ = writeln!(self.0, "{text}");
    }

    #[must_use]
    pub fn text(&self) -> &str {
        &self.0
    }
}

/// Prints progress to stderr, separate from the report.
fn progress(line: &str) {
    let _ = std::io::Write::write_fmt(&mut std::io::stderr(), format_args!("{line}\n"));
}

fn version(program: &Path) -> String {
    let output = Command::new(program).arg("--version").output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    text.unwrap_or_else(|error| error.to_string())
}
