//! `kedgectl scan`: finds the vulnerabilities of a target, without a node.
//!
//! `target` turns the argument into an SBOM and `data` provides the vulnerability database, which
//! `on_demand` fills. After
//! matching, VEX documents (`vex`), ignore files (`ignore`, `grype`) and flags (`waivers`) move
//! findings to the suppressed list. `policy` evaluates the verdict, and `plan` computes the fix plan, with the base
//! images from `bases`. `render`, `document` and `reports` write the result. `signatures` verifies
//! the attachments of an image before matching.
//!
//! A *gap* is something that could not be checked. A *CI gate* is a `--fail-on` flag. It does not
//! pass while there is a gap, unless the user accepts the gap.

mod bases;
mod data;
pub(crate) mod document;
mod gaps;
mod gate;
mod grype;
pub(crate) mod ignore;
mod on_demand;
mod plan;
mod policy;
mod purl;
pub(crate) mod registry;
pub(crate) mod render;
pub(crate) mod reports;
mod schemes;
pub(crate) mod signatures;
mod source_name;
pub(crate) mod subject;
pub(crate) mod target;
pub(crate) mod trivy;
mod trivyignore;
mod vex;
mod waivers;

use crate::commands::db::shared::SharedFlags;
use crate::commands::db::{DatabaseFlags, MirrorFlags};
use crate::exit::{Exit, Failure};
use crate::not_checked::AllowedGaps;
use crate::output::Spec;
use crate::text;
use crate::{Session, input};
use clap::Args;
use data::Advisories;
use ignore::IgnoreFile;
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::finding::Matches;
use kedge_assess::Name;
use kedge_feeds::dataset::Dataset;
use kedge_matcher::MatchOptions;
use kedge_policy::{Evaluation, Policy, PolicyDocument};
use policy::Subject;
use render::{Outcome, ScanFormat};
use signatures::{Signers, TrustFlags};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use target::{Content, ResolvedTarget, TargetFlags};
use waivers::ScanWaivers;

/// Data older than this gets a warning: the largest feeds change daily.
const STALE_AFTER: Duration = Duration::from_secs(5 * 86_400);

const NOTES: &str = "\
See also: kedgectl help targets, kedgectl help formats, kedgectl help exit-codes";

/// Scan an image, archive, directory or SBOM for vulnerabilities, without a server
#[derive(Debug, Args)]
#[command(after_help = NOTES)]
pub(crate) struct ScanArgs {
    /// Image reference, path, SCHEME:PLACE, or - for an SBOM on standard input
    target: String,
    /// Use the image from the local Docker daemon if it is there, instead of the registry
    #[arg(long)]
    prefer_docker: bool,
    /// Output format; FORMAT=FILE writes to a file (repeatable; see 'kedgectl help formats')
    #[arg(short = 'o', long = "output", value_name = "FORMAT[=FILE]")]
    output: Vec<trivy::Output>,
    /// The outputs of `-o` and `--format`, or the default
    #[arg(skip)]
    specs: Vec<Spec<ScanFormat>>,
    /// Exit with code 2 if a finding has this severity or higher
    #[arg(short = 'f', long, value_name = "SEVERITY", value_parser = trivy::gate_severity)]
    fail_on: Option<SeverityRank>,
    /// Exit with code 2 if a finding is known to be exploited (CISA KEV)
    #[arg(long)]
    fail_on_kev: bool,
    #[command(flatten)]
    accepted: AllowedGaps,
    /// Scan for secrets and exit with code 2 if any are found
    #[arg(long)]
    fail_on_secrets: bool,
    /// Suppress findings below this severity. A list such as high,critical keeps exactly those
    #[arg(short = 's', long, value_name = "SEVERITY", value_delimiter = ',', value_parser = severity)]
    severity: Vec<SeverityRank>,
    /// Suppress the vulnerabilities listed in this file (repeatable). Each line has an ID, then
    /// optionally PACKAGE, until=DATE and # REASON. Also reads the ignore files of Grype and Trivy.
    /// Without this flag, .kedgeignore is read if it exists
    #[arg(long, alias = "ignorefile", value_name = "FILE")]
    ignore_file: Vec<PathBuf>,
    /// Suppress findings that have no fix, except malware
    #[arg(long, alias = "fixable")]
    only_fixed: bool,
    /// Suppress findings by fix state: fixed, not-fixed, wont-fix, deferred, unknown
    #[arg(long, value_name = "STATE,…", value_delimiter = ',', value_parser = fix_state)]
    ignore_states: Vec<FixState>,
    /// Report CVE IDs instead of advisory IDs
    #[arg(long)]
    by_cve: bool,
    /// Include development dependencies
    #[arg(long)]
    dev: bool,
    /// Override the detection of extended support (RHEL EUS and E4S, Ubuntu ESM, SUSE LTSS)
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    extended_support: Option<bool>,
    /// List suppressed findings and the rule that suppressed each
    #[arg(long)]
    show_suppressed: bool,
    /// Apply a VEX document: OpenVEX, CSAF or CycloneDX JSON (repeatable)
    #[arg(long, value_name = "FILE")]
    vex: Vec<PathBuf>,
    /// Evaluate the target against this policy file
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    /// Name of a directory or SBOM for the policy's source mappings (default: its Git remote)
    #[arg(long, value_name = "HOST/REPOSITORY[@REVISION]", value_parser = source_name::parse)]
    source_name: Option<Name>,
    /// Exit with code 2 if the verdict is stop (or warn); uses the default policy without --policy
    #[arg(long, value_name = "ACTION", num_args = 0..=1, default_missing_value = "stop", value_parser = ["stop", "warn"])]
    fail_on_policy: Option<String>,
    /// Show the whole fix plan: after the table, as fix_plan in JSON, and instead of the findings in
    /// Markdown
    #[arg(long)]
    fix_plan: bool,
    /// Compare base images in the fix plan: pass the current base image and each image that could
    /// replace it (repeatable; implies --fix-plan)
    #[arg(long, value_name = "REF")]
    base: Vec<String>,
    /// Fail if the vulnerability data is older than this, such as 12h or 5d
    #[arg(long, value_name = "AGE", value_parser = text::duration)]
    max_db_age: Option<Duration>,
    /// Do not download vulnerability data; connect only to the target's registry
    #[arg(long)]
    offline: bool,
    /// Download all of NVD, which covers binaries that other feeds lack. A CI gate that needs this
    /// data implies the flag. Has no effect if 'db update' or 'db import' created the database
    #[arg(long, conflicts_with = "offline")]
    fetch_nvd: bool,
    /// Never send the IDs of the CVEs that were found to NVD; download its yearly files instead
    #[arg(long, env = "KEDGE_NO_CVE_LOOKUP", hide_env_values = true, value_parser = clap::builder::FalseyValueParser::new())]
    no_cve_lookup: bool,
    /// Also match Alpine packages against NVD, to find CVEs that Alpine has not fixed. Implies
    /// --fetch-nvd for Alpine images, and can report false positives
    #[arg(long)]
    alpine_unfixed: bool,
    #[command(flatten)]
    trust: TrustFlags,
    #[command(flatten)]
    trivy: trivy::TrivyFlags,
    #[command(flatten)]
    mirror: MirrorFlags,
    #[command(flatten)]
    shared: SharedFlags,
    #[command(flatten)]
    target_flags: TargetFlags,
    #[command(flatten)]
    database: DatabaseFlags,
}

impl ScanArgs {
    fn hides(&self, severity: SeverityRank) -> bool {
        match self.severity.as_slice() {
            [] => false,
            [least] => severity < *least,
            listed => !listed.contains(&severity),
        }
    }

    fn match_options(&self) -> MatchOptions {
        MatchOptions {
            by_cve: self.by_cve,
            development: self.dev,
            kernel_headers: self.show_suppressed,
            extended_support: self.extended_support,
            nvd_for_alpine: self.alpine_unfixed,
            ..MatchOptions::default()
        }
    }

    const fn wants_plan(&self) -> bool {
        self.fix_plan || !self.base.is_empty()
    }

    async fn open(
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

pub(crate) async fn run(session: &Session, mut args: ScanArgs) -> Result<Exit, Failure> {
    trivy::warn_about_variables(session.ui);
    trivy::translate(&mut args)?;
    args.target_flags.secrets |= args.fail_on_secrets;
    // Validate all arguments before pulling anything.
    let policy = policy_document(session, &args)?.map(Policy::new);
    args.target_flags.package_files |=
        policy.as_ref().is_some_and(|policy| policy.document().needs_checksums());
    args.target_flags.secrets |= policy.as_ref().is_some_and(|it| it.document().needs_secrets());
    let located = target::locate(&args.target)?;
    let bases = bases::LocatedBases::new(&args, &located)?;
    plan::check_outputs(&args)?;
    let statements = vex::Documents::read(session, &args.vex, &located)?;
    let ignored = IgnoreFile::read_all(session, &args.ignore_file)?;
    let signers = args.trust.read()?;
    let data = data::Data::open(session, &args)?;
    let root = if signers.need_public_root() { data.trusted_root(session).await? } else { None };
    let trust = signers.trust(root.as_deref())?;
    let mut content = args.open(session, &args.target, located, &args.target_flags).await?;
    let registry = &args.target_flags.registry;
    let attached_vex =
        signatures::apply(session, trust.as_ref(), policy.as_ref(), registry, &mut content).await?;
    let bases = bases.read(session, &args, &content).await?;
    let options = MatchOptions {
        vex: statements.sources(),
        attached_vex,
        products: vex::products(&content),
        ..args.match_options()
    };
    let query = data::Query {
        args: &args,
        content: &content,
        bases: &bases,
        options: &options,
        ignored: &ignored,
        policy: policy.as_ref(),
    };
    let (advisories, mut matches) = data.find(session, &query).await?;
    super::db::warn_about_formats(session, advisories.dataset.manifest());
    let gaps = gaps::of_query(&query, &matches, &advisories.dataset);
    content.notes.extend(gaps);
    let published = policy::published(policy.as_ref(), &advisories.dataset, &content)?;
    statements.check_use(session, &mut matches);
    let waivers = ScanWaivers { files: &ignored, args: &args };
    waivers.check_use(session, &content.sbom, &matches);
    waivers.suppress(&content.sbom, &mut matches);
    session.ui.finished("Findings", &counts(&matches));
    let stale = check_age(session, &matches, args.max_db_age);
    let subject = Subject::new(&content, args.source_name.as_ref(), published.as_ref());
    let evaluation = policy.as_ref().map(|policy| subject.verdict(policy, &matches));
    let planner = plan::Planner {
        args: &args,
        content: &content,
        bases: &bases,
        options: &options,
        waivers,
        matches: &matches,
        policy: policy.as_ref().zip(evaluation.as_ref()),
        subject: &subject,
    };
    let plan = planner.run(session, advisories).await?;
    let gaps = render::gaps(&matches, &content, evaluation.as_ref());
    let outcome = Outcome {
        gaps: &gaps,
        content: &content,
        matches: &matches,
        policy: evaluation.as_ref(),
        development: content.development_count().filter(|_| !args.dev),
        show_suppressed: args.show_suppressed,
        plan: plan.as_ref(),
        show_plan: args.wants_plan(),
    };
    write(session, &args.specs, &outcome)?;
    stale?;
    gate::apply(session, &args, &outcome)
}

/// Writes each output, and prints to standard error the parts of the result that no output shows.
fn write(
    session: &Session,
    specs: &[Spec<ScanFormat>],
    outcome: &Outcome<'_>,
) -> Result<(), Failure> {
    if !specs.iter().any(|spec| matches!(spec.format, ScanFormat::Table | ScanFormat::Wide)) {
        print_secrets(session, outcome.content);
    }
    if session.ui.verbose {
        for gap in render::each_gap(outcome.matches, outcome.content) {
            session.ui.note(&gap);
        }
    }
    for spec in specs {
        outcome.write(session.out, spec)?;
    }
    if specs.iter().any(|spec| spec.format == ScanFormat::Sarif)
        && let Some(warning) = reports::sarif::omission(outcome.matches.findings.len())
    {
        session.ui.warn(&warning);
    }
    if specs.iter().any(|spec| matches!(spec.format, ScanFormat::Sarif | ScanFormat::Gitlab))
        && let Some(warning) = outcome.report().omitted_copies()
    {
        session.ui.warn(&warning);
    }
    // Third-party formats cannot represent gaps, so print them to stderr.
    if !specs.iter().any(|spec| spec.format.shows_gaps()) {
        if let Some(line) = outcome.development_line() {
            session.ui.note(&line);
        }
        for gap in outcome.gaps {
            session.ui.warn(&format!("NOT CHECKED: {gap}"));
        }
    }
    Ok(())
}

/// Prints the location of each secret that was found.
pub(crate) fn print_secrets(session: &Session, content: &Content) {
    for found in document::secrets(content).unwrap_or_default() {
        let gone = if found.removed { ", deleted in a later layer" } else { "" };
        session.ui.note(&format!("Secret {}:{} {}{gone}", found.path, found.line, found.rule));
    }
}

fn policy_document(session: &Session, args: &ScanArgs) -> Result<Option<PolicyDocument>, Failure> {
    match &args.policy {
        Some(path) => read_policy(session, path).map(Some),
        None if args.fail_on_policy.is_some() => Ok(Some(kedge_policy::default::default_policy())),
        None => Ok(None),
    }
}

/// Reads and validates a policy document, reporting every error.
pub(crate) fn read_policy(session: &Session, path: &Path) -> Result<PolicyDocument, Failure> {
    match kedge_policy::parse(&input::text(path)?) {
        Ok((document, warnings)) => {
            for warning in warnings {
                session.ui.warn(&format!("{}: {warning}", path.display()));
            }
            Ok(document)
        }
        Err(problems) => {
            let lines: Vec<String> = problems.iter().map(|p| format!("\n  {p}")).collect();
            let what = format!("{} is not a valid policy:{}", path.display(), lines.concat());
            Err(Failure::error(what).code("policy_invalid"))
        }
    }
}

async fn find(
    session: &Session,
    content: &Content,
    dataset: Arc<Dataset>,
    options: &MatchOptions,
) -> Result<(Advisories<'static>, Matches), Failure> {
    let stage = session.ui.stage("Matching vulnerabilities");
    let (sbom, options) = (content.sbom.clone(), options.clone());
    let work = tokio::task::spawn_blocking(move || {
        let advisories = Advisories::local(dataset);
        let matches = advisories.find(&sbom, &options);
        (advisories, matches)
    });
    let (advisories, matches) =
        work.await.map_err(|error| Failure::error(format!("matching failed: {error}")))?;
    stage.done("Matched vulnerabilities", &match_count(&matches));
    Ok((advisories, matches))
}

fn match_count(matches: &Matches) -> String {
    format!("{} before suppression", matches.findings.len() + matches.suppressed.len())
}

fn counts(matches: &Matches) -> String {
    let fixable = matches.findings.iter().filter(|f| !f.fix.versions.is_empty()).count();
    let (found, suppressed) = (matches.findings.len(), matches.suppressed.len());
    format!("{found} found, {fixable} with a fix, {suppressed} suppressed")
}

/// Checks the age of the oldest data used, because a new generation may contain old feeds.
fn check_age(session: &Session, matches: &Matches, max: Option<Duration>) -> Result<(), Failure> {
    let now = text::now();
    let fetched = matches.coverage.iter().filter_map(|c| Some((c.fetched?, c.scope.as_str())));
    let Some((oldest, scope)) = fetched.min() else { return Ok(()) };
    let age = Duration::from_millis(u64::try_from(now.0.saturating_sub(oldest.0)).unwrap_or(0));
    let what = format!("the vulnerability data for {scope} was fetched {}", text::ago(oldest, now));
    let hint = "kedgectl db update";
    match max {
        Some(max) if age > max => {
            let failure = Failure::error(format!("{what}, which exceeds --max-db-age"));
            Err(failure.code("database_stale").hint(hint))
        }
        None if age > STALE_AFTER => {
            session.ui.warn(&format!("{what}; get newer data with '{hint}'"));
            Ok(())
        }
        Some(_) | None => Ok(()),
    }
}

/// Scans a target and evaluates it against a policy. If `tag` is set, the policy mapping is
/// selected by that tag instead of by the target's own name.
pub(crate) async fn verdict(
    session: &Session,
    policy: &PolicyDocument,
    (target, tag): (&str, Option<&str>),
    flags: &TargetFlags,
    signers: &Signers,
    dataset: &Arc<Dataset>,
) -> Result<Evaluation, Failure> {
    let package_files = flags.package_files || policy.needs_checksums();
    let flags = TargetFlags { package_files, ..flags.clone() };
    let mut content = target::open(session.ui, target::locate(target)?, &flags).await?;
    content.tag = tag.map(str::to_owned).or(content.tag);
    let policy = Policy::new(policy.clone());
    let trust = signers.trust(dataset.trusted_root())?;
    let attached_vex =
        signatures::apply(session, trust.as_ref(), Some(&policy), &flags.registry, &mut content)
            .await?;
    let published = policy::published(Some(&policy), dataset, &content)?;
    let products = vex::products(&content);
    let options = MatchOptions { attached_vex, products, ..MatchOptions::default() };
    let (_, matches) = find(session, &content, Arc::clone(dataset), &options).await?;
    Ok(Subject::new(&content, None, published.as_ref()).verdict(&policy, &matches))
}
