//! Concludes a package's license from its declarations and its license files.

use super::category::{Category, family};
use super::file::{OWN_TERMS, UNRECOGNIZED_TEXT};
use super::{License, REFERENCE, texts};
use kedge_artifact::license::LicenseFile;
use kedge_artifact::package::{LICENSES_MAX, Package};

/// Words of a declaration that only refers to the package's files.
const POINTERS: [&str; 9] = [
    "-see-",
    "-license.",
    "-file-",
    "-dual-",
    "-http",
    "-osi-approved-",
    "-copyright-",
    "-external-",
    "-multiple-",
];

/// Words of a name without a version, and the start of the IDs that it may mean.
const VAGUE_NAMES: [(&str, &str); 8] = [
    ("-apache-", "Apache-"),
    ("-bsd-", "BSD-"),
    ("-eclipse-public-", "EPL-"),
    ("-mit-", "MIT"),
    ("-mozilla-", "MPL-"),
    ("-public-domain-", "Unlicense"),
    ("-python-", "PSF-"),
    ("-zope-", "ZPL-"),
];

/// Returns a package's license, or `None` if nothing is known. All of several declared licenses apply.
#[must_use]
pub fn of(package: &Package) -> Option<License> {
    match package.licensing.as_ref().filter(|licensing| !licensing.expression.is_empty()) {
        Some(licensing) => License::parse(&licensing.expression),
        None => declared(package),
    }
}

/// Returns a value that is equal for packages with the same result of [`of`].
#[must_use]
pub fn key(package: &Package) -> (&[String], &str) {
    (&package.licenses, package.licensing.as_ref().map_or("", |licensing| &licensing.expression))
}

/// Returns a package's expression, which is empty if nothing is known, and its category.
#[must_use]
pub fn rated(package: &Package) -> (String, Category) {
    of(package).map_or((String::new(), Category::Unknown), |license| {
        (license.to_string(), license.category())
    })
}

fn declared(package: &Package) -> Option<License> {
    License::all(package.licenses.iter().filter_map(|text| License::parse(text)))
}

fn set(package: &mut Package, license: Option<License>) {
    if license != declared(package) {
        package.licensing.get_or_insert_default().expression =
            license.map(|it| it.to_string()).unwrap_or_default();
    } else if let Some(licensing) = &mut package.licensing {
        licensing.expression.clear();
    }
}

/// Records that the user may choose between `names`, as Maven and Composer define their lists.
pub fn stated_choice(package: &mut Package, names: &[String]) {
    if !names.is_empty() {
        set(package, License::any(names.iter().filter_map(|name| License::parse(name))));
    }
}

/// Records the conclusion of another SBOM's author.
pub(crate) fn stated_conclusion(package: &mut Package, names: &[String]) {
    if let Some(license) =
        License::all(names.iter().take(LICENSES_MAX).filter_map(|name| License::parse(name)))
    {
        set(package, Some(license));
    }
}

/// Adds the licenses and the evidence of another copy of a package.
pub fn join(kept: &mut Package, other: &Package) {
    if kept.licenses == other.licenses && kept.licensing == other.licensing {
        return;
    }
    let both = License::all(of(kept).into_iter().chain(of(other)));

    for name in &other.licenses {
        if kept.licenses.len() < LICENSES_MAX && !kept.licenses.contains(name) {
            kept.licenses.push(name.clone());
        }
    }
    if let Some(licensing) = &other.licensing {
        kept.licensing.get_or_insert_default().add(licensing);
    }

    if kept.licensing.is_some() {
        set(kept, both);
    }
}

/// Sets the package's expression. Its files complete a missing or vague declaration, and add to a clear one only if
/// their main license is stricter.
pub fn conclude(package: &mut Package) {
    if package.licensing.is_none() && package.licenses.len() < 2 {
        return;
    }

    let files = package.licensing.as_ref().map_or(&[][..], |licensing| &licensing.files);
    let stated = of(package);
    let in_files = in_files(files);

    let Some(stated) = stated else { return set(package, in_files) };
    let stated = stated.resolved(&|name| resolve(name, &stated, in_files.as_ref()));

    let has_unknown =
        stated.names().into_iter().any(|name| Category::of(name) == Category::Unknown);
    let additions = if package.kind.is_os() {
        // A distribution has read the terms, and files their variants under a common name.
        stricter(&stated, files)
    } else if has_unknown {
        in_files
    } else {
        License::all(stricter(&stated, files).into_iter().chain(unknown_terms(&stated, files)))
    };
    set(package, License::all([stated].into_iter().chain(additions)));
}

/// Returns the main licenses of the files that the declaration does not account for.
fn stricter(stated: &License, files: &[LicenseFile]) -> Option<License> {
    let found = || files.iter().flat_map(|file| &file.licenses);
    let strictest = stated.names().into_iter().map(Category::of).max();

    // A declared choice counts only if a file has an alternative that is as permissive.
    let chosen = stated.category();
    let is_confirmed =
        found().filter_map(|name| License::parse(name)).any(|it| it.category() <= chosen);
    let allowed = if is_confirmed { strictest } else { Some(chosen) };

    // The LGPL comes with the text of the GPL, and Ruby's license offers the GPL as an alternative.
    let is_lesser =
        found().any(|name| name.starts_with("LGPL")) && stated.to_string().contains("LGPL");
    let explains_gpl = is_lesser || stated.names().contains(&"Ruby");
    let main = files
        .iter()
        .filter_map(|file| file.licenses.first())
        .filter(|it| !explains_gpl || !it.starts_with("GPL"));

    let main = main.filter_map(|name| License::parse(name));
    let stricter =
        main.filter(|it| it.category() != Category::Unknown && Some(it.category()) > allowed);
    let restrictions = found().filter(|name| name.ends_with("Commons-Clause"));
    License::all(stricter.chain(restrictions.cloned().map(License::One)))
}

/// Returns the reference for terms in the files that cast doubt on a permissive declaration.
fn unknown_terms(stated: &License, files: &[LicenseFile]) -> Option<License> {
    let found = || files.iter().flat_map(|file| &file.licenses);

    // The text of a common license would have been recognized.
    let is_contradicted = found().all(|name| name == UNRECOGNIZED_TEXT)
        && stated.names().into_iter().all(|name| texts::standard(name).is_some());

    let terms = found().find(|name| is_contradicted || *name == OWN_TERMS)?;
    (stated.category() == Category::Permissive).then(|| License::One(terms.clone()))
}

fn in_files(files: &[LicenseFile]) -> Option<License> {
    let names = files.iter().flat_map(|file| file.licenses.clone()).collect();
    License::all(super::distinct_licenses(names).iter().filter_map(|name| License::parse(name)))
}

/// Returns the license that an unrecognized name stands for.
fn resolve(name: &str, stated: &License, in_files: Option<&License>) -> Option<License> {
    let words = format!("-{}-", name.to_ascii_lowercase());
    let own_family = format!("{}-", family(name));
    let vague =
        VAGUE_NAMES.iter().filter(|(word, _)| words.contains(word)).map(|(_, start)| *start);

    // "BSD with a commercial clause" is not the plain license.
    let category = Category::of(name);
    let is_meant = |id: &&str| {
        let is_of_family =
            vague.clone().chain([own_family.as_str()]).any(|start| id.starts_with(start));
        is_of_family
            && !id.starts_with(REFERENCE)
            && (category == Category::Unknown || category == Category::of(id))
    };
    let mut known = stated.names().into_iter().chain(in_files.into_iter().flat_map(License::names));
    if let Some(id) = known.find(is_meant) {
        return Some(License::One(id.to_owned()));
    }

    let is_pointer =
        category == Category::Unknown && POINTERS.iter().any(|word| words.contains(word));
    in_files.filter(|_| is_pointer).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::license::Licensing;
    use kedge_artifact::package::PackageKind;

    fn concluded(declared: &[&str], files: &[&[&str]]) -> String {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let files = files
            .iter()
            .map(|names| LicenseFile { licenses: owned(names), ..LicenseFile::default() });

        let mut package = crate::foreign::bare(PackageKind::Python, "a".into(), "1".into());
        package.licenses = owned(declared);
        package.licensing =
            Some(Box::new(Licensing { files: files.collect(), ..Licensing::default() }));

        conclude(&mut package);
        of(&package).map(|license| license.to_string()).unwrap_or_default()
    }

    #[test]
    fn files_complete_a_missing_or_vague_declaration() {
        assert_eq!(concluded(&[], &[]), "");
        assert_eq!(concluded(&[], &[&["MIT"], &["Apache-2.0"]]), "MIT AND Apache-2.0");
        assert_eq!(
            concluded(&["BSD License"], &[&["BSD-3-Clause", "GPL-3.0-only"]]),
            "BSD-3-Clause"
        );
        assert_eq!(concluded(&["SEE LICENSE IN LICENSE.md"], &[&["BUSL-1.1"]]), "BUSL-1.1");
        assert_eq!(
            concluded(&["GNU Affero General Public License", "AGPLv3+"], &[]),
            "AGPL-3.0-or-later"
        );
    }

    #[test]
    fn a_permissive_file_does_not_replace_another_declaration() {
        assert_eq!(concluded(&["Acme Terms"], &[&["MIT"]]), "LicenseRef-Acme-Terms AND MIT");
        assert_eq!(concluded(&["GPL"], &[&["MIT"]]), "LicenseRef-GPL");
        assert_eq!(concluded(&["UNLICENSED"], &[&["MIT"]]), "LicenseRef-UNLICENSED");
    }

    #[test]
    fn a_stricter_main_license_adds_to_the_declaration() {
        assert_eq!(concluded(&["MIT"], &[&["GPL-3.0-only"]]), "MIT AND GPL-3.0-only");
        assert_eq!(concluded(&["MIT"], &[&["MIT", "GPL-3.0-only"]]), "MIT");
        assert_eq!(concluded(&["Ruby"], &[&["GPL-2.0-only"]]), "Ruby");
        assert_eq!(
            concluded(&["LGPL-3.0-only"], &[&["GPL-3.0-only"], &["LGPL-3.0-only"]]),
            "LGPL-3.0-only"
        );
    }

    #[test]
    fn an_unrecognized_text_contradicts_a_common_license_that_no_file_confirms() {
        let unrecognized: &[&str] = &[UNRECOGNIZED_TEXT];

        assert_eq!(concluded(&["MIT"], &[unrecognized]), "MIT AND LicenseRef-unrecognized-text");
        assert_eq!(concluded(&["MIT"], &[unrecognized, &["MIT"]]), "MIT");
        assert_eq!(concluded(&["NTP"], &[unrecognized]), "NTP");
    }

    #[test]
    fn a_permissive_alternative_needs_its_text_if_there_are_files() {
        assert_eq!(concluded(&["MIT OR EPL-2.0"], &[&["EPL-2.0"], &["MIT"]]), "MIT OR EPL-2.0");
        assert_eq!(concluded(&["MIT OR EPL-2.0"], &[&["EPL-2.0"]]), "(MIT OR EPL-2.0) AND EPL-2.0");
    }
}
