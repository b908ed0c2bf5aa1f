//! Binary encoding of values on disk and in log entries. This is the only module that calls
//! bincode.
//!
//! The layout is `[format byte][type version][payload]`. The format byte identifies the encoding,
//! and the version identifies the struct. bincode is positional and not self-describing, so any
//! change to a stored struct needs a new version, and the old struct stays in the code for
//! [`Stored::migrate`]. Stored types must not use serde attributes that depend on a self-describing
//! format (`untagged`, `flatten`, `skip_serializing_if`, `default`).

use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::limits::DECODE_BYTES_MAX;

/// bincode 2, standard configuration: little-endian, variable-length integers.
const FORMAT_BINCODE_2: u8 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CodecError {
    /// A newer version of kedge wrote the value.
    #[error("{name} has version {found}, but this binary supports up to {known}")]
    NewerVersion { name: &'static str, found: u8, known: u8 },
    /// The value uses an encoding from a newer version of kedge.
    #[error("{name} is encoded in format {found}, but this binary supports up to {known}")]
    NewerFormat { name: &'static str, found: u8, known: u8 },
    /// The value has an old version that can no longer be migrated.
    #[error("{name} has version {found}, which cannot be migrated to {known}")]
    RetiredVersion { name: &'static str, found: u8, known: u8 },
    #[error("{name} is corrupt: {reason}")]
    Corrupt {
        name: &'static str,
        /// The cause. Never includes the content.
        reason: String,
    },
    #[error("{name} is too large: {bytes} bytes (limit: {limit})")]
    TooLarge { name: &'static str, bytes: usize, limit: usize },
    /// The type cannot be encoded, which is a bug.
    #[error("failed to encode {name}: {reason}")]
    Encode { name: &'static str, reason: String },
}

/// A type with a versioned binary encoding.
pub trait Stored: Serialize + DeserializeOwned {
    /// Current version of the struct, starting at 1.
    const VERSION: u8;
    /// Name for error messages.
    const NAME: &'static str;

    /// Converts the payload of an older version to the current type, usually with
    /// [`decode_payload`] of the old struct and a conversion. The default implementation fails
    /// because there is no migration.
    fn migrate(version: u8, payload: &[u8]) -> Result<Self, CodecError> {
        let _ = payload;
        Err(CodecError::RetiredVersion { name: Self::NAME, found: version, known: Self::VERSION })
    }
}

/// Encodes a value with its format and version. Fails if bincode does not support the type, or if
/// the result exceeds [`DECODE_BYTES_MAX`] and so could not be read back.
pub fn encode<T: Stored>(value: &T) -> Result<Vec<u8>, CodecError> {
    encode_as::<T, T>(value)
}

/// Like [`encode`], for a value with the same encoding as `T`. Avoids cloning borrowed data.
pub fn encode_as<T: Stored, V: Serialize>(value: &V) -> Result<Vec<u8>, CodecError> {
    // Fits most rows. Growing from zero would copy them several times.
    encode_with(T::NAME, T::VERSION, value, Vec::with_capacity(128))
}

fn encode_with<V: Serialize>(
    name: &'static str,
    version: u8,
    value: &V,
    mut bytes: Vec<u8>,
) -> Result<Vec<u8>, CodecError> {
    bytes.extend_from_slice(&[FORMAT_BINCODE_2, version]);
    encode_message(name, value, &mut bytes)?;
    check_size(name, bytes.len())?;
    Ok(bytes)
}

/// Decodes a value, migrating it from an older version if necessary. Fails if it is too new, too
/// old, corrupt, followed by extra bytes or larger than [`DECODE_BYTES_MAX`].
pub fn decode<T: Stored>(bytes: &[u8]) -> Result<T, CodecError> {
    match check_head(T::NAME, T::VERSION, bytes)? {
        (found, payload) if found < T::VERSION => T::migrate(found, payload),
        (_, payload) => decode_payload(T::NAME, payload),
    }
}

/// Validates the two header bytes and returns the version and the payload.
fn check_head<'a>(
    name: &'static str,
    known: u8,
    bytes: &'a [u8],
) -> Result<(u8, &'a [u8]), CodecError> {
    check_size(name, bytes.len())?;
    let corrupt = |reason: &str| CodecError::Corrupt { name, reason: reason.to_owned() };
    let [format, version, payload @ ..] = bytes else {
        return Err(corrupt("shorter than the two-byte header"));
    };
    match (*format, *version) {
        (0, _) => Err(corrupt("invalid format 0")),
        (_, 0) => Err(corrupt("invalid version 0")),
        (found, _) if found > FORMAT_BINCODE_2 => {
            Err(CodecError::NewerFormat { name, found, known: FORMAT_BINCODE_2 })
        }
        (_, found) if found > known => Err(CodecError::NewerVersion { name, found, known }),
        (_, version) => Ok((version, payload)),
    }
}

/// Like [`encode`], for a type that borrows its data and so cannot be [`Stored`]. `bytes` is the
/// estimated size.
pub fn encode_borrowing<V: Serialize>(
    (name, version): (&'static str, u8),
    value: &V,
    bytes: usize,
) -> Result<Vec<u8>, CodecError> {
    encode_with(name, version, value, Vec::with_capacity(bytes))
}

/// Decodes the output of [`encode_borrowing`] without copying. Fails like [`decode`], and also on
/// any older version, because there is no migration.
pub fn decode_borrowing<'a, V: Deserialize<'a>>(
    (name, known): (&'static str, u8),
    bytes: &'a [u8],
) -> Result<V, CodecError> {
    match check_head(name, known, bytes)? {
        (found, _) if found < known => Err(CodecError::RetiredVersion { name, found, known }),
        (_, payload) => decode_within::<V, DECODE_BYTES_MAX>(name, payload),
    }
}

/// Decodes a bare payload as the struct of an old version, for [`Stored::migrate`]. Trailing bytes
/// are an error.
pub fn decode_payload<T: DeserializeOwned>(
    name: &'static str,
    payload: &[u8],
) -> Result<T, CodecError> {
    check_size(name, payload.len())?;
    // The limit also bounds the memory that the decoder allocates for a length field.
    decode_within::<T, DECODE_BYTES_MAX>(name, payload)
}

/// Encodes a peer message without format and version, since the negotiated protocol defines its
/// type. Returns the number of bytes written. On an error, some bytes may have been written.
pub fn encode_message<T: Serialize>(
    name: &'static str,
    value: &T,
    into: &mut impl io::Write,
) -> Result<usize, CodecError> {
    bincode::serde::encode_into_std_write(value, into, bincode::config::standard())
        .map_err(|error| CodecError::Encode { name, reason: error.to_string() })
}

/// Decodes a peer message. Trailing bytes are an error. Allocations for length fields are bounded
/// by the size of the message, not by [`DECODE_BYTES_MAX`].
pub fn decode_message<T: DeserializeOwned>(
    name: &'static str,
    message: &[u8],
) -> Result<T, CodecError> {
    // The decoder counts each integer at its full width, so its limits must be larger than the
    // encoded size.
    const SMALL: usize = 64 * 1024;
    const LARGE: usize = 16 * 1024 * 1024;
    match message.len() {
        ..=SMALL => decode_within::<T, { SMALL * 8 }>(name, message),
        bytes if bytes <= LARGE => decode_within::<T, { LARGE * 2 }>(name, message),
        bytes => Err(CodecError::TooLarge { name, bytes, limit: LARGE }),
    }
}

fn decode_within<'a, T: Deserialize<'a>, const LIMIT: usize>(
    name: &'static str,
    bytes: &'a [u8],
) -> Result<T, CodecError> {
    let config = bincode::config::standard().with_limit::<LIMIT>();
    let (value, read) = bincode::serde::borrow_decode_from_slice(bytes, config)
        .map_err(|error| CodecError::Corrupt { name, reason: error.to_string() })?;
    match bytes.len() - read {
        0 => Ok(value),
        left => Err(CodecError::Corrupt { name, reason: format!("{left} trailing bytes") }),
    }
}

fn check_size(name: &'static str, bytes: usize) -> Result<(), CodecError> {
    if bytes > DECODE_BYTES_MAX {
        return Err(CodecError::TooLarge { name, bytes, limit: DECODE_BYTES_MAX });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Debug, Serialize, Deserialize)]
    struct BoxV1 {
        name: String,
    }

    #[derive(Debug, Serialize, Deserialize)]
    struct BoxV2 {
        name: String,
        weight_grams: u32,
    }

    /// The third version of a stored type. The first two are migrated in a chain.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Crate {
        name: String,
        weight_grams: u64,
        labels: Vec<(String, Option<i64>)>,
    }

    impl From<BoxV1> for BoxV2 {
        fn from(old: BoxV1) -> Self {
            Self { name: old.name, weight_grams: 0 }
        }
    }

    impl From<BoxV2> for Crate {
        fn from(old: BoxV2) -> Self {
            Self { name: old.name, weight_grams: old.weight_grams.into(), labels: Vec::new() }
        }
    }

    impl Stored for Crate {
        const VERSION: u8 = 3;
        const NAME: &'static str = "crate";

        fn migrate(version: u8, payload: &[u8]) -> Result<Self, CodecError> {
            match version {
                1 => Ok(BoxV2::from(decode_payload::<BoxV1>("crate 1", payload)?).into()),
                2 => Ok(decode_payload::<BoxV2>("crate 2", payload)?.into()),
                found => Err(CodecError::RetiredVersion { name: Self::NAME, found, known: 3 }),
            }
        }
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Plain(u16);

    impl Stored for Plain {
        const VERSION: u8 = 2;
        const NAME: &'static str = "plain";
    }

    fn sample() -> Crate {
        let labels = vec![("red".to_owned(), Some(-2)), (String::new(), None)];
        Crate { name: "ab".to_owned(), weight_grams: 300, labels }
    }

    /// Pins the on-disk bytes. If this fails, the format has changed and existing stores cannot be
    /// read.
    #[test]
    fn golden_bytes() {
        let bytes = encode(&sample()).unwrap();
        assert_eq!(hex::encode(&bytes), "0103026162fb2c010203726564010300".to_owned() + "00");
        assert_eq!(decode::<Crate>(&bytes), Ok(sample()));
        assert_eq!(hex::encode(encode(&Plain(7)).unwrap()), "010207");
    }

    #[test]
    fn old_versions_are_migrated() {
        let old = |weight_grams| Crate { name: "ab".to_owned(), weight_grams, labels: vec![] };
        assert_eq!(decode::<Crate>(&hex::decode("0101026162").unwrap()), Ok(old(0)));
        assert_eq!(decode::<Crate>(&hex::decode("0102026162fb2c01").unwrap()), Ok(old(300)));
        let error = decode::<Plain>(&[1, 1, 7]).unwrap_err();
        assert_eq!(error, CodecError::RetiredVersion { name: "plain", found: 1, known: 2 });
    }

    #[test]
    fn newer_is_distinguished_from_corrupt() {
        let newer = CodecError::NewerVersion { name: "plain", found: 3, known: 2 };
        assert_eq!(decode::<Plain>(&[1, 3, 7]), Err(newer));
        let newer = CodecError::NewerFormat { name: "plain", found: 2, known: 1 };
        assert_eq!(decode::<Plain>(&[2, 2, 7]), Err(newer));
        for bad in [&[][..], &[1], &[1, 2], &[0, 2, 7], &[1, 0, 7], &[1, 2, 7, 7]] {
            let error = decode::<Plain>(bad).unwrap_err();
            assert!(matches!(error, CodecError::Corrupt { name: "plain", .. }), "{bad:?}: {error}");
        }
    }

    #[test]
    fn lying_length_does_not_allocate() {
        // A string that claims 2^60 bytes, and one that claims to be just over the limit.
        let mut bytes = vec![1, 3, 0xfd];
        bytes.extend((1_u64 << 60).to_le_bytes());
        assert!(matches!(decode::<Crate>(&bytes), Err(CodecError::Corrupt { .. })));
        let bytes = vec![0; DECODE_BYTES_MAX + 1];
        assert!(matches!(decode::<Crate>(&bytes), Err(CodecError::TooLarge { .. })));
    }

    #[test]
    fn messages_come_back_and_are_bounded() {
        let mut bytes = vec![9];
        let written = encode_message("crate", &sample(), &mut bytes).unwrap();
        assert_eq!(written, bytes.len() - 1);
        assert_eq!(decode_message::<Crate>("crate", &bytes[1..]), Ok(sample()));
        let error = decode_message::<Crate>("crate", &bytes).unwrap_err();
        assert!(matches!(error, CodecError::Corrupt { name: "crate", .. }), "{error}");
        let mut short = [0; 3];
        let error = encode_message("crate", &sample(), &mut &mut short[..]).unwrap_err();
        assert!(matches!(error, CodecError::Encode { .. }), "{error}");
        // A list that claims 2^60 elements, and a list with one element missing.
        let mut lying = vec![0, 0, 0xfd];
        lying.extend((1_u64 << 60).to_le_bytes());
        assert!(decode_message::<Crate>("crate", &lying).is_err());
        assert!(decode_message::<Crate>("crate", &[0, 0, 1]).is_err());
        // Large messages also round-trip.
        let large = Crate { name: "x".repeat(100_000), ..sample() };
        let mut bytes = Vec::new();
        encode_message("crate", &large, &mut bytes).unwrap();
        assert_eq!(decode_message::<Crate>("crate", &bytes), Ok(large));
    }

    proptest! {
        #[test]
        fn values_come_back(name: String, weight_grams: u64, label: String, value: Option<i64>) {
            let value = Crate { name, weight_grams, labels: vec![(label, value)] };
            prop_assert_eq!(decode::<Crate>(&encode(&value).unwrap()), Ok(value));
        }

        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _ = decode::<Crate>(&bytes);
        }

        #[test]
        fn cut_values_are_corrupt(cut in 0_usize..17) {
            let bytes = encode(&sample()).unwrap();
            prop_assert!(decode::<Crate>(&bytes[..cut.min(bytes.len() - 1)]).is_err());
        }
    }
}
