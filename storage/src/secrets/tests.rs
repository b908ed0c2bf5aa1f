//! Encryption guarantees, and failures with a wrong key, context or byte.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::*;

const PLACE: &[u8] = b"account/registry.example.org";

fn sealed() -> (AccountKey, Sealed) {
    let key = AccountKey::generate().unwrap();
    let sealed = seal(&key, PLACE, b"hunter2").unwrap();
    (key, sealed)
}

#[test]
fn sealed_secret_opens_in_its_place_only() {
    let (key, sealed) = sealed();
    assert_eq!(open(&key, PLACE, &sealed).unwrap().expose_text(), Some("hunter2"));
    let error = open(&key, b"account/other", &sealed).unwrap_err();
    assert!(matches!(error, SecretError::Rejected));
    let other = AccountKey::generate().unwrap();
    let error = open(&other, PLACE, &sealed).unwrap_err();
    assert!(matches!(error, SecretError::OtherKey { found, .. } if found == key.id()));
    // Even if the key ID is forged.
    let forged = Sealed { key_id: other.id(), ..sealed };
    assert!(matches!(open(&other, PLACE, &forged), Err(SecretError::Rejected)));
}

#[test]
fn changed_or_cut_bytes_do_not_open() {
    let (key, sealed) = sealed();
    for cut in 0..sealed.ciphertext.len() {
        let ciphertext = sealed.ciphertext[..cut].to_vec();
        let error = open(&key, PLACE, &Sealed { ciphertext, ..sealed.clone() }).unwrap_err();
        assert!(matches!(error, SecretError::Truncated | SecretError::Rejected), "{error}");
    }
    for at in 0..sealed.ciphertext.len() {
        let mut changed = sealed.clone();
        changed.ciphertext[at] ^= 1;
        assert!(matches!(open(&key, PLACE, &changed), Err(SecretError::Rejected)));
    }
    let mut changed = sealed.clone();
    changed.nonce[0] ^= 1;
    assert!(matches!(open(&key, PLACE, &changed), Err(SecretError::Rejected)));
    let newer = Sealed { version: 2, ..sealed };
    assert!(matches!(open(&key, PLACE, &newer), Err(SecretError::NewerVersion { .. })));
}

#[test]
fn nothing_is_sealed_alike_twice_and_nothing_shows() {
    let (key, first) = sealed();
    let second = seal(&key, PLACE, b"hunter2").unwrap();
    assert_ne!(first.nonce, second.nonce);
    assert_ne!(first.ciphertext, second.ciphertext);
    let secret = Secret::from("hunter2".to_owned());
    assert_eq!(format!("{secret} {secret:?}"), "[secret] [secret]");
    let shown = format!("{first:?} {key:?}");
    assert!(!shown.contains("hunter2"), "{shown}");
    assert!(!shown.contains(&hex::encode(&key.0.bytes[..])), "{shown}");
    let error = seal(&key, PLACE, &vec![0; SECRET_BYTES_MAX + 1]).unwrap_err();
    assert!(error.to_string().contains("secret is too large"));
}

#[test]
fn rotation_rewraps_and_old_secrets_open() {
    let dir = tempfile::tempdir().unwrap();
    let old = NodeKey::open_or_create(&dir.path().join("node.key")).unwrap();
    let (key, sealed) = sealed();
    let wrapped = old.wrap(b"account", &key).unwrap();
    let new = NodeKey::create(&dir.path().join("next.key")).unwrap();
    let rewrapped = rewrap(&old, &new, b"account", &wrapped).unwrap();
    assert_eq!(rewrapped.key_id(), new.id());
    let unwrapped = new.unwrap(b"account", &rewrapped).unwrap();
    assert_eq!(unwrapped.id(), key.id());
    assert_eq!(open(&unwrapped, PLACE, &sealed).unwrap().expose(), b"hunter2");
    assert!(matches!(new.unwrap(b"account", &wrapped), Err(SecretError::OtherKey { .. })));
    assert!(matches!(old.unwrap(b"other", &wrapped), Err(SecretError::Rejected)));
}

#[test]
fn the_node_key_seals_small_secrets_for_one_purpose_only() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeKey::open_or_create(&dir.path().join("node.key")).unwrap();
    let sealed = node.seal(b"authority 1", b"private").unwrap();
    let stored = Sealed::from_bytes(&sealed.to_bytes()).unwrap();
    assert_eq!(stored, sealed);
    assert_eq!(node.open_sealed(b"authority 1", &stored).unwrap().expose(), b"private");
    let moved = node.open_sealed(b"authority 2", &stored);
    assert!(matches!(moved, Err(SecretError::Rejected)));
    // A wrapped account key is not accepted as a cluster secret, or vice versa.
    let account = AccountKey::generate().unwrap();
    let wrapped = node.wrap(b"a", &account).unwrap();
    assert!(matches!(node.open_sealed(b"a", &wrapped.0), Err(SecretError::Rejected)));
    let disguised = WrappedKey(node.seal(b"a", &[7; KEY_BYTES]).unwrap());
    assert!(matches!(node.unwrap(b"a", &disguised), Err(SecretError::Rejected)));
    for bytes in [&[][..], &[1], &sealed.to_bytes()[..32]] {
        assert!(matches!(Sealed::from_bytes(bytes), Err(SecretError::Truncated)));
    }
    let cut = Sealed::from_bytes(&sealed.to_bytes()[..40]).unwrap();
    assert!(matches!(node.open_sealed(b"authority 1", &cut), Err(SecretError::Truncated)));
}

#[test]
fn the_node_key_travels_under_a_shared_secret() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeKey::open_or_create(&dir.path().join("node.key")).unwrap();
    let shared = Secret::new(vec![3; 16]);
    let sealed = node.export(&shared, b"node 7").unwrap();
    let path = dir.path().join("joined.key");
    let wrong = NodeKey::import(&path, &Secret::new(vec![4; 16]), b"node 7", &sealed);
    assert!(matches!(wrong, Err(SecretError::OtherKey { .. })));
    let wrong = NodeKey::import(&path, &shared, b"node 8", &sealed);
    assert!(matches!(wrong, Err(SecretError::Rejected)));
    assert!(!path.exists());
    let joined = NodeKey::import(&path, &shared, b"node 7", &sealed).unwrap();
    assert_eq!(joined.id(), node.id());
    let secret = node.seal(b"x", b"private").unwrap();
    let opened = NodeKey::open(&path).unwrap().open_sealed(b"x", &secret).unwrap();
    assert_eq!(opened.expose(), b"private");
}

#[test]
fn node_key_file_is_private_and_checked() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("node.key");
    assert!(matches!(NodeKey::open(&path), Err(SecretError::MissingKey { .. })));
    let created = NodeKey::open_or_create(&path).unwrap();
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(NodeKey::open_or_create(&path).unwrap().id(), created.id());
    fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
    assert_eq!(NodeKey::open_or_create(&path).unwrap().id(), created.id());
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    fs::write(&path, [0; 31]).unwrap();
    assert!(matches!(NodeKey::open_or_create(&path), Err(SecretError::MalformedKey { .. })));
}

/// Values stored today must remain decryptable.
#[test]
fn golden_sealed_value() {
    let key = AccountKey(SealingKey::new(Zeroizing::new([7; 32]), AccountKey::PURPOSE));
    assert_eq!(key.id().to_string(), "91c002eceada3fe3");
    let cipher = hex::decode("d6078cfe19d84bf8637dfe492d041b2563aeafda668f98").unwrap();
    let sealed = Sealed { version: 1, key_id: key.id(), nonce: [9; 24], ciphertext: cipher };
    assert_eq!(open(&key, PLACE, &sealed).unwrap().expose(), b"hunter2");
}

#[test]
fn one_flipped_bit_of_the_node_key_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("node.key");
    let created = NodeKey::create(&path).unwrap();
    let whole = fs::read(&path).unwrap();
    for bit in 0..KEY_BYTES * 8 {
        let mut bytes = whole.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        fs::write(&path, &bytes).unwrap();
        let error = NodeKey::open(&path).unwrap_err();
        assert!(matches!(&error, SecretError::DamagedKey { .. }), "{error}");
        assert!(error.to_string().contains("copy the key from another node"), "{error}");
    }
    // A directory from a version that wrote no key ID.
    fs::write(&path, &whole).unwrap();
    fs::remove_file(dir.path().join("node.key.check")).unwrap();
    let opened = NodeKey::open(&path).unwrap();
    opened.write_check(&path).unwrap();
    assert_eq!(NodeKey::open(&path).unwrap().id(), created.id());
    // A properly created replacement key is valid.
    let other = NodeKey::create(&path).unwrap();
    assert_eq!(NodeKey::open(&path).unwrap().id(), other.id());
}
