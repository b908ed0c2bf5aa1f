//! Selects the distribution feed and release for an image.
//!
//! Only the image's own release is used. Missing data is reported as a problem and never replaced
//! with data for another release. Sources: os-release(5) and the distributions' os-release files.

use kedge_artifact::advisory::{AdvisorySource, EndOfLife, Scope};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_artifact::ubuntu;

use crate::channels::Channels;
use crate::coverage::MIRROR_REMEDY;
use crate::hardened::{self, Hardened};
use crate::layered::{LayeredProducts, product_tag};
use crate::matchers::Role;
use crate::matchers::os::source_name;
use crate::{MatchOptions, vendor};

/// Code of the remark that a derivative was checked with its parent's advisories.
pub const CHECKED_AS_PARENT: &str = "distro_checked_as_parent";

/// The advisory data selected for an image's OS packages.
#[derive(Debug)]
pub(crate) struct DistroData {
    /// The distribution's package type.
    pub(crate) kind: PackageKind,
    /// The scope of the release's advisories.
    pub(crate) base: Scope,
    /// The scope of statements that apply to all releases, such as Alpine's rejections.
    everywhere: Option<Scope>,
    /// The scope of the next Debian release, if the image has backports from it.
    backports: Option<Scope>,
    /// When the advisories were fetched; `None` if there is no data.
    pub(crate) fetched: Option<Timestamp>,
    /// The upstream distribution's scope, which lists vulnerabilities that this distribution has
    /// not fixed.
    pub(crate) disclosures: Option<(Scope, Timestamp)>,
    pub(crate) hardened: Option<Hardened>,
    pub(crate) channels: Channels,
    pub(crate) layered: LayeredProducts,
    /// True for a derivative of the distribution that publishes the feed.
    is_derivative: bool,
    /// True if the feed also lists unfixed vulnerabilities, so that it can replace language feeds.
    pub(crate) complete: bool,
    /// True for Alpine's feed, which leaves unfixed vulnerabilities to NVD.
    pub(crate) is_alpine: bool,
    /// End-of-support dates of the release.
    pub(crate) ends: Option<EndOfLife>,
    /// True if the distribution's tracker has dropped the release.
    pub(crate) is_retired: bool,
}

impl DistroData {
    /// Returns the scopes to look a package up in, with their roles. Empty if there is no data.
    pub(crate) fn scopes(&self, package: &Package) -> impl Iterator<Item = (&Scope, Role)> {
        let base = (self.of_backport(package).unwrap_or(&self.base), Role::Base);
        let everywhere = self.everywhere.iter().map(|scope| (scope, Role::Base));
        let disclosures = self.disclosures.iter().map(|(scope, _)| (scope, Role::Disclosure));
        let rest = everywhere.chain(disclosures).chain(self.channels.scopes(package));

        let applies = self.fetched.is_some() && self.replacement(package).is_none();
        let own = std::iter::once(base).chain(rest).filter(move |_| applies);

        let hardened = self.hardened.iter().filter(|it| it.fetched.is_some());
        hardened.map(|it| (&it.scope, Role::Base)).chain(own)
    }

    fn replacement(&self, package: &Package) -> Option<&Hardened> {
        self.hardened.as_ref().filter(|it| it.replaces_parent(package))
    }

    /// Returns the scope that answers for a package, and when its advisories were fetched.
    pub(crate) fn authority(&self, package: &Package) -> (&Scope, Option<Timestamp>) {
        self.replacement(package).map_or((&self.base, self.fetched), |it| (&it.scope, it.fetched))
    }

    /// Returns the release that a Debian backport was taken from.
    pub(crate) fn of_backport(&self, package: &Package) -> Option<&Scope> {
        self.backports.as_ref().filter(|_| is_backport(package))
    }

    /// Returns true if Red Hat built the package for a product that RHEL's advisories do not cover.
    pub(crate) fn is_of_layered_product(&self, package: &Package) -> bool {
        matches!(&self.base, Scope::Distro { id, .. } if id == "rhel")
            && package.kind == Rpm
            && product_tag(&package.version).is_some()
    }

    /// Returns true if there is no evidence that the distribution's advisories cover the package:
    /// it names another builder or none, and no advisory has its name. `has_builders` is true if
    /// the SBOM records builders at all.
    pub(crate) fn is_untracked(
        &self,
        package: &Package,
        has_builders: bool,
        source: &dyn AdvisorySource,
    ) -> bool {
        let is_listed = |(scope, _): (&Scope, Role)| {
            let names = [package.name.as_str(), source_name(package)];
            names.iter().any(|name| source.rows(scope, name).is_ok_and(|rows| !rows.is_empty()))
        };
        let is_anonymous = has_builders && !vendor::names_builder(package);
        let is_foreign = is_anonymous || vendor::has_other_builder(package);
        let is_unlisted = || is_foreign && !self.scopes(package).any(is_listed);

        package.kind == self.kind
            && self.fetched.is_some()
            && self.replacement(package).is_none()
            && (self.is_of_layered_product(package) || is_unlisted())
    }

    /// Returns true if the package comes from a vendor's repository and not from the distribution.
    pub(crate) fn is_vendor_build(&self, package: &Package) -> bool {
        package.kind == self.kind && vendor::is_vendor_build(package, self.is_derivative)
    }
}

/// How to derive the release from os-release.
#[derive(Debug, Clone, Copy)]
enum Release {
    /// Debian: the major version, the codename's version, or `sid`.
    Debian,
    /// Ubuntu: the first two components, or the codename's version.
    Ubuntu,
    /// The first two components (`3.19.1` is `3.19`); development versions are `edge`.
    Alpine,
    /// postmarketOS: the Alpine release that its own release is built on.
    Postmarketos,
    /// Exactly the first two components.
    MajorMinor,
    /// The first two components, then the first alone.
    MajorMinorThenMajor,
    /// SUSE: each service pack is a separate release, and the first has no number (`15`, `15-SP6`).
    ServicePack,
    Whole,
    /// Amazon Linux: since 2023, point releases (`2023.6.20241121`) belong to the year's release.
    /// Earlier versions such as `2018.03` are separate releases.
    Amazon,
    Rolling,
}

struct Family {
    ids: &'static [&'static str],
    feed: &'static str,
    kind: PackageKind,
    release: Release,
    /// The distribution that this one rebuilds.
    upstream: Option<&'static str>,
    /// True if the feed can replace language feeds for packages that OS packages own.
    complete: bool,
    /// True if the feed omits vulnerabilities without a fix.
    fixed_only: bool,
}

const fn family(
    ids: &'static [&'static str],
    feed: &'static str,
    kind: PackageKind,
    release: Release,
) -> Family {
    Family { ids, feed, kind, release, upstream: None, complete: false, fixed_only: false }
}

const fn complete(mut family: Family) -> Family {
    family.complete = true;
    family
}

const fn rebuild_of(upstream: &'static str, mut family: Family) -> Family {
    family.upstream = Some(upstream);
    family.complete = true;
    fixed_only(family)
}

const fn fixed_only(mut family: Family) -> Family {
    family.fixed_only = true;
    family
}

use PackageKind::{Alpm, Apk, Deb, Rpm};
use Release::{MajorMinor, MajorMinorThenMajor, Rolling, Whole};

/// SLES editions, which share packages, and Trivy's former name for SLES.
const SLES: &[&str] =
    &["sles", "sled", "sles_sap", "sle_hpc", "sle_rt", "suse", "suse linux enterprise server"];

/// Successive names: SUSE MicroOS, SLE Micro (also Rancher's) and SL Micro, plus Trivy's name for
/// all of them.
const SLE_MICRO: &[&str] = &["suse-microos", "sle-micro", "sle-micro-rancher", "sl-micro", "slem"];

const TUMBLEWEED: &[&str] = &["opensuse-tumbleweed", "opensuse.tumbleweed", "opensuse-microos"];

const FAMILIES: &[Family] = &[
    complete(family(&["debian", "raspbian"], "debian", Deb, Release::Debian)),
    complete(family(&["ubuntu"], "ubuntu", Deb, Release::Ubuntu)),
    family(&["echo"], "echo", Deb, Rolling),
    fixed_only(family(&["alpine"], "alpine", Apk, Release::Alpine)),
    fixed_only(family(&["postmarketos"], "alpine", Apk, Release::Postmarketos)),
    fixed_only(family(&["wolfi"], "wolfi", Apk, Rolling)),
    fixed_only(family(&["chainguard"], "chainguard", Apk, Rolling)),
    fixed_only(family(&["minimos"], "minimos", Apk, Rolling)),
    fixed_only(family(&["secureos"], "secureos", Apk, Rolling)),
    complete(family(&["rhel", "redhat", "centos", "scientific"], "rhel", Rpm, MajorMinorThenMajor)),
    rebuild_of("rhel", family(&["almalinux", "alma"], "almalinux", Rpm, MajorMinorThenMajor)),
    rebuild_of("rhel", family(&["rocky", "rockylinux"], "rocky", Rpm, MajorMinorThenMajor)),
    fixed_only(family(&["ol", "oracle", "oraclelinux"], "oracle", Rpm, MajorMinorThenMajor)),
    fixed_only(family(&["amzn", "amazon"], "amazon", Rpm, Release::Amazon)),
    fixed_only(family(&["fedora"], "fedora", Rpm, Whole)),
    family(SLES, "sles", Rpm, Release::ServicePack),
    family(SLE_MICRO, "sle-micro", Rpm, MajorMinor),
    family(&["opensuse-leap", "opensuse.leap"], "opensuse-leap", Rpm, MajorMinor),
    family(TUMBLEWEED, "opensuse-tumbleweed", Rpm, Rolling),
    complete(family(&["mariner", "cbl-mariner"], "mariner", Rpm, MajorMinorThenMajor)),
    complete(family(&["azurelinux"], "azurelinux", Rpm, MajorMinorThenMajor)),
    complete(family(&["hummingbird"], "hummingbird", Rpm, Rolling)),
    family(&["photon"], "photon", Rpm, MajorMinorThenMajor),
    complete(family(&["arch", "archarm"], "arch", Alpm, Rolling)),
];

/// Debian releases by codename (wiki.debian.org/DebianReleases).
const DEBIAN_CODENAMES: [(&str, &str); 9] = [
    ("wheezy", "7"),
    ("jessie", "8"),
    ("stretch", "9"),
    ("buster", "10"),
    ("bullseye", "11"),
    ("bookworm", "12"),
    ("trixie", "13"),
    ("forky", "14"),
    ("duke", "15"),
];

/// Selects the data for the image's distribution. Returns `None` for an unknown distribution, and
/// `fetched: None` for a known distribution without data.
pub(crate) fn choose(
    sbom: &Sbom,
    source: &dyn AdvisorySource,
    options: &MatchOptions,
    problems: &mut Vec<Problem>,
) -> Option<DistroData> {
    if !sbom.packages.iter().any(|package| package.kind.is_os()) {
        return None;
    }
    let distro = sbom.distro.as_ref()?;
    let (family, versions) = resolve(distro)?;
    let scope = |id: &str, version: &str, channel: &str| Scope::Distro {
        id: id.to_owned(),
        version: version.to_owned(),
        channel: channel.to_owned(),
    };
    let covered = |id: &str| {
        versions.iter().find_map(|version| {
            let scope = scope(id, version, "");
            source.coverage(&scope).map(|fetched| (scope, fetched))
        })
    };
    let own = covered(family.feed);
    let upstream = family.upstream.and_then(&covered);
    let is_upstream_covered = upstream.is_some();
    let (base, fetched, disclosures) = match (own, upstream) {
        (Some((base, fetched)), upstream) => (base, Some(fetched), upstream),
        // A rebuild without its own data uses the upstream's.
        (None, Some((base, fetched))) => (base, Some(fetched), None),
        (None, None) => (scope(family.feed, versions.first()?, ""), None, None),
    };
    // A rebuild's own feed is small, so its download finishes minutes before the upstream
    // distribution's feed.
    if let (Some(id), Some(version)) = (family.upstream, versions.last())
        && fetched.is_some()
        && !is_upstream_covered
        && let Some(feed) = source.pending_feed(&scope(id, version, ""))
    {
        let message = format!(
            "vulnerabilities without a fix in {} are not reported: the {feed} feed has not been \
             downloaded yet; {MIRROR_REMEDY}",
            base.label()
        );
        let place = scope(id, version, "").label();
        problems.push(Problem::error("advisory_data_missing", place, message));
    }
    // The base may be the upstream's feed, which does list unfixed vulnerabilities.
    let own_feed = matches!(&base, Scope::Distro { id, .. } if id == family.feed);
    let fixed_only = own_feed && family.fixed_only && disclosures.is_none();
    let is_alpine = family.feed == "alpine";
    if fetched.is_some() && fixed_only && !(is_alpine && options.nvd_for_alpine) {
        let exception = if is_alpine { " unless KEV and NVD list them" } else { "" };
        let message = format!(
            "this feed lists only fixed vulnerabilities, so vulnerabilities without a fix are not \
             reported{exception}"
        );
        problems.push(Problem::info("unfixed_issues_unknown", base.label(), message));
    }
    let is_derivative = !family.ids.contains(&distro.id.as_str());
    let hardened = Hardened::of(distro, &base, source);
    if is_derivative && hardened.is_none() && fetched.is_some() {
        problems.push(checked_as_parent(distro, &base));
    }

    // Include channels even without data: the set of lookups must not depend on their content.
    let channels = Channels::of(sbom, family.feed, &versions, options.extended_support);
    // Try the distribution's own name first: CentOS ended years before RHEL.
    let names = [distro.id.as_str(), family.feed].into_iter();
    let ends = names.flat_map(|name| versions.iter().map(move |version| (name, version)));
    Some(DistroData {
        kind: family.kind,
        backports: fetched.and_then(|_| backports(sbom, &base, source, problems)),
        fetched,
        disclosures,
        hardened,
        channels,
        layered: LayeredProducts::of(sbom, &base, source, problems),
        is_derivative,
        // A feed that omits unfixed vulnerabilities cannot show that a language package is
        // unaffected.
        complete: family.complete && !fixed_only,
        is_alpine,
        everywhere: is_alpine.then(|| scope(family.feed, "", "")),
        ends: ends.into_iter().find_map(|(name, version)| source.end_of_life(name, version)),
        is_retired: source.is_retired(&base),
        base,
    })
}

fn checked_as_parent(distro: &Distro, parent: &Scope) -> Problem {
    let message = format!(
        "{} was checked as {}: fixes and flaws in packages that it has rebuilt are not known",
        distro.id,
        parent.label()
    );
    Problem::info(CHECKED_AS_PARENT, "", message)
}

/// The suffix of a backport's version starts with this mark: `8.10.1-1~bpo12+1`.
pub(crate) const BACKPORT_MARK: &str = "~bpo";

fn is_backport(package: &Package) -> bool {
    package.kind == Deb && package.version.contains(BACKPORT_MARK)
}

/// Returns the release whose advisories apply to an image's Debian backports. A backport is a
/// rebuild of a package from the next release (backports.debian.org, "Contribute").
fn backports(
    sbom: &Sbom,
    base: &Scope,
    source: &dyn AdvisorySource,
    problems: &mut Vec<Problem>,
) -> Option<Scope> {
    let Scope::Distro { id, version, .. } = base else { return None };
    if id != "debian" || !sbom.packages.iter().any(is_backport) {
        return None;
    }

    let next = (u16::from(version.parse::<u8>().ok()?) + 1).to_string();
    let scope = |version: &str| Scope::Distro {
        id: id.clone(),
        version: version.to_owned(),
        channel: String::new(),
    };
    let found = [scope(&next), scope("sid")].into_iter().find(|it| source.coverage(it).is_some());

    if found.is_none() {
        let label = scope(&next).label();
        let what = format!("no advisory data for {label}: backports from it were not checked");
        problems.push(Problem::error("advisory_data_missing", label, what));
    }
    found
}

/// Returns the Debian or Ubuntu version for a codename.
pub(crate) fn release_of_codename(codename: &str) -> Option<&'static str> {
    let mut releases = DEBIAN_CODENAMES.iter().chain(&ubuntu::RELEASES);
    releases.find(|(known, _)| *known == codename).map(|(_, release)| *release)
}

/// Returns the family and the spellings of the release, most precise first.
fn resolve(distro: &Distro) -> Option<(&'static Family, Vec<String>)> {
    let named = |id: &str| FAMILIES.iter().find(|family| family.ids.contains(&id));
    if let Some(family) = named(hardened::parent_of(distro).unwrap_or(&distro.id)) {
        return releases(family, distro).map(|versions| (family, versions));
    }
    derived(distro)
}

/// Resolves a derivative only if its release is certain: it uses the parent's codename, or it is a
/// RHEL rebuild with the same major version. `ID_LIKE` alone is not enough: Linux Mint 21 is not
/// Ubuntu 21.
fn derived(distro: &Distro) -> Option<(&'static Family, Vec<String>)> {
    let like = |id: &str| distro.id_like.iter().any(|parent| parent == id);
    let family = |id: &str| FAMILIES.iter().find(|family| family.feed == id);
    let by_codename = |table: &[(&str, &str)]| {
        table
            .iter()
            .find(|(codename, _)| *codename == distro.codename)
            .map(|(_, version)| vec![(*version).to_owned()])
    };
    if like("ubuntu")
        && let Some(versions) = by_codename(&ubuntu::RELEASES)
    {
        return Some((family("ubuntu")?, versions));
    }
    if like("debian")
        && let Some(versions) = by_codename(&DEBIAN_CODENAMES)
    {
        return Some((family("debian")?, versions));
    }
    if like("rhel") || like("centos") {
        let family = family("rhel")?;
        return releases(family, distro).map(|versions| (family, versions));
    }
    None
}

fn releases(family: &Family, distro: &Distro) -> Option<Vec<String>> {
    let version = distro.version_id.as_str();
    let unstable = |word: &str| distro.pretty_name.to_ascii_lowercase().contains(word);
    match family.release {
        Release::Debian => match components(version) {
            // The feed stores a release that is newer than this program under its codename.
            Some(parts) if is_new_debian(parts[0]) && !distro.codename.is_empty() => {
                Some(vec![parts[0].to_owned(), distro.codename.clone()])
            }
            Some(parts) => Some(vec![parts[0].to_owned()]),
            None if unstable("/sid") || distro.codename == "sid" => Some(vec!["sid".to_owned()]),
            None if distro.codename.is_empty() => None,
            None => {
                let known = DEBIAN_CODENAMES.iter().find(|(name, _)| *name == distro.codename);
                Some(vec![known.map_or(distro.codename.as_str(), |(_, number)| number).to_owned()])
            }
        },
        Release::Alpine if version.contains("_alpha") || unstable("edge") || version == "edge" => {
            Some(vec!["edge".to_owned()])
        }
        Release::Postmarketos if version == "edge" => Some(vec!["edge".to_owned()]),
        Release::Postmarketos => Some(vec![alpine_of_postmarketos(version)?]),
        Release::Ubuntu if version.is_empty() => Some(vec![ubuntu::release(&distro.codename)?]),
        Release::Alpine | Release::Ubuntu | Release::MajorMinor => {
            match components(version)?.as_slice() {
                [major, minor, ..] => Some(vec![format!("{major}.{minor}")]),
                _ => None,
            }
        }
        Release::MajorMinorThenMajor => match components(version)?.as_slice() {
            [major, minor, ..] => Some(vec![format!("{major}.{minor}"), (*major).to_owned()]),
            [major] => Some(vec![(*major).to_owned()]),
            [] => None,
        },
        Release::Amazon => {
            // Trivy adds the name: `2 (Karoo)`, `AMI release 2018.03`, `2023.6.20241121 (Amazon Linux)`.
            let number = version.split_whitespace().find(|word| components(word).is_some())?;
            match components(number)?.as_slice() {
                [year, _, ..] if *year >= "2023" => Some(vec![(*year).to_owned()]),
                // `2.0.20210721` is an image of release 2.
                ["2", ..] => Some(vec!["2".to_owned()]),
                _ => Some(vec![number.to_owned()]),
            }
        }
        Release::ServicePack => service_pack(version),
        Release::Whole => components(version).map(|_| vec![version.to_owned()]),
        Release::Rolling => Some(vec!["rolling".to_owned()]),
    }
}

/// postmarketOS is released every June and December, each time on the next release of Alpine
/// (wiki.postmarketos.org/wiki/Releases). `v21.06` is built on Alpine 3.14.
fn alpine_of_postmarketos(version: &str) -> Option<String> {
    let parts = components(version.strip_prefix('v')?)?;
    let years = parts.first()?.parse::<u8>().ok()?.checked_sub(21)?;
    let half = ["06", "12"].iter().position(|month| parts.get(1) == Some(month))?;
    Some(format!("3.{}", 14 + 2 * usize::from(years) + half))
}

fn is_new_debian(major: &str) -> bool {
    DEBIAN_CODENAMES.iter().all(|(_, known)| known.parse::<u32>().ok() < major.parse().ok())
}

/// `15.6`, `15-SP6` and `15 SP6` are the same release, as are `15` and `15.0`.
fn service_pack(version: &str) -> Option<Vec<String>> {
    let spelled = version.to_ascii_lowercase().replace(['-', ' '], "").replace("sp", ".");
    match components(&spelled)?.as_slice() {
        [major] | [major, "0"] => Some(vec![(*major).to_owned(), format!("{major}.0")]),
        [major, pack, ..] => Some(vec![format!("{major}.{pack}")]),
        [] => None,
    }
}

/// Splits a dotted numeric version. Returns `None` for any other text.
fn components(version: &str) -> Option<Vec<&str>> {
    let parts: Vec<&str> = version.split('.').collect();
    let number = |part: &&str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    parts.iter().all(number).then_some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distro(id: &str, version: &str, codename: &str, like: &str, pretty: &str) -> Distro {
        Distro {
            id: id.into(),
            version_id: version.into(),
            codename: codename.into(),
            id_like: like.split_whitespace().map(str::to_owned).collect(),
            pretty_name: pretty.into(),
        }
    }

    #[test]
    fn releases_of_known_and_derived_distributions() {
        let check = |distro: Distro, expect: &str| {
            let found = resolve(&distro).map_or("none".to_owned(), |(family, versions)| {
                format!("{}:{}", family.feed, versions.join(","))
            });
            assert_eq!(found, expect, "{distro:?}");
        };
        check(distro("debian", "12", "bookworm", "", ""), "debian:12");
        check(distro("debian", "12.5", "bookworm", "", ""), "debian:12");
        check(distro("debian", "", "bookworm", "", "Debian GNU/Linux 12"), "debian:12");
        check(distro("debian", "", "forky", "", "Debian GNU/Linux forky/sid"), "debian:sid");
        check(distro("debian", "", "", "", ""), "none");
        check(distro("raspbian", "11", "bullseye", "debian", ""), "debian:11");
        check(distro("ubuntu", "22.04", "jammy", "debian", ""), "ubuntu:22.04");
        check(distro("alpine", "3.19.1", "", "", "Alpine Linux v3.19"), "alpine:3.19");
        check(distro("alpine", "3.21_alpha20240807", "", "", "Alpine Linux edge"), "alpine:edge");
        check(distro("alpine", "3", "", "", ""), "none");
        check(distro("postmarketos", "v23.12", "", "alpine", ""), "alpine:3.19");
        check(distro("postmarketos", "v22.06.1", "", "alpine", ""), "alpine:3.16");
        check(distro("postmarketos", "v26.06", "", "alpine", ""), "alpine:3.24");
        check(distro("postmarketos", "v27.03", "", "alpine", ""), "none");
        check(distro("wolfi", "20230201", "", "", ""), "wolfi:rolling");
        check(distro("almalinux", "9.3", "", "rhel centos fedora", ""), "almalinux:9.3,9");
        check(distro("dhi", "3.24", "", "alpine", ""), "alpine:3.24");
        check(distro("dhi", "13", "", "", ""), "debian:13");
        check(distro("hummingbird", "20251124", "", "fedora rhel", ""), "hummingbird:rolling");
        check(distro("rocky", "8.9", "", "rhel centos fedora", ""), "rocky:8.9,8");
        check(distro("centos", "9", "", "rhel fedora", ""), "rhel:9");
        check(distro("rhel", "9.3", "", "fedora", ""), "rhel:9.3,9");
        check(distro("ol", "8.9", "", "fedora", ""), "oracle:8.9,8");
        check(distro("amzn", "2023", "", "fedora", ""), "amazon:2023");
        check(distro("amzn", "2023.6.20241121", "", "fedora", ""), "amazon:2023");
        check(distro("amzn", "2018.03", "", "fedora", ""), "amazon:2018.03");
        check(distro("amzn", "2", "", "fedora", ""), "amazon:2");
        check(distro("amazon", "2 (Karoo)", "", "", ""), "amazon:2");
        check(distro("amazon", "AMI release 2018.03", "", "", ""), "amazon:2018.03");
        check(distro("amazon", "2023.6.20241121 (Amazon Linux)", "", "", ""), "amazon:2023");
        check(distro("sles", "15.6", "", "suse", ""), "sles:15.6");
        check(distro("sles", "15-SP6", "", "suse", ""), "sles:15.6");
        check(distro("sles", "15", "", "suse", ""), "sles:15,15.0");
        check(distro("sles_sap", "16.0", "", "suse", ""), "sles:16,16.0");
        check(distro("sl-micro", "6.1", "", "suse", ""), "sle-micro:6.1");
        check(distro("opensuse-leap", "15.6", "", "suse opensuse", ""), "opensuse-leap:15.6");
        check(distro("arch", "", "", "", "Arch Linux"), "arch:rolling");
        check(distro("eurolinux", "9.2", "", "rhel fedora centos", ""), "rhel:9.2,9");
        // Derivatives resolve only if their release is certain.
        check(distro("linuxmint", "21.3", "virginia", "ubuntu debian", ""), "none");
        check(distro("neon", "22.04", "jammy", "ubuntu debian", ""), "ubuntu:22.04");
        check(distro("mx", "23", "bookworm", "debian", ""), "debian:12");
        check(distro("linuxmint", "", "virginia", "ubuntu debian", ""), "none");
        check(distro("kali", "2024.1", "kali-rolling", "debian", ""), "none");
        check(distro("nobara", "39", "", "fedora", ""), "none");
        check(distro("../../etc", "12", "", "", ""), "none");
    }
}
