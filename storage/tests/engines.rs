//! Requirements for every key-value engine, tested on each engine and by comparing engines.

#![allow(clippy::unwrap_used, reason = "test code")]

use std::sync::Arc;

use kedge_storage::kv::{Batch, Kv, KvError, Page, Txn, Value, View, prefix_end};
use kedge_storage::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use kedge_storage::memory::MemoryKv;
use kedge_storage::sled::{SledKv, SledOptions};
use kedge_storage::write_behind::WriteBehind;
use proptest::prelude::*;

fn sled() -> (tempfile::TempDir, SledKv) {
    let dir = tempfile::tempdir().unwrap();
    let options = SledOptions { cache_bytes: 1 << 20, flush_every_ms: 1000 };
    let kv = SledKv::open(&dir.path().join("state"), &options).unwrap();
    (dir, kv)
}

/// Runs a check on a fresh store of every engine.
fn on_all(check: impl Fn(&dyn Kv)) {
    check(&MemoryKv::new());
    check(&sled().1);
    check(&WriteBehind::new(Arc::new(MemoryKv::new())).unwrap());
    let (_dir, sled) = sled();
    check(&WriteBehind::new(Arc::new(sled)).unwrap());
}

fn fill(kv: &dyn Kv, keys: &[&[u8]]) {
    let mut batch = Batch::new();
    for key in keys {
        batch.put(*key, [b"value of ", *key].concat());
    }
    kv.apply(batch).unwrap();
}

fn keys(page: Page) -> Vec<Vec<u8>> {
    page.into_iter().map(|(key, _)| key).collect()
}

#[test]
fn values_are_set_replaced_and_removed() {
    on_all(|kv| {
        assert_eq!(kv.get(b"a").unwrap(), None);
        fill(kv, &[b"a", b"b"]);
        assert_eq!(kv.get(b"a").unwrap(), Some("value of a".into()));
        let mut batch = Batch::new();
        batch.put("a", "first");
        batch.put("a", "last counts");
        batch.delete("b");
        batch.delete("never there");
        batch.put("empty", "");
        kv.apply(batch).unwrap();
        assert_eq!(kv.get(b"a").unwrap(), Some("last counts".into()));
        assert_eq!(kv.get(b"b").unwrap(), None);
        assert_eq!(kv.get(b"empty").unwrap(), Some("".into()));
        kv.durable_point().unwrap();
        kv.clear().unwrap();
        assert_eq!(kv.get(b"a").unwrap(), None);
        assert_eq!(kv.stats().unwrap().keys_count, 0);
    });
}

#[test]
fn loading_replaces_cached_reads() {
    on_all(|kv| {
        fill(kv, &[b"a1"]);
        kv.durable_point().unwrap();
        assert_eq!(
            (kv.get(b"a1").unwrap(), kv.get(b"a2").unwrap()),
            (Some("value of a1".into()), None)
        );
        let mut batch = Batch::new();
        batch.put("a1", "loaded");
        batch.put("a2", "loaded");
        kv.load(batch).unwrap();
        for key in [b"a1", b"a2"] {
            assert_eq!(kv.get(key).unwrap(), Some("loaded".into()));
        }
    });
}

#[test]
fn ranges_are_half_open_ordered_and_paged() {
    on_all(|kv| {
        let all: [&[u8]; 6] = [&[1], &[1, 0], &[1, 0xff], &[2], &[2, 7], &[0xff, 0xff]];
        fill(kv, &all);
        assert_eq!(keys(kv.range(&[], None, false, 100).unwrap()), all);
        let reversed: Vec<_> = all.iter().rev().copied().collect();
        assert_eq!(keys(kv.range(&[], None, true, 100).unwrap()), reversed);
        let middle = kv.range(&[1, 0], Some(&[2, 7]), false, 100).unwrap();
        assert_eq!(keys(middle), all[1..4]);
        assert_eq!(keys(kv.range(&[1, 0], Some(&[2, 7]), true, 2).unwrap()), [all[3], all[2]]);
        assert_eq!(keys(kv.range(&[1, 0], None, false, 2).unwrap()), all[1..3]);
        assert_eq!(keys(kv.prefix(&[1], 100).unwrap()), all[..3]);
        assert_eq!(keys(kv.prefix(&[0xff], 100).unwrap()), all[5..]);
        assert_eq!(kv.range(&[], None, false, 0).unwrap(), []);
        for (start, end) in [(&[2][..], &[1][..]), (&[2], &[2]), (&[3], &[4])] {
            assert_eq!(kv.range(start, Some(end), false, 9).unwrap(), []);
            assert_eq!(kv.range(start, Some(end), true, 9).unwrap(), []);
        }
    });
}

#[test]
fn refused_batches_change_nothing() {
    on_all(|kv| {
        fill(kv, &[b"a"]);
        let mut batch = Batch::new();
        batch.put("a", "changed");
        batch.put("b", vec![0; VALUE_BYTES_MAX + 1]);
        let error = kv.apply(batch).unwrap_err();
        let (bytes, limit) = (VALUE_BYTES_MAX + 1, VALUE_BYTES_MAX);
        assert_eq!(error, KvError::ValueTooLarge { bytes, limit });
        let mut batch = Batch::new();
        batch.delete("a");
        batch.delete(vec![1; KEY_BYTES_MAX + 1]);
        assert!(matches!(kv.apply(batch), Err(KvError::KeyTooLarge { .. })));
        let mut batch = Batch::new();
        batch.delete("a");
        batch.put("", "no keyspace");
        assert_eq!(kv.apply(batch), Err(KvError::EmptyKey));
        assert_eq!(kv.get(b"a").unwrap(), Some("value of a".into()));
        let mut batch = Batch::new();
        batch.put(vec![1; KEY_BYTES_MAX], vec![0; VALUE_BYTES_MAX]);
        kv.apply(batch).unwrap();
        assert_eq!(kv.stats().unwrap().keys_count, 2);
    });
}

#[test]
fn stats_count_what_is_alive() {
    on_all(|kv| {
        let mut batch = Batch::new();
        batch.put("abc", "12345");
        batch.put("d", "");
        kv.apply(batch).unwrap();
        let stats = kv.stats().unwrap();
        assert_eq!((stats.keys_count, stats.live_bytes), (2, 9));
    });
}

#[test]
fn readers_see_a_batch_whole() {
    // With the in-memory engine, a page never shows half of a concurrent batch. sled guarantees
    // atomic batches but not atomic iterators, so the test requires only that the key read last is
    // at least as new as the earlier keys.
    on_all(|kv| {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for number in 0..2000_u32 {
                    let mut batch = Batch::new();
                    batch.put("a", number.to_be_bytes().to_vec());
                    batch.put("b", number.to_be_bytes().to_vec());
                    kv.apply(batch).unwrap();
                }
            });
            for _ in 0..2000 {
                let first = kv.get(b"a").unwrap();
                let second = kv.get(b"b").unwrap();
                assert!(first <= second, "{first:?} read before {second:?}");
            }
        });
    });
}

#[test]
fn sled_keeps_its_content_over_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let options = SledOptions { cache_bytes: 1 << 20, flush_every_ms: 1000 };
    let kv = SledKv::open(dir.path(), &options).unwrap();
    fill(&kv, &[b"a", b"b"]);
    kv.durable_point().unwrap();
    drop(kv);
    let kv = SledKv::open(dir.path(), &options).unwrap();
    assert_eq!(keys(kv.range(b"", None, false, 9).unwrap()), [b"a", b"b"]);
    assert!(kv.stats().unwrap().disk_bytes > 0);
}

#[derive(Debug, Clone)]
enum Step {
    Apply(Vec<(Vec<u8>, Option<Vec<u8>>)>),
    Load(Vec<(Vec<u8>, Option<Vec<u8>>)>),
    Get(Vec<u8>),
    Range(Vec<u8>, Option<Vec<u8>>, bool, usize),
    Sync,
    Clear,
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![Just(0_u8), Just(1), Just(2), Just(0xff)];
    prop::collection::vec(byte, 1..4)
}

fn step() -> impl Strategy<Value = Step> {
    let value = prop::option::of(prop::collection::vec(any::<u8>(), 0..40));
    let writes = prop::collection::vec((key(), value), 0..6).boxed();
    let range = (key(), prop::option::of(key()), any::<bool>(), 0_usize..8);
    prop_oneof![
        8 => writes.clone().prop_map(Step::Apply),
        2 => writes.prop_map(Step::Load),
        8 => key().prop_map(Step::Get),
        4 => range.prop_map(|(start, end, reverse, limit)| Step::Range(start, end, reverse, limit)),
        1 => Just(Step::Sync),
        1 => Just(Step::Clear),
    ]
}

fn batch(writes: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> Batch {
    let mut batch = Batch::new();
    for (key, value) in writes {
        match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        }
    }
    batch
}

fn everything(view: &dyn View) -> Page {
    view.range(&[], None, false, usize::MAX).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// sled, the write buffer and the in-memory engine return the same results for the same steps.
    #[test]
    fn engines_agree(steps in prop::collection::vec(step(), 1..40)) {
        let (_dir, sled) = sled();
        let behind = WriteBehind::new(Arc::new(MemoryKv::new())).unwrap();
        let memory = MemoryKv::new();
        let others: [&dyn Kv; 2] = [&sled, &behind];
        for step in steps {
            match step {
                Step::Apply(writes) => {
                    others.iter().for_each(|kv| kv.apply(batch(writes.clone())).unwrap());
                    memory.apply(batch(writes)).unwrap();
                }
                Step::Load(writes) => {
                    others.iter().for_each(|kv| kv.load(batch(writes.clone())).unwrap());
                    memory.load(batch(writes)).unwrap();
                }
                Step::Get(key) => {
                    let expected = memory.get(&key);
                    for kv in others {
                        prop_assert_eq!(&kv.get(&key), &expected);
                    }
                }
                Step::Range(start, end, reverse, limit) => {
                    let expected = memory.range(&start, end.as_deref(), reverse, limit);
                    for kv in others {
                        let got = kv.range(&start, end.as_deref(), reverse, limit);
                        prop_assert_eq!(&got, &expected);
                    }
                }
                Step::Sync => others.iter().for_each(|kv| kv.durable_point().unwrap()),
                Step::Clear => {
                    others.iter().for_each(|kv| kv.clear().unwrap());
                    memory.clear().unwrap();
                }
            }
        }
        for kv in others {
            prop_assert_eq!(everything(kv), everything(&memory));
            prop_assert_eq!(kv.stats().unwrap().live_bytes, memory.stats().unwrap().live_bytes);
        }
    }
}

proptest! {
    /// A transaction shows what the store will show once its batch is applied.
    #[test]
    fn transaction_shows_the_future(
        before in prop::collection::vec((key(), prop::option::of(key())), 0..20),
        writes in prop::collection::vec((key(), prop::option::of(key())), 0..10),
        (start, end) in (key(), prop::option::of(key())),
        reverse: bool,
        limit in 0_usize..12,
    ) {
        let kv = MemoryKv::new();
        kv.apply(batch(before)).unwrap();
        let mut txn = Txn::new(&kv);
        for (key, value) in &writes {
            match value {
                Some(value) => txn.put(key.clone(), value.clone()).unwrap(),
                None => txn.delete(key.clone()).unwrap(),
            }
        }
        let page = txn.range(&start, end.as_deref(), reverse, limit).unwrap();
        let prefixed = txn.prefix(&start, limit).unwrap();
        let one = txn.get(&start).unwrap();
        kv.apply(txn.into_batch()).unwrap();
        prop_assert_eq!(page, kv.range(&start, end.as_deref(), reverse, limit).unwrap());
        let whole = kv.range(&start, prefix_end(&start).as_deref(), false, limit).unwrap();
        prop_assert_eq!(prefixed, whole);
        prop_assert_eq!(one, kv.get(&start).unwrap());
    }
}

/// An engine that fails on demand.
struct Failing(MemoryKv, std::sync::atomic::AtomicBool);

impl View for Failing {
    fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError> {
        self.0.get(key)
    }

    fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        limit: usize,
    ) -> Result<Page, KvError> {
        self.0.range(start, end, reverse, limit)
    }
}

impl Kv for Failing {
    fn apply(&self, batch: Batch) -> Result<(), KvError> {
        match self.1.load(std::sync::atomic::Ordering::SeqCst) {
            true => Err(KvError::Closed),
            false => self.0.apply(batch),
        }
    }

    fn durable_point(&self) -> Result<(), KvError> {
        self.0.durable_point()
    }

    fn clear(&self) -> Result<(), KvError> {
        self.0.clear()
    }

    fn stats(&self) -> Result<kedge_storage::kv::KvStats, KvError> {
        self.0.stats()
    }
}

#[test]
fn gathered_writes_reach_the_engine_and_its_failure_reaches_the_writer() {
    let engine = Arc::new(Failing(MemoryKv::new(), false.into()));
    let behind = WriteBehind::new(Arc::clone(&engine) as Arc<dyn Kv>).unwrap();
    fill(&behind, &[b"a", b"b"]);
    behind.durable_point().unwrap();
    assert!(engine.get(b"a").unwrap().is_some());
    engine.1.store(true, std::sync::atomic::Ordering::SeqCst);
    fill(&behind, &[b"c"]);
    assert_eq!(behind.durable_point(), Err(KvError::Closed));
    assert_eq!(engine.get(b"c").unwrap(), None);
    assert!(behind.get(b"c").unwrap().is_some(), "what was applied can still be read");
    assert_eq!(behind.apply(Batch::new()), Err(KvError::Closed));
    drop(behind);
    assert_eq!(Arc::strong_count(&engine), 1, "the thread has ended");
}

#[test]
fn buffered_writes_are_flushed_on_drop() {
    let engine = Arc::new(MemoryKv::new());
    let behind = WriteBehind::new(Arc::clone(&engine) as Arc<dyn Kv>).unwrap();
    let value = vec![7; VALUE_BYTES_MAX];
    for number in 0..1_000_u32 {
        let mut batch = Batch::new();
        batch.put(number.to_be_bytes().to_vec(), value.clone());
        behind.apply(batch).unwrap();
    }
    drop(behind);
    assert_eq!(engine.stats().unwrap().keys_count, 1_000);
}

/// Like sled, blocks its readers during a batch. The test decides for how long.
#[derive(Default)]
struct Blocking {
    rows: MemoryKv,
    batch: std::sync::RwLock<()>,
    on_read: std::sync::Mutex<Option<std::sync::mpsc::Sender<()>>>,
}

impl Blocking {
    /// Holds back a result that was already read, so that it can become outdated.
    fn delay<T>(&self, result: T) -> T {
        let listener = self.on_read.lock().unwrap().take();
        if let Some(listener) = listener {
            listener.send(()).unwrap();
            drop(self.batch.read());
        }
        result
    }

    /// Runs `meanwhile` while the first read that reaches the engine is blocked.
    fn during(&self, read: impl FnOnce() + Send, meanwhile: impl FnOnce()) {
        let (listener, has_started) = std::sync::mpsc::channel();
        *self.on_read.lock().unwrap() = Some(listener);

        std::thread::scope(|scope| {
            let _batch = self.batch.write();
            scope.spawn(read);
            has_started.recv().unwrap();
            meanwhile();
        });
    }
}

impl View for Blocking {
    fn get(&self, key: &[u8]) -> Result<Option<Value>, KvError> {
        self.delay(self.rows.get(key))
    }

    fn range(
        &self,
        start: &[u8],
        end: Option<&[u8]>,
        reverse: bool,
        limit: usize,
    ) -> Result<Page, KvError> {
        self.delay(self.rows.range(start, end, reverse, limit))
    }
}

impl Kv for Blocking {
    fn apply(&self, batch: Batch) -> Result<(), KvError> {
        self.rows.apply(batch)
    }

    fn durable_point(&self) -> Result<(), KvError> {
        self.rows.durable_point()
    }

    fn clear(&self) -> Result<(), KvError> {
        self.rows.clear()
    }

    fn stats(&self) -> Result<kedge_storage::kv::KvStats, KvError> {
        self.rows.stats()
    }
}

#[test]
fn a_blocked_reader_neither_blocks_a_write_nor_caches_an_outdated_result() {
    let engine = Arc::new(Blocking::default());
    let behind = WriteBehind::new(Arc::clone(&engine) as Arc<dyn Kv>).unwrap();
    let write = |key: &[u8]| {
        fill(&behind, &[key]);
        behind.durable_point().unwrap();
    };
    write(b"a9");
    behind.get(b"a9").unwrap();

    engine.during(|| drop(behind.get(b"a1")), || write(b"a1"));
    assert!(behind.get(b"a1").unwrap().is_some());

    engine.during(|| drop(behind.prefix(b"a", 9)), || write(b"a2"));
    assert_eq!(behind.prefix(b"a", 9).unwrap().len(), 3);
}

#[test]
fn a_repeated_read_does_not_reach_the_engine() {
    let engine = Arc::new(MemoryKv::new());
    fill(&*engine, &[b"a9"]);
    let behind = WriteBehind::new(Arc::clone(&engine) as Arc<dyn Kv>).unwrap();
    let read = || (behind.get(b"a1"), behind.prefix(b"a", 9));
    let first = read();

    // This write bypasses the buffer, so only a read of the engine would see it.
    fill(&*engine, &[b"a1"]);
    fill(&behind, &[b"b1"]);
    behind.durable_point().unwrap();

    assert_eq!(read(), first);
}

proptest! {
    /// Every read is repeated after every later step, so that most results come from the cache.
    #[test]
    fn cached_reads_follow_all_writes(steps in prop::collection::vec((step(), any::<bool>()), 1..60)) {
        let behind = WriteBehind::new(Arc::new(MemoryKv::new())).unwrap();
        let memory = MemoryKv::new();
        let both: [&dyn Kv; 2] = [&behind, &memory];
        let mut keys = Vec::new();
        let mut ranges = Vec::new();

        for (step, is_flushed) in steps {
            match step {
                Step::Apply(writes) => both.iter().for_each(|kv| kv.apply(batch(writes.clone())).unwrap()),
                Step::Load(writes) => both.iter().for_each(|kv| kv.load(batch(writes.clone())).unwrap()),
                Step::Get(key) => keys.push(key),
                Step::Range(start, end, reverse, limit) => ranges.push((start, end, reverse, limit)),
                Step::Sync => {}
                Step::Clear => both.iter().for_each(|kv| kv.clear().unwrap()),
            }
            if is_flushed {
                behind.durable_point().unwrap();
            }

            for key in &keys {
                prop_assert_eq!(behind.get(key), memory.get(key));
            }
            for (start, end, reverse, limit) in &ranges {
                let [cached, expected] = both.map(|kv| kv.range(start, end.as_deref(), *reverse, *limit));
                prop_assert_eq!(cached, expected);
            }
        }
    }
}
