//! Collects the product statuses of one CVE by release and package.

use super::products::{Package, Platform, Products};
use super::{Flaw, Id, IdMap, Remediation};
use crate::skips::{OTHER_PRODUCT, StatementCounts};
use kedge_artifact::advisory::{FixState, Level, Scope};
use kedge_artifact::rpm_module::{UNKNOWN_STREAM, is_in_stream};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The package that a status applies to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Key<'a> {
    pub(super) scope: &'a Scope,
    pub(super) module: &'a str,
    pub(super) source: bool,
    pub(super) name: &'a str,
    pub(super) architecture: &'a str,
}

/// The packages of a release that are built and fixed together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Group<'a> {
    scope: &'a Scope,
    module: &'a str,
}

impl<'a> Key<'a> {
    pub(super) fn group(&self) -> Group<'a> {
        Group { scope: self.scope, module: self.module }
    }
}

/// Returns a value that sorts like `text`. Most channels, modules and architectures are empty, and
/// glibc's AVX-512 `memcmp` is very slow for the dangling pointer of an empty string.
fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

impl Ord for Group<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let scopes = match (self.scope, other.scope) {
            (left, right) if std::ptr::eq(left, right) => Ordering::Equal,
            (
                Scope::Distro { id, version, channel },
                Scope::Distro { id: other_id, version: other_version, channel: other_channel },
            ) => (id, version, non_empty(channel)).cmp(&(
                other_id,
                other_version,
                non_empty(other_channel),
            )),
            (left, right) => left.cmp(right),
        };

        scopes.then_with(|| non_empty(self.module).cmp(&non_empty(other.module)))
    }
}

impl Ord for Key<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let fields = |key: &Self| (key.group(), key.source, key.name, non_empty(key.architecture));
        fields(self).cmp(&fields(other))
    }
}

impl PartialOrd for Group<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialOrd for Key<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The statuses of one package, in order of precedence. A fix comes first, because `vex-feed/` also
/// lists a fixed package as affected in the minor releases that had no erratum of their own.
#[derive(Default)]
pub(super) struct PackageStatus<'a> {
    pub(super) fixes: Vec<(&'a str, Option<&'a Remediation<'a>>)>,
    /// The module version that has the fix, if the document does not list the module's packages.
    pub(super) module_fix: Option<(u64, Option<&'a Remediation<'a>>)>,
    pub(super) open: Option<FixState>,
    pub(super) undecided: bool,
    /// True if a package URL marks the package as a source package.
    pub(super) is_stated_source: bool,
    /// The products whose ratings apply.
    pub(super) products: Vec<&'a Id<'a>>,
    pub(super) statement_count: usize,
}

impl PackageStatus<'_> {
    fn is_fixed(&self) -> bool {
        !self.fixes.is_empty() || self.module_fix.is_some()
    }

    pub(super) fn is_clean(&self) -> bool {
        self.open.is_none() && !self.is_fixed() && !self.undecided
    }
}

pub(super) type Statements<'a> = BTreeMap<Key<'a>, PackageStatus<'a>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Fixed,
    Affected,
    UnderInvestigation,
    NotAffected,
}

struct Statement<'a> {
    id: &'a Id<'a>,
    status: Status,
    scope: &'a Scope,
    package: &'a Package<'a>,
}

/// Returns the statuses in RHEL, and those in layered products.
pub(super) fn collect<'a>(
    flaw: &'a Flaw<'a>,
    products: &'a Products<'a>,
    counts: &mut StatementCounts,
) -> [Statements<'a>; 2] {
    let remedies = Remedies::of(flaw);
    resolve(flaw, products, counts).map(|resolved| by_package(resolved, &remedies))
}

fn by_package<'a>(mut resolved: Vec<Statement<'a>>, remedies: &Remedies<'a>) -> Statements<'a> {
    resolved.sort_by_key(|statement| statement.status != Status::Fixed);

    let sources = resolved.iter().filter(|it| it.package.level == Some(Level::Source));
    let groups_with_sources: BTreeSet<Group<'_>> =
        sources.map(|it| Group { scope: it.scope, module: &it.package.module }).collect();

    let mut modules: HashMap<&str, BTreeSet<&str>> = HashMap::new();
    for package in resolved.iter().map(|it| it.package).filter(|it| it.module.contains(':')) {
        modules.entry(&package.name).or_default().insert(&package.module);
    }

    let mut statements = Statements::new();
    for statement in &resolved {
        let package = statement.package;
        let key = Key {
            scope: statement.scope,
            module: module_of(package, &modules),
            source: package.level == Some(Level::Source),
            name: &package.name,
            architecture: &package.architecture,
        };
        let status = statements.entry(key).or_default();
        status.is_stated_source |= key.source;
        status.statement_count += 1;
        remedies.apply(statement, status);

        // `vex/` omits the architecture only of unfixed binary packages, which it lists beside
        // their source. `vex-feed/` also omits it for source packages. A guess must not widen "not
        // affected" to other packages.
        let is_binary = package.version.is_empty() && groups_with_sources.contains(&key.group());
        if package.level.is_none() && !is_binary && statement.status != Status::NotAffected {
            remedies.apply(statement, statements.entry(Key { source: true, ..key }).or_default());
        }
    }
    statements
}

/// Returns the statements about RHEL's packages, and those about the packages of layered products.
fn resolve<'a>(
    flaw: &'a Flaw<'a>,
    products: &'a Products<'a>,
    counts: &mut StatementCounts,
) -> [Vec<Statement<'a>>; 2] {
    let mut of_rhel = Vec::new();
    let mut layered = Vec::new();
    for (name, ids) in &flaw.product_status {
        let status = match name.as_str() {
            "fixed" => Status::Fixed,
            "known_affected" => Status::Affected,
            "under_investigation" => Status::UnderInvestigation,
            "known_not_affected" => Status::NotAffected,
            _ => {
                counts.skip("unknown_status", ids.len());
                continue;
            }
        };

        for id in ids {
            match products.find(&id.0) {
                Ok((_, package)) if status == Status::Fixed && package.version.is_empty() => {
                    counts.skip("fix_without_version", 1);
                }
                Ok((Platform::Release(scope), package)) => {
                    of_rhel.push(Statement { id, status, scope, package });
                }
                // An erratum lists all its other packages as not affected, up to thousands. They
                // would suppress the findings of other streams in the same repository.
                Ok((Platform::Layered(_), _)) if status == Status::NotAffected => {
                    counts.skip(OTHER_PRODUCT, 1);
                }
                Ok((Platform::Layered(scope), package)) => {
                    layered.push(Statement { id, status, scope, package });
                }
                Err(reason) => counts.skip(reason, 1),
            }
        }
    }
    [of_rhel, layered]
}

/// Returns the package's module. If only its release shows that it is modular, other statements
/// about the same package may name the stream.
fn module_of<'a>(package: &'a Package<'a>, modules: &HashMap<&str, BTreeSet<&'a str>>) -> &'a str {
    if package.module != UNKNOWN_STREAM {
        return &package.module;
    }

    let has_version = |module: &&str| {
        module.split_once(':').is_some_and(|(_, stream)| is_in_stream(&package.version, stream))
    };
    let mut named = modules.get(package.name.as_ref()).into_iter().flatten().copied();
    named.find(has_version).unwrap_or(UNKNOWN_STREAM)
}

/// The remediations by product.
#[derive(Default)]
struct Remedies<'a> {
    errata: IdMap<&'a Id<'a>, &'a Remediation<'a>>,
    states: IdMap<&'a Id<'a>, FixState>,
}

impl<'a> Remedies<'a> {
    fn of(flaw: &'a Flaw<'a>) -> Self {
        let mut remedies = Self::default();
        for remedy in &flaw.remediations {
            let state = match (remedy.category.as_ref(), remedy.details.as_ref()) {
                ("vendor_fix", _) => {
                    remedies.errata.extend(remedy.product_ids.iter().map(|id| (id, remedy)));
                    continue;
                }
                // "Will not fix" and "Out of support scope".
                ("no_fix_planned", _) => FixState::WontFix,
                ("none_available", "Fix deferred") => FixState::Deferred,
                ("none_available", _) => FixState::NotFixed,
                _ => continue,
            };
            remedies.states.extend(remedy.product_ids.iter().map(|id| (id, state)));
        }
        remedies
    }

    fn apply(&self, statement: &Statement<'a>, status: &mut PackageStatus<'a>) {
        let Statement { id, package, .. } = *statement;
        let erratum = || self.errata.get(id).copied();

        match (statement.status, package.module_version) {
            (Status::Fixed, Some(version)) => {
                if status.module_fix.is_none_or(|(known, _)| version < known) {
                    status.module_fix = Some((version, erratum()));
                }
            }
            (Status::Fixed, None) => {
                if status.fixes.iter().all(|(known, _)| *known != package.version) {
                    status.fixes.push((&package.version, erratum()));
                }
            }
            (Status::Affected, _) if !status.is_fixed() => {
                let state = self.states.get(id).copied().unwrap_or(FixState::NotFixed);
                status.open.get_or_insert(state);
            }
            (Status::UnderInvestigation, _) => status.undecided = true,
            (Status::Affected | Status::NotAffected, _) => return,
        }
        status.products.push(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record;

    #[test]
    fn keys_are_ordered_by_their_fields() {
        let scopes = [("9", ""), ("9", ""), ("9", "els"), ("10", "eus")]
            .map(|(version, channel)| record::distro("rhel", version, channel));
        let key = |bits: usize| Key {
            scope: &scopes[bits >> 4],
            module: ["", "nodejs:20"][bits & 1],
            source: bits & 2 == 0,
            name: ["curl", "zlib"][(bits >> 2) & 1],
            architecture: ["", "ppc64le"][(bits >> 3) & 1],
        };
        let fields = |bits| {
            let Key { scope, module, source, name, architecture } = key(bits);
            (scope, module, source, name, architecture)
        };

        for i in 0..64 {
            for j in 0..64 {
                assert_eq!(key(i).cmp(&key(j)), fields(i).cmp(&fields(j)), "{i} {j}");
            }
        }
    }
}
