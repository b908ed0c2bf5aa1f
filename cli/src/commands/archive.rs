//! `kedgectl archive`: manages archived images and the rules that archive them.

use crate::Session;
use crate::commands::image;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide};
use crate::text;
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::anchore::archives::{
    AnalysisArchiveAddResult, AnalysisArchiveTransitionRule, AnalysisArchiveTransitionRuleExclude,
    ArchiveAddStatus, ArchiveImageAnalysis, ArchiveTransition, ArchivedAnalysis,
    CreateAnalysisArchiveRule, DeleteAnalysisArchiveRule, DeleteArchivedAnalysis,
    DeleteArchivedQuery, GetAnalysisArchiveRule, ImageAnalysisReferences, ImageSelector,
    ListAnalysisArchive, ListAnalysisArchiveRules, ListArchiveRulesQuery, ListArchives,
};
use kedge_api::anchore::images::{
    AddImage, AnalysisArchiveSource, ImageAnalysisRequest, ImageSource,
};
use kedge_api::kedge::archives::{ArchivePreviewRequest, PlannedTransition, PreviewArchive};
use kedge_client::Client;

/// Archive and restore images
#[derive(Debug, Subcommand)]
pub(crate) enum ArchiveCommand {
    /// Show archive statistics
    Summary(ListOutput),
    /// Manage archived images
    #[command(subcommand, alias = "images")]
    Image(ImageCommand),
    /// Manage rules that archive or delete old images
    #[command(subcommand, alias = "rules")]
    Rule(RuleCommand),
}

/// Manage archived images
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Archive images, which excludes them from lists, searches and checks
    Add(ImagesArgs),
    /// List archived images
    List(ListOutput),
    /// Show an archived image
    Get(GetArgs),
    /// Restore archived images without analyzing them again
    Restore {
        #[command(flatten)]
        args: ImagesArgs,
        /// Has no effect, because an image is restored as it was archived
        #[arg(long, hide = true)]
        force: bool,
    },
    /// Permanently delete archived images
    Delete(DeleteArgs),
}

/// Manage rules that archive or delete old images
#[derive(Debug, Subcommand)]
pub(crate) enum RuleCommand {
    /// Add a rule; it takes effect within an hour
    Add(Box<RuleArgs>),
    /// List rules
    List {
        /// Include the rules for all accounts (default: true)
        #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
        global: Option<bool>,
        #[command(flatten)]
        output: ListOutput,
    },
    /// Show a rule
    Get {
        /// Rule ID, as shown by 'archive rule list'
        id: String,
        #[command(flatten)]
        output: ListOutput,
    },
    /// List the images that the rules would archive or delete now
    Preview(ListOutput),
    /// Delete a rule; archived images are kept
    Delete(RuleDeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ImagesArgs {
    /// Image tags or digests
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Image tag or digest
    image: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Image tags or digests
    #[arg(required = true, value_name = "IMAGE")]
    images: Vec<String>,
    /// Delete images even if they are running
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RuleDeleteArgs {
    /// Rule ID, as shown by 'archive rule list'
    id: String,
}

/// Action of a rule
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Transition {
    /// Archive images
    Archive,
    /// Delete archived images
    Delete,
}

#[derive(Debug, Args)]
pub(crate) struct RuleArgs {
    /// Match images that were analyzed more than this many days ago; with --transition delete, the
    /// days count from archiving
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..))]
    analysis_age_days: Option<u32>,
    /// Match images whose tags have at least this many newer images
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    tag_versions_newer: Option<u32>,
    /// Action to take on matching images
    #[arg(long, value_enum, default_value = "archive")]
    transition: Transition,
    /// Match only these registries (* is a wildcard)
    #[arg(long, value_name = "PATTERN")]
    selector_registry: Option<String>,
    /// Match only these repositories
    #[arg(long, value_name = "PATTERN")]
    selector_repository: Option<String>,
    /// Match only these tags
    #[arg(long, value_name = "PATTERN")]
    selector_tag: Option<String>,
    /// Exclude these registries
    #[arg(long, value_name = "PATTERN")]
    exclude_selector_registry: Option<String>,
    /// Exclude these repositories
    #[arg(long, value_name = "PATTERN")]
    exclude_selector_repository: Option<String>,
    /// Exclude these tags
    #[arg(long, value_name = "PATTERN")]
    exclude_selector_tag: Option<String>,
    /// End the exclusion this many days after analysis
    #[arg(long, value_name = "DAYS")]
    exclude_expiration_days: Option<u32>,
    /// Exclude images that ran within this many days
    #[arg(long, value_name = "DAYS")]
    exclude_last_seen_in_days: Option<u32>,
    /// Apply the rule to all accounts (administrators only)
    #[arg(long)]
    system_global: bool,
    /// Limit the number of images per account: match the oldest images above the limit (requires
    /// --system-global)
    #[arg(long, value_name = "COUNT")]
    max_images_per_account: Option<u32>,
    /// List the matching images without adding the rule
    #[arg(long)]
    dry_run: bool,
    /// JSON file with the whole rule instead of these flags, or - for standard input
    #[arg(short = 'i', long, value_name = "FILE", conflicts_with_all = RULE_FLAGS)]
    input: Option<std::path::PathBuf>,
    /// Has no effect, because the node assigns the ID
    #[arg(long, hide = true)]
    rule_id: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

const RULE_FLAGS: [&str; 13] = [
    "analysis_age_days",
    "tag_versions_newer",
    "transition",
    "selector_registry",
    "selector_repository",
    "selector_tag",
    "exclude_selector_registry",
    "exclude_selector_repository",
    "exclude_selector_tag",
    "exclude_expiration_days",
    "exclude_last_seen_in_days",
    "system_global",
    "max_images_per_account",
];

impl RuleArgs {
    fn rule(&self) -> Result<AnalysisArchiveTransitionRule, Failure> {
        Ok(crate::input::optional_json(self.input.as_deref())?
            .unwrap_or_else(|| self.rule_of_flags()))
    }

    fn rule_of_flags(&self) -> AnalysisArchiveTransitionRule {
        let exclude = ImageSelector {
            registry: self.exclude_selector_registry.clone(),
            repository: self.exclude_selector_repository.clone(),
            tag: self.exclude_selector_tag.clone(),
        };
        AnalysisArchiveTransitionRule {
            selector: Some(ImageSelector {
                registry: self.selector_registry.clone(),
                repository: self.selector_repository.clone(),
                tag: self.selector_tag.clone(),
            }),
            rule_id: None,
            tag_versions_newer: self.tag_versions_newer.map(i64::from),
            analysis_age_days: self.analysis_age_days.map(i64::from),
            transition: match self.transition {
                Transition::Archive => ArchiveTransition::Archive,
                Transition::Delete => ArchiveTransition::Delete,
            },
            system_global: Some(self.system_global),
            created_at: None,
            last_updated: None,
            exclude: Some(AnalysisArchiveTransitionRuleExclude {
                selector: Some(exclude),
                expiration_days: self.exclude_expiration_days.map(i64::from),
                last_seen_in_days: self.exclude_last_seen_in_days.map(i64::from),
            }),
            max_images_per_account: self.max_images_per_account.map(i64::from),
        }
    }
}

pub(crate) async fn run(session: &Session, command: ArchiveCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        ArchiveCommand::Summary(output) => {
            let summary = client.call(ListArchives {}).await?;
            let facts = vec![
                ("images", summary.images.total_image_count.to_string().into()),
                ("tags", summary.images.total_tag_count.to_string().into()),
                ("size", text::bytes(summary.images.total_data_bytes).into()),
                ("rules", summary.rules.count.to_string().into()),
            ];
            output.object(session.out, "ArchiveSummary", &summary, facts)?;
        }
        ArchiveCommand::Image(command) => images(session, &client, command).await?,
        ArchiveCommand::Rule(command) => rules(session, &client, command).await?,
    }
    Ok(Exit::Ok)
}

async fn images(session: &Session, client: &Client, command: ImageCommand) -> Result<(), Failure> {
    match command {
        ImageCommand::Add(args) => add(session, client, args).await,
        ImageCommand::List(output) => {
            let rows = client.call(ListAnalysisArchive {}).await?;
            output.list(session.out, "ArchivedImageList", &rows, &image_columns())
        }
        ImageCommand::Get(args) => {
            let row = find(client, &args.image).await?;
            args.output.row(session.out, "ArchivedImageList", &row, &image_columns())
        }
        ImageCommand::Restore { args, force: _ } => {
            for name in &args.images {
                let digest = find(client, name).await?.image_digest.to_string();
                let archive = Some(AnalysisArchiveSource { digest });
                let source = Some(ImageSource { archive, ..ImageSource::default() });
                let body = ImageAnalysisRequest { source, ..ImageAnalysisRequest::default() };
                let restored = client.call(AddImage { query: Default::default(), body }).await?;
                if !args.output.is_plain() {
                    image::show(session, &args.output, &restored)?;
                }
                session.ui.note(&format!("restored {name}"));
            }
            Ok(())
        }
        ImageCommand::Delete(args) => {
            let mut digests = Vec::new();
            for name in &args.images {
                digests.push(find(client, name).await?.image_digest.to_string());
            }
            let count = text::count(digests.len(), "archived image");
            session.confirm(&format!("permanently delete {count}?"))?;
            for (name, image_digest) in args.images.iter().zip(digests) {
                let query = DeleteArchivedQuery { force: args.force.then_some(true) };
                client.send(DeleteArchivedAnalysis { image_digest, query }).await?;
                session.ui.note(&format!("deleted {name}"));
            }
            Ok(())
        }
    }
}

async fn add(session: &Session, client: &Client, args: ImagesArgs) -> Result<(), Failure> {
    let mut digests = Vec::new();
    for name in &args.images {
        let digest = image::digest(session, client, name).await?;
        image::pin::warn_if_in_use(session, client, name, &digest).await;
        digests.push(digest);
    }

    let body = ImageAnalysisReferences(digests);
    let results = client.call(ArchiveImageAnalysis { body }).await?;
    if !args.output.is_plain() {
        let columns: [Column<AnalysisArchiveAddResult>; 2] = [
            column("DIGEST", |row| row.digest.as_str().into()),
            column("DETAIL", |row| row.detail.as_str().into()),
        ];
        args.output.list(session.out, "ArchiveResultList", &results, &columns)?;
    }
    let mut refused = Vec::new();
    for (name, result) in args.images.iter().zip(results) {
        match result.status {
            ArchiveAddStatus::Archived | ArchiveAddStatus::Archiving => {
                session.ui.note(&format!("archived {name}"));
            }
            ArchiveAddStatus::Error => refused.push(format!("{name}: {}", result.detail)),
        }
    }
    if refused.is_empty() {
        return Ok(());
    }
    Err(Failure::error(format!("failed to archive {}", refused.join("; "))))
}

/// Finds an archived image by digest, digest prefix or tag.
async fn find(client: &Client, name: &str) -> Result<ArchivedAnalysis, Failure> {
    let wanted = image::ArchivedName::read(name)?;
    let rows = client.call(ListAnalysisArchive {}).await?;
    let is_it = |row: &ArchivedAnalysis| {
        let mut tags = row.image_detail.iter().map(|detail| detail.pull_string.as_str());
        wanted.is(&row.image_digest.to_string()) || tags.any(|tag| wanted.is(tag))
    };
    let missing = || {
        let hint = "list archived images with 'kedgectl archive image list'";
        Failure::not_found(format!("archived image {name} not found")).hint(hint)
    };
    rows.into_iter().find(is_it).ok_or_else(missing)
}

async fn rules(session: &Session, client: &Client, command: RuleCommand) -> Result<(), Failure> {
    match command {
        RuleCommand::Add(args) if args.dry_run => {
            let body = ArchivePreviewRequest { rule: Some(args.rule()?) };
            preview(session, client, body, &args.output).await
        }
        RuleCommand::Add(args) => {
            let rule = client.call(CreateAnalysisArchiveRule { body: args.rule()? }).await?;
            if args.rule_id.is_some() {
                session.ui.warn("--rule-id is ignored, because the node assigns the ID");
            }
            args.output.row(session.out, "ArchiveRuleList", &rule, &rule_columns())
        }
        RuleCommand::Get { id, output } => {
            let rule = client.call(GetAnalysisArchiveRule { rule_id: id }).await?;
            output.row(session.out, "ArchiveRuleList", &rule, &rule_columns())
        }
        RuleCommand::List { global, output } => {
            let query = ListArchiveRulesQuery { system_global: global };
            let rows = client.call(ListAnalysisArchiveRules { query }).await?;
            output.list(session.out, "ArchiveRuleList", &rows, &rule_columns())
        }
        RuleCommand::Preview(output) => {
            preview(session, client, ArchivePreviewRequest::default(), &output).await
        }
        RuleCommand::Delete(args) => {
            client.send(DeleteAnalysisArchiveRule { rule_id: args.id.clone() }).await?;
            session.ui.note(&format!("deleted archive rule {}", args.id));
            Ok(())
        }
    }
}

async fn preview(
    session: &Session,
    client: &Client,
    body: ArchivePreviewRequest,
    output: &ListOutput,
) -> Result<(), Failure> {
    let found = client.call(PreviewArchive { body }).await?;
    let columns = [
        column("IMAGE", |row: &PlannedTransition| {
            row.tags.first().cloned().unwrap_or_else(|| row.image_digest.to_string()).into()
        }),
        column("DIGEST", |row| row.image_digest.short().into()),
        column("WOULD", |row| transition(row.transition).into()),
        column("SINCE", |row| text::age(row.since).into()),
        wide("RULES", |row| row.rule_ids.join(" ").into()),
    ];
    output.list(session.out, "ArchivePreview", &found.images, &columns)?;
    let (archived, deleted) = (found.archive_count as usize, found.delete_count as usize);
    session.ui.note(&format!(
        "{} would be archived, and {} would be deleted from the archive",
        text::count(archived, "image"),
        text::count(deleted, "image")
    ));
    note_images_in_use(session, found.in_use_count);
    Ok(())
}

pub(super) fn note_images_in_use(session: &Session, count: u64) {
    if count > 0 {
        let images = text::count_u64(count, "matching image");
        session
            .ui
            .note(&format!("{images} would be kept for a workload, a pin or a supported release"));
    }
}

const fn transition(transition: ArchiveTransition) -> &'static str {
    match transition {
        ArchiveTransition::Archive => "archive",
        ArchiveTransition::Delete => "delete",
    }
}

fn image_columns() -> [Column<ArchivedAnalysis>; 6] {
    [
        column("TAG", |row| {
            let tag = row.image_detail.first().map(|tag| tag.pull_string.clone());
            tag.unwrap_or_else(|| row.image_digest.to_string()).into()
        }),
        column("DIGEST", |row| row.image_digest.short().into()),
        column("ANALYZED", |row| text::age(row.analyzed_at).into()),
        column("ARCHIVED", |row| text::age(row.created_at).into()),
        column("SIZE", |row| text::bytes(row.archive_size_bytes).into()),
        wide("IMAGE DIGEST", |row| row.image_digest.to_string().into()),
    ]
}

fn pattern(selector: Option<&ImageSelector>) -> String {
    let Some(ImageSelector { registry, repository, tag }) = selector else {
        return "–".to_owned();
    };
    let part = |text: &Option<String>| text.clone().unwrap_or_else(|| "*".to_owned());
    let parts = [part(registry), part(repository), part(tag)];
    match parts.iter().all(|part| part == "*") {
        true => "all".to_owned(),
        false => format!("{}/{}:{}", parts[0], parts[1], parts[2]),
    }
}

fn number(value: Option<i64>) -> String {
    value.map_or_else(|| "–".to_owned(), |it| it.to_string())
}

fn rule_columns() -> [Column<AnalysisArchiveTransitionRule>; 8] {
    [
        column("ID", |row| row.rule_id.as_deref().unwrap_or_default().into()),
        column("TRANSITION", |row| transition(row.transition).into()),
        column("TAGS", |row| pattern(row.selector.as_ref()).into()),
        column("OLDER THAN DAYS", |row| number(row.analysis_age_days).into()),
        column("NEWER VERSIONS", |row| number(row.tag_versions_newer).into()),
        column("ACCOUNTS", |row| {
            if row.system_global == Some(true) { "all".into() } else { "this".into() }
        }),
        wide("EXCEPT", |row| {
            pattern(row.exclude.as_ref().and_then(|it| it.selector.as_ref())).into()
        }),
        wide("MAX IMAGES", |row| number(row.max_images_per_account).into()),
    ]
}
