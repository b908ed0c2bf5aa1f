//! Builds and parses canonical package URLs (purl-spec).

use packageurl::PackageUrl;

/// The components of a purl. The canonical form sorts `qualifiers`.
#[derive(Debug, Clone, Default)]
pub struct PurlParts<'a> {
    /// purl type, for example `deb`, `pypi`, `golang`, `cargo`, `maven`.
    pub kind: &'a str,
    /// Namespace, already split (`debian`, `org.apache`, `@scope`); empty for none.
    pub namespace: &'a str,
    pub name: &'a str,
    /// Version; empty for none.
    pub version: &'a str,
    /// Qualifiers with values; pairs with an empty value are left out.
    pub qualifiers: &'a [(&'a str, &'a str)],
    /// Subpath; empty for none.
    pub subpath: &'a str,
}

/// Builds the canonical purl. Returns `None` for invalid parts, such as an empty name or a bad
/// type.
#[must_use]
pub fn build(parts: &PurlParts<'_>) -> Option<String> {
    let mut purl = PackageUrl::new(parts.kind.to_owned(), parts.name.to_owned()).ok()?;
    if !parts.namespace.is_empty() {
        purl.with_namespace(parts.namespace.to_owned()).ok()?;
    }
    if !parts.version.is_empty() {
        purl.with_version(parts.version.to_owned()).ok()?;
    }
    if !parts.subpath.is_empty() {
        purl.with_subpath(parts.subpath.to_owned()).ok()?;
    }
    for (key, value) in parts.qualifiers.iter().filter(|(_, value)| !value.is_empty()) {
        purl.add_qualifier((*key).to_owned(), (*value).to_owned()).ok()?;
    }
    Some(purl.to_string())
}

/// Returns a purl's type and the package name that advisories use (see `Package::name`), or `None`
/// for an invalid purl.
#[must_use]
pub fn package(text: &str) -> Option<(String, String)> {
    let purl: PackageUrl<'_> = text.trim().parse().ok()?;
    let name = match (purl.ty(), purl.namespace()) {
        ("deb" | "rpm" | "apk" | "alpm", _) | (_, None) => purl.name().to_owned(),
        ("maven", Some(group)) => format!("{group}:{}", purl.name()),
        (_, Some(namespace)) => format!("{namespace}/{}", purl.name()),
    };
    Some((purl.ty().to_owned(), name))
}

/// Returns a purl's namespace and version.
#[must_use]
pub fn namespace_and_version(text: &str) -> (Option<String>, Option<String>) {
    let Ok(purl) = text.trim().parse::<PackageUrl<'_>>() else { return (None, None) };
    (purl.namespace().map(str::to_owned), purl.version().map(str::to_owned))
}

/// Returns the purl of a source repository at a revision, using the host's own purl type if it has
/// one (<https://github.com/package-url/purl-spec>). An empty host denotes a standalone SBOM.
#[must_use]
pub fn repository(host: &str, repository: &str, revision: &str) -> String {
    let (namespace, name) = repository.rsplit_once('/').unwrap_or(("", repository));
    let kind = match host {
        "github.com" => "github",
        "bitbucket.org" => "bitbucket",
        _ => "generic",
    };
    let place = format!("git+https://{host}/{repository}");
    let qualifiers = [("vcs_url", place.as_str())];
    let is_generic = kind == "generic" && !host.is_empty();
    let qualifiers = if is_generic { qualifiers.as_slice() } else { &[] };
    let parts =
        PurlParts { kind, namespace, name, version: revision, qualifiers, ..PurlParts::default() };
    build(&parts).unwrap_or_else(|| "pkg:generic/source".to_owned())
}

/// Returns the address of a Git repository as `host/path`. Accepts URLs and SSH's `user@host:path`.
#[must_use]
pub fn repository_name(address: &str) -> String {
    let (scheme, rest) = address.split_once("://").unwrap_or(("", address));
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = authority.rsplit('@').next().unwrap_or(authority);

    let host = match host.split_once(':') {
        Some((host, owner)) if scheme.is_empty() && authority.contains('@') => {
            format!("{host}/{owner}")
        }
        Some((host, _port)) if scheme.ends_with("ssh") => host.to_owned(),
        Some(_) | None => host.to_owned(),
    };
    format!("{host}/{path}").trim_end_matches('/').trim_end_matches(".git").to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::{package, repository};

    #[test]
    fn repositories_have_purls() {
        for (host, name, expect) in [
            ("github.com", "acme/shop", "pkg:github/acme/shop@4f"),
            ("", "firmware", "pkg:generic/firmware@4f"),
            ("", "", "pkg:generic/source"),
        ] {
            assert_eq!(repository(host, name, "4f"), expect);
        }
        let other = repository("git.example.com", "team/app", "4f");
        assert!(other.starts_with("pkg:generic/team/app@4f?vcs_url="), "{other}");
    }

    #[test]
    fn names_are_as_advisories_write_them() {
        for (text, name) in [
            ("pkg:npm/%40angular/core@1", "@angular/core"),
            (
                "pkg:maven/org.apache.logging.log4j/log4j-core",
                "org.apache.logging.log4j:log4j-core",
            ),
            ("pkg:deb/debian/openssl@3?distro=debian-12", "openssl"),
            ("pkg:golang/golang.org/x/net@v0.1.0", "golang.org/x/net"),
            ("pkg:pypi/django", "django"),
        ] {
            assert_eq!(package(text).unwrap().1, name, "{text}");
        }
        assert_eq!(package("django"), None);
    }

    #[test]
    fn all_addresses_of_a_repository_have_one_name() {
        for address in [
            "github.com/acme/pack",
            "https://github.com/Acme/pack.git",
            "git@github.com:acme/pack.git",
            "ssh://git@github.com:22/acme/pack/",
        ] {
            assert_eq!(super::repository_name(address), "github.com/acme/pack", "{address}");
        }
    }
}
