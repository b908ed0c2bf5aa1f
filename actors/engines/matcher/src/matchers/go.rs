//! Go modules in binaries, and the standard library of their toolchain.
//!
//! The main module of a binary built from a checkout has no release version: it is `(devel)` or an
//! untagged pseudo-version. It is skipped because it would match every advisory of the project.
//!
//! The Go vulnerability database lists the affected packages, functions and platforms. A match is
//! suppressed if it is certain that none of the vulnerable code was linked. This is similar to
//! `govulncheck`, but also works for stripped binaries.

use std::borrow::Cow;

use kedge_artifact::advisory::{Affected, GoImport};
use kedge_artifact::go::DecodedGoCode;
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::problem::Problem;
use kedge_version::go;

use super::{Context, Plan, ecosystem_lookup, language, place};
use crate::examine::Hit;

/// The standard library's name in the Go vulnerability database.
pub(crate) const STDLIB: &str = "stdlib";

pub(super) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    let (main, toolchain) = match &package.details {
        PackageDetails::Go { main, toolchain, .. } => (*main, toolchain.as_str()),
        PackageDetails::None
        | PackageDetails::Rpm { .. }
        | PackageDetails::Java { .. }
        | PackageDetails::Python { .. }
        | PackageDetails::Npm { .. }
        | PackageDetails::Program { .. } => (false, ""),
    };
    let mut plan = if main && has_no_release(&package.version) {
        let problem = without_release(package, context);
        Plan::skipped(package, Cow::Borrowed(&package.name), problem)
    } else if is_devel(&package.version) {
        Plan::problem(Problem::info(
            "go_module_replaced",
            place(package),
            "the module is replaced by a local directory, so it was not matched",
        ))
    } else {
        language::plan(package, context)
    };
    if main && !toolchain.is_empty() && !context.has_stdlib {
        plan.lookups.extend(ecosystem_lookup(package, Cow::Borrowed(STDLIB), toolchain));
    }
    plan
}

/// Returns a gap, or a remark if the same file is also identified as a versioned binary. NVD's data
/// then covers the whole binary, as advisories for the main module would.
fn without_release(package: &Package, context: &Context<'_>) -> Problem {
    const CODE: &str = "go_main_module_without_release";
    if context.has_program_at(package) {
        let what = "the main module was built without a release version; the binary was matched by its \
             own version";
        return Problem::info(CODE, place(package), what);
    }
    let what = "the main module was built without a release version and was not matched";
    Problem::degraded(CODE, place(package), what)
}

fn has_no_release(version: &str) -> bool {
    version.trim().is_empty() || is_devel(version) || go::is_untagged_pseudo(version)
}

fn is_devel(version: &str) -> bool {
    matches!(version.trim(), "(devel)" | "devel")
}

/// The code of a Go module that is linked into binaries.
pub(crate) struct LinkedCode<'a> {
    program_count: usize,
    /// Such as `linux/amd64`; empty if unknown.
    platforms: &'a [String],
    code: Option<DecodedGoCode>,
}

/// Whether a row's vulnerable code is in the binaries, regardless of version.
enum CodePresence {
    /// The vulnerable code may be present.
    Maybe,
    /// The row does not identify the vulnerable code.
    Unspecified,
    /// The code is absent: the suppression rule and the reason.
    No(&'static str, String),
}

impl<'a> LinkedCode<'a> {
    /// Returns `None` if the package is not a Go module.
    pub(crate) fn of(package: &'a Package) -> Option<Self> {
        let code = match &package.details {
            PackageDetails::Go { code, .. } => code,
            PackageDetails::None
            | PackageDetails::Rpm { .. }
            | PackageDetails::Java { .. }
            | PackageDetails::Python { .. }
            | PackageDetails::Npm { .. }
            | PackageDetails::Program { .. } => return None,
        };
        let program_count = package.locations.len();
        Some(Self { program_count, platforms: &code.platforms, code: code.open() })
    }

    /// Returns the suppression rule and reason if no binary contains the vulnerable code. `hits`
    /// are the vulnerability's rows; a row that identifies the code overrides rows that do not.
    pub(crate) fn suppress<'h>(
        &self,
        hits: impl Iterator<Item = &'h Hit<'h>>,
    ) -> Option<(&'static str, String)> {
        let mut found = None;
        for hit in hits {
            match self.presence(&hit.vulnerability().id, hit.affected()) {
                CodePresence::Maybe => return None,
                CodePresence::Unspecified => {}
                CodePresence::No(rule, why) => found = found.or(Some((rule, why))),
            }
        }
        found
    }

    fn presence(&self, id: &str, row: &Affected) -> CodePresence {
        const ABSENT: &str = "vulnerable_code_not_present";
        let (architectures, systems) = (&row.qualifiers.architectures, &row.qualifiers.platforms);
        let is_for = |platform: &String| {
            let (system, architecture) = platform.split_once('/').unwrap_or((platform, ""));
            let has = |list: &[String], word| list.is_empty() || list.iter().any(|it| it == word);
            has(systems, system) && has(architectures, architecture)
        };
        if !self.platforms.is_empty() && !self.platforms.iter().any(is_for) {
            let wanted: Vec<&str> =
                systems.iter().chain(architectures).map(String::as_str).collect();
            let (wanted, here) = (wanted.join(", "), self.platforms.join(", "));
            return CodePresence::No(
                "other_platform",
                format!("{id} affects {wanted}; the binary is built for {here}"),
            );
        }
        let imports = &row.qualifiers.imports;
        let Some(code) = &self.code else {
            return if imports.is_empty() {
                CodePresence::Unspecified
            } else {
                CodePresence::Maybe
            };
        };
        if code.is_empty() {
            return CodePresence::No(ABSENT, self.without(&format!("code of {}", row.package)));
        }
        if imports.is_empty() {
            return CodePresence::Unspecified;
        }
        let mut has_package = false;
        for import in imports {
            let Some(path) = inside(import, &row.package) else { return CodePresence::Maybe };
            let is_here = code.has_package(path);
            let symbols = &import.symbols;
            if is_here
                && (symbols.is_empty() || symbols.iter().any(|name| code.has_function(path, name)))
            {
                return CodePresence::Maybe;
            }
            has_package |= is_here;
        }
        let what = if has_package { "of the functions" } else { "of the packages" };
        CodePresence::No(ABSENT, self.without(&format!("{what} affected by {id}")))
    }

    fn without(&self, what: &str) -> String {
        match (self.program_count, what.strip_prefix("of ")) {
            (0 | 1, Some(_)) => format!("the binary contains none {what}"),
            (0 | 1, None) => format!("the binary contains no {what}"),
            (count, Some(_)) => format!("none of the {count} binaries contains any {what}"),
            (count, None) => format!("none of the {count} binaries contains {what}"),
        }
    }
}

/// Returns a package's path relative to its module, or `None` if it is in another module.
fn inside<'a>(import: &'a GoImport, module: &str) -> Option<&'a str> {
    if module == STDLIB {
        return Some(&import.path);
    }
    let path = import.path.strip_prefix(module)?;
    if path.is_empty() { Some(path) } else { path.strip_prefix('/') }
}
