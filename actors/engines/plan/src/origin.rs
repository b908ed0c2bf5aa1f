//! Determines how a package came into an asset: through which dependency, or inside which other
//! package.

use crate::limits::VIA_MAX;
use crate::places;
use crate::versions::is_in_series;
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::project::{Dependency, Override, ProjectIndex};
use kedge_artifact::provenance::Provenance;
use kedge_artifact::sbom::{RelationshipKind, Sbom};
use kedge_version::declared;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Directories into which Python packages copy other projects.
const PYTHON_VENDOR_DIRECTORIES: [&str; 3] = ["/_vendor/", "/vendor/", ".libs/"];

/// Python projects whose import directory has another name, as (directory, project).
const PYTHON_PROJECTS: [(&str, &str); 5] = [
    ("PIL", "pillow"),
    ("cv2", "opencv-python"),
    ("pkg_resources", "setuptools"),
    ("sklearn", "scikit-learn"),
    ("zmq", "pyzmq"),
];

/// The projects of a directory. For other assets, the relationships between packages stand in for them.
pub(crate) struct Graph<'a> {
    projects: ProjectIndex<'a>,
    packages: HashMap<&'a PackageId, &'a Package>,
    dependents: HashMap<&'a PackageId, Vec<&'a PackageId>>,
    /// The versions of each npm package that an application depends on directly.
    npm_direct: HashMap<&'a str, Vec<&'a str>>,
    npm_versions: HashMap<&'a str, Vec<&'a str>>,
    /// The manifests of workspace members.
    npm_members: Vec<&'a str>,
    /// The main module of each Go binary.
    go_programs: HashMap<&'a str, &'a str>,
}

#[derive(Default)]
pub(crate) struct Origin {
    /// The direct dependencies that need the packages.
    pub(crate) via: Vec<String>,
    /// True if the application itself is known to depend, or not to depend, on the packages.
    pub(crate) is_certain: bool,
    /// The user's projects that depend on the package directly, and whether each is a member of a
    /// workspace.
    pub(crate) projects: BTreeMap<String, bool>,
    /// The libraries that depend on this copy of the package.
    pub(crate) dependents: BTreeSet<String>,
    /// True if the application depends on another version in the same series, so that the range in
    /// its `package.json` may include this version.
    pub(crate) has_direct_sibling: bool,
    /// True if the asset has the npm package in another release series too.
    pub(crate) has_other_series: bool,
    /// True if the npm project that has the package has workspaces.
    pub(crate) has_workspaces: bool,
    /// The archive or binary that contains the packages. The user may be the one who builds it.
    pub(crate) built_into: Option<String>,
    /// The Conda package that is a build of this package.
    pub(crate) conda_build: Option<String>,
    /// Another package that has its own copy, which a package manager cannot upgrade.
    pub(crate) bundled_in: Option<String>,
    /// True if there is no other copy.
    pub(crate) is_only_bundled: bool,
    /// The ranges that the user's manifests declare. A range that the project does not record is empty.
    pub(crate) declared_ranges: Vec<String>,
    /// The same for the libraries that depend on the package.
    pub(crate) dependent_ranges: Vec<String>,
    /// The overrides that force the installed version.
    pub(crate) overrides: Vec<Override>,
}

impl Origin {
    /// Returns true if every range is known and allows the package.
    pub(crate) fn is_within_ranges(&self, package: &Package) -> bool {
        let forced = self.overrides.iter().map(|entry| &entry.range);
        let mut ranges =
            self.declared_ranges.iter().chain(&self.dependent_ranges).chain(forced).peekable();

        ranges.peek().is_some() && ranges.all(|range| allows(range, package))
    }
}

pub(crate) fn allows(range: &str, package: &Package) -> bool {
    declared::allows(package.kind.purl_type(), range, &package.version) == Some(true)
}

impl<'a> Graph<'a> {
    pub(crate) fn of(sbom: &'a Sbom) -> Self {
        let packages: HashMap<_, _> = sbom.packages.iter().map(|it| (&it.id, it)).collect();
        let mut dependents: HashMap<_, Vec<_>> = HashMap::new();
        let mut npm_direct: HashMap<_, Vec<_>> = HashMap::new();
        for edge in sbom.relationships.iter().filter(|it| it.kind == RelationshipKind::DependsOn) {
            dependents.entry(&edge.to).or_default().push(&edge.from);
            if let Some(to) = packages.get(&edge.to).filter(|it| it.kind == PackageKind::Npm)
                && packages.get(&edge.from).is_some_and(|from| is_application(from))
            {
                npm_direct.entry(to.name.as_str()).or_default().push(to.version.as_str());
            }
        }
        let programs =
            sbom.packages.iter().filter(|it| it.kind == PackageKind::Go && is_application(it));
        let go_programs = programs
            .flat_map(|main| main.locations.iter().map(|it| (it.path.as_str(), main.name.as_str())))
            .collect();

        let mut npm_versions: HashMap<_, Vec<_>> = HashMap::new();
        for package in sbom.packages.iter().filter(|it| it.kind == PackageKind::Npm) {
            npm_versions.entry(package.name.as_str()).or_default().push(package.version.as_str());
        }

        let is_member = |it: &&Package| {
            it.kind == PackageKind::Npm && Provenance::of(&it.purl) == Provenance::Local
        };
        let members = sbom.packages.iter().filter(is_member).flat_map(|it| &it.locations);
        let npm_members = members.map(|it| it.path.as_str()).collect();

        let projects = ProjectIndex::of(sbom);
        Self { projects, packages, dependents, npm_direct, npm_versions, npm_members, go_programs }
    }

    fn parents(&self, package: &Package, place: Option<&str>) -> Vec<&'a Package> {
        let is_there = |parent: &&Package| {
            let mut paths = parent.locations.iter().map(|it| places::containing(parent, &it.path));
            place.is_none_or(|place| paths.any(|path| path == place))
        };
        let ids = self.dependents.get(&package.id).into_iter().flatten();
        ids.filter_map(|id| self.packages.get(id).copied()).filter(is_there).collect()
    }

    /// Returns true for an application, and for the root of a file that lists the project itself.
    fn is_project(&self, package: &Package) -> bool {
        let lists_project = |path: &str| path.ends_with("/pom.xml") || path.ends_with("/uv.lock");
        is_application(package)
            || !self.dependents.contains_key(&package.id)
                && package.locations.iter().any(|it| lists_project(&it.path))
    }

    /// Returns the origin of a unit's first package. With a `place`, only its dependents count.
    pub(crate) fn origin(&self, members: &[&Package], place: Option<&str>) -> Origin {
        let package = members[0];
        let paths = || package.locations.iter().map(|location| location.path.as_str());
        let owner = package.owned_by.as_ref().and_then(|id| self.packages.get(id));
        let bundles: Vec<&str> = paths().filter_map(|path| bundle(package, path)).collect();
        let is_conda_build = |owner: &&&Package| {
            owner.kind == PackageKind::Conda
                && owner.version == package.version
                && bundles.is_empty()
        };
        let conda_build = owner.filter(is_conda_build);
        let owner = owner.filter(|_| conda_build.is_none());

        let built_into = paths().find_map(|path| match package.kind == PackageKind::Go {
            true => self.go_programs.get(path).copied().filter(|main| *main != package.name),
            false => outer_archive(package, path),
        });
        let usage =
            self.usage_in_projects(members, place).unwrap_or_else(|| self.usage(members, place));
        let mut direct = self.npm_direct.get(package.name.as_str()).into_iter().flatten();
        Origin {
            has_direct_sibling: direct
                .any(|version| *version != package.version && is_in_series(package, version)),
            has_other_series: (self.npm_versions.get(package.name.as_str()).into_iter().flatten())
                .any(|version| !is_in_series(package, version)),
            has_workspaces: paths().any(|path| {
                let project = format!("{}/", places::containing(package, path));
                package.kind == PackageKind::Npm
                    && self.npm_members.iter().any(|it| it.starts_with(&project))
            }),
            conda_build: conda_build.map(|it| it.name.clone()),
            built_into: built_into.map(str::to_owned),
            bundled_in: owner
                .map(|it| it.name.as_str())
                .or(bundles.first().copied())
                .map(str::to_owned),
            is_only_bundled: owner.is_some()
                || !bundles.is_empty() && bundles.len() == paths().count(),
            ..usage
        }
    }

    /// Returns who needs the package, or `None` if no project in the place records that.
    fn usage_in_projects(&self, members: &[&Package], place: Option<&str>) -> Option<Origin> {
        let package = members[0];
        let is_there = |dependency: &Dependency<'_, '_>| {
            let project = dependency.project();
            project.has_roots()
                && place.is_none_or(|place| places::containing(package, &project.path) == place)
        };
        let dependencies: Vec<_> = self.projects.find(&package.id).filter(is_there).collect();
        let is_shipped = dependencies.iter().any(|it| !it.is_development());

        let mut origin = Origin { is_certain: true, ..Origin::default() };
        let mut via = BTreeSet::new();
        for &dependency in &dependencies {
            for (manifest, direct) in dependency.declarations() {
                let is_member = manifest
                    .path
                    .rsplit_once('/')
                    .is_some_and(|it| it.0 != dependency.project().directory);
                origin.projects.insert(manifest.name.clone(), is_member);
                origin.declared_ranges.push(direct.edge.range().to_owned());
            }
            for (dependent, range) in dependency.dependents() {
                origin.dependents.extend(dependent.package().map(|it| it.name.clone()));
                origin.dependent_ranges.push(range.to_owned());
            }

            let overrides = dependency.overrides().map(|(_, entry)| entry);
            origin
                .overrides
                .extend(overrides.filter(|entry| allows(&entry.range, package)).cloned());
            if !is_shipped || !dependency.is_development() {
                via.extend(
                    dependency
                        .via()
                        .into_iter()
                        .filter_map(Dependency::package)
                        .map(|it| (&it.name, &it.id)),
                );
            }
        }

        // A family that has a direct dependency is upgraded there.
        if via.iter().all(|(_, id)| members.iter().all(|member| member.id != **id)) {
            origin.via = via.into_iter().take(VIA_MAX).map(|(name, _)| name.clone()).collect();
            origin.via.dedup();
        }
        (!origin.projects.is_empty() || !origin.dependents.is_empty()).then_some(origin)
    }

    /// Infers who needs the package from the relationships.
    fn usage(&self, members: &[&Package], place: Option<&str>) -> Origin {
        let (via, is_certain) = self.via(members, place);
        let (projects, libraries): (Vec<_>, Vec<_>) =
            self.parents(members[0], place).into_iter().partition(|it| self.is_project(it));
        let project =
            |it: &&Package| (it.name.clone(), Provenance::of(&it.purl) == Provenance::Local);

        Origin {
            via,
            is_certain,
            projects: projects.iter().map(project).collect(),
            dependents: libraries.iter().map(|it| it.name.clone()).collect(),
            ..Origin::default()
        }
    }

    /// Follows the dependents up to the application, or to packages that have no dependents.
    fn via(&self, members: &[&Package], place: Option<&str>) -> (Vec<String>, bool) {
        let mut seen = HashSet::from([&members[0].id]);
        let mut queue = vec![members[0]];
        let mut names = BTreeSet::new();
        let mut is_certain = false;
        while let Some(package) = queue.pop() {
            let parents = self.parents(package, place);
            let is_direct = parents.iter().any(|parent| self.is_project(parent));
            is_certain |= is_direct;
            if is_direct || parents.is_empty() {
                if members.iter().any(|member| member.id == package.id) {
                    return (Vec::new(), is_direct);
                }
                names.insert(package.name.as_str());
            } else {
                queue.extend(parents.into_iter().filter(|parent| seen.insert(&parent.id)));
            }
        }
        (names.into_iter().take(VIA_MAX).map(str::to_owned).collect(), is_certain)
    }
}

/// Returns true if the package is a project itself, and not one of its dependencies.
pub(crate) fn is_application(package: &Package) -> bool {
    let is_project =
        |path: &str| path.ends_with("/package.json") && !path.contains("/node_modules/");
    matches!(package.details, PackageDetails::Go { main: true, .. })
        || package.kind == PackageKind::Npm
            && package.locations.iter().any(|it| is_project(&it.path))
        || Provenance::of(&package.purl) == Provenance::Local
}

fn is_java_archive(path: &str) -> bool {
    [".jar", ".war", ".ear", ".hpi", ".jpi"].iter().any(|extension| path.ends_with(extension))
}

fn file_name(path: &str) -> &str {
    path.rsplit(['/', '!']).next().unwrap_or(path)
}

/// Returns true if a Java archive is named after the package, and not after a project that has
/// copied its classes.
pub(crate) fn is_own_archive(package: &Package, archive: &str) -> bool {
    let artifact = package.name.rsplit(':').next().unwrap_or_default();
    let file = file_name(archive).to_ascii_lowercase();

    // Tomcat's distribution has `catalina.jar` and `catalina-tribes.jar`.
    let tomcat_module = package.name.strip_prefix("org.apache.tomcat:tomcat-");
    file.contains(&artifact.to_ascii_lowercase())
        || tomcat_module.is_some_and(|module| file.ends_with(&format!("{module}.jar")))
}

/// Returns the outermost Java archive at `path`, unless it is the package's own archive.
pub(crate) fn outer_archive<'p>(package: &Package, path: &'p str) -> Option<&'p str> {
    let mut archives = path.split('!').filter(|part| is_java_archive(part));
    let outer = archives.next().filter(|_| package.kind == PackageKind::Java)?;
    (archives.next().is_some() || !is_own_archive(package, outer)).then_some(outer)
}

/// Returns the library that contains its own copy of the package at `path`.
fn bundle<'p>(package: &Package, path: &'p str) -> Option<&'p str> {
    if package.kind == PackageKind::Java {
        // A top-level archive may be the user's own shaded JAR, unless it is among other libraries.
        let inner = path.rsplit('!').find(|part| is_java_archive(part))?;
        let is_library =
            !path.starts_with(inner) || inner.contains("/lib/") || inner.contains("/libs/");
        return (is_library && !is_own_archive(package, inner)).then(|| file_name(inner));
    }
    if package.kind == PackageKind::Npm {
        let (_, global) = path.split_once("/lib/node_modules/")?;
        return global.split_once("/node_modules/").map(|(outer, _)| outer);
    }

    // A package may ship a compiled program: `node_modules/@esbuild/linux-x64/bin/esbuild`.
    let is_compiled =
        matches!(package.kind, PackageKind::Go | PackageKind::Rust | PackageKind::Binary);
    if let Some((_, installed)) = path.rsplit_once("/node_modules/").filter(|_| is_compiled) {
        let (end, _) = installed.match_indices('/').nth(usize::from(installed.starts_with('@')))?;
        return Some(&installed[..end]);
    }

    let (_, installed) = path.split_once("-packages/")?;
    let vendored = PYTHON_VENDOR_DIRECTORIES.iter().find_map(|directory| installed.find(directory));
    let end = vendored.or_else(|| installed.find('/').filter(|_| is_compiled))?;
    let directory = installed[..end].split('/').next()?;
    Some(PYTHON_PROJECTS.iter().find(|it| it.0 == directory).map_or(directory, |it| it.1))
}
