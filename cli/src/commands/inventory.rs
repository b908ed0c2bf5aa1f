//! `kedgectl inventory`: running images and the agents that report them.

pub(crate) mod watch;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::integrations::{Integration, ListIntegrations};
use kedge_api::anchore::inventory::{
    DeleteInventory, DeleteInventoryQuery, DeleteKubernetesNamespaces, DeleteNamespacesQuery,
    GetImageInventory, InventoriesQuery, InventoryItem,
};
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
    /// Delete the inventory of a Kubernetes cluster, or of one context
    Delete(DeleteArgs),
    #[command(subcommand)]
    Watch(watch::WatchCommand),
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
    #[arg(long, alias = "image-digest", value_name = "DIGEST")]
    image: Option<String>,
    /// Include images that are no longer reported
    #[arg(long)]
    history: bool,
    /// List the images of this context, such as CLUSTER/NAMESPACE
    #[arg(long, value_name = "CONTEXT", conflicts_with_all = ["cluster", "namespace", "team", "history"])]
    inventory_context: Option<String>,
    /// List the images of each context of this type: kubernetes or ecs
    #[arg(long = "type", value_name = "TYPE", conflicts_with_all = ["cluster", "namespace", "team", "history"])]
    kind: Option<String>,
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
    #[arg(conflicts_with_all = ["inventory_context", "image_digest", "kind"])]
    cluster: Option<String>,
    /// Delete only this context, such as CLUSTER/NAMESPACE
    #[arg(long, value_name = "CONTEXT")]
    inventory_context: Option<String>,
    /// Delete only this image from the context
    #[arg(long, value_name = "DIGEST")]
    image_digest: Option<String>,
    /// Type of the context: kubernetes or ecs
    #[arg(long = "type", value_name = "TYPE", default_value = "kubernetes")]
    kind: String,
}

impl ListArgs {
    /// Returns true if each context of an image gets its own row, as in AnchoreCTL.
    fn is_by_context(&self) -> bool {
        let has_own_filter = self.cluster.is_some()
            || self.namespace.is_some()
            || !self.team.is_empty()
            || self.history;
        !has_own_filter
            && (crate::anchorectl::is_invoked()
                || self.inventory_context.is_some()
                || self.kind.is_some())
    }
}

pub(crate) async fn run(session: &Session, command: InventoryCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        InventoryCommand::List(args) if args.is_by_context() => {
            list_by_context(session, &client, args).await?
        }
        InventoryCommand::List(args) => {
            let query = RunningQuery {
                cluster: args.cluster,
                namespace: args.namespace,
                team: args.team,
                image_digest: args.image,
                history: args.history.then_some(true),
            };
            let list = client.call(ListRunningImages { query }).await?;
            list.warnings.iter().for_each(|warning| session.ui.warn(warning));
            args.output.list(session.out, "RunningImageList", &list.images, &images())?;
        }
        InventoryCommand::Agents(output) => list_agents(session, &output).await?,
        InventoryCommand::Analysis(args) => analysis(session, &client, args).await?,
        InventoryCommand::Delete(args) => delete(session, &client, args).await?,
        InventoryCommand::Watch(command) => watch::run(session, &client, command).await?,
    }
    Ok(Exit::Ok)
}

pub(crate) async fn list_agents(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let list = session.client()?.call(ListIntegrations { query: Default::default() }).await?;
    output.with_response(&list)?.list(session.out, "IntegrationList", &list.items, &agents())
}

async fn list_by_context(
    session: &Session,
    client: &Client,
    args: ListArgs,
) -> Result<(), Failure> {
    let query = InventoriesQuery {
        inventory_type: args.kind,
        image_digest: args.image,
        context: args.inventory_context,
    };
    let list = client.call(GetImageInventory { query }).await?;
    let columns: [Column<InventoryItem>; 5] = [
        column("IMAGE", |row| row.image_tag.as_str().into()),
        column("CONTEXT", |row| row.context.as_str().into()),
        column("TYPE", |row| row.inventory_type.as_str().into()),
        column("SEEN", |row| text::age(row.last_seen).into()),
        wide("DIGEST", |row| row.image_digest.as_str().into()),
    ];
    args.output.with_response(&list)?.list(session.out, "InventoryList", &list.items, &columns)
}

async fn delete(session: &Session, client: &Client, args: DeleteArgs) -> Result<(), Failure> {
    if let Some(cluster) = args.cluster {
        session.confirm(&format!("delete the inventory of cluster {cluster}?"))?;
        let query = DeleteNamespacesQuery { cluster_name: Some(cluster.clone()) };
        client.send(DeleteKubernetesNamespaces { query }).await?;
        session.ui.note(&format!("deleted the inventory of {cluster}"));
        return Ok(());
    }
    let context = args
        .inventory_context
        .ok_or_else(|| Failure::usage("pass a cluster name or --inventory-context"))?;
    let what = format!("{} of {context}", args.image_digest.as_deref().unwrap_or("the inventory"));
    session.confirm(&format!("delete {what}?"))?;
    let query = DeleteInventoryQuery {
        inventory_type: args.kind,
        context,
        image_digest: args.image_digest,
    };
    client.send(DeleteInventory { query }).await?;
    session.ui.note(&format!("deleted {what}"));
    Ok(())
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

pub(crate) fn agents() -> [Column<Integration>; 6] {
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
