//! The public copy of NVD that Fraunhofer FKIE releases daily
//! (<https://github.com/fkie-cad/nvd-json-data-feeds>). It has half the size of NVD's own files, and a
//! fast host. Its years become the same documents as NVD's, so either source can update them.

use super::{RecentChanges, kept, missing, previous_year, required_years, year_of};
use crate::content::{Base, Content, CopiedFile};
use crate::http::{FetchError, FetchOutcome};
use crate::limits::{
    BOOKKEEPING_BYTES, NVD_CHANGES_MS, PUBLIC_COPY_AGE_MS, PUBLIC_COPY_YEAR_BYTES_MIN,
};
use crate::site::Site;
use kedge_artifact::time::Timestamp;
use kedge_feeds::source::NVD_FIRST_YEAR;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) const BASE_URL: &str =
    "https://github.com/fkie-cad/nvd-json-data-feeds/releases/latest/download";

/// NVD's first file also has the earlier years, for which the copy has separate files.
const FIRST_YEAR: u16 = 1999;

/// The name of the file with the changes of the last eight days.
const CHANGES: &str = "modified";

pub(crate) fn file_name(name: impl Display) -> String {
    format!("CVE-{name}.json.xz")
}

/// The `.meta` file beside each file.
struct Metadata {
    /// Time of the newest change.
    modified: Timestamp,
    plain_bytes: u64,
    sha256: String,
}

impl Metadata {
    async fn fetch(site: &Site<'_>, name: impl Display) -> Result<Option<Self>, FetchError> {
        let place = site.base.join(&format!("CVE-{name}.meta"));
        let FetchOutcome::Fresh(bytes, _) = site.bytes(&place, BOOKKEEPING_BYTES, None).await?
        else {
            return Ok(None);
        };

        let what = "the file lacks a date, a size or a checksum".into();
        Self::parse(&String::from_utf8_lossy(&bytes))
            .map(Some)
            .ok_or(FetchError::Content { place: place.to_string(), what })
    }

    fn parse(text: &str) -> Option<Self> {
        let field = |name| text.lines().find_map(|line| line.trim().strip_prefix(name));

        Some(Self {
            modified: field("lastModifiedDate:")?.parse().ok()?,
            plain_bytes: field("size:")?.parse().ok()?,
            sha256: field("sha256:").filter(|digest| digest.len() == 64)?.to_ascii_lowercase(),
        })
    }
}

/// One daily release.
pub(crate) struct CopyRelease {
    latest: Metadata,
    /// `None` if no stored year needs them.
    changes: Option<RecentChanges>,
    /// Set when the host stops answering, so that the remaining years do not each wait for it.
    is_unreachable: AtomicBool,
}

impl CopyRelease {
    /// Returns `None` if a mirror does not have the copy.
    pub(crate) async fn open(site: &Site<'_>) -> Result<Option<Self>, FetchError> {
        let path = file_name(CHANGES);
        // A release is published before its files are uploaded, and the `.meta` files come last.
        let latest = site.retry_if_absent(!site.mirrored, || Metadata::fetch(site, CHANGES));
        let latest = match latest.await {
            // Some servers return these statuses for missing files.
            Ok(None) | Err(FetchError::Status { status: 400..=403, .. }) if site.mirrored => {
                return Ok(None);
            }
            result => result?.ok_or_else(|| missing(&site.base.join(&path)))?,
        };
        check_age(site, latest.modified).await?;

        let mut release = Self { latest, changes: None, is_unreachable: AtomicBool::new(false) };
        if site.previous.iter().any(|input| release.can_update(input.changed_until)) {
            let note =
                site.document(&path).await?.ok_or_else(|| missing(&site.base.join(&path)))?;
            let checksum = Some(release.latest.sha256.clone());
            release.changes = Some(RecentChanges::read(site, &path, note, checksum).await?);
        }
        Ok(Some(release))
    }

    fn can_update(&self, changed_until: Option<Timestamp>) -> bool {
        changed_until
            .is_some_and(|until| (1..NVD_CHANGES_MS).contains(&(self.latest.modified.0 - until.0)))
    }

    pub(crate) fn years(&self, site: &Site<'_>) -> RangeInclusive<u16> {
        NVD_FIRST_YEAR..=required_years(site).fold(year_of(self.latest.modified), u16::max)
    }

    pub(crate) async fn year(&self, site: &Site<'_>, year: u16) -> Result<Content, FetchError> {
        let released = Some(self.latest.modified);
        let content = |base, bytes| Content {
            changed_until: released,
            current_at: released,
            ..Content::new(self.latest.sha256.clone(), bytes, base)
        };

        match previous_year(site, year) {
            Some(previous) if previous.changed_until >= released => return Ok(kept(previous)),
            Some(previous) if self.can_update(previous.changed_until) => {
                let changes = self.changes.as_ref().and_then(|it| it.archives.get(&year).cloned());
                return Ok(Content { changes, ..content(Base::Segment, previous.bytes) });
            }
            Some(_) | None => {}
        }

        let first = if year == NVD_FIRST_YEAR { FIRST_YEAR } else { year };
        let mut files = Vec::new();
        for year in first..=year.min(year_of(self.latest.modified)) {
            let file = self.download(site, year).await;
            let is_unreachable = matches!(
                file,
                Err(FetchError::Network { .. }
                    | FetchError::TooSlow { .. }
                    | FetchError::Status { .. })
            );
            self.is_unreachable.fetch_or(is_unreachable, Ordering::Relaxed);
            files.push(file?);
        }

        let bytes =
            files.iter().filter_map(|file| file.path.metadata().ok()).map(|it| it.len()).sum();
        Ok(content(Base::Copied(files), bytes))
    }

    async fn download(&self, site: &Site<'_>, year: u16) -> Result<CopiedFile, FetchError> {
        let place = site.base.join(&file_name(year));
        let unusable =
            |what: &str| Err(FetchError::Content { place: place.to_string(), what: what.into() });
        if self.is_unreachable.load(Ordering::Relaxed) {
            return unusable("skipped because the host has failed");
        }

        let metadata = site.retry_if_absent(true, || Metadata::fetch(site, year));
        let (metadata, download) = tokio::join!(metadata, site.download(&place, None));
        let (Some(metadata), FetchOutcome::Fresh(path, _)) = (metadata?, download?) else {
            return Err(missing(&place));
        };

        // A mirror may have only some records on purpose.
        let is_past = year < year_of(self.latest.modified);
        if is_past && !site.mirrored && metadata.plain_bytes < PUBLIC_COPY_YEAR_BYTES_MIN {
            return unusable("the file is too small to have the year's records");
        }
        Ok(CopiedFile { path, key: place.key(), sha256: metadata.sha256 })
    }
}

pub(super) async fn release_time(site: &Site<'_>) -> Option<Timestamp> {
    Some(Metadata::fetch(site, CHANGES).await.ok()??.modified)
}

pub(crate) fn is_current(released: Timestamp, now: Timestamp) -> bool {
    (now.0 - released.0).abs() <= PUBLIC_COPY_AGE_MS
}

/// An older release is usable only if NVD's file of recent changes reaches back to it. That is also the
/// case if only the local clock is wrong.
async fn check_age(site: &Site<'_>, released: Timestamp) -> Result<(), FetchError> {
    if is_current(released, site.now) {
        return Ok(());
    }

    if let Some(publisher) = site.second()
        && let Ok(Some(RecentChanges { newest: Some(newest), .. })) =
            RecentChanges::fetch(&publisher).await
        && (-PUBLIC_COPY_AGE_MS..NVD_CHANGES_MS).contains(&(newest.0 - released.0))
    {
        return Ok(());
    }

    let what = format!("the copy is not current: its newest record is from {released}");
    Err(FetchError::Content { place: site.base.to_string(), what })
}
