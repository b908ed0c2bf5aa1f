//! Removes credentials from the URLs in a text.

use crate::package::PackageDetails;
use crate::sbom::Sbom;
use packageurl::PackageUrl;
use std::borrow::Cow;

/// Parts of the names of query parameters that carry credentials.
const SECRET_PARAMETERS: [&str; 7] =
    ["token", "key", "secret", "sig", "auth", "pass", "credential"];

/// Path segments that precede a token, with the token's minimum length: those of Conda, MyGet and
/// packagecloud.
const TOKEN_MARKERS: [(&str, usize); 3] = [("t", 4), ("auth", 16), ("priv", 16)];

/// Endings of the hosts whose paths start with a token, if the first segment is long enough.
const TOKEN_HOSTS: [&str; 2] = ["dl.cloudsmith.io", ".fury.io"];

/// Minimum length of a token that only its form reveals. Shorter segments are usually names.
const TOKEN_CHARS_MIN: usize = 12;

/// The qualifiers of a package URL whose value is the address of a whole registry.
const REGISTRY_QUALIFIERS: [&str; 2] = ["repository_url", "channel"];

/// What a URL addresses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Address {
    /// Its path may contain commits and checksums, which look like tokens.
    Any,
    Registry,
}

/// Removes users, passwords, tokens in paths and secret query parameters from every URL in a text.
#[must_use]
pub fn without_credentials(text: &str) -> Cow<'_, str> {
    if text.starts_with("pkg:") { in_package_url(text) } else { in_text(text, Address::Any) }
}

/// Omits what precedes `@` in each word. A Go module path has no scheme, so it is not recognized as a URL.
#[must_use]
pub fn without_logins(text: &str) -> String {
    let words = text.split(' ').map(|word| match word.rsplit_once('@') {
        Some((_, rest)) => format!("…@{rest}"),
        None => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Returns true if [`without_credentials`] would change a string in these bytes, which may be JSON.
#[must_use]
pub fn has_credentials(bytes: &[u8]) -> bool {
    let is_end = |byte: &u8| byte.is_ascii_whitespace() || b"\"'<>".contains(byte);
    let mut searched = 0;

    let is_changed = |at: usize| {
        if at < searched {
            return false;
        }
        let start = bytes[..at].iter().rposition(is_end).map_or(0, |end| end + 1);
        searched = bytes[at..].iter().position(is_end).map_or(bytes.len(), |end| at + end);

        // `git` is the user of nearly every SSH URL.
        let word = String::from_utf8_lossy(&bytes[start..searched]).replace("://git@", "://");
        matches!(without_credentials(&word), Cow::Owned(_))
    };
    memchr::memchr_iter(b':', bytes)
        .filter(|at| bytes[*at..].starts_with(b"://") || bytes[*at..].starts_with(b":%2F%2F"))
        .any(is_changed)
}

fn in_package_url(text: &str) -> Cow<'_, str> {
    if !text.contains("://") && !text.contains("%2F%2F") {
        return Cow::Borrowed(text);
    }
    let Ok(mut purl) = text.parse::<PackageUrl<'_>>() else { return in_text(text, Address::Any) };

    let cleaned = purl.qualifiers().iter().filter_map(|(name, value)| {
        let is_registry = REGISTRY_QUALIFIERS.contains(&&**name);
        match in_text(value, if is_registry { Address::Registry } else { Address::Any }) {
            Cow::Owned(value) => Some((name.to_string(), value)),
            Cow::Borrowed(_) => None,
        }
    });
    let cleaned: Vec<(String, String)> = cleaned.collect();
    if cleaned.is_empty() {
        return Cow::Borrowed(text);
    }

    for (name, value) in cleaned {
        purl.add_qualifier(name, value).expect("the qualifier's name was parsed");
    }
    Cow::Owned(purl.to_string())
}

fn in_text(text: &str, address: Address) -> Cow<'_, str> {
    let mut cleaned = String::new();
    let mut rest = text;

    while let Some(scheme_end) = rest.find("://") {
        let (before, url) = rest.split_at(scheme_end + "://".len());
        let end = url.find(|c: char| c.is_whitespace() || "\"<>".contains(c)).unwrap_or(url.len());

        // In a list or a query, the next URL starts before this one ends.
        let end = url[..end].find("://").unwrap_or(end);
        cleaned.push_str(before);
        cleaned.push_str(&in_url(&url[..end], address));
        rest = &url[end..];
    }

    // Nothing is ever added, so equal lengths mean equal texts.
    if cleaned.len() + rest.len() == text.len() {
        Cow::Borrowed(text)
    } else {
        (cleaned + rest).into()
    }
}

/// `url` starts after `://`.
fn in_url(url: &str, address: Address) -> String {
    let url = &url[login_bytes(url)..];
    let (url, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
    let (place, query) = url.split_at(url.find('?').unwrap_or(url.len()));

    let is_public = |parameter: &&str| {
        let name = parameter.split_once('=').unwrap_or_default().0.to_ascii_lowercase();
        !SECRET_PARAMETERS.iter().any(|part| name.contains(part))
    };
    let parameters = query.strip_prefix('?').into_iter().flat_map(|it| it.split('&'));
    let parameters: Vec<&str> = parameters.filter(is_public).collect();
    let mark = if parameters.is_empty() { "" } else { "?" };

    format!("{}{mark}{}{fragment}", without_path_token(place, address), parameters.join("&"))
}

/// Returns the length of `USER:PASSWORD@` at the start of `url`.
fn login_bytes(url: &str) -> usize {
    let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
    if let Some(at) = authority.rfind('@') {
        return at + 1;
    }

    // People do not escape passwords. The text after the colon is then no port.
    let port = authority.split_once(':').filter(|_| !authority.starts_with('['));
    let is_password = port.is_some_and(|(_, port)| port.contains(|c: char| !c.is_ascii_digit()));
    let at = url.find('@').filter(|at| is_password && url[*at..].contains(['.', '/', ':']));

    // `git+ssh://HOST:owner/name.git@COMMIT` has neither a port nor a password.
    at.filter(|at| !url[..*at].ends_with(".git")).map_or(0, |at| at + 1)
}

fn without_path_token(place: &str, address: Address) -> String {
    let mut segments: Vec<&str> = place.split('/').collect();

    let is_marked = |pair: &[&str]| {
        TOKEN_MARKERS
            .iter()
            .any(|(marker, chars_min)| pair[0] == *marker && pair[1].len() >= *chars_min)
    };
    if let Some(index) = segments.windows(3).position(is_marked).filter(|index| *index > 0) {
        segments.drain(index..=index + 1);
    }

    let has_token_first = TOKEN_HOSTS.iter().any(|host| segments[0].ends_with(host));
    if has_token_first && segments.len() > 2 && segments[1].len() >= TOKEN_CHARS_MIN {
        segments.remove(1);
    }

    if address == Address::Registry {
        let host = segments.remove(0);
        segments.retain(|segment| !is_random(segment));
        segments.insert(0, host);
    }
    segments.join("/")
}

/// Returns true for a long segment that mixes letters and digits, unlike `maven-releases-2024`.
fn is_random(segment: &str) -> bool {
    let mut words = segment.split(['-', '_', '.']);
    let is_mixed = |word: &str| {
        let has_both_cases = word.contains(char::is_uppercase) && word.contains(char::is_lowercase);
        word.len() >= 4 && word.contains(char::is_numeric) && word.contains(char::is_alphabetic)
            || word.len() >= TOKEN_CHARS_MIN && has_both_cases
    };
    segment.len() >= TOKEN_CHARS_MIN && words.any(is_mixed)
}

fn clean(text: &mut String) {
    if let Cow::Owned(cleaned) = without_credentials(text) {
        *text = cleaned;
    }
}

impl Sbom {
    /// Applies [`without_credentials`] to every text that can have a URL.
    pub fn remove_credentials(&mut self) {
        for package in &mut self.packages {
            let texts = [&mut package.purl, &mut package.name, &mut package.version].into_iter();
            texts.chain(&mut package.author).chain(&mut package.licenses).for_each(clean);

            // The origin of a Conda package is the address of its channel.
            if let Some(origin) = &mut package.origin
                && let Cow::Owned(cleaned) = in_text(origin, Address::Registry)
            {
                *origin = cleaned;
            }
            if let PackageDetails::Npm { homepage } = &mut package.details {
                clean(homepage);
            }
        }

        for problem in &mut self.problems {
            clean(&mut problem.message);

            // A stored gap may quote a module path with its login.
            let quotes_module =
                ["go_mod_line_malformed", "version_not_exact"].contains(&&*problem.code);
            if quotes_module && problem.place.ends_with("/go.mod") {
                problem.message = without_logins(&problem.message);
            }
        }

        self.authorship.producer.iter_mut().for_each(clean);
        for project in &mut self.projects {
            let needs = project.nodes.iter_mut().flat_map(|node| &mut node.needs);
            let direct = project.manifests.iter_mut().flat_map(|it| &mut it.direct);
            needs.chain(direct.map(|it| &mut it.edge)).for_each(|edge| clean(&mut edge.1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_removed_from_every_part_of_a_url() {
        for (text, expected) in [
            ("https://me:s3cret@h.example/a", "https://h.example/a"),
            ("https://me:s3/c#ret@h.example/a", "https://h.example/a"),
            ("https://h.example/t/ab-0123/team/noarch", "https://h.example/team/noarch"),
            ("https://h.example/a?access_token=s3cret&b=1#c", "https://h.example/a?b=1#c"),
            ("https://dl.cloudsmith.io/Zx81kQp0aL2mN7vB/o/r", "https://dl.cloudsmith.io/o/r"),
            (
                "see https://a:b@h.example,https://c:d@i.example now",
                "see https://h.example,https://i.example now",
            ),
            (
                "pkg:cargo/a@1?repository_url=sparse%2Bhttps://h.example/Zx81kQp0aL2mN7vB/index/",
                "pkg:cargo/a@1?repository_url=sparse%2Bhttps://h.example/index/",
            ),
        ] {
            let decoded = |text: &str| text.replace("%2F", "/").replace("%2B", "+");

            assert_eq!(decoded(&without_credentials(text)), decoded(expected));
            assert!(has_credentials(format!("{{\"url\":\"{text}\"}}").as_bytes()), "{text}");
        }
    }

    #[test]
    fn urls_without_credentials_are_unchanged() {
        for text in [
            "https://registry.example/@scope/a/-/a-1.0.0.tgz",
            "https://h.example:8443/@scope/a",
            "https://[::1]/a@1.0",
            "git+https://h.example/a/b.git@0123456789abcdef0123456789abcdef01234567",
            "git+ssh://h.example:owner/name.git@v1.2",
            "https://h.example/auth/realms/a?",
            "https://dl.cloudsmith.io/public/o/r",
            "pkg:maven/a/b@1?repository_url=https://h.example/maven-releases-2024",
        ] {
            assert_eq!(without_credentials(text), text);
            assert!(!has_credentials(text.as_bytes()), "{text}");
        }
    }
}
