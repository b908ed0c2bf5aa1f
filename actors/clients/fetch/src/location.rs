//! The location of feed documents: a URL or a local path.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use url::Url;

/// A URL or local path, to which document paths can be joined.
#[derive(Clone, PartialEq, Eq)]
pub enum Location {
    /// `https://…`, or `http://…` for explicitly configured mirrors.
    Web(Url),
    /// A local path.
    Directory(PathBuf),
}

/// The text is neither a supported URL nor an absolute path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    #[error("'{0}' is not a valid URL")]
    Url(String),
    #[error("scheme '{0}' is not supported: use https, http, file or a path")]
    Scheme(String),
    /// A relative path, which would depend on the working directory.
    #[error("'{0}' is neither a URL nor an absolute path")]
    Relative(String),
}

impl FromStr for Location {
    type Err = LocationError;

    fn from_str(text: &str) -> Result<Self, LocationError> {
        if !text.contains("://") {
            let path = Path::new(text);
            return match path.is_absolute() {
                true => Ok(Self::Directory(path.to_owned())),
                false => Err(LocationError::Relative(text.chars().take(200).collect())),
            };
        }
        let url = Url::parse(text).map_err(|_| LocationError::Url(redact(text)))?;
        match url.scheme() {
            "https" | "http" if url.has_host() => Ok(Self::Web(url)),
            "file" => {
                let path = url.to_file_path().map_err(|()| LocationError::Url(redact(text)))?;
                Ok(Self::Directory(path))
            }
            "https" | "http" => Err(LocationError::Url(redact(text))),
            other => Err(LocationError::Scheme(other.to_owned())),
        }
    }
}

impl fmt::Display for Location {
    /// Omits the username, password and query.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Web(url) => f.write_str(&display_url(url)),
            Self::Directory(path) => write!(f, "{}", path.display()),
        }
    }
}

impl fmt::Debug for Location {
    /// Redacts like [`fmt::Display`], so that printing the settings does not leak credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Location {
    /// Appends `document`, a URL path with an optional query. The base URL's own query, such as a
    /// mirror's token, is preserved. Queries are ignored for local paths.
    #[must_use]
    pub fn join(&self, document: &str) -> Self {
        let (document, query) = document.split_once('?').unwrap_or((document, ""));
        match self {
            Self::Web(base) => {
                let mut url = base.clone();
                let path = base.path().trim_end_matches('/');
                url.set_path(&format!("{path}/{document}"));
                if !query.is_empty() {
                    let own = base.query().map(|own| format!("{own}&")).unwrap_or_default();
                    url.set_query(Some(&format!("{own}{query}")));
                }
                Self::Web(url)
            }
            Self::Directory(base) => Self::Directory(below(base, document)),
        }
    }

    /// Returns the cache key: the full URL or path. Only its digest is written to disk.
    pub(crate) fn key(&self) -> String {
        match self {
            Self::Web(url) => url.to_string(),
            Self::Directory(path) => path.display().to_string(),
        }
    }
}

/// Joins a URL path to `base`. Uses the literal spelling if that file exists, and otherwise decodes
/// `%20` and `%3A`. `.` and `..` segments are dropped.
fn below(base: &Path, document: &str) -> PathBuf {
    let path = |text: &str| {
        let mut path = base.to_owned();
        // On Windows, a segment can also contain a backslash or a drive letter.
        let parts = text.split(std::path::is_separator).flat_map(|it| Path::new(it).components());
        path.extend(parts.filter(|part| matches!(part, std::path::Component::Normal(_))));
        path
    };
    let spelled = path(document);
    if spelled.exists() || !document.contains('%') {
        return spelled;
    }
    path(&document.replace("%20", " ").replace("%3A", ":"))
}

/// Formats a URL for display, without credentials or query.
pub(crate) fn display_url(url: &Url) -> String {
    let mut url = url.clone();
    // Both fail only for URLs without a host, which have no credentials either.
    let _ = url.set_username("");
    let _ = url.set_password(None);
    url.set_query(None);
    url.set_fragment(None);
    url.to_string()
}

/// Removes possible credentials from an invalid URL.
fn redact(text: &str) -> String {
    let rest = text.rsplit('@').next().unwrap_or_default();
    let rest = rest.split('?').next().unwrap_or_default();
    rest.chars().take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use kedge_feeds::Source;

    #[test]
    fn accepts_only_urls_and_absolute_paths() {
        let web: Location = "https://user:secret@mirror.example/feeds/?token=x".parse().unwrap();
        assert_eq!(web.to_string(), "https://mirror.example/feeds/");
        assert_eq!(format!("{web:?}"), web.to_string());
        let joined = web.join("GitHub%20Actions/all.zip");
        assert_eq!(joined.to_string(), "https://mirror.example/feeds/GitHub%20Actions/all.zip");
        let Location::Web(url) = joined else { panic!() };
        assert_eq!(url.query(), Some("token=x"));
        let Location::Web(url) = web.join("updates/?type=security") else { panic!() };
        assert_eq!((url.path(), url.query()), ("/feeds/updates/", Some("token=x&type=security")));
        let folder = Location::Directory("/srv/feeds".into());
        assert_eq!("file:///srv/feeds".parse::<Location>().unwrap(), folder);
        assert_eq!("/srv/feeds".parse::<Location>().unwrap(), folder);
        assert_eq!(
            folder.join("../../etc/passwd"),
            Location::Directory("/srv/feeds/etc/passwd".into())
        );
        for bad in ["srv/feeds", "ftp://x/y", "https://", "http://user:pw@"] {
            let error = bad.parse::<Location>().unwrap_err().to_string();
            assert!(!error.contains("pw"), "{error}");
        }
    }

    #[test]
    fn a_mirror_is_laid_out_by_host_and_path() {
        let mut options = crate::Options::new("/a".into(), "/b".into(), Timestamp(0));
        options.mirror = Some("http://127.0.0.1:8000/m".parse().unwrap());
        let alma = options.base(Source::named("alma").unwrap()).join("a/b.tar.gz");
        let expect = "http://127.0.0.1:8000/m/github.com/AlmaLinux/osv-database/a/b.tar.gz";
        assert_eq!(alma.to_string(), expect);
    }
}
