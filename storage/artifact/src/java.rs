//! Compares the words in Maven coordinates, Java packages and the names of archives, and defines the
//! remarks about Java that several crates read.

use crate::problem::Problem;

const VERSIONS_MANAGED: &str = "maven_versions_managed";
const MANAGES: &str = " manages the versions of ";

/// Returns the remark that a parent or BOM outside the project selects the versions of `packages`.
#[must_use]
pub fn managed_versions(place: &str, manager: &str, packages: &[String]) -> Problem {
    Problem::info(VERSIONS_MANAGED, place, format!("{manager}{MANAGES}{}", packages.join(", ")))
}

/// Returns the parent or BOM that a remark from [`managed_versions`] names for a package, which is
/// written as `GROUP:ARTIFACT:VERSION`.
#[must_use]
pub fn manager_of<'p>(problems: &'p [Problem], package: &str) -> Option<&'p str> {
    let remarks = problems.iter().filter(|problem| problem.code == VERSIONS_MANAGED);
    let mut lists = remarks.filter_map(|remark| remark.message.split_once(MANAGES));
    lists.find(|(_, all)| all.split(", ").any(|it| it == package)).map(|(manager, _)| manager)
}

/// Code of the remark that an archive has classes of which the library is not certain.
pub const CLASSES_NOT_IDENTIFIED: &str = "java_classes_not_identified";

/// Words in group IDs that do not identify the publisher.
const DOMAINS: [&str; 24] = [
    "ch",
    "cn",
    "co",
    "code",
    "com",
    "de",
    "dev",
    "edu",
    "fr",
    "github",
    "gitlab",
    "googlecode",
    "io",
    "jakarta",
    "java",
    "javax",
    "me",
    "net",
    "org",
    "plugins",
    "ru",
    "sf",
    "sourceforge",
    "uk",
];

/// Organizations with so many projects that their name is weak evidence.
const ORGANIZATIONS: [&str; 8] =
    ["apache", "eclipse", "glassfish", "google", "ibm", "microsoft", "oracle", "sun"];

/// Minimum length for a prefix match. Shorter words must match exactly.
const BEGINNING_BYTES: usize = 4;

/// Returns true if the word names an organization and not a project.
#[must_use]
pub fn is_organization(word: &str) -> bool {
    ORGANIZATIONS.iter().any(|known| known.eq_ignore_ascii_case(word))
}

/// Returns the distinctive words of a name.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_distinctive = |word: &&str| {
        !word.is_empty() && !DOMAINS.iter().any(|domain| domain.eq_ignore_ascii_case(word))
    };
    text.split(['.', '-', '_', ' ']).filter(is_distinctive)
}

/// Returns true if the words are equal or one is a prefix of the other, as in `http` and
/// `httpcomponents`.
#[must_use]
pub fn is_alike(a: &str, b: &str) -> bool {
    let (short, long) = if a.len() <= b.len() { (a, b) } else { (b, a) };
    let begins = long.get(..short.len()).is_some_and(|start| start.eq_ignore_ascii_case(short));
    begins && (short.len() == long.len() || short.len() >= BEGINNING_BYTES)
}

/// Returns true if two names have a project's word in common.
#[must_use]
pub fn resembles(name: &str, other: &str) -> bool {
    let mut own = words(name).filter(|word| !is_organization(word));
    own.any(|word| words(other).any(|known| is_alike(word, known)))
}
