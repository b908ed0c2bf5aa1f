//! Requirements files that refer to each other with `-r` and `-c`.
//!
//! Source: pip's documentation, "Referring to other requirements files" and "Constraints Files". A path
//! is relative to the file that contains it. A constraint selects a version and installs nothing, but
//! `-r` in a constraints file does install.

use super::names::{pinned_requirement, requirement_name};
use super::requirements::{has_own_name, logical_lines, requirement};
use super::{annotations, handwritten};
use crate::declaration::python::parse;
use crate::development::is_development_file_name;
use crate::evidence::test_directory;
use crate::fingerprint::Inputs;
use crate::listing::Listing;
use crate::places::{file_name, joined};
use crate::{CatalogResult, CatalogerInput};
use kedge_artifact::package::{Package, PackageKind};
use std::collections::{HashMap, HashSet};

/// Maximum files reachable from one requirements file. Real projects have fewer than 20.
const INCLUDES_MAX: usize = 200;

/// A line `-r FILE` or `-c FILE`.
struct Reference<'a> {
    written: &'a str,
    is_constraint: bool,
}

fn reference(line: &str) -> Option<Reference<'_>> {
    let options = [("--requirement", false), ("--constraint", true), ("-r", false), ("-c", true)];
    options.into_iter().find_map(|(option, is_constraint)| {
        let rest = line.strip_prefix(option)?.trim_start_matches([' ', '\t', '=']);
        Some(Reference { written: rest.trim_matches(['"', '\'']), is_constraint })
    })
}

/// The paths of the files that `file` refers to.
pub(crate) fn includes(file: CatalogerInput<'_>) -> Vec<String> {
    let lines = logical_lines(file.bytes);
    let references = lines.iter().filter_map(|line| reference(line));
    references.filter_map(|it| joined(file.path, it.written)).take(INCLUDES_MAX).collect()
}

/// How a file is used, directly or through includes, by the files that have the name of a
/// requirements file.
#[derive(Default, Clone)]
struct Usage {
    is_installed: bool,
    is_needed_to_run: bool,
    /// The constraints files that apply to this file.
    constraints: Vec<usize>,
    /// The files in test directories that this file installs. It lists their requirements, which
    /// would otherwise count as test data.
    adopted: Vec<usize>,
}

struct Files<'a> {
    files: &'a [CatalogerInput<'a>],
    lines: Vec<Vec<String>>,
    by_path: HashMap<&'a str, usize>,
}

impl Files<'_> {
    fn target(&self, from: usize, reference: &Reference<'_>) -> Option<usize> {
        self.by_path.get(joined(self.files[from].path, reference.written)?.as_str()).copied()
    }

    fn usages(&self) -> Vec<Usage> {
        let edges_of = |(from, lines): (usize, &Vec<String>)| -> Vec<(usize, bool)> {
            let references = lines.iter().filter_map(|line| reference(line));
            let edges =
                references.filter_map(|it| Some((self.target(from, &it)?, it.is_constraint)));
            edges.take(INCLUDES_MAX).collect()
        };
        let edges: Vec<_> = self.lines.iter().enumerate().map(edges_of).collect();
        let mut usages = vec![Usage::default(); self.files.len()];
        for (root, file) in self.files.iter().enumerate().filter(|(_, it)| has_own_name(it.path)) {
            let (mut reached, mut next) = (vec![(root, false)], 0);
            while let Some(&(from, _)) = reached.get(next) {
                for &step in &edges[from] {
                    if reached.len() <= INCLUDES_MAX && !reached.contains(&step) {
                        reached.push(step);
                    }
                }
                next += 1;
            }
            let (constraints, installed): (Vec<_>, Vec<_>) = reached.iter().partition(|it| it.1);
            for &(index, _) in installed {
                if test_directory(file.path).is_none()
                    && test_directory(self.files[index].path).is_some()
                {
                    usages[root].adopted.push(index);
                }

                let usage = &mut usages[index];
                usage.is_installed = true;
                usage.is_needed_to_run |= !is_development_file_name(file_name(file.path));
                usage.constraints.extend(constraints.iter().map(|(index, _)| index));
                usage.constraints.truncate(INCLUDES_MAX);
            }
        }
        usages
    }

    fn catalog(
        &self,
        index: usize,
        usages: &[Usage],
        pins: &[HashMap<String, Package>],
    ) -> CatalogResult {
        let usage = &usages[index];
        let mut listing = Listing::of(self.files[index].path);
        let development = !usage.is_needed_to_run;
        let neighbors = self.neighbors(index, usages);

        // An adopted file reports its own missing includes.
        let adopted = usage.adopted.iter().flat_map(|it| &self.lines[*it]);
        for line in self.lines[index].iter().chain(adopted.filter(|line| reference(line).is_none()))
        {
            if let Some(reference) = reference(line) {
                if !reference.is_constraint && self.target(index, &reference).is_none() {
                    listing.missing_include(reference.written, development);
                }
                continue;
            }

            let wanted = line.split(';').next().filter(|_| pinned_requirement(line).is_none());
            let Some(wanted) = wanted.and_then(parse) else {
                requirement(&mut listing, line, development);
                continue;
            };

            let pin = |file: &usize| pins[*file].get(&wanted.name);
            let is_allowed = |it: &&Package| wanted.allows(PackageKind::Python, &it.version);
            match usage.constraints.iter().filter_map(pin).find(is_allowed) {
                Some(package) => {
                    listing.put(Package { development, ..package.clone() });
                }
                None => requirement(&mut listing, line, development),
            }
        }

        let indexes = listing.indexes_by_name();
        annotations::connect(&mut listing, self.files[index].bytes, &indexes, development);

        let mut inputs = Inputs::default();
        for line in [&index].into_iter().chain(&usage.constraints).flat_map(|it| &self.lines[*it]) {
            inputs.add(line, false);
        }

        let mut found = CatalogResult { fingerprint: inputs.sorted().finish(), ..listing.finish() };
        let lines = neighbors.iter().flat_map(|other| &self.lines[*other]);
        let listed: HashSet<String> = lines.filter_map(|line| requirement_name(line)).collect();
        found.problems.extend(handwritten::gap(self.files[index].path, &found.packages, &listed));
        found
    }

    /// Returns the files in the directory of file `index` that are installed at run time.
    fn neighbors(&self, index: usize, usages: &[Usage]) -> Vec<usize> {
        let directory = |path: &str| path[..path.len() - file_name(path).len()].to_owned();
        let own = directory(self.files[index].path);

        let neighbors = (0..self.files.len()).filter(|other| {
            usages[*other].is_needed_to_run && directory(self.files[*other].path) == own
        });
        neighbors.collect()
    }
}

/// Reads the requirements files of a tree, and the files that they refer to.
pub(crate) fn catalog_all(files: &[CatalogerInput<'_>]) -> Vec<CatalogResult> {
    let all = Files {
        files,
        lines: files.iter().map(|file| logical_lines(file.bytes)).collect(),
        by_path: files.iter().enumerate().map(|(index, file)| (file.path, index)).collect(),
    };
    let usages = all.usages();
    let pins_of = |lines: &Vec<String>| {
        let packages = lines.iter().filter_map(|line| pinned_requirement(line));
        packages.map(|package| (package.name.clone(), package)).collect()
    };
    let pins: Vec<HashMap<String, Package>> = all.lines.iter().map(pins_of).collect();

    let found = usages.iter().enumerate().map(|(index, usage)| match usage.is_installed {
        true => all.catalog(index, &usages, &pins),
        false => CatalogResult::default(),
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls};

    fn read(files: &[(&str, &str)]) -> Vec<CatalogResult> {
        let files =
            files.iter().map(|(path, text)| CatalogerInput { path, bytes: text.as_bytes() });
        catalog_all(&files.collect::<Vec<_>>())
    }

    #[test]
    fn a_constraint_outside_the_range_of_a_requirement_gives_it_no_version() {
        let constraint = ("c.txt", "PyYAML==6.0; python_version<'3'");

        let found = read(&[("requirements.txt", "-c c.txt\npyyaml<5.4"), constraint]);

        assert_eq!(found[0].packages, []);
        assert_eq!(codes(&found[0]), ["version_not_exact"]);
    }

    #[test]
    fn a_requirements_file_that_a_constraints_file_includes_is_installed() {
        let files = [("requirements.txt", "-c c.txt"), ("c.txt", "-r b.txt"), ("b.txt", "a==1")];

        assert_eq!(purls(&read(&files)[2]), ["pkg:pypi/a@1"]);
    }
}
