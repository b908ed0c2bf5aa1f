//! Recognizes a requirements file that lists only direct dependencies. pip installs the indirect ones
//! too, in versions that no file records.

use kedge_artifact::package::Package;
use kedge_artifact::problem::Problem;
use kedge_version::pep440;
use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::sync::LazyLock;

/// Code of the gap for such a file.
pub const REQUIREMENTS_INCOMPLETE: &str = "requirements_incomplete";

/// Popular distributions, each with `DEPENDENCY:VERSION` for the dependencies that it has had since
/// that version. `benchmarks/python_dependencies.py` generates the file.
const DEPENDENCIES: &str = include_str!("../../data/python-dependencies.txt");

static BY_NAME: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    let rows = DEPENDENCIES.lines().filter(|line| !line.starts_with('#'));
    rows.filter_map(|row| row.split_once(' ')).collect()
});

fn known_dependencies(package: &Package) -> impl Iterator<Item = &'static str> {
    let row = BY_NAME.get(package.name.as_str()).copied().unwrap_or_default();
    let applies = |since| pep440::compare(&package.version, since).is_ok_and(Ordering::is_ge);

    let dependencies = row.split(' ').filter_map(|item| item.split_once(':'));
    dependencies.filter(move |(_, since)| applies(since)).map(|(name, _)| name)
}

/// Returns a gap if a dependency of one of the file's `packages` is not in `listed`.
pub(super) fn gap(path: &str, packages: &[Package], listed: &HashSet<String>) -> Option<Problem> {
    let mut shipped = packages.iter().filter(|package| !package.development);
    let (name, missing) = shipped.find_map(|package| {
        Some((&package.name, known_dependencies(package).find(|name| !listed.contains(*name))?))
    })?;

    let message = format!(
        "the file seems to list only direct dependencies ({name} needs {missing}), so indirect ones \
         were not checked; generate it with `pip-compile` or `pip freeze`"
    );
    Some(Problem::degraded(REQUIREMENTS_INCOMPLETE, format!("/{path}"), message))
}
