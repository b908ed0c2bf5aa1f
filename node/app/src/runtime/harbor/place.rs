//! Where the image of a scan is, by the words of Harbor and by ours, and the id that says so.

use crate::error::AppError;
use crate::limits::SCAN_LOGIN_BYTES_MAX;
use crate::options::{HarborOptions, HarborRegistry};
use crate::text::untagged;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::scan::Scan;
use kedge_model::tokens::AccountName;

/// What Harbor asks for.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ScanRequest {
    /// Base URL of the registry.
    pub registry_url: String,
    /// Value of the `Authorization` header for it; may be empty.
    pub authorization: String,
    /// Repository path with the project.
    pub repository: String,
    /// Digest of the manifest.
    pub digest: String,
    /// A tag; empty for images without one.
    pub tag: String,
}

/// Says what a scan is about: enough to answer for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ScanId {
    /// The image, or the index.
    pub digest: Digest,
    /// Host under which people know the registry.
    pub registry: String,
    /// Repository path.
    pub repository: String,
    /// Tag under which the image is recorded.
    pub tag: String,
}

impl ScanId {
    pub(super) fn of(scan: &Scan) -> Self {
        Self {
            digest: scan.digest,
            registry: scan.registry.clone(),
            repository: scan.repository.clone(),
            tag: scan.tag.clone(),
        }
    }

    /// `registry/repository:tag`.
    pub(crate) fn full_tag(&self) -> String {
        format!("{}/{}:{}", self.registry, self.repository, self.tag)
    }

    /// The id as a part of a path.
    pub(crate) fn write(&self) -> String {
        let digest = self.digest.to_string();
        let hex = digest.rsplit(':').next().unwrap_or_default();
        format!("{hex}.{}", URL_SAFE_NO_PAD.encode(self.full_tag()))
    }

    /// Reads what [`ScanId::write`] made; `None` for everything else.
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

/// The login of a scan in the form in which it is sealed.
pub(super) fn login(authorization: &str) -> Result<String, AppError> {
    let bad = || {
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
    let (scheme, value) = authorization.split_once(' ').ok_or_else(bad)?;
    let value = value.trim();
    if scheme.eq_ignore_ascii_case("bearer") && !value.is_empty() {
        return Ok(format!("bearer {value}"));
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return Err(bad());
    }
    let decoded = STANDARD.decode(value).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = decoded.filter(|pair| pair.contains(':')).ok_or_else(bad)?;
    Ok(format!("basic {pair}"))
}

/// A host of a URL, with the port that goes without saying where the host alone would be taken for a
/// repository of Docker Hub; and whether it is asked without TLS.
fn host(url: &str) -> Option<(String, bool)> {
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

/// What a request means. The login, the account and the time are still missing.
pub(super) fn read(options: &HarborOptions, request: &ScanRequest) -> Result<Scan, AppError> {
    let bad = |what: String| AppError::refused(422, "invalid", what);
    let digest: Digest =
        request.digest.parse().map_err(|error| bad(format!("artifact.digest: {error}")))?;
    let (asked, is_plain) = host(&request.registry_url)
        .ok_or_else(|| bad("registry.url must be an http or https URL".to_owned()))?;
    let is_meant = |known: &&HarborRegistry| {
        let names = known.sent_as.iter().chain([&known.name, &known.pull_from]);
        names.filter_map(|name| host(name)).any(|(name, _)| name == asked)
    };
    let (registry, (host, is_plain)) = match options.registries.iter().find(is_meant) {
        Some(known) if known.pull_from.is_empty() => {
            (known.name.clone(), host(&known.name).unwrap_or((known.name.clone(), false)))
        }
        Some(known) => (known.name.clone(), host(&known.pull_from).unwrap_or((asked, is_plain))),
        None => (asked.clone(), (asked, is_plain)),
    };
    let tag = match request.tag.as_str() {
        // Images of an index have no tag of their own.
        "" => untagged(&digest),
        tag => tag.to_owned(),
    };
    let name = format!("{registry}/{}:{tag}", request.repository);
    let read: Reference = name.parse().map_err(|error| bad(format!("artifact: {error}")))?;
    let (Some(tag), None) = (read.tag, read.digest) else {
        return Err(bad("artifact.repository must not contain a tag or digest".to_owned()));
    };
    Ok(Scan {
        account: AccountName(String::new()),
        digest,
        registry: read.registry,
        repository: read.repository,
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

    fn request(url: &str, tag: &str) -> ScanRequest {
        ScanRequest {
            registry_url: url.into(),
            authorization: String::new(),
            repository: "library/app".into(),
            digest: Digest::of(b"x").to_string(),
            tag: tag.into(),
        }
    }

    #[test]
    fn ids_say_what_the_scan_is_about() {
        let scan = read(&HarborOptions::default(), &request("https://h.io", "1")).unwrap();
        let id = ScanId::of(&scan);
        assert_eq!(id.full_tag(), "h.io/library/app:1");
        let text = id.write();
        assert!(text.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b)), "{text}");
        assert_eq!(ScanId::parse(&text), Some(id));
        let end = text.len() - 3;
        for bad in ["", ".", "abc", &text[1..], &text[..64], &format!("{}%", &text[..end])] {
            assert_eq!(ScanId::parse(bad), None, "{bad}");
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
            let scan = read(&options, &request(url, "1")).unwrap();
            let found = (scan.registry.as_str(), scan.host.as_str(), scan.is_plain);
            assert_eq!(found, ("harbor.example.com", "core:8080", true), "{url}");
        }
        let other = read(&options, &request("http://core", "1")).unwrap();
        assert_eq!((other.registry.as_str(), other.is_plain), ("core:80", true));
    }

    #[test]
    fn an_image_without_a_tag_is_recorded_by_its_digest() {
        let scan = read(&HarborOptions::default(), &request("https://h.io", "")).unwrap();
        assert!(scan.tag.starts_with("sha256-") && scan.tag.len() == 19, "{}", scan.tag);
    }

    #[test]
    fn malformed_requests_are_refused() {
        let options = HarborOptions::default();
        for url in ["", "ftp://h.io", "https://", "https://a@h.io"] {
            assert_eq!(read(&options, &request(url, "1")).unwrap_err().status(), 422, "{url}");
        }
        let bad = ScanRequest { digest: "sha256:1".into(), ..request("https://h.io", "1") };
        assert!(read(&options, &bad).unwrap_err().to_string().contains("digest"));
        let bad = ScanRequest { repository: "A b".into(), ..request("https://h.io", "1") };
        assert!(read(&options, &bad).is_err());
    }

    #[test]
    fn logins_as_harbor_sends_them() {
        // robot$x:a:"b\ in base64.
        assert_eq!(login("Basic cm9ib3QkeDphOiJiXA==").unwrap(), r#"basic robot$x:a:"b\"#);
        assert_eq!(login("Bearer abc").unwrap(), "bearer abc");
        assert_eq!(login("").unwrap(), "");
        for bad in ["Basic", "Basic %%", "Basic YQ==", "Bearer ", "Digest a", "abc"] {
            assert_eq!(login(bad).unwrap_err().status(), 422, "{bad}");
        }
        let long = format!("Bearer {}", "a".repeat(SCAN_LOGIN_BYTES_MAX));
        assert!(login(&long).unwrap_err().to_string().contains("authorization exceeds the limit"));
    }
}
