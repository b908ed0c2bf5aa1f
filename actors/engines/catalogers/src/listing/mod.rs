//! Shared code for catalogers of lock files, manifests and other package lists.
//!
//! A `Listing` collects one file's packages and dependency edges, removes duplicates, and enforces
//! the bounds in `limits`. `json`, `xml` and the `toml` function are the bounded parsers for these
//! files.

pub(super) mod json;
pub(super) mod limits;
pub(super) mod xml;

use self::limits::{
    MESSAGE_BYTES_MAX, NEEDS_MAX, PACKAGES_MAX, RANGE_BYTES_MAX, TOML_MARKS_MAX, UNVERSIONED_MAX,
};
use super::development::{DEPENDENCIES_CUT, EdgeRange, LockedRoot, Purpose};
use super::octets::{FileProblems, cut};
use super::{
    CatalogResult, DEVELOPMENT_NOT_READ, DEVELOPMENT_VERSION_NOT_EXACT, Need, ProvidedName,
    UnversionedPackage, VERSION_NOT_EXACT,
};
use super::{blank, text};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::hash::{self, Hash};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::purl::{PurlParts, build};
use std::collections::{HashMap, HashSet};
use std::fmt::Display;

/// Returns a number or string of a TOML file as text.
pub(super) fn scalar(value: Option<&toml::Value>) -> String {
    let number = value.and_then(toml::Value::as_integer).map(|number| number.to_string());
    number.or_else(|| Some(value?.as_str()?.to_owned())).unwrap_or_default()
}

/// The fields of a listed package.
#[derive(Debug, Clone, Copy)]
pub(super) struct ListedPackage<'a> {
    pub(super) kind: PackageKind,
    /// Namespace of the purl; empty if none.
    pub(super) namespace: &'a str,
    /// Name in the purl.
    pub(super) bare: &'a str,
    /// Name in advisories.
    pub(super) name: &'a str,
    pub(super) version: &'a str,
    /// Qualifiers of the purl. Empty values are omitted.
    pub(super) qualifiers: &'a [(&'a str, &'a str)],
}

impl ListedPackage<'_> {
    /// Builds the package. Returns `None` if the name or version is invalid.
    pub(super) fn package(&self) -> Option<Package> {
        self.installed().filter(|_| text::is_token(self.version))
    }

    /// Builds an installed package, even without a valid version. Returns `None` if the name is
    /// invalid.
    pub(super) fn installed(&self) -> Option<Package> {
        let mut package = blank::installed(self.kind, self.name, self.version)?;
        let usable = |text: &str| !text.is_empty() && text::is_token(text);
        let mut qualifiers = [("", ""); 4];
        for (slot, pair) in qualifiers.iter_mut().zip(self.qualifiers) {
            *slot = if usable(pair.1) { *pair } else { ("", "") };
        }
        package.purl = build(&PurlParts {
            kind: self.kind.purl_type(),
            namespace: self.namespace,
            name: self.bare,
            version: &package.version,
            qualifiers: &qualifiers,
            subpath: "",
        })?;
        Some(package)
    }
}

/// Collects the packages and dependencies of one file, within limits.
pub(super) struct Listing {
    problems: FileProblems,
    packages: Vec<Package>,
    by_purl: HashMap<String, u32>,
    needs: Vec<Need>,
    provides: Vec<ProvidedName>,
    purpose: Purpose,
    edges: HashSet<(u32, u32)>,
    /// Problem code and count for invalid entries.
    unusable: Option<(&'static str, usize)>,
    left_out: usize,
    /// True if any entry without a version is a runtime dependency.
    lacks_runtime_version: bool,
    /// The first entries without a version.
    unversioned: Vec<UnversionedPackage>,
    full: bool,
    edges_full: bool,
}

impl Listing {
    /// Like [`Self::of`], and reports the number of invalid entries under `code`.
    pub(super) fn new(path: &str, code: &'static str) -> Self {
        Self { unusable: Some((code, 0)), ..Self::of(path) }
    }

    /// Creates an empty listing for the file at `path` (without a leading slash).
    pub(super) fn of(path: &str) -> Self {
        Self {
            problems: FileProblems::of(path),
            packages: Vec::new(),
            by_purl: HashMap::new(),
            needs: Vec::new(),
            provides: Vec::new(),
            purpose: Purpose::default(),
            edges: HashSet::new(),
            unusable: None,
            left_out: 0,
            lacks_runtime_version: false,
            unversioned: Vec::new(),
            full: false,
            edges_full: false,
        }
    }

    /// Adds a package and returns its index. Packages with the same purl and architecture are
    /// merged. Returns `None` if the entry is invalid or the package limit is reached. Reaching the
    /// limit is reported as a problem.
    pub(super) fn add(&mut self, package: impl Into<Option<Package>>) -> Option<u32> {
        let Some(package) = package.into() else {
            self.add_unusable();
            return None;
        };
        // Some ecosystems keep the architecture outside the purl. A purl never contains a space.
        let key = match &package.architecture {
            Some(architecture) => format!("{} {architecture}", package.purl),
            None => package.purl.clone(),
        };
        if let Some(index) = self.by_purl.get(&key).copied() {
            self.packages[index as usize].development &= package.development;
            return Some(index);
        }
        if self.packages.len() >= PACKAGES_MAX {
            self.too_long("file lists more than 250000 packages; the rest are omitted");
            return None;
        }
        let index = u32::try_from(self.packages.len()).ok()?;
        self.by_purl.insert(key, index);
        self.packages.push(package);
        Some(index)
    }

    /// Adds the hashes of a package's archive.
    pub(super) fn hash(&mut self, index: u32, hashes: impl IntoIterator<Item = Hash>) {
        if let Some(package) = self.packages.get_mut(index as usize) {
            hash::add(&mut package.hashes, hashes);
        }
    }

    /// Adds the hashes in a value of Subresource Integrity, which may have several.
    pub(super) fn integrity(&mut self, index: u32, integrity: &str) {
        self.hash(index, integrity.split_whitespace().filter_map(Hash::parse));
    }

    /// Counts an invalid entry.
    pub(super) fn add_unusable(&mut self) {
        if let Some((_, count)) = &mut self.unusable {
            *count += 1;
        }
    }

    /// Like [`Self::add`], for a package without dependency information.
    pub(super) fn put(&mut self, package: Package) {
        let _index = self.add(package);
    }

    pub(super) fn package(&mut self, index: u32) -> Option<&mut Package> {
        self.packages.get_mut(index as usize)
    }

    pub(super) fn indexes_by_name(&self) -> HashMap<String, u32> {
        self.packages.iter().map(|package| package.name.clone()).zip(0..).collect()
    }

    pub(super) fn version_of(&self, index: u32) -> Option<&str> {
        self.packages.get(index as usize).map(|package| package.version.as_str())
    }

    /// Adds a dependency edge between two packages of this file, by index.
    pub(super) fn need(&mut self, from: u32, to: u32) {
        if from == to || !self.edges.insert((from, to)) {
            return;
        }
        let Some(target) = self.packages.get(to as usize) else { return };
        let (kind, name) = (target.kind, target.name.clone());
        let version = target.version.clone();
        self.push(Need { from, kind, any_of: vec![name], version });
    }

    /// Like [`Self::need`], with the declared range.
    pub(super) fn need_within(&mut self, from: u32, to: u32, range: &str) {
        let known_count = self.needs.len();
        self.need(from, to);

        let range = plain_range(range);
        if self.needs.len() > known_count && !range.is_empty() {
            self.purpose.ranges.push(EdgeRange { from, to, range });
        }
    }

    /// Records a direct dependency of the project in the directory `member`.
    pub(super) fn root(&mut self, member: &str, package: u32, range: &str, development: bool) {
        if self.purpose.roots.len() >= NEEDS_MAX {
            return self.lacks_edges();
        }

        let member = if member == "." { String::new() } else { text::cut(member) };
        let range = plain_range(range);
        self.purpose.roots.push(LockedRoot { member, package, range, development });
    }

    /// Adds a dependency on a package of the same kind, by name and optional pinned version.
    pub(super) fn need_named(&mut self, from: u32, name: &str, version: &str) {
        let Some(package) = self.packages.get(from as usize) else { return };
        let kind = package.kind;
        if text::is_token(name) {
            let version = if text::is_token(version) { version.to_owned() } else { String::new() };
            self.push(Need { from, kind, any_of: vec![name.to_owned()], version });
        }
    }

    /// Adds a dependency by name that applies only if an extra is requested.
    pub(super) fn may_need(&mut self, from: u32, name: &str) {
        let Some(kind) = self.packages.get(from as usize).map(|package| package.kind) else {
            return;
        };
        match self.purpose.may_need.len() < NEEDS_MAX {
            true => {
                let (any_of, version) = (vec![name.to_owned()], String::new());
                self.purpose.may_need.push(Need { from, kind, any_of, version });
            }
            false => self.lacks_edges(),
        }
    }

    fn push(&mut self, need: Need) {
        match self.needs.len() < NEEDS_MAX {
            true => self.needs.push(need),
            false => self.lacks_edges(),
        }
    }

    /// Reports that some dependency edges are omitted.
    pub(super) fn lacks_edges(&mut self) {
        if !self.edges_full {
            self.edges_full = true;
            let what = "all packages are listed, but the dependency graph is incomplete (limit: 500000 \
                 dependencies)";
            self.problems.info(DEPENDENCIES_CUT, what);
        }
    }

    /// Adds an alternative name for a package.
    pub(super) fn provide(&mut self, package: u32, name: &str) {
        let name = &*without_credentials(name);
        let known = |row: &ProvidedName| row.package == package && row.name == name;
        if !text::is_token(name) || self.provides.iter().rev().take(100).any(known) {
            return;
        }
        match self.provides.len() < NEEDS_MAX {
            true => self.provides.push(ProvidedName { package, name: name.to_owned() }),
            false => self.lacks_edges(),
        }
    }

    /// Reports, once, that packages are omitted.
    pub(super) fn too_long(&mut self, what: &str) {
        if !self.full {
            self.full = true;
            self.problems.degraded("list_too_long", what);
        }
    }

    /// Counts an entry without an exact version, which cannot be matched against advisories. Do not
    /// use this for the project's own code.
    pub(super) fn without_version(&mut self, kind: PackageKind, name: &str) {
        self.without_version_of(kind, name, false);
    }

    /// Like `without_version`. An entry that only development needs does not cause a gap.
    pub(super) fn without_version_of(&mut self, kind: PackageKind, name: &str, development: bool) {
        self.with_range(kind, name, "", development);
    }

    /// Like `without_version_of`, for an entry that allows only the versions in `range`.
    pub(super) fn with_range(
        &mut self,
        kind: PackageKind,
        name: &str,
        range: &str,
        development: bool,
    ) {
        self.lacks_runtime_version |= !development;
        if self.left_out < UNVERSIONED_MAX {
            let name = text::cut(&without_credentials(name));
            self.unversioned.push(UnversionedPackage { kind, name, range: text::cut(range) });
        }
        self.left_out += 1;
    }

    /// Reports an included file that is not in the scanned tree.
    pub(super) fn missing_include(&mut self, name: &str, development: bool) {
        let code = "include_not_read";
        let name = without_credentials(name);
        let message = format!(
            "included file {name:?} was not read; scan a directory that contains both files"
        );
        match development {
            true => self.problems.info(DEVELOPMENT_NOT_READ, cut(message, MESSAGE_BYTES_MAX)),
            false => self.degraded(code, message),
        }
    }

    /// Reports a version of the file's format whose major number is not one of `known`. The file may have
    /// packages in a place that the reader does not look at. An empty version is the oldest.
    pub(super) fn check_format(&mut self, code: &str, version: &str, known: &[&str]) {
        let version = version.trim_matches('"');
        let major = version.split('.').next().unwrap_or_default();

        if !version.is_empty() && !known.contains(&major) {
            let what = format_args!("unknown lock file version {version:?}; upgrade kedge");
            self.degraded(code, what);
        }
    }

    /// Reports that packages of the file may be missing.
    pub(super) fn degraded(&mut self, code: &str, message: impl Display) {
        let message = without_credentials(&message.to_string()).into_owned();
        self.problems.degraded(code, cut(message, MESSAGE_BYTES_MAX));
    }

    pub(super) fn finish(mut self) -> CatalogResult {
        if let Some((code, count @ 1..)) = self.unusable {
            self.degraded(code, format!("entries with an invalid name or version: {count}"));
        }
        if let Some(UnversionedPackage { name, .. }) = self.unversioned.first() {
            let message = format!(
                "entries skipped because they have no exact version: {} (first: {name:?})",
                self.left_out
            );
            match self.lacks_runtime_version {
                true => self.degraded(VERSION_NOT_EXACT, message),
                false => self
                    .problems
                    .info(DEVELOPMENT_VERSION_NOT_EXACT, cut(message, MESSAGE_BYTES_MAX)),
            }
        }
        // If the list of names is truncated, it cannot be used to show that all the packages are
        // installed.
        if self.left_out > UNVERSIONED_MAX {
            self.unversioned.clear();
        }
        CatalogResult {
            packages: self.packages,
            needs: self.needs,
            provides: self.provides,
            purpose: (self.purpose != Purpose::default()).then(|| Box::new(self.purpose)),
            unversioned: self.unversioned,
            problems: self.problems.finish(),
            ..CatalogResult::default()
        }
    }
}

/// Returns a version range without npm's protocol and alias. A URL, a path or a catalog gives an empty text.
pub(crate) fn plain_range(declared: &str) -> String {
    let range = match declared.strip_prefix("npm:") {
        Some(target) => target.rsplit('@').next().unwrap_or_default(),
        None => declared,
    };

    let is_plain = range.len() <= RANGE_BYTES_MAX && !range.contains([':', '/', '#']);
    if is_plain { range.trim().to_owned() } else { String::new() }
}

/// Returns the result for a file that cannot be parsed at all.
pub(super) fn malformed(path: &str, code: &str, what: impl Display) -> CatalogResult {
    let message = cut(what.to_string(), MESSAGE_BYTES_MAX);
    let problem = Problem::degraded(code, format!("/{path}"), message);
    CatalogResult { problems: vec![problem], ..CatalogResult::default() }
}

/// Parses a TOML file. The error gives the line number without quoting the file.
pub(super) fn toml(bytes: &[u8]) -> Result<toml::Table, String> {
    let text = json::text(bytes);
    if text.lines().map(toml_marks).sum::<usize>() > TOML_MARKS_MAX {
        return Err("TOML file has more than 500000 keys and tables".to_owned());
    }
    text.parse::<toml::Table>().map_err(|error| {
        let at = error.span().map_or(0, |span| span.start.min(text.len()));
        let line = memchr::memchr_iter(b'\n', &text.as_bytes()[..at]).count() + 1;
        format!("invalid TOML at line {line}: {}", error.message())
    })
}

/// Returns an upper bound on the keys, tables and arrays in a line. Each dot in a key creates a
/// table.
fn toml_marks(line: &str) -> usize {
    let opens = line.bytes().filter(|byte| matches!(byte, b'[' | b'{' | b'=')).count();
    let key = line.split('=').next().unwrap_or(line);
    opens + key.bytes().filter(|byte| *byte == b'.').count()
}

#[cfg(test)]
pub(super) mod testing {
    use super::*;
    use crate::{Cataloger, CatalogerInput, Want};

    /// Runs a cataloger on a file, and asserts that it accepts the path.
    pub(crate) fn found_in(cataloger: &Cataloger, path: &str, text: &str) -> CatalogResult {
        assert_ne!((cataloger.wants)(path, 0o644, text.len() as u64), Want::No, "{path}");
        (cataloger.catalog)(CatalogerInput { path, bytes: text.as_bytes() })
    }

    /// Returns the purls of the packages, in order.
    pub(crate) fn purls(found: &CatalogResult) -> Vec<&str> {
        found.packages.iter().map(|package| package.purl.as_str()).collect()
    }

    /// Edges as `name version -> name version`, sorted.
    pub(crate) fn edges(found: &CatalogResult) -> Vec<String> {
        let line = |need: &Need| {
            let from = &found.packages[need.from as usize];
            let to = [need.any_of.join("|"), need.version.clone()].join(" ");
            format!("{} {} -> {}", from.name, from.version, to.trim_end())
        };
        let mut lines: Vec<String> = found.needs.iter().map(line).collect();
        lines.sort();
        lines
    }

    pub(crate) fn codes(found: &CatalogResult) -> Vec<&str> {
        found.problems.iter().map(|problem| problem.code.as_str()).collect()
    }

    /// Asserts that `read` does not panic on truncated or corrupted copies of `bytes`, and that it
    /// finds at most three more packages than in the original.
    pub(crate) fn survives(bytes: &[u8], read: impl Fn(&[u8]) -> CatalogResult) {
        let whole = read(bytes).packages.len();
        let step = (bytes.len() / 120).max(1);
        for end in (0..bytes.len()).step_by(step) {
            assert!(read(&bytes[..end]).packages.len() <= whole + 3);
        }
        for at in (0..bytes.len()).step_by(step) {
            for value in [0, b'"', b'{', b'\n', b' ', 0xff] {
                let mut damaged = bytes.to_vec();
                damaged[at] = value;
                assert!(read(&damaged).packages.len() <= whole + 3);
            }
        }
        for text in ["", "\0\u{1}\u{2}", "\u{feff}", "null", "[]", "{}", "5", "\"x\""] {
            assert_eq!(read(text.as_bytes()).packages.len(), 0, "{text:?}");
        }
        for deep in ["[", "{\"packages\":", "{\"dependencies\":{\"a\":", "- ", "<a>", "a = ["] {
            assert_eq!(read(deep.repeat(50_000).as_bytes()).packages.len(), 0, "{deep}");
        }
        read(&[0xff; 4000]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(name: &str) -> Option<Package> {
        let kind = PackageKind::Npm;
        let qualifiers = &[("vcs_url", "git+https://x/y"), ("download_url", "")];
        ListedPackage { kind, namespace: "", bare: name, name, version: "1", qualifiers }.package()
    }

    #[test]
    fn packages_are_listed_once_and_edges_too() {
        let mut lock = Listing::of("a/x.lock");
        let a = lock.add(listed("a").unwrap()).unwrap();
        let b = lock.add(listed("b").unwrap()).unwrap();
        assert_eq!(lock.add(listed("a").unwrap()), Some(a));
        lock.need(a, b);
        lock.need(a, b);
        lock.need(a, a);
        lock.need(a, 99);
        lock.need_named(b, "c d", "");
        lock.need_named(b, "c", "");
        lock.without_version(PackageKind::Npm, "x");
        lock.without_version(PackageKind::Npm, "y");
        let found = lock.finish();
        assert_eq!(testing::purls(&found)[0], "pkg:npm/a@1?vcs_url=git%2Bhttps:%2F%2Fx%2Fy");
        assert_eq!(testing::edges(&found), ["a 1 -> b 1", "b 1 -> c"]);
        assert!(found.problems[0].message.contains("no exact version: 2 ("));
        assert!(listed("").is_none() && listed("a\u{202e}").is_none());
    }

    #[test]
    fn invalid_entries_are_counted() {
        let mut list = Listing::new("a/x.lock", "x_malformed");
        assert_eq!(list.add(blank::with_purl(PackageKind::Hex, "a", "1", &[])), Some(0));
        for (name, version) in [("", "1"), ("a", ""), ("a b", "1"), ("a", "1\n2")] {
            assert_eq!(list.add(blank::with_purl(PackageKind::Hex, name, version, &[])), None);
        }
        list.need_named(0, "b", "2");
        list.need_named(0, "not a name", "");
        list.need_named(7, "nobody asked", "");
        let found = list.finish();
        assert_eq!(found.packages[0].purl, "pkg:hex/a@1");
        assert_eq!(found.needs.len(), 1);
        assert_eq!(found.problems[0].place, "/a/x.lock");
        assert_eq!(found.problems[0].message, "entries with an invalid name or version: 4");
    }

    #[test]
    fn lists_are_bounded() {
        let mut lock = Listing::of("x");
        for index in 0..PACKAGES_MAX + 2 {
            lock.add(listed(&format!("p{index}")).unwrap());
        }
        for to in 0..(NEEDS_MAX / 10) as u32 {
            for from in 0..11 {
                lock.need(from, to);
            }
        }
        let found = lock.finish();
        assert_eq!((found.packages.len(), found.needs.len()), (PACKAGES_MAX, NEEDS_MAX));
        assert_eq!(testing::codes(&found), ["list_too_long", "dependencies_cut"]);
    }

    #[test]
    fn malformed_toml_is_reported_with_its_line() {
        assert_eq!(toml(b"\xef\xbb\xbfa = 1").unwrap().len(), 1);
        assert!(toml(b"a = 1\nb = ").unwrap_err().starts_with("invalid TOML at line 2: "));
        assert!(toml("a = [".repeat(100_000).as_bytes()).is_err());
        assert!(toml("[a.".repeat(100_000).as_bytes()).is_err());
        let dotted = "a.b.c.d=1\n".repeat(TOML_MARKS_MAX / 4 + 1);
        assert!(toml(dotted.as_bytes()).unwrap_err().contains("more than 500000 keys"));
        let tables = ["a=[", &"{},".repeat(TOML_MARKS_MAX), "]"].concat();
        assert!(toml(tables.as_bytes()).unwrap_err().contains("more than 500000 keys"));
    }
}
