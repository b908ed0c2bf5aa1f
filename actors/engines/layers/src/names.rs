//! A map that efficiently tests whether a path or one of its ancestors is a key.
//!
//! Hashing each prefix separately is quadratic in the path length, which takes minutes for a layer
//! with deep paths. Instead, one pass computes the hashes of all prefixes, and a prefix is looked
//! up only if its hash is present.

use crate::numbers::NumberMap;
use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::{BuildHasher as _, DefaultHasher, Hasher as _, RandomState};
use std::sync::LazyLock;

/// Random per process, to prevent crafted hash collisions.
static SEED: LazyLock<RandomState> = LazyLock::new(RandomState::new);

#[derive(Debug, Clone)]
pub(crate) struct PathMap<'a, V> {
    values: HashMap<Cow<'a, str>, V>,
    /// Number of keys with each [`PathHash`]. Only a prefilter for `values`.
    hashes: NumberMap<u64, u32>,
}

/// A path hash that is extended one component at a time.
#[derive(Debug, Clone)]
pub(crate) struct PathHash(DefaultHasher);

impl PathHash {
    pub(crate) fn root() -> Self {
        Self(SEED.build_hasher())
    }

    /// Returns the hash of the path with `component` appended.
    pub(crate) fn child(&self, component: &str) -> Self {
        let mut hasher = self.0.clone();
        hasher.write(component.as_bytes());
        hasher.write(b"/");
        Self(hasher)
    }

    fn of(path: &str) -> Self {
        let components = path.split('/').filter(|_| !path.is_empty());
        components.fold(Self::root(), |hash, component| hash.child(component))
    }

    fn value(&self) -> u64 {
        self.0.finish()
    }
}

impl<V> Default for PathMap<'_, V> {
    fn default() -> Self {
        Self { values: HashMap::new(), hashes: NumberMap::default() }
    }
}

impl<'a, V> PathMap<'a, V> {
    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(crate) fn insert(&mut self, path: Cow<'a, str>, value: V) {
        let hash = PathHash::of(&path).value();
        if self.values.insert(path, value).is_none() {
            *self.hashes.entry(hash).or_default() += 1;
        }
    }

    pub(crate) fn remove(&mut self, path: &str) {
        if self.values.remove(path).is_some() {
            forget(&mut self.hashes, path);
        }
    }

    /// Returns the value at `path`, given its precomputed hash.
    pub(crate) fn get(&self, path: &str, hash: &PathHash) -> Option<&V> {
        self.hashes.contains_key(&hash.value()).then(|| self.values.get(path)).flatten()
    }

    /// Returns true if `path` or an ancestor other than the root is a key. Linear in the length of
    /// `path`.
    pub(crate) fn contains_path_or_ancestor(&self, path: &str) -> bool {
        if self.is_empty() || path.is_empty() {
            return false;
        }
        let mut hash = PathHash::root();
        let mut end = 0;
        path.split('/').any(|component| {
            hash = hash.child(component);
            let prefix = &path[..end + component.len()];
            end = prefix.len() + 1;
            self.get(prefix, &hash).is_some()
        })
    }
}

fn forget(hashes: &mut NumberMap<u64, u32>, path: &str) {
    let hash = PathHash::of(path).value();
    match hashes.get_mut(&hash) {
        Some(count) if *count > 1 => *count -= 1,
        Some(_) => {
            hashes.remove(&hash);
        }
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ancestors_are_found_until_removed() {
        let mut map = PathMap::default();
        for path in ["usr/lib", "a", "a/b/c"] {
            map.insert(Cow::Borrowed(path), path.len());
        }
        map.insert(Cow::Borrowed("a"), 9);
        for (path, held) in [
            ("usr/lib", true),
            ("usr/lib/x/y", true),
            ("usr/lib64/x", false),
            ("usr", false),
            ("a/b", true),
            ("", false),
            ("b/a", false),
        ] {
            assert_eq!(map.contains_path_or_ancestor(path), held, "{path}");
        }
        assert_eq!(map.get("a", &PathHash::root().child("a")), Some(&9));
        map.remove("a");
        map.remove("never");
        assert!(!map.contains_path_or_ancestor("a/b") && map.contains_path_or_ancestor("a/b/c/d"));
        map.remove("usr/lib");
        map.remove("a/b/c");
        assert!(map.is_empty() && map.hashes.is_empty());
    }
}
