//! Helpers for paths in an image, and for source URLs with credentials removed.

use super::text::is_token;

/// Bytes of a URL that are searched for credentials. Signed URLs have up to about 2,000.
const URL_BYTES_MAX: usize = 4096;

/// Builds `git+<url>@<revision>`, the SPDX download location format that purl-spec requires for
/// `vcs_url`.
pub(super) fn vcs_url(url: &str, revision: &str) -> String {
    let url = without_user(url);
    if !is_token(&url) || !is_token(revision) {
        return String::new();
    }
    let tool = if url.starts_with("git+") { "" } else { "git+" };
    format!("{tool}{url}@{revision}")
}

/// Parts of the names of query parameters that carry credentials.
const SECRET_PARAMETERS: [&str; 7] =
    ["token", "key", "secret", "sig", "auth", "pass", "credential"];

/// Removes the user, the password and secret query parameters from a URL. Other text may precede the URL.
#[must_use]
pub fn without_user(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let rest = rest[..end].rfind('@').map_or(rest, |at| &rest[at + 1..]);

    let (rest, fragment) = rest.split_at(rest.find('#').unwrap_or(rest.len()));
    let Some((address, query)) = rest.split_once('?') else {
        return format!("{scheme}://{rest}{fragment}");
    };

    let is_secret = |parameter: &&str| {
        let name = parameter.split('=').next().unwrap_or_default().to_ascii_lowercase();
        SECRET_PARAMETERS.iter().any(|part| name.contains(part))
    };
    let parameters: Vec<&str> = query.split('&').filter(|it| !is_secret(it)).collect();
    let mark = if parameters.is_empty() { "" } else { "?" };
    format!("{scheme}://{address}{mark}{}{fragment}", parameters.join("&"))
}

/// Returns true if a text has a login for npm, or a URL that may contain credentials.
#[must_use]
pub fn has_credentials(bytes: &[u8]) -> bool {
    let keys = ["_authToken", "_auth=", "_auth =", ":_password"];
    keys.iter().any(|key| memchr::memmem::find(bytes, key.as_bytes()).is_some())
        || has_secret_url(bytes)
}

fn has_secret_url(bytes: &[u8]) -> bool {
    memchr::memmem::find_iter(bytes, b"://").any(|at| {
        let rest = &bytes[at..bytes.len().min(at + URL_BYTES_MAX)];
        let is_end = |byte: &u8| byte.is_ascii_whitespace() || b"\"'<>".contains(byte);
        let url = rest.split(is_end).next().unwrap_or_default();

        // `git` is the user of nearly every SSH URL.
        let url = String::from_utf8_lossy(url);
        url.contains(['@', '?']) && !url.starts_with("://git@") && without_user(&url) != url
    })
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
        assert_eq!(without_user("https://example.org/@a"), "https://example.org/@a");
        assert_eq!(vcs_url("https://example.org/a b", "abc"), "");
    }

    #[test]
    fn names_of_files() {
        assert!(is_named("a/mix.lock", "mix.lock") && is_named("mix.lock", "mix.lock"));
        assert!(!is_named("a/remix.lock", "mix.lock"));
        assert_eq!(components("a/b").collect::<Vec<_>>(), ["b", "a"]);
    }
}
