//! The trigger `licenses/package`, which evaluates each package's concluded license.

use super::conditions::optional;
use super::licenses::{DATA_MISSING, LicenseCensus};
use super::packages::{TYPE, is_type};
use super::{CannotEvaluate, Dependency, Rule, Sink, Trigger, Validator};
use crate::document::PolicyRule;
use crate::items::Items;
use kedge_artifact::package::Package;
use kedge_sbom::licenses::{self, Category, License};
use std::collections::{HashMap, HashSet};

pub(super) const TRIGGER: Trigger = Trigger {
    name: "package",
    description: "Fires for each package whose license is denied. Without categories and licenses, every license is \
         denied that is not accepted.",
    params: &[
        optional(
            "categories",
            "Denied categories.",
            "network-copyleft,restricted",
            Validator::WordList(&Category::NAMES),
        ),
        optional(
            "licenses",
            "Denied SPDX IDs or families.",
            "GPL-3.0,SSPL",
            Validator::List(Items::Texts),
        ),
        optional(
            "except",
            "Accepted SPDX IDs, families or categories, which never fire.",
            "permissive,MPL-2.0",
            Validator::List(Items::Texts),
        ),
        TYPE,
    ],
    depends_on: Dependency::Contents,
    check,
};

pub(crate) fn is_rule(rule: &PolicyRule) -> bool {
    rule.gate.eq_ignore_ascii_case("licenses") && rule.trigger.eq_ignore_ascii_case(TRIGGER.name)
}

struct LicenseRule<'a> {
    /// Categories, IDs and families.
    denied: Vec<&'a str>,
    accepted: Vec<&'a str>,
}

/// The licenses of a package that a rule denies, and the end of the finding's message.
struct Denial {
    licenses: String,
    text: String,
}

fn is_listed(list: &[&str], name: &str) -> bool {
    list.iter().any(|wanted| match Category::parse(wanted) {
        Some(category) => Category::of(name) == category,
        None => License::is_named(name, wanted),
    })
}

impl LicenseRule<'_> {
    fn denies(&self, name: &str) -> bool {
        self.denied.is_empty() || is_listed(&self.denied, name)
    }

    fn denial(&self, license: Option<&License>) -> Option<Denial> {
        let Some(license) = license else {
            let name = licenses::reference("unknown");
            let is_denied = self.denies(&name) && !is_listed(&self.accepted, &name);
            return is_denied.then(|| Denial {
                licenses: "unknown".into(),
                text: "has no known license".into(),
            });
        };

        let names =
            license.denied(&|name| self.denies(name), &|name| is_listed(&self.accepted, name));
        let category =
            names.iter().map(|name| Category::of(name)).max()?.as_str().replace('-', " ");

        let mut text = format!("has the license {} ({category})", names.join(" AND "));
        if license.names().len() > names.len() {
            text.push_str(&format!(", as part of {license}"));
        }
        Some(Denial { licenses: names.join("&").replace(' ', "-"), text })
    }
}

fn check(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let denied = rule.params.words("categories").into_iter().chain(rule.params.list("licenses"));
    let license_rule =
        LicenseRule { denied: denied.collect(), accepted: rule.params.list("except") };
    let kind = rule.params.text("package_type");

    // A project's own license binds its users, and not the project.
    let sbom = &rule.facts.sbom;
    let shipped =
        sbom.packages.iter().filter(|package| !package.development && is_type(package, kind));
    let packages: Vec<&Package> = shipped.filter(|package| !sbom.is_own(package)).collect();

    // This rule has a finding for each package without license data.
    if kind.is_none() && license_rule.denial(None).is_some() {
        sink.supersede_remarks(DATA_MISSING);
    }

    // Thousands of packages share a few dozen licenses.
    let mut results = HashMap::new();
    let mut reported = HashSet::new();
    let mut census = LicenseCensus::default();
    for package in &packages {
        let (is_stated, denial) = &*results.entry(licenses::key(package)).or_insert_with(|| {
            let license = licenses::of(package);
            (license.is_some(), license_rule.denial(license.as_ref()))
        });
        census.add(sbom, package, !is_stated && denial.is_none());
        let Some(denial) = denial else { continue };

        // The ID has no version, so a waiver lasts until the license changes.
        if reported.insert((package.kind, &package.name, &package.version)) {
            let id = format!("{}+{}", denial.licenses, package.name);
            sink.fire_as(
                id,
                format!(
                    "Package {} {} {}{}",
                    package.name,
                    package.version,
                    denial.text,
                    evidence(package)
                ),
            );
        }
    }

    census.report_missing(sink, kind)
}

fn evidence(package: &Package) -> String {
    let mut files = package.licensing.iter().flat_map(|licensing| &licensing.files);
    let file =
        files.find(|file| !file.licenses.is_empty() || package.kind.is_os()).map(|file| &file.path);

    let place = file.or_else(|| package.locations.first().map(|location| &location.path));
    place.map(|path| format!("; see {path}")).unwrap_or_default()
}
