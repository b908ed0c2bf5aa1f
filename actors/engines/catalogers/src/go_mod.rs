//! `go.mod`: the main module's requirements after applying `replace` and `exclude`. Since Go 1.17
//! the file lists every module in the build. A `go.work` adds the modules that replace its members'
//! requirements. A member's own versions stay, because it can also be built alone.
//!
//! Format: go.dev/ref/mod, "go.mod files".

use super::listing::{self, ListedPackage, Listing, json, limits::TEXT_BYTES_MAX};
use super::places::{file_name, joined};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::credentials::without_logins;
use kedge_artifact::go::GoCode;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use std::collections::{BTreeSet, HashMap, HashSet};

/// The first minor version of Go whose `go.mod` lists every module in the build.
const COMPLETE_SINCE: u32 = 17;

pub(super) const CATALOGER: Cataloger = Cataloger {
    name: "go-mod",
    about: "required Go modules: go.mod, go.work",
    reads: Reads::Declared,
    version: 4,
    endings: &["go.mod", "go.work"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    // The go.mod files in the module cache list only each module's minimum requirements.
    if ["go.mod", "go.work"].contains(&file_name(path)) && !path.contains("pkg/mod/") {
        Want::Whole { bytes_max: TEXT_BYTES_MAX }
    } else {
        Want::No
    }
}

#[derive(Default)]
struct Directives<'a> {
    require: Vec<(&'a str, &'a str)>,
    /// The paths of the requirements that the main module does not import.
    indirect: HashSet<&'a str>,
    exclude: HashSet<(&'a str, &'a str)>,
    /// Keyed by path and version; an empty version matches all. A directory replacement has no
    /// version.
    replace: HashMap<(&'a str, &'a str), (&'a str, &'a str)>,
    /// The directories of a workspace's members.
    members: Vec<&'a str>,
    module: bool,
    /// The minor version in the `go` directive.
    go_minor: Option<u32>,
    /// The first unrecognized line.
    odd: Option<&'a str>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    catalog_all(&[file]).pop().unwrap_or_default()
}

/// Reads the modules and the workspaces of a tree.
pub(super) fn catalog_all(files: &[CatalogerInput<'_>]) -> Vec<CatalogResult> {
    let contents: Vec<_> = files.iter().map(|file| json::text(file.bytes)).collect();
    let parsed =
        files.iter().zip(&contents).map(|(file, content)| (file.path, directives(content)));
    let all: HashMap<&str, Directives<'_>> = parsed.collect();

    let catalog = |file: &CatalogerInput<'_>| {
        if file_name(file.path) == "go.work" {
            workspace(file.path, &all)
        } else {
            module(file.path, &all[file.path])
        }
    };
    files.iter().map(catalog).collect()
}

fn module(path: &str, directives: &Directives<'_>) -> CatalogResult {
    if !directives.module {
        return listing::malformed(path, "go_mod_malformed", "missing 'module' directive");
    }
    let mut lock = listing(path, directives);

    // Go assumes 1.16 for a file without a version.
    if directives.go_minor.is_none_or(|minor| minor < COMPLETE_SINCE)
        && !directives.require.is_empty()
    {
        let what = "the file is for a Go version before 1.17, so it may omit indirect dependencies; run \
                    `go mod tidy -go=1.17`, or scan the built program";
        lock.degraded("go_mod_incomplete", what);
    }

    for (path, version) in &directives.require {
        if directives.exclude.contains(&(*path, *version)) {
            // The required version is excluded. Go selects the next higher version, which this file
            // does not record.
            lock.without_version(PackageKind::Go, path);
            continue;
        }
        let is_direct = !directives.indirect.contains(path);
        let (path, version) = directives.replacement(path, version).unwrap_or((path, version));
        if version.is_empty() {
            // A local directory is the project's own code.
            if !path.starts_with(['.', '/']) {
                lock.without_version(PackageKind::Go, &without_logins(path));
            }
            continue;
        }
        match listed(path, version) {
            Some(package) => {
                if let Some(index) = lock.add(package).filter(|_| is_direct) {
                    lock.root("", index, "", false);
                }
            }
            None => lock.degraded(
                "go_mod_line_malformed",
                format_args!("invalid path or version for module {:?}", without_logins(path)),
            ),
        }
    }
    lock.finish()
}

/// Lists the modules that a workspace builds instead of those that its members require.
fn workspace(path: &str, all: &HashMap<&str, Directives<'_>>) -> CatalogResult {
    let own = &all[path];
    let member = |directory| all.get(joined(path, &format!("{directory}/go.mod"))?.as_str());
    let members: Vec<_> = own.members.iter().filter_map(member).collect();

    // A member's replacements apply to all members, unless the workspace overrides them.
    let replacing: Vec<_> = [own]
        .into_iter()
        .chain(members.iter().copied())
        .filter(|it| !it.replace.is_empty())
        .collect();
    let required: BTreeSet<_> = members.iter().flat_map(|member| &member.require).collect();
    let modules: BTreeSet<_> = required
        .into_iter()
        .filter_map(|(path, version)| replacing.iter().find_map(|it| it.replacement(path, version)))
        .collect();

    let mut lock = listing(path, own);
    for package in modules.into_iter().filter_map(|(path, version)| listed(path, version)) {
        lock.put(package);
    }
    lock.finish()
}

/// Starts the list of a file, with a gap for a line that was not understood.
fn listing(path: &str, directives: &Directives<'_>) -> Listing {
    let mut lock = Listing::of(path);
    if let Some(line) = directives.odd {
        let line = without_logins(line);
        lock.degraded("go_mod_line_malformed", format_args!("cannot parse line {line:?}"));
    }
    lock
}

fn directives(content: &str) -> Directives<'_> {
    let mut found = Directives::default();
    let mut block: Option<&str> = None;
    for line in content.lines() {
        let (line, comment) = line.split_once("//").unwrap_or((line, ""));
        let line = line.trim();
        if let Some(verb) = line.strip_suffix('(').filter(|_| block.is_none()) {
            block = Some(verb.trim_end());
            continue;
        }

        let mut words = line.split_ascii_whitespace().map(unquoted);
        let verb = match block {
            _ if line.is_empty() => continue,
            Some(_) if line == ")" => {
                block = None;
                continue;
            }
            Some(verb) => verb,
            None => words.next().unwrap_or_default(),
        };
        let rest: Vec<&str> = words.take(6).collect();
        if verb == "require" && comment.split(';').next().map(str::trim) == Some("indirect") {
            found.indirect.extend(rest.first());
        }
        if !found.take(verb, &rest) {
            found.odd.get_or_insert(line);
        }
    }
    found
}

/// Strips double quotes or backticks from a path.
fn unquoted(word: &str) -> &str {
    word.trim_matches(|c| c == '"' || c == '`')
}

impl<'a> Directives<'a> {
    fn replacement(&self, path: &'a str, version: &'a str) -> Option<(&'a str, &'a str)> {
        self.replace.get(&(path, version)).or_else(|| self.replace.get(&(path, ""))).copied()
    }

    /// Applies one directive. Returns false if it is malformed.
    fn take(&mut self, verb: &str, rest: &[&'a str]) -> bool {
        match (verb, rest) {
            ("module", [_]) => self.module = true,
            ("go", [version]) => {
                self.go_minor = version.split('.').nth(1).and_then(|it| it.parse().ok())
            }
            ("use", [directory]) => self.members.push(directory),
            ("require", [path, version]) => self.require.push((path, version)),
            ("exclude", [path, version]) => {
                self.exclude.insert((path, version));
            }
            ("replace", [path, "=>", new]) => {
                self.replace.insert((path, ""), (new, ""));
            }
            ("replace", [path, "=>", new, at]) => {
                self.replace.insert((path, ""), (new, at));
            }
            ("replace", [path, version, "=>", new]) => {
                self.replace.insert((path, version), (new, ""));
            }
            ("replace", [path, version, "=>", new, at]) => {
                self.replace.insert((path, version), (new, at));
            }
            ("require" | "exclude" | "replace" | "module" | "use", _) => return false,
            // `toolchain`, `retract`, `tool`, `godebug`, `ignore` and future directives add
            // no module to the build.
            _ => return verb.bytes().all(|byte| byte.is_ascii_lowercase()),
        }
        true
    }
}

/// Builds the package for a module. Returns `None` if the path or version is invalid.
fn listed(path: &str, version: &str) -> Option<Package> {
    let folder = path.starts_with(['.', '/']) || path.ends_with('/');
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    if folder || !path.bytes().all(plain) || !version.starts_with('v') {
        return None;
    }
    let (namespace, bare) = path.rsplit_once('/').unwrap_or(("", path));
    let kind = PackageKind::Go;
    let listed = ListedPackage { kind, namespace, bare, name: path, version, qualifiers: &[] };
    let details = PackageDetails::Go {
        main: false,
        toolchain: String::new(),
        sum: String::new(),
        code: GoCode::default(),
    };
    listed.package().map(|package| Package { details, ..package })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "app/go.mod";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn requirements_replaced_and_excluded() {
        let bytes = include_bytes!("../testdata/go-mod/go.mod");
        let found = read(bytes);
        assert_eq!(
            purls(&found),
            [
                "pkg:golang/github.com/antlr4-go/antlr/v4@v4.13.1",
                "pkg:golang/github.com/acme/fork@v1.2.4",
                "pkg:golang/golang.org/x/net@v0.17.0",
                "pkg:golang/gopkg.in/yaml.v3@v3.0.1",
                "pkg:golang/github.com/docker/docker@v24.0.7%2Bincompatible",
            ]
        );
        assert_eq!(found.packages[0].name, "github.com/antlr4-go/antlr/v4");
        assert_eq!(codes(&found), ["version_not_exact"]);
        assert!(found.problems[0].message.contains("no exact version: 1 ("));
        survives(bytes, read);
    }

    fn read_workspace(work: &str, sibling: &str) -> CatalogResult {
        let app = "module app\ngo 1.25\nrequire(\na.org/b v2.0.0\na.org/c v2.0.0\n)";
        let work = format!("go 1.25\nuse (\n./app\n./lib\n)\n{work}");
        let sibling = format!("module lib\n{sibling}");

        let files = [("go.work", work.as_str()), ("app/go.mod", app), ("lib/go.mod", &sibling)];
        let files = files.map(|(path, text)| CatalogerInput { path, bytes: text.as_bytes() });
        catalog_all(&files).remove(0)
    }

    #[test]
    fn a_workspace_adds_the_replacements_of_required_modules() {
        let work = "replace a.org/b => a.org/b v1.0.0\nreplace a.org/unused => a.org/unused v1.0.0";
        let sibling = "replace a.org/b => a.org/b v0.1.0\nreplace a.org/c => a.org/fork v1.0.0";

        let found = read_workspace(work, sibling);

        assert_eq!(purls(&found), ["pkg:golang/a.org/b@v1.0.0", "pkg:golang/a.org/fork@v1.0.0"]);
        assert_eq!(codes(&found), [""; 0]);
    }

    #[test]
    fn a_workspace_with_a_merge_conflict_has_a_gap() {
        assert_eq!(codes(&read_workspace("<<<<<<< HEAD", "")), ["go_mod_line_malformed"]);
    }

    #[test]
    fn requirements_from_before_go_1_17_are_incomplete() {
        assert_eq!(
            codes(&read(b"module x\ngo 1.16\nrequire a.org/b v1.0.0")),
            ["go_mod_incomplete"]
        );
        assert_eq!(codes(&read(b"module x\nrequire a.org/b v1.0.0")), ["go_mod_incomplete"]);
        assert_eq!(codes(&read(b"module x\ngo 1.17\nrequire a.org/b v1.0.0")), [""; 0]);
        assert_eq!(codes(&read(b"module x\ngo 1.16")), [""; 0]);
    }

    #[test]
    fn a_malformed_line_is_quoted_without_its_password() {
        let start =
            "module x\ngo 1.25\nrequire a.org/b v1.0.0\nreplace a.org/b => me:canary@c.org/b";
        for end in ["", " 1.0", " v1 2 3"] {
            let problems = read(format!("{start}{end}\n").as_bytes()).problems;

            assert!(!problems.is_empty(), "{end}");
            assert!(!format!("{problems:?}").contains("canary"), "{end}");
        }
    }

    #[test]
    fn bad_files() {
        for text in ["", "require a v1", "\0", "module"] {
            assert_eq!(codes(&read(text.as_bytes())), ["go_mod_malformed"], "{text}");
        }
        let text = "module x\ngo 1.25\nrequire (\n a\n b v1 2\n)\nrequire ../c v1\nrequire d 1.0\n";
        let found = read(text.as_bytes());
        assert_eq!(codes(&found), ["go_mod_line_malformed"; 3]);
        assert_eq!(found.packages, []);
        assert_eq!(wants("root/go/pkg/mod/x@v1.0.0/go.mod", 0, 1), Want::No);
    }
}
