//! Converts the product statuses of one CVE to rows.

use super::products::Products;
use super::{Flaw, Id, Remediation};
use crate::{record, streams, text};
use kedge_artifact::advisory::{Affected, FixState, Level, Range, Scope, Verdict};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The package that a status applies to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key<'a> {
    scope: &'a Scope,
    module: &'a str,
    source: bool,
    name: &'a str,
    architecture: &'a str,
}

/// The packages of a release that are built and fixed together.
type Group<'a> = (&'a Scope, &'a str);

impl<'a> Key<'a> {
    fn group(&self) -> Group<'a> {
        (self.scope, self.module)
    }
}

/// The statuses of one package, in order of precedence. A package that is unfixed anywhere in a
/// release counts as unfixed, even if parts of it are fixed.
#[derive(Default)]
struct PackageStatus<'a> {
    open: Option<FixState>,
    fixes: Vec<(&'a str, Option<&'a Remediation<'a>>)>,
    undecided: bool,
}

impl PackageStatus<'_> {
    fn is_clean(&self) -> bool {
        self.open.is_none() && self.fixes.is_empty() && !self.undecided
    }
}

type Statements<'a> = BTreeMap<Key<'a>, PackageStatus<'a>>;

/// Returns the rows for a CVE.
pub(super) fn of(flaw: &Flaw<'_>, products: &Products<'_>) -> Result<Vec<Affected>, String> {
    let statements = statements(flaw, products);
    let bad = |(version, _): &&(&str, Option<&Remediation<'_>>)| !streams::is_version(version);
    if let Some((version, _)) =
        statements.values().flat_map(|package_status| &package_status.fixes).find(bad)
    {
        return Err(format!("invalid version '{}'", text::line(version, 40)));
    }
    let repeated = RedundancyFilter::new(&statements);
    let mut rows = Vec::new();
    for (key, package_status) in &statements {
        if !repeated.is_redundant(key, package_status) {
            rows.extend(rows_of(key, package_status));
        }
        rows.extend(without_support(key, package_status, &statements));
    }
    Ok(rows)
}

fn statements<'a>(flaw: &'a Flaw<'a>, products: &'a Products<'a>) -> Statements<'a> {
    let mut errata: HashMap<&Id<'_>, &Remediation<'_>> = HashMap::new();
    let mut states: HashMap<&Id<'_>, FixState> = HashMap::new();
    for remedy in &flaw.remediations {
        let state = match (remedy.category.as_ref(), remedy.details.as_ref()) {
            ("vendor_fix", _) => {
                errata.extend(remedy.product_ids.iter().map(|id| (id, remedy)));
                continue;
            }
            // "Will not fix" and "Out of support scope".
            ("no_fix_planned", _) => FixState::WontFix,
            ("none_available", "Fix deferred") => FixState::Deferred,
            ("none_available", _) => FixState::NotFixed,
            _ => continue,
        };
        states.extend(remedy.product_ids.iter().map(|id| (id, state)));
    }
    let mut statements = Statements::new();
    let mut each =
        |ids: &'a [Id<'a>], apply: &mut dyn FnMut(&mut PackageStatus<'a>, &'a Id<'a>, &'a str)| {
            for id in ids {
                let Some((scope, package)) = products.find(&id.0) else { continue };
                let key = Key {
                    scope,
                    module: &package.module,
                    source: package.source,
                    name: &package.name,
                    architecture: &package.architecture,
                };
                apply(statements.entry(key).or_default(), id, &package.version);
            }
        };
    let status = &flaw.product_status;
    each(&status.known_affected, &mut |package_status, id, _| {
        package_status.open =
            package_status.open.or(Some(states.get(id).copied().unwrap_or(FixState::NotFixed)));
    });
    each(&status.fixed, &mut |package_status, id, version| {
        if !version.is_empty() && !package_status.fixes.iter().any(|(known, _)| *known == version) {
            package_status.fixes.push((version, errata.get(id).copied()));
        }
    });
    each(&status.under_investigation, &mut |package_status, _, _| package_status.undecided = true);
    each(&status.known_not_affected, &mut |_, _, _| {});
    statements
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
    fixed: BTreeSet<(Group<'a>, &'a str)>,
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
            if key.source {
                if package_status.is_clean() {
                    clean.insert(key.group());
                }
                if package_status.open.is_some() {
                    open.insert((key.group(), key.name));
                }
                let remedies = package_status.fixes.iter().filter_map(|(_, remedy)| *remedy);
                fixed.extend(remedies.map(|remedy| (key.group(), remedy.erratum())));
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
        let by_source = |(_, remedy): &(&str, Option<&Remediation<'_>>)| {
            remedy.is_some_and(|remedy| self.fixed.contains(&(key.group(), remedy.erratum())))
        };
        !package_status.fixes.is_empty() && package_status.fixes.iter().all(by_source)
    }
}

fn rows_of(key: &Key<'_>, package_status: &PackageStatus<'_>) -> Vec<Affected> {
    if let Some(state) = package_status.open {
        return vec![row(key, key.scope, Verdict::Affected, state)];
    }
    if !package_status.fixes.is_empty() {
        return fixes(package_status)
            .map(|(range, remedy)| {
                let mut row = row(key, key.scope, Verdict::Affected, FixState::Fixed);
                row.fix.versions.extend(range.fixed.clone());
                row.ranges = vec![range];
                if let Some(remedy) = remedy {
                    row.fix.advisory = remedy.erratum().to_owned();
                    row.fix.available = remedy.date.parse().ok();
                }
                row
            })
            .collect();
    }
    let verdict =
        if package_status.undecided { Verdict::UnderInvestigation } else { Verdict::Unaffected };
    vec![row(key, key.scope, verdict, FixState::Unknown)]
}

fn fixes<'a>(
    package_status: &PackageStatus<'a>,
) -> impl Iterator<Item = (Range, Option<&'a Remediation<'a>>)> {
    let versions: Vec<&str> = package_status.fixes.iter().map(|(version, _)| *version).collect();
    let remedies: Vec<_> = package_status.fixes.iter().map(|(_, remedy)| *remedy).collect();
    let ranges = streams::ranges(&versions, true);
    ranges.into_iter().map(move |(index, range)| (range, remedies[index]))
}

/// After support for a major release ends, fixes are available only through paid extended support
/// (ELS). If the base release has no statement of its own, this returns a "will not fix" row for
/// it, in which versions before the ELS fix are affected.
fn without_support(
    key: &Key<'_>,
    package_status: &PackageStatus<'_>,
    statements: &Statements<'_>,
) -> Vec<Affected> {
    let Scope::Distro { version, channel, .. } = key.scope else { return Vec::new() };
    if channel != "els" || package_status.fixes.is_empty() || !key.source {
        return Vec::new();
    }
    let major = version.split('.').next().unwrap_or(version);
    let base = record::distro("rhel", major, "");
    if has_statement(statements, &Key { scope: &base, ..*key }) {
        return Vec::new();
    }
    let mut row = row(key, &base, Verdict::Affected, FixState::WontFix);
    row.ranges = fixes(package_status).map(|(range, _)| range).collect();
    vec![row]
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
