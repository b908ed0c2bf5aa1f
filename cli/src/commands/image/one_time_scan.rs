//! `image one-time-scan`: evaluates a locally generated SBOM on a node, which stores nothing.

use super::{add, import, report, verdict};
use crate::Session;
use crate::commands::policy;
use crate::commands::scan::target;
use crate::exit::{Exit, Failure};
use crate::gate::{self, AllowedGaps};
use crate::not_checked::from_api;
use crate::output::Spec;
use crate::output::list::{Format, ListOutput};
use clap::Args;
use kedge_api::anchore::scans::{ScanQuery, ScanResponse, StatelessScan};
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::reference::Reference;
use serde_json::json;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct OneTimeScanArgs {
    /// Image tag
    image: String,
    /// Read the image from registry, docker, podman, an archive or an SBOM
    #[arg(long, value_name = "TARGET", default_value = "registry")]
    from: String,
    /// Platform to select from a multi-platform image
    #[arg(long, value_name = "PLATFORM", value_parser = add::platform)]
    platform: Option<String>,
    /// Policy name or ID (default: the active policy)
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,
    /// Exit with code 2 if the image fails the policy
    #[arg(short = 'f', long, alias = "fail-based-on-results")]
    gate: bool,
    /// Also write vulnerabilities.json and policy-evaluation.json to this directory
    #[arg(long, value_name = "DIR")]
    output_directory: Option<PathBuf>,
    #[command(flatten)]
    accepted: AllowedGaps,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn run(session: &Session, args: OneTimeScanArgs) -> Result<Exit, Failure> {
    reject_path(&args.image)?;
    let client = session.client()?;
    let policy_id = policy::optional_id(&client, args.policy.as_deref()).await?;
    let located = target::locate(&import::place(&args.from, &args.image))?;
    let content =
        target::open(session.ui, located, &import::flags(args.platform.as_slice())?).await?;
    let sbom = kedge_sbom::native::to_bytes(&content.sbom);
    let body = [&b"{\"sbom\":"[..], &sbom[..], &b"}"[..]].concat();
    let query = ScanQuery {
        policy_id,
        tag: args.image.clone(),
        extended_support: None,
        kedge_allow_incomplete: args.accepted.query_parameter(),
    };
    let response = client.upload(StatelessScan { query }, "application/json", body.into()).await?;
    write(session, &args, &response)?;
    let result = verdict::latest(&response.policy_scan)?;
    session.ui.note(&verdict::headline(&response.policy_scan, result));
    let mut gaps = verdict::gaps(result);
    gaps.extend(not_checked(&content.notes));
    verdict::warn_about_problems(session, &result.evaluation_problems, &gaps);

    let unmatched = from_api(response.vuln_scan.kedge_not_checked.clone().unwrap_or_default());
    let others = unmatched.iter().filter(|gap| gaps.iter().all(|it| it.code != gap.code));
    for gap in gaps.iter().chain(others) {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    gate::exit(
        &args.accepted.policy_gate(args.gate)?.decide(&[verdict::evidence(result.status, gaps)]),
    )
}

/// A valid reference is an image even if a file has the same name.
fn reject_path(image: &str) -> Result<(), Failure> {
    if image.parse::<Reference>().is_ok() || !Path::new(image).exists() {
        return Ok(());
    }
    Err(Failure::usage(format!("{image} is a path, but this command needs an image tag")).hint(
        format!("use 'image one-time-scan NAME:TAG --from {image}', or 'kedgectl scan {image}'"),
    ))
}

fn write(
    session: &Session,
    args: &OneTimeScanArgs,
    response: &ScanResponse,
) -> Result<(), Failure> {
    let ScanResponse { vuln_scan, policy_scan } = response;
    if let Some(directory) = &args.output_directory {
        std::fs::create_dir_all(directory).map_err(|error| Failure::file(directory, &error))?;
        let format = if args.output.has(Format::JsonRaw) { Format::JsonRaw } else { Format::Json };
        let file =
            |name: &str| ListOutput::of(Spec { format, file: Some(directory.join(name)) }, false);
        file("vulnerabilities.json").object(
            session.out,
            "Vulnerabilities",
            vuln_scan,
            Vec::new(),
        )?;
        file("policy-evaluation.json").object(
            session.out,
            "PolicyEvaluation",
            policy_scan,
            Vec::new(),
        )?;
    }
    let whole = json!({"vulnerabilities": vuln_scan, "policy_evaluation": policy_scan});
    let columns = report::columns(Format::Table);
    args.output.list_in(session.out, "OneTimeScan", &whole, &vuln_scan.vulnerabilities, &columns)
}
