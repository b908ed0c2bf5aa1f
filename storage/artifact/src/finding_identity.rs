//! The *identity* of a finding decides whether it is the same finding as an earlier one, although
//! its advisory has other IDs now or a distribution has renamed its package. See
//! `docs/decisions/055-finding-identity.md`.

use crate::finding::{PackageFinding, display_id};
use crate::package::PackageKind;
use std::collections::BTreeMap;

/// A vulnerability in any version of a package.
#[derive(Debug, Clone, Copy)]
pub struct FindingIdentity<'a> {
    /// The ID of the preferred record.
    pub advisory: &'a String,
    pub aliases: &'a [String],
    /// Includes the CVEs that an erratum only groups.
    pub cves: &'a [String],
    pub kind: PackageKind,
    pub package: &'a str,
    /// The source package of an OS package. Empty stands for `package`.
    pub source: &'a str,
}

impl PackageFinding {
    #[must_use]
    pub fn identity(&self) -> FindingIdentity<'_> {
        FindingIdentity {
            advisory: &self.vulnerability,
            aliases: &self.aliases,
            cves: &self.cves,
            kind: self.package_kind,
            package: &self.package_name,
            source: &self.why.source_name,
        }
    }
}

impl<'a> FindingIdentity<'a> {
    /// Returns the ID under which the finding is listed and recorded.
    #[must_use]
    pub fn id(self) -> &'a String {
        display_id(self.advisory, self.cves)
    }

    /// Returns the distinct IDs that name the whole vulnerability, starting with [`Self::id`].
    pub fn ids(self) -> impl Iterator<Item = &'a String> {
        let id = self.id();
        let aliases = self.aliases.iter().filter(move |alias| *alias != self.advisory);
        let others = std::iter::once(self.advisory).chain(aliases);

        std::iter::once(id).chain(others.filter(move |other| *other != id))
    }

    /// Returns [`Self::ids`], followed by the CVEs that the advisory only groups. The finding may
    /// have been listed under any of them.
    pub fn all_ids(self) -> impl Iterator<Item = &'a String> {
        let grouped = self.cves.iter().filter(move |cve| self.ids().all(|id| id != *cve));
        self.ids().chain(grouped)
    }

    /// Returns true if a waiver for this ID and package applies. A waiver never extends to another
    /// binary package, or from one CVE of an erratum to the others.
    #[must_use]
    pub fn is_named_by(self, id: &str, kind: PackageKind, package: &str) -> bool {
        self.kind == kind && self.package == package && self.ids().any(|own| own == id)
    }

    /// Returns true if `earlier` included the whole vulnerability, in whichever package.
    #[must_use]
    pub fn is_known_from(self, earlier: FindingIdentity<'_>) -> bool {
        // The CVEs of one erratum are separate findings, which all have its ID as an alias.
        let has_other_cves = !self.cves.is_empty()
            && !earlier.cves.is_empty()
            && self.cves.iter().all(|cve| !earlier.cves.contains(cve));
        if has_other_cves {
            return self.advisory == earlier.advisory;
        }

        self.ids().any(|id| earlier.all_ids().any(|known| known == id))
    }

    /// Returns true if either finding includes the vulnerability of the other.
    #[must_use]
    pub fn shares_vulnerability(self, other: FindingIdentity<'_>) -> bool {
        self.is_known_from(other) || other.is_known_from(self)
    }

    /// Returns the [`lineage`] of an OS package. Other packages are never treated as renamed.
    #[must_use]
    pub fn lineage(self) -> Option<String> {
        let source = if self.source.is_empty() { self.package } else { self.source };
        self.kind.is_os().then(|| lineage(self.kind, source))
    }

    /// Returns true if the packages have the same name or the same lineage.
    #[must_use]
    pub fn shares_package(self, other: FindingIdentity<'_>) -> bool {
        self.kind == other.kind
            && (self.package == other.package
                || self.kind.is_os() && self.lineage() == other.lineage())
    }

    /// Returns true if this finding can take the place of `earlier`. A package that is installed
    /// beside the earlier package replaces nothing, which [`continuations`] also checks.
    #[must_use]
    pub fn continues(self, earlier: FindingIdentity<'_>) -> bool {
        self.shares_vulnerability(earlier) && self.shares_package(earlier)
    }
}

/// Returns the *lineage* of a source package: its kind, and its name without versions. `gcc-12` and
/// `gcc-14` have the same lineage. So do some unrelated packages, but they share no vulnerability.
///
/// The value is stored, so its computation must never change.
#[must_use]
pub fn lineage(kind: PackageKind, source: &str) -> String {
    let letters = source.chars().filter(|letter| letter.is_alphabetic());
    let name: String = letters.map(|letter| letter.to_ascii_lowercase()).collect();

    format!("{}/{name}", kind.as_str())
}

/// Compares the findings of two assets. Returns the positions in `earlier` and in `later` of each
/// pair in which the later finding continues the earlier one. A package can be split or merged, so a
/// position can occur in several pairs.
#[must_use]
pub fn continuations(
    earlier: &[FindingIdentity<'_>],
    later: &[FindingIdentity<'_>],
) -> Vec<(usize, usize)> {
    let mut by_id = BTreeMap::<&String, Vec<usize>>::new();
    for (position, finding) in earlier.iter().enumerate() {
        finding.all_ids().for_each(|id| by_id.entry(id).or_default().push(position));
    }

    let mut pairs = Vec::new();
    for (new, finding) in later.iter().enumerate() {
        // The ID of an erratum leads to all of its CVEs, so it is the last resort.
        let under = |id| by_id.get(id).into_iter().flatten().copied();
        let mut related: Vec<usize> = under(finding.id()).collect();
        if finding.cves.len() > 1
            || related.iter().all(|old| earlier[*old].package != finding.package)
        {
            related = finding.all_ids().flat_map(under).collect();
            related.sort_unstable();
            related.dedup();
        }

        related.retain(|old| finding.continues(earlier[*old]));
        pairs.extend(related.into_iter().map(|old| (old, new)));
    }

    // A rename needs one name that has left and one that has arrived.
    let has_same_name = |(old, new): &(usize, usize)| earlier[*old].package == later[*new].package;
    let mut has_stayed = vec![false; earlier.len()];
    let mut was_present = vec![false; later.len()];
    for (old, new) in pairs.iter().copied().filter(has_same_name) {
        has_stayed[old] = true;
        was_present[new] = true;
    }

    pairs.retain(|pair| has_same_name(pair) || !(has_stayed[pair.0] || was_present[pair.1]));
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of `ids` is the advisory, and the others are its aliases.
    fn finding(ids: &[&str], cves: &[&str]) -> FindingIdentity<'static> {
        let leaked = |ids: &[&str]| -> &'static [String] {
            ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>().leak()
        };
        let (advisory, aliases) = leaked(ids).split_first().unwrap();

        FindingIdentity {
            advisory,
            aliases,
            cves: leaked(cves),
            kind: PackageKind::Deb,
            package: "libssl3",
            source: "openssl",
        }
    }

    fn in_package(package: &'static str, source: &'static str) -> FindingIdentity<'static> {
        FindingIdentity { package, source, ..finding(&["CVE-1"], &["CVE-1"]) }
    }

    fn pairs(earlier: &[&'static str], later: &[&'static str]) -> Vec<(usize, usize)> {
        let findings = |names: &[&'static str]| -> Vec<_> {
            names.iter().map(|name| in_package(name, "openssl")).collect()
        };
        continuations(&findings(earlier), &findings(later))
    }

    #[test]
    fn a_waiver_survives_a_new_primary_id_and_a_second_cve() {
        let renamed = finding(&["PYSEC-1", "GHSA-1"], &[]);
        assert!(renamed.is_named_by("GHSA-1", PackageKind::Deb, "libssl3"));

        let with_two = finding(&["GHSA-1", "CVE-1", "CVE-2"], &["CVE-1", "CVE-2"]);
        assert!(with_two.is_named_by("CVE-1", PackageKind::Deb, "libssl3"));
    }

    #[test]
    fn a_waiver_covers_no_renamed_package_and_no_whole_erratum() {
        let renamed = in_package("libssl3t64", "openssl");
        assert!(!renamed.is_named_by("CVE-1", PackageKind::Deb, "libssl3"));

        let erratum = finding(&["DSA-1"], &["CVE-1", "CVE-2"]);
        assert!(!erratum.is_named_by("CVE-1", PackageKind::Deb, "libssl3"));
    }

    #[test]
    fn the_cves_of_one_erratum_do_not_continue_each_other() {
        let first = finding(&["CVE-1", "DSA-1"], &["CVE-1"]);
        let second = finding(&["CVE-2", "DSA-1"], &["CVE-2"]);
        assert!(!second.continues(first));
    }

    #[test]
    fn an_erratum_continues_one_of_its_cves_but_is_not_known_from_it() {
        let erratum = finding(&["DSA-1"], &["CVE-1", "CVE-2"]);
        let single = finding(&["CVE-1"], &["CVE-1"]);

        assert_eq!(continuations(&[single], &[erratum]), [(0, 0)]);
        assert!(!erratum.is_known_from(single));
    }

    #[test]
    fn a_new_version_in_the_name_of_the_source_is_a_rename() {
        let earlier = in_package("libpython3.11", "python3.11");

        assert!(in_package("libpython3.13", "python3.13").continues(earlier));
        assert!(!in_package("pypy3-lib", "pypy3").continues(earlier));
    }

    #[test]
    fn language_packages_are_never_renamed() {
        let npm = |name| FindingIdentity { kind: PackageKind::Npm, ..in_package(name, name) };
        assert!(!npm("base64").continues(npm("base32")));
    }

    #[test]
    fn only_a_replacement_continues_another_package() {
        assert_eq!(pairs(&["libssl3", "openssl"], &["libssl3t64", "openssl"]), [(0, 0), (1, 1)]);
        assert_eq!(pairs(&["libssl3"], &["libssl3", "libssl-dev"]), [(0, 0)]);
        assert_eq!(pairs(&["libssl3", "libssl-dev"], &["libssl3"]), [(0, 0)]);
    }

    #[test]
    fn lineages_are_stable() {
        assert_eq!(lineage(PackageKind::Rpm, "java-1.8.0-OpenJDK"), "rpm/javaopenjdk");
    }
}
