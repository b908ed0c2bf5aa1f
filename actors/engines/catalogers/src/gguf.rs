//! `*.gguf` model files, as used by llama.cpp. Only the key-value metadata at the start is read.
//!
//! Format: github.com/ggml-org/ggml "docs/gguf.md", versions 1 to 3, little-endian. Few models
//! record a version. The other models are listed without a version.

use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::purl::{PurlParts, build};
use std::collections::BTreeMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "gguf",
    about: "GGUF models: *.gguf",
    reads: Reads::Installed,
    version: 1,
    endings: &[".gguf"],
    wants,
    catalog,
};

/// Bytes read from a model. Writers put the general keys before the vocabulary, which takes several
/// megabytes.
pub(super) const MODEL_HEAD_BYTES: u64 = 1 << 20;

/// Maximum array nesting. The format allows any depth, but real files do not nest arrays.
const ARRAY_DEPTH_MAX: usize = 4;

/// Maximum keys kept. `general.` has about 50.
const KEYS_MAX: usize = 256;

const MALFORMED: &str = "gguf_header_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    if path.ends_with(".gguf") { Want::Head { bytes: MODEL_HEAD_BYTES } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let keys = match general_keys(file.bytes) {
        Ok(keys) => keys,
        Err(what) => return nameless(file.path, MALFORMED, what),
    };
    let key = |name: &str| keys.get(name).map_or("", String::as_str).trim();
    let name = [key("name"), key("basename")].into_iter().find(|name| !name.is_empty());
    let origin = [key("organization"), key("author")].into_iter().find(|text| !text.is_empty());
    let stated = Model {
        name: name.unwrap_or(""),
        version: key("version"),
        license: key("license"),
        architecture: key("architecture"),
        origin: origin.unwrap_or(""),
        address: [key("repo_url"), key("url")].into_iter().find_map(hub_address),
    };
    stated.found(file.path)
}

/// Metadata from a model's header.
#[derive(Debug, Default)]
pub(super) struct Model<'a> {
    pub(super) name: &'a str,
    pub(super) version: &'a str,
    pub(super) license: &'a str,
    /// The neural network architecture, not the CPU architecture.
    pub(super) architecture: &'a str,
    pub(super) origin: &'a str,
    /// Owner and name on the Hugging Face hub.
    pub(super) address: Option<(&'a str, &'a str)>,
}

/// Reports a model that cannot be listed. This is only a remark, because a model contains no
/// packages.
pub(super) fn nameless(path: &str, code: &str, what: impl Into<String>) -> CatalogResult {
    let problem = Problem::info(code, format!("/{path}"), what);
    CatalogResult { problems: vec![problem], ..CatalogResult::default() }
}

impl Model<'_> {
    /// Returns the package, or a remark if the model has no name.
    pub(super) fn found(&self, path: &str) -> CatalogResult {
        match self.package(path) {
            Some(package) => CatalogResult { packages: vec![package], ..CatalogResult::default() },
            None => nameless(path, "model_without_name", "model has no name in its metadata"),
        }
    }

    fn package(&self, path: &str) -> Option<Package> {
        let cached = hub_cache(path);
        let address = cached.map(|(owner, name, _)| (owner, name)).or(self.address);
        let revision = cached.map_or(self.version, |(_, _, revision)| revision);
        let version = if text::is_token(revision) { revision } else { "" };
        let (name, purl) = match address {
            Some((owner, name)) => (format!("{owner}/{name}"), hub_purl(owner, name, version)),
            None => (text::cut(self.name), generic_purl(self.name, version)),
        };
        let printable = !name.is_empty() && !name.chars().any(char::is_control);
        // Model names often contain spaces, so they bypass the token check.
        let mut package = blank::package(PackageKind::Model, "model", "0").filter(|_| printable)?;
        package.name = name;
        package.version = version.to_owned();
        package.purl = purl?;
        package.architecture =
            text::is_token(self.architecture).then(|| text::cut(self.architecture));
        package.origin = (!self.origin.is_empty()).then(|| text::cut(self.origin));
        text::push_license(&mut package.licenses, self.license);
        Some(package)
    }
}

fn hub_purl(owner: &str, name: &str, version: &str) -> Option<String> {
    // The version of a Hugging Face purl is a commit.
    let commit = version.len() == 40 && version.bytes().all(|byte| byte.is_ascii_hexdigit());
    build(&PurlParts {
        kind: PackageKind::Model.purl_type(),
        namespace: owner,
        name,
        version: if commit { version } else { "" },
        ..PurlParts::default()
    })
}

fn generic_purl(name: &str, version: &str) -> Option<String> {
    build(&PurlParts { kind: "generic", name, version, ..PurlParts::default() })
}

/// Extracts the owner, name and commit from a Hugging Face cache path,
/// `models--owner--name/snapshots/<commit>/…`.
fn hub_cache(path: &str) -> Option<(&str, &str, &str)> {
    let mut parts = path.split('/');
    let model = parts.find_map(|part| part.strip_prefix("models--"))?;
    let (owner, name) = model.split_once("--")?;
    let commit = parts.next().filter(|part| *part == "snapshots").and(parts.next())?;
    (is_hub_name(owner) && is_hub_name(name)).then_some((owner, name, commit))
}

/// Extracts the owner and name from `https://huggingface.co/owner/name`.
fn hub_address(url: &str) -> Option<(&str, &str)> {
    let path = url.strip_prefix("https://huggingface.co/")?.trim_end_matches('/');
    let (owner, name) = path.split_once('/')?;
    (is_hub_name(owner) && is_hub_name(name)).then_some((owner, name))
}

fn is_hub_name(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    !name.is_empty() && name.len() <= 96 && name.bytes().all(plain)
}

/// Returns the string values under `general.`, without that prefix. If the header extends past the
/// captured bytes, returns the values read so far.
fn general_keys(bytes: &[u8]) -> Result<BTreeMap<String, String>, &'static str> {
    let mut reader = Reader { bytes, wide: true };
    if reader.take(4) != Some(b"GGUF") {
        return Err("not a GGUF file");
    }
    let version = reader.u32().ok_or("GGUF header is truncated")?;
    if !(1..=3).contains(&version) {
        return Err("unsupported GGUF version or big-endian file");
    }
    reader.wide = version > 1;
    let _tensors = reader.length().ok_or("GGUF header is truncated")?;
    let count = reader.length().ok_or("GGUF header is truncated")?;
    let mut keys = BTreeMap::new();
    for _ in 0..count {
        match reader.key_value() {
            Ok((key, Some(value))) => {
                if let Some(key) = key.strip_prefix("general.") {
                    keys.insert(key.to_owned(), value);
                }
                if keys.len() >= KEYS_MAX {
                    break;
                }
            }
            Ok((_, None)) => {}
            Err(Stop::Cut) if bytes.len() as u64 >= MODEL_HEAD_BYTES => break,
            Err(Stop::Cut) => return Err("GGUF header is truncated"),
            Err(Stop::Malformed(what)) => return Err(what),
        }
    }
    Ok(keys)
}

/// The reason that the next key-value pair cannot be read.
enum Stop {
    /// Unexpected end of input.
    Cut,
    Malformed(&'static str),
}

struct Reader<'a> {
    bytes: &'a [u8],
    /// True if lengths are eight bytes. Version 1 uses four.
    wide: bool,
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: u64) -> Option<&'a [u8]> {
        let (head, rest) = self.bytes.split_at_checked(usize::try_from(count).ok()?)?;
        self.bytes = rest;
        Some(head)
    }

    fn u32(&mut self) -> Option<u32> {
        Some(u32::from_le_bytes(self.take(4)?.try_into().ok()?))
    }

    fn length(&mut self) -> Option<u64> {
        match self.wide {
            true => Some(u64::from_le_bytes(self.take(8)?.try_into().ok()?)),
            false => self.u32().map(u64::from),
        }
    }

    fn string(&mut self) -> Result<&'a [u8], Stop> {
        let length = self.length().ok_or(Stop::Cut)?;
        self.take(length).ok_or(Stop::Cut)
    }

    /// Reads a key, and its value if that is a string.
    fn key_value(&mut self) -> Result<(String, Option<String>), Stop> {
        // The format's own limit.
        let key = Some(self.string()?).filter(|key| key.len() < 65_536);
        let key = key.and_then(|key| std::str::from_utf8(key).ok());
        let key = key.ok_or(Stop::Malformed("GGUF key is too long or not valid UTF-8"))?.to_owned();
        let kind = self.u32().ok_or(Stop::Cut)?;
        if kind == STRING {
            let value = String::from_utf8_lossy(self.string()?).into_owned();
            return Ok((key, Some(text::cut(&value))));
        }
        self.skip(kind, 0)?;
        Ok((key, None))
    }

    fn skip(&mut self, kind: u32, depth: usize) -> Result<(), Stop> {
        if let Some(width) = width(kind) {
            return self.take(width).map(drop).ok_or(Stop::Cut);
        }
        match kind {
            STRING => self.string().map(drop),
            ARRAY if depth >= ARRAY_DEPTH_MAX => {
                Err(Stop::Malformed("GGUF arrays are nested more than 4 levels deep"))
            }
            ARRAY => self.skip_array(depth),
            _ => Err(Stop::Malformed("GGUF value has an unknown type")),
        }
    }

    fn skip_array(&mut self, depth: usize) -> Result<(), Stop> {
        let kind = self.u32().ok_or(Stop::Cut)?;
        let count = self.length().ok_or(Stop::Cut)?;
        if let Some(width) = width(kind) {
            let bytes = count.checked_mul(width).ok_or(Stop::Cut)?;
            return self.take(bytes).map(drop).ok_or(Stop::Cut);
        }
        // Each element consumes input, so the loop ends at the end of the buffer.
        for _ in 0..count {
            self.skip(kind, depth + 1)?;
        }
        Ok(())
    }
}

const STRING: u32 = 8;
const ARRAY: u32 = 9;

/// Returns the size in bytes of a fixed-width type.
fn width(kind: u32) -> Option<u64> {
    match kind {
        // 8-bit integers and booleans.
        0 | 1 | 7 => Some(1),
        2 | 3 => Some(2),
        // 32-bit integers and floating point numbers.
        4..=6 => Some(4),
        10..=12 => Some(8),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_eq!(wants(path, 0o644, 40 << 30), Want::Head { bytes: MODEL_HEAD_BYTES });
        catalog(CatalogerInput { path, bytes })
    }

    fn text(text: &str) -> Vec<u8> {
        [&(text.len() as u64).to_le_bytes()[..], text.as_bytes()].concat()
    }

    fn pair(key: &str, kind: u32, value: &[u8]) -> Vec<u8> {
        [&text(key), &kind.to_le_bytes()[..], value].concat()
    }

    fn file(version: u32, count: u64, pairs: &[Vec<u8>]) -> Vec<u8> {
        let head = [&b"GGUF"[..], &version.to_le_bytes(), &291_u64.to_le_bytes()];
        [&head.concat(), &count.to_le_bytes()[..], &pairs.concat()].concat()
    }

    fn strings(pairs: &[(&str, &str)]) -> Vec<u8> {
        let all: Vec<_> =
            pairs.iter().map(|(key, value)| pair(key, STRING, &text(value))).collect();
        file(3, all.len() as u64, &all)
    }

    #[test]
    fn header_of_a_model() {
        let vocabulary = [&STRING.to_le_bytes()[..], &2_u64.to_le_bytes(), &text("a"), &text("b")];
        let scores = [&6_u32.to_le_bytes()[..], &2_u64.to_le_bytes(), &[0; 8]].concat();
        let pairs = [
            pair("general.architecture", STRING, &text("llama")),
            pair("general.name", STRING, &text("Tiny Llama")),
            pair("general.file_type", 4, &[7, 0, 0, 0]),
            pair("tokenizer.ggml.tokens", ARRAY, &vocabulary.concat()),
            pair("tokenizer.ggml.scores", ARRAY, &scores),
            pair("general.version", STRING, &text("v1.0")),
            pair("general.license", STRING, &text("apache-2.0")),
            pair("general.organization", STRING, &text("Acme")),
            pair("tokenizer.chat", 7, &[1]),
        ];
        let found = read("models/tiny.gguf", &file(3, 9, &pairs));
        let package = &found.packages[0];
        assert_eq!((package.name.as_str(), package.version.as_str()), ("Tiny Llama", "v1.0"));
        assert_eq!(package.purl, "pkg:generic/Tiny%20Llama@v1.0");
        assert_eq!(package.licenses, ["apache-2.0"]);
        assert_eq!(package.architecture.as_deref(), Some("llama"));
        assert_eq!(package.origin.as_deref(), Some("Acme"));
        assert_eq!(found.problems, []);
    }

    #[test]
    fn models_of_the_hub() {
        let url = ("general.repo_url", "https://huggingface.co/acme/tiny-GGUF/");
        let found = read("a.gguf", &strings(&[("general.name", "Tiny"), url]));
        assert_eq!(found.packages[0].name, "acme/tiny-GGUF");
        assert_eq!(found.packages[0].purl, "pkg:huggingface/acme/tiny-GGUF");
        assert_eq!(found.packages[0].version, "");
        let path = "root/.cache/huggingface/hub/models--acme--tiny/snapshots/\
                    043235d6088ecd3dd5fb5ca3592b6913fd516027/a.gguf";
        let found = read(path, &strings(&[]));
        assert_eq!(
            found.packages[0].purl,
            "pkg:huggingface/acme/tiny@043235d6088ecd3dd5fb5ca3592b6913fd516027"
        );
    }

    #[test]
    fn only_the_head_is_there() {
        let mut bytes = strings(&[("general.name", "Tiny")]);
        bytes[16..24].copy_from_slice(&99_u64.to_le_bytes());
        assert_eq!(read("a.gguf", &bytes).problems[0].message, "GGUF header is truncated");
        // One long value whose end is past the captured bytes.
        bytes.extend(pair("x", STRING, &u64::MAX.to_le_bytes()));
        bytes.resize(MODEL_HEAD_BYTES as usize, 0);
        let found = read("a.gguf", &bytes);
        assert_eq!(found.packages[0].name, "Tiny");
        assert_eq!(found.problems, []);
    }

    #[test]
    fn malformed_headers_are_reported() {
        let endless = [&ARRAY.to_le_bytes()[..], &u64::MAX.to_le_bytes()].concat();
        let deep: Vec<u8> = std::iter::repeat_n(endless.clone(), 10).flatten().collect();
        for bytes in [
            Vec::new(),
            b"GGUF".to_vec(),
            b"GGML\x03\0\0\0".to_vec(),
            file(0x0300_0000, 0, &[]),
            file(3, u64::MAX, &[]),
            file(3, 1, &[text("k")]),
            file(3, 1, &[pair("k", 99, &[])]),
            file(3, 1, &[pair("k", ARRAY, &deep)]),
            file(3, 1, &[pair("k", ARRAY, &[&10_u32.to_le_bytes()[..], &[0xff; 8]].concat())]),
            file(3, 1, &[[&u64::MAX.to_le_bytes()[..], b"k"].concat()]),
            file(3, 1, &[[&1_u64.to_le_bytes()[..], b"\xff"].concat()]),
        ] {
            let found = read("a.gguf", &bytes);
            assert_eq!(found.packages, [], "{bytes:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{bytes:?}");
        }
        for bytes in [strings(&[]), strings(&[("general.name", "\u{7}")])] {
            let found = read("a.gguf", &bytes);
            assert_eq!(found.packages, []);
            assert_eq!(found.problems[0].code, "model_without_name");
        }
        assert_eq!(read("a.gguf", &file(1, 0, &[])).problems[0].code, "model_without_name");
    }
}
