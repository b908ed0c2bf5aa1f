//! `--baseline`: finds and reads the earlier state that a target is compared with.

use super::changes::Baseline;
use super::data::{Advisories, Query};
use super::document::{self, ScanDocument};
use super::pull_request::{self, Base};
use super::target::{self, Content, NOT_RECOGNIZED, ResolvedTarget, TargetFlags};
use super::waivers::ScanWaivers;
use super::{ScanArgs, bases, revision};
use crate::exit::{Exit, Failure};
use crate::{Session, input};
use kedge_artifact::sbom::Sbom;
use kedge_source::{Revision, TargetSpec};

/// The argument that selects the base of a pull request or branch.
pub(super) const AUTO: &str = "auto";

const UNREADABLE: &str = "baseline_unreadable";

/// A baseline with such an ending is a file, and not a Git revision.
const FILE_ENDINGS: [&str; 4] = [".json", ".xml", ".spdx", ".tar"];

/// A baseline that was found, but not analyzed yet.
pub(super) enum LocatedBaseline {
    Report(Box<ScanDocument>),
    Target { located: ResolvedTarget, is_other_registry: bool },
}

/// A baseline that was read, but not matched yet.
pub(super) struct ReadBaseline {
    /// The argument, or what `auto` stands for.
    pub(super) name: String,
    content: BaselineContent,
    revision: Option<Revision>,
}

enum BaselineContent {
    Report(Box<ScanDocument>),
    Target(Box<Content>),
}

impl LocatedBaseline {
    /// Returns `None` without the flag, and if `auto` finds no baseline.
    pub(super) fn new(
        session: &Session,
        args: &ScanArgs,
        scanned: &ResolvedTarget,
    ) -> Result<Option<Self>, Failure> {
        let Some(text) = args.baseline.as_deref() else { return Ok(None) };

        let located =
            Self::locate(text, args, scanned).map_err(|failure| unreadable(text, failure))?;
        Ok(located.inspect_err(|reason| announce_full_gate(session, reason)).ok())
    }

    fn locate(
        text: &str,
        args: &ScanArgs,
        scanned: &ResolvedTarget,
    ) -> Result<Base<Self>, Failure> {
        if text == "-" || text.is_empty() {
            return Err(Failure::error("expected a revision, a target or a report"));
        }
        let beside = |spec| Self::Target {
            located: ResolvedTarget::Content(spec),
            is_other_registry: false,
        };

        // The spelling decides, because the scanned change could add a file named like the revision.
        let is_target = text.contains(':')
            || text.starts_with(['.', '/', '\\'])
            || FILE_ENDINGS.iter().any(|ending| text.ends_with(ending));
        if let ResolvedTarget::Content(TargetSpec::Directory(path) | TargetSpec::File(path)) =
            scanned
            && !is_target
        {
            return Ok(revision::find(text, path, args)?.map(TargetSpec::Revision).map(beside));
        }

        if text == AUTO {
            let ResolvedTarget::Content(TargetSpec::Registry(reference)) = scanned else {
                return Ok(Err("only a directory or an image in a registry has one"));
            };
            return Ok(pull_request::image(reference)?.map(TargetSpec::Registry).map(beside));
        }

        let located = target::locate(text)?;
        if let ResolvedTarget::Sbom(path, _) = &located {
            let bytes = input::text(path)?;
            if document::is_report(&bytes) {
                return Ok(Ok(Self::Report(Box::new(ScanDocument::read(&bytes)?))));
            }
        }

        let is_other_registry = bases::registry(&located) != bases::registry(scanned);
        Ok(Ok(Self::Target { located, is_other_registry }))
    }

    pub(super) const fn revision(&self) -> Option<&Revision> {
        match self {
            Self::Target { located: ResolvedTarget::Content(TargetSpec::Revision(it)), .. } => {
                Some(it)
            }
            Self::Target { .. } | Self::Report(_) => None,
        }
    }

    /// Returns `None` if `auto` stands for an image that does not exist yet.
    pub(super) async fn read(
        self,
        session: &Session,
        args: &ScanArgs,
        scanned: &Content,
    ) -> Result<Option<ReadBaseline>, Failure> {
        let text = args.baseline.as_deref().unwrap_or_default();
        let revision = self.revision().cloned();
        let (located, is_other_registry) = match self {
            Self::Report(report) => {
                let content = BaselineContent::Report(report);
                return Ok(Some(ReadBaseline { name: text.to_owned(), content, revision }));
            }
            Self::Target { located, is_other_registry } => (located, is_other_registry),
        };

        let mut flags: TargetFlags = bases::flags_beside(args, scanned);
        flags.registry.is_other_registry = is_other_registry;
        let mut name = text.to_owned();
        if let ResolvedTarget::Content(spec) = &located {
            flags.exclude.clone_from(&args.target_flags.exclude);
            name = if text == AUTO { spec.to_string() } else { name };
        }

        session.ui.finished("Baseline", &name);
        let content = match args.open(session, &name, located, &flags).await {
            Ok(content) => content,
            Err(failure)
                if text == AUTO && revision.is_none() && failure.exit == Exit::NotFound =>
            {
                announce_full_gate(session, &format!("{name} does not exist"));
                return Ok(None);
            }
            Err(failure) => return Err(unreadable(&name, failure)),
        };
        if let Some(note) = content.notes.iter().find(|note| note.code == NOT_RECOGNIZED) {
            return Err(unreadable(text, Failure::error(&note.message)));
        }

        let image_id = content.sbom.target.config;
        if image_id.is_some() && image_id == scanned.sbom.target.config {
            session.ui.warn("the baseline is the scanned image itself, so no finding is new");
        }
        Ok(Some(ReadBaseline {
            name,
            content: BaselineContent::Target(Box::new(content)),
            revision,
        }))
    }
}

impl ReadBaseline {
    pub(super) fn sbom(&self) -> Option<&Sbom> {
        match &self.content {
            BaselineContent::Report(_) => None,
            BaselineContent::Target(content) => Some(&content.sbom),
        }
    }

    /// Matches the baseline with the data, options and waivers of the scan.
    pub(super) async fn matched(
        &self,
        session: &Session,
        query: &Query<'_>,
        advisories: &mut Advisories<'_>,
        waivers: ScanWaivers<'_>,
    ) -> Result<Baseline, Failure> {
        let content = match &self.content {
            BaselineContent::Target(content) => content,
            BaselineContent::Report(report) => {
                if report.sbom.packages.is_none() {
                    session.ui.warn(
                        "the baseline report is from an older kedgectl and has no package list, so \
                         findings from advisories published since then count as new",
                    );
                }
                return Ok(Baseline::of_report(report, query));
            }
        };

        let mut matches = advisories.find(&content.sbom, query.options);
        while advisories.fetch_missed().await? {
            matches = advisories.find(&content.sbom, query.options);
        }
        waivers.suppress(&content.sbom, &mut matches);

        let mut baseline = Baseline::of_target(content, &matches, query);
        if let Some(revision) = &self.revision {
            let paths = query.content.sbom.projects.iter().map(|project| project.path.as_str());
            baseline.projects.excuse_generated(
                &content.sbom,
                query,
                &revision::untracked(revision, paths)?,
            );
            baseline.ignore_files = Some(revision::ignore_files(revision, query.ignored)?);
        }
        Ok(baseline)
    }
}

fn announce_full_gate(session: &Session, reason: &str) {
    session.ui.note(&format!("there is no baseline, because {reason}; every finding counts"));
}

fn unreadable(text: &str, failure: Failure) -> Failure {
    let error = Failure::error(format!("cannot read the baseline {text}: {}", failure.message));
    Failure { hint: failure.hint, ..error.code(UNREADABLE) }
}
