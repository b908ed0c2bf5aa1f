//! Tests full and patch bundles, and the rejection of invalid ones.

use crate::support::{PYPI, TestDir, osv_zip, run, testdata};
use kedge_feeds::dataset::{apply_difference, write_difference};
use kedge_fetch::bundle::{self, BundleError, PublicKey, SigningKey};
use kedge_fetch::{LocalStore, StoreError, open_file};
use std::path::{Path, PathBuf};

/// A signing key and two generations. The second is newer and has one record fewer.
struct Fixture {
    place: TestDir,
    first: PathBuf,
    second: PathBuf,
    key: SigningKey,
    keys: Vec<PublicKey>,
}

impl Fixture {
    async fn new() -> Self {
        let place = TestDir::with_mirror();
        let first = place.export(1000).await;
        place.put(PYPI, &osv_zip(&["PYSEC-2030-1"]));
        let second = place.export(2000).await;
        let (key, _) = SigningKey::generate().unwrap();
        let keys = vec![key.public()];
        Self { place, first, second, key, keys }
    }

    fn bundle(&self, name: &str, data: &Path, base: Option<&Path>) -> PathBuf {
        let out = self.place.path(name);
        let base = base.map(|path| open_file(path).unwrap());
        bundle::write(&open_file(data).unwrap(), base.as_ref(), &self.key, &out).unwrap();
        out
    }

    fn read(&self, file: &Path, base: Option<&Path>) -> Result<PathBuf, BundleError> {
        let out = self.place.path("read.kdb");
        let base = base.map(|path| open_file(path).unwrap());
        bundle::read(file, &self.keys, base.as_ref(), &out)?;
        Ok(out)
    }
}

fn bytes(path: &Path) -> Vec<u8> {
    std::fs::read(path).unwrap()
}

#[tokio::test]
async fn a_bundle_round_trips_and_lists_its_feeds() {
    let made = Fixture::new().await;
    let file = made.bundle("whole", &made.second, None);
    assert_eq!(bytes(&made.read(&file, Some(&made.first)).unwrap()), bytes(&made.second));
    let manifest = bundle::inspect(&file).unwrap();
    let osv = manifest.drivers.iter().find(|driver| driver.name == "osv").unwrap();
    assert_eq!((osv.records, &*osv.licence, osv.version.len()), (1, "CC-BY-4.0", 12));
    assert_eq!(manifest.warning(manifest.built), None);
    assert!(manifest.warning(manifest.expires.plus_ms(1)).unwrap().contains("7 days old"));
}

#[tokio::test]
async fn a_patch_applies_only_to_its_base() {
    let made = Fixture::new().await;
    let file = made.bundle("new", &made.second, Some(&made.first));
    assert_eq!(bytes(&made.read(&file, Some(&made.first)).unwrap()), bytes(&made.second));
    for base in [None, Some(&*made.second)] {
        let error = made.read(&file, base).unwrap_err();
        assert!(matches!(error, BundleError::Base { .. }), "{error}");
        assert!(!made.place.path("read.kdb.patch").exists());
    }
}

#[tokio::test]
async fn a_patch_between_nodes_reproduces_the_file() {
    let made = Fixture::new().await;
    let [older, newer] = [&made.first, &made.second].map(|path| open_file(path).unwrap());
    let difference = write_difference(&newer, &older, Vec::new()).unwrap();
    let (again, _) = apply_difference(&difference, &older, Vec::new()).unwrap();
    assert_eq!(again, bytes(&made.second));
    for cut in 0..difference.len() {
        let again = apply_difference(&difference[..cut], &older, Vec::new());
        assert!(again.is_err(), "cut at {cut} of {}", difference.len());
    }
}

#[tokio::test]
async fn rejects_modified_bundles() {
    let made = Fixture::new().await;
    let file = made.bundle("whole", &made.first, None);
    let whole = bytes(&file);
    let bad = made.place.path("bad");
    let length = whole.len();
    let manifest = u32::from_le_bytes(whole[12..16].try_into().unwrap()) as usize;
    let signature = 16 + manifest;
    for at in [
        0,
        9,
        13,
        40,
        signature - 2,
        signature + 3,
        signature + 20,
        signature + 90,
        length / 2,
        length - 1,
    ] {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        std::fs::write(&bad, changed).unwrap();
        assert!(made.read(&bad, None).is_err(), "byte {at} of {length}");
        assert!(!made.place.path("read.kdb").exists());
    }
    for cut in [0, 10, 100, signature + 5, length / 2, length - 1] {
        std::fs::write(&bad, &whole[..cut]).unwrap();
        assert!(made.read(&bad, None).is_err(), "cut at {cut}");
    }
    std::fs::write(&bad, [whole, b"x".to_vec()].concat()).unwrap();
    assert!(matches!(made.read(&bad, None), Err(BundleError::Damaged(_))));
    assert!(matches!(made.read(&made.first, None), Err(BundleError::NotABundle { .. })));
}

#[tokio::test]
async fn accepts_only_pinned_keys_and_newer_data() {
    let made = Fixture::new().await;
    let (old, new) =
        (made.bundle("old", &made.first, None), made.bundle("new", &made.second, None));
    let store = LocalStore::open(&made.place.path("store")).unwrap();
    let (stranger, _) = SigningKey::generate().unwrap();
    let import = |file: &Path, keys: &[PublicKey], force| bundle::import(&store, file, keys, force);
    let error = import(&new, &[stranger.public()], true).unwrap_err();
    assert!(
        matches!(&error, BundleError::UnknownKey { id } if *id == made.keys[0].id()),
        "{error}"
    );
    assert!(import(&new, &[], true).is_err());
    assert!(store.current().unwrap().is_none());
    import(&new, &[stranger.public(), made.keys[0]], false).unwrap();
    let error = import(&old, &made.keys, false).unwrap_err();
    assert!(matches!(error, BundleError::Older { .. }), "{error}");
    import(&old, &made.keys, true).unwrap();
    assert_eq!(store.current().unwrap().unwrap().manifest().built.0, 1000);
    // The next day's patch applies again.
    import(&made.bundle("day", &made.second, Some(&made.first)), &made.keys, false).unwrap();
    assert_eq!(store.current().unwrap().unwrap().manifest().built.0, 2000);
    // A plain generation and a bundle cannot be imported as each other.
    assert!(matches!(store.import(&new, true), Err(StoreError::Refused { .. })));
    store.import(&made.second, false).unwrap();
}

#[tokio::test]
async fn excludes_non_redistributable_feeds() {
    let place = TestDir::with_mirror();
    place.put("packages.wolfi.dev/os/security.json", &testdata("wolfi.json"));
    let options = |now| {
        let mut options = place.options(now);
        options.enabled.insert("wolfi".into());
        options
    };
    let first = run(&options(1000), None).await;
    place.put(PYPI, &osv_zip(&["PYSEC-2030-1"]));
    let second = run(&options(2000), Some(&first)).await;
    let [first, second] = [first, second].map(|outcome| outcome.dataset.unwrap());
    assert!(second.part("wolfi", "os/security.json").is_some());
    let (key, _) = SigningKey::generate().unwrap();
    let store = LocalStore::open(&place.path("store")).unwrap();
    let file = place.path("bundle");
    for (data, base) in [(&first, None), (&second, Some(&first))] {
        let manifest = bundle::write(data, base.map(AsRef::as_ref), &key, &file).unwrap();
        assert_eq!(manifest.left_out[0].name, "wolfi");
        assert!(manifest.left_out[0].reason.contains("CC-BY-NC-ND"));
        bundle::import(&store, &file, &[key.public()], false).unwrap();
        let taken = store.current().unwrap().unwrap();
        assert_eq!(taken.manifest().built, data.manifest().built);
        assert!(taken.part("wolfi", "os/security.json").is_none());
        assert!(taken.part("osv", "PyPI/all.zip").is_some());
    }
}
