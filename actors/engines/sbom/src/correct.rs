//! Corrections: user-defined rules that change a package's name, version, purl or CPEs before
//! matching, or its license.

use crate::cpe;
use crate::foreign::from_purl;
use kedge_artifact::anchore::{is_package_name, is_package_type, package_name};
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::sbom::Sbom;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// A correction that applies to every matching package. Field names are those of the package
/// listings, ignoring case, `-` and `_`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Correction {
    /// `os` or a package type, such as `java` or `npm`.
    pub kind: String,
    /// The field values that a package must have.
    pub fields: Vec<(String, String)>,
    /// The field values to set.
    pub replace: Vec<(String, String)>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CorrectedSbom {
    /// The SBOM with corrected names, versions and package URLs.
    pub sbom: Sbom,
    /// The CPE 2.3 names that corrections assigned.
    pub cpes: BTreeMap<PackageId, Vec<String>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Field {
    Name,
    Version,
    Purl,
    Cpes,
    Type,
    Location,
    Origin,
    License,
    ImplementationVersion,
    SpecificationVersion,
}

const FIELDS: [(&str, Field); 15] = [
    ("package", Field::Name),
    ("name", Field::Name),
    ("version", Field::Version),
    ("purl", Field::Purl),
    ("cpes", Field::Cpes),
    ("cpe", Field::Cpes),
    ("type", Field::Type),
    ("location", Field::Location),
    ("origin", Field::Origin),
    ("license", Field::License),
    ("licenses", Field::License),
    ("implementationversion", Field::ImplementationVersion),
    ("mavenversion", Field::ImplementationVersion),
    ("specificationversion", Field::SpecificationVersion),
    ("path", Field::Location),
];

fn field(name: &str) -> Option<Field> {
    let plain: String =
        name.chars().filter(|c| !['-', '_'].contains(c)).flat_map(char::to_lowercase).collect();
    FIELDS.into_iter().find(|(known, _)| *known == plain).map(|(_, field)| field)
}

/// Returns true if a correction can set the field with this name.
#[must_use]
pub fn is_replaceable(name: &str) -> bool {
    matches!(
        field(name),
        Some(Field::Name | Field::Version | Field::Purl | Field::Cpes | Field::License)
    )
}

fn kinds(word: &str) -> impl Fn(PackageKind) -> bool {
    move |kind| is_package_type(kind, word) || kind.is_os() && word.eq_ignore_ascii_case("os")
}

impl Correction {
    /// Validates the correction. Rejects a correction that could never match a package, or whose
    /// replacements cannot be made.
    ///
    /// # Errors
    /// A user-facing description of the first mistake.
    pub fn check(&self) -> Result<(), String> {
        if !PackageKind::ALL.into_iter().any(kinds(&self.kind)) {
            return Err(format!("match.type: unknown type '{}'; use os, java, npm, …", self.kind));
        }
        if self.fields.is_empty() {
            return Err("match.field_matches: specify at least one field, such as package".into());
        }
        if let Some((name, _)) = self.fields.iter().find(|(name, _)| field(name).is_none()) {
            let text = "use package, version, purl, cpes, type, location, origin, license, \
                        implementation-version or specification-version";
            return Err(format!("match.field_matches: unknown field '{name}'; {text}"));
        }
        if self.replace.is_empty() {
            return Err("replace: specify at least one field, such as purl or cpes".into());
        }
        for (name, value) in &self.replace {
            let is_good = match field(name) {
                Some(Field::Name | Field::Version) => !value.trim().is_empty(),
                Some(Field::Purl) => from_purl(value, &mut None).is_some(),
                Some(Field::Cpes) => {
                    let example = fill(value, |field| has_one_value(field).then(|| "1".to_owned()));
                    example.is_some_and(|cpe| {
                        cpe.starts_with("cpe:2.3:") && cpe.split(':').count() > 5
                    })
                }
                Some(Field::License) => spdx::Expression::parse(value).is_ok(),
                Some(
                    Field::Type
                    | Field::Location
                    | Field::Origin
                    | Field::ImplementationVersion
                    | Field::SpecificationVersion,
                )
                | None => {
                    let text = "use purl, cpes, package, version or license";
                    return Err(format!("replace: '{name}' cannot be replaced; {text}"));
                }
            };
            if !is_good {
                return Err(format!("replace: '{value}' is not a valid value for '{name}'"));
            }
        }
        Ok(())
    }

    /// Returns true if the correction applies to `package`.
    #[must_use]
    pub fn fits(&self, package: &Package) -> bool {
        kinds(&self.kind)(package.kind)
            && self.fields.iter().all(|(name, value)| {
                field(name).is_some_and(|field| has(package, field, value.trim()))
            })
    }

    /// Returns the value of the first condition on the package name.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        let is_name = |(name, _): &&(String, String)| field(name) == Some(Field::Name);
        self.fields.iter().find(is_name).map(|(_, value)| value.trim())
    }

    /// Returns the SPDX expression that the correction sets.
    #[must_use]
    pub fn license(&self) -> Option<&String> {
        self.replace
            .iter()
            .find(|(name, _)| field(name) == Some(Field::License))
            .map(|(_, value)| value)
    }

    fn apply(&self, package: &mut Package, cpes: &mut BTreeMap<PackageId, Vec<String>>) {
        let analyzed = package.clone();
        let attribute = |field| cpe::attribute(value_of(&analyzed, field)?);

        let mut own = Vec::new();
        for (name, value) in &self.replace {
            match field(name) {
                Some(Field::Name) => value.trim().clone_into(&mut package.name),
                Some(Field::Version) => value.trim().clone_into(&mut package.version),
                Some(Field::Purl) => rename(package, value),
                Some(Field::Cpes) => own.extend(fill(value, attribute)),
                Some(
                    Field::Type
                    | Field::Location
                    | Field::Origin
                    | Field::License
                    | Field::ImplementationVersion
                    | Field::SpecificationVersion,
                )
                | None => {}
            }
        }
        if !own.is_empty() {
            cpes.insert(analyzed.id, own);
        }
    }
}

/// Sets the package's type, name and, if the purl has one, version from a package URL.
fn rename(package: &mut Package, purl: &str) {
    let Some(named) = from_purl(purl, &mut None) else { return };
    let version = match named.version.is_empty() {
        true => package.version.clone(),
        false => named.version,
    };
    let source = named.source.or_else(|| package.source.take());
    *package = Package {
        kind: named.kind,
        name: named.name,
        purl: named.purl,
        details: named.details,
        version,
        source,
        ..package.clone()
    };
}

/// Replaces each `{field}` in a CPE. Returns `None` if a field is unknown or has no value.
fn fill(template: &str, value: impl Fn(Field) -> Option<String>) -> Option<String> {
    let mut parts = template.split('{');
    let mut filled = parts.next()?.to_owned();

    for part in parts {
        let (name, rest) = part.split_once('}')?;
        filled.push_str(&value(field(name)?)?);
        filled.push_str(rest);
    }
    Some(filled)
}

const fn has_one_value(field: Field) -> bool {
    !matches!(field, Field::Cpes | Field::License | Field::Location)
}

/// Returns a field as package listings show it. An archive without a version in its manifest has its own version there.
fn value_of(package: &Package, field: Field) -> Option<&str> {
    let (group, implementation, specification) =
        if let PackageDetails::Java {
            group, implementation_version, specification_version, ..
        } = &package.details
        {
            (group.as_deref(), implementation_version.as_str(), specification_version.as_str())
        } else {
            (None, "", "")
        };
    let or_version = |text| if str::is_empty(text) { package.version.as_str() } else { text };

    match field {
        Field::Name => Some(package_name(package.kind, &package.name)),
        Field::Version => Some(&package.version),
        Field::Purl => Some(&package.purl),
        Field::Type => Some(package.kind.as_str()),
        Field::Origin => group.or(package.origin.as_deref()),
        Field::ImplementationVersion => Some(or_version(implementation)),
        Field::SpecificationVersion => Some(or_version(specification)),
        Field::Cpes | Field::License | Field::Location => None,
    }
}

fn has(package: &Package, field: Field, value: &str) -> bool {
    let is_equal = value_of(package, field) == Some(value);

    match field {
        Field::Name => is_package_name(package.kind, &package.name, value),
        Field::Version | Field::ImplementationVersion | Field::SpecificationVersion => is_equal,
        Field::Purl => is_equal || package.purl.split('?').next() == Some(value),
        Field::Cpes => cpe::candidates(package).iter().any(|cpe| cpe.eq_ignore_ascii_case(value)),
        Field::Type => is_package_type(package.kind, value),
        Field::Location => package.locations.iter().any(|location| location.path == value),
        Field::Origin => is_equal || package.origin.as_deref() == Some(value),
        Field::License => package.licenses.iter().any(|license| license == value),
    }
}

/// Sets the license of the last correction that has one for the package. The declared licenses stay.
pub fn relicense(package: &mut Package, corrections: &[Correction]) {
    if let Some(license) = corrected_license(package, corrections) {
        let licensing = package.licensing.get_or_insert_default();
        licensing.expression.clone_from(license);

        // The notices must not include terms that no longer apply.
        licensing.files.retain(|file| {
            file.licenses.first().is_none_or(|main| license.contains(main.as_str()))
        });
    }
}

fn corrected_license<'c>(package: &Package, corrections: &'c [Correction]) -> Option<&'c String> {
    corrections
        .iter()
        .rev()
        .find_map(|correction| correction.license().filter(|_| correction.fits(package)))
}

/// Returns the SBOM with its corrected licenses.
#[must_use]
pub fn relicensed<'s>(sbom: &'s Sbom, corrections: &[Correction]) -> Cow<'s, Sbom> {
    let mut sbom = Cow::Borrowed(sbom);
    if sbom.packages.iter().any(|package| corrected_license(package, corrections).is_some()) {
        sbom.to_mut().packages.iter_mut().for_each(|package| relicense(package, corrections));
    }
    sbom
}

/// Applies the corrections in order, or returns `None` if none matches. Each correction is matched
/// against the packages as analyzed, not against the result of earlier corrections.
#[must_use]
pub fn correct(sbom: &Sbom, corrections: &[Correction]) -> Option<CorrectedSbom> {
    let mut found: Option<CorrectedSbom> = None;
    for (index, package) in sbom.packages.iter().enumerate() {
        for correction in corrections.iter().filter(|correction| correction.fits(package)) {
            let corrected = found
                .get_or_insert_with(|| CorrectedSbom { sbom: sbom.clone(), cpes: BTreeMap::new() });
            correction.apply(&mut corrected.sbom.packages[index], &mut corrected.cpes);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::sbom::{Generator, SBOM_SCHEMA, Target, TargetKind};

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn correction(kind: &str, fields: &[(&str, &str)], replace: &[(&str, &str)]) -> Correction {
        Correction { kind: kind.to_owned(), fields: pairs(fields), replace: pairs(replace) }
    }

    fn archive() -> Sbom {
        let jar = "pkg:maven/org.apache.tomcat-catalina/catalina@9.0.88";
        let mut package = from_purl(jar, &mut None).unwrap();
        package.id = PackageId("jar".into());
        let kind = TargetKind::Image;
        Sbom {
            schema: SBOM_SCHEMA,
            generator: Generator { name: "kedge".into(), version: "1".into() },
            target: Target { kind, manifest: None, config: None, platform: None, layers: vec![] },
            distro: None,
            packages: vec![package],
            problems: Vec::new(),
            relationships: Vec::new(),
            projects: Vec::new(),
            authorship: Default::default(),
            license_texts: Default::default(),
        }
    }

    #[test]
    fn names_versions_and_cpes_are_replaced() {
        let cpe = "cpe:2.3:a:apache:tomcat:9.0.88:*:*:*:*:*:*:*";
        let both = correction(
            "java",
            &[("package", "catalina"), ("implementation-version", "9.0.88")],
            &[("purl", "pkg:maven/org.apache.tomcat/tomcat-catalina"), ("cpes", cpe)],
        );
        both.check().unwrap();
        let found = correct(&archive(), &[both]).unwrap();
        let package = &found.sbom.packages[0];
        assert_eq!(package.name, "org.apache.tomcat:tomcat-catalina");
        assert_eq!(package.version, "9.0.88", "a package URL without a version keeps it");
        assert_eq!(found.cpes[&package.id], [cpe]);
        let version = correction("java", &[("name", "catalina")], &[("version", "9.0.99")]);
        assert_eq!(correct(&archive(), &[version]).unwrap().sbom.packages[0].version, "9.0.99");
    }

    #[test]
    fn a_cpe_takes_the_fields_of_its_package() {
        for field in ["implementation-version", "implementationVersion", "version"] {
            let cpe = format!("cpe:2.3:a:apache:{{package}}:{{{field}}}:*:*:*:*:*:*:*");
            let templated = correction(
                "JAVA-JAR",
                &[("package", "catalina"), ("type", "JAVA-JAR")],
                &[("cpes", &cpe)],
            );
            templated.check().unwrap();

            let cpes: Vec<_> =
                correct(&archive(), &[templated]).unwrap().cpes.into_values().collect();
            assert_eq!(cpes, [["cpe:2.3:a:apache:catalina:9.0.88:*:*:*:*:*:*:*"]]);
        }
    }

    #[test]
    fn other_packages_are_unchanged() {
        for (kind, field) in [
            ("npm", ("package", "catalina")),
            ("java", ("package", "tomcat")),
            ("java", ("version", "9.0.89")),
            ("os", ("package", "catalina")),
        ] {
            let other = correction(kind, &[field], &[("version", "1")]);
            assert!(correct(&archive(), &[other]).is_none(), "{kind} {field:?}");
        }
    }

    #[test]
    fn invalid_corrections_are_rejected() {
        let name = [("package", "a")];
        for (bad, text) in [
            (correction("cobol", &name, &[("version", "1")]), "match.type"),
            (correction("java", &[], &[("version", "1")]), "field_matches"),
            (correction("java", &[("colour", "red")], &[("version", "1")]), "colour"),
            (correction("java", &name, &[]), "replace"),
            (correction("java", &name, &[("cpes", "cpe:2.3:a:x:y:{size}")]), "{size}"),
            (correction("java", &name, &[("origin", "x")]), "origin"),
            (correction("java", &name, &[("purl", "tomcat")]), "tomcat"),
            (correction("java", &name, &[("cpes", "cpe:/a:x:y")]), "cpe:/a:x:y"),
        ] {
            assert!(bad.check().unwrap_err().contains(text), "{bad:?}");
        }
    }
}
