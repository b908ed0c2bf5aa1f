//! The stored document with an image's file list and the results of the optional analyzers.

use crate::limits::DOCUMENT_BYTES_MAX;
use crate::runtime::fault::Fault;
use kedge_artifact::extras::{AlteredFile, AnalyzerState, Extras, State, analyzer};
use kedge_artifact::image::FileEntry;
use kedge_storage::codec::{self, CodecError, Stored};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Contents {
    /// Files of the squashed image, sorted by path.
    pub files: Vec<FileEntry>,
    /// Results of the optional analyzers.
    pub extras: Extras,
    /// Files that differ from what their packages installed.
    #[serde(default)]
    pub altered: Vec<AlteredFile>,
}

/// Format version 2. It is still written when it loses no data, so that nodes that are not yet
/// upgraded can read it.
#[derive(Serialize, Deserialize)]
struct ContentsV2 {
    files: Vec<FileEntry>,
    extras: Extras,
}

impl Stored for ContentsV2 {
    const VERSION: u8 = 2;
    const NAME: &'static str = Contents::NAME;
}

impl Stored for Contents {
    const VERSION: u8 = 3;
    const NAME: &'static str = "file list";

    /// Version 1 has only the file list. Version 2 has no altered files.
    fn migrate(version: u8, payload: &[u8]) -> Result<Self, CodecError> {
        if version == 2 {
            let ContentsV2 { files, extras } = codec::decode_payload(Self::NAME, payload)?;
            return Ok(Self { files, extras, altered: Vec::new() });
        }
        if version != 1 {
            let (name, known) = (Self::NAME, Self::VERSION);
            return Err(CodecError::RetiredVersion { name, found: version, known });
        }
        let files = codec::decode_payload::<Vec<FileEntry>>(Self::NAME, payload)?;
        let why = "analyzed by a version without this analyzer".to_owned();
        let not_run = |name: &str| AnalyzerState {
            name: name.to_owned(),
            state: State::NotRun,
            why: why.clone(),
        };
        let names = [
            analyzer::SECRETS,
            analyzer::CONTENT,
            analyzer::RETRIEVED,
            analyzer::ACCOUNTS,
            analyzer::MALWARE,
        ];
        let states = names.map(not_run).into();
        let extras = Extras { states, ..Extras::default() };
        Ok(Self { files, extras, altered: Vec::new() })
    }
}

/// Prefix of a multi-part document. A single-part document starts with its format number, which
/// cannot be confused with this prefix.
const IN_PARTS: [u8; 4] = *b"part";

/// Approximate size of one part. It is far below the limit for a single value, whatever the file
/// names are.
const PART_BYTES: usize = 8 << 20;

impl Contents {
    /// Encodes the document. A long file list is split into separately encoded parts. Fails if a
    /// part or the document exceeds its size limit.
    pub fn encode(self) -> Result<Vec<u8>, Fault> {
        let mut parts = self.into_parts().into_iter();
        let first = parts.next().unwrap_or_default();
        if parts.len() == 0 {
            return encode_one(first);
        }
        let mut bytes = IN_PARTS.to_vec();
        for part in std::iter::once(first).chain(parts) {
            let encoded = encode_one(part)?;
            bytes.extend((encoded.len() as u64).to_le_bytes());
            bytes.extend(encoded);
            if bytes.len() as u64 > DOCUMENT_BYTES_MAX {
                let text = format!("the file list exceeds the limit of {DOCUMENT_BYTES_MAX} bytes");
                return Err(Fault::permanent("limit", 400, text));
            }
        }
        Ok(bytes)
    }

    /// Everything other than the file list goes into the first part.
    fn into_parts(self) -> Vec<Self> {
        let (extras, altered) = (self.extras, self.altered);
        let mut parts = vec![Self { files: Vec::new(), extras, altered }];
        let mut left = PART_BYTES;
        for file in self.files {
            let bytes = size_of::<FileEntry>() + file.path.len() + file.link.len();
            if bytes > left {
                parts.push(Self::default());
                left = PART_BYTES;
            }
            left = left.saturating_sub(bytes);
            parts.last_mut().expect("parts is never empty").files.push(file);
        }
        parts
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        let Some(mut rest) = bytes.strip_prefix(&IN_PARTS) else { return decode_one(bytes) };
        let mut whole: Option<Self> = None;
        while let Some((length, after)) = rest.split_first_chunk::<8>() {
            let length = usize::try_from(u64::from_le_bytes(*length)).unwrap_or(usize::MAX);
            let part = after.get(..length).ok_or_else(|| unreadable("a part is truncated"))?;
            let mut part = decode_one(part)?;
            match &mut whole {
                None => whole = Some(part),
                Some(whole) => whole.files.append(&mut part.files),
            }
            rest = &after[length..];
        }
        whole.filter(|_| rest.is_empty()).ok_or_else(|| unreadable("unexpected end of data"))
    }
}

fn encode_one(part: Contents) -> Result<Vec<u8>, Fault> {
    let encoded = match part {
        Contents { files, extras, altered } if altered.is_empty() => {
            codec::encode(&ContentsV2 { files, extras })
        }
        part => codec::encode(&part),
    };
    encoded.map_err(|error| Fault::permanent("limit", 400, format!("file list: {error}")))
}

fn decode_one(bytes: &[u8]) -> Result<Contents, Fault> {
    codec::decode(bytes).map_err(|error| unreadable(&error.to_string()))
}

fn unreadable(what: &str) -> Fault {
    Fault::permanent("document_unreadable", 500, format!("file list: {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::image::FileKind;

    #[derive(Serialize, Deserialize)]
    struct First(Vec<FileEntry>);

    impl Stored for First {
        const VERSION: u8 = 1;
        const NAME: &'static str = "file list";
    }

    #[test]
    fn lists_of_the_first_version_are_read() {
        let file = FileEntry {
            path: "/a".into(),
            kind: FileKind::File,
            mode: 0o644,
            uid: 0,
            gid: 0,
            size: 1,
            link: String::new(),
            sha256: None,
        };
        let old = codec::encode(&First(vec![file.clone()])).unwrap();
        let contents = Contents::decode(&old).unwrap();
        assert_eq!(contents.files, [file]);
        assert_eq!(contents.extras.state(analyzer::SECRETS), State::NotRun);
        let again = Contents::decode(&contents.clone().encode().unwrap()).unwrap();
        assert_eq!(again, contents);
        assert!(Contents::decode(b"\x01\x09").is_err());
    }
    #[test]
    fn long_lists_are_stored_in_parts() {
        let file = |number: usize| FileEntry {
            path: format!("/{number:03}{}", "x".repeat(4000)),
            kind: FileKind::File,
            mode: 0o644,
            uid: 0,
            gid: 0,
            size: 1,
            link: String::new(),
            sha256: None,
        };
        let contents = Contents { files: (0..5_000).map(file).collect(), ..Contents::default() };
        let bytes = contents.clone().encode().unwrap();
        assert_eq!(bytes[..4], IN_PARTS);
        assert_eq!(Contents::decode(&bytes).unwrap(), contents);
        for cut in [4, 10, 100, bytes.len() - 1] {
            assert!(Contents::decode(&bytes[..cut]).is_err(), "{cut}");
        }
    }
}
