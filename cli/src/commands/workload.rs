//! `kedgectl workload`: lists running workloads with their verdicts and open findings.

use super::asset::{self, VERDICTS, count};
use super::finding::filters::{EXPOSURES, choice, not_blank};
use super::image;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, extra, spare, whole, wide};
use crate::output::table::Tone;
use clap::{ArgAction, Args, Subcommand};
use kedge_api::kedge::assets::AssetVerdict;
use kedge_api::kedge::finding_list::FINDING_PAGE_MAX;
use kedge_api::kedge::triage::Exposure;
use kedge_api::kedge::workloads::{ListWorkloads, ListWorkloadsQuery, WorkloadOrder, WorkloadRow};

/// List running workloads with their verdicts and open findings
#[derive(Debug, Subcommand)]
pub(crate) enum WorkloadCommand {
    /// List Kubernetes and ECS workloads by cluster, worst verdict first
    List(Box<ListArgs>),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Match any part of the name of a workload, namespace or image, or a vulnerability ID
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    text: Option<String>,
    /// Filter by cluster
    #[arg(long, value_name = "NAME", value_parser = not_blank)]
    cluster: Option<String>,
    /// Filter by Kubernetes namespace
    #[arg(long, value_name = "NAME", value_parser = not_blank)]
    namespace: Option<String>,
    /// Filter by verdict
    #[arg(long, value_name = "VERDICT", value_parser = choice::<AssetVerdict>(VERDICTS))]
    verdict: Option<AssetVerdict>,
    /// Select only workloads with a known exploited vulnerability; =false excludes them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    exploited: Option<bool>,
    /// Filter by whether the internet can reach the workload
    #[arg(long, value_name = "EXPOSURE", value_parser = choice::<Exposure>(EXPOSURES))]
    exposure: Option<Exposure>,
    /// Filter by the team of an image; none selects images without a team
    #[arg(long, value_name = "TEAM,…", value_delimiter = ',', value_parser = not_blank)]
    team: Vec<String>,
    /// Select only workloads that run this image, given as a tag or digest
    #[arg(long, value_name = "IMAGE", value_parser = not_blank)]
    asset: Option<String>,
    /// Sort the rows of each cluster (default: verdict)
    #[arg(long, value_name = "ORDER", value_parser = choice::<WorkloadOrder>(&["verdict", "findings", "exploited", "overdue", "pods", "team", "namespace", "name"]))]
    sort: Option<WorkloadOrder>,
    /// Maximum number of rows
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(session: &Session, command: WorkloadCommand) -> Result<Exit, Failure> {
    let WorkloadCommand::List(args) = command;
    let ListArgs {
        text,
        cluster,
        namespace,
        verdict,
        exploited,
        exposure,
        team,
        asset,
        sort,
        limit,
        output,
    } = *args;
    let client = session.client()?;
    let asset = match asset {
        Some(name) => Some(image::digest(session, &client, &name).await?),
        None => None,
    };
    let query = ListWorkloadsQuery {
        text,
        cluster,
        namespace,
        verdict,
        exploited,
        exposure,
        team,
        asset,
        sort,
        ..ListWorkloadsQuery::default()
    };
    let request = |offset, row_count: usize| {
        let limit = Some(row_count.min(FINDING_PAGE_MAX));
        client.call(ListWorkloads { query: ListWorkloadsQuery { offset, limit, ..query.clone() } })
    };
    let limit = limit as usize;
    let mut all = request(None, limit).await?;
    while all.next_offset.is_some() && all.rows.len() < limit {
        let page = request(all.next_offset, limit - all.rows.len()).await?;
        asset::note_change(&mut all.warnings, page.row_count != all.row_count);
        all.next_offset = page.next_offset.filter(|_| !page.rows.is_empty());
        all.rows.extend(page.rows);
    }
    output.list_in(session.out, "WorkloadList", &all, &all.rows, &columns())?;
    asset::note_outdated(&mut all.warnings, all.verdicts_outdated);
    asset::report(session.ui, all.rows.len(), all.row_count, &all.warnings);
    Ok(Exit::Ok)
}

fn columns() -> Vec<Column<WorkloadRow>> {
    vec![
        whole("WORKLOAD", |row: &WorkloadRow| row.name.as_str().into()),
        spare("KIND", |row| row.kind.as_str().into()),
        column("CLUSTER", |row| row.cluster.as_str().into()),
        column("NAMESPACE", |row| row.namespace.as_str().into()),
        whole("VERDICT", |row: &WorkloadRow| asset::verdict(row.verdict)).for_people(|row| {
            let is_outdated = row.images.iter().any(|image| image.verdict_outdated);
            asset::described_verdict(row.verdict, None, is_outdated)
        }),
        whole("FINDINGS", |row| asset::total(row.finding_count)),
        extra("CRITICAL", |row| count(row.findings.map(|it| it.critical), Tone::Bad)),
        whole("EXPLOITED", |row| asset::exploited(row.findings)),
        extra("OVERDUE", |row| count(row.overdue_count, Tone::Bad)),
        spare("PODS", |row| row.pod_count.to_string().into()),
        spare("TEAM", |row| row.teams.join(" ").into()),
        wide("TOP FINDING", |row| {
            row.top_finding.as_ref().map_or("", |it| it.vulnerability.as_str()).into()
        }),
        wide("IMAGES", |row| {
            row.images.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(" ").into()
        }),
        wide("GAPS", |row| {
            let gaps = row.images.iter().flat_map(|it| &it.gaps);
            gaps.map(String::as_str).collect::<Vec<_>>().join("; ").into()
        }),
        wide("EXPOSURE", |row| row.exposure.map_or("", |it| it.as_str()).into()),
        wide("EXPOSURE REASON", |row| row.exposure_reason.as_str().into()),
    ]
}
