//! `kedgectl inventory`: running images and the agents that report them.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::integrations::{Integration, ListIntegrations};
use kedge_api::anchore::inventory::{DeleteKubernetesNamespaces, DeleteNamespacesQuery};
use kedge_api::kedge::running::{
    GetRunningAnalysis, ListRunningImages, RunningAnalysis, RunningImage, RunningQuery,
    SetRunningAnalysis,
};
use kedge_client::Client;

const NOTES: &str = "\
Anchore's agents work unmodified. To print their settings, run
'kedgectl integration add kubernetes' or 'kedgectl integration add ecs'.";

/// View the running images that agents report
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum InventoryCommand {
    /// List running images
    #[command(after_help = NOTES)]
    List(ListArgs),
    /// List agents and their status
    Agents(ListOutput),
    /// Show or configure automatic analysis of running images
    Analysis(AnalysisArgs),
    /// Delete the inventory of a Kubernetes cluster
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Filter by cluster
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Filter by namespace
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Filter by team; none selects assets without a team
    #[arg(long, value_name = "TEAM,…", value_delimiter = ',', value_parser = clap::builder::NonEmptyStringValueParser::new())]
    team: Vec<String>,
    /// Filter by image digest
    #[arg(long, value_name = "DIGEST")]
    image: Option<String>,
    /// Include images that are no longer reported
    #[arg(long)]
    history: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct AnalysisArgs {
    /// Enable or disable automatic analysis
    #[arg(value_name = "on|off", value_parser = ["on", "off"])]
    switch: Option<String>,
    /// Maximum number of images to add automatically per hour
    #[arg(long, value_name = "COUNT")]
    limit: Option<u32>,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Cluster name
    cluster: String,
}

pub(crate) async fn run(session: &Session, command: InventoryCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        InventoryCommand::List(args) => {
            let query = RunningQuery {
                cluster: args.cluster,
                namespace: args.namespace,
                team: args.team,
                image_digest: args.image,
                history: args.history.then_some(true),
            };
            let list = client.call(ListRunningImages { query }).await?;
            args.output.list(session.out, "RunningImageList", &list.images, &images())?;
        }
        InventoryCommand::Agents(output) => {
            let list = client.call(ListIntegrations { query: Default::default() }).await?;
            output.list(session.out, "IntegrationList", &list.items, &agents())?;
        }
        InventoryCommand::Analysis(args) => analysis(session, &client, args).await?,
        InventoryCommand::Delete(args) => {
            session.confirm(&format!("delete the inventory of cluster {}?", args.cluster))?;
            let query = DeleteNamespacesQuery { cluster_name: Some(args.cluster.clone()) };
            client.send(DeleteKubernetesNamespaces { query }).await?;
            session.ui.note(&format!("deleted the inventory of {}", args.cluster));
        }
    }
    Ok(Exit::Ok)
}

async fn analysis(session: &Session, client: &Client, args: AnalysisArgs) -> Result<(), Failure> {
    let mut now = client.call(GetRunningAnalysis {}).await?;
    if args.switch.is_some() || args.limit.is_some() {
        let wanted = RunningAnalysis {
            enabled: args.switch.map_or(now.enabled, |switch| switch == "on"),
            images_an_hour: args.limit.unwrap_or(now.images_an_hour),
        };
        now = client.call(SetRunningAnalysis { body: wanted }).await?;
    }
    let text = match now.enabled {
        true => format!(
            "running images are analyzed automatically, up to {} per hour\n",
            now.images_an_hour
        ),
        false => "running images are not analyzed automatically\n".to_owned(),
    };
    session.out.print(text.as_bytes())
}

/// Formats the clusters and namespaces in which an image runs.
pub(crate) fn places(image: &RunningImage) -> String {
    let names = image.places.iter().map(|place| match place.namespace.as_str() {
        "" => place.cluster.clone(),
        namespace => format!("{}/{namespace}", place.cluster),
    });
    names.collect::<Vec<_>>().join(", ")
}

fn images() -> [Column<RunningImage>; 6] {
    [
        column("IMAGE", |row| row.image_tag.as_str().into()),
        column("CONTAINERS", |row| row.container_count.to_string().into()),
        column("WHERE", |row| places(row).into()),
        column("ANALYSIS", |row| row.analysis_status.as_deref().unwrap_or("not added").into()),
        column("SEEN", |row| text::age(row.last_seen).into()),
        wide("DIGEST", |row| {
            let digest = row.image_digest.map(|digest| digest.to_string());
            digest.or_else(|| row.reported_digest.clone()).unwrap_or_default().into()
        }),
    ]
}

fn agents() -> [Column<Integration>; 6] {
    [
        column("AGENT", |row| {
            if row.name.is_empty() { row.kind.as_str().into() } else { row.name.as_str().into() }
        }),
        column("CLUSTER", |row| row.cluster_name.as_str().into()),
        column("STATE", |row| row.integration_status.state.as_str().into()),
        column("HEALTH", |row| {
            row.reported_status.as_ref().map_or("", |own| own.state.as_str()).into()
        }),
        column("SEEN", |row| text::age(row.last_seen).into()),
        wide("ID", |row| row.uuid.as_str().into()),
    ]
}
