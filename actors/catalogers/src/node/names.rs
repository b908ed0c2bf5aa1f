//! Names of Node modules, and where locked ones are from.

use crate::listing::Listed;
use crate::places::{vcs_url, without_user};
use crate::text;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::provenance::Provenance;

/// npm's own bound.
const NAME_BYTES_MAX: usize = 214;

/// `name` or `@scope/name`; old modules have upper case.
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

/// Where a module is from, when not from a registry: values for the purl, empty for none.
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

    /// A registry that is not npm's and has packages of its own.
    pub(super) fn registry(url: &'static str) -> Self {
        Self { registry: url, ..Self::default() }
    }

    /// A directory of the project.
    pub(super) fn own(provenance: Provenance) -> Self {
        Self::registry(provenance.as_str())
    }

    /// What a `resolved` address tells: `git+ssh://…#commit`, an archive anywhere, or
    /// `https://registry/name/-/name-1.0.0.tgz`, which is what every registry and mirror has.
    pub(super) fn resolved(url: &str) -> Self {
        let (address, fragment) = url.split_once('#').unwrap_or((url, ""));
        let git =
            address.starts_with("git") && address.contains("://") || address.ends_with(".git");
        if git {
            return Self::git(address, fragment);
        }
        if address.starts_with("http") && !address.contains("/-/") {
            return Self { download: without_user(address), ..Self::default() };
        }
        Self::default()
    }
}

/// A module that a file names; `None` when name or version cannot be one.
pub(super) fn listed(name: &str, version: &str, source: &Source) -> Option<Package> {
    installed(name, version, source).filter(|_| text::is_token(version))
}

/// A module that is there, whatever its version is; `None` when the name cannot be one.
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
    let listed = Listed { kind: PackageKind::Npm, namespace, bare, name, version, qualifiers };
    let details = PackageDetails::Npm { homepage: String::new() };
    listed.installed().map(|package| Package { details, ..package })
}

/// Whether a reference names a folder of the project itself, which needs no version: no other code than
/// what is there.
pub(super) fn is_folder(reference: &str) -> bool {
    let local = ["file:", "link:", "portal:", "workspace:", "root:"];
    let is_archive = [".tgz", ".tar.gz", ".tar"].iter().any(|ending| reference.ends_with(ending));
    local.iter().any(|protocol| reference.starts_with(protocol)) && !is_archive
}

/// `name@rest` at the first `@` that does not begin a scope.
pub(super) fn split(text: &str) -> Option<(&str, &str)> {
    let at = text.get(1..)?.find('@')? + 1;
    Some((&text[..at], &text[at + 1..]))
}

/// `npm:real@range`: another name for a module. The range may be missing.
pub(super) fn aliased(range: &str) -> Option<(&str, &str)> {
    let target = range.strip_prefix("npm:")?;
    split(target).or_else(|| is_name(target).then_some((target, "")))
}

/// Whether a text is a version and not a range, an address or a tag: it begins with a digit and
/// has nothing but what semantic versions have.
pub(super) fn is_version(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".+-_".contains(&byte))
}

/// Locks inside of installed modules are of their authors, and say nothing of what is installed.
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
