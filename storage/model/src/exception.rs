//! Exceptions: accepted risks, each with a reason, an owner and an optional expiry.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
const LEVEL: u32 = 8;

/// An accepted risk. There is at most one exception per vulnerability, package and scope. A new
/// exception replaces the existing exception.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exception {
    pub account: AccountName,
    /// Derived from `subject`.
    pub id: String,
    pub subject: Subject,
    pub reason: String,
    /// The responsible person or team.
    pub owner: String,
    /// Expiry time.
    pub expires_at: Option<Timestamp>,
    /// Whether the covered images were re-evaluated after expiry.
    pub is_ended: bool,
    /// When the exception was created or replaced.
    pub created_at: Timestamp,
    pub created_by: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subject {
    /// ID or alias.
    pub vulnerability: String,
    /// A package URL. A URL without a version matches all versions, and an empty string matches
    /// every package.
    pub package: String,
    pub scope: Scope,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    Account,
    /// Images with a tag in this `registry/repository`.
    Repository(String),
    Image(Digest),
}

impl Subject {
    #[must_use]
    pub fn id(&self) -> String {
        let scope = match &self.scope {
            Scope::Account => String::new(),
            Scope::Repository(name) => name.clone(),
            Scope::Image(digest) => digest.to_string(),
        };
        let vulnerability = self.vulnerability.to_ascii_uppercase();
        let named = format!("{vulnerability}\0{}\0{scope}", self.package);
        Digest::of(named.as_bytes()).hex()[..ID_CHARS].to_owned()
    }
}

/// Length of an ID; long enough to be unique in an account.
const ID_CHARS: usize = 16;

impl Exception {
    /// Returns true if the exception has not expired at `now`.
    #[must_use]
    pub fn is_active_at(&self, now: Timestamp) -> bool {
        self.expires_at.is_none_or(|end| now < end)
    }
}

/// Exception commands. `images` lists the covered images that the proposer knows of, at most
/// `EXCEPTION_IMAGES_MAX`. These images are re-evaluated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Put {
        account: AccountName,
        subject: Subject,
        reason: String,
        owner: String,
        /// Expiry time.
        expires_at: Option<Timestamp>,
        images: Vec<Digest>,
    },
    Delete {
        account: AccountName,
        id: String,
        images: Vec<Digest>,
    },
    /// Records that an exception has expired.
    End {
        account: AccountName,
        id: String,
        images: Vec<Digest>,
    },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Exception(Box<Exception>),
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::Put { account, .. } => Needs::Account(account, Permission::CreateVulnAnnotation),
            Self::Delete { account, .. } => {
                Needs::Account(account, Permission::DeleteVulnAnnotation)
            }
            Self::End { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Delete { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_derived_from_the_subject() {
        let subject = |vulnerability: &str, package: &str, scope| Subject {
            vulnerability: vulnerability.into(),
            package: package.into(),
            scope,
        };
        let one = subject("CVE-2030-1", "pkg:deb/debian/a", Scope::Account);
        assert_eq!(one.id(), subject("cve-2030-1", "pkg:deb/debian/a", Scope::Account).id());
        let others = [
            subject("CVE-2030-2", "pkg:deb/debian/a", Scope::Account),
            subject("CVE-2030-1", "", Scope::Account),
            subject("CVE-2030-1", "pkg:deb/debian/a", Scope::Repository("q.io/a".into())),
        ];
        assert!(others.iter().all(|other| other.id() != one.id()));
        assert_eq!(one.id().len(), ID_CHARS);
    }
}
