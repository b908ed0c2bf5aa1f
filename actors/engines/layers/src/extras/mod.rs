//! Optional analyzers: secret search, content search, file retrieval, user accounts, malware
//! scanning and package file verification.
//!
//! All analyzers share the single pass over a layer. [`Taps`] passes each file body to them in
//! chunks, and a body is buffered whole only if that specific file is needed. `squash` then
//! combines the results of all layers. Each analyzer is disabled by default and reports how
//! complete its results are.
//!
//! Secret values and password hashes never leave this module.

pub mod accounts;
pub mod content;
pub mod limits;
pub mod malware;
pub mod modes;
pub mod secrets;

mod keep;
mod package_files;
mod spec;
mod squash;
mod taps;

pub use content::{ContentSearch, PatternError};
pub use malware::{BodyScan, MalwareScanner, Verdict};
pub use secrets::{RulesError, SecretSearch};
pub use spec::{ExtrasError, ExtrasSpec};
pub(crate) use squash::{SquashView, join};
pub use taps::{LayerExtras, Taps};

use kedge_artifact::digest::Digest;
use std::fmt::Write as _;
use std::sync::Arc;

/// The enabled analyzers; none by default.
#[derive(Debug, Clone, Default)]
pub struct ExtrasOptions {
    pub secrets: Option<Arc<SecretSearch>>,
    /// User-defined regular expressions.
    pub content: Option<Arc<ContentSearch>>,
    pub retrieve: Option<Arc<Retrieve>>,
    pub accounts: bool,
    pub malware: Option<MalwareScanner>,
    /// Whether to verify files against their packages' checksums.
    pub package_files: bool,
}

/// The files whose content is retrieved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Retrieve {
    paths: Vec<String>,
    bytes_max: u64,
}

/// An invalid list of files to retrieve.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RetrieveError {
    #[error("too many files to retrieve: {found} (limit: {max})")]
    Many { found: usize, max: usize },
    #[error(
        "the configured size limit for retrieved files is {found} bytes, but it must be at most \
         {max} bytes"
    )]
    Large { found: u64, max: u64 },
    #[error("cannot retrieve '{0}' because it is not an absolute file path")]
    Path(String),
    #[error(
        "cannot retrieve '{0}' because it contains password hashes; the accounts analyzer lists \
         user accounts without their hashes"
    )]
    Secret(String),
}

impl Retrieve {
    /// Creates a list from absolute paths, with a limit of `bytes_max` per file.
    pub fn new<'a>(
        paths: impl IntoIterator<Item = &'a str>,
        bytes_max: u64,
    ) -> Result<Self, RetrieveError> {
        if bytes_max > limits::RETRIEVED_FILE_BYTES_MAX {
            let max = limits::RETRIEVED_FILE_BYTES_MAX;
            return Err(RetrieveError::Large { found: bytes_max, max });
        }
        let mut plain = Vec::new();
        for path in paths {
            let found = path.strip_prefix('/').filter(|rest| !rest.is_empty());
            let clean = found
                .and_then(|rest| crate::links::normalize_path(rest.as_bytes()).ok())
                .filter(|clean| Some(clean.as_ref()) == found)
                .ok_or_else(|| RetrieveError::Path(path.chars().take(200).collect()))?;
            if accounts::holds_hashes(&clean) {
                return Err(RetrieveError::Secret(path.to_owned()));
            }
            plain.push(clean.into_owned());
        }
        plain.sort();
        plain.dedup();
        match plain.len() {
            found if found > limits::RETRIEVED_FILES_MAX => {
                Err(RetrieveError::Many { found, max: limits::RETRIEVED_FILES_MAX })
            }
            _ => Ok(Self { paths: plain, bytes_max }),
        }
    }

    /// Paths without leading slash, sorted.
    #[must_use]
    pub fn paths(&self) -> &[String] {
        &self.paths
    }

    #[must_use]
    pub const fn bytes_max(&self) -> u64 {
        self.bytes_max
    }

    fn wants(&self, path: &str) -> bool {
        self.paths.binary_search_by(|wanted| wanted.as_str().cmp(path)).is_ok()
    }
}

/// Increment when the same layer and options produce a different result.
const VERSION: u32 = 1;

impl ExtrasOptions {
    #[must_use]
    pub fn is_off(&self) -> bool {
        self.secrets.is_none()
            && self.content.is_none()
            && self.retrieve.is_none()
            && !self.accounts
            && self.malware.is_none()
            && !self.package_files
    }

    /// Returns the part of a layer's cache key that depends on these options. Empty if all
    /// analyzers are disabled.
    #[must_use]
    pub fn key(&self) -> String {
        if self.is_off() {
            return String::new();
        }
        let mut text = format!("{VERSION}\n{}\n", self.accounts);
        if let Some(secrets) = &self.secrets {
            let _ = writeln!(text, "secrets {}", secrets.version());
        }
        if let Some(content) = &self.content {
            for (name, regex) in content.patterns() {
                let _ = writeln!(text, "content {name:?} {regex:?}");
            }
        }
        if let Some(retrieve) = &self.retrieve {
            let _ = writeln!(text, "retrieve {:?} {}", retrieve.paths, retrieve.bytes_max);
        }
        if let Some(malware) = &self.malware {
            let _ = writeln!(text, "malware {:?} {:?}", malware.name(), malware.version());
        }
        if self.package_files {
            text.push_str("package files\n");
        }
        Digest::of(text.as_bytes()).hex()[..16].to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_files() {
        let list = Retrieve::new(["/etc/passwd", "/a", "/etc/passwd"], 10).unwrap();
        assert_eq!(list.paths(), ["a", "etc/passwd"]);
        assert!(list.wants("a") && !list.wants("etc"));
        for bad in ["", "/", "etc/passwd", "/etc/../etc/passwd", "/a//b", "/a/"] {
            assert!(matches!(Retrieve::new([bad], 10), Err(RetrieveError::Path(_))), "{bad}");
        }
        for secret in ["/etc/shadow", "/etc/gshadow", "/etc/shadow-"] {
            assert!(matches!(Retrieve::new([secret], 10), Err(RetrieveError::Secret(_))));
        }
        let many: Vec<String> =
            (0..=limits::RETRIEVED_FILES_MAX).map(|n| format!("/{n}")).collect();
        let error = Retrieve::new(many.iter().map(String::as_str), 10).unwrap_err();
        assert!(error.to_string().contains("too many files to retrieve"));
        let error = Retrieve::new(["/a"], u64::MAX).unwrap_err();
        assert!(error.to_string().contains("size limit for retrieved files"));
    }

    #[test]
    fn the_key_changes_with_the_options() {
        let off = ExtrasOptions::default();
        assert_eq!(off.key(), "");
        let accounts = ExtrasOptions { accounts: true, ..off.clone() };
        let secrets = ExtrasOptions { secrets: Some(SecretSearch::builtin()), ..off.clone() };
        let both = ExtrasOptions { accounts: true, ..secrets.clone() };
        let kept = Retrieve::new(["/a"], 10).unwrap();
        let kept = ExtrasOptions { retrieve: Some(Arc::new(kept)), ..off };
        let keys = [accounts.key(), secrets.key(), both.key(), kept.key()];
        let distinct: std::collections::HashSet<&String> = keys.iter().collect();
        assert_eq!(distinct.len(), keys.len());
        assert_eq!(both.key(), both.clone().key());
    }
}
