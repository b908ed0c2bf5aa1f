//! The table of *evidence*: files that indicate that software is present.
//!
//! A cataloger can only report a problem with a file that it reads. This table also lists files
//! that no cataloger reads, or that are incomplete on their own. The squash checks every file that
//! matches the table: the file must be read or be covered by another file, and otherwise it is
//! reported.

use crate::places::file_name;
use kedge_artifact::package::PackageKind;
use std::sync::LazyLock;

/// One kind of evidence.
#[derive(Debug)]
pub struct Evidence {
    /// Path endings, in whole components. The file name may contain one `*`. A leading `/` anchors a
    /// pattern at the root.
    pub patterns: &'static [&'static str],
    pub role: Role,
    /// The fix suggested to the user if a match is neither read nor covered.
    pub remedy: &'static str,
}

/// The kind of file that a pattern matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Names the direct dependencies of a project.
    Manifest(PackageKind, LockPlace),
    /// Lists all dependencies of a project.
    LockFile(PackageKind),
    /// The loader of Yarn Plug'n'Play. It lists the packages, which stay in Yarn's cache.
    PackageLoader,
    /// Lists the packages of an operating system.
    PackageDatabase,
    /// Contains software that runs without being unpacked, so it is reported in images too.
    ApplicationArchive,
    /// A package that was downloaded or built, and is not installed.
    PackageArchive,
    /// An archive of unknown content, usually data or sources.
    Archive,
    /// Lists the .NET assemblies in and below its directory.
    AssemblyList,
    /// A .NET assembly, or another Windows program.
    Assembly,
    /// A shared library that a wheel bundles.
    BundledLibrary,
    /// A shared library that normally belongs to an OS package.
    SystemLibrary,
    /// Part of a Windows installation.
    Windows,
}

/// The possible locations of a manifest's lock file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockPlace {
    /// In the project's directory. A lock file in a parent directory is accepted if it lists every
    /// dependency.
    Beside,
    /// Also in any parent directory, because workspaces share one lock file.
    Above,
    /// Also in any subdirectory, because the manifest serves all subprojects.
    Below,
}

const fn manifest(
    kind: PackageKind,
    place: LockPlace,
    patterns: &'static [&'static str],
    remedy: &'static str,
) -> Evidence {
    Evidence { patterns, role: Role::Manifest(kind, place), remedy }
}

/// Lock files that a cataloger reads.
const fn lock(kind: PackageKind, patterns: &'static [&'static str]) -> Evidence {
    Evidence { patterns, role: Role::LockFile(kind), remedy: "" }
}

const fn unsupported_lock(
    kind: PackageKind,
    patterns: &'static [&'static str],
    remedy: &'static str,
) -> Evidence {
    Evidence { patterns, role: Role::LockFile(kind), remedy }
}

const fn other(role: Role, patterns: &'static [&'static str], remedy: &'static str) -> Evidence {
    Evidence { patterns, role, remedy }
}

const SCAN_AN_SBOM: &str = "scan an SBOM made by the project's build tool";
/// The plugin's version in Maven 3.8 fails if one module depends on another that is not installed.
const RESOLVE_MAVEN: &str = "add --fetch-poms or --run-build-tools, or run \
    `mvn org.apache.maven.plugins:maven-dependency-plugin:3.8.1:tree` and scan again";

const LOCK_GRADLE: &str = "add --run-build-tools, run `gradle --write-verification-metadata sha256 help`, or lock the dependencies of each project";

/// All kinds of evidence. The first row that matches a path wins.
#[rustfmt::skip]
pub static EVIDENCE: &[Evidence] = {
    use LockPlace::{Above, Below, Beside};
    use PackageKind as K;
    &[
        manifest(K::Npm, Beside, &["package.json"], "run `npm install --package-lock-only`"),
        manifest(K::Npm, Above, &["deno.json", "deno.jsonc"], "run `deno install`"),
        manifest(K::Other, Beside, &["bower.json"], "install these packages with npm instead"),
        lock(K::Npm, &[
            "package-lock.json", "npm-shrinkwrap.json", "yarn.lock", "pnpm-lock.yaml", "bun.lock",
            "deno.lock",
        ]),
        unsupported_lock(K::Npm, &["bun.lockb"],
            "run `bun install --save-text-lockfile --frozen-lockfile --lockfile-only`"),
        other(Role::PackageLoader, crate::node::pnp::FILES,
            "add `--catalogers +declared` to read the project's yarn.lock"),

        manifest(K::Python, Beside, &["pyproject.toml"], "run `uv lock`, `poetry lock` or `pdm lock`"),
        manifest(K::Python, Beside, &["Pipfile"], "run `pipenv lock`"),
        manifest(K::Python, Beside, &["setup.py", "setup.cfg"], "run `pip-compile`"),
        manifest(K::Python, Beside, &["requirements*.in", "*requirements.in", "requirements/*.in"],
            "run `pip-compile`"),
        lock(K::Python, &[
            "poetry.lock", "uv.lock", "pdm.lock", "pylock*.toml", "Pipfile.lock", "pixi.lock",
        ]),

        manifest(K::Java, Beside, &["pom.xml"], RESOLVE_MAVEN),
        manifest(K::Java, Beside, &["build.gradle", "build.gradle.kts"], LOCK_GRADLE),
        manifest(K::Java, Below, &["gradle/*.versions.toml", "*.gradle", "*.gradle.kts", "gradle.properties"],
            LOCK_GRADLE),
        manifest(K::Java, Beside, &["build.sbt"],
            "add sbt-dependency-lock and run `sbt dependencyLockWrite`"),
        manifest(K::Java, Beside, &["ivy.xml", "deps.edn", "project.clj"],
            "build the project and scan the result"),
        lock(K::Java, &[
            "gradle.lockfile", "gradle/dependency-locks/*.lockfile",
            "gradle/verification-metadata.xml", "build.sbt.lock",
        ]),
        unsupported_lock(K::Java, &["maven_install.json"], "build the project and scan the result"),

        manifest(K::Gem, Beside, &["Gemfile", "gems.rb"], "run `bundle lock`"),
        manifest(K::Gem, Above, &["*.gemspec"], "add a Gemfile and run `bundle lock`"),
        lock(K::Gem, &["Gemfile.lock", "gems.locked"]),

        manifest(K::Rust, Beside, &["Cargo.toml"], "run `cargo generate-lockfile`"),
        lock(K::Rust, &["Cargo.lock"]),

        manifest(K::Composer, Beside, &["composer.json"], "run `composer update --no-install`"),
        lock(K::Composer, &["composer.lock"]),

        manifest(K::Nuget, Beside, &["*.csproj", "*.fsproj", "*.vbproj"],
            "add --run-build-tools, or run `dotnet restore --use-lock-file`"),
        lock(K::Nuget, &["packages*.lock.json", "obj/project.assets.json", "packages.config"]),
        manifest(K::Nuget, Beside, &["paket.dependencies"], "run `dotnet restore` and scan again"),
        unsupported_lock(K::Nuget, &["paket.lock"], "run `dotnet restore` and scan again"),

        lock(K::Go, &["go.mod"]),
        unsupported_lock(K::Go, &["Gopkg.lock", "glide.lock", "Godeps/Godeps.json", "vendor/modules.txt"],
            "run `go mod init`, or scan the built program"),

        manifest(K::Hex, Beside, &["mix.exs"], "run `mix deps.get`"),
        manifest(K::Hex, Above, &["rebar.config"], "run `rebar3 get-deps`"),
        lock(K::Hex, &["mix.lock", "rebar.lock"]),

        manifest(K::Dart, Above, &["pubspec.yaml"], "run `dart pub get`"),
        lock(K::Dart, &["pubspec.lock"]),

        manifest(K::Swift, Above, &["Package.swift"], "run `swift package resolve`"),
        lock(K::Swift, &["Package.resolved"]),
        unsupported_lock(K::Swift, &["Cartfile.resolved"], SCAN_AN_SBOM),
        manifest(K::Cocoapods, Beside, &["Podfile"], "run `pod install`"),
        lock(K::Cocoapods, &["Podfile.lock"]),

        manifest(K::Hackage, Above, &["*.cabal"], "run `cabal freeze`"),
        lock(K::Hackage, &["cabal.project.freeze", "stack.yaml.lock"]),

        manifest(K::Conan, Beside, &["conanfile.py"], "run `conan lock create .`"),
        lock(K::Conan, &["conan.lock"]),

        manifest(K::Cpan, Beside, &["cpanfile"], "run `carton install`"),
        lock(K::Cpan, &["cpanfile.snapshot"]),

        unsupported_lock(K::Cran, &["renv.lock"], "run `renv::restore()` and scan the library"),

        other(Role::PackageDatabase, &[
            "var/lib/dpkg/status", "lib/apk/db/installed", "rpm/rpmdb.sqlite", "rpm/Packages",
            "rpm/Packages.db", "chisel/manifest.wall", "var/db/xbps/pkgdb*.plist",
            "var/db/pkg/local.sqlite", "var/guix/db/db.sqlite",
        ], ""),
        other(Role::Windows, &[
            "Windows/System32/kernel32.dll", "Windows/System32/ntdll.dll", "/Hives/Software_*",
        ], "scan the image, or check Windows updates with another tool"),

        other(Role::ApplicationArchive, &["*.asar"], "unpack it with `asar extract` and scan the result"),
        other(Role::ApplicationArchive, &["*.pex", "*.pyz"], "unzip it and scan the result"),
        other(Role::PackageArchive, &[
            "*.whl", "*.gem", "*.nupkg", "*.crate", "*.conda", "*.aar", "*.phar", "*.vsix",
        ], "install or unpack it and scan the result"),
        other(Role::Archive, &[
            "*.zip", "*.tar", "*.tar.gz", "*.tgz", "*.tar.xz", "*.tar.bz2", "*.tar.zst", "*.7z",
        ], "unpack it if it contains software"),

        other(Role::AssemblyList, &["*.deps.json"], ""),
        other(Role::Assembly, &["*.dll", "*.exe"], "publish the program with its deps.json"),
        other(Role::BundledLibrary, &["*.libs/lib*", ".dylibs/lib*"], ""),
        other(Role::SystemLibrary, &["libc.so.6", "ld-musl*.so.1", "libssl.so*"], ""),
    ]
};

/// A path that matches a row of [`EVIDENCE`].
#[derive(Debug, Clone, Copy)]
pub struct Match<'a> {
    pub evidence: &'static Evidence,
    /// The directory of the project: the path without the components of the pattern.
    pub root: &'a str,
}

/// A pattern, split at its last slash and at the `*` in the file name.
struct Pattern {
    evidence: &'static Evidence,
    directories: &'static str,
    is_anchored: bool,
    prefix: &'static str,
    /// `None` without a `*`.
    suffix: Option<&'static str>,
}

/// Candidate patterns indexed by the last byte of a path, because every file of every image is
/// looked up.
static BY_LAST_BYTE: LazyLock<Vec<Vec<Pattern>>> = LazyLock::new(|| {
    let patterns = |byte: u8| {
        let all = EVIDENCE.iter().flat_map(|row| row.patterns.iter().map(move |text| (row, *text)));
        all.filter(|(_, text)| text.ends_with(['*', char::from(byte)]))
            .map(|(row, text)| Pattern::new(row, text))
            .collect()
    };
    (0..=127).map(patterns).collect()
});

impl Pattern {
    fn new(evidence: &'static Evidence, text: &'static str) -> Self {
        let (directories, name) =
            text.trim_start_matches('/').rsplit_once('/').unwrap_or(("", text));
        let (prefix, suffix) = name.split_once('*').map_or((name, None), |(a, b)| (a, Some(b)));
        Self { evidence, directories, is_anchored: text.starts_with('/'), prefix, suffix }
    }

    fn root<'a>(&self, directory: &'a str, name: &str) -> Option<&'a str> {
        let is_name = match self.suffix {
            Some(suffix) => name.strip_suffix(suffix).is_some_and(|it| it.starts_with(self.prefix)),
            None => name == self.prefix,
        };
        if !is_name {
            return None;
        }
        if self.directories.is_empty() {
            return Some(directory);
        }
        if let Some(ending) = self.directories.strip_prefix('*') {
            return directory.ends_with(ending).then_some(directory);
        }
        match directory.strip_suffix(self.directories)? {
            "" => Some(""),
            above => above.strip_suffix('/').filter(|_| !self.is_anchored),
        }
    }
}

/// Looks up a path without leading slash.
#[must_use]
pub fn find(path: &str) -> Option<Match<'_>> {
    let patterns = BY_LAST_BYTE.get(usize::from(*path.as_bytes().last()?))?;
    let name = file_name(path);
    let directory = path[..path.len() - name.len()].trim_end_matches('/');
    patterns.iter().find_map(|pattern| {
        Some(Match { evidence: pattern.evidence, root: pattern.root(directory, name)? })
    })
}

/// Directories into which package managers install or download packages.
const INSTALL_DIRECTORIES: [&str; 22] = [
    ".build",
    ".bundle",
    ".cache",
    ".cargo",
    ".dart_tool",
    ".gradle",
    ".m2",
    ".nuget",
    ".pub-cache",
    ".symlinks",
    ".terraform",
    ".yarn",
    "Carthage",
    "META-INF",
    "Pods",
    "_build",
    "_bundled",
    "bower_components",
    "conda-meta",
    "dist-packages",
    "node_modules",
    "site-packages",
];

/// Returns true if the file belongs to an installed package. The package itself is checked. The
/// dependencies that such a file declares matter only to the package's authors.
#[must_use]
pub fn is_in_installed_package(path: &str) -> bool {
    let has = |part: &str| path.starts_with(&part[1..]) || path.contains(part);
    directories(path).any(|directory| INSTALL_DIRECTORIES.contains(&directory))
        // A file directly in `vendor` is not in a package.
        || directories(path).skip(1).any(|directory| directory == "vendor")
        || has("/specifications/") && path.ends_with(".gemspec")
        || has("/pkg/mod/")
        || has("/registry/src/")
        || has("/gems/") && (has("/ruby/") || has("/bundle/") || has("/lib/gems/"))
        || has("/deps/") && matches!(file_name(path), "mix.exs" | "rebar.config" | "package.json")
}

/// Directories with tests and their inputs.
const TEST_DIRECTORIES: [&str; 12] = [
    "__fixtures__",
    "__tests__",
    "e2e",
    "fixture",
    "fixtures",
    "fuzz",
    "test",
    "test-data",
    "test-fixtures",
    "test_data",
    "testdata",
    "tests",
];

/// Directories with examples, templates and documentation, which others may build or deploy.
const EXAMPLE_DIRECTORIES: [&str; 7] =
    ["doc", "docs", "example", "examples", "playground", "samples", "templates"];

/// Returns true if the file is test data, an example, a template or documentation, and so not part of the product.
#[must_use]
pub fn is_for_development(path: &str) -> bool {
    development_directory(path).is_some()
}

/// Returns the outermost directory whose name makes [`is_for_development`] true.
#[must_use]
pub fn development_directory(path: &str) -> Option<&str> {
    // In a monorepo, `apps/docs` is a deployed application.
    let applications = ["apps/docs/", "apps/playground/"];
    let start = applications.iter().find_map(|it| Some(path.find(it)? + it.len())).unwrap_or(0);

    let found = outermost(&path[start..], |name| {
        let is_in = |names: &[&str]| names.iter().any(|it| name.eq_ignore_ascii_case(it));
        name.starts_with("template-") || is_in(&TEST_DIRECTORIES) || is_in(&EXAMPLE_DIRECTORIES)
    });
    found.map(|directory| &path[..start + directory.len()])
}

/// Returns the outermost directory of tests that contains the file.
#[must_use]
pub fn test_directory(path: &str) -> Option<&str> {
    outermost(path, |name| TEST_DIRECTORIES.iter().any(|it| name.eq_ignore_ascii_case(it)))
}

/// Returns the path of the first directory with a wanted name.
fn outermost(path: &str, is_wanted: impl Fn(&str) -> bool) -> Option<&str> {
    let mut ancestors = path.match_indices('/').map(|(end, _)| &path[..end]);
    ancestors.find(|directory| is_wanted(file_name(directory)))
}

fn directories(path: &str) -> impl Iterator<Item = &str> {
    path.rsplit('/').skip(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SelectedReader, Selection};

    fn example(pattern: &str) -> String {
        pattern
            .trim_start_matches('/')
            .replace("packages*", "packages")
            .replace("pylock*", "pylock")
            .replace('*', "x")
    }

    #[test]
    fn every_pattern_finds_its_own_row() {
        for row in EVIDENCE {
            for pattern in row.patterns {
                let path = example(pattern);
                let found = find(&path).unwrap_or_else(|| panic!("{pattern}"));
                assert_eq!(found.evidence.patterns, row.patterns, "{pattern}");
            }
        }
    }

    #[test]
    fn manifests_and_lock_files_have_a_reader_unless_a_remedy_says_otherwise() {
        for row in EVIDENCE {
            let is_manifest = matches!(row.role, Role::Manifest(..));
            if !is_manifest && !matches!(row.role, Role::LockFile(_)) {
                continue;
            }
            let expected = is_manifest || row.remedy.is_empty();
            for pattern in row.patterns {
                let selected = Selection::directory().select(&example(pattern), 0o644, 100);
                let has_reader = matches!(selected, Some(SelectedReader::Whole { .. }));
                assert_eq!(has_reader, expected, "{pattern}");
            }
        }
    }

    #[test]
    fn the_root_is_above_the_pattern() {
        let root = |path| find(path).map(|found| found.root);
        assert_eq!(root("a/b/package.json"), Some("a/b"));
        assert_eq!(root("a/obj/project.assets.json"), Some("a"));
        assert_eq!(root("gradle/libs.versions.toml"), Some(""));
        for path in
            ["a/my-package.json", "a/myobj/project.assets.json", "a/Hives/Software_Delta", "é"]
        {
            assert_eq!(root(path), None, "{path}");
        }
    }
}
