//! The time-to-fix report. It measures the time from a tag's first image with a vulnerability to
//! the tag's first image without that vulnerability. A line with superseded builds counts as one tag.

use super::findings::{exploited, fixed_in, severity};
use super::output::{Field, Output, Stop, field};
use super::{Images, ReportContext};
use crate::estate::{Estate, Hit, ImageHits};
use crate::limits::REPORT_IMAGES_AT_A_TIME;
use crate::runtime::shared::Shared;
use crate::usage::AssetsInUse;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding_identity::continuations;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::asset::StoredAsset;
use kedge_model::image::Tag;
use kedge_model::source::Source;
use kedge_report::Cell;
use kedge_state::row::StateError;
use kedge_state::{build, image, tag};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A vulnerability in a package of a tag.
pub(super) struct Row {
    tag: String,
    hit: Option<Arc<Hit>>,
    found: Timestamp,
    fixed: Option<Timestamp>,
    /// Days from `found` to `fixed`, or to now.
    days: f64,
    has_kev_data: bool,
    note: String,
}

impl Row {
    fn of_hit(&self, cell: impl Fn(&Hit) -> Cell) -> Cell {
        self.hit.as_deref().map_or(Cell::Unknown, cell)
    }
}

pub(super) const FIELDS: &[Field<Row>] = &[
    field("image", "Image", 26, |row| Cell::text(row.tag.as_str())),
    field("vulnerability", "Vulnerability", 16, |row| {
        row.of_hit(|hit| Cell::text(hit.vulnerability.as_str()))
    }),
    field("severity", "Severity", 8, |row| row.of_hit(|hit| severity(hit.severity))),
    field("package", "Package", 16, |row| row.of_hit(|hit| Cell::text(hit.package.as_str()))),
    field("fixed_in", "Fixed in", 13, |row| row.of_hit(fixed_in)),
    field("exploited", "Exploited", 7, |row| row.of_hit(|hit| exploited(hit, row.has_kev_data))),
    field("found", "Found", 12, |row| row.of_hit(|_| Cell::Time(row.found))),
    field("fixed", "Fixed", 12, |row| row.of_hit(|_| row.fixed.map_or(Cell::Absent, Cell::Time))),
    field("days", "Days", 6, |row| row.of_hit(|_| Cell::Score(row.days))),
    field("note", "Note", 16, |row| Cell::text(row.note.as_str())),
];

/// The time when a tag started pointing to an image, and that image.
type TagImage = (Timestamp, Digest);

const IN_USE: &str = "an older asset in use still has it";
const NOT_CHECKED: &str = "the newer asset was not checked for it";
const INACTIVE: &str = "inactive, not fixed";

/// One image in the history of a tag.
struct Step<'a> {
    since: Timestamp,
    findings: &'a ImageHits,
    is_in_use: bool,
}

struct OpenFinding<'a> {
    hit: &'a Arc<Hit>,
    /// The last image that had it.
    image: &'a ImageHits,
    found: Timestamp,
    /// Whether an asset in use has it.
    is_in_use: bool,
    /// Why it is not fixed, if the last image lacks it.
    note: &'static str,
}

impl OpenFinding<'_> {
    fn row(&self, fixed: Option<Timestamp>, now: Timestamp) -> Row {
        let days = (fixed.unwrap_or(now).0 - self.found.0).max(0) as f64 / DAY_MS as f64;
        let note = if fixed.is_some() { "" } else { self.note };

        Row {
            tag: String::new(),
            hit: Some(Arc::clone(self.hit)),
            found: self.found,
            fixed,
            days: (days * 10.0).round() / 10.0,
            has_kev_data: false,
            note: note.to_owned(),
        }
    }
}

/// Tracks a tag's vulnerabilities through its images, given oldest first.
fn follow(steps: &[Step<'_>], now: Timestamp) -> Vec<Row> {
    let mut open: Vec<OpenFinding<'_>> = Vec::new();
    let mut rows = Vec::new();

    for &Step { since, findings, is_in_use } in steps {
        // The versions of a package count once.
        let versions = findings
            .hits
            .chunk_by(|a, b| a.vulnerability == b.vulnerability && a.package == b.package);
        let mut next: Vec<OpenFinding<'_>> = versions
            .filter_map(<[_]>::last)
            .map(|hit| {
                let found = hit.published.map_or(since, |published| published.max(since));
                OpenFinding { hit, image: findings, found, is_in_use, note: "" }
            })
            .collect();

        // A vulnerability that was closed by a decision is still in the image, so it is not fixed.
        let present = next.iter().map(|finding| finding.hit).chain(&findings.closed);
        let later: Vec<_> = present.map(|hit| hit.identity()).collect();
        let earlier: Vec<_> = open.iter().map(|finding| finding.hit.identity()).collect();

        let mut is_continued = vec![false; open.len()];
        for (old, new) in continuations(&earlier, &later) {
            // A waiver for the newer image leaves the finding open in an older image that is in use.
            is_continued[old] |= new < next.len() || !open[old].is_in_use;

            if let Some(finding) = next.get_mut(new) {
                finding.found = finding.found.min(open[old].found);
                finding.is_in_use |= open[old].is_in_use;
            }
        }

        for (finding, _) in
            open.into_iter().zip(is_continued).filter(|(_, is_continued)| !is_continued)
        {
            if finding.is_in_use {
                next.push(OpenFinding { note: IN_USE, ..finding });
            } else if !findings.is_checked_for(finding.hit, finding.image) {
                next.push(OpenFinding { note: NOT_CHECKED, ..finding });
            } else if finding.found < since {
                // Otherwise it was published after the tag stopped having it, and was never open.
                rows.push(finding.row(Some(since), now));
            }
        }

        next.sort_by_key(|finding| finding.hit);
        open = next;
    }

    rows.extend(open.iter().map(|finding| finding.row(None, now)));
    rows
}

/// Mean time to fix, by severity.
#[derive(Default)]
struct Means(BTreeMap<SeverityRank, (u64, f64, u64)>);

impl Means {
    fn add(&mut self, row: &Row) {
        let Some(hit) = &row.hit else { return };
        let (fixed, days, open) = self.0.entry(hit.severity).or_default();
        match row.fixed {
            Some(_) => {
                *fixed += 1;
                *days += row.days;
            }
            None => *open += 1,
        }
    }

    fn notes(&self) -> Vec<String> {
        let note = |(severity, (fixed, days, open)): (&SeverityRank, &(u64, f64, u64))| {
            let name = severity.title();
            match fixed {
                0 => format!("{name}: none fixed, {open} open."),
                _ => {
                    let mean = days / *fixed as f64;
                    format!("{name}: {fixed} fixed in {mean:.1} days on average, {open} open.")
                }
            }
        };
        self.0.iter().rev().map(note).collect()
    }
}

/// Returns the tag's analyzed images, oldest first, and the number that are unavailable. If the tag has had
/// an image index, each platform has its own history, because one platform fixes nothing in another.
fn histories(
    view: &dyn View,
    tag: &Tag,
    order: &ReportContext,
) -> Result<Vec<(Vec<TagImage>, usize)>, StateError> {
    let mut images = Vec::new();
    for (digest, since) in tag.history.iter().rev() {
        let image = image::brief(view, &order.account, digest)?;
        images.extend(image.filter(|image| image.result.is_some()).map(|image| (*since, image)));
    }
    let mut missing = tag.history.len() - images.len();

    let has_index = images.iter().any(|(_, image)| image.parent_digest != image.digest);
    let mut by_platform: BTreeMap<_, Vec<TagImage>> = BTreeMap::new();
    for (since, image) in &images {
        let platform = has_index.then_some(&image.platform);
        by_platform.entry(platform).or_default().push((*since, image.digest));
    }

    if by_platform.is_empty() {
        return Ok(vec![(Vec::new(), missing)]);
    }
    Ok(by_platform.into_values().map(|images| (images, std::mem::take(&mut missing))).collect())
}

/// Returns the name of each current source or SBOM with its uploads, oldest first. Other branches
/// and other current versions are left out, because they fix nothing in this version.
fn source_histories(current: &[&Source], all: &[Source]) -> Vec<(String, Vec<TagImage>)> {
    fn line(source: &Source) -> (&str, &str, BTreeSet<&str>) {
        let branches = source.builds.iter().map(|build| build.branch.as_str());
        (source.name.host.as_str(), source.name.repository.as_str(), branches.collect())
    }
    let ids: BTreeSet<&String> = current.iter().map(|source| &source.id).collect();
    let mut older: BTreeMap<_, Vec<TagImage>> = BTreeMap::new();
    for source in all.iter().filter(|source| !ids.contains(&source.id)) {
        older.entry(line(source)).or_default().push((source.created_at, source.digest()));
    }
    let mut histories = Vec::new();
    for source in current {
        let mut uploads = older.get(&line(source)).cloned().unwrap_or_default();
        uploads.retain(|(at, _)| *at <= source.created_at);
        uploads.sort_by_key(|(at, _)| *at);
        uploads.push((source.created_at, source.digest()));
        histories.push((source.name.to_string(), uploads));
    }
    histories
}

/// Returns true if the caller may see all builds of a history.
fn is_visible(builds: &[TagImage], order: &ReportContext) -> bool {
    let (Some(images), Some(sources)) = (&order.visible.images, &order.visible.sources) else {
        return true;
    };
    !builds.is_empty() && builds.iter().all(|(_, it)| images.contains(it) || sources.contains(it))
}

pub(super) async fn write(
    (estate, shared, order): (&Estate, &Shared, &ReportContext),
    selected: &Images,
    output: &mut Output<Row>,
) -> Result<Vec<String>, Stop> {
    let Some(data) = &order.data else {
        return Ok(vec!["There is no vulnerability data yet.".to_owned()]);
    };
    let has_kev_data = order.has_kev_data();
    let in_use = AssetsInUse::read(shared, &order.account).await?;
    let filter = order.choice.images.clone().prepared();
    let name = |tag: &Tag| format!("{}/{}:{}", tag.registry, tag.repository, tag.tag);
    let mut tags = shared.handle.read(|view| tag::tags(view, &order.account))?;
    let (mut lines, in_lines) = estate.line_histories(&order.account).await?;
    tags.retain(|tag| {
        filter.matches_name(&name(tag).to_lowercase()) && !in_lines.contains(&name(tag))
    });
    lines.retain(|line| filter.matches_name(&line.name.to_lowercase()));

    let (mut means, mut waiting, mut count) = (Means::default(), Vec::new(), 0);
    let current: Vec<&Source> = selected.all.iter().filter_map(|it| it.source.as_deref()).collect();
    let mut series: Vec<_> = lines.into_iter().map(|line| (line.name, line.builds)).collect();
    series.extend(source_histories(&current, &estate.all_sources(&order.account).await?));
    let last = tags.len() + series.len();
    for place in 0..last {
        let (name, histories) = if let Some(tag) = tags.get(place) {
            (name(tag), shared.handle.read(|view| histories(view, tag, order))?)
        } else {
            let (name, uploads) = std::mem::take(&mut series[place - tags.len()]);
            (name, vec![(uploads, 0)])
        };
        for (images, missing) in histories.into_iter().filter(|(it, _)| is_visible(it, order)) {
            count += images.len();
            waiting.push((name.clone(), images, missing));
        }
        if count < REPORT_IMAGES_AT_A_TIME && place + 1 < last {
            continue;
        }
        count = 0;
        let digests = waiting.iter().flat_map(|(_, images, _)| images.iter().map(|(_, it)| *it));
        let found =
            estate.findings_in(&order.account, digests.collect(), data, &order.takes).await?;
        let mut found = found.into_iter();
        for (tag, images, missing) in std::mem::take(&mut waiting) {
            let looked: Vec<_> = images.iter().zip(found.by_ref()).collect();
            let known: Vec<Step<'_>> = looked
                .iter()
                .filter_map(|((since, digest), findings)| {
                    let is_in_use = in_use.reason(digest).is_some();
                    Some(Step { since: *since, findings: findings.as_ref().ok()?, is_in_use })
                })
                .collect();
            let is_inactive = match images.last() {
                Some((_, last)) => {
                    shared.handle.read(|view| build::is_inactive(view, &order.account, last))?
                }
                None => false,
            };

            let unknown = missing + looked.len() - known.len();
            for mut row in follow(&known, order.now) {
                if is_inactive && row.fixed.is_none() && row.note != IN_USE {
                    INACTIVE.clone_into(&mut row.note);
                } else {
                    means.add(&row);
                }
                output.push(&Row { tag: tag.clone(), has_kev_data, ..row }).await?;
            }
            if unknown > 0 {
                let note = match current.iter().any(|source| source.name.to_string() == tag) {
                    true => format!("uploads without results: {unknown}"),
                    false => format!("images in this tag's history without results: {unknown}"),
                };
                let (found, fixed, days) = (order.now, None, 0.0);
                let row = Row { tag, hit: None, found, fixed, days, has_kev_data, note };
                output.push_note(&row).await?;
            }
        }
    }
    Ok(means.notes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step((since, findings): (Timestamp, &ImageHits)) -> Step<'_> {
        Step { since, findings, is_in_use: false }
    }

    fn outcomes(
        first: &ImageHits,
        is_in_use: bool,
        second: &ImageHits,
    ) -> Vec<(i64, bool, String)> {
        let steps =
            [Step { is_in_use, ..step((Timestamp(1), first)) }, step((Timestamp(2), second))];
        follow(&steps, Timestamp(3))
            .into_iter()
            .map(|row| (row.found.0, row.fixed.is_some(), row.note))
            .collect()
    }

    fn looked(ids: &[&str]) -> ImageHits {
        let hits = ids.iter().map(|id| Arc::new(Hit::sample(id))).collect();
        ImageHits { hits, ..ImageHits::default() }
    }

    #[test]
    fn an_ended_release_is_evidence_only_for_its_own_findings() {
        let ended =
            |ids| ImageHits { gaps: ["end of life of debian:10".to_owned()].into(), ..looked(ids) };

        assert_eq!(outcomes(&ended(&["CVE-1"]), false, &ended(&[])), [(1, true, String::new())]);
        assert_eq!(
            outcomes(&looked(&["CVE-1"]), false, &ended(&[])),
            [(1, false, NOT_CHECKED.to_owned())]
        );
    }

    #[test]
    fn a_renamed_package_keeps_its_finding_open() {
        let hit = Hit { package: "libssl3t64".into(), ..Hit::sample("CVE-1") };
        let renamed = ImageHits { hits: vec![Arc::new(hit)], ..ImageHits::default() };
        assert_eq!(outcomes(&looked(&["CVE-1"]), false, &renamed), [(1, false, String::new())]);
    }

    #[test]
    fn a_finding_is_open_while_an_older_asset_is_in_use() {
        assert_eq!(
            outcomes(&looked(&["CVE-1"]), true, &looked(&[])),
            [(1, false, IN_USE.to_owned())]
        );
    }

    #[test]
    fn a_waiver_for_the_newer_image_leaves_a_finding_in_use_open() {
        let waived = ImageHits { closed: looked(&["CVE-1"]).hits, ..ImageHits::default() };
        assert_eq!(outcomes(&looked(&["CVE-1"]), true, &waived), [(1, false, IN_USE.to_owned())]);
    }

    #[test]
    fn an_image_with_unread_files_fixes_nothing() {
        let mut unread = ImageHits::default();
        unread.unread.count = 1;

        assert_eq!(
            outcomes(&looked(&["CVE-1"]), false, &unread),
            [(1, false, NOT_CHECKED.to_owned())]
        );
    }

    #[test]
    fn a_vulnerability_is_open_until_an_image_comes_without_it() {
        let day = |day: i64| Timestamp(day * 86_400_000);
        let images = [looked(&["CVE-1", "CVE-2"]), looked(&["CVE-2"]), looked(&["CVE-3"])];
        let images: Vec<Step<'_>> =
            [day(10), day(12), day(20)].into_iter().zip(&images).map(step).collect();
        let rows = follow(&images, day(25));
        let reported: Vec<(String, Option<Timestamp>, f64)> = rows
            .iter()
            .map(|row| (row.hit.as_ref().unwrap().vulnerability.clone(), row.fixed, row.days))
            .collect();
        let expected = [
            ("CVE-1".to_owned(), Some(day(12)), 2.0),
            ("CVE-2".to_owned(), Some(day(20)), 10.0),
            ("CVE-3".to_owned(), None, 5.0),
        ];
        assert_eq!(reported, expected);
        assert!(follow(&[], day(1)).is_empty());
    }

    #[test]
    fn a_vulnerability_published_after_its_removal_was_never_open() {
        let late = Hit { published: Some(Timestamp(100)), ..Hit::sample("CVE-1") };
        let first = ImageHits { hits: vec![Arc::new(late)], ..ImageHits::default() };
        let rows = follow(
            &[(Timestamp(1), &first), (Timestamp(50), &looked(&[]))].map(step),
            Timestamp(200),
        );
        assert!(rows.is_empty());
    }
}
