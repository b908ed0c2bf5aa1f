//! The `packages` gate, which applies to packages of every type.

use super::{
    CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator, report_gap,
};
use crate::items::Items;
use crate::params::{COMPARISONS, Comparison, TEXT_CHECKS, text_check};
use kedge_artifact::anchore::{PackageNames, is_package_type, package_type};
use kedge_artifact::extras::{AlteredFile, analyzer};
use kedge_artifact::package::{Package, PackageKind};
use kedge_version::Scheme;
use std::cmp::Ordering;

const NAME: Param = Param {
    name: "name",
    description: "Package name.",
    example: "libssl",
    required: true,
    validator: Validator::Name,
};

pub(super) const TYPE: Param = Param {
    name: "package_type",
    description: "Match only packages of this type, as shown in reports (such as dpkg, rpm or python), \
         or os, non-os or all.",
    example: "rpm",
    required: false,
    validator: Validator::Text,
};

/// Returns true if the package has the type that a rule specifies.
pub(super) fn is_type(package: &Package, wanted: Option<&str>) -> bool {
    wanted.is_none_or(|wanted| selects(wanted, package.kind))
}

fn selects(word: &str, kind: PackageKind) -> bool {
    is_package_type(kind, word)
        || word.eq_ignore_ascii_case("all")
        || word.eq_ignore_ascii_case(if kind.is_os() { "os" } else { "non-os" })
}

/// Fails if a rule names a package type that does not exist, because it would pass every image.
pub(crate) fn check_types(rule: &Rule<'_>) -> Result<(), CannotEvaluate> {
    let mut words =
        rule.params.text(TYPE.name).into_iter().chain(rule.params.list("package_types"));

    match words.find(|word| !PackageKind::ALL.into_iter().any(|kind| selects(word, kind))) {
        Some(word) => Err(CannotEvaluate(format!("'{word}' is not a package type"))),
        None => Ok(()),
    }
}

const fn optional(
    name: &'static str,
    description: &'static str,
    example: &'static str,
    validator: Validator,
) -> Param {
    Param { name, description, example, required: false, validator }
}

pub const GATE: Gate = Gate {
    name: "packages",
    description: "Checks the installed operating system and language packages.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "required_package",
            description: "Fires when the package is missing or does not have the required version.",
            params: &[
                NAME,
                Param {
                    name: "version",
                    description: "Required version. Default: any version.",
                    example: "1.10.3rc3",
                    required: false,
                    validator: Validator::Name,
                },
                Param {
                    name: "version_match_type",
                    description: "Whether the version is exact or a minimum. Default: exact.",
                    example: "exact",
                    required: false,
                    validator: Validator::Words(&["exact", "minimum"]),
                },
            ],
            depends_on: Dependency::Contents,
            check: required_package,
        },
        Trigger {
            name: "verify",
            description: "Fires for each file that differs from its package's metadata, except \
                 configuration files. Requires the package_files analyzer.",
            params: &[
                Param {
                    name: "only_packages",
                    description: "Packages to verify. Default: all.",
                    example: "libssl,openssl",
                    required: false,
                    validator: Validator::List(Items::Names),
                },
                Param {
                    name: "only_directories",
                    description: "Directories to verify. Default: all.",
                    example: "/usr,/var/lib",
                    required: false,
                    validator: Validator::List(Items::Names),
                },
                Param {
                    name: "check",
                    description: "Kind of difference to report. Default: all.",
                    example: "changed",
                    required: false,
                    validator: Validator::Words(&["changed", "missing"]),
                },
            ],
            depends_on: Dependency::Contents,
            check: verify,
        },
        Trigger {
            name: "denylist",
            description: "Fires when the package is installed.",
            params: &[
                NAME,
                Param {
                    name: "version",
                    description: "Match only this version.",
                    example: "2.0.1",
                    required: false,
                    validator: Validator::Name,
                },
            ],
            depends_on: Dependency::Contents,
            check: denylist,
        },
        Trigger {
            name: "metadata",
            description: "Fires for each package that matches all given checks.",
            params: &[
                optional("name", "Name to compare with.", "libssl*", Validator::Name),
                optional(
                    "name_comparison",
                    "Comparison operator for the name. Default: =.",
                    "like",
                    Validator::Words(TEXT_CHECKS),
                ),
                optional("version", "Version to compare with.", "1.1.1", Validator::Name),
                optional(
                    "version_comparison",
                    "Comparison operator for the version, using the package type's version \
                     ordering. Default: =.",
                    "<",
                    Validator::Words(COMPARISONS),
                ),
                TYPE,
            ],
            depends_on: Dependency::Contents,
            check: metadata,
        },
    ],
};

fn named<'a>(rule: &Rule<'a>, name: &str) -> Vec<&'a Package> {
    let names = PackageNames::new(rule.facts.sbom);

    let packages = rule.facts.sbom.packages.iter();
    packages.filter(|package| names.of(package, &[name]).any(|own| own == name)).collect()
}

pub(super) fn scheme(kind: PackageKind) -> Scheme {
    let schemes = [
        (PackageKind::Deb, Scheme::Deb),
        (PackageKind::Opkg, Scheme::Deb),
        (PackageKind::Apk, Scheme::Apk),
        (PackageKind::Rpm, Scheme::Rpm),
        (PackageKind::Alpm, Scheme::Alpm),
        (PackageKind::Portage, Scheme::Portage),
        (PackageKind::Python, Scheme::Pep440),
        (PackageKind::Npm, Scheme::Npm),
        (PackageKind::Java, Scheme::Maven),
        (PackageKind::Go, Scheme::Go),
        (PackageKind::Gem, Scheme::Gem),
        (PackageKind::Nuget, Scheme::Nuget),
        (PackageKind::Composer, Scheme::Composer),
        (PackageKind::Rust, Scheme::Semver),
    ];
    let found = schemes.into_iter().find_map(|(known, scheme)| (known == kind).then_some(scheme));
    found.unwrap_or(Scheme::Fuzzy)
}

/// Returns true if the package has this version. `1.36.1` also matches distribution builds such as
/// `1.36.1-r5` and `1.36.1-2.el9`. Go's prefixes are optional.
fn has_version(package: &Package, wanted: &str) -> bool {
    if package.kind == PackageKind::Go {
        return go_version(&package.version) == go_version(wanted);
    }

    let has_release = matches!(package.kind, PackageKind::Apk | PackageKind::Rpm);
    let bare = package.version.rsplit_once('-').filter(|_| has_release);
    package.version == wanted || bare.is_some_and(|(version, _)| version == wanted)
}

fn go_version(text: &str) -> &str {
    text.strip_prefix("go").or_else(|| text.strip_prefix('v')).unwrap_or(text)
}

/// Compares the package's version with `wanted`.
fn compare(package: &Package, wanted: &str) -> Result<Ordering, CannotEvaluate> {
    let wanted =
        wanted.strip_prefix("go").filter(|_| package.kind == PackageKind::Go).unwrap_or(wanted);

    scheme(package.kind).compare(&package.version, wanted).map_err(|error| {
        let name = &package.name;
        CannotEvaluate(format!("cannot compare versions of {name}: {error}"))
    })
}

fn required_package(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let name = rule.need(rule.params.text("name"), "name")?;
    let wanted = rule.params.text("version");
    let installed = named(rule, name);
    let Some(first) = installed.first() else {
        let version = wanted.map(|version| format!(",{version}")).unwrap_or_default();
        sink.fire(format!(
            "Required input package ({name}{version}) is not present in container image"
        ));
        return Ok(());
    };
    let Some(wanted) = wanted else { return Ok(()) };
    let minimum = rule.params.word("version_match_type") == Some("minimum");
    for package in &installed {
        if has_version(package, wanted) || minimum && compare(package, wanted)?.is_ge() {
            return Ok(());
        }
    }
    // Anchore's exact-version message ends with the package name instead of the version.
    sink.fire(if minimum {
        format!(
            "Required min-version input package ({name}) is present ({}), but is lower version \
             than what is specified in policy ({wanted})",
            first.version
        )
    } else {
        format!(
            "Required input package ({name}) is present ({}), but not at the version specified \
             in policy ({name})",
            first.version
        )
    });
    Ok(())
}

fn verify(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let params = &rule.params;
    let (names, directories) = (params.list("only_packages"), params.list("only_directories"));
    let check = params.word("check");
    let (_, gap) = rule.results_of(analyzer::PACKAGE_FILES)?;
    let unknown = || CannotEvaluate::because("the results of package_files are not available");
    let is_meant = |file: &&AlteredFile| {
        (names.is_empty() || names.contains(&file.package.as_str()))
            && (directories.is_empty() || directories.iter().any(|it| file.path.starts_with(it)))
            && check.is_none_or(|check| check == file.change.as_str())
    };
    for file in rule.facts.altered.ok_or_else(unknown)?.iter().filter(is_meant) {
        sink.fire(format!(
            "VERIFY check against package db for package '{}' failed on entry '{}' with status: '{}'",
            file.package,
            file.path,
            file.change.as_str()
        ));
    }
    report_gap(gap)
}

fn denylist(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let name = rule.need(rule.params.text("name"), "name")?;
    let installed = named(rule, name);
    match rule.params.text("version") {
        None if !installed.is_empty() => sink.fire(format!("Package is blacklisted: {name}")),
        Some(version) if installed.iter().any(|package| has_version(package, version)) => {
            sink.fire(format!("Package is blacklisted: {name}-{version}"));
        }
        None | Some(_) => {}
    }
    Ok(())
}

fn metadata(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let params = &rule.params;
    let (kind, name) = (params.text("package_type"), params.text("name"));
    let check = params.word("name_comparison").unwrap_or("=");
    let value =
        params.text_value(check, name.unwrap_or(""), Items::Names).map_err(CannotEvaluate)?;

    let names = PackageNames::new(rule.facts.sbom);
    let spellings = Items::Names.split(name.unwrap_or(""));
    let is_named = |package: &Package| match check {
        "exists" => true,
        "not_exists" => false,
        _ if name.is_none() => true,
        // A positive check needs one matching name. A negated check must hold for all names.
        "=" | "like" | "in" => {
            names.of(package, &spellings).any(|own| text_check(check, own, &value))
        }
        "!=" | "not_like" | "not_in" => {
            names.of(package, &spellings).all(|own| text_check(check, own, &value))
        }
        _ => text_check(check, &package.name, &value),
    };
    let version = params.text("version");
    let comparison = params.comparison("version_comparison").unwrap_or(Comparison::Equal);
    let packages = rule.facts.sbom.packages.iter();
    for package in packages.filter(|package| is_type(package, kind) && is_named(package)) {
        let is_meant = match version {
            None => true,
            Some(wanted) if has_version(package, wanted) => comparison.holds(Ordering::Equal),
            Some(wanted) => comparison.holds(compare(package, wanted)?),
        };
        if is_meant {
            let (name, version) = (&package.name, &package.version);
            let kind = package_type(package.kind);
            sink.fire_as(
                format!("{name}-{version}"),
                format!("Package matches the rule: {name} {version} ({kind})"),
            );
        }
    }
    Ok(())
}
