//! Helpers for paths in an image, and for source URLs with credentials removed.

use super::text::is_token;
use kedge_artifact::credentials::{self, without_credentials};

/// Builds `git+<url>@<revision>`, the SPDX download location format that purl-spec requires for
/// `vcs_url`.
pub(super) fn vcs_url(url: &str, revision: &str) -> String {
    let url = without_credentials(url);
    if !is_token(&url) || !is_token(revision) {
        return String::new();
    }
    let tool = if url.starts_with("git+") { "" } else { "git+" };
    format!("{tool}{url}@{revision}")
}

/// Returns true if a text has a login for npm, or a URL that may contain credentials.
#[must_use]
pub fn has_credentials(bytes: &[u8]) -> bool {
    let keys = ["_authToken", "_auth=", "_auth =", ":_password"];
    keys.iter().any(|key| memchr::memmem::find(bytes, key.as_bytes()).is_some())
        || credentials::has_credentials(bytes)
}

/// Yields the components of a path, last first.
pub(super) fn components(path: &str) -> impl Iterator<Item = &str> {
    path.rsplit('/')
}

/// Returns true if the path is `name` or ends in `/name`.
pub(super) fn is_named(path: &str, name: &str) -> bool {
    path.strip_suffix(name).is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// Resolves `relative` against the directory of the file `from`. Returns `None` for a URL, an
/// absolute path, or a path that leaves the tree.
pub(super) fn joined(from: &str, relative: &str) -> Option<String> {
    if relative.starts_with('/') || relative.contains("://") {
        return None;
    }
    let mut parts: Vec<&str> = from.split('/').collect();
    parts.pop();
    for part in relative.split(['/', '\\']) {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop()?;
            }
            part => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_password_gets_into_a_purl() {
        let url = vcs_url("https://me:secret@example.org/a.git", "abc");
        assert_eq!(url, "git+https://example.org/a.git@abc");
        assert_eq!(vcs_url("git@example.org:a/b.git", "abc"), "git+git@example.org:a/b.git@abc");
        assert_eq!(vcs_url("https://example.org/a b", "abc"), "");
    }

    #[test]
    fn names_of_files() {
        assert!(is_named("a/mix.lock", "mix.lock") && is_named("mix.lock", "mix.lock"));
        assert!(!is_named("a/remix.lock", "mix.lock"));
        assert_eq!(components("a/b").collect::<Vec<_>>(), ["b", "a"]);
    }
}
