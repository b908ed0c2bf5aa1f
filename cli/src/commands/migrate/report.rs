//! The outcome of a migration, as text and as `report.json`.

use super::ledger::{Ledger, Object, Totals};
use crate::commands::config::resource::Key;
use crate::exit::Failure;
use crate::output::pretty;
use crate::output::table::plain;
use crate::text::{count, short_digest};
use kedge_artifact::digest::Digest;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

/// Entries of one section that the text has. The file has all.
const ENTRIES_SHOWN: usize = 30;

#[derive(Default, Serialize)]
pub(super) struct Report {
    /// False if the run ended early, a step failed, or it only wrote the files.
    pub(super) is_complete: bool,
    copied: BTreeMap<&'static str, Counts>,
    objects: BTreeMap<&'static str, Totals>,
    #[serde(skip)]
    pub(super) ledger: Ledger,
    pub(super) needs_secret: Vec<String>,
    pub(super) not_copied: Vec<String>,
    /// The objects that differ from Anchore's because of a change in kedge or in the files.
    pub(super) kept: Vec<String>,
    pub(super) failed: Vec<String>,
    /// The number of tags whose verdicts were compared.
    pub(super) compared_count: usize,
    pub(super) compared_source_count: usize,
    pub(super) verdicts: Vec<Difference>,
    pub(super) findings: Vec<Difference>,
    /// The gaps in kedge's verdicts, by code.
    pub(super) not_checked: BTreeMap<String, Gap>,
}

/// The list that explains why an object was skipped.
#[derive(Clone, Copy)]
pub(super) enum Section {
    NeedsSecret,
    NotCopied,
    Kept,
    Failed,
}

pub(super) fn object_of(key: &Key) -> Object {
    (key.kind.noun(), key.to_string())
}

#[derive(Default, Serialize)]
struct Counts {
    now: usize,
    before: usize,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Difference {
    pub(super) account: String,
    pub(super) tag: String,
    pub(super) digest: String,
    pub(super) summary: String,
    pub(super) reasons: Vec<String>,
}

#[derive(Default, Serialize)]
pub(super) struct Gap {
    pub(super) tag_count: usize,
    pub(super) example: String,
}

impl Report {
    pub(super) fn copied(&mut self, object: &Object, is_new: bool) {
        self.ledger.copied(object);

        let counts = self.copied.entry(object.0).or_default();
        if is_new {
            counts.now += 1;
        } else {
            counts.before += 1;
        }
    }

    pub(super) fn skip(&mut self, object: &Object, section: Section, line: String) {
        let (lines, reason) = match section {
            Section::NeedsSecret => (&mut self.needs_secret, "waiting for a password"),
            Section::NotCopied => (&mut self.not_copied, "not copied"),
            Section::Kept => (&mut self.kept, "left unchanged"),
            Section::Failed => (&mut self.failed, "failed"),
        };

        lines.push(line);
        self.ledger.skipped(object, reason);
    }

    /// Reports an object that is read and skipped in one step.
    pub(super) fn pass_over(&mut self, object: &Object, reason: &str) {
        self.ledger.read(object.clone());
        self.skip(object, Section::NotCopied, format!("{}: {reason}", object.1));
    }

    /// Fails each object that was read, and neither copied nor skipped.
    pub(super) fn close(&mut self) {
        for object in self.ledger.pending() {
            self.skip(&object, Section::Failed, format!("{}: the run did not reach it", object.1));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.copied.is_empty()
            && self.needs_secret.is_empty()
            && self.not_copied.is_empty()
            && self.kept.is_empty()
            && self.failed.is_empty()
    }

    /// Saves a policy that kedge does not accept, so that a user can correct it.
    pub(super) fn reject_policy(
        &mut self,
        directory: &Path,
        key: &Key,
        document: &Value,
        is_active: bool,
    ) -> Result<(), Failure> {
        let name =
            format!("rejected-policy-{}.json", Digest::of(key.to_string().as_bytes()).short());
        let path = write(directory, &name, document)?;

        let line =
            format!("{key}: correct {}, and add it with 'kedgectl policy add'", path.display());
        if is_active {
            self.skip(&object_of(key), Section::Failed, format!("the active {line}"));
        } else {
            self.skip(&object_of(key), Section::NotCopied, line);
        }
        Ok(())
    }

    pub(super) fn save(&mut self, directory: &Path) -> Result<PathBuf, Failure> {
        self.objects = self.ledger.totals();
        self.verdicts.sort();
        self.findings.sort();
        write(directory, "report.json", self)
    }

    pub(super) fn to_text(&self, path: &Path) -> String {
        let copied = self.copied.iter().map(|(noun, Counts { now, before })| match before {
            0 => format!("{noun}: {now}"),
            _ => format!("{noun}: {} ({before} already there)", now + before),
        });
        let incomplete = self.objects.iter().filter(|(_, totals)| totals.copied < totals.read);
        let skipped: Vec<Vec<String>> = incomplete
            .map(|(noun, Totals { read, copied, skipped })| {
                let reasons: Vec<String> =
                    skipped.iter().map(|(reason, count)| format!("{count} {reason}")).collect();
                vec![format!("{noun}: {} of {read} ({})", read - copied, reasons.join(", "))]
            })
            .collect();
        let gaps = self.not_checked.iter().map(|(code, gap)| {
            format!("{code}: {}, such as {}", count(gap.tag_count, "tag"), gap.example)
        });

        let mut text = String::new();
        section(&mut text, "Copied", copied.map(|line| vec![line]));
        section(&mut text, "Skipped", skipped.into_iter());
        section(
            &mut text,
            "Needs a password",
            self.needs_secret.iter().map(|line| vec![line.clone()]),
        );
        section(&mut text, "Not copied", self.not_copied.iter().map(|line| vec![line.clone()]));
        section(&mut text, "Left unchanged", self.kept.iter().map(|line| vec![line.clone()]));
        section(&mut text, "Failed", self.failed.iter().map(|line| vec![line.clone()]));
        section(&mut text, "Different findings", self.findings.iter().map(Difference::lines));
        section(&mut text, "Different verdicts", self.verdicts.iter().map(Difference::lines));
        section(
            &mut text,
            "Not checked by kedge; a gate does not pass with these gaps",
            gaps.map(|line| vec![line]),
        );

        let total = self.compared_count + self.compared_source_count;
        if total > 0 {
            let equal_count = total - self.verdicts.len();
            let compared = if self.compared_source_count == 0 {
                count(total, "compared tag")
            } else {
                format!("{total} compared tags and sources")
            };
            let different = count(self.findings.len(), "image");
            let _ = writeln!(
                text,
                "The verdict is equal for {equal_count} of {compared}. The findings differ for {different}."
            );
        }

        let _ = writeln!(text, "Full report: {}", path.display());
        text
    }
}

impl Difference {
    fn lines(&self) -> Vec<String> {
        let title = format!(
            "{} ({}) in {}: {}",
            self.tag,
            short_digest(&self.digest),
            self.account,
            self.summary
        );
        std::iter::once(title).chain(self.reasons.iter().map(|it| format!("  {it}"))).collect()
    }
}

fn section(text: &mut String, title: &str, entries: impl ExactSizeIterator<Item = Vec<String>>) {
    let total = entries.len();
    if total == 0 {
        return;
    }

    let _ = writeln!(text, "{title}:");
    for line in entries.take(ENTRIES_SHOWN).flatten() {
        let _ = writeln!(text, "  {}", plain(&line));
    }
    if total > ENTRIES_SHOWN {
        let _ = writeln!(text, "  and {} more", total - ENTRIES_SHOWN);
    }
    text.push('\n');
}

fn write(directory: &Path, name: &str, document: &impl Serialize) -> Result<PathBuf, Failure> {
    let path = directory.join(name);
    let bytes = pretty(document)?;

    let written = std::fs::create_dir_all(directory).and_then(|()| std::fs::write(&path, bytes));
    written.map_err(|error| Failure::file(&path, &error))?;
    Ok(path)
}
