//! Converts the product statuses of one CVE to rows.

use super::ratings::Ratings;
use super::statements::{Group, Key, PackageStatus, Statements};
use super::{Id, Remediation};
use crate::{record, streams, text};
use kedge_artifact::advisory::{Affected, FixState, Level, Range, Scope, Severity, Verdict};
use kedge_artifact::rpm_module::{self, UNKNOWN_STREAM};
use std::collections::BTreeSet;

/// Returns the rows for a CVE, each with its ratings.
pub(super) fn of<'a>(
    statements: &Statements<'a>,
    ratings: &Ratings<'a>,
) -> Result<Vec<(Vec<Severity>, Affected)>, String> {
    let mut fixes = statements.values().flat_map(|status| &status.fixes);
    if let Some((version, _)) = fixes.find(|(version, _)| !streams::is_version(version)) {
        return Err(format!("invalid version '{}'", text::line(version, 40)));
    }

    let repeated = RedundancyFilter::new(statements);
    let mut rated = Vec::new();
    for (key, status) in statements.iter().filter(|(key, it)| !repeated.is_redundant(key, it)) {
        let status = fix_of_newer_minor(key, status, statements).unwrap_or(status);
        let mut rows = rows_of(key, status);
        if status.open.is_some() && may_omit_module(key, statements) {
            rows.iter_mut().for_each(|row| row.qualifiers.module = None);
        }

        rows.extend(without_support(key, status, statements));
        rated.extend(rows.into_iter().map(|row| (ratings.of(&status.products), row)));
    }
    Ok(rated)
}

/// Like [`of`], for layered products. Satellite's packages have a module label without being built
/// as modules, and statements often omit it. So only a modular fix is limited to its module.
pub(super) fn of_layered<'a>(
    statements: &Statements<'a>,
    ratings: &Ratings<'a>,
) -> Result<Vec<(Vec<Severity>, Affected)>, String> {
    let mut rated = of(statements, ratings)?;
    for (_, row) in &mut rated {
        let is_modular = row.fix.versions.iter().all(|version| rpm_module::is_modular(version));
        if row.fix.state != FixState::Fixed || !is_modular {
            row.qualifiers.module = None;
        }
    }
    Ok(rated)
}

/// `vex-feed/` lists the current minor release only under its EUS stream (`rhel-9.8.z.eus`), and
/// leaves the main line affected in the previous one (`rhel-9.7.z`). That stream's fix is then the
/// fix of the main line.
fn fix_of_newer_minor<'s, 'a>(
    key: &Key<'a>,
    status: &PackageStatus<'a>,
    statements: &'s Statements<'a>,
) -> Option<&'s PackageStatus<'a>> {
    let Scope::Distro { version: major, channel, .. } = key.scope else { return None };
    if status.open.is_none() || !channel.is_empty() {
        return None;
    }

    let mut newest = 0;
    for Id(product) in &status.products {
        newest = newest.max(minor_of(product.strip_prefix("rhel-")?, major)?);
    }

    let fixes = statements.iter().filter_map(|(other, status)| {
        let Scope::Distro { version, .. } = other.scope else { return None };
        let minor = minor_of(version, major).filter(|minor| *minor > newest)?;
        let is_fix = !status.fixes.is_empty() && *key == Key { scope: key.scope, ..*other };
        is_fix.then_some((minor, status))
    });
    fixes.min_by_key(|(minor, _)| *minor).map(|(_, status)| status)
}

/// Returns 7 for `9.7.z` in the major release `9`.
fn minor_of(release: &str, major: &str) -> Option<u8> {
    let rest = release.strip_prefix(major)?.strip_prefix('.')?;
    rest.split(['.', ':']).next()?.parse().ok()
}

/// Some documents omit the module of an unfixed package, such as `389-ds-base` in CVE-2026-11611.
/// RHEL 8 ships most such packages only as modules. Later releases have a non-modular version of
/// each, so there a statement without a module refers to that version.
fn may_omit_module(key: &Key<'_>, statements: &Statements<'_>) -> bool {
    let is_rhel_8 = matches!(key.scope, Scope::Distro { version, .. } if version == "8");
    let names_module = |other: &Key<'_>| other.name == key.name && !other.module.is_empty();
    is_rhel_8 && key.module.is_empty() && !statements.keys().any(names_module)
}

impl Remediation<'_> {
    /// Returns `RHSA-2030:1001` for `https://access.redhat.com/errata/RHSA-2030:1001`.
    fn erratum(&self) -> &str {
        self.url.rsplit('/').next().filter(|id| text::is_id(id)).unwrap_or_default()
    }
}

/// Detects binary package rows that only repeat their source package's row. A "not affected" row is
/// redundant only if no package in its group is affected.
struct RedundancyFilter<'a> {
    open: BTreeSet<(Group<'a>, &'a str)>,
    /// The erratum and the [`build`] of each fixed source package.
    fixed: BTreeSet<(Group<'a>, &'a str, &'a str)>,
    clean: BTreeSet<Group<'a>>,
    with_findings: BTreeSet<Group<'a>>,
}

impl<'a> RedundancyFilter<'a> {
    fn new(statements: &Statements<'a>) -> Self {
        let (mut open, mut fixed) = (BTreeSet::new(), BTreeSet::new());
        let (mut clean, mut with_findings) = (BTreeSet::new(), BTreeSet::new());
        for (key, package_status) in statements {
            if !package_status.is_clean() {
                with_findings.insert(key.group());
            }
            if package_status.is_stated_source {
                if package_status.is_clean() {
                    clean.insert(key.group());
                }
                if package_status.open.is_some() {
                    open.insert((key.group(), key.name));
                }
                fixed.extend(package_status.fixes.iter().filter_map(|(version, remedy)| {
                    Some((key.group(), (*remedy)?.erratum(), build(key, version)))
                }));
            }
        }
        Self { open, fixed, clean, with_findings }
    }

    fn is_redundant(&self, key: &Key<'_>, package_status: &PackageStatus<'_>) -> bool {
        if key.source {
            return false;
        }
        if package_status.open.is_some() {
            // The name is the only link from an unfixed binary package to its source package.
            let ends = key.name.match_indices('-').map(|(end, _)| end).chain([key.name.len()]);
            return ends.into_iter().any(|e| self.open.contains(&(key.group(), &key.name[..e])));
        }
        if package_status.is_clean() {
            return self.clean.contains(&key.group()) && !self.with_findings.contains(&key.group());
        }
        let by_source = |(version, remedy): &(&str, Option<&Remediation<'_>>)| {
            let fix = remedy.map(|remedy| (key.group(), remedy.erratum(), build(key, version)));
            fix.is_some_and(|fix| self.fixed.contains(&fix))
        };
        !package_status.fixes.is_empty() && package_status.fixes.iter().all(by_source)
    }
}

/// Returns the release part of a modular package's version, which it shares with its source package.
/// The source may be in another module, as for `python39-debug` in `python39-devel`.
fn build<'a>(key: &Key<'_>, version: &'a str) -> &'a str {
    version.rsplit('-').next().filter(|_| !key.module.is_empty()).unwrap_or_default()
}

fn rows_of(key: &Key<'_>, package_status: &PackageStatus<'_>) -> Vec<Affected> {
    if let Some(state) = package_status.open {
        return vec![row(key, key.scope, Verdict::Affected, state)];
    }
    if !package_status.fixes.is_empty() {
        let fixes = fixes(key, package_status).into_iter();
        return fixes.map(|(range, remedy)| fixed_row(key, range, remedy)).collect();
    }
    if let Some((version, remedy)) = package_status.module_fix {
        let mut row = fixed_row(key, record::until(None), remedy);
        row.qualifiers.module = Some(rpm_module::before(key.module, version));
        return vec![row];
    }

    let verdict =
        if package_status.undecided { Verdict::UnderInvestigation } else { Verdict::Unaffected };
    vec![row(key, key.scope, verdict, FixState::Unknown)]
}

fn fixed_row(key: &Key<'_>, range: Range, remedy: Option<&Remediation<'_>>) -> Affected {
    let mut row = row(key, key.scope, Verdict::Affected, FixState::Fixed);
    row.fix.versions.extend(range.fixed.clone());
    row.ranges = vec![range];
    if let Some(remedy) = remedy {
        row.fix.advisory = remedy.erratum().to_owned();
        row.fix.available = remedy.date.parse().ok();
    }
    row
}

fn fixes<'a>(
    key: &Key<'_>,
    status: &PackageStatus<'a>,
) -> Vec<(Range, Option<&'a Remediation<'a>>)> {
    let versions: Vec<&str> = status.fixes.iter().map(|(version, _)| *version).collect();
    let mut ranges = streams::ranges(&versions, true);

    // Each upstream version may be the only fix of its stream. Matching selects the stream.
    if key.module == UNKNOWN_STREAM {
        for (_, range) in &mut ranges {
            range.introduced.take_if(|start| start.ends_with("-0"));
        }
    }
    ranges.into_iter().map(|(index, range)| (range, status.fixes[index].1)).collect()
}

/// After support for a major release ends, Red Hat tracks it under paid extended support (ELS). If
/// the base release has no statement of its own, this returns a row for it. A fix that only ELS has
/// becomes "will not fix".
fn without_support(
    key: &Key<'_>,
    status: &PackageStatus<'_>,
    statements: &Statements<'_>,
) -> Option<Affected> {
    let Scope::Distro { version, channel, .. } = key.scope else { return None };
    if channel != "els" || !key.source {
        return None;
    }

    let base = record::distro("rhel", version.split('.').next()?, "");
    if has_statement(statements, &Key { scope: &base, ..*key }) {
        return None;
    }
    if let Some(state) = status.open {
        return Some(row(key, &base, Verdict::Affected, state));
    }

    let mut row = row(key, &base, Verdict::Affected, FixState::WontFix);
    row.ranges = fixes(key, status).into_iter().map(|(range, _)| range).collect();
    (!row.ranges.is_empty()).then_some(row)
}

fn has_statement<'a>(statements: &Statements<'a>, key: &Key<'a>) -> bool {
    statements.contains_key(key)
}

fn row(key: &Key<'_>, scope: &Scope, verdict: Verdict, state: FixState) -> Affected {
    let level = if key.source { Level::Source } else { Level::Binary };
    let mut row = match verdict {
        Verdict::Unaffected => record::unaffected(scope, key.name, level),
        Verdict::Affected | Verdict::UnderInvestigation => {
            record::open(scope, key.name, level, state)
        }
    };
    row.verdict = verdict;
    row.qualifiers.module = Some(key.module.to_owned());
    if !key.architecture.is_empty() {
        row.qualifiers.architectures = vec![key.architecture.to_owned()];
    }
    row
}
