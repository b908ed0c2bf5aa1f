//! Which packages of a lock file only development needs.
//!
//! Some lock files say it of each package, others only what the project asks for, and some leave even
//! that to the manifest beside them. Where it is not said, a package is one of development when what the
//! project asks for development leads to it, and what it asks to run does not.

use super::{Found, Need};
use kedge_artifact::package::{Package, PackageKind};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};

/// Code of the remark that some edges of a file found no room: what leads where is not known then.
pub(super) const DEPENDENCIES_CUT: &str = "dependencies_cut";

/// A package that a project asks for by itself, and not because another package needs it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asked {
    /// Its ecosystem.
    pub kind: PackageKind,
    /// Its name, or others that the lock file may provide; the first that is there counts.
    pub any_of: Vec<String>,
    /// Its exact version; empty: whichever is locked.
    pub version: String,
    /// Whether it is asked for development only.
    pub development: bool,
}

impl Asked {
    /// A package of a lock file.
    pub(super) fn of(package: &Package, development: bool) -> Self {
        let Package { kind, name, version, .. } = package;
        Self { kind: *kind, any_of: vec![name.clone()], version: version.clone(), development }
    }

    /// Whatever is locked under a name.
    pub(super) fn named(kind: PackageKind, name: impl Into<String>, development: bool) -> Self {
        Self { kind, any_of: vec![name.into()], version: String::new(), development }
    }
}

/// What a file says of what packages are for. Most files say nothing, so it is kept apart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purpose {
    /// What the project asks for: of its manifest, or of the lock file where that does not tell for what.
    pub asked: Vec<Asked>,
    /// Name of the project, when the file is its manifest and the lock file lists the project too.
    pub project: String,
    /// Name of the manifest that tells what the project asks for, when the file is a lock file that does
    /// not; else empty.
    pub manifest: String,
    /// What packages may need beside: an extra that somebody may ask for. No edge of the SBOM, but a way
    /// by which running a program may lead to a package.
    pub may_need: Vec<Need>,
    /// Patterns for the directories of the project's [workspace members](crate::workspace).
    #[serde(default)]
    pub workspaces: Vec<String>,
}

fn has_all_edges(found: &Found) -> bool {
    found.problems.iter().all(|problem| problem.code != DEPENDENCIES_CUT)
}

/// A lock file that leaves what the project asks for to its manifest, a file of that name.
pub(super) fn told_by(manifest: &str, mut found: Found) -> Found {
    if !manifest.is_empty() && !found.packages.is_empty() && has_all_edges(&found) {
        manifest.clone_into(&mut found.purpose.get_or_insert_default().manifest);
    }
    found
}

/// Whether the name of a file says that what it lists is for development: `requirements-dev.txt`,
/// `test.txt`, `environment-dev.yml`. These formats have no groups, so people write them so.
pub(super) fn is_named_so(name: &str) -> bool {
    let words = ["dev", "develop", "development", "test", "tests", "testing"];
    let mut parts = name.split(|c: char| !c.is_ascii_alphanumeric());
    parts.any(|part| words.iter().any(|word| part.eq_ignore_ascii_case(word)))
}

/// Marks the packages that only development needs.
pub(super) fn mark(mut found: Found, asked: &[Asked]) -> Found {
    if has_all_edges(&found) {
        for index in of_development(&found, asked, &HashSet::new()) {
            found.packages[index].development = true;
        }
    }
    found
}

/// The packages of a lock file that only development needs, by their indexes. `projects` are those of its
/// packages whose manifests are part of `asked`: the lock file does not tell what they need to run.
#[must_use]
pub fn of_development(found: &Found, asked: &[Asked], projects: &HashSet<&str>) -> Vec<usize> {
    if !asked.iter().any(|one| one.development) {
        return Vec::new();
    }
    let graph = Graph::of(found, projects);
    // Cargo locks all that is asked for; what is not found has another name, which is not known.
    let is_lost = |one: &Asked| one.kind == PackageKind::Rust && graph.name(one).is_none();
    if asked.iter().any(|one| !one.development && is_lost(one)) {
        return Vec::new();
    }
    let part = |development| {
        let asked = asked.iter().filter(move |one| one.development == development);
        asked.filter_map(|one| graph.name(one)).collect::<Vec<_>>()
    };
    let developing = graph.reached(part(true));
    // What nothing leads to is asked for by a project whose manifest is not here.
    let known = graph.reached(asked.iter().filter_map(|one| graph.name(one)).collect());
    let needed = graph.needed();
    let is_start = |index: &usize| !known.contains(index) && !needed.contains(index);
    let starts = (0..found.packages.len()).filter(is_start).map(|index| {
        let package = &found.packages[index];
        (package.kind, package.name.as_str(), package.version.as_str())
    });
    let running = graph.reached(part(false).into_iter().chain(starts).collect());
    let mut only: Vec<usize> = developing.difference(&running).copied().collect();
    only.sort_unstable();
    only
}

/// Kind, name and version; no version stands for all.
type Name<'a> = (PackageKind, &'a str, &'a str);

/// The packages of one file by all that they may be asked for as, and what each needs.
struct Graph<'a> {
    named: HashMap<Name<'a>, Vec<usize>>,
    needs: HashMap<usize, Vec<Name<'a>>>,
}

impl<'a> Graph<'a> {
    fn of(found: &'a Found, projects: &HashSet<&str>) -> Self {
        let mut named: HashMap<Name<'a>, Vec<usize>> = HashMap::new();
        for (index, package) in found.packages.iter().enumerate() {
            let (kind, name) = (package.kind, package.name.as_str());
            for version in HashSet::from(["", package.version.as_str()]) {
                named.entry((kind, name, version)).or_default().push(index);
            }
        }
        for provided in &found.provides {
            let index = provided.package as usize;
            if let Some(package) = found.packages.get(index) {
                named.entry((package.kind, &provided.name, "")).or_default().push(index);
            }
        }
        let mut needs: HashMap<usize, Vec<Name<'a>>> = HashMap::new();
        let may_need = found.purpose.iter().flat_map(|purpose| &purpose.may_need);
        for need in found.needs.iter().chain(may_need) {
            let from = found.packages.get(need.from as usize);
            if from.is_none_or(|package| projects.contains(package.name.as_str())) {
                continue;
            }
            let names = need.any_of.iter().map(|name| (need.kind, name.as_str(), &*need.version));
            needs.entry(need.from as usize).or_default().extend(names);
        }
        Self { named, needs }
    }

    /// By which name what is asked for is there. What is not there in that version is in another.
    fn name<'b>(&self, asked: &'b Asked) -> Option<Name<'b>> {
        let names = asked.any_of.iter().flat_map(|name| {
            [asked.version.as_str(), ""].map(|version| (asked.kind, name.as_str(), version))
        });
        names.into_iter().find(|name| self.named.contains_key(name))
    }

    /// What any package needs.
    fn needed(&self) -> HashSet<usize> {
        let names: HashSet<&Name<'a>> = self.needs.values().flatten().collect();
        names.into_iter().filter_map(|name| self.named.get(name)).flatten().copied().collect()
    }

    /// What goes by these names, and all that it needs. Each name is looked up once.
    fn reached<'b>(&'b self, mut names: Vec<Name<'b>>) -> HashSet<usize> {
        let (mut seen, mut reached) = (HashSet::new(), HashSet::new());
        while let Some(name) = names.pop() {
            if !seen.insert(name) {
                continue;
            }
            for index in self.named.get(&name).into_iter().flatten() {
                if reached.insert(*index) {
                    names.extend(self.needs.get(index).into_iter().flatten());
                }
            }
        }
        reached
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blank;
    use crate::listing::Listing;

    /// A lock file of `name version` with edges by index.
    fn lock(packages: &[&str], edges: &[(u32, u32)]) -> Found {
        let mut lock = Listing::of("a.lock");
        for package in packages {
            let (name, version) = package.split_once(' ').unwrap();
            lock.add(blank::with_purl(PackageKind::Npm, name, version, &[]).unwrap());
        }
        edges.iter().for_each(|(from, to)| lock.need(*from, *to));
        lock.finish()
    }

    fn asked(names: &[&str]) -> Vec<Asked> {
        let one = |text: &&str| {
            let (name, development) =
                text.strip_prefix("dev:").map_or((*text, false), |n| (n, true));
            let (name, version) = name.split_once(' ').unwrap_or((name, ""));
            Asked { version: version.into(), ..Asked::named(PackageKind::Npm, name, development) }
        };
        names.iter().map(one).collect()
    }

    fn only(found: &Found, asked: &[Asked]) -> Vec<usize> {
        of_development(found, asked, &HashSet::new())
    }

    #[test]
    fn projects_need_what_their_manifests_say() {
        let found = lock(&["app 1", "log 1", "tempfile 1"], &[(0, 1), (0, 2)]);
        let asks = asked(&["app", "log", "dev:tempfile"]);
        assert_eq!(of_development(&found, &asks, &HashSet::from(["app"])), [2]);
        assert_eq!(only(&found, &asks), [0; 0]);
    }

    #[test]
    fn what_running_needs_too_is_not_of_development() {
        let found =
            lock(&["app 1", "shared 1", "test 1", "tool 1", "loose 1"], &[(0, 1), (2, 1), (2, 3)]);
        assert_eq!(only(&found, &asked(&["app", "dev:test"])), [2, 3]);
        assert_eq!(only(&found, &asked(&["app", "test", "dev:test"])), [0; 0]);
        assert_eq!(only(&found, &asked(&["dev:test"])), [2, 3], "somebody asks for app");
        assert_eq!(only(&found, &asked(&["dev:app", "dev:test"])), [0, 1, 2, 3]);
        assert_eq!(only(&found, &asked(&["app"])), [0; 0], "nobody asks for the rest");
        let marked = mark(found, &asked(&["app", "dev:test"]));
        assert!(marked.packages[2].development && !marked.packages[1].development);
    }

    #[test]
    fn versions_are_told_apart_where_they_are_known() {
        let mut found = lock(&["a 1", "a 2", "b 1"], &[(2, 1), (0, 2), (2, 0)]);
        assert_eq!(only(&found, &asked(&["a 2", "dev:a 1"])), [0, 2]);
        assert_eq!(only(&found, &asked(&["a", "dev:b"])), [0; 0], "either may be meant");
        assert_eq!(only(&found, &asked(&["a 3", "dev:b"])), [0; 0], "one of them is there");
        found.provides.push(crate::Provided { package: 1, name: "a@^2".into() });
        assert_eq!(only(&found, &asked(&["a@^2", "dev:b 1"])), [0, 2]);
    }

    #[test]
    fn what_an_unseen_project_asks_for_runs() {
        let found = lock(&["other 1", "web 1", "http 1", "mock 1"], &[(0, 1), (1, 2), (3, 2)]);
        assert_eq!(only(&found, &asked(&["dev:mock"])), [3]);
    }

    #[test]
    fn without_all_edges_nothing_is_known() {
        let found = lock(&["a 1", "b 1"], &[]);
        let asks = asked(&["a", "dev:b"]);
        assert!(mark(found.clone(), &asks).packages[1].development);
        assert_eq!(told_by("Gemfile", found.clone()).purpose.unwrap().manifest, "Gemfile");
        let cut = kedge_artifact::problem::Problem::info(DEPENDENCIES_CUT, "", "");
        let found = Found { problems: vec![cut], ..found };
        assert!(!mark(found.clone(), &asks).packages[1].development);
        assert_eq!(told_by("Gemfile", found).purpose, None);
    }

    #[test]
    fn many_names_for_one_package_cost_no_more_than_their_number() {
        let names: Vec<String> = (0..20_000).map(|index| format!("same {index}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut found = lock(&names, &[]);
        let need = |from| crate::Need {
            from,
            kind: PackageKind::Npm,
            any_of: vec!["same".into()],
            version: String::new(),
        };
        found.needs = (0..20_000).map(need).collect();
        assert_eq!(only(&found, &asked(&["dev:same 7"])).len(), 20_000);
    }
}
