//! Classifies versions, and spells an advisory's fixed version as the package's registry does.

use crate::units::{JACKSON, family, source_version};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_version::Scheme;

const PRE_RELEASE_WORDS: [&str; 10] =
    ["alpha", "beta", "rc", "cr", "milestone", "dev", "pre", "preview", "snapshot", "ea"];

/// The first version of each Spring project that has no `.RELEASE` suffix.
const SPRING_PLAIN_SINCE: [(&str, [u64; 2]); 3] =
    [("Spring Framework", [5, 3]), ("Spring Boot", [2, 4]), ("Spring Security", [5, 4])];

/// The release dates in the versions of Jetty 9.4.41 and later.
const JETTY_9_4_DATES: [u32; 18] = [
    20210516, 20210604, 20210629, 20210927, 20220203, 20220331, 20220610, 20220622, 20220914,
    20221201, 20230217, 20230823, 20231009, 20240208, 20240627, 20240826, 20241219, 20250814,
];

pub(crate) fn is_go_toolchain(package: &Package) -> bool {
    package.kind == PackageKind::Go && package.name == "stdlib"
}

/// Returns the major and minor number. A missing number is zero.
fn major_minor(version: &str) -> [u64; 2] {
    let mut parts = version.trim_start_matches(|c: char| !c.is_ascii_digit()).split('.');
    [(); 2].map(|()| {
        let part = parts.next().unwrap_or_default();
        part.split(|c: char| !c.is_ascii_digit()).next().and_then(|it| it.parse().ok()).unwrap_or(0)
    })
}

/// Returns `patch`, `minor` or `major`.
pub(crate) fn compatibility(package: &Package, target: &str) -> &'static str {
    distance(package.kind, &package.version, target)
}

/// Returns true if a library's new version may break its users. `kind` is the name of a package kind.
#[must_use]
pub fn is_major_upgrade(kind: &str, from: &str, to: &str) -> bool {
    let kind = PackageKind::ALL.into_iter().find(|known| known.as_str() == kind);
    kind.is_some_and(|kind| !kind.is_os() && distance(kind, from, to) == "major")
}

fn distance(kind: PackageKind, from: &str, to: &str) -> &'static str {
    let from = major_minor(from);
    let to = major_minor(to);

    // npm and Cargo treat each 0.x as incompatible with the others.
    let is_unstable = from[0] == 0 && matches!(kind, PackageKind::Npm | PackageKind::Rust);
    match (from[0] == to[0], from[1] == to[1]) {
        (true, true) => "patch",
        (true, false) if !is_unstable => "minor",
        (true, false) | (false, _) => "major",
    }
}

/// Returns true if `target` is in the package's release series. Runtimes and programs maintain each
/// minor version as a series.
pub(crate) fn is_in_series(package: &Package, target: &str) -> bool {
    match compatibility(package, target) {
        "patch" => true,
        "minor" => {
            !is_go_toolchain(package) && package.kind != PackageKind::Binary && !is_cpython(package)
        }
        _ => false,
    }
}

/// Returns the npm range of all versions in a version's release series.
#[must_use]
pub fn series_range(version: &str) -> String {
    match major_minor(version) {
        [0, minor] => format!("0.{minor}"),
        [major, _] => major.to_string(),
    }
}

fn is_cpython(package: &Package) -> bool {
    matches!(package.kind, PackageKind::Binary | PackageKind::Conda) && package.name == "python"
}

pub(crate) fn is_pre_release(package: &Package, version: &str) -> bool {
    let kind = package.kind;
    if kind.is_os() {
        return false;
    }
    let version = version.split('+').next().unwrap_or_default().to_ascii_lowercase();
    let is_semver = [PackageKind::Npm, PackageKind::Rust, PackageKind::Go, PackageKind::Nuget];
    if is_semver.contains(&kind) && version.contains('-') {
        return true;
    }
    // In other ecosystems a single letter is a patch release, as in OpenSSL 1.1.1b.
    let has_short_words =
        matches!(kind, PackageKind::Python | PackageKind::Java) || is_cpython(package);
    version.split(|c: char| !c.is_ascii_alphabetic()).any(|word| {
        PRE_RELEASE_WORDS.contains(&word) || has_short_words && matches!(word, "a" | "b" | "m")
    })
}

/// Explains why the registry has no release with exactly this name and version, if it has none.
pub(crate) fn inexactness(package: &Package) -> Option<String> {
    let (version, series) = (&package.version, major_minor(&package.version));
    // Up to version 9, Jetty's versions end in the release date: 9.4.57.v20241219.
    if family(package) == Some("Jetty") && series[0] <= 9 && !version.contains(".v") {
        return Some(format!("The full name of {version} ends in its release date."));
    }
    let artifact = package.name.strip_prefix("org.bouncycastle:").unwrap_or(&package.name);
    let stem = artifact.strip_suffix("-jdk15on").filter(|it| it.starts_with("bc"))?;
    (series > [1, 70]).then(|| format!("After 1.70, the artifact is named {stem}-jdk18on."))
}

/// Returns the package after its unit has moved to `target`. The ID does not change.
pub(crate) fn upgraded(package: &Package, target: &str) -> Package {
    let mut new = package.clone();
    new.version = spell(package, target);
    // The members of a family can be ahead of each other.
    let order = || Scheme::Maven.compare(&new.version, &package.version);
    if family(package).is_some() && !order().is_ok_and(std::cmp::Ordering::is_gt) {
        return package.clone();
    }
    if let Some(source) = &mut new.source {
        let version = if package.kind == PackageKind::Rpm { without_epoch(target) } else { target };
        source.version = Some(version.to_owned());
    }
    new.purl = with_version(&package.purl, &new.version);
    if let PackageDetails::Program { cpes, .. } = &mut new.details {
        for cpe in cpes {
            *cpe = cpe.replace(&format!(":{}:", package.version), &format!(":{}:", new.version));
        }
    }
    new
}

fn spell(package: &Package, target: &str) -> String {
    let kind = package.kind;
    if kind == PackageKind::Java {
        spell_maven(package, target)
    } else if kind == PackageKind::Go {
        spell_go(package, target)
    } else if kind == PackageKind::Rpm {
        target.strip_prefix("0:").unwrap_or(target).to_owned()
    } else if kind == PackageKind::Deb && source_version(package) != package.version {
        // A binary package can have an epoch that its source package lacks.
        match package.version.split_once(':') {
            Some((epoch, _)) if !source_version(package).contains(':') && !target.contains(':') => {
                format!("{epoch}:{target}")
            }
            Some(_) | None => target.to_owned(),
        }
    } else {
        target.to_owned()
    }
}

fn spell_go(package: &Package, target: &str) -> String {
    let bare = target.trim_start_matches("go").trim_start_matches('v');
    if is_go_toolchain(package) {
        let digits = package.version.find(|c: char| c.is_ascii_digit()).unwrap_or(0);
        return format!("{}{bare}", &package.version[..digits]);
    }
    // See "Compatibility with non-module repositories" in https://go.dev/ref/mod.
    let major = major_minor(bare)[0];
    let in_path = ['/', '.'].iter().any(|mark| package.name.ends_with(&format!("{mark}v{major}")));
    let suffix = if major < 2 || in_path || bare.contains('+') { "" } else { "+incompatible" };
    format!("v{bare}{suffix}")
}

fn spell_maven(package: &Package, target: &str) -> String {
    let is_numeric = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let project = family(package).unwrap_or_default();
    let series = major_minor(target);
    if package.name == "com.google.guava:guava" && series[0] >= 24 {
        let flavor = if package.version.ends_with("-android") { "android" } else { "jre" };
        return format!("{}-{flavor}", target.split('-').next().unwrap_or(target));
    }
    if let Some((_, since)) = SPRING_PLAIN_SINCE.iter().find(|it| it.0 == project) {
        let bare = target.strip_suffix(".RELEASE").unwrap_or(target);
        let suffix = if series < *since && is_numeric(bare) { ".RELEASE" } else { "" };
        return format!("{bare}{suffix}");
    }
    let patch = target.strip_prefix("9.4.").and_then(|patch| patch.parse::<usize>().ok());
    let date = patch.and_then(|patch| JETTY_9_4_DATES.get(patch.checked_sub(41)?));
    if let Some(date) = date.filter(|_| project == "Jetty") {
        return format!("{target}.v{date}");
    }
    if project == "Netty" && is_numeric(target) {
        return format!("{target}.Final");
    }
    if project == JACKSON && is_numeric(target) && !package.name.ends_with(":jackson-databind") {
        // Only jackson-databind has four-part versions. Since 2.20, the annotations have two parts.
        let is_short = package.name.ends_with(":jackson-annotations") && series >= [2, 20];
        return target.split('.').take(if is_short { 2 } else { 3 }).collect::<Vec<_>>().join(".");
    }
    target.to_owned()
}

fn without_epoch(version: &str) -> &str {
    version.split_once(':').map_or(version, |(_, rest)| rest)
}

/// Replaces a purl's version, so that VEX statements about the old version no longer apply.
fn with_version(purl: &str, version: &str) -> String {
    let (path, rest) = purl.split_at(purl.find(['?', '#']).unwrap_or(purl.len()));
    match path.rsplit_once('@') {
        Some((name, _)) => {
            format!("{name}@{}{rest}", version.replace('%', "%25").replace('+', "%2B"))
        }
        None => purl.to_owned(),
    }
}
