//! Unidentified software: the single list for summaries, documents, the console and gates.
//!
//! No advisory can match such software. It is not a gap, because it is often the user's own.

use crate::problem::{
    ENTRY_POINT_UNIDENTIFIED, EXECUTABLE_UNIDENTIFIED, EXECUTABLES_CUT, EXECUTABLES_NOT_LISTED,
    PRODUCT_UNKNOWN, Problem, SBOM_FOREIGN,
};
use crate::sbom::Sbom;

/// The first release that lists unidentified executables is 0.21.
const FIRST_MINOR_VERSION: u32 = 21;

/// Code of the matcher's report that it has omitted problems.
const PROBLEMS_TRUNCATED: &str = "problems_truncated";

/// In the order of display.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnidentifiedKind {
    EntryPoint,
    Executable,
    Package,
}

impl UnidentifiedKind {
    pub const ALL: [Self; 3] = [Self::EntryPoint, Self::Executable, Self::Package];
    pub const NAMES: [&str; 3] =
        [Self::EntryPoint.as_str(), Self::Executable.as_str(), Self::Package.as_str()];

    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::EntryPoint => "entry_point",
            Self::Executable => "executable",
            Self::Package => "package",
        }
    }

    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == text)
    }

    /// Returns the kind that a problem code reports.
    #[must_use]
    pub fn of_code(code: &str) -> Option<Self> {
        match code {
            ENTRY_POINT_UNIDENTIFIED => Some(Self::EntryPoint),
            EXECUTABLE_UNIDENTIFIED => Some(Self::Executable),
            PRODUCT_UNKNOWN => Some(Self::Package),
            _ => None,
        }
    }

    /// An entry point is also an executable.
    #[must_use]
    pub fn is_selected_by(self, kinds: &[Self]) -> bool {
        kinds.contains(&self) || (self == Self::EntryPoint && kinds.contains(&Self::Executable))
    }

    /// Returns true if a result with this remark may omit software of this kind from the list.
    #[must_use]
    pub fn is_hidden_by(self, remark: &Problem) -> bool {
        match self {
            Self::EntryPoint => {
                remark.code == SBOM_FOREIGN || remark.code == EXECUTABLES_NOT_LISTED
            }
            Self::Executable => {
                Self::EntryPoint.is_hidden_by(remark) || remark.code == EXECUTABLES_CUT
            }
            Self::Package => remark.code == PROBLEMS_TRUNCATED,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Unidentified<'a> {
    pub kind: UnidentifiedKind,
    /// The path of an executable, or `NAME@VERSION` of a package.
    pub name: &'a str,
    /// Empty for a package without a location.
    pub path: &'a str,
    pub problem: &'a Problem,
}

impl<'a> Unidentified<'a> {
    fn of(problem: &'a Problem) -> Option<Self> {
        let kind = UnidentifiedKind::of_code(&problem.code)?;
        let place = problem.place.as_str();
        if kind != UnidentifiedKind::Package {
            return Some(Self { kind, name: place, path: place, problem });
        }

        // The place is `KIND NAME@VERSION /PATH`.
        let package = place.split_once(' ').map_or(place, |(_, rest)| rest);
        let (name, path) = package.split_at(package.find(" /").unwrap_or(package.len()));
        Some(Self { kind, name, path: path.trim_start(), problem })
    }
}

/// Returns a gap if `kinds` selects executables, but the SBOM is from a release that lists none.
#[must_use]
pub fn outdated_gap(sbom: &Sbom, kinds: &[UnidentifiedKind]) -> Option<Problem> {
    let (minor, _) = sbom.generator.version.strip_prefix("0.")?.split_once('.')?;
    let is_outdated =
        sbom.generator.name == "kedge" && minor.parse::<u32>().ok()? < FIRST_MINOR_VERSION;

    let what = "the SBOM is from a release that does not list unidentified executables; analyze the target again";
    (is_outdated && UnidentifiedKind::EntryPoint.is_selected_by(kinds))
        .then(|| Problem::degraded(EXECUTABLES_NOT_LISTED, "", what))
}

/// Lists the unidentified software in the problems of an SBOM and its matches, entry point first.
pub fn unidentified<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Vec<Unidentified<'a>> {
    let mut items: Vec<_> = problems.into_iter().filter_map(Unidentified::of).collect();

    // An entry point that is also reported as an executable counts once.
    items.sort_by_key(|item| (item.name, item.path, item.kind));
    items.dedup_by_key(|item| (item.name, item.path));

    items.sort();
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_list_hides_executables_but_not_the_entry_point() {
        let remark = Problem::info(EXECUTABLES_CUT, "", "");

        assert!(UnidentifiedKind::Executable.is_hidden_by(&remark));
        assert!(!UnidentifiedKind::EntryPoint.is_hidden_by(&remark));
    }

    #[test]
    fn the_entry_point_comes_first_and_counts_once() {
        let problems = [
            (PRODUCT_UNKNOWN, "binary Acme Server@1.2 /opt/a b/server"),
            (PRODUCT_UNKNOWN, "conan zip@3"),
            (EXECUTABLE_UNIDENTIFIED, "/srv/app"),
            (EXECUTABLE_UNIDENTIFIED, "/bin/my tool"),
            (ENTRY_POINT_UNIDENTIFIED, "/srv/app"),
            (SBOM_FOREIGN, ""),
        ];
        let problems = problems.map(|(code, place)| Problem::info(code, place, ""));

        let items = unidentified(&problems);
        assert_eq!(
            items.iter().map(|it| (it.kind.as_str(), it.name, it.path)).collect::<Vec<_>>(),
            [
                ("entry_point", "/srv/app", "/srv/app"),
                ("executable", "/bin/my tool", "/bin/my tool"),
                ("package", "Acme Server@1.2", "/opt/a b/server"),
                ("package", "zip@3", ""),
            ]
        );
    }
}
