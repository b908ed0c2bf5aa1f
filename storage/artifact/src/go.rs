//! The parts of a Go module that the linker kept. Go omits uncalled functions, so a binary can
//! contain a vulnerable module without the vulnerable code.

use crate::name_set::{self, NameSet, Names};
use serde::{Deserialize, Serialize};

/// The code of one module across all binaries that contain it. A field is unknown if it is unknown
/// for any binary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoCode {
    /// Target platforms, such as `linux/amd64`. Sorted; empty if unknown.
    pub platforms: Vec<String>,
    /// Package paths inside the module; `None` if unknown.
    pub packages: Option<NameSet>,
    /// Functions, each with its package; `None` if unknown.
    pub functions: Option<NameSet>,
}

impl GoCode {
    /// Merges the module's code from another binary.
    pub fn add(&mut self, other: &Self) {
        if self == other {
            return;
        }
        if self.platforms.is_empty() || other.platforms.is_empty() {
            self.platforms.clear();
        } else {
            self.platforms.extend_from_slice(&other.platforms);
            self.platforms.sort();
            self.platforms.dedup();
        }
        let union = |own: &Option<NameSet>, other: &Option<NameSet>| {
            own.as_ref().zip(other.as_ref()).and_then(|(own, other)| own.union(other))
        };
        self.packages = union(&self.packages, &other.packages);
        self.functions = union(&self.functions, &other.functions);
    }

    /// Decodes the name sets for lookups. Returns `None` if they are unknown.
    #[must_use]
    pub fn open(&self) -> Option<DecodedGoCode> {
        let packages = self.packages.as_ref()?.open()?;
        let functions = self.functions.as_ref().and_then(NameSet::open);
        Some(DecodedGoCode { packages, functions })
    }
}

/// The decoded names of a [`GoCode`].
#[derive(Debug, Clone)]
pub struct DecodedGoCode {
    packages: Names,
    functions: Option<Names>,
}

impl DecodedGoCode {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.packages.is_empty()
    }

    /// Returns true if the package may be present, and false if it is certainly absent. `path` is
    /// relative to the module.
    #[must_use]
    pub fn has_package(&self, path: &str) -> bool {
        self.packages.has(package_hash(path))
    }

    /// Returns true if the function (`Parse`, `URL.Parse`) may be present, and false if it is
    /// certainly absent.
    #[must_use]
    pub fn has_function(&self, path: &str, name: &str) -> bool {
        let hash = name_set::combine_hashes(
            name_set::hash_part(path.as_bytes()),
            name_set::hash_part(name.as_bytes()),
        );
        self.functions.as_ref().is_none_or(|functions| functions.has(hash))
    }
}

/// Returns the lookup hash of a package path.
#[must_use]
pub fn package_hash(path: &str) -> u32 {
    name_set::combine_hashes(name_set::hash_part(path.as_bytes()), 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::name_set::{combine_hashes, hash_part};

    fn code(platform: &str, functions: &[&str]) -> GoCode {
        let hashes = functions
            .iter()
            .map(|name| combine_hashes(hash_part(b"http2"), hash_part(name.as_bytes())));
        GoCode {
            platforms: vec![platform.to_owned()],
            packages: Some(NameSet::of(vec![package_hash("http2")])),
            functions: Some(NameSet::of(hashes.collect())),
        }
    }

    #[test]
    fn code_of_several_binaries_is_merged() {
        let mut both = code("windows/amd64", &["Server.Serve"]);
        both.add(&code("linux/amd64", &["Client.Do"]));
        assert_eq!(both.platforms, ["linux/amd64", "windows/amd64"]);
        let open = both.open().unwrap();
        assert!(open.has_package("http2") && !open.has_package("html") && !open.is_empty());
        assert!(open.has_function("http2", "Server.Serve"));
        assert!(open.has_function("http2", "Client.Do"));
        assert!(!open.has_function("html", "Client.Do") && !open.has_function("http2", "Parse"));
    }

    #[test]
    fn unknown_for_one_binary_is_unknown_for_all() {
        let mut both = code("linux/amd64", &["Client.Do"]);
        both.add(&GoCode::default());
        assert_eq!(both, GoCode::default());
        assert!(both.open().is_none());
        let mut large = code("linux/amd64", &["Client.Do"]);
        large.functions = None;
        assert!(large.open().unwrap().has_function("http2", "Parse"));
    }
}
