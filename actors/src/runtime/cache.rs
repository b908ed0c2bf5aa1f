//! A disk cache for derived results such as layer facts and matches. It is neither replicated nor
//! backed up, and may be deleted at any time.

use crate::limits::{CACHE_BASES_MAX, CACHE_BYTES_MAX};
use crate::runtime::delta;
use crate::runtime::shared::{compress_sized, decompress};
use kedge_artifact::digest::Digest;
use kedge_cluster::blobs::Derived;
use kedge_sha256::Sha256;
use kedge_source::entries::{CHECKSUM_BYTES, Entries, is_intact, touch};
use std::fs;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The cache directory. An entry is zstd-compressed, or a delta against another entry. Cheap to
/// clone.
#[derive(Debug, Clone)]
pub struct Cache {
    entries: Entries,
    /// The latest full entry of each group; see [`Cache::put_similar`].
    bases: Arc<quick_cache::sync::Cache<[u8; 32], Base>>,
}

#[derive(Debug, Clone, Copy)]
struct Base {
    name: [u8; 32],
    /// Total size of the deltas against this entry.
    delta_bytes: u64,
}

impl Cache {
    /// Opens the cache, creating its directory if necessary.
    pub fn open(dir: impl Into<PathBuf>) -> io::Result<Self> {
        let dir = dir.into();
        fs::create_dir_all(&dir)?;
        Ok(Self {
            entries: Entries::new(dir),
            bases: Arc::new(quick_cache::sync::Cache::new(CACHE_BASES_MAX)),
        })
    }

    #[must_use]
    pub fn dir(&self) -> &Path {
        self.entries.dir()
    }

    /// Returns the name by which peers request an entry.
    #[must_use]
    pub fn name(key: &str) -> [u8; 32] {
        Sha256::digest(key.as_bytes())
    }

    fn path(&self, key: &str) -> PathBuf {
        self.path_of(&Self::name(key))
    }

    fn path_of(&self, name: &[u8; 32]) -> PathBuf {
        self.entries.path(name)
    }

    /// Returns the entry for `key`. A corrupt entry, or a delta without its base, is a miss.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Vec<u8>> {
        self.content(&Self::name(key))
    }

    fn content(&self, name: &[u8; 32]) -> Option<Vec<u8>> {
        let packed = self.packed(name)?;
        let Some(base) = delta::base_of(&packed) else { return unpack(name, &packed) };
        // A base is always marked as used after its delta, so that it is evicted last.
        let base = self.packed(&base).and_then(|packed| unpack(&base, &packed));
        let content = base.and_then(|base| delta::decode(&base, &packed).ok());
        if content.is_none() {
            let _ = fs::remove_file(self.path_of(name));
        }
        content
    }

    /// Verifies an entry, marks it as used, and returns the bytes after its checksum.
    fn packed(&self, name: &[u8; 32]) -> Option<Vec<u8>> {
        let read = self.entries.read(name);
        if read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData) {
            tracing::warn!(path = %self.path_of(name).display(), "removing corrupt cache entry");
        }
        read.ok()
    }

    /// Returns true if an entry exists, without verifying it.
    #[must_use]
    pub fn has(&self, key: &str) -> bool {
        self.path(key).exists()
    }

    /// Like [`Cache::has`], but also marks the entry as used.
    #[must_use]
    pub fn touch(&self, key: &str) -> bool {
        let Some(mut file) = touch(&self.path(key)) else { return false };
        base_of(&mut file).is_none_or(|base| touch(&self.path_of(&base)).is_some())
    }

    /// Stores an entry. A failure is only logged.
    pub fn put(&self, key: &str, bytes: &[u8]) {
        self.put_packed(&Self::name(key), &compress_sized(bytes));
    }

    /// Like [`Cache::put`], but stores only the difference from an earlier entry of `group` if that
    /// is much smaller. The group affects only the size of the entry, never its content.
    pub fn put_similar(&self, key: &str, group: &str, bytes: &[u8]) {
        let (name, group) = (Self::name(key), Self::name(group));
        // An existing entry may be the base of others, so it must not become a delta.
        let base = self.bases.get(&group).filter(|base| base.name != name && !self.has(key));
        let base = base.and_then(|base| self.put_delta(&name, base, bytes)).unwrap_or_else(|| {
            self.put(key, bytes);
            Base { name, delta_bytes: 0 }
        });
        self.bases.insert(group, base);
    }

    fn put_delta(&self, name: &[u8; 32], base: Base, bytes: &[u8]) -> Option<Base> {
        let packed = self.packed(&base.name)?;
        let budget = delta::budget(packed.len(), base.delta_bytes);
        let delta = delta::encode(&base.name, &unpack(&base.name, &packed)?, bytes, budget)?;
        self.put_packed(name, &delta);
        touch(&self.path_of(&base.name))?;
        Some(Base { delta_bytes: base.delta_bytes + delta.len() as u64, ..base })
    }

    fn put_packed(&self, name: &[u8; 32], packed: &[u8]) {
        if let Err(error) = self.entries.write(name, packed) {
            tracing::warn!(%error, dir = %self.dir().display(), "failed to write to the cache");
        }
    }

    /// Stores a raw entry from a peer; see [`Derived::read`]. Returns false if it is corrupt or a
    /// delta.
    #[must_use]
    pub fn put_stored(&self, key: &str, stored: &[u8]) -> bool {
        let is_whole = is_intact(stored) && delta::base_of(&stored[CHECKSUM_BYTES..]).is_none();
        if is_whole {
            self.put_packed(&Self::name(key), &stored[CHECKSUM_BYTES..]);
        }
        is_whole
    }

    /// Evicts the least recently used entries until the cache is within its limit, and removes
    /// leftover temporary files. Returns the number of files removed.
    pub fn shrink(&self) -> io::Result<u64> {
        self.shrink_to(CACHE_BYTES_MAX)
    }

    /// Like [`Cache::shrink`], with another limit.
    pub fn shrink_to(&self, bytes_max: u64) -> io::Result<u64> {
        self.entries.evict(|_| bytes_max)
    }

    /// Evicts the least recently used entries until `bytes` are freed or the cache is empty.
    pub(crate) fn free(&self, bytes: u64) -> io::Result<u64> {
        self.entries.evict(|total| total.saturating_sub(bytes))
    }
}

/// Returns the name of the base if a newly opened entry is a delta.
fn base_of(file: &mut fs::File) -> Option<[u8; 32]> {
    let mut header = [0; CHECKSUM_BYTES + delta::HEADER_BYTES];
    file.read_exact(&mut header).ok()?;
    delta::base_of(&header[CHECKSUM_BYTES..])
}

fn unpack(name: &[u8; 32], packed: &[u8]) -> Option<Vec<u8>> {
    decompress(Digest::from_bytes(*name), packed).ok()
}

impl Derived for Cache {
    fn read(
        &self,
        name: &[u8; 32],
        offset: u64,
        bytes_max: usize,
    ) -> io::Result<Option<(u64, Vec<u8>)>> {
        let mut file = match fs::File::open(self.path_of(name)) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        if base_of(&mut file).is_some() {
            // The peer may lack the base. It reads in pieces, so expand the entry once, on disk.
            let Some(content) = self.content(name) else { return Ok(None) };
            self.put_packed(name, &compress_sized(&content));
            file = fs::File::open(self.path_of(name))?;
        }
        let total_bytes = file.metadata()?.len();
        file.seek(SeekFrom::Start(offset))?;
        let mut bytes = Vec::new();
        file.take(bytes_max as u64).read_to_end(&mut bytes)?;
        Ok(Some((total_bytes, bytes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::delta::tests::noise;
    use kedge_source::entries::BLOCK_BYTES;
    use std::time::SystemTime;

    fn size(cache: &Cache, key: &str) -> u64 {
        fs::metadata(cache.path(key)).unwrap().len()
    }

    fn with_delta() -> (tempfile::TempDir, Cache) {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        cache.put_similar("base", "group", &noise(0..100));
        cache.put_similar("delta", "group", &noise(1..101));
        assert!(size(&cache, "delta") < 200);
        (dir, cache)
    }

    #[test]
    fn a_group_that_has_drifted_gets_a_new_base() {
        let (_dir, cache) = with_delta();
        let sizes = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"].map(|key| {
            cache.put_similar(key, "group", &noise(40..140));
            assert_eq!(cache.get(key), Some(noise(40..140)));
            size(&cache, key) / 1_000
        });
        assert_eq!(sizes, [1, 1, 1, 1, 1, 1, 1, 1, 1, 3, 0]);
        cache.put_similar("base", "group", &noise(0..100));
        assert_eq!(cache.get("delta"), Some(noise(1..101)), "the old base is still a full entry");
    }

    #[test]
    fn using_a_delta_protects_its_base_from_eviction() {
        let uses: [fn(&Cache) -> bool; 2] =
            [|it| it.touch("delta"), |it| it.get("delta").is_some()];
        for is_hit in uses {
            let (_dir, cache) = with_delta();
            cache.put("other", b"content");
            for (seconds, key) in [(1, "base"), (2, "other")] {
                let used = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
                touch(&cache.path(key)).unwrap().set_modified(used).unwrap();
            }
            assert!(is_hit(&cache));
            cache.shrink_to(2 * BLOCK_BYTES).unwrap();
            assert!(is_hit(&cache) && !cache.has("other"));
            fs::remove_file(cache.path("base")).unwrap();
            assert!(!is_hit(&cache));
        }
    }

    #[test]
    fn a_delta_whose_base_has_changed_is_a_miss() {
        let (_dir, cache) = with_delta();
        cache.put("base", &noise(5..105));
        assert!(cache.get("delta").is_none() && !cache.has("delta"));
    }

    #[test]
    fn a_peer_receives_a_delta_as_a_full_entry() {
        let ((_dir, there), dir) = (with_delta(), tempfile::tempdir().unwrap());
        let here = Cache::open(dir.path()).unwrap();
        assert!(!here.put_stored("delta", &fs::read(there.path("delta")).unwrap()));
        let (_, stored) = there.read(&Cache::name("delta"), 0, 10_000).unwrap().unwrap();
        assert!(here.put_stored("delta", &stored));
        assert_eq!(here.get("delta"), Some(noise(1..101)));
    }

    #[test]
    fn entries_come_back_and_damage_is_a_miss() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        assert_eq!(cache.get("a"), None);
        cache.put("a", b"content");
        assert_eq!(cache.get("a").as_deref(), Some(&b"content"[..]));
        let path = cache.path("a");
        let mut bytes = fs::read(&path).unwrap();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert_eq!(cache.get("a"), None);
        assert!(!path.exists(), "the damaged entry is gone");
    }

    #[test]
    fn entries_travel_as_they_are_stored() {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let [here, there] = [&dirs[0], &dirs[1]].map(|dir| Cache::open(dir.path()).unwrap());
        there.put("a", b"content");
        assert_eq!(there.read(&Cache::name("b"), 0, 100).unwrap(), None);
        let (total, mut stored) = there.read(&Cache::name("a"), 0, 10).unwrap().unwrap();
        assert!(!here.put_stored("a", &stored), "a part is no entry");
        let (_, rest) = there.read(&Cache::name("a"), 10, 1_000).unwrap().unwrap();
        stored.extend(rest);
        assert_eq!(total, stored.len() as u64);
        assert!(here.put_stored("a", &stored));
        assert_eq!(here.get("a").as_deref(), Some(&b"content"[..]));
    }

    #[test]
    fn a_small_entry_counts_as_a_whole_block() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        for key in 0..10 {
            cache.put(&key.to_string(), b"content");
        }
        assert_eq!(cache.shrink_to(3 * BLOCK_BYTES).unwrap(), 7);
    }

    #[test]
    fn the_least_recently_used_go_first() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        let noise = noise(0..4_000);
        for (age, key) in [(300, "old"), (200, "mid"), (100, "new")] {
            cache.put(key, &noise);
            let file = fs::File::options().write(true).open(cache.path(key)).unwrap();
            file.set_modified(SystemTime::now() - std::time::Duration::from_secs(age)).unwrap();
        }
        let one = size(&cache, "new").next_multiple_of(BLOCK_BYTES);
        std::fs::create_dir(dir.path().join("feeds")).unwrap();
        std::fs::write(dir.path().join("feeds/raw"), &noise).unwrap();
        assert!(!cache.touch("never"));
        assert_eq!(cache.shrink_to(2 * one).unwrap(), 1);
        assert!(dir.path().join("feeds/raw").exists(), "not a result");
        assert!(!cache.path("old").exists() && cache.path("mid").exists());
    }
}
