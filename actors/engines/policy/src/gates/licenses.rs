//! The `licenses` gate.

use super::packages::{TYPE, is_type};
use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use crate::items::Items;
use crate::license::{denied, is_compound, is_same};
use crate::limits::UNSTATED_LICENSES_MIN;
use kedge_artifact::package::{Family, Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_sbom::licenses::{Expression, Term, normal};
use std::collections::{BTreeMap, HashMap};

const LICENSES: Param = Param {
    name: "licenses",
    description: "Denied licenses. Use unknown to match packages without license data.",
    example: "GPL-3.0-only,AGPL-3.0-only",
    required: true,
    validator: Validator::List(Items::Texts),
};

pub const GATE: Gate = Gate {
    name: "licenses",
    description: "Checks package licenses. A choice of licenses (OR) passes if one alternative is not \
         denied.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "denylist_exact_match",
            description: "Fires when a package has one of the listed licenses.",
            params: &[LICENSES, TYPE],
            depends_on: Dependency::Contents,
            check: |rule, sink| match_licenses(rule, sink, "LICFULLMATCH", is_same),
        },
        Trigger {
            name: "denylist_partial_match",
            description: "Fires when a package's license contains one of the listed strings.",
            params: &[LICENSES, TYPE],
            depends_on: Dependency::Contents,
            check: |rule, sink| match_licenses(rule, sink, "LICSUBMATCH", contains),
        },
        super::package_licenses::TRIGGER,
    ],
};

/// The name that rules use for a package without license data.
const UNKNOWN: &str = "unknown";

fn contains(own: &str, wanted: &str) -> bool {
    own.to_lowercase().contains(&wanted.to_lowercase())
}

fn match_licenses(
    rule: &Rule<'_>,
    sink: &mut Sink<'_, '_>,
    code: &str,
    matches: fn(&str, &str) -> bool,
) -> Result<(), CannotEvaluate> {
    let list = Denylist::new(rule.params.list("licenses"), matches);
    let is_unknown_denied = list.names.iter().any(|name| name.eq_ignore_ascii_case(UNKNOWN));
    let kind = rule.params.text("package_type");
    let (mut as_written, mut by_id) = (Vec::new(), Vec::new());
    let mut census = LicenseCensus::default();
    // Thousands of packages share a few dozen licenses, so cache the results.
    let mut read: HashMap<&str, DeniedLicenses<'_>> = HashMap::new();
    for package in rule.facts.sbom.packages.iter().filter(|package| is_type(package, kind)) {
        let entry = |license: &str| format!("{}({license})", package.name);
        census.add(rule.facts.sbom, package, is_unstated(package));
        if is_unstated(package) {
            as_written.extend(is_unknown_denied.then(|| entry(UNKNOWN)));
            continue;
        }
        let start = by_id.len();
        for text in &package.licenses {
            let denied = read.entry(text).or_insert_with(|| list.denied(text));
            as_written.extend(denied.as_written.iter().map(|name| entry(name)));
            for found in denied.by_id.iter().map(|id| entry(id)) {
                if !by_id[start..].contains(&found) {
                    by_id.push(found);
                }
            }
        }
    }
    // Report matches by declared name and matches by SPDX ID as two findings, because a finding's
    // ID is a hash of its message. An allowlist item from Anchore or an earlier release then keeps
    // matching the first finding, and does not waive packages that its author never saw.
    for found in [as_written, by_id].iter().filter(|found| !found.is_empty()) {
        sink.fire(format!(
            "{code} Packages are installed that have blacklisted licenses: {}",
            found.join(", ")
        ));
    }
    if is_unknown_denied { Ok(()) } else { census.report_missing(sink, kind) }
}

pub(super) const DATA_MISSING: &str = "LicenseDataMissingWarning";

#[derive(Default, Clone, Copy)]
struct Share {
    package_count: usize,
    unstated_count: usize,
}

impl Share {
    fn add(&mut self, is_unstated: bool) {
        self.package_count += 1;
        self.unstated_count += usize::from(is_unstated);
    }
}

/// Counts the packages without license data.
#[derive(Default)]
pub(super) struct LicenseCensus {
    all: Share,
    /// Without the project's own packages, whose license says nothing about its dependencies.
    dependencies: Share,
    /// The shipped dependencies of the kinds that usually state a license.
    ecosystems: BTreeMap<PackageKind, Share>,
}

impl LicenseCensus {
    pub(super) fn add(&mut self, sbom: &Sbom, package: &Package, is_unstated: bool) {
        self.all.add(is_unstated);
        if sbom.is_own(package) {
            return;
        }

        self.dependencies.add(is_unstated);
        if !package.development && matches!(package.kind.family(), Family::Os | Family::Language) {
            self.ecosystems.entry(package.kind).or_default().add(is_unstated);
        }
    }

    /// A rule cannot be evaluated if no dependency has license data, or if most of an ecosystem lacks it.
    pub(super) fn report_missing(
        &self,
        sink: &mut Sink<'_, '_>,
        kind: Option<&str>,
    ) -> Result<(), CannotEvaluate> {
        if self.all.unstated_count == 0 {
            return Ok(());
        }

        let describe = |Share { package_count, unstated_count }: Share, kind: Option<&str>| {
            let packages =
                kind.map_or_else(|| "packages".to_owned(), |it| format!("packages of type {it}"));
            format!("license data is missing for {unstated_count} of {package_count} {packages}")
        };
        let is_blank =
            |share: Share| share.unstated_count > 0 && share.unstated_count == share.package_count;
        let is_mostly_blank = |share: Share| {
            share.unstated_count >= UNSTATED_LICENSES_MIN
                && 2 * share.unstated_count > share.package_count
        };

        let missing = if is_blank(self.all) || is_blank(self.dependencies) {
            Some(describe(self.all, kind))
        } else {
            let ecosystem = self.ecosystems.iter().find(|(_, share)| is_mostly_blank(**share));
            ecosystem.map(|(kind, share)| describe(*share, Some(kind.as_str())))
        };
        if let Some(missing) = missing {
            return Err(CannotEvaluate(format!(
                "{missing}; scan the installed packages, or an SBOM that lists licenses"
            )));
        }

        let details =
            format!("{}; add '{UNKNOWN}' to a license rule to list them", describe(self.all, kind));
        sink.remark(DATA_MISSING, details);
        Ok(())
    }
}

/// The licenses that a rule denies.
struct Denylist<'a> {
    names: Vec<&'a str>,
    /// The names that look like license expressions.
    compounds: Vec<&'a str>,
    /// The SPDX IDs of the names that have one.
    ids: Vec<String>,
    matches: fn(&str, &str) -> bool,
}

/// The denied licenses in one license declaration.
struct DeniedLicenses<'a> {
    as_written: Vec<&'a str>,
    /// Licenses that match only after normalization, in the form that SBOMs list.
    by_id: Vec<String>,
}

impl<'a> Denylist<'a> {
    fn new(names: Vec<&'a str>, matches: fn(&str, &str) -> bool) -> Self {
        let compounds = names.iter().copied().filter(|name| is_compound(name)).collect();
        let ids = names.iter().filter_map(|name| normal(name)).collect();
        Self { names, compounds, ids, matches }
    }

    fn denied<'t>(&self, text: &'t str) -> DeniedLicenses<'t> {
        let is_named = |own: &str| self.names.iter().any(|name| (self.matches)(own, name));
        let as_written = denied(text, &self.compounds, &is_named);
        let is_denied = |term: &Term<'_>| {
            is_named(term.text) || is_named(&term.normalized) || self.ids.contains(&term.normalized)
        };
        // Both parsers return slices of `text`.
        let is_reported = |term: &Term<'_>| {
            let range = term.text.as_bytes().as_ptr_range();
            as_written.iter().any(|name| range.contains(&name.as_ptr()))
        };
        let expression = Expression::parse(text);
        let terms = expression.unavoidable(&is_denied).into_iter();
        let by_id = terms.filter(|it| !is_reported(it)).map(|it| it.normalized.clone()).collect();
        DeniedLicenses { as_written, by_id }
    }
}

/// `NOASSERTION` means that the license is unknown. `NONE` means that there is no license, which a
/// rule can deny.
fn is_unstated(package: &Package) -> bool {
    let is_blank = |text: &String| {
        ["", "noassertion", UNKNOWN].iter().any(|word| text.trim().eq_ignore_ascii_case(word))
    };
    package.licenses.iter().all(is_blank)
}
