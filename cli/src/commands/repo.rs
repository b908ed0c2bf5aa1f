//! `kedgectl repo`: repositories that the node watches.

use crate::Session;
use crate::anchorectl;
use crate::commands::subscription::{self, SubscriptionSelector};
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::repositories::{
    CatalogEntry, CatalogQuery, CreateRegistryHook, DeleteRegistryHook, ListCatalog,
    ListRepositories, Repository, TagSelection, WatchAnswer, WatchPreview, WatchRepository,
    WatchRequest,
};

/// Watch repositories and analyze new tags automatically
#[derive(Debug, Subcommand)]
pub(crate) enum RepoCommand {
    /// Watch a repository or all that match a pattern, or change a repository's watch settings
    Add(Box<AddArgs>),
    /// List the repositories in a registry
    Catalog(CatalogArgs),
    /// List watched repositories
    List {
        /// Filter by repository, including the registry
        #[arg(long, value_name = "REPOSITORY")]
        repository: Option<String>,
        #[command(flatten)]
        output: ListOutput,
    },
    /// Show a repository's subscription
    Get(ShowArgs),
    /// Resume watching a repository
    Watch(ShowArgs),
    /// Pause watching a repository; its images are kept
    Unwatch(ShowArgs),
    /// Delete a watch and its history; its images are kept
    Delete(NameArgs),
    /// Create the webhook URL for registry push notifications
    Webhook(WebhookArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CatalogArgs {
    /// Registry, optionally with a repository pattern; * is a wildcard
    pattern: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Repository, including the registry; with *, all matching repositories that have no watch yet
    repository: String,
    /// Analyze tags again when they move to a new image (default for a new watch: true)
    #[arg(long, alias = "auto-subscribe", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    watch: Option<bool>,
    /// Skip the tags that already exist
    #[arg(long)]
    exclude_existing_tags: bool,
    /// Include only matching tags; * is a wildcard (repeatable)
    #[arg(long, value_name = "PATTERN")]
    include: Vec<String>,
    /// Exclude matching tags (repeatable)
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Include only tags that are versions in this range, such as '>=1.2, <2'
    #[arg(long, value_name = "RANGE")]
    versions: Option<String>,
    /// Include only this many of the highest versions
    #[arg(long, value_name = "COUNT")]
    newest: Option<u32>,
    /// Platform to analyze, such as linux/arm64 (repeatable)
    #[arg(long, value_name = "PLATFORM")]
    platform: Vec<String>,
    /// Show the matching tags and estimated cost without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// Repository, including the registry
    repository: String,
}

#[derive(Debug, Args)]
pub(crate) struct WebhookArgs {
    /// Delete the webhook and reject further push notifications
    #[arg(long)]
    delete: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    /// Repository, including the registry
    repository: String,
    #[command(flatten)]
    output: ListOutput,
}

impl AddArgs {
    fn request(&self, repository: String) -> WatchRepository {
        let body = WatchRequest {
            repository,
            follow_tags: self.watch,
            exclude_existing_tags: self.exclude_existing_tags.then_some(true),
            tags: self.selection(),
            platforms: (!self.platform.is_empty()).then(|| self.platform.clone()),
            dry_run: self.dry_run,
        };
        WatchRepository { body }
    }

    /// Returns the tag selection, or `None` to keep the existing one if no selection flag is set.
    fn selection(&self) -> Option<TagSelection> {
        let selection = TagSelection {
            include: self.include.clone(),
            exclude: self.exclude.clone(),
            versions: self.versions.clone().unwrap_or_default(),
            newest: self.newest.unwrap_or_default(),
        };
        let is_set = self.versions.is_some() || self.newest.is_some();
        (is_set || selection != TagSelection::default()).then_some(selection)
    }
}

pub(crate) async fn run(session: &Session, command: RepoCommand) -> Result<Exit, Failure> {
    match command {
        RepoCommand::Add(args) if args.repository.contains('*') => add_many(session, &args).await?,
        RepoCommand::Add(args) => add(session, &args).await?,
        RepoCommand::Catalog(args) => {
            let columns: [Column<CatalogEntry>; 2] = [
                column("REPOSITORY", |row| row.repository.as_str().into()),
                column("HAS WATCH", |row| if row.has_watch { "yes".into() } else { "no".into() }),
            ];
            let entries = catalog(session, &args.pattern).await?;
            args.output.list(session.out, "CatalogEntryList", &entries, &columns)?;
        }
        RepoCommand::Get(args) => {
            let wanted = SubscriptionSelector::repository(&args.repository);
            subscription::show(session, &wanted, &args.output).await.map_err(unwatched)?;
        }
        RepoCommand::List { repository, output } if anchorectl::is_invoked() => {
            subscription::list(session, repository.as_deref(), Some("repo_update"), &output)
                .await?;
        }
        RepoCommand::List { repository, output } => {
            let mut list = session.client()?.call(ListRepositories {}).await?;
            list.repositories
                .retain(|row| repository.as_ref().is_none_or(|it| *it == row.repository));
            output.list(session.out, "RepositoryList", &list.repositories, &columns())?;
        }
        RepoCommand::Watch(args) => {
            switch(session, &args, true).await?;
            session.ui.note(&format!("watching {}", args.repository));
        }
        RepoCommand::Unwatch(args) => {
            switch(session, &args, false).await?;
            session.ui.note(&format!("stopped watching {}", args.repository));
        }
        RepoCommand::Delete(args) => {
            session.confirm(&format!("delete the watch of {}?", args.repository))?;
            let wanted = SubscriptionSelector::repository(&args.repository);
            subscription::delete(session, &wanted).await.map_err(unwatched)?;
            session.ui.note(&format!("deleted the watch of {}", args.repository));
        }
        RepoCommand::Webhook(args) => webhook(session, &args).await?,
    }
    Ok(Exit::Ok)
}

fn unwatched(failure: Failure) -> Failure {
    failure.hint("list watches with 'kedgectl repo list', or add one with 'kedgectl repo add'")
}

async fn switch(session: &Session, args: &ShowArgs, active: bool) -> Result<(), Failure> {
    let wanted = SubscriptionSelector::repository(&args.repository);
    subscription::switch(session, &wanted, active).await.map_err(unwatched)?;
    if args.output.is_plain() {
        Ok(())
    } else {
        subscription::show(session, &wanted, &args.output).await
    }
}

async fn catalog(session: &Session, pattern: &str) -> Result<Vec<CatalogEntry>, Failure> {
    let query = CatalogQuery { pattern: pattern.to_owned() };
    Ok(session.client()?.call(ListCatalog { query }).await?.repositories)
}

/// Watches the repositories that match a pattern. A failure does not skip the other repositories.
async fn add_many(session: &Session, args: &AddArgs) -> Result<(), Failure> {
    let entries = catalog(session, &args.repository).await?;
    if entries.is_empty() {
        let text = format!("no repository matches {}", args.repository);
        return Err(Failure::usage(text).hint("list repositories with 'kedgectl repo catalog'"));
    }
    let (watched, new): (Vec<_>, Vec<_>) = entries.into_iter().partition(|entry| entry.has_watch);
    if !watched.is_empty() {
        session.ui.note(&format!("existing watches, which are unchanged: {}", watched.len()));
    }
    let (client, mut answers, mut failure) = (session.client()?, Vec::new(), None);
    for CatalogEntry { repository, .. } in new {
        match client.call(args.request(repository.clone())).await {
            Ok(answer) => answers.push(answer),
            Err(error) => {
                session.ui.warn(&format!("skipped {repository}: {error}"));
                failure = Some(Failure::from(error));
            }
        }
    }
    let columns: [Column<WatchAnswer>; 4] = [
        column("REPOSITORY", |row| row.repository.as_str().into()),
        column("WATCHED", |row| if row.active { "yes".into() } else { "no".into() }),
        column("TO ANALYZE", |row| {
            row.preview.as_ref().map(|it| it.new_count.to_string()).unwrap_or_default().into()
        }),
        column("DOWNLOAD", |row| {
            row.preview.as_ref().map(|it| text::bytes(it.download_bytes)).unwrap_or_default().into()
        }),
    ];
    let shown = if args.dry_run { &columns[..] } else { &columns[..2] };
    args.output.list(session.out, "WatchList", &answers, shown)?;
    failure.map_or(Ok(()), Err)
}

async fn add(session: &Session, args: &AddArgs) -> Result<(), Failure> {
    let stage = session.ui.stage("Reading the tags");
    let answer = session.client()?.call(args.request(args.repository.clone())).await?;
    drop(stage);
    if anchorectl::is_invoked() && !args.dry_run {
        let wanted = SubscriptionSelector::repository(&answer.repository);
        return subscription::show(session, &wanted, &args.output).await;
    }
    let mut facts = vec![
        ("repository", answer.repository.as_str().into()),
        ("watched", if answer.active { "yes".into() } else { "no".into() }),
    ];
    if let Some(preview) = &answer.preview {
        facts.extend(of_preview(preview));
    }
    args.output.object(session.out, "Repository", &answer, facts)
}

fn of_preview(preview: &WatchPreview) -> Vec<(&'static str, Cell)> {
    let shown = preview.new_tags.iter().take(TAGS_SHOWN).map(String::as_str);
    let mut new_tags = shown.collect::<Vec<_>>().join(", ");
    if preview.new_count > TAGS_SHOWN as u64 {
        new_tags.push_str(", …");
    }
    vec![
        ("tags", preview.tag_count.to_string().into()),
        ("selected", preview.selected_count.to_string().into()),
        ("to analyze", preview.new_count.to_string().into()),
        ("first of them", new_tags.into()),
        ("download", format!("up to about {}", text::bytes(preview.download_bytes)).into()),
        ("requests", format!("{} per hour", preview.requests_per_hour).into()),
    ]
}

/// Maximum number of tags that a preview prints.
const TAGS_SHOWN: usize = 10;

async fn webhook(session: &Session, args: &WebhookArgs) -> Result<(), Failure> {
    let client = session.client()?;
    if args.delete {
        session.confirm("delete the registry webhook?")?;
        client.send(DeleteRegistryHook {}).await?;
        session.ui.note("deleted the registry webhook");
        return Ok(());
    }
    let hook = client.call(CreateRegistryHook {}).await?;
    let facts = vec![("url", hook.url.expose().into()), ("secret", hook.secret.expose().into())];
    args.output.object(session.out, "RegistryHook", &hook, facts)?;
    session.ui.note(
        "save the secret now: it cannot be shown again, and any previous one no longer works",
    );
    Ok(())
}

fn state(row: &Repository) -> Cell {
    match (&row.failure_code, row.active) {
        (_, false) => Cell::toned("off", Tone::Dim),
        (Some(code), true) => Cell::toned(code.as_str(), Tone::Bad),
        (None, true) if row.checked_at.is_none() => Cell::toned("waiting", Tone::Warn),
        (None, true) => Cell::toned("watched", Tone::Good),
    }
}

fn checked(row: &Repository) -> Cell {
    row.checked_at.map(text::age).unwrap_or_default().into()
}

fn selection(row: &Repository) -> String {
    let TagSelection { include, exclude, versions, newest } = &row.tags;
    let mut parts = include.clone();
    parts.extend(exclude.iter().map(|pattern| format!("not {pattern}")));
    parts.extend((!versions.is_empty()).then(|| versions.clone()));
    parts.extend((*newest > 0).then(|| format!("newest {newest}")));
    parts.extend(row.excludes_existing_tags.then(|| "new tags only".to_owned()));
    if parts.is_empty() { "all".to_owned() } else { parts.join("; ") }
}

fn columns() -> [Column<Repository>; 9] {
    [
        column("REPOSITORY", |row| row.repository.as_str().into()),
        column("STATE", state),
        column("TAGS", |row| format!("{}/{}", row.selected_count, row.tag_count).into()),
        column("SELECTION", |row| selection(row).into()),
        column("FOLLOWS TAGS", |row| if row.follow_tags { "yes".into() } else { "no".into() }),
        column("CHECKED", checked),
        column("LOGIN", |row| row.login.as_deref().unwrap_or("none").into()),
        wide("PLATFORMS", |row| row.platforms.join(", ").into()),
        wide("FAILURE", |row| row.failure.as_deref().unwrap_or_default().into()),
    ]
}
