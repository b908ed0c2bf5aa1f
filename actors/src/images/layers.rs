//! The layer cache, stored on this node's disk and shared with peers.
//!
//! All accounts share one cached copy of a layer. Its key consists of the registry and of
//! everything that an image declares about the layer ([`LayerKey`]): digests, size and media type.
//! These values are verified before the layer is cached.
//!
//! An account can reach the copy only through a *note*, a cache entry of that account that holds
//! the copy's key. Knowing the digests of another account's layer therefore does not reveal the
//! layer's contents. The note is written when the account pulls the layer, or when the registry has
//! just confirmed that the account may pull it.
//!
//! Copies from peers come from cluster members authenticated by certificate. Like local copies,
//! they are checked against the layer and the catalogers when they are read.

use crate::metrics::Metrics;
use crate::runtime::cache::Cache;
use futures::future::{BoxFuture, FutureExt as _};
use kedge_artifact::time::Timestamp;
use kedge_cluster::blobs::PeerBlobs;
use kedge_layers::layer::LayerFacts;
use kedge_model::tokens::AccountName;
use kedge_registry::Endpoint;
use kedge_source::{LayerCache, LayerKey, Stack};
use kedge_storage::codec;
use kedge_storage::limits::DECODE_BYTES_MAX;
use kedge_task::spawn_blocking;
use std::hash::{DefaultHasher, Hasher as _};

/// Version of the keys and encoding. It is part of every key, so entries of other versions are
/// never found and are eventually evicted.
const VERSION: u32 = 6;

const NAME: &str = "layer facts";

/// Minimum encoded size of a layer entry, excluding its text.
const ENTRY_BYTES: usize = 8;

/// The layer cache as seen by one analysis.
pub struct Layers {
    cache: Cache,
    metrics: Metrics,
    /// The account's name and creation time, because a deleted account's name can be reused.
    account: String,
    /// The registry and whether its certificate is verified. Layers pulled without verification are
    /// shared only with other pulls without verification.
    registry: String,
    /// The other nodes, if they can be queried.
    peers: Option<PeerBlobs>,
    writes_deltas: bool,
}

/// The two kinds of cache entry for a layer.
#[derive(Clone, Copy)]
enum Part<'a> {
    /// Facts produced by this cataloger version.
    Facts(&'a str),
    /// The files that catalogers read, so that newer catalogers need not pull the layer.
    Captured,
}

impl Part<'_> {
    fn key(self) -> String {
        match self {
            Self::Facts(catalogers) => format!("facts\0{catalogers}"),
            Self::Captured => "captured\0".to_owned(),
        }
    }
}

impl Layers {
    /// Creates the cache view for an account, identified by name and creation time, that pulls
    /// through `endpoint`.
    #[must_use]
    pub fn new(
        cache: Cache,
        metrics: Metrics,
        (name, created_at): (&AccountName, Timestamp),
        endpoint: &Endpoint,
    ) -> Self {
        let account = format!("{name}\0{}", created_at.0);
        let trust = if endpoint.tls_verify { "verified" } else { "unverified" };
        let registry = format!("{trust} {}", endpoint.host);
        Self { cache, metrics, account, registry, peers: None, writes_deltas: true }
    }

    /// Also queries other nodes.
    #[must_use]
    pub fn with_peers(self, peers: Option<PeerBlobs>) -> Self {
        Self { peers, ..self }
    }

    /// Sets whether rebuilt layers are stored as deltas, which releases before 0.15 cannot read.
    #[must_use]
    pub fn with_deltas(self, writes_deltas: bool) -> Self {
        Self { writes_deltas, ..self }
    }

    /// Returns a name that the account's layers with mostly the same paths are likely to share: the
    /// three smallest hashes of their paths (MinHash).
    fn group(&self, part: Part<'_>, facts: &LayerFacts) -> String {
        let mut smallest = [u64::MAX; 3];
        for entry in facts.entries.iter() {
            let mut hasher = DefaultHasher::new();
            hasher.write(entry.path.as_bytes());
            let hash = hasher.finish();
            if hash < smallest[2] {
                smallest[2] = hash;
                smallest.sort_unstable();
            }
        }
        format!("{}\0{smallest:?}\0{}", self.account, part.key())
    }

    /// Returns the key of the account's note for a layer. The note holds the content's key.
    fn note(&self, part: Part<'_>, layer: &LayerKey) -> String {
        format!("note {VERSION}\0{}\0{layer}\0{}", self.account, part.key())
    }

    /// Returns the key of the layer's content for this registry.
    fn content(&self, part: Part<'_>, layer: &LayerKey) -> String {
        format!("layer {VERSION}\0{}\0{layer}\0{}", self.registry, part.key())
    }

    /// Returns the content key in the account's note, which may be for another registry.
    fn noted(&self, part: Part<'_>, layer: &LayerKey) -> Option<String> {
        String::from_utf8(self.cache.get(&self.note(part, layer))?).ok()
    }

    /// Returns true if the account has access to all layers of a stack, and may therefore reuse the
    /// result of another image with that stack.
    pub fn holds(&self, stack: &Stack) -> bool {
        let part = Part::Facts(&stack.catalogers);
        stack.layers.iter().all(|layer| {
            // Mark the entry as used, although it is not read.
            let held = self.noted(part, layer).is_some_and(|content| self.cache.touch(&content));
            if held {
                self.metrics.layer_cached();
            }
            held
        })
    }

    fn read(&self, part: Part<'_>, layer: &LayerKey) -> Option<LayerFacts> {
        let content = self.noted(part, layer)?;
        let facts = codec::decode_payload::<LayerFacts>(NAME, &self.cache.get(&content)?).ok()?;
        self.metrics.layer_cached();
        Some(facts)
    }

    fn write(&self, part: Part<'_>, layer: &LayerKey, facts: &LayerFacts) {
        let (content, blob) = (self.content(part, layer), &layer.blob);
        let least = facts.entries.text_bytes() + ENTRY_BYTES * facts.entries.len();
        let mut bytes = Vec::new();
        let encoded = match least <= DECODE_BYTES_MAX {
            true => codec::encode_message(NAME, facts, &mut bytes).map_err(|e| e.to_string()),
            false => Ok(least),
        };
        match encoded {
            Ok(count) if count <= DECODE_BYTES_MAX => match self.writes_deltas {
                true => self.cache.put_similar(&content, &self.group(part, facts), &bytes),
                false => self.cache.put(&content, &bytes),
            },
            Ok(bytes) => {
                let limit = DECODE_BYTES_MAX;
                tracing::info!(%blob, bytes, limit, "layer has too many files to cache");
                return;
            }
            Err(error) => {
                tracing::warn!(%error, %blob, "failed to cache layer");
                return;
            }
        }
        self.cache.put(&self.note(part, layer), content.as_bytes());
    }
}

impl LayerCache for Layers {
    fn get(&self, layer: &LayerKey, catalogers: &str) -> Option<LayerFacts> {
        self.read(Part::Facts(catalogers), layer)
    }

    fn put(&self, layer: &LayerKey, catalogers: &str, facts: &LayerFacts) {
        self.write(Part::Facts(catalogers), layer, facts);
    }

    fn captures(&self) -> bool {
        true
    }

    fn captured(&self, layer: &LayerKey) -> Option<LayerFacts> {
        self.read(Part::Captured, layer)
    }

    fn put_captured(&self, layer: &LayerKey, facts: &LayerFacts) {
        self.write(Part::Captured, layer, facts);
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn bring<'a>(&'a self, layer: &'a LayerKey, catalogers: &'a str) -> BoxFuture<'a, ()> {
        async move {
            let Some(peers) = &self.peers else { return };
            // Prefer facts from these catalogers, and fall back to captured files that they can
            // parse.
            let contents =
                [Part::Facts(catalogers), Part::Captured].map(|it| self.content(it, layer));
            if contents.iter().any(|content| self.cache.has(content)) {
                return;
            }
            for content in contents {
                let Some(stored) = peers.derived(Cache::name(&content)).await else { continue };
                let cache = self.cache.clone();
                let kept = spawn_blocking(move || cache.put_stored(&content, &stored)).await;
                if kept.unwrap_or(false) {
                    return;
                }
            }
        }
        .boxed()
    }

    fn adopt(&self, layer: &LayerKey, catalogers: &str) -> bool {
        let mut adopted = false;
        for part in [Part::Facts(catalogers), Part::Captured] {
            let content = self.content(part, layer);
            if self.cache.has(&content) {
                self.cache.put(&self.note(part, layer), content.as_bytes());
                adopted = true;
            }
        }
        adopted
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;
    use kedge_cluster::blobs::Derived as _;
    use kedge_layers::decode::Encoding;
    use kedge_layers::layer::{LayerExpectation, Limits, read_layer};

    fn layers(cache: &Cache, account: &str, host: &str, tls_verify: bool) -> Layers {
        let endpoint = Endpoint { tls_verify, ..Endpoint::anonymous(host) };
        let name: AccountName = account.into();
        Layers::new(cache.clone(), Metrics::default(), (&name, Timestamp(1)), &endpoint)
    }

    /// Returns an empty layer of `blocks` blocks and its correct key.
    fn read(blocks: usize) -> (LayerKey, LayerFacts) {
        let (tar, encoding) = (vec![0_u8; 512 * blocks], Encoding::Detect);
        let facts =
            read_layer(&tar[..], encoding, &LayerExpectation::default(), &Limits::default());
        let facts = facts.unwrap();
        let (blob, size, diff_id) = (facts.blob.unwrap(), facts.blob_size, facts.diff_id.unwrap());
        (LayerKey { blob, size, encoding, diff_id }, facts)
    }

    fn stack(layer: LayerKey, catalogers: &str) -> Stack {
        Stack { name: layer.blob, layers: vec![layer], catalogers: catalogers.to_owned() }
    }

    #[test]
    fn accounts_share_content_but_not_access() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        let ((layer, facts), (nothing, _)) = (read(2), read(3));
        let mine = layers(&cache, "a", "r.io", true);
        mine.put(&layer, "1", &facts);
        assert_eq!(mine.get(&layer, "1").as_ref(), Some(&facts));
        assert_eq!(mine.get(&layer, "2"), None);
        let elsewhere = layers(&cache, "a", "q.io", true);
        assert_eq!(elsewhere.get(&layer, "1").as_ref(), Some(&facts), "pulled before");

        let other = layers(&cache, "b", "r.io", true);
        assert_eq!(other.get(&layer, "1"), None, "the digests alone open nothing");
        assert!(!layers(&cache, "b", "evil.io", true).adopt(&layer, "1"));
        assert!(!layers(&cache, "b", "r.io", false).adopt(&layer, "1"));
        assert!(!other.adopt(&nothing, "1"));
        assert_eq!(other.get(&layer, "1"), None);
        let knows = |who: &Layers, catalogers: &str| who.holds(&stack(layer, catalogers));
        assert!(knows(&mine, "1") && !knows(&mine, "2") && !knows(&other, "1"));
        assert!(other.adopt(&layer, "1"));
        assert!(knows(&other, "1"));
        assert_eq!(other.get(&layer, "1").as_ref(), Some(&facts));
    }

    #[test]
    fn a_new_account_knows_nothing_of_a_deleted_one_with_its_name() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        let (layer, facts) = read(2);
        let (name, endpoint): (AccountName, _) = ("a".into(), Endpoint::anonymous("r.io"));
        let made_at =
            |at| Layers::new(cache.clone(), Metrics::default(), (&name, Timestamp(at)), &endpoint);
        made_at(1).put(&layer, "1", &facts);
        made_at(1).put_captured(&layer, &facts);
        assert!(made_at(1).holds(&stack(layer, "1")));
        let later = made_at(2);
        assert!(later.get(&layer, "1").is_none() && later.captured(&layer).is_none());
        assert!(!later.holds(&stack(layer, "1")));
    }

    /// An image misrepresents its layer as another one, in every possible way.
    #[test]
    fn a_false_claim_leads_to_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        let ((theirs, facts), (own, own_facts)) = (read(2), read(4));
        let liar = layers(&cache, "liar", "r.io", true);
        for (layer, facts) in [(&theirs, &facts), (&own, &own_facts)] {
            liar.put(layer, "1", facts);
            liar.put_captured(layer, facts);
        }
        let claims = [
            LayerKey { diff_id: theirs.diff_id, ..own },
            LayerKey { blob: theirs.blob, ..own },
            LayerKey { size: own.size + 1, ..own },
            LayerKey { encoding: Encoding::Gzip, ..own },
        ];
        for claim in claims {
            assert!(liar.get(&claim, "1").is_none() && liar.captured(&claim).is_none(), "{claim}");
            assert!(!liar.adopt(&claim, "1") && !liar.holds(&stack(claim, "1")), "{claim}");
        }
        assert!(liar.holds(&stack(own, "1")));
    }

    /// A peer returns an intact entry, with a valid checksum, for a different layer.
    #[test]
    fn a_peer_entry_for_another_layer_is_detected() {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let [here, there] = [&dirs[0], &dirs[1]].map(|dir| Cache::open(dir.path()).unwrap());
        let ((wanted, _), (other, facts)) = (read(2), read(4));
        let (own, peer) = (layers(&here, "a", "r.io", true), layers(&there, "a", "r.io", true));
        peer.put(&other, "1", &facts);
        let part = Part::Facts("1");
        let name = Cache::name(&peer.content(part, &other));
        let (_, stored) = there.read(&name, 0, usize::MAX >> 1).unwrap().unwrap();
        assert!(here.put_stored(&own.content(part, &wanted), &stored));
        assert!(own.adopt(&wanted, "1"));
        let found = own.get(&wanted, "1").unwrap();
        assert!(!wanted.is_of(&found) && other.is_of(&found), "an analysis asks this first");
    }

    /// Before version 4, a note mapped a diff ID to any layer that claimed it.
    #[test]
    fn notes_of_earlier_versions_are_not_found() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        let (layer, facts) = read(2);
        let LayerKey { diff_id, blob, .. } = layer;
        let content = format!("layer 3\0verified r.io\0{blob}\0facts\01");
        let mut bytes = Vec::new();
        codec::encode_message(NAME, &facts, &mut bytes).unwrap();
        cache.put(&content, &bytes);
        cache.put(&format!("note\0a\0{diff_id}\0facts\01"), content.as_bytes());
        let layers = layers(&cache, "a", "r.io", true);
        assert!(layers.get(&layer, "1").is_none() && !layers.adopt(&layer, "1"));
    }

    #[test]
    fn a_layer_without_a_digest_of_its_blob_has_no_key() {
        let (layer, _) = read(2);
        let source = |blob: Option<Digest>| kedge_source::LayerSource {
            place: "a/layer.tar".to_owned(),
            blob,
            size: layer.size,
            encoding: layer.encoding,
            diff_id: Some(layer.diff_id),
        };
        assert_eq!(LayerKey::of(&source(Some(layer.blob))), Some(layer));
        assert_eq!(LayerKey::of(&source(None)), None);
    }
}
