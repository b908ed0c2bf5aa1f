//! `kedgectl policy test`, `explain` and `diff`: evaluate and compare policy documents locally.

use super::versions::document;
use crate::Session;
use crate::commands::db::DatabaseFlags;
use crate::commands::scan::signatures::TrustFlags;
use crate::commands::scan::target::TargetFlags;
use crate::commands::scan::{read_policy, verdict};
use crate::exit::{Exit, Failure};
use crate::input;
use crate::output::list::{ListOutput, column, wraps};
use crate::output::table::{Cell, Tone};
use clap::Args;
use kedge_policy::difference::{Difference, difference};
use kedge_policy::explain::{Line, explain};
use kedge_policy::{Action, Evaluation};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, Args)]
pub(crate) struct TestArgs {
    /// JSON file of targets and their expected verdicts
    file: PathBuf,
    /// Policy to test instead of the one named in the test file
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    #[command(flatten)]
    target_flags: TargetFlags,
    #[command(flatten)]
    trust: TrustFlags,
    #[command(flatten)]
    database: DatabaseFlags,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Policy document
    file: PathBuf,
    /// Image reference, path, SCHEME:PLACE, or an SBOM
    target: String,
    /// Tag that selects the policy mapping, as registry/repository:tag
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    #[command(flatten)]
    target_flags: TargetFlags,
    #[command(flatten)]
    trust: TrustFlags,
    #[command(flatten)]
    database: DatabaseFlags,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Old policy: a file, ID or ID@VERSION
    before: PathBuf,
    /// New policy: a file, ID or ID@VERSION
    after: PathBuf,
    #[command(flatten)]
    output: ListOutput,
}

/// A test file. Paths in it are relative to its directory.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tests {
    #[serde(default)]
    policy: Option<PathBuf>,
    tests: Vec<Test>,
}

/// A target and its expected verdict.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Test {
    /// Display name; defaults to the target.
    #[serde(default)]
    name: Option<String>,
    /// A scan target. A path relative to the test file takes precedence if it exists.
    target: String,
    /// The tag that selects the mapping.
    #[serde(default)]
    tag: Option<String>,
    expect: Action,
    /// Rules that must produce a finding.
    #[serde(default)]
    rules: Vec<String>,
}

#[derive(Debug, Serialize)]
struct TestResult {
    name: String,
    expected: Action,
    verdict: Action,
    passed: bool,
    /// The reason for the failure, or the finding that determined the verdict.
    reason: String,
}

pub(super) fn tone(action: Action) -> Cell {
    let tone = match action {
        Action::Stop => Tone::Bad,
        Action::Warn => Tone::Warn,
        Action::Go => Tone::Good,
    };
    Cell::toned(action.as_str(), tone)
}

/// Runs the tests and exits with code 2 if any fails.
pub(crate) async fn test(session: &Session, args: TestArgs) -> Result<Exit, Failure> {
    let tests: Tests = serde_json::from_slice(&input::document(&args.file)?).map_err(|error| {
        Failure::error(format!("{} is not a valid test file: {error}", args.file.display()))
    })?;
    let folder = args.file.parent().unwrap_or(Path::new(""));
    let policy_in_file = tests.policy.map(|path| folder.join(path));
    let path = args.policy.or(policy_in_file).ok_or_else(|| {
        Failure::usage("no policy specified; set 'policy' in the test file or pass --policy")
    })?;
    let policy = read_policy(session, &path)?;
    let signers = args.trust.read()?;
    let dataset = Arc::new(args.database.open()?);
    let mut rows = Vec::new();
    for test in tests.tests {
        let path = folder.join(&test.target);
        let target = match path.exists() {
            true => path.display().to_string(),
            false => test.target.clone(),
        };
        let name = (target.as_str(), test.tag.as_deref());
        let evaluation =
            verdict(session, &policy, name, &args.target_flags, &signers, &dataset).await?;
        rows.push(test_result(test, &evaluation));
    }
    let columns = [
        column("TEST", |row: &TestResult| row.name.as_str().into()),
        column("EXPECTED", |row: &TestResult| row.expected.as_str().into()),
        column("VERDICT", |row: &TestResult| tone(row.verdict)),
        column("RESULT", |row: &TestResult| match row.passed {
            true => Cell::toned("passed", Tone::Good),
            false => Cell::toned("failed", Tone::Bad),
        }),
        wraps("REASON", |row: &TestResult| row.reason.as_str().into()),
    ];
    args.output.list(session.out, "PolicyTests", &rows, &columns)?;
    let failed = rows.iter().filter(|row| !row.passed).count();
    session.ui.note(&format!("{}, {failed} failed", crate::text::count(rows.len(), "test")));
    Ok(if failed == 0 { Exit::Ok } else { Exit::GateFailed })
}

fn test_result(test: Test, evaluation: &Evaluation) -> TestResult {
    let has_found = |rule: &&String| evaluation.findings.iter().any(|it| it.rule_id == **rule);
    let silent = test.rules.iter().find(|rule| !has_found(rule));
    let decides = |action: Action| {
        let mut findings = evaluation.findings.iter();
        findings.find(|finding| !finding.allowlisted && finding.action == action)
    };
    let verdict = evaluation.final_action;
    let reason = match silent {
        Some(rule) => format!("rule '{rule}' found nothing"),
        None => decides(verdict).map(|finding| finding.message.clone()).unwrap_or_default(),
    };
    TestResult {
        name: test.name.unwrap_or(test.target),
        expected: test.expect,
        verdict,
        passed: verdict == test.expect && silent.is_none(),
        reason,
    }
}

pub(crate) async fn explain_verdict(session: &Session, args: ExplainArgs) -> Result<(), Failure> {
    let policy = read_policy(session, &args.file)?;
    let signers = args.trust.read()?;
    let dataset = Arc::new(args.database.open()?);
    let name = (args.target.as_str(), args.tag.as_deref());
    let evaluation =
        verdict(session, &policy, name, &args.target_flags, &signers, &dataset).await?;
    let lines = explain(&policy, &evaluation);
    let columns = [
        column("STEP", |line: &Line| line.step.into()),
        column("ID", |line: &Line| line.id.as_str().into()),
        column("ABOUT", |line: &Line| line.subject.as_str().into()),
        column("ACTION", |line: &Line| tone(line.action)),
        wraps("BECAUSE", |line: &Line| line.text.as_str().into()),
    ];
    args.output.list(session.out, "PolicyExplanation", &lines, &columns)?;
    for gap in evaluation.not_checked() {
        session.ui.warn(&format!("NOT CHECKED: {}: {}", gap.code, gap.message));
    }
    Ok(())
}

pub(crate) async fn diff(session: &Session, args: &DiffArgs) -> Result<(), Failure> {
    let before = document(session, &args.before).await?;
    let found = difference(&before, &document(session, &args.after).await?);
    let columns = [
        column("CHANGE", |row: &Difference| row.change.into()),
        column("PART", |row: &Difference| row.part.into()),
        column("ID", |row: &Difference| row.id.as_str().into()),
        wraps("WHAT", |row: &Difference| row.text.as_str().into()),
    ];
    args.output.list(session.out, "PolicyDifferences", &found, &columns)?;
    if found.is_empty() {
        session.ui.note("the policies are equivalent");
    }
    Ok(())
}
