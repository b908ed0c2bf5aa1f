//! Tells test inputs from installed software, for all catalogers. Packages in test data are
//! development packages, and a remark names every directory that is treated so because of its name.

use crate::coverage::Leftover;
use crate::links::split;
use crate::locks::{project_of, upward};
use crate::merged::Sighting;
use crate::stack::Stack;
use crate::tree::Squash;
use kedge_artifact::problem::Problem;
use kedge_catalogers::{DEVELOPMENT_NOT_READ, DEVELOPMENT_VERSION_NOT_EXACT, evidence};
use std::collections::BTreeSet;

/// Code of the remark that names the directories.
pub const DEVELOPMENT_DIRECTORIES: &str = "development_directories";

/// Maximum directories that the remark names.
const DIRECTORIES_SHOWN_MAX: usize = 5;

impl Squash<'_> {
    /// Marks the packages in test data, and returns their directories.
    pub(crate) fn mark_test_data(
        &self,
        others: &mut [Sighting],
        is_project: bool,
    ) -> BTreeSet<String> {
        let mut directories = BTreeSet::new();

        for Sighting { package, path, .. } in others {
            let directory = match is_project {
                true => of_project(path),
                false => self.ignored_by_go(path),
            };
            if let Some(directory) = directory {
                package.development = true;
                directories.insert(directory.to_owned());
            }
        }
        directories
    }

    /// Returns the `testdata` directory in Go's sources or in a module that contains the file. In an
    /// image, any other directory may hold a program that runs.
    fn ignored_by_go<'p>(&self, path: &'p str) -> Option<&'p str> {
        const NAME: &str = "/testdata/";
        let parent = &path[..path.find(NAME)?];
        let has_module =
            |directory: &str| self.stack.find(&format!("{directory}/go.mod")).is_some();

        let is_go = ["/go/src/", "/pkg/mod/"].iter().any(|it| format!("/{parent}/").contains(it))
            || upward(parent).any(has_module);
        is_go.then(|| &path[..parent.len() + NAME.len() - 1])
    }

    /// Names the directories in which something was not checked only because of their names.
    pub(crate) fn report_development_directories(
        &mut self,
        mut directories: BTreeSet<String>,
        leftovers: &[Leftover],
    ) {
        let codes = [DEVELOPMENT_NOT_READ, DEVELOPMENT_VERSION_NOT_EXACT];
        let problems = self.problems.iter().filter(|it| codes.contains(&it.code.as_str()));
        let places = problems.map(|problem| problem.place.trim_start_matches('/'));
        let unread =
            leftovers.iter().filter(|it| it.is_for_development()).map(|it| it.path.as_str());
        let named = places.chain(unread).filter_map(evidence::development_directory);
        directories.extend(named.map(str::to_owned));

        if directories.is_empty() {
            return;
        }

        // Tests are expected, so other directories come first.
        let mut directories: Vec<String> = directories.into_iter().collect();
        directories.sort_by_key(|it| evidence::test_directory(&format!("{it}/")).is_some());

        let (shown, rest) = directories.split_at(directories.len().min(DIRECTORIES_SHOWN_MAX));
        let more =
            if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
        let message = format!(
            "treated as test data or examples, which only --dev checks completely: {}{more}",
            shown.join(", ")
        );
        self.problems.push(Problem::info(DEVELOPMENT_DIRECTORIES, "", message));
    }
}

/// Returns true if the file is test data, an example, a template or documentation. A directory with such a
/// name ships if it builds an image of its own. The examples below it often have one too, and do not ship.
pub(crate) fn is_for_development(stack: &Stack<'_>, path: &str) -> bool {
    let Some(directory) = evidence::development_directory(path) else { return false };
    let has_file = |name: &str| stack.find(&format!("{directory}/{name}")).is_some();

    let ships = split(path).0 == directory
        && evidence::test_directory(path).is_none()
        && (has_file("Dockerfile") || has_file("Containerfile"));
    !ships
}

/// Returns the test directory of a source tree that contains the file. Names inside an installed
/// package do not count: `node_modules/test` is a package.
fn of_project(path: &str) -> Option<&str> {
    let directory = evidence::test_directory(path)?;
    let is_installed = directory.len() > project_of(path).len()
        || evidence::is_in_installed_package(&format!("{directory}/file"));
    (!is_installed).then_some(directory)
}
