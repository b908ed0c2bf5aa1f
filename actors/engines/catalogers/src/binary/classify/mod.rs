//! Classifiers identify a binary and its version from its file name and a pattern over its bytes.
//! They cover binaries that no package manager installed.
//!
//! Classifiers are data: those of the product catalog, plus user files. `rules` parses and
//! validates them, and `scan` applies them to a file. Matching takes time linear in the file size
//! for any pattern.

mod rules;
mod scan;
#[cfg(test)]
mod tests;

pub use self::rules::{ClassifierError, Classifiers};
pub(super) use self::scan::ClassifierScan;

use std::sync::{Arc, LazyLock};

static PARSED: LazyLock<Arc<Classifiers>> = LazyLock::new(|| {
    // A test fully validates the catalog, so the empty fallback occurs only in a broken build.
    Arc::new(Classifiers::of_catalog().unwrap_or_default())
});

/// The built-in classifiers, combined with those from an optional user file.
#[derive(Debug, Clone, Default)]
pub struct UserClassifiers(Option<Arc<UserFile>>);

#[derive(Debug)]
struct UserFile {
    text: String,
    own: Vec<String>,
    all: Arc<Classifiers>,
}

impl UserClassifiers {
    /// Parses a user's classifier file. See [`Classifiers::parse`] for the signature requirement.
    ///
    /// # Errors
    /// Fails like [`Classifiers::parse`], or if the user's and the built-in classifiers together
    /// exceed `CLASSIFIERS_MAX`.
    pub fn parse(bytes: &[u8]) -> Result<Self, ClassifierError> {
        let own = Classifiers::parse(bytes)?;
        let names = own.names().map(str::to_owned).collect();
        let all = Arc::new(Classifiers::of_catalog()?.extended(own)?);
        let text = String::from_utf8_lossy(bytes).into_owned();
        Ok(Self(Some(Arc::new(UserFile { text, own: names, all }))))
    }

    /// Returns the user's file, to pass to another process; empty if there is none.
    #[must_use]
    pub fn text(&self) -> &str {
        self.0.as_ref().map_or("", |loaded| &loaded.text)
    }

    /// Returns the names of the classifiers in the user's file.
    #[must_use]
    pub fn own(&self) -> &[String] {
        self.0.as_ref().map_or(&[], |loaded| &loaded.own)
    }

    #[must_use]
    pub fn all(&self) -> &Arc<Classifiers> {
        self.0.as_ref().map_or_else(|| built_in(), |loaded| &loaded.all)
    }

    /// Returns the suffix for the cataloger version; empty without a user file.
    #[must_use]
    pub fn version(&self) -> String {
        let digest = self.0.as_ref().and_then(|loaded| loaded.all.digest().get(..12));
        digest.map(|digest| format!("+{digest}")).unwrap_or_default()
    }
}

/// Returns the parsed built-in classifiers.
#[must_use]
pub fn built_in() -> &'static Arc<Classifiers> {
    &PARSED
}
