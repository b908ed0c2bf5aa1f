//! The address book. Nodes are identified by certificate, so a wrong address is harmless: the
//! handshake fails.
//!
//! Each node announces its own address with the time of the first announcement (the *serial*), and
//! forwards the addresses it receives. If two entries for a node differ, the entry with the higher
//! serial is kept. The book is persisted, so that a fully stopped cluster can reconnect. The
//! configured seeds are the fallback ([`Book::set_seeds`]).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use kedge_model::tokens::NodeId;
use kedge_storage::private_files::{self, PrivateFileError};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use super::wire::Place;
use crate::limits::{PEER_ADDRESS_BYTES_MAX, PLACE_AHEAD_MS_MAX, PLACES_MAX};

const FORMAT: u32 = 1;
const FILE_BYTES_MAX: u64 = (PLACES_MAX * (PEER_ADDRESS_BYTES_MAX + 100)) as u64;

/// The address book of a node. Cheap to share.
#[derive(Debug)]
pub struct Book {
    own: NodeId,
    path: Option<PathBuf>,
    inner: Mutex<Inner>,
    /// Held while writing the file, so that older content never overwrites newer content.
    writing: Mutex<()>,
}

#[derive(Debug, Default)]
struct Inner {
    places: BTreeMap<NodeId, Entry>,
    seeds: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Entry {
    address: String,
    serial: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    format: u32,
    places: Vec<StoredPlace>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredPlace {
    node: u64,
    address: String,
    serial: i64,
}

impl Book {
    /// Creates a book that is not persisted, for tests and simulations.
    #[must_use]
    pub fn in_memory(own: NodeId) -> Arc<Self> {
        Arc::new(Self::new(own, None, BTreeMap::new()))
    }

    /// Opens the book of node `own` at `path`. A missing or corrupt file gives an empty book, and
    /// corruption is logged. The first reachable peer restores the addresses.
    #[must_use]
    pub fn open(path: &Path, own: NodeId) -> Arc<Self> {
        let places = read(path).unwrap_or_else(|reason| {
            tracing::warn!(path = %path.display(), reason, "address book is corrupt, rebuilding it");
            BTreeMap::new()
        });
        Arc::new(Self::new(own, Some(path.to_owned()), places))
    }

    fn new(own: NodeId, path: Option<PathBuf>, places: BTreeMap<NodeId, Entry>) -> Self {
        let inner = Mutex::new(Inner { places, seeds: Vec::new() });
        Self { own, path, inner, writing: Mutex::new(()) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Sets the seed addresses, which are tried for any node that is not at its known address.
    pub fn set_seeds(&self, seeds: impl IntoIterator<Item = String>) {
        self.inner().seeds = seeds.into_iter().filter(|seed| is_address(seed)).collect();
    }

    /// Sets this node's address. An unchanged address keeps its serial.
    ///
    /// Returns true if the book changed and should be saved.
    pub fn set_own(&self, address: &str, now_ms: i64) -> bool {
        let mut inner = self.inner();
        let known = inner.places.get(&self.own);
        if known
            .is_some_and(|entry| entry.address == address && effective_serial(entry, now_ms) > 0)
        {
            return false;
        }
        let serial = known.map_or(now_ms, |entry| now_ms.max(effective_serial(entry, now_ms) + 1));
        inner.places.insert(self.own, Entry { address: address.to_owned(), serial });
        true
    }

    /// Merges addresses from a peer, keeping the entry with the higher serial. A serial more than a
    /// day ahead counts as 0. Otherwise a wrong clock could produce an address that is never
    /// replaced.
    ///
    /// Returns true if the book changed and should be saved.
    pub fn merge(&self, sender: NodeId, places: &[Place], now_ms: i64) -> bool {
        let mut inner = self.inner();
        let mut is_changed = false;
        for place in places.iter().take(PLACES_MAX) {
            if !is_address(&place.address) || place.node.0 == 0 {
                continue;
            }
            is_changed |= if place.node == self.own {
                inner.reassert_own_address(self.own, place, now_ms)
            } else {
                inner.take(place, sender == place.node, now_ms)
            };
        }
        is_changed
    }

    /// Removes the nodes that fail the predicate, but never this node.
    ///
    /// Returns true if the book changed and should be saved.
    pub fn retain(&self, is_wanted: impl Fn(NodeId) -> bool) -> bool {
        let mut inner = self.inner();
        let before = inner.places.len();
        inner.places.retain(|&node, _| node == self.own || is_wanted(node));
        inner.places.len() != before
    }

    /// Returns all entries, to share with peers.
    #[must_use]
    pub fn places(&self) -> Vec<Place> {
        let place = |(&node, entry): (&NodeId, &Entry)| Place {
            node,
            address: entry.address.clone(),
            serial: entry.serial,
        };
        self.inner().places.iter().map(place).collect()
    }

    /// Returns a node's possible addresses, most likely first.
    #[must_use]
    pub fn candidates(&self, node: NodeId) -> Vec<String> {
        let inner = self.inner();
        let own = inner.places.get(&self.own).map(|entry| entry.address.as_str());
        let known = inner.places.get(&node).map(|entry| entry.address.as_str());
        let mut seen = BTreeSet::from_iter(own);
        let all = known.into_iter().chain(inner.seeds.iter().map(String::as_str));
        all.filter(|&address| seen.insert(address)).map(str::to_owned).collect()
    }

    /// Writes the book durably. Blocks, so on a runtime thread use [`Book::save_soon`].
    pub fn save(&self) -> Result<(), PrivateFileError> {
        let Some(path) = &self.path else { return Ok(()) };
        let _writing = self.writing.lock();
        let place = |Place { node, address, serial }| StoredPlace { node: node.0, address, serial };
        let places = self.places().into_iter().map(place).collect();
        let text = serde_json::to_vec_pretty(&Stored { format: FORMAT, places })
            .expect("strings and numbers serialize to JSON");
        private_files::write_open(path, &text)
    }

    /// Saves the book on a blocking thread. A failure is only logged, because the addresses are
    /// still in memory and on peers.
    pub fn save_soon(self: &Arc<Self>) {
        let book = Arc::clone(self);
        kedge_task::spawn_blocking(move || {
            if let Err(error) = book.save() {
                tracing::warn!(%error, "failed to save the address book");
            }
        });
    }
}

impl Inner {
    /// Handles a peer's entry for this node. If the entry has a wrong address and would take
    /// precedence, raises this node's serial above the entry's serial.
    fn reassert_own_address(&mut self, own: NodeId, place: &Place, now_ms: i64) -> bool {
        let received = Entry { address: place.address.clone(), serial: place.serial };
        let Some(entry) = self.places.get_mut(&own) else { return false };
        if entry.address == received.address
            || effective_serial(&received, now_ms) < effective_serial(entry, now_ms)
        {
            return false;
        }
        entry.serial = effective_serial(&received, now_ms) + 1;
        true
    }

    fn take(&mut self, place: &Place, is_first_hand: bool, now_ms: i64) -> bool {
        let received = Entry { address: place.address.clone(), serial: place.serial };
        let serial = effective_serial(&received, now_ms);
        let received = Entry { serial, ..received };
        if let Some(known) = self.places.get(&place.node) {
            let known_serial = effective_serial(known, now_ms);
            let is_newer = serial > known_serial || (is_first_hand && serial == known_serial);
            if !is_newer || received == *known {
                return false;
            }
        } else if self.places.len() >= PLACES_MAX {
            return false;
        }
        self.places.insert(place.node, received);
        true
    }
}

/// Returns the serial, or 0 if it is implausible.
fn effective_serial(entry: &Entry, now_ms: i64) -> i64 {
    let is_ahead = entry.serial > now_ms.saturating_add(PLACE_AHEAD_MS_MAX);
    if is_ahead { 0 } else { entry.serial.max(0) }
}

/// Returns true if `text` is `host:port`.
#[must_use]
pub fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_name = !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c.is_control());
    is_name
        && text.len() <= PEER_ADDRESS_BYTES_MAX
        && port.parse::<u16>().is_ok_and(|port| port > 0)
}

fn read(path: &Path) -> Result<BTreeMap<NodeId, Entry>, String> {
    let bytes =
        private_files::read_open(path, FILE_BYTES_MAX).map_err(|error| error.to_string())?;
    let Some(bytes) = bytes else { return Ok(BTreeMap::new()) };
    let stored: Stored = serde_json::from_slice(&bytes).map_err(|error| error.to_string())?;
    if stored.format != FORMAT {
        return Err(format!("format {} is not supported (expected {FORMAT})", stored.format));
    }
    let places = stored.places.into_iter().filter(|place| is_address(&place.address));
    let entry = |place: StoredPlace| {
        (NodeId(place.node), Entry { address: place.address, serial: place.serial })
    };
    Ok(places.take(PLACES_MAX).map(entry).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const NOW: i64 = 1_800_000_000_000;
    const DAY: i64 = PLACE_AHEAD_MS_MAX;

    fn place(node: u64, address: &str, serial: i64) -> Place {
        Place { node: NodeId(node), address: address.to_owned(), serial }
    }

    fn first(book: &Book, node: u64) -> Option<String> {
        book.candidates(NodeId(node)).into_iter().next()
    }

    #[test]
    fn the_higher_serial_wins() {
        let book = Book::in_memory(NodeId(1));
        let tell = |serial, address: &str| book.merge(NodeId(3), &[place(2, address, serial)], NOW);
        assert!(tell(NOW - 10, "a:1"));
        assert!(!tell(NOW - 11, "b:1"));
        assert!(!tell(NOW - 10, "b:1"));
        assert_eq!(first(&book, 2).unwrap(), "a:1");
        assert!(tell(NOW, "b:1"));
        assert_eq!(first(&book, 2).unwrap(), "b:1");
        assert!(book.retain(|node| node != NodeId(2)));
        assert_eq!(first(&book, 2), None);
    }

    #[test]
    fn a_wrong_clock_pins_no_address() {
        let book = Book::in_memory(NodeId(1));
        assert!(book.merge(NodeId(3), &[place(2, "old:1", NOW + 400 * DAY)], NOW));
        assert_eq!(first(&book, 2).unwrap(), "old:1");
        // Any plausible serial replaces that entry, and forwarding the entry again does not restore
        // it.
        assert!(book.merge(NodeId(3), &[place(2, "new:1", NOW - 5)], NOW));
        assert!(!book.merge(NodeId(3), &[place(2, "old:1", NOW + 400 * DAY)], NOW));
        assert_eq!(first(&book, 2).unwrap(), "new:1");
        // At equal serials, the node's own announcement wins.
        let book = Book::in_memory(NodeId(1));
        assert!(book.merge(NodeId(3), &[place(2, "old:1", NOW + 400 * DAY)], NOW));
        assert!(book.merge(NodeId(2), &[place(2, "new:1", NOW + 500 * DAY)], NOW));
        assert!(!book.merge(NodeId(3), &[place(2, "old:1", NOW + 400 * DAY)], NOW));
        assert_eq!(first(&book, 2).unwrap(), "new:1");
        // An entry accepted while the local clock was ahead is replaced too.
        assert!(book.merge(NodeId(3), &[place(2, "x:1", NOW + 400 * DAY)], NOW + 400 * DAY));
        assert!(book.merge(NodeId(3), &[place(2, "y:1", NOW)], NOW));
        assert_eq!(first(&book, 2).unwrap(), "y:1");
    }

    #[test]
    fn a_node_reasserts_its_own_address() {
        let book = Book::in_memory(NodeId(1));
        assert!(book.set_own("here:1", NOW));
        assert!(!book.set_own("here:1", NOW + 5));
        assert_eq!(book.places(), [place(1, "here:1", NOW)]);
        // Peers have an old address with a higher serial.
        assert!(book.merge(NodeId(2), &[place(1, "there:1", NOW + 100)], NOW));
        assert_eq!(book.places(), [place(1, "here:1", NOW + 101)]);
        assert!(!book.merge(NodeId(2), &[place(1, "there:1", NOW + 100)], NOW));
        assert!(book.set_own("moved:1", NOW));
        assert_eq!(book.places(), [place(1, "moved:1", NOW + 102)]);
        assert!(!book.retain(|_| false));
    }

    #[test]
    fn seeds_are_tried_last_and_never_oneself() {
        let book = Book::in_memory(NodeId(1));
        book.set_own("me:1", NOW);
        book.set_seeds(["me:1", "bad", "b:1", "a:1"].map(str::to_owned));
        book.merge(NodeId(2), &[place(2, "a:1", NOW)], NOW);
        assert_eq!(book.candidates(NodeId(2)), ["a:1", "b:1"]);
        assert_eq!(book.candidates(NodeId(3)), ["b:1", "a:1"]);
    }

    #[test]
    fn nonsense_is_not_taken() {
        let book = Book::in_memory(NodeId(1));
        let long = format!("{}:1", "a".repeat(PEER_ADDRESS_BYTES_MAX));
        for address in ["", "a", ":1", "a:", "a:0", "a:65536", "a b:1", "a\n:1", &long] {
            assert!(!book.merge(NodeId(2), &[place(2, address, NOW)], NOW), "{address}");
        }
        for address in ["a:1", "127.0.0.1:65535", "[::1]:8229"] {
            assert!(is_address(address), "{address}");
        }
        assert!(!book.merge(NodeId(2), &[place(0, "a:1", NOW)], NOW));
        assert!(book.merge(NodeId(2), &[place(2, "a:1", i64::MIN)], NOW));
        for node in 0..2 * PLACES_MAX as u64 {
            book.merge(NodeId(2), &[place(node, "a:1", NOW)], NOW);
        }
        assert_eq!(book.places().len(), PLACES_MAX);
    }

    #[test]
    fn the_book_outlives_its_node() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("peers.json");
        let book = Book::open(&path, NodeId(1));
        assert!(book.places().is_empty());
        book.set_own("a:1", NOW);
        book.merge(NodeId(2), &[place(2, "b:1", NOW)], NOW);
        book.save().unwrap();
        assert_eq!(Book::open(&path, NodeId(1)).places(), book.places());
        let text = fs::read_to_string(&path).unwrap();
        for damaged in ["", "{}", &text.replace("\"format\": 1", "\"format\": 2"), &text[..40]] {
            fs::write(&path, damaged).unwrap();
            assert!(Book::open(&path, NodeId(1)).places().is_empty(), "{damaged}");
        }
        fs::write(&path, text.replace("b:1", "b")).unwrap();
        assert_eq!(Book::open(&path, NodeId(1)).places().len(), 1);
        fs::write(&path, " ".repeat(1 << 20)).unwrap();
        assert!(Book::open(&path, NodeId(1)).places().is_empty());
    }
}
