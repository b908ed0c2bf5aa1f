//! Serializable analyzer options, for configuration files and for the child process that reads
//! layers.

use super::limits::RETRIEVED_FILE_BYTES_MAX;
use super::{
    ContentSearch, ExtrasOptions, PatternError, Retrieve, RetrieveError, RulesError, SecretSearch,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Uncompiled [`ExtrasOptions`]. Omits the malware scanner, which needs a connection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtrasSpec {
    /// Enables the secret search and lists the disabled rules.
    pub secrets: Option<Vec<String>>,
    /// Named regular expressions; empty disables the content search.
    pub content: Vec<(String, String)>,
    /// Absolute paths of the files to retrieve; empty disables retrieval.
    pub retrieve: Vec<String>,
    /// Maximum size of one retrieved file.
    pub retrieve_bytes_max: u64,
    pub accounts: bool,
    /// Whether to verify files against their packages' checksums.
    pub package_files: bool,
}

/// Invalid analyzer options.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExtrasError {
    #[error(transparent)]
    Rules(#[from] RulesError),
    #[error(transparent)]
    Pattern(#[from] PatternError),
    #[error(transparent)]
    Retrieve(#[from] RetrieveError),
}

impl ExtrasSpec {
    /// Disables all analyzers and uses the default size limit for retrieved files.
    #[must_use]
    pub fn none() -> Self {
        Self { retrieve_bytes_max: RETRIEVED_FILE_BYTES_MAX, ..Self::default() }
    }

    /// Validates and compiles the options.
    pub fn compile(&self) -> Result<ExtrasOptions, ExtrasError> {
        let secrets = self.secrets.as_deref().map(SecretSearch::without).transpose()?;
        let patterns = self.content.iter().map(|(name, regex)| (name.as_str(), regex.as_str()));
        let content = ContentSearch::new(patterns)?;
        let paths = self.retrieve.iter().map(String::as_str);
        let retrieve = Retrieve::new(paths, self.retrieve_bytes_max)?;
        Ok(ExtrasOptions {
            secrets,
            content: (!self.content.is_empty()).then(|| Arc::new(content)),
            retrieve: (!self.retrieve.is_empty()).then(|| Arc::new(retrieve)),
            accounts: self.accounts,
            malware: None,
            package_files: self.package_files,
        })
    }
}

impl ExtrasOptions {
    /// Returns the serializable form, without the malware scanner.
    #[must_use]
    pub fn spec(&self) -> ExtrasSpec {
        let retrieve = self.retrieve.as_deref();
        let paths = retrieve.map(|list| list.paths().iter().map(|path| format!("/{path}")));
        ExtrasSpec {
            secrets: self.secrets.as_ref().map(|search| search.disabled_rules().to_vec()),
            content: self.content.as_ref().map_or_else(Vec::new, |it| it.patterns().to_vec()),
            retrieve: paths.map_or_else(Vec::new, Iterator::collect),
            retrieve_bytes_max: retrieve.map_or(RETRIEVED_FILE_BYTES_MAX, Retrieve::bytes_max),
            accounts: self.accounts,
            package_files: self.package_files,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spec_round_trips() {
        let spec = ExtrasSpec {
            secrets: Some(vec!["JWT".into()]),
            content: vec![("a".into(), "b+".into())],
            retrieve: vec!["/etc/os-release".into()],
            retrieve_bytes_max: 100,
            accounts: true,
            package_files: true,
        };
        let options = spec.compile().unwrap();
        assert_eq!(options.spec(), spec);
        assert_eq!(options.key(), options.spec().compile().unwrap().key());
        assert!(ExtrasSpec::none().compile().unwrap().is_off());
        assert_eq!(ExtrasSpec::none().compile().unwrap().spec(), ExtrasSpec::none());
    }

    #[test]
    fn each_part_is_checked() {
        let none = ExtrasSpec::none;
        let rules = ExtrasSpec { secrets: Some(vec!["X".into()]), ..none() };
        assert!(matches!(rules.compile(), Err(ExtrasError::Rules(_))));
        let content = ExtrasSpec { content: vec![("a".into(), "(".into())], ..none() };
        assert!(matches!(content.compile(), Err(ExtrasError::Pattern(_))));
        let files = ExtrasSpec { retrieve: vec!["a".into()], ..none() };
        assert!(matches!(files.compile(), Err(ExtrasError::Retrieve(_))));
    }
}
