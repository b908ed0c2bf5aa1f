//! `--baseline`: finds and reads the earlier state that a target is compared with.

use super::changes::Baseline;
use super::data::Advisories;
use super::document::{self, ScanDocument};
use super::reports::repository;
use super::target::{self, Content, NOT_RECOGNIZED, ResolvedTarget, TargetFlags};
use super::{ScanArgs, bases};
use crate::exit::Failure;
use crate::{Session, input};
use kedge_artifact::sbom::Sbom;
use kedge_matcher::MatchOptions;
use kedge_source::{GitLocation, TargetSpec};
use std::path::Path;
use std::process::{Command, Stdio};

const UNREADABLE: &str = "baseline_unreadable";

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

        // An image could be named `origin/main`, but it is no baseline for a checkout.
        let is_target = text.contains(':') || Path::new(text).exists();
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

        let content = args.open(session, text, located, &flags).await;
        let content = content.map_err(|failure| unreadable(text, failure))?;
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

    /// Matches the baseline with the data and options of the scan.
    pub(super) async fn matched(
        &self,
        session: &Session,
        scanned: &Content,
        advisories: &mut Advisories<'_>,
        options: &MatchOptions,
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
                return Ok(Baseline::of_report(report, scanned));
            }
        };

        loop {
            let matches = advisories.find(&content.sbom, options);
            if !advisories.fetch_missed().await? {
                return Ok(Baseline::of_target(content, &matches, scanned));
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
            "there is no such file, and the target is not in a Git repository",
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
        return Err(Failure::error("there is no such file or Git revision").hint(hint));
    }

    let commit = String::from_utf8_lossy(&output.stdout);
    let whole = GitLocation::new(&root.to_string_lossy(), Some(commit.trim()));
    Ok(GitLocation { path: path.strip_prefix(root).unwrap_or(&path).to_owned(), ..whole })
}
