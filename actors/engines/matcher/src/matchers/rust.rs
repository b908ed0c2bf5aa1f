//! Rust crates. Only crates from crates.io are matched: a crate with the same name and version from
//! a workspace, Git repository or private registry is different code.

use std::borrow::Cow;

use kedge_artifact::package::Package;
use kedge_artifact::problem::{Problem, ProblemSeverity};
use kedge_version::Scheme;

use super::{Context, Plan, language, place};

pub(super) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    // The origin is cargo-auditable's source field. A crate without one is assumed to be from
    // crates.io.
    let problem = |origin| {
        let message =
            format!("the crate's source is '{origin}' instead of crates.io, so it was not matched");
        Problem::degraded("crate_not_from_crates_io", place(package), message)
    };
    match package.origin.as_deref() {
        // The project's own code.
        Some(origin @ "local") => {
            Plan::problem(Problem { severity: ProblemSeverity::Info, ..problem(origin) })
        }
        // May be a fork or copy of a public crate, which is a gap if that has an advisory for the version.
        Some(origin @ ("git" | "registry")) => Plan {
            base_version: Some((Scheme::Semver, &package.version)),
            ..Plan::skipped(package, Cow::Borrowed(&package.name), problem(origin))
        },
        Some(_) | None => language::plan(package, context),
    }
}
