//! The target of a scan: maps Harbor's request to a registry and image, and encodes the scan's ID.

use crate::error::AppError;
use crate::limits::SCAN_LOGIN_BYTES_MAX;
use crate::options::{HarborOptions, HarborRegistry};
use crate::text::untagged;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use kedge_api::harbor::scans::ScanArtifact;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::scan::Scan;
use kedge_model::tokens::AccountName;

/// Identifies a scan's target completely, so that any node can serve the report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ScanId {
    /// The digest of an image or an image index.
    pub digest: Digest,
    /// The registry's public host name.
    pub registry: String,
    pub repository: String,
    /// The tag under which the image is recorded.
    pub tag: String,
}

impl ScanId {
    pub(super) fn from_scan(scan: &Scan) -> Self {
        Self {
            digest: scan.digest,
            registry: scan.registry.clone(),
            repository: scan.repository.clone(),
            tag: scan.tag.clone(),
        }
    }

    /// Returns `registry/repository:tag`.
    pub(crate) fn full_tag(&self) -> String {
        format!("{}/{}:{}", self.registry, self.repository, self.tag)
    }

    /// Encodes the ID as a URL path segment.
    pub(crate) fn write(&self) -> String {
        let digest = self.digest.to_string();
        let hex = digest.rsplit(':').next().unwrap_or_default();
        format!("{hex}.{}", URL_SAFE_NO_PAD.encode(self.full_tag()))
    }

    /// Parses the output of `write`. Returns `None` for any other text.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (hex, name) = text.split_once('.')?;
        let digest = format!("sha256:{hex}").parse().ok()?;
        let name = String::from_utf8(URL_SAFE_NO_PAD.decode(name).ok()?).ok()?;
        let Reference { registry, repository, tag, digest: None } = name.parse().ok()? else {
            return None;
        };
        Some(Self { digest, registry, repository, tag: tag? })
    }
}

/// Converts an `Authorization` header value to the format in which credentials are encrypted.
pub(super) fn parse_credentials(authorization: &str) -> Result<String, AppError> {
    let invalid = || {
        AppError::refused(422, "invalid", "registry.authorization must be empty, Basic or Bearer")
    };
    if authorization.len() > SCAN_LOGIN_BYTES_MAX {
        let text =
            format!("registry.authorization exceeds the limit of {SCAN_LOGIN_BYTES_MAX} bytes");
        return Err(AppError::refused(422, "limit", text));
    }
    let authorization = authorization.trim();
    if authorization.is_empty() {
        return Ok(String::new());
    }
    let (scheme, value) = authorization.split_once(' ').ok_or_else(invalid)?;
    let value = value.trim();
    if scheme.eq_ignore_ascii_case("bearer") && !value.is_empty() {
        return Ok(format!("bearer {value}"));
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return Err(invalid());
    }
    let decoded = STANDARD.decode(value).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = decoded.filter(|pair| pair.contains(':')).ok_or_else(invalid)?;
    Ok(format!("basic {pair}"))
}

/// Returns a URL's host, and whether the URL uses plain HTTP. Appends the default port to a host
/// that would otherwise be parsed as a Docker Hub repository.
fn parse_host(url: &str) -> Option<(String, bool)> {
    let (rest, is_plain) = match url.split_once("://") {
        Some(("https", rest)) => (rest, false),
        Some(("http", rest)) => (rest, true),
        Some(_) => return None,
        None => (url, false),
    };
    let host = rest.split('/').next().unwrap_or_default().to_ascii_lowercase();
    if host.is_empty() || host.contains('@') {
        return None;
    }
    let is_host = host.contains(['.', ':']) || host == "localhost";
    let port = if is_plain { ":80" } else { ":443" };
    Some((if is_host { host } else { host + port }, is_plain))
}

/// Builds a scan from Harbor's request. The account, credentials and timestamp are left empty.
pub(super) fn parse_scan(
    options: &HarborOptions,
    registry_url: &str,
    artifact: &ScanArtifact,
) -> Result<Scan, AppError> {
    let ScanArtifact { repository, digest, tag, mime_type: _ } = artifact;
    let invalid = |message: String| AppError::refused(422, "invalid", message);
    let digest: Digest =
        digest.parse().map_err(|error| invalid(format!("artifact.digest: {error}")))?;
    let (requested, is_plain) = parse_host(registry_url)
        .ok_or_else(|| invalid("registry.url must be an http or https URL".to_owned()))?;
    let is_match = |configured: &&HarborRegistry| {
        let names = configured.sent_as.iter().chain([&configured.name, &configured.pull_from]);
        names.filter_map(|name| parse_host(name)).any(|(name, _)| name == requested)
    };
    let (registry, (host, is_plain)) = match options.registries.iter().find(is_match) {
        Some(configured) if configured.pull_from.is_empty() => (
            configured.name.clone(),
            parse_host(&configured.name).unwrap_or((configured.name.clone(), false)),
        ),
        Some(configured) => (
            configured.name.clone(),
            parse_host(&configured.pull_from).unwrap_or((requested, is_plain)),
        ),
        None => (requested.clone(), (requested, is_plain)),
    };
    let tag = match tag.as_str() {
        // The images of an index have no tag of their own.
        "" => untagged(&digest),
        tag => tag.to_owned(),
    };
    let name = format!("{registry}/{repository}:{tag}");
    let reference: Reference =
        name.parse().map_err(|error| invalid(format!("artifact: {error}")))?;
    let (Some(tag), None) = (reference.tag, reference.digest) else {
        return Err(invalid("artifact.repository must not contain a tag or digest".to_owned()));
    };
    Ok(Scan {
        account: AccountName(String::new()),
        digest,
        registry: reference.registry,
        repository: reference.repository,
        tag,
        host,
        is_plain: is_plain || options.insecure,
        sealed_login: Vec::new(),
        created_at: Timestamp(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn artifact(tag: &str) -> ScanArtifact {
        ScanArtifact {
            repository: "library/app".into(),
            digest: Digest::of(b"x").to_string(),
            tag: tag.into(),
            mime_type: String::new(),
        }
    }

    #[test]
    fn ids_encode_the_target() {
        let scan = parse_scan(&HarborOptions::default(), "https://h.io", &artifact("1")).unwrap();
        let id = ScanId::from_scan(&scan);
        assert_eq!(id.full_tag(), "h.io/library/app:1");
        let text = id.write();
        assert!(text.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b)), "{text}");
        assert_eq!(ScanId::parse(&text), Some(id));
        let end = text.len() - 3;
        for invalid in ["", ".", "abc", &text[1..], &text[..64], &format!("{}%", &text[..end])] {
            assert_eq!(ScanId::parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn internal_and_external_names_are_one_registry() {
        let registries = vec![HarborRegistry {
            name: "harbor.example.com".into(),
            sent_as: vec!["core:8080".into()],
            pull_from: "http://core:8080".into(),
        }];
        let options = HarborOptions { registries, ..HarborOptions::default() };
        for url in ["https://harbor.example.com", "http://core:8080", "http://core:8080/"] {
            let scan = parse_scan(&options, url, &artifact("1")).unwrap();
            let found = (scan.registry.as_str(), scan.host.as_str(), scan.is_plain);
            assert_eq!(found, ("harbor.example.com", "core:8080", true), "{url}");
        }
        let other = parse_scan(&options, "http://core", &artifact("1")).unwrap();
        assert_eq!((other.registry.as_str(), other.is_plain), ("core:80", true));
    }

    #[test]
    fn an_image_without_a_tag_is_recorded_by_its_digest() {
        let scan = parse_scan(&HarborOptions::default(), "https://h.io", &artifact("")).unwrap();
        assert!(scan.tag.starts_with("sha256-") && scan.tag.len() == 19, "{}", scan.tag);
    }

    #[test]
    fn malformed_requests_are_rejected() {
        let options = HarborOptions::default();
        for url in ["", "ftp://h.io", "https://", "https://a@h.io"] {
            assert_eq!(
                parse_scan(&options, url, &artifact("1")).unwrap_err().status(),
                422,
                "{url}"
            );
        }
        let invalid = ScanArtifact { digest: "sha256:1".into(), ..artifact("1") };
        let error = parse_scan(&options, "https://h.io", &invalid).unwrap_err();
        assert!(error.to_string().contains("digest"));
        let invalid = ScanArtifact { repository: "A b".into(), ..artifact("1") };
        assert!(parse_scan(&options, "https://h.io", &invalid).is_err());
    }

    #[test]
    fn parses_harbor_credentials() {
        // robot$x:a:"b\ in base64.
        assert_eq!(
            parse_credentials("Basic cm9ib3QkeDphOiJiXA==").unwrap(),
            r#"basic robot$x:a:"b\"#
        );
        assert_eq!(parse_credentials("Bearer abc").unwrap(), "bearer abc");
        assert_eq!(parse_credentials("").unwrap(), "");
        for invalid in ["Basic", "Basic %%", "Basic YQ==", "Bearer ", "Digest a", "abc"] {
            assert_eq!(parse_credentials(invalid).unwrap_err().status(), 422, "{invalid}");
        }
        let long = format!("Bearer {}", "a".repeat(SCAN_LOGIN_BYTES_MAX));
        assert!(
            parse_credentials(&long)
                .unwrap_err()
                .to_string()
                .contains("authorization exceeds the limit")
        );
    }
}
