//! safetensors model files, identified by the `__metadata__` in their header.
//!
//! Format: huggingface.co/docs/safetensors: an eight-byte length, then a JSON object.
//! `__metadata__` is free-form; `modelspec.*` is the convention of
//! github.com/Stability-AI/ModelSpec. Most files have only `format: pt`. Such a file is listed only
//! if it is in the Hugging Face cache, where its path contains the model name.

use super::gguf::{Model, nameless};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, Visitor};
use std::collections::BTreeMap;
use std::fmt;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "safetensors",
    about: "safetensors models: *.safetensors",
    reads: Reads::Installed,
    version: 1,
    endings: &[".safetensors"],
    wants,
    catalog,
};

/// Bytes read from a file. The header lists every tensor at about 100 bytes each, and writers put
/// the metadata first.
const HEAD_BYTES: u64 = 4 << 20;

/// The format's own limit on the header length.
const HEADER_BYTES_MAX: u64 = 100_000_000;

const MALFORMED: &str = "safetensors_header_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    if path.ends_with(".safetensors") { Want::Head { bytes: HEAD_BYTES } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let metadata = match metadata(file.bytes) {
        Ok(metadata) => metadata,
        Err(what) => return nameless(file.path, MALFORMED, what),
    };
    let key = |name: &str| metadata.get(name).map_or("", String::as_str).trim();
    let model = Model {
        name: key("modelspec.title"),
        version: "",
        license: key("modelspec.license"),
        architecture: key("modelspec.architecture"),
        origin: key("modelspec.author"),
        address: None,
    };
    model.found(file.path)
}

fn metadata(bytes: &[u8]) -> Result<BTreeMap<String, String>, String> {
    let (length, rest) = bytes.split_first_chunk::<8>().ok_or("safetensors header is truncated")?;
    let length = u64::from_le_bytes(*length);
    if length > HEADER_BYTES_MAX {
        return Err(format!("safetensors header has {length} bytes (limit: {HEADER_BYTES_MAX})"));
    }
    let header = rest.get(..usize::try_from(length).unwrap_or(usize::MAX));
    let cut = header.is_none();
    if cut && (bytes.len() as u64) < HEAD_BYTES {
        return Err("safetensors header is truncated".to_owned());
    }
    let mut metadata = BTreeMap::new();
    let mut reader = serde_json::Deserializer::from_slice(header.unwrap_or(rest));
    match Header(&mut metadata).deserialize(&mut reader) {
        Ok(()) => Ok(metadata),
        // The header extends past the captured bytes.
        Err(error) if cut && error.is_eof() => Ok(metadata),
        Err(error) => Err(error.to_string()),
    }
}

/// Keeps the metadata even if the JSON object is truncated.
struct Header<'a>(&'a mut BTreeMap<String, String>);

impl<'de> DeserializeSeed<'de> for Header<'_> {
    type Value = ();

    fn deserialize<D: serde::Deserializer<'de>>(self, reader: D) -> Result<(), D::Error> {
        reader.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Header<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the header of a safetensors file")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<String>()? {
            if key == "__metadata__" {
                *self.0 = map.next_value()?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(header: &str) -> Vec<u8> {
        [&(header.len() as u64).to_le_bytes()[..], header.as_bytes(), &[0; 64]].concat()
    }

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_eq!(wants(path, 0o644, 40 << 30), Want::Head { bytes: HEAD_BYTES });
        catalog(CatalogerInput { path, bytes })
    }

    const TENSOR: &str = r#""w":{"dtype":"F16","shape":[1,16],"data_offsets":[0,32]}"#;

    #[test]
    fn metadata_of_a_model() {
        let metadata = r#""__metadata__":{"format":"pt","modelspec.title":"Paints Well",
            "modelspec.license":"CreativeML Open RAIL-M","modelspec.author":"A",
            "modelspec.architecture":"stable-diffusion-xl-v1-base/lora"}"#;
        let found = read("a/x.safetensors", &file(&format!("{{{metadata},{TENSOR}}}")));
        let package = &found.packages[0];
        assert_eq!(package.purl, "pkg:generic/Paints%20Well");
        assert_eq!(package.licenses, ["CreativeML Open RAIL-M"]);
        assert_eq!(package.architecture.as_deref(), Some("stable-diffusion-xl-v1-base/lora"));
        assert_eq!(package.origin.as_deref(), Some("A"));
        let mut cut = file(&format!("{{{metadata},{TENSOR}"));
        cut[..8].copy_from_slice(&(HEAD_BYTES + 1).to_le_bytes());
        let full = HEAD_BYTES as usize;
        cut.truncate(cut.len() - 64);
        cut.extend(std::iter::repeat_n(b' ', full - cut.len()));
        assert_eq!(read("a/x.safetensors", &cut), found);
    }

    #[test]
    fn model_of_the_hub() {
        let path = "hub/models--microsoft--deberta-v3-base/snapshots/\
                    559062ad13d311b87b2c455e67dcd5f1c8f65111/model.safetensors";
        let found = read(path, &file(&format!(r#"{{{TENSOR}}}"#)));
        assert_eq!(
            found.packages[0].purl,
            "pkg:huggingface/microsoft/deberta-v3-base@559062ad13d311b87b2c455e67dcd5f1c8f65111"
        );
        assert_eq!(found.packages[0].version, "559062ad13d311b87b2c455e67dcd5f1c8f65111");
    }

    #[test]
    fn malformed_headers_are_reported() {
        let deep = format!(r#"{{"a":{}"#, "[".repeat(100_000));
        for bytes in [
            Vec::new(),
            vec![0xff; 16],
            1_000_u64.to_le_bytes().to_vec(),
            file(""),
            file("[]"),
            file(r#"{"__metadata__":{"format":5}}"#),
            file(r#"{"__metadata__":{"#),
            file(&deep),
        ] {
            let found = read("x.safetensors", &bytes);
            assert_eq!(found.packages, []);
            assert_eq!(found.problems[0].code, MALFORMED);
        }
        let found = read("x.safetensors", &file(r#"{"__metadata__":{"format":"pt"}}"#));
        assert_eq!(found.problems[0].code, "model_without_name");
    }
}
