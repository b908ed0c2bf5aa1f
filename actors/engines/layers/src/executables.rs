//! Names the executables that no package accounts for, and removes the gaps of the others.

use crate::installations::Installations;
use crate::limits::UNIDENTIFIED_EXECUTABLES_MAX;
use crate::stack::{Place, Stack, VisibleEntry};
use kedge_artifact::problem::{
    ENTRY_POINT_UNIDENTIFIED, EXECUTABLE_UNIDENTIFIED, EXECUTABLES_CUT, Problem,
};
use kedge_catalogers::binary::{
    NATIVE_IMAGE_NOT_READ, PACKED_NOT_READ, PROGRAM_VERSION_UNKNOWN, PYINSTALLER,
};
use std::collections::HashSet;

const UNIDENTIFIED: &str =
    "no package accounts for this executable, so it was not checked for vulnerabilities";

/// Returns the paths whose owners [`account`] needs.
pub(crate) fn paths(stack: &Stack<'_>, problems: &[Problem]) -> Vec<String> {
    let codes = [NATIVE_IMAGE_NOT_READ, PACKED_NOT_READ, PROGRAM_VERSION_UNKNOWN];
    let gaps = problems.iter().filter(|it| codes.contains(&it.code.as_str()));
    let gaps = gaps.map(|gap| gap.place.trim_start_matches('/'));

    let executables = stack.visible().iter().filter(|file| is_executable(stack, file));
    executables.map(|file| &*file.path).chain(gaps).map(str::to_owned).collect()
}

pub(crate) fn account(
    stack: &Stack<'_>,
    paths: &[String],
    installations: &Installations<'_>,
    entry_point: Option<&VisibleEntry<'_>>,
    problems: &mut Vec<Problem>,
) {
    let files = paths.iter().filter_map(|path| stack.find(path));
    let executables = files.filter(|file| is_executable(stack, file));

    // A package that accounts for one hard link accounts for all of them.
    let content = |file: &VisibleEntry<'_>| stack.content(file.place);
    let (owned, unowned): (Vec<_>, Vec<_>) =
        executables.partition(|file| installations.owns(&file.path));
    let mut known: HashSet<Place> = owned.into_iter().map(content).collect();

    let mut companions = Vec::new();
    problems.retain_mut(|problem| {
        let Some(file) = stack.find(problem.place.trim_start_matches('/')) else { return true };
        let is_owned = || known.contains(&content(file)) || installations.owns(&file.path);

        if problem.code == PROGRAM_VERSION_UNKNOWN {
            let product = problem.message.split(' ').next().unwrap_or_default();
            let is_known = is_owned() || installations.has_product(&file.path, product);
            companions.extend(is_known.then(|| content(file)));
            return !is_known;
        }

        if [NATIVE_IMAGE_NOT_READ, PACKED_NOT_READ].contains(&problem.code.as_str()) && is_owned() {
            let what = "only the package that owns this packed executable was checked";
            *problem = Problem::info("packed_executable_owned", &*problem.place, what);
        } else if problem.code == PACKED_NOT_READ
            && problem.message.contains(PYINSTALLER)
            && installations.has_own_python(&file.path)
            && !entry_point.is_some_and(|it| content(it) == content(file) && is_application(it))
        {
            let what = "only the Python, libraries and package metadata beside this PyInstaller \
                 program were checked";
            *problem = Problem::info("packed_executable_directory", &*problem.place, what);
            companions.push(content(file));
        }
        true
    });
    known.extend(companions);

    for file in &unowned {
        let has_packages = stack.facts(file.place).is_some_and(|it| !it.found.packages.is_empty());
        if has_packages || installations.is_launcher(&file.path) {
            known.insert(content(file));
        }
    }

    // Inserting the content ensures that a file is reported under only one of its names.
    if let Some(file) = entry_point.filter(|file| known.insert(content(file))) {
        let place = format!("/{}", file.path);
        problems.push(Problem::info(ENTRY_POINT_UNIDENTIFIED, place, UNIDENTIFIED));
    }

    let mut unidentified = unowned.into_iter().filter(|file| known.insert(content(file)));
    for file in unidentified.by_ref().take(UNIDENTIFIED_EXECUTABLES_MAX) {
        let place = format!("/{}", file.path);
        problems.push(Problem::info(EXECUTABLE_UNIDENTIFIED, place, UNIDENTIFIED));
    }

    let omitted_count = unidentified.count();
    if omitted_count > 0 {
        let what = format!(
            "unidentified executables that are not listed: {omitted_count} (limit: \
             {UNIDENTIFIED_EXECUTABLES_MAX})"
        );
        problems.push(Problem::info(EXECUTABLES_CUT, "", what));
    }
}

/// Returns true for an entry point whose build can supply an SBOM. Amazon's image starts only its CLI.
fn is_application(entry_point: &VisibleEntry<'_>) -> bool {
    !entry_point.path.ends_with("/dist/aws")
}

fn is_executable(stack: &Stack<'_>, file: &VisibleEntry<'_>) -> bool {
    stack.facts(file.place).is_some_and(|facts| facts.found.is_executable)
}
