//! Errata for AlmaLinux, Rocky Linux and CentOS that fix other builds than the installed one.
//!
//! Each erratum lists all lower versions as affected, although a release has several lines of
//! builds: one for each minor release, and those of Rocky's special interest groups (SIGs).

use kedge_artifact::advisory::{Affected, Scope, Vulnerability};
use kedge_artifact::rpm_module::is_modular;

use crate::channels::minor_release_of;
use crate::dedupe::Draft;
use crate::examine::{Hit, PackageRows};
use crate::ids;
use crate::limits::REISSUE_DAYS_MAX;

pub(crate) const EARLIER_ERRATUM: &str = "fixed_by_earlier_erratum";
const OTHER_BUILD: &str = "other_build";

/// Returns the rule and the reason if the draft's errata do not apply to the installed build.
pub(crate) fn suppress(
    draft: &Draft,
    examined: &PackageRows<'_>,
) -> Option<(&'static str, String)> {
    let Scope::Distro { id, .. } = &draft.finding.scope else { return None };
    if id == "rhel" {
        return in_centos_rebuild(draft, examined);
    }
    if id != "almalinux" && id != "rocky" {
        return None;
    }

    let is_in_draft = |hit: &&Hit<'_>| draft.same.binary_search(&hit.vulnerability().id).is_ok();
    let mut hits = examined.hits.iter().filter(is_in_draft).peekable();
    if hits.peek().is_some() && hits.all(|hit| is_for_sig(hit, draft, examined)) {
        let reason = "the erratum applies to the builds of a special interest group".to_owned();
        return Some((OTHER_BUILD, reason));
    }

    let originals = draft.finding.cves.iter().map(|cve| original_erratum(cve, examined));
    let originals: Vec<&String> = originals.collect::<Option<_>>()?;
    let originals = ids::sorted(originals.into_iter()).join(", ");
    let reason = format!("the installed version contains the fix from {originals}");
    (!originals.is_empty()).then_some((EARLIER_ERRATUM, reason))
}

/// CentOS rebuilds `97.el7_9.5` as `97.el7.centos.5` if it changes the package, and RPM sorts that
/// release before `97.el7_9.1`. The releases are therefore compared without the minor release.
fn in_centos_rebuild(draft: &Draft, examined: &PackageRows<'_>) -> Option<(&'static str, String)> {
    const MARK: &str = ".centos";
    if !draft.finding.why.compared_version.contains(MARK) {
        return None;
    }

    let has_fix = |hit: &Hit<'_>| {
        let fixed = hit.fixed()?;
        let (major, minor) = minor_release_of(fixed)?;
        let fixed = fixed.replace(&format!(".el{major}_{minor}"), &format!(".el{major}"));
        let installed = hit.lookup.version.replace(MARK, "");
        hit.lookup.scheme.compare(&installed, &fixed).ok().filter(|order| order.is_ge())
    };
    let is_in_draft = |hit: &&Hit<'_>| draft.same.binary_search(&hit.vulnerability().id).is_ok();
    let mut hits = examined.hits.iter().filter(is_in_draft).peekable();

    let is_fixed = hits.peek().is_some() && hits.all(|hit| has_fix(hit).is_some());
    is_fixed.then(|| (OTHER_BUILD, "CentOS rebuilt a version that contains the fix".to_owned()))
}

/// Returns true if the hit is a SIG's rebuild of a fix, and the installed build is not the SIG's.
/// Rocky's data lacks some regular errata, so the SIG's erratum still counts if only it shows that
/// the installed version is too old.
fn is_for_sig(hit: &Hit<'_>, draft: &Draft, examined: &PackageRows<'_>) -> bool {
    let Some((regular_fix, sig)) = sig_fix(hit) else { return false };
    let installed = hit.lookup.version.as_ref();
    if installed.split('.').any(|part| part == sig) {
        return false;
    }
    if hit.lookup.scheme.compare(installed, regular_fix).is_ok_and(|order| order.is_ge()) {
        return true;
    }

    let cves = &draft.finding.cves;
    let regular = || examined.hits.iter().filter(|other| sig_fix(other).is_none());
    let is_reported = |cve: &String| regular().any(|other| lists(other.vulnerability(), cve));
    !cves.is_empty() && cves.iter().all(is_reported)
}

/// Splits the fix `4.18.0-425.el8_7.cloud.0.1` of a SIG's erratum into `4.18.0-425.el8_7` and
/// `cloud`.
fn sig_fix<'a>(hit: &'a Hit<'_>) -> Option<(&'a str, &'a str)> {
    let fix = hit.fixed().filter(|_| hit.vulnerability().id.starts_with("RXSA-"))?;
    let tag = fix.rfind(".el")?;

    let mut dots = fix.match_indices('.').map(|(dot, _)| dot).filter(|dot| *dot > tag);
    let dot = dots.find(|dot| fix[dot + 1..].starts_with(|c: char| c.is_ascii_alphabetic()))?;
    Some((&fix[..dot], fix[dot + 1..].split('.').next()?))
}

/// Returns the erratum that fixed the CVE in the installed build, if the only erratum that still
/// matches repeats this fix for a later minor release. A further erratum for the same minor release,
/// or a much later one, may complete a partial fix.
fn original_erratum<'a>(cve: &str, examined: &'a PackageRows<'_>) -> Option<&'a String> {
    let mut hits = examined.hits.iter().filter(|hit| lists(hit.vulnerability(), cve));
    let hit = hits.next()?;
    if hits.any(|other| other.vulnerability().id != hit.vulnerability().id) {
        return None;
    }

    let installed = minor_release(&hit.lookup.version)?;
    if fixed_minor_release(hit.affected())? <= installed {
        return None;
    }

    let reissued = hit.vulnerability().published?;
    let original = examined.fixed().find(|row| {
        let record = &row.vulnerability;
        lists(record, cve)
            && fixed_minor_release(&row.affected) == Some(installed)
            && record.published.is_some_and(|date| reissued.days_since(date) <= REISSUE_DAYS_MAX)
    });
    original.map(|row| &row.vulnerability.id)
}

fn lists(record: &Vulnerability, cve: &str) -> bool {
    ids::cves(record).any(|listed| listed == cve)
}

fn fixed_minor_release(row: &Affected) -> Option<(u8, u8)> {
    minor_release(row.fix.versions.first()?)
}

/// Returns `None` for a module's build, because its errata may belong to different streams.
fn minor_release(version: &str) -> Option<(u8, u8)> {
    minor_release_of(version).filter(|_| !is_modular(version))
}
