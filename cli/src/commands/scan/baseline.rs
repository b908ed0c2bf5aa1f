//! `--baseline`: finds and reads the earlier state that a target is compared with.

use super::changes::Baseline;
use super::data::{Advisories, Query};
use super::document::{self, ScanDocument};
use super::reports::repository;
use super::target::{self, Content, NOT_RECOGNIZED, ResolvedTarget, TargetFlags};
use super::waivers::ScanWaivers;
use super::{ScanArgs, bases};
use crate::exit::Failure;
use crate::{Session, input};
use kedge_artifact::sbom::Sbom;
use kedge_source::{GitLocation, TargetSpec};
use std::path::Path;
use std::process::{Command, Stdio};

const UNREADABLE: &str = "baseline_unreadable";

/// A baseline with such an ending is a file, and not a Git revision.
const FILE_ENDINGS: [&str; 4] = [".json", ".xml", ".spdx", ".tar"];

/// A baseline that was found, but not analyzed yet.
pub(super) enum LocatedBaseline {
    Report(Box<ScanDocument>),
    Target { located: ResolvedTarget, is_other_registry: bool },
}

/// A baseline that was read, but not matched yet.
pub(super) enum ReadBaseline {
    Report(Box<ScanDocument>),
    Target(Box<Content>),
}

impl LocatedBaseline {
    pub(super) fn new(text: &str, scanned: &ResolvedTarget) -> Result<Self, Failure> {
        Self::locate(text, scanned).map_err(|failure| unreadable(text, failure))
    }

    fn locate(text: &str, scanned: &ResolvedTarget) -> Result<Self, Failure> {
        if text == "-" || text.is_empty() {
            return Err(Failure::error("expected a revision, a target or a report"));
        }

        // The spelling decides, because the scanned change could add a file named like the revision.
        let is_target = text.contains(':')
            || text.starts_with(['.', '/', '\\'])
            || FILE_ENDINGS.iter().any(|ending| text.ends_with(ending));
        if let ResolvedTarget::Content(TargetSpec::Directory(path) | TargetSpec::File(path)) =
            scanned
            && !is_target
        {
            let located = ResolvedTarget::Content(TargetSpec::Git(revision(text, path)?));
            return Ok(Self::Target { located, is_other_registry: false });
        }

        let located = target::locate(text)?;
        if let ResolvedTarget::Sbom(path, _) = &located {
            let bytes = input::text(path)?;
            if document::is_report(&bytes) {
                return Ok(Self::Report(Box::new(ScanDocument::read(&bytes)?)));
            }
        }

        let is_other_registry = bases::registry(&located) != bases::registry(scanned);
        Ok(Self::Target { located, is_other_registry })
    }

    pub(super) async fn read(
        self,
        session: &Session,
        args: &ScanArgs,
        scanned: &Content,
    ) -> Result<ReadBaseline, Failure> {
        let text = args.baseline.as_deref().unwrap_or_default();
        let (located, is_other_registry) = match self {
            Self::Report(report) => return Ok(ReadBaseline::Report(report)),
            Self::Target { located, is_other_registry } => (located, is_other_registry),
        };

        let mut flags: TargetFlags = bases::flags_beside(args, scanned);
        flags.registry.is_other_registry = is_other_registry;
        if matches!(located, ResolvedTarget::Content(_)) {
            flags.exclude.clone_from(&args.target_flags.exclude);
        }

        session.ui.finished("Baseline", text);
        let is_revision = matches!(located, ResolvedTarget::Content(TargetSpec::Git(_)));
        let content = args.open(session, text, located, &flags).await.map_err(|failure| {
            let hint = "in a partial clone, fetch its files first: git diff --stat REVISION";
            unreadable(text, if is_revision { failure.hint(hint) } else { failure })
        })?;
        if let Some(note) = content.notes.iter().find(|note| note.code == NOT_RECOGNIZED) {
            return Err(unreadable(text, Failure::error(&note.message)));
        }

        let image_id = content.sbom.target.config;
        if image_id.is_some() && image_id == scanned.sbom.target.config {
            session.ui.warn("the baseline is the scanned image itself, so no finding is new");
        }
        Ok(ReadBaseline::Target(Box::new(content)))
    }
}

impl ReadBaseline {
    pub(super) fn sbom(&self) -> Option<&Sbom> {
        match self {
            Self::Report(_) => None,
            Self::Target(content) => Some(&content.sbom),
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
        let content = match self {
            Self::Target(content) => content,
            Self::Report(report) => {
                if report.sbom.packages.is_none() {
                    session.ui.warn(
                        "the baseline report is from an older kedgectl and has no package list, so \
                         findings from advisories published since then count as new",
                    );
                }
                return Ok(Baseline::of_report(report, query));
            }
        };

        loop {
            let mut matches = advisories.find(&content.sbom, query.options);
            if !advisories.fetch_missed().await? {
                waivers.suppress(&content.sbom, &mut matches);
                return Ok(Baseline::of_target(content, &matches, query));
            }
        }
    }
}

fn unreadable(text: &str, failure: Failure) -> Failure {
    let error = Failure::error(format!("cannot read the baseline {text}: {}", failure.message));
    Failure { hint: failure.hint, ..error.code(UNREADABLE) }
}

/// Returns the place of `path` in a revision of its repository.
fn revision(text: &str, path: &Path) -> Result<GitLocation, Failure> {
    let path = path.canonicalize().map_err(|error| Failure::file(path, &error))?;
    let Some(root) = repository::root(&path) else {
        return Err(Failure::error(
            "the target is not in a Git repository; for a path, write ./PATH",
        ));
    };

    // CI jobs often run as another user than the owner of the checkout.
    let output = Command::new("git")
        .args(["-c", "safe.directory=*", "-c", "core.fsmonitor=false"])
        .args(["rev-parse", "--verify", "--quiet", "--end-of-options"])
        .arg(format!("{text}^{{commit}}"))
        .current_dir(root)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| Failure::error(format!("cannot run git: {error}")))?;

    if !output.status.success() {
        let hint =
            "in a shallow clone, fetch the revision first: git fetch --depth=1 origin REVISION";
        return Err(
            Failure::error("there is no such Git revision; for a path, write ./PATH").hint(hint)
        );
    }

    let commit = String::from_utf8_lossy(&output.stdout);
    let whole = GitLocation::new(&root.to_string_lossy(), Some(commit.trim()));
    let path = path.strip_prefix(root).unwrap_or(&path).to_owned();
    Ok(GitLocation { path, has_submodules: true, ..whole })
}
