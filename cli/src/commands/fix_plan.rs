//! `image fix` and `source fix`, and the top steps that follow a failed check.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::limits::PLAN_TIMEOUT;
use crate::output::list::{Format, ListOutput};
use crate::output::table::Style;
use crate::output::{Spec, named, plan};
use crate::text;
use clap::Args;
use kedge_api::kedge::fix_plan::FixPlan;
use std::str::FromStr;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PlanFormat {
    Table,
    Wide,
    Json,
    Markdown,
}

impl FromStr for PlanFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        named(
            text,
            &[
                ("table", Self::Table),
                ("wide", Self::Wide),
                ("json", Self::Json),
                ("markdown", Self::Markdown),
            ],
        )
    }
}

/// Fix plan options
#[derive(Debug, Args)]
pub(crate) struct PlanFlags {
    /// Policy ID (default: the active policy)
    #[arg(long, value_name = "ID")]
    pub(crate) policy: Option<String>,
    /// Format: table, wide, json, markdown; FORMAT=FILE writes to a file (repeatable)
    #[arg(short = 'o', long = "output", value_name = "FORMAT[=FILE]", default_value = "table")]
    output: Vec<Spec<PlanFormat>>,
}

/// Requests a plan and writes it in each format.
pub(crate) async fn show(
    session: &Session,
    flags: &PlanFlags,
    request: impl Future<Output = Result<FixPlan, kedge_client::Error>>,
) -> Result<Exit, Failure> {
    let stage = session.ui.stage("Computing the fix plan");
    let plan = request.await?;
    drop(stage);
    let out = session.out;
    for spec in &flags.output {
        let text = |is_wide| {
            let text = plan::whole(&plan, is_wide, out.style(false, true, spec.file.is_some()));
            out.write(spec, text.as_bytes())
        };
        match spec.format {
            PlanFormat::Table => text(false)?,
            PlanFormat::Wide => text(true)?,
            PlanFormat::Markdown => out.write(spec, plan.markdown().as_bytes())?,
            PlanFormat::Json => {
                let json = Spec { format: Format::Json, file: spec.file.clone() };
                ListOutput::of(json, false).object(out, "FixPlan", &plan, Vec::new())?;
            }
        }
    }
    Ok(Exit::Ok)
}

/// Prints the top steps to standard error. `command` has the arguments of the `kedgectl` command
/// that prints the whole plan. A failure is not an error: the node may be older, or the caller may
/// have permission only for the verdict.
pub(crate) async fn suggest(
    session: &Session,
    command: &[&str],
    request: impl Future<Output = Result<FixPlan, kedge_client::Error>>,
) {
    let plan = match tokio::time::timeout(PLAN_TIMEOUT, request).await {
        Ok(Ok(plan)) => plan,
        Ok(Err(error)) if session.ui.verbose => {
            return session.ui.note(&format!("failed to get the fix plan: {error}"));
        }
        Ok(Err(_)) | Err(_) => return,
    };
    let words: Vec<String> = command.iter().map(|word| text::shell(word)).collect();
    let next = format!("run: kedgectl {}", words.join(" "));
    let style = Style { color: false, ..session.out.style(false, true, false) };
    for line in plan::short(&plan, &next, style).lines() {
        session.ui.note(line);
    }
}
