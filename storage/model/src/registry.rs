//! Registry credentials.

use crate::tokens::AccountName;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// A stored credential: how to authenticate to a registry host, for all or some repositories.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registry {
    pub account: AccountName,
    /// `host[:port]`, `host/path`, or `host/path/*`.
    pub registry: String,
    /// Display name; defaults to `registry`.
    pub name: String,
    pub kind: RegistryKind,
    pub user: String,
    /// Password, encrypted with the account's data key; empty for none. Never leaves the node.
    pub sealed_password: Vec<u8>,
    pub verify_tls: bool,
    pub created_at: Timestamp,
    pub last_updated: Timestamp,
}

/// The authentication method of a registry. Variants are stored by position, so only append. All
/// variants except `DockerV2` require cluster version 8.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistryKind {
    /// User name and password, or none (`docker_v2`).
    DockerV2,
    /// Amazon ECR: an access key and its secret, or a role.
    AwsEcr,
    /// Azure Container Registry: credentials or an Azure identity.
    Acr,
    /// Google Artifact Registry: a key file or a Google identity.
    Gcr,
}

impl RegistryKind {
    pub const ALL: [Self; 4] = [Self::DockerV2, Self::AwsEcr, Self::Acr, Self::Gcr];

    /// Returns the name used in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::DockerV2 => "docker_v2",
            Self::AwsEcr => "awsecr",
            Self::Acr => "acr",
            Self::Gcr => "gcr",
        }
    }

    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == name)
    }
}

impl Registry {
    /// Returns the host with its port.
    #[must_use]
    pub fn host(&self) -> &str {
        self.registry.split('/').next().unwrap_or(&self.registry)
    }

    /// Returns the number of literal path segments that match `host/repository`, or `None` if the
    /// entry does not match. Only whole segments match: `h/team` matches `h/team/app` but not
    /// `h/team-b/app`. A `*` must be a whole segment.
    #[must_use]
    pub fn fit(&self, host: &str, repository: &str) -> Option<usize> {
        let mut entry = self.registry.split('/');
        if entry.next() != Some(host) {
            return None;
        }
        let mut path = repository.split('/');
        let mut fixed = 0;
        for segment in entry {
            match (segment, path.next()) {
                ("*", Some(_)) => return Some(fixed),
                (segment, Some(part)) if segment == part => fixed += 1,
                _ => return None,
            }
        }
        Some(fixed)
    }
}

/// Returns the entry with the longest match for `host/repository`, in whole path segments.
#[must_use]
pub fn best_fit<'a>(
    entries: impl IntoIterator<Item = &'a Registry>,
    host: &str,
    repository: &str,
) -> Option<&'a Registry> {
    entries
        .into_iter()
        .filter_map(|entry| Some((entry.fit(host, repository)?, entry.registry.len(), entry)))
        .max_by_key(|(fixed, bytes, entry)| (*fixed, *bytes, std::cmp::Reverse(&entry.registry)))
        .map(|(_, _, entry)| entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(registry: &str) -> Registry {
        Registry {
            account: "a".into(),
            registry: registry.into(),
            name: registry.into(),
            kind: RegistryKind::DockerV2,
            user: String::new(),
            sealed_password: Vec::new(),
            verify_tls: true,
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
        }
    }

    #[test]
    fn longest_match_on_whole_segments() {
        let entries = [
            entry("h.io"),
            entry("h.io/team"),
            entry("h.io/team/*"),
            entry("h.io/team/app"),
            entry("h.io/team/app/*"),
            entry("other.io/*"),
        ];
        let best = |repository: &str| {
            best_fit(&entries, "h.io", repository).map(|found| found.registry.as_str())
        };
        assert_eq!(best("x/y"), Some("h.io"));
        assert_eq!(best("team-b/app"), Some("h.io"), "a prefix of a segment is no match");
        assert_eq!(best("team"), Some("h.io/team"));
        assert_eq!(best("team/x"), Some("h.io/team/*"));
        assert_eq!(best("team/app"), Some("h.io/team/app"));
        assert_eq!(best("team/app/deep/er"), Some("h.io/team/app/*"));
        assert_eq!(best_fit(&entries, "h.io.evil", "team/app"), None);
        assert_eq!(best_fit(&entries, "h.io:5000", "team/app"), None);
    }
}
