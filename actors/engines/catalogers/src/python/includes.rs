//! Requirements files that refer to each other with `-r` and `-c`.
//!
//! Source: pip's documentation, "Referring to other requirements files" and "Constraints Files". A path
//! is relative to the file that contains it. A constraint selects a version and installs nothing.

use super::names::{pinned_requirement, requirement_name};
use super::requirements::{has_own_name, logical_lines, requirement};
use super::{annotations, handwritten};
use crate::development::is_development_file_name;
use crate::fingerprint::Inputs;
use crate::listing::Listing;
use crate::places::{file_name, joined};
use crate::{CatalogResult, CatalogerInput};
use kedge_artifact::package::Package;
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
            while let Some(&(from, is_constraint)) = reached.get(next) {
                for &(to, by_constraint) in &edges[from] {
                    let step = (to, is_constraint || by_constraint);
                    if reached.len() <= INCLUDES_MAX && !reached.contains(&step) {
                        reached.push(step);
                    }
                }
                next += 1;
            }
            let (constraints, installed): (Vec<_>, Vec<_>) = reached.iter().partition(|it| it.1);
            for &(index, _) in installed {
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
        for line in &self.lines[index] {
            if let Some(reference) = reference(line) {
                if !reference.is_constraint && self.target(index, &reference).is_none() {
                    listing.missing_include(reference.written, development);
                }
                continue;
            }
            let name = requirement_name(line).filter(|_| pinned_requirement(line).is_none());
            let constraint =
                name.and_then(|name| usage.constraints.iter().find_map(|it| pins[*it].get(&name)));
            match constraint {
                Some(package) => listing.put(Package { development, ..package.clone() }),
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
        let listed = self.names_beside(index, usages);
        found.problems.extend(handwritten::gap(self.files[index].path, &found.packages, &listed));
        found
    }

    /// Returns the distributions that the files in the directory of file `index` install at run time.
    fn names_beside(&self, index: usize, usages: &[Usage]) -> HashSet<String> {
        let directory = |path: &str| path[..path.len() - file_name(path).len()].to_owned();
        let own = directory(self.files[index].path);

        let neighbors = (0..self.files.len()).filter(|other| {
            usages[*other].is_needed_to_run && directory(self.files[*other].path) == own
        });
        neighbors
            .flat_map(|other| &self.lines[other])
            .filter_map(|line| requirement_name(line))
            .collect()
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
    let mut pins = vec![HashMap::new(); files.len()];
    for &index in usages.iter().flat_map(|usage| &usage.constraints) {
        if pins[index].is_empty() {
            let packages = all.lines[index].iter().filter_map(|line| pinned_requirement(line));
            pins[index] = packages.map(|package| (package.name.clone(), package)).collect();
        }
    }
    let found = usages.iter().enumerate().map(|(index, usage)| match usage.is_installed {
        true => all.catalog(index, &usages, &pins),
        false => CatalogResult::default(),
    });
    found.collect()
}
