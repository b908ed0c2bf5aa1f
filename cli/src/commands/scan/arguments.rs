//! The flags of `kedgectl scan`.

use super::render::ScanFormat;
use super::signatures::TrustFlags;
use super::target::{self, Content, ResolvedTarget, TargetFlags};
use super::{source_name, trivy, unidentified};
use crate::commands::db::shared::SharedFlags;
use crate::commands::db::{DatabaseFlags, MirrorFlags};
use crate::exit::Failure;
use crate::gate::AllowedGaps;
use crate::output::Spec;
use crate::{Session, text};
use clap::Args;
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::unidentified::UnidentifiedKind;
use kedge_assess::{Gate, Name, Threshold};
use kedge_matcher::MatchOptions;
use kedge_policy::Action;
use std::path::PathBuf;
use std::time::Duration;

const NOTES: &str = "\
See also: kedgectl help targets, kedgectl help formats, kedgectl help exit-codes";

/// Scan an image, archive, directory or SBOM for vulnerabilities, without a server
#[derive(Debug, Args)]
#[command(after_help = NOTES)]
pub(crate) struct ScanArgs {
    /// Image reference, path, SCHEME:PLACE, or - for an SBOM on standard input
    pub(crate) target: String,
    /// Use the image from the local Docker daemon if it is there, instead of the registry
    #[arg(long)]
    pub(super) prefer_docker: bool,
    /// Output format; FORMAT=FILE writes to a file (repeatable; see 'kedgectl help formats')
    #[arg(short = 'o', long = "output", value_name = "FORMAT[=FILE]")]
    pub(super) output: Vec<trivy::Output>,
    /// The outputs of `-o` and `--format`, or the default
    #[arg(skip)]
    pub(super) specs: Vec<Spec<ScanFormat>>,
    /// Exit with code 2 if a finding has this severity or higher
    #[arg(short = 'f', long, value_name = "SEVERITY", value_parser = trivy::gate_severity)]
    pub(super) fail_on: Option<SeverityRank>,
    /// Exit with code 2 if a finding is known to be exploited (CISA KEV)
    #[arg(long)]
    pub(super) fail_on_kev: bool,
    /// Fail only on the findings and gaps that this earlier state lacks: a Git revision, an image, a
    /// directory, an SBOM or a report from -o json. 'auto' is the base of a pull request or branch
    #[arg(long, value_name = "REVISION|TARGET|REPORT")]
    pub(super) baseline: Option<String>,
    #[command(flatten)]
    pub(super) accepted: AllowedGaps,
    /// Scan for secrets and exit with code 2 if any are found
    #[arg(long)]
    pub(super) fail_on_secrets: bool,
    /// Exit with code 2 if no package accounts for an executable, or a package's guessed name is in
    /// no feed; with =KIND,…, only for entry-point, executable or package
    #[arg(long, value_name = "KIND,…", num_args = 0..=1, require_equals = true, default_missing_value = "executable,package", value_delimiter = ',', value_parser = unidentified::parse_kind)]
    pub(super) fail_on_unidentified: Vec<UnidentifiedKind>,
    /// Suppress findings below this severity. A list such as high,critical keeps exactly those
    #[arg(short = 's', long, value_name = "SEVERITY", value_delimiter = ',', value_parser = severity)]
    pub(super) severity: Vec<SeverityRank>,
    /// Suppress the vulnerabilities listed in this file (repeatable). Each line has an ID, then
    /// optionally PACKAGE, until=DATE and # REASON. A line with a gap's code, path=PATTERN, until=DATE
    /// and # REASON accepts that gap. Also reads the ignore files of Grype and Trivy.
    /// Without this flag, .kedgeignore is read if it exists
    #[arg(long, alias = "ignorefile", value_name = "FILE")]
    pub(super) ignore_file: Vec<PathBuf>,
    /// Suppress findings that have no fix, except malware
    #[arg(long, alias = "fixable")]
    pub(super) only_fixed: bool,
    /// Suppress findings by fix state: fixed, not-fixed, wont-fix, deferred, unknown
    #[arg(long, value_name = "STATE,…", value_delimiter = ',', value_parser = fix_state)]
    pub(super) ignore_states: Vec<FixState>,
    /// Report CVE IDs instead of advisory IDs
    #[arg(long)]
    pub(super) by_cve: bool,
    /// Include development dependencies
    #[arg(long)]
    pub(super) dev: bool,
    /// Override the detection of extended support (RHEL EUS and E4S, Ubuntu ESM, SUSE LTSS)
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub(super) extended_support: Option<bool>,
    /// List suppressed findings and the rule that suppressed each
    #[arg(long)]
    pub(super) show_suppressed: bool,
    /// Apply a VEX document: OpenVEX, CSAF or CycloneDX JSON (repeatable)
    #[arg(long, value_name = "FILE")]
    pub(super) vex: Vec<PathBuf>,
    /// Evaluate the target against this policy file or pack
    #[arg(long, value_name = "FILE")]
    pub(super) policy: Option<PathBuf>,
    /// Send the SBOM to the node, and apply its decisions, exceptions and VEX documents. With
    /// --fail-on-policy and without --policy, use its active policy
    #[arg(long, conflicts_with = "offline")]
    pub(super) use_node: bool,
    /// Name of a directory or SBOM for source mappings and a node's decisions (default: its Git remote)
    #[arg(long, value_name = "HOST/REPOSITORY[@REVISION]", value_parser = source_name::parse)]
    pub(super) source_name: Option<Name>,
    /// Exit with code 2 if the verdict is stop (or warn); uses the default policy without --policy
    #[arg(long, value_name = "ACTION", num_args = 0..=1, default_missing_value = "stop", value_parser = ["stop", "warn"])]
    pub(super) fail_on_policy: Option<String>,
    /// Show the whole fix plan: after the table, as fix_plan in JSON, and instead of the findings in
    /// Markdown
    #[arg(long)]
    pub(super) fix_plan: bool,
    /// Compare base images in the fix plan: pass the current base image and each image that could
    /// replace it (repeatable; implies --fix-plan)
    #[arg(long, value_name = "REF")]
    pub(super) base: Vec<String>,
    /// Fail if the vulnerability data is older than this, such as 12h or 5d (default: a gate does not
    /// pass after 7d, or after 30d for imported data)
    #[arg(long, value_name = "AGE", value_parser = text::duration)]
    pub(super) max_db_age: Option<Duration>,
    /// Do not download vulnerability data; connect only to the target's registry
    #[arg(long)]
    pub(super) offline: bool,
    /// Download all of NVD, which covers binaries that other feeds lack. A scan that needs this
    /// data implies the flag. Has no effect if 'db update' or 'db import' created the database
    #[arg(long, conflicts_with = "offline")]
    pub(super) fetch_nvd: bool,
    /// Use feeds that are disabled by default because of their licenses: wolfi, chainguard
    #[arg(long, value_name = "NAME,…", env = "KEDGE_ENABLE_FEEDS", hide_env_values = true, value_delimiter = ',', value_parser = crate::commands::db::optional_feed)]
    pub(super) enable_feed: Vec<String>,
    /// Never send the IDs of the CVEs that were found to NVD; download its yearly files instead
    #[arg(long, env = "KEDGE_NO_CVE_LOOKUP", hide_env_values = true, value_parser = clap::builder::FalseyValueParser::new())]
    pub(super) no_cve_lookup: bool,
    /// Also match Alpine packages against NVD, to find CVEs that Alpine has not fixed. Implies
    /// --fetch-nvd for Alpine images, and can report false positives
    #[arg(long)]
    pub(super) alpine_unfixed: bool,
    #[command(flatten)]
    pub(super) trust: TrustFlags,
    #[command(flatten)]
    pub(super) trivy: trivy::TrivyFlags,
    #[command(flatten)]
    pub(super) mirror: MirrorFlags,
    #[command(flatten)]
    pub(super) shared: SharedFlags,
    #[command(flatten)]
    pub(super) target_flags: TargetFlags,
    #[command(flatten)]
    pub(super) database: DatabaseFlags,
}

impl ScanArgs {
    pub(crate) const fn runs_build_tools(&self) -> bool {
        self.target_flags.run_build_tools
    }

    pub(super) fn hides(&self, severity: SeverityRank) -> bool {
        match self.severity.as_slice() {
            [] => false,
            [least] => severity < *least,
            listed => !listed.contains(&severity),
        }
    }

    pub(super) fn gate(&self) -> Gate {
        let threshold = Threshold { severity: self.fail_on, known_exploited: self.fail_on_kev };
        Gate {
            secrets: self.fail_on_secrets,
            unidentified: self.fail_on_unidentified.clone(),
            policy: self.fail_on_policy.as_deref().and_then(Action::parse),
            ..self.accepted.threshold_gate(threshold)
        }
    }

    pub(super) fn match_options(&self) -> MatchOptions {
        MatchOptions {
            by_cve: self.by_cve,
            development: self.dev,
            kernel_headers: self.show_suppressed,
            extended_support: self.extended_support,
            nvd_for_alpine: self.alpine_unfixed,
            ..MatchOptions::default()
        }
    }

    /// Returns true if the log shows the gaps: in a text format, or as warnings.
    pub(super) fn prints_gaps(&self) -> bool {
        self.specs.iter().any(|spec| spec.format.is_text() && spec.file.is_none())
            || !self.specs.iter().any(|spec| spec.format.shows_gaps())
    }

    pub(super) const fn wants_plan(&self) -> bool {
        self.fix_plan || !self.base.is_empty()
    }

    pub(super) async fn open(
        &self,
        session: &Session,
        text: &str,
        located: ResolvedTarget,
        flags: &TargetFlags,
    ) -> Result<Content, Failure> {
        match self.prefer_docker {
            true => target::open_preferring_docker(session.ui, text, located, flags).await,
            false => target::open(session.ui, located, flags).await,
        }
    }
}

pub(crate) fn severity(text: &str) -> Result<SeverityRank, String> {
    SeverityRank::parse(text)
        .ok_or_else(|| "use negligible, low, medium, high, critical or unknown".to_owned())
}

pub(crate) fn fix_state(text: &str) -> Result<FixState, String> {
    match text.replace('_', "-").as_str() {
        "fixed" => Ok(FixState::Fixed),
        "not-fixed" => Ok(FixState::NotFixed),
        "wont-fix" => Ok(FixState::WontFix),
        "deferred" => Ok(FixState::Deferred),
        "unknown" => Ok(FixState::Unknown),
        _ => Err("use fixed, not-fixed, wont-fix, deferred or unknown".to_owned()),
    }
}
