//! Suppression rules. A suppressed match is kept together with the rule's code.

use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::{Family, Package, PackageKind};
use kedge_artifact::provenance::Provenance;

use crate::dedupe::Draft;
use crate::distro::DistroData;
use crate::examine::{PackageRows, Verdicts};
use crate::headers::{KERNEL_HEADERS, is_kernel_headers};
use crate::ids::{self, Ids};
use crate::matchers::conda;
use crate::matchers::go::LinkedCode;
use crate::matchers::java::Evidence;
use crate::owner::{Owner, OwnerRole};
use crate::{cpe, errata};

/// The inputs of the suppression rules for one package.
pub(crate) struct Suppressor<'a> {
    pub(crate) package: &'a Package,
    pub(crate) examined: &'a PackageRows<'a>,
    /// The package that owns the package's files, and its vulnerability statuses.
    pub(crate) owner: Option<(Owner<'a>, &'a Verdicts)>,
    pub(crate) distro: Option<&'a DistroData>,
    /// For a Go module, the code that is linked into the binaries.
    pub(crate) inside: Option<LinkedCode<'a>>,
}

impl Suppressor<'_> {
    /// Returns the code of the rule that suppresses the match, and the reason.
    pub(crate) fn suppress(&self, draft: &Draft) -> Option<(&'static str, String)> {
        let (package, examined, finding) = (self.package, self.examined, &draft.finding);
        if finding.is_malware() && Provenance::of(&package.purl) == Provenance::Source {
            let reason = "the package comes from Git or a directory, but the malware was published to a \
                 registry";
            return Some(("not_from_registry", reason.to_owned()));
        }
        // A record with the exact version may be about a compromised release that Conda has built.
        if finding.is_malware()
            && package.kind == PackageKind::Conda
            && !conda::is_python_build(package)
            && !finding.why.range.starts_with('=')
        {
            let reason =
                "the malware was published to PyPI, and the Conda package only has its name";
            return Some(("not_from_registry", reason.to_owned()));
        }
        if covers(&examined.not_affected, draft) {
            let reason = format!("{} is not affected according to the vendor", package.name);
            return Some(("not_affected", reason));
        }
        // Other vendors' undecided records are findings. Photon's state a fix without its version.
        if draft.undecided && finding.driver == "photon" {
            let reason = "the vendor has not stated which versions are affected".to_owned();
            return Some(("under_investigation", reason));
        }
        if covers(&examined.channel_fixed, draft) {
            let reason = "the installed version contains the fix from a support channel".to_owned();
            return Some(("fixed_in_channel", reason));
        }
        if let Some(other_build) = errata::suppress(draft, examined) {
            return Some(other_build);
        }
        if let Some(absent) = self.by_code(draft) {
            return Some(absent);
        }
        if is_kernel_headers(package) {
            let reason = "kernel headers contain no kernel code".to_owned();
            return Some((KERNEL_HEADERS, reason));
        }
        if finding.why.rule == MatchRule::Cpe
            && let Some(why) =
                cpe::sibling(&finding.why.searched_name, &package.name, &finding.cves)
        {
            return Some(("other_part_of_product", why.to_owned()));
        }
        if let Some(program) =
            cpe::absent_program(&finding.why.searched_name, package, &finding.details)
        {
            let reason = format!("the vulnerability is in the {program}, and not in the library");
            return Some(("other_part_of_product", reason));
        }
        if !finding.why.assumed.is_empty()
            && finding.why.rule != MatchRule::Cpe
            && let Some(why) = Evidence::of(package).contradiction(&finding.why.searched_name)
        {
            return Some(("other_group", why));
        }
        self.by_owner(draft)
    }

    /// Suppresses a match if the vulnerable code is not linked into the Go binary.
    fn by_code(&self, draft: &Draft) -> Option<(&'static str, String)> {
        let hits = self.examined.hits.iter();
        let about = hits.filter(|hit| {
            ids::names(hit.vulnerability()).any(|id| draft.same.binary_search(id).is_ok())
        });
        self.inside.as_ref()?.suppress(about)
    }

    /// Suppresses matches in a package that an OS package owns. The distribution patches such
    /// packages without changing the version that other feeds compare.
    fn by_owner(&self, draft: &Draft) -> Option<(&'static str, String)> {
        let package = self.package;
        let (Owner { package: owner, role }, verdicts) = self.owner?;
        // The distribution does not patch other builds, and their feeds may not list the owner.
        if role != OwnerRole::Distribution {
            let reason = || format!("reported for the owning package {}", owner.name);
            return covers(&verdicts.open, draft).then(|| ("owned_by_os_package", reason()));
        }
        if package.kind.family() == Family::Program {
            let reason = format!(
                "the binary belongs to {} {}, which is matched instead",
                owner.name, owner.version
            );
            return Some(("owned_by_os_package", reason));
        }
        let distro = self.distro?;
        let (scope, Some(_)) = distro.authority(owner) else { return None };
        let label = scope.label();
        if covers(&verdicts.not_affected, draft) {
            let reason =
                format!("the owning package {} is not affected according to {label}", owner.name);
            return Some(("not_affected", reason));
        }
        if covers(&verdicts.open, draft) {
            let reason =
                format!("{label} reports the vulnerability for the owning package {}", owner.name);
            return Some(("owned_by_os_package", reason));
        }
        if distro.complete && versions_agree(&package.version, &owner.version) {
            let reason =
                format!("part of {} {}, which is covered by {label}", owner.name, owner.version);
            return Some(("owned_by_os_package", reason));
        }
        if covers(&verdicts.fixed, draft) {
            let reason =
                format!("{label} fixed the vulnerability in {} {}", owner.name, owner.version);
            return Some(("fixed_by_os_package", reason));
        }
        None
    }
}

fn covers(about: &Ids, draft: &Draft) -> bool {
    ids::covers(about, draft.same.iter(), draft.finding.cves.iter())
}

/// Returns true if an OS package is a build of this version of the language package: one version is
/// a prefix of the other, ending at a number boundary (`2.28.1` and `1:2.28.1+dfsg-1`).
fn versions_agree(language: &str, os: &str) -> bool {
    let upstream = os.split_once(':').map_or(os, |(_, rest)| rest);
    let begins = |long: &str, short: &str| {
        !short.is_empty()
            && long
                .strip_prefix(short)
                .is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    // Debian marks prereleases with a tilde that upstream versions lack.
    let (upstream, language) = (upstream.replace('~', ""), language.replace('~', ""));
    let bare = upstream.rsplit_once('-').map_or(upstream.as_str(), |(version, _)| version);
    begins(&upstream, &language) || begins(&language, bare)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_one_upstream_agree() {
        for (language, os) in [
            ("2.28.1", "2.28.1+dfsg-1"),
            ("2.28.1", "1:2.28.1-1ubuntu2"),
            ("1.0rc1", "1.0~rc1-1"),
            ("1.26.5", "1.26.5-r1"),
            ("2.3.0", "2.3-4"),
        ] {
            assert!(versions_agree(language, os), "{language} {os}");
        }
        for (language, os) in [("2.28.1", "2.28.10-1"), ("6.1.0", "18.19.0-1"), ("", "1.0-1")] {
            assert!(!versions_agree(language, os), "{language} {os}");
        }
    }
}
