//! Fetches documents that another document references with a checksum. There are two kinds: the
//! `updateinfo` of an RPM repository (<https://linux.duke.edu/projects/metadata/>), and the newest
//! dated file that a pointer file names.

use crate::cache::Note;
use crate::http::{FetchError, FetchOutcome};
use crate::limits::{LANDING_BYTES, MIRRORS};
use crate::location::Location;
use crate::site::{Site, blocking};
use quick_xml::Reader;
use quick_xml::events::{BytesStart, Event};
use serde::Deserialize;
use sha2::{Digest, Sha256, Sha512};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Fetches a repository's `updateinfo` into the cache. Returns `None` if the repository does not
/// exist.
pub(crate) async fn updateinfo(site: &Site<'_>, path: &str) -> Result<Option<Note>, FetchError> {
    from_any(site, path, false).await
}

/// Like [`updateinfo`], but also returns `None` for a repository without errata.
pub(crate) async fn optional_updateinfo(
    site: &Site<'_>,
    path: &str,
) -> Result<Option<Note>, FetchError> {
    from_any(site, path, true).await
}

/// Returns the cached document that `path` last referenced.
pub(crate) fn cached(site: &Site<'_>, path: &str) -> Option<Note> {
    site.cache.note(&key(site, path))
}

fn key(site: &Site<'_>, path: &str) -> String {
    format!("{}#named", site.base.join(path).key())
}

async fn from_any(
    site: &Site<'_>,
    repository: &str,
    is_optional: bool,
) -> Result<Option<Note>, FetchError> {
    let mut last = Ok(None);
    for path in places(site, repository).await? {
        last = from_one(site, repository, &path, is_optional).await;
        if matches!(last, Ok(Some(_))) {
            break;
        }
    }
    last
}

/// Returns the paths of `repomd.xml`, relative to the base URL.
async fn places(site: &Site<'_>, repository: &str) -> Result<Vec<String>, FetchError> {
    if !repository.ends_with("mirror.list") {
        return Ok(vec![repository.to_owned()]);
    }
    let Some(note) = site.document(repository).await? else { return Ok(Vec::new()) };
    let text = read(site, repository, &note)?;
    let upstream = site.upstream;
    let paths: Vec<String> = text.lines().filter_map(|line| below(upstream, line)).collect();
    if paths.is_empty() {
        let place = site.base.join(repository).to_string();
        let what = format!("lists no mirror under {upstream}");
        return Err(FetchError::Content { place, what });
    }
    Ok(paths.into_iter().take(MIRRORS).collect())
}

/// Returns the path of a mirror's `repomd.xml`. Only mirrors under the feed's base URL are
/// accepted, so that a tampered list cannot redirect requests into an internal network (SSRF).
fn below(base: &str, mirror: &str) -> Option<String> {
    let path = mirror.trim().strip_prefix(base)?.strip_prefix('/')?.trim_end_matches('/');
    (!path.contains("..")).then(|| format!("{path}/repodata/repomd.xml"))
}

async fn from_one(
    site: &Site<'_>,
    repository: &str,
    path: &str,
    is_optional: bool,
) -> Result<Option<Note>, FetchError> {
    let Some(note) = site.document(path).await? else { return Ok(None) };
    let content =
        |what: String| FetchError::Content { place: site.base.join(path).to_string(), what };
    let Some(entry) = entry(&read(site, path, &note)?).map_err(content)? else {
        return if is_optional { Ok(None) } else { Err(content(NO_UPDATEINFO.into())) };
    };
    let Some(root) = path.strip_suffix("repodata/repomd.xml") else {
        return Err(content("is not the path of a repomd.xml".into()));
    };
    let place = site.base.join(&format!("{root}{}", entry.href));
    checked(site, repository, &place, entry.checksum).await.map(Some)
}

/// The content of a pointer file.
#[derive(Deserialize)]
struct Pointer {
    latest_url: String,
    sha256: String,
}

/// Fetches the target of the pointer at `path` into the cache. Returns `None` if the pointer does
/// not exist.
pub(crate) async fn latest(site: &Site<'_>, path: &str) -> Result<Option<Note>, FetchError> {
    let Some(note) = site.document(path).await? else { return Ok(None) };
    let content =
        |what: String| FetchError::Content { place: site.base.join(path).to_string(), what };
    let pointer: Pointer = serde_json::from_str(&read(site, path, &note)?)
        .map_err(|error| content(format!("is not the expected JSON: {error}")))?;
    let base = site.source.base_url;
    let document = pointer.latest_url.strip_prefix(base).and_then(|path| path.strip_prefix('/'));
    let document = document.filter(|path| !path.contains(".."));
    let document =
        document.ok_or_else(|| content(format!("does not point to a document under {base}")))?;
    if pointer.sha256.len() != 64 {
        return Err(content("has no SHA-256 of the document".into()));
    }
    let checksum = pointer.sha256.to_ascii_lowercase();
    checked(site, path, &site.base.join(document), checksum).await.map(Some)
}

/// Downloads `place` and verifies its checksum. It is cached under `path`, because its own name may
/// contain a checksum or date.
async fn checked(
    site: &Site<'_>,
    path: &str,
    place: &Location,
    checksum: String,
) -> Result<Note, FetchError> {
    if let Some(cached_note) = cached(site, path)
        && cached_note.lists == [checksum.clone()]
    {
        return Ok(cached_note);
    }
    let FetchOutcome::Fresh(file, validators) = site.download(place, None).await? else {
        return Err(FetchError::Content { place: place.to_string(), what: "is missing".into() });
    };
    let (found, expect) = (file.clone(), checksum.clone());
    let same = blocking(place, move || Ok(sum(&found, expect.len())? == expect)).await?;
    if !same {
        let _ = site.cache.end_partial(&place.key());
        let what = "does not match the published checksum".into();
        return Err(FetchError::Content { place: place.to_string(), what });
    }
    let note = Note { validators, lists: vec![checksum], ..Note::default() };
    site.keep(key(site, path), place, file, note).await
}

/// Reads a small document from the cache.
fn read(site: &Site<'_>, path: &str, note: &Note) -> Result<String, FetchError> {
    let place: Location = site.base.join(path);
    if note.bytes > LANDING_BYTES {
        return Err(FetchError::TooLarge { url: place.to_string(), limit: LANDING_BYTES });
    }
    std::fs::read_to_string(site.cache.body(&note.digest))
        .map_err(|source| FetchError::File { place: place.to_string(), source })
}

/// Returns a file's hex digest: SHA-512 if `digits` is 128, otherwise SHA-256.
fn sum(path: &Path, digits: usize) -> io::Result<String> {
    fn of<D: Digest>(path: &Path) -> io::Result<String> {
        let (mut file, mut digest) = (File::open(path)?, D::new());
        let mut buffer = vec![0; 256 << 10];
        loop {
            match file.read(&mut buffer)? {
                0 => return Ok(hex::encode(digest.finalize())),
                count => digest.update(&buffer[..count]),
            }
        }
    }
    match digits {
        128 => of::<Sha512>(path),
        _ => of::<Sha256>(path),
    }
}

/// The `updateinfo` entry in `repomd.xml`.
#[derive(Debug, Default, PartialEq, Eq)]
struct Entry {
    href: String,
    checksum: String,
}

const NO_UPDATEINFO: &str = "lists no updateinfo with a checksum";

/// Returns `None` for a complete document without `updateinfo`.
fn entry(text: &str) -> Result<Option<Entry>, String> {
    let mut reader = Reader::from_str(text);
    let mut found = Entry::default();
    let (mut inside, mut in_checksum) = (false, false);
    loop {
        let event = reader.read_event().map_err(|error| format!("is not valid XML: {error}"))?;
        match event {
            Event::Start(tag) | Event::Empty(tag) => match tag.local_name().as_ref() {
                "data" => inside = attribute(&tag, "type").as_deref() == Some("updateinfo"),
                "location" if inside => found.href = attribute(&tag, "href").unwrap_or_default(),
                "checksum" if inside => {
                    let kind = attribute(&tag, "type").unwrap_or_default();
                    if !matches!(kind.as_str(), "sha256" | "sha512") {
                        return Err(format!("unsupported checksum type '{kind}'"));
                    }
                    in_checksum = true;
                }
                _ => {}
            },
            Event::Text(text) if in_checksum => {
                found.checksum.push_str(text.trim());
            }
            Event::End(tag) => {
                in_checksum = false;
                inside &= tag.local_name().as_ref() != "data";
            }
            Event::Eof => break,
            Event::Text(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_)
            | Event::GeneralRef(_) => {}
        }
    }
    if found == Entry::default() && text.trim_end().ends_with("</repomd>") {
        return Ok(None);
    }
    let is_sum = matches!(found.checksum.len(), 64 | 128);
    if found.href.is_empty() || found.href.contains("..") || !is_sum {
        return Err(NO_UPDATEINFO.into());
    }
    found.checksum.make_ascii_lowercase();
    Ok(Some(found))
}

fn attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    let attribute = tag.try_get_attribute(name).ok()??;
    Some(attribute.value.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entry_of_updateinfo() {
        let sum = "9d".repeat(32);
        let text = |kind: &str, sum: &str| {
            format!(
                "<?xml version=\"1.0\"?><repomd xmlns=\"http://linux.duke.edu/metadata/repo\">\
                 <data type=\"primary\"><checksum type=\"sha256\">{0}</checksum>\
                 <location href=\"repodata/primary.xml.gz\"/></data>\
                 <data type=\"updateinfo\"><checksum type=\"{kind}\">{sum}</checksum>\
                 <open-checksum type=\"{kind}\">{0}</open-checksum>\
                 <location href=\"repodata/updateinfo.xml.gz\"/></data></repomd>",
                "00".repeat(32)
            )
        };
        let href = "repodata/updateinfo.xml.gz".to_owned();
        let expect = Entry { href, checksum: sum.clone() };
        assert_eq!(entry(&text("sha256", &sum)), Ok(Some(expect)));
        assert_eq!(entry("<repomd><data type=\"primary\"/></repomd>\n"), Ok(None));
        assert!(entry("<repomd><data type=\"primary\"/>").is_err());
        assert!(entry(&text("md5", &sum)).unwrap_err().contains("md5"));
        assert!(entry(&text("sha256", "")).is_err());
        assert!(entry("<repomd><data").is_err());
    }

    #[test]
    fn mirrors_stay_on_their_host() {
        let base = "https://cdn.amazonlinux.com";
        assert_eq!(
            below(base, "https://cdn.amazonlinux.com/2/core/2.0/x86_64/221a/\n").unwrap(),
            "2/core/2.0/x86_64/221a/repodata/repomd.xml"
        );
        assert_eq!(below(base, "https://cdn.amazonlinux.com.evil.example/2/"), None);
        assert_eq!(below(base, "http://169.254.169.254/latest"), None);
    }
}
