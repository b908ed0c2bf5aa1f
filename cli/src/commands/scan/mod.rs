//! `kedgectl scan`: finds the vulnerabilities of a target, without a node.
//!
//! `target` turns the argument into an SBOM, and `signatures` verifies the attachments of an image.
//! `data` provides the vulnerability database, which `on_demand` fills, starting with a `forecast`.
//!
//! After matching, VEX documents (`vex`), ignore files (`ignore`, `grype`), a `node` and flags
//! (`waivers`) move findings to the suppressed list. So does `changes`, for the findings that the
//! `baseline` has too. `policy` evaluates the verdict, and `plan` computes the fix plan, with the base
//! images from `bases`. `render`, `grouped`, `summary`, `document` and `reports` write the result.
//! `gate` decides the exit status, and `age` checks how old the data is.
//! `poms` and `build_tools` resolve projects without a lock file, and `trial` scans for `kedgectl fix`.
//!
//! A *gap* is something that could not be checked. A *CI gate* is a `--fail-on` flag. It does not
//! pass while there is a gap, unless the user accepts the gap.

mod accepted;
mod age;
mod arguments;
mod baseline;
mod bases;
pub(crate) mod build_tools;
pub(crate) mod cache;
mod changes;
mod data;
pub(crate) mod document;
mod forecast;
mod gap_identity;
mod gaps;
mod gate;
mod grouped;
mod grype;
pub(crate) mod ignore;
mod node;
mod on_demand;
mod plan;
mod policy;
pub(crate) mod poms;
mod progress;
mod pull_request;
mod purl;
pub(crate) mod registry;
pub(crate) mod render;
pub(crate) mod reports;
pub(crate) mod revision;
mod schemes;
mod shared_copy;
mod shipping;
pub(crate) mod signatures;
mod source_name;
pub(crate) mod subject;
mod summary;
pub(crate) mod target;
pub(crate) mod trial;
pub(crate) mod trivy;
mod trivyignore;
mod unidentified;
mod vex;
mod waivers;

pub(crate) use arguments::{ScanArgs, fix_state, severity};

use crate::exit::{Exit, Failure};
use crate::output::Spec;
use crate::{Session, foreign, input};
use baseline::{LocatedBaseline, ReadBaseline};
use data::Advisories;
use gaps::Gaps;
use ignore::IgnoreFile;
use kedge_artifact::finding::Matches;
use kedge_feeds::dataset::Dataset;
use kedge_matcher::MatchOptions;
use kedge_policy::{Evaluation, Policy, PolicyDocument};
use kedge_source::TargetSpec;
use node::NodeWaivers;
use policy::Subject;
use render::{Outcome, ScanFormat};
use signatures::Signers;
use std::path::Path;
use std::sync::Arc;
use target::{Content, ResolvedTarget, TargetFlags};
use waivers::ScanWaivers;

/// A finished scan, before its result is written.
struct Conclusion<'a> {
    outcome: Outcome<'a>,
    /// An error if the data is older than `--max-db-age`.
    age: Result<(), Failure>,
}

pub(crate) async fn run(session: &Session, mut args: ScanArgs) -> Result<Exit, Failure> {
    let policy = prepare(session, &mut args).await?;
    let located = target::locate(&args.target)?;
    if !args.prefer_docker {
        located.warn_about_short_name(&args.target);
    }

    let baseline = LocatedBaseline::new(session, &args, &located)?;
    if let Some(revision) = baseline.as_ref().and_then(LocatedBaseline::revision) {
        args.target_flags.omitted = Arc::new(revision::omitted(revision)?);
    }

    let scan = Scan { args: &args, policy: policy.as_ref(), located, baseline, original: None };
    let finish = |Conclusion { outcome, age }: Conclusion<'_>| {
        write(session, &args.specs, &outcome)?;
        age?;
        gate::exit(session, &args, &outcome)
    };
    examine(session, scan, finish).await
}

/// Completes and validates the flags, and reads the policy.
async fn prepare(session: &Session, args: &mut ScanArgs) -> Result<Option<Policy>, Failure> {
    foreign::warn_about_scanners(trivy::replace_variable, &args.ignore_file);
    trivy::translate(args)?;
    if !target::is_offline(args.offline) {
        foreign::warn_about_connections();
    }

    args.enable_feed.retain(|name| !name.is_empty());
    args.target_flags.secrets |= args.fail_on_secrets;
    // Validate all arguments before pulling anything.
    let policy = policy_document(session, args).await?.map(Policy::new);
    args.target_flags.package_files |=
        policy.as_ref().is_some_and(|policy| policy.document().needs_checksums());
    args.target_flags.secrets |= policy.as_ref().is_some_and(|it| it.document().needs_secrets());
    args.target_flags.has_development = args.dev;

    let resolves = args.target_flags.fetch_poms.is_some() || args.target_flags.run_build_tools;
    if resolves && target::is_offline(args.offline) {
        let failure =
            Failure::usage("--fetch-poms and --run-build-tools connect to package repositories");
        return Err(failure.hint("remove the flag, or --offline and KEDGE_OFFLINE"));
    }
    plan::check_outputs(args)?;
    Ok(policy)
}

/// The inputs of one scan.
struct Scan<'a> {
    args: &'a ScanArgs,
    policy: Option<&'a Policy>,
    located: ResolvedTarget,
    baseline: Option<LocatedBaseline>,
    /// The directory that the target is a copy of. Policies and VEX documents select the target by its name.
    original: Option<&'a Path>,
}

/// Reads and matches the target, and passes the result to `finish`.
async fn examine<T>(
    session: &Session,
    Scan { args, policy, located, baseline, original }: Scan<'_>,
    finish: impl FnOnce(Conclusion<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let bases = bases::LocatedBases::new(args, &located)?;
    let statements = vex::Documents::read(session, &args.vex, &located)?;
    let ignored = IgnoreFile::read_all(session, &args.ignore_file)?;
    let signers = args.trust.read()?;
    let data = data::Data::open(session, args)?;
    let root =
        if signers.need_public_root() { data.trusted_root(session, args).await? } else { None };
    let trust = signers.trust(root.as_deref())?;

    let criteria = data::Criteria { args, ignored: &ignored, policy };
    let mut content = data.read_target(session, located, criteria).await?;
    content.notes.extend(revision::omission_remark(&args.target_flags.omitted));
    if let Some(original) = original {
        content.name = TargetSpec::Directory(original.to_owned()).to_string();
        content.directory = Some(original.to_owned());
    }
    if let Some(reference) = content.reference.as_ref().filter(|_| args.prefer_docker) {
        foreign::registries_conf::warn_about_short_name(&args.target, reference);
    }

    let registry = &args.target_flags.registry;
    let attached_vex =
        signatures::apply(session, trust.as_ref(), policy, registry, &mut content).await?;
    let bases = bases.read(session, args, &content).await?;
    let baseline = match baseline {
        Some(located) => located.read(session, args, &content).await?,
        None => None,
    };

    let earlier = baseline.as_ref().and_then(ReadBaseline::sbom);
    if let Some(earlier) = earlier {
        gap_identity::distrust_outdated_locks(&mut content.sbom, earlier, args.dev);
    }

    let options = MatchOptions {
        vex: statements.sources(),
        attached_vex,
        products: vex::products(&content),
        ..args.match_options()
    };
    let query = data::Query {
        args,
        content: &content,
        bases: &bases,
        baseline: earlier,
        options: &options,
        ignored: &ignored,
        policy,
    };
    let (advisories, mut matches) = data.find(session, &query).await?;
    super::db::warn_about_formats(session, advisories.dataset.manifest());
    statements.check_use(session, &mut matches);
    let gaps = gaps::of_query(&query, &matches, &advisories);
    content.notes.extend(gaps);

    let query = data::Query {
        args,
        content: &content,
        bases: &bases,
        baseline: earlier,
        options: &options,
        ignored: &ignored,
        policy,
    };
    conclude(session, &query, baseline.as_ref(), advisories, matches, finish).await
}

/// Applies the waivers and the policy to the matches, and computes the fix plan.
async fn conclude<T>(
    session: &Session,
    query: &data::Query<'_>,
    baseline: Option<&ReadBaseline>,
    mut advisories: Advisories<'_>,
    mut matches: Matches,
    finish: impl FnOnce(Conclusion<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let data::Query { args, content, bases, options, ignored, policy, .. } = *query;
    let age = age::check(
        session,
        age::oldest(&advisories, &matches, args.max_db_age),
        args.max_db_age.is_some(),
    );

    let published = policy::published(policy, &advisories.dataset, content)?;
    let subject = Subject::new(content, args.source_name.as_ref(), published.as_ref());
    let subject = subject.after(query.baseline);

    let of_node = match args.use_node.then(|| subject.name_on_node()) {
        Some(name) => {
            Some(NodeWaivers::fetch(session, &content.sbom, name, args.extended_support).await?)
        }
        None => None,
    };
    let waivers = ScanWaivers { files: ignored, args, of_node: of_node.as_ref(), baseline: None };
    let baseline_name = baseline.map(|read| read.name.as_str());
    let baseline = match baseline {
        Some(read) => Some(read.matched(session, query, &mut advisories, waivers).await?),
        None => None,
    };

    let waivers = ScanWaivers { baseline: baseline.as_ref(), ..waivers };
    waivers.check_use(session, content, &matches);
    waivers.suppress(&content.sbom, &mut matches);
    session.ui.finished("Findings", &counts(&matches));

    let evaluation = policy.map(|policy| subject.verdict(policy, &matches));

    let unchanged = baseline.as_ref().map(|it| it.unchanged_gaps(content, &matches));
    let problems = gaps::problems(&matches, content);
    let gaps = Gaps::new(problems, evaluation.as_ref(), ignored, &unchanged.unwrap_or_default());

    let rejected = unidentified::rejected(query, &matches);
    let planner = plan::Planner {
        args,
        content,
        bases,
        options,
        waivers,
        matches: &matches,
        gaps: &gaps,
        policy: policy.zip(evaluation.as_ref()),
        subject: &subject,
        rejected: &rejected,
    };
    let plan = planner.run(session, advisories).await?;

    let named = baseline.as_ref().zip(baseline_name);
    let changes = named.map(|(baseline, name)| baseline.changes(name, content, &matches));
    let results = gate::ScanResults {
        query,
        matches: &matches,
        gaps: &gaps,
        evaluation: evaluation.as_ref(),
        rejected: &rejected,
        has_baseline: changes.is_some(),
    };
    let gate = results.decide();

    let outcome = Outcome {
        gate: gate.as_ref(),
        gaps: &gaps,
        changes: changes.as_ref(),
        content,
        matches: &matches,
        policy: evaluation.as_ref(),
        development: content.development_count().filter(|_| !args.dev),
        has_development: args.dev,
        show_suppressed: args.show_suppressed,
        plan: plan.as_ref(),
        show_plan: args.wants_plan(),
    };
    finish(Conclusion { outcome, age })
}

/// Writes each output, and prints to standard error the parts of the result that no output shows.
fn write(
    session: &Session,
    specs: &[Spec<ScanFormat>],
    outcome: &Outcome<'_>,
) -> Result<(), Failure> {
    if !specs.iter().any(|spec| spec.format.is_text()) {
        print_secrets(session, outcome.content);
    }
    if session.ui.verbose {
        for gap in render::each_gap(outcome.matches, outcome.content) {
            session.ui.note(&gap);
        }
    }

    let with_unchanged = outcome.changes.map(|_| changes::with_unchanged(outcome.matches));
    let whole = Outcome { matches: with_unchanged.as_ref().unwrap_or(outcome.matches), ..*outcome };
    for spec in specs {
        let outcome = if spec.format.lists_unchanged() { &whole } else { outcome };
        outcome.write(session.out, spec)?;
    }

    if specs.iter().any(|spec| spec.format == ScanFormat::Sarif)
        && let Some(warning) = reports::sarif::omission(whole.matches.findings.len())
    {
        session.ui.warn(&warning);
    }
    if specs.iter().any(|spec| matches!(spec.format, ScanFormat::Sarif | ScanFormat::Gitlab))
        && let Some(warning) = whole.report().omitted_copies()
    {
        session.ui.warn(&warning);
    }
    // Third-party formats cannot represent gaps, so print them to stderr.
    if !specs.iter().any(|spec| spec.format.shows_gaps()) {
        if let Some(line) = outcome.development_line() {
            session.ui.note(&line);
        }
        for line in outcome.unidentified_lines() {
            session.ui.note(&line);
        }
        for line in outcome.gap_lines() {
            session.ui.warn(&line);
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

async fn policy_document(
    session: &Session,
    args: &ScanArgs,
) -> Result<Option<PolicyDocument>, Failure> {
    match &args.policy {
        Some(path) => read_policy(session, path).map(Some),
        None if args.fail_on_policy.is_none() => Ok(None),
        None if args.use_node => node::active_policy(session).await.map(Some),
        None => Ok(Some(kedge_policy::default::default_policy())),
    }
}

/// Reads and validates a policy document or a pack, reporting every error.
pub(crate) fn read_policy(session: &Session, path: &Path) -> Result<PolicyDocument, Failure> {
    if let Some(pack) = path.to_str().and_then(kedge_policy::packs::find) {
        if !path.is_file() {
            return Ok(pack.document());
        }
        session
            .ui
            .warn(&format!("reading the file {}, and not the policy pack of that name", pack.id));
    }

    parse_policy(session, &path.display().to_string(), &input::text(path)?)
}

pub(crate) fn parse_policy(
    session: &Session,
    name: &str,
    bytes: &[u8],
) -> Result<PolicyDocument, Failure> {
    match kedge_policy::parse(bytes) {
        Ok((document, warnings)) => {
            for warning in warnings {
                session.ui.warn(&format!("{name}: {warning}"));
            }
            Ok(document)
        }
        Err(problems) => {
            let lines: Vec<String> = problems.iter().map(|p| format!("\n  {p}")).collect();
            let what = format!("{name} is not a valid policy:{}", lines.concat());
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
