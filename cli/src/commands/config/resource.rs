//! One object of the configuration, independent of its kind.

use super::kinds::{Kind, Settings};
use super::secrets::SecretReference;
use crate::exit::Failure;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

/// Identifies a resource. Keys sort in the order in which resources are created.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Key {
    pub(crate) kind: Kind,
    /// Empty for a kind that belongs to no account.
    pub(crate) account: String,
    pub(crate) name: String,
}

impl Key {
    pub(crate) fn new(kind: Kind, account: &str, name: &str) -> Self {
        let account = if kind.is_in_account() { account } else { "" };
        Self { kind, account: account.to_owned(), name: name.to_owned() }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} '{}'", self.kind.noun(), self.name)?;
        if self.kind.is_in_account() {
            write!(f, " in {}", self.account)?;
        }
        Ok(())
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Resource {
    pub(crate) key: Key,
    /// The settings without default values, so that equal settings are equal values.
    pub(crate) spec: Value,
    pub(crate) secrets: BTreeMap<String, SecretReference>,
    /// The node's ID of the object, if its operations do not take the name.
    pub(crate) id: String,
    /// Empty for a resource that was read from a node.
    pub(crate) origin: Origin,
}

impl Resource {
    /// Creates a resource whose secrets refer to environment variables.
    pub(crate) fn new<S: Settings>(account: &str, name: &str, settings: &S) -> Self {
        let key = Key::new(S::KIND, account, name);
        let mut resource = Self {
            key,
            spec: settings.to_spec(),
            secrets: BTreeMap::new(),
            id: String::new(),
            origin: Origin::default(),
        };

        for secret in settings.required_secrets() {
            resource = resource.with_secret(secret);
        }
        resource
    }

    pub(crate) fn with_secret(mut self, name: &str) -> Self {
        self.secrets.insert(name.to_owned(), SecretReference::variable(&self.key, name));
        self
    }

    pub(crate) fn with_id(self, id: String) -> Self {
        Self { id, ..self }
    }

    pub(crate) fn settings<S: Settings>(&self) -> Result<S, Failure> {
        S::deserialize(&self.spec).map_err(|error| Failure::error(format!("{}: {error}", self.key)))
    }

    /// Returns a problem in a field, such as `spec.roles[0].role`.
    pub(crate) fn problem(&self, field: &str, message: impl fmt::Display) -> Problem {
        Problem { key: Some(self.key.clone()), ..self.origin.problem(field, message) }
    }
}

/// The place of a resource in a file.
#[derive(Debug, Clone, Default)]
pub(crate) struct Origin {
    pub(crate) path: PathBuf,
    /// The line of each field. The empty field is the document.
    pub(crate) lines: BTreeMap<String, u64>,
}

impl Origin {
    /// Returns the line of the field, or of the nearest field around it.
    fn line(&self, field: &str) -> u64 {
        let mut fields = std::iter::successors(Some(field), |field| {
            (!field.is_empty()).then(|| &field[..field.rfind(['.', '[']).unwrap_or(0)])
        });
        fields.find_map(|field| self.lines.get(field)).copied().unwrap_or(1)
    }

    pub(crate) fn problem(&self, field: &str, message: impl fmt::Display) -> Problem {
        let place = format!("{}:{}", self.path.display(), self.line(field));
        let separator = if field.is_empty() { "" } else { ": " };

        Problem { key: None, text: format!("{place}: {field}{separator}{message}") }
    }
}

/// An error in a file, with its line and field.
#[derive(Debug, Clone)]
pub(crate) struct Problem {
    /// The resource, if it could be read.
    pub(crate) key: Option<Key>,
    pub(crate) text: String,
}
