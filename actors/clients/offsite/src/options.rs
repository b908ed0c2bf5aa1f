//! Storage locations and S3 settings.

use crate::limits::CREDENTIALS_BYTES_MAX;
use kedge_egress::signature::Keys;
use serde::{Deserialize, Serialize};
use std::io::Read as _;
use std::path::PathBuf;
use url::Url;
use zeroize::Zeroizing;

/// S3 connection settings. The field names are the keys in the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// The store's URL; empty for Amazon S3 in `region`.
    pub endpoint: String,
    pub region: String,
    /// An AWS credentials file with `aws_access_key_id` and `aws_secret_access_key`.
    pub credentials_file: PathBuf,
    /// Use this machine's AWS role instead of a credentials file.
    pub use_role: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            endpoint: String::new(),
            region: "us-east-1".into(),
            credentials_file: PathBuf::new(),
            use_role: false,
        }
    }
}

/// A storage location from the settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Location {
    Directory(PathBuf),
    Bucket { bucket: String, prefix: String },
}

impl Location {
    /// Parses `/directory` or `s3://BUCKET/PREFIX`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let Some(rest) = text.strip_prefix("s3://") else {
            let path = PathBuf::from(text);
            return match path.is_absolute() {
                true => Ok(Self::Directory(path)),
                false => {
                    Err(format!("'{text}' is neither an absolute path nor s3://BUCKET/PREFIX"))
                }
            };
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_plain = |text: &str| {
            text.bytes()
                .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_' | b'/'))
        };
        if bucket.is_empty() || !is_plain(bucket) || !is_plain(prefix) {
            return Err(format!(
                "invalid S3 location '{text}'; expected s3://BUCKET/PREFIX with only letters, \
                 digits, '.', '-', '_' and '/'"
            ));
        }
        let prefix = prefix.trim_matches('/');
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(Self::Bucket { bucket: bucket.to_owned(), prefix })
    }
}

impl Options {
    /// Validates the settings for a location, without network access.
    ///
    /// # Errors
    /// A user-facing description of the problem.
    pub fn check(&self, place: &str) -> Result<(), String> {
        match Location::parse(place)? {
            Location::Directory(_) => Ok(()),
            Location::Bucket { .. } => {
                self.url()?;
                match (self.credentials_file.as_os_str().is_empty(), self.use_role) {
                    (true, false) => {
                        Err("an S3 location requires credentials_file or use_role".to_owned())
                    }
                    (false, true) => {
                        Err("set either credentials_file or use_role, not both".to_owned())
                    }
                    (true, true) | (false, false) => Ok(()),
                }
            }
        }
    }

    /// Returns true if the caller must supply the keys of the machine's role to open this location.
    #[must_use]
    pub fn needs_role(&self, place: &str) -> bool {
        self.use_role && matches!(Location::parse(place), Ok(Location::Bucket { .. }))
    }

    pub(crate) fn url(&self) -> Result<Url, String> {
        let text = match self.endpoint.as_str() {
            "" if self.region.starts_with("cn-") => {
                format!("https://s3.{}.amazonaws.com.cn", self.region)
            }
            "" => format!("https://s3.{}.amazonaws.com", self.region),
            given => given.to_owned(),
        };
        let url = Url::parse(&text)
            .map_err(|error| format!("endpoint '{text}' is not a valid URL: {error}"))?;
        let is_plain = url.username().is_empty() && url.password().is_none();
        match matches!(url.scheme(), "http" | "https") && url.has_host() && is_plain {
            true => Ok(url),
            false => {
                Err("endpoint must be an http:// or https:// URL with a host and no credentials"
                    .to_owned())
            }
        }
    }

    /// Reads the credentials file. Keys can be rotated at any time, so the file is read for every
    /// use of the store.
    pub(crate) fn keys(&self) -> Result<Keys, String> {
        let place = self.credentials_file.display();
        let failed =
            |error: std::io::Error| format!("cannot read credentials_file {place}: {error}");
        let file = std::fs::File::open(&self.credentials_file).map_err(failed)?;
        let mut text = Zeroizing::new(String::new());
        file.take(CREDENTIALS_BYTES_MAX).read_to_string(&mut text).map_err(failed)?;
        keys_in(&text).ok_or_else(|| {
            format!(
                "credentials_file {place} must contain aws_access_key_id and \
                 aws_secret_access_key, without role_arn"
            )
        })
    }
}

/// Parses the default profile if it has an access key, and otherwise the first profile that has one. Returns
/// `None` for a profile that assumes a role, because its key is another identity.
fn keys_in(text: &str) -> Option<Keys> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let value = |profile: &[&str], name: &str| {
        profile.iter().find_map(|line| {
            let (key, value) = line.split_once('=')?;
            (key.trim() == name).then(|| Zeroizing::new(value.trim().to_owned()))
        })
    };

    let default =
        lines.iter().position(|line| *line == "[default]").map(|index| &lines[index + 1..]);
    let is_header = |line: &&str| line.starts_with('[');
    let default = default.and_then(|rest| rest.split(is_header).next());

    let mut profiles = default.into_iter().chain(lines.split(is_header));
    let (profile, id) = profiles.find_map(|it| Some((it, value(it, "aws_access_key_id")?)))?;
    if value(profile, "role_arn").is_some() {
        return None;
    }

    Some(Keys {
        id: id.to_string(),
        secret: value(profile, "aws_secret_access_key")?,
        session: value(profile, "aws_session_token"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places() {
        let bucket = |bucket: &str, prefix: &str| {
            Ok(Location::Bucket { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
        };
        assert_eq!(Location::parse("/backup"), Ok(Location::Directory("/backup".into())));
        assert_eq!(Location::parse("s3://b"), bucket("b", ""));
        assert_eq!(Location::parse("s3://b/kedge/prod/"), bucket("b", "kedge/prod/"));
        for bad in ["", "backup", "s3://", "s3:///x", "s3://b/a b", "s3://b/%2e", "https://x/b"] {
            assert!(Location::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn settings_of_a_bucket_are_checked() {
        let options = |endpoint: &str, file: &str| Options {
            endpoint: endpoint.to_owned(),
            credentials_file: file.into(),
            ..Options::default()
        };
        let check = |endpoint: &str, file: &str| options(endpoint, file).check("s3://b");
        assert_eq!(check("", "/k"), Ok(()));
        assert_eq!(check("http://127.0.0.1:9000", "/k"), Ok(()));
        for (endpoint, file) in [("", ""), ("ftp://x", "/k"), ("x", "/k"), ("http://u:p@x", "/k")] {
            let error = check(endpoint, file).unwrap_err();
            assert!(!error.contains("u:p"), "{error}");
        }
        assert_eq!(Options::default().check("/folder"), Ok(()));
        let role = |file: &str| Options { use_role: true, ..options("", file) };
        assert!(role("").check("s3://b").is_ok() && role("/k").check("s3://b").is_err());
        assert!(role("").needs_role("s3://b") && !role("").needs_role("/folder"));
    }

    #[test]
    fn credentials_are_read_as_other_tools_write_them() {
        let keys =
            keys_in("# ours\n[default]\naws_access_key_id = AK\naws_secret_access_key=s=/+\n")
                .unwrap();
        assert_eq!(
            (keys.id.as_str(), keys.secret.as_str(), keys.session.is_none()),
            ("AK", "s=/+", true)
        );
        assert_eq!(format!("{keys:?}"), "Keys(AK)");
        assert!(keys_in("aws_access_key_id = AK").is_none());
    }

    #[test]
    fn the_default_profile_wins_unless_it_assumes_a_role() {
        let text = "[b]\naws_access_key_id=B\naws_secret_access_key=b\n\
                    [default]\naws_access_key_id=A\naws_secret_access_key=a\n";

        assert_eq!(keys_in(text).unwrap().id, "A");
        assert!(keys_in(&format!("{text}role_arn=arn:aws:iam::123456789012:role/r")).is_none());
    }

    #[test]
    fn keys_come_from_one_profile() {
        let other = "[b]\naws_access_key_id=B\naws_secret_access_key=b\naws_session_token=t";
        let keys = keys_in(&format!("[a]\naws_access_key_id=A\naws_secret_access_key=a\n{other}"));
        assert!(keys.unwrap().session.is_none());

        assert!(keys_in(&format!("[a]\naws_access_key_id=A\n{other}")).is_none());
        assert_eq!(keys_in(&format!("[default]\nregion=x\n{other}")).unwrap().id, "B");
    }
}
