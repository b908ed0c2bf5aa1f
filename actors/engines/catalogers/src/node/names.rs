//! Names and sources of Node modules.

use crate::listing::ListedPackage;
use crate::places::vcs_url;
use crate::text;
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::provenance::Provenance;

/// npm's own limit.
const NAME_BYTES_MAX: usize = 214;

/// Returns true for `name` or `@scope/name`. Uppercase letters are allowed, because old modules use
/// them.
pub(super) fn is_name(name: &str) -> bool {
    let plain = |part: &str| {
        !part.is_empty()
            && !part.starts_with('.')
            && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-~!'()*".contains(&b))
    };
    if name.len() > NAME_BYTES_MAX {
        return false;
    }
    match name.strip_prefix('@') {
        Some(rest) => rest.split_once('/').is_some_and(|(scope, bare)| plain(scope) && plain(bare)),
        None => plain(name),
    }
}

/// The purl qualifiers of a module that is not from the npm registry. Unused ones are empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Source {
    vcs: String,
    download: String,
    registry: &'static str,
}

impl Source {
    /// A commit of a repository.
    pub(super) fn git(url: &str, commit: &str) -> Self {
        Self { vcs: vcs_url(url, commit), ..Self::default() }
    }

    /// A registry with its own packages, separate from npm's.
    pub(super) fn registry(url: &'static str) -> Self {
        Self { registry: url, ..Self::default() }
    }

    /// A directory of the project.
    pub(super) fn own(provenance: Provenance) -> Self {
        Self::registry(provenance.as_str())
    }

    /// Classifies a `resolved` URL: `git+ssh://…#commit`, an arbitrary archive, or
    /// `https://registry/name/-/name-1.0.0.tgz`, the layout of every registry and mirror.
    pub(super) fn resolved(url: &str) -> Self {
        let (address, fragment) = url.split_once('#').unwrap_or((url, ""));
        let git =
            address.starts_with("git") && address.contains("://") || address.ends_with(".git");
        if git {
            return Self::git(address, fragment);
        }
        if address.starts_with("http") && !address.contains("/-/") {
            return Self { download: without_credentials(address).into_owned(), ..Self::default() };
        }
        Self::default()
    }
}

/// Builds a declared module. Returns `None` if the name or version is invalid.
pub(super) fn listed(name: &str, version: &str, source: &Source) -> Option<Package> {
    installed(name, version, source).filter(|_| text::is_token(version))
}

/// Builds an installed module, even without a valid version. Returns `None` if the name is invalid.
pub(super) fn installed(name: &str, version: &str, source: &Source) -> Option<Package> {
    if !is_name(name) {
        return None;
    }
    let (namespace, bare) = name.split_once('/').unwrap_or(("", name));
    let qualifiers = &[
        ("vcs_url", source.vcs.as_str()),
        ("download_url", source.download.as_str()),
        ("repository_url", source.registry),
    ];
    let listed =
        ListedPackage { kind: PackageKind::Npm, namespace, bare, name, version, qualifiers };
    let details = PackageDetails::Npm { homepage: String::new() };
    listed.installed().map(|package| Package { details, ..package })
}

/// Returns true if a reference points to a project directory. It needs no version, because it adds
/// no external code.
pub(super) fn is_local_directory(reference: &str) -> bool {
    let local = ["file:", "link:", "portal:", "workspace:", "root:"];
    let is_archive = [".tgz", ".tar.gz", ".tar"].iter().any(|ending| reference.ends_with(ending));
    local.iter().any(|protocol| reference.starts_with(protocol)) && !is_archive
}

/// Splits `name@rest` at the first `@` that does not begin a scope.
pub(super) fn split(text: &str) -> Option<(&str, &str)> {
    let at = text.get(1..)?.find('@')? + 1;
    Some((&text[..at], &text[at + 1..]))
}

/// Parses an alias, `npm:real@range`. The range is optional.
pub(super) fn aliased(range: &str) -> Option<(&str, &str)> {
    let target = range.strip_prefix("npm:")?;
    split(target).or_else(|| is_name(target).then_some((target, "")))
}

/// Returns true for a version rather than a range, URL or tag: it begins with a digit and has only
/// semantic version characters.
pub(super) fn is_version(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".+-_".contains(&byte))
}

/// Returns true for a project's lock file. Lock files inside installed modules do not describe the
/// installation.
pub(super) fn is_own_lock(path: &str, names: &[&str]) -> bool {
    names.contains(&crate::places::file_name(path)) && !path.contains("node_modules/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_descriptors() {
        assert_eq!(split("@a/b@npm:1"), Some(("@a/b", "npm:1")));
        assert_eq!((split("a"), split("@a/b"), split("")), (None, None, None));
        assert_eq!(aliased("npm:@a/b@^1"), Some(("@a/b", "^1")));
        assert_eq!((aliased("npm:^1.0"), aliased("^1")), (None, None));
        assert!(is_version("1.0.0-rc.1+x") && !is_version("^1") && !is_version("1 || 2"));
    }

    #[test]
    fn sources() {
        let purl = |url: &str| listed("a", "1.0.0", &Source::resolved(url)).unwrap().purl;
        assert_eq!(purl("https://user:x@npm.example.org/a/-/a-1.0.0.tgz#abc"), "pkg:npm/a@1.0.0");
        assert_eq!(
            purl("git+ssh://git@github.com/x/a.git#0123abc"),
            "pkg:npm/a@1.0.0?vcs_url=git%2Bssh:%2F%2Fgithub.com%2Fx%2Fa.git%400123abc"
        );
        assert_eq!(
            purl("https://token@codeload.github.com/x/a/tar.gz/0123abc"),
            "pkg:npm/a@1.0.0?download_url=https:%2F%2Fcodeload.github.com%2Fx%2Fa%2Ftar.gz%2F0123abc"
        );
        assert_eq!(purl("file:../a"), "pkg:npm/a@1.0.0");
        assert_eq!(purl("git+https://x/a.git"), "pkg:npm/a@1.0.0", "no commit, no source");
    }
}
