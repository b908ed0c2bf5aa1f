//! `kedgectl image`: adds images to a node and queries the results.
//!
//! Each subcommand has its own module. This module resolves an `IMAGE` argument (a tag, a digest or
//! a digest prefix) to an image, and holds the shared table columns.

mod add;
mod ancestors;
mod baseline;
mod changes;
mod content;
pub(super) mod explain;
mod first_sync;
mod get;
mod ignored;
pub(super) mod import;
mod list;
pub(crate) mod names;
mod one_time_scan;
pub(super) mod pin;
mod report;
mod short_name;
mod signatures;
mod stig;
mod summary;
pub(crate) mod tag;
pub(super) mod verdict;
pub(super) mod vulnerabilities;

use crate::Session;
use crate::anchorectl;
use crate::commands::inventory::places;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, spare, whole, wide};
use crate::output::table::{Cell, Tone, plain};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::anchore::images::{
    AnalysisCompleteness, AnalysisStatus, AnchoreImage, DeleteImage, DeleteImageQuery,
    DeleteImageResponse, DeleteStatus, GetImage, ListImages, ListImagesQuery,
};
use kedge_api::kedge::running::{ListRunningImages, RunningImageList, RunningQuery};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_client::Client;

const NOTES: &str = "\
IMAGE is a reference (registry/repository:tag), or the digest (sha256:…) of an image, its config
or its index. You can omit the registry if repository:tag is unique, except in 'add' and 'delete'.";

/// Add images to a node and inspect the results
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum ImageCommand {
    /// Submit an image for analysis
    #[command(after_help = NOTES)]
    Add(add::AddArgs),
    /// Wait for an image's analysis to finish
    Wait(add::WaitArgs),
    /// List images
    List(Box<list::ListArgs>),
    /// Summarize images by status and verdict, and findings by severity
    Summary(ListOutput),
    /// Show an image
    Get(get::GetArgs),
    /// List an image's vulnerabilities
    #[command(alias = "vulnerabilities", after_help = NOTES)]
    Vuln(vulnerabilities::VulnArgs),
    /// Explain why a vulnerability is or is not reported for an image
    Explain(explain::ExplainArgs),
    /// List an image's packages, files or other content
    Content(content::ContentArgs),
    /// Evaluate an image against a policy
    #[command(after_help = NOTES)]
    Check(verdict::CheckArgs),
    /// Show the changes that remove an image's findings, and the verdict after them
    #[command(after_help = NOTES)]
    Fix(verdict::FixArgs),
    /// Export an image's SBOM
    Sbom(content::SbomArgs),
    /// Show an image's manifest, history or Dockerfile
    Metadata(content::MetadataArgs),
    /// List an image's base images
    Ancestors(ancestors::AncestorsArgs),
    /// Compare an image's packages and findings with another image
    Changes(changes::ChangesArgs),
    /// List an image's signatures and attestations
    Signatures(signatures::SignaturesArgs),
    /// Manage an image's STIG results
    #[command(subcommand)]
    Stig(stig::StigCommand),
    /// Keep an image current when newer builds arrive
    Pin(pin::PinArgs),
    /// Let newer builds supersede an image again
    Unpin(pin::UnpinArgs),
    /// Delete images and their analysis results
    Delete(DeleteArgs),
    /// Analyze an image locally and evaluate it on the node, without adding it
    OneTimeScan(one_time_scan::OneTimeScanArgs),
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Image tags or digests
    #[arg(required_unless_present = "all", value_name = "IMAGE")]
    images: Vec<String>,
    /// Delete images even if tags or subscriptions still refer to them
    #[arg(short = 'f', long)]
    force: bool,
    /// Delete all images of the account
    #[arg(short = 'a', long, conflicts_with = "images")]
    all: bool,
}

pub(crate) async fn run(session: &Session, command: ImageCommand) -> Result<Exit, Failure> {
    match command {
        ImageCommand::Add(args) => add::add(session, args).await,
        ImageCommand::Wait(args) => add::wait(session, args).await,
        ImageCommand::List(args) => list::run(session, *args).await,
        ImageCommand::Summary(output) => summary::run(session, &output).await,
        ImageCommand::Get(args) => get::run(session, args).await.map(|()| Exit::Ok),
        ImageCommand::OneTimeScan(args) => one_time_scan::run(session, args).await,
        ImageCommand::Vuln(args) => vulnerabilities::run(session, args).await,
        ImageCommand::Explain(args) => explain::run(session, args).await,
        ImageCommand::Content(args) => content::content(session, args).await,
        ImageCommand::Check(args) => verdict::run(session, args).await,
        ImageCommand::Fix(args) => verdict::fix(session, args).await,
        ImageCommand::Sbom(args) => content::sbom(session, args).await,
        ImageCommand::Metadata(args) => content::metadata(session, args).await,
        ImageCommand::Ancestors(args) => ancestors::run(session, args).await,
        ImageCommand::Changes(args) => changes::run(session, args).await,
        ImageCommand::Signatures(args) => signatures::run(session, args).await,
        ImageCommand::Stig(command) => stig::run(session, command).await,
        ImageCommand::Pin(args) => pin::pin(session, args).await.map(|()| Exit::Ok),
        ImageCommand::Unpin(args) => pin::unpin(session, args).await.map(|()| Exit::Ok),
        ImageCommand::Delete(args) => delete(session, args).await,
    }
}

/// Number of hex digits in a short digest. Shorter digest prefixes are not accepted.
const SHORT_DIGITS: usize = 12;

/// A parsed `IMAGE` argument.
enum ImageName {
    Digest(String),
    /// A digest prefix, as shown in lists.
    Short(String),
    Tag(String),
}

fn parse(text: &str) -> Result<ImageName, Failure> {
    if let Ok(digest) = text.parse::<Digest>() {
        return Ok(ImageName::Digest(digest.to_string()));
    }
    let hex = text.strip_prefix("sha256:").unwrap_or(text);
    if hex.len() >= SHORT_DIGITS && hex.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')) {
        return Ok(ImageName::Short(format!("sha256:{hex}")));
    }
    let reference: Reference = text.parse().map_err(Failure::usage)?;
    Ok(match (&reference.digest, &reference.tag) {
        (Some(digest), _) => ImageName::Digest(digest.to_string()),
        (None, Some(tag)) => ImageName::Tag(format!("{}:{tag}", reference.name())),
        (None, None) => ImageName::Tag(reference.name()),
    })
}

/// The name of an archived image. It has the usual syntax but is matched on the client.
pub(crate) struct ArchivedName(ImageName);

impl ArchivedName {
    pub(crate) fn read(text: &str) -> Result<Self, Failure> {
        parse(text).map(Self)
    }

    /// Returns true if this name matches the given digest or tag.
    pub(crate) fn is(&self, name: &str) -> bool {
        match &self.0 {
            ImageName::Digest(wanted) | ImageName::Tag(wanted) => name == wanted,
            ImageName::Short(wanted) => name.starts_with(wanted),
        }
    }
}

/// Returns the image that `text` refers to and its full name. If `text` is a short name, reports
/// which image it selected.
async fn find_named(
    session: &Session,
    client: &Client,
    text: &str,
) -> Result<(AnchoreImage, String), Failure> {
    let (image, name) = resolve(client, text).await?;
    if name != text {
        session.ui.note(&format!("using {name}"));
    }
    Ok((image, name))
}

async fn resolve(client: &Client, text: &str) -> Result<(AnchoreImage, String), Failure> {
    match find_exact(client, text).await {
        // In AnchoreCTL, a name without a registry always means Docker Hub.
        Err(failure)
            if failure.exit == Exit::NotFound
                && !anchorectl::is_invoked()
                && matches!(parse(text), Ok(ImageName::Tag(_))) =>
        {
            let name = short_name::resolve(client, text).await?;
            Ok((find_exact(client, &name).await?, name))
        }
        found => Ok((found?, text.to_owned())),
    }
}

/// Looks up an image by reference or digest.
async fn find_exact(client: &Client, text: &str) -> Result<AnchoreImage, Failure> {
    let hint = format!("add it with 'kedgectl image add {text}'");
    let missing = || short_name::not_found(text, &[]);
    match parse(text)? {
        ImageName::Digest(image_digest) => {
            let image = client.call(GetImage { image_digest }).await;
            image.map_err(|error| {
                let failure = Failure::from(error);
                let missing = failure.exit == Exit::NotFound && failure.hint.is_none();
                if missing { failure.hint(hint.clone()) } else { failure }
            })
        }
        ImageName::Short(short) => {
            let query = ListImagesQuery { history: Some(true), ..Default::default() };
            let images = list::visible(client, query).await?;
            let mut found = images.into_iter().filter(|i| {
                i.image_digest.to_string().starts_with(&short)
                    || short.strip_prefix("sha256:") == Some(image_id(i))
            });
            match (found.next(), found.next()) {
                (Some(image), None) => Ok(image),
                (Some(_), Some(_)) => Err(Failure::usage(format!(
                    "the digest prefix {text} matches more than one image"
                ))),
                (None, _) => Err(missing()),
            }
        }
        ImageName::Tag(tag) => {
            let query = ListImagesQuery { full_tag: Some(tag.clone()), ..Default::default() };
            let refusal = match client.call(ListImages { query }).await.map_err(Failure::from) {
                Ok(list) => return list.items.into_iter().next().ok_or_else(missing),
                Err(failure) if failure.exit == Exit::Auth => failure,
                Err(failure) => return Err(failure),
            };
            // A role in a team allows the search, but not the list.
            let digest = short_name::digest_of(client, &tag).await.map_err(|_| refusal)?;
            Ok(client.call(GetImage { image_digest: digest.ok_or_else(missing)? }).await?)
        }
    }
}

/// Resolves a reference to a digest. A full digest is returned without a lookup.
pub(crate) async fn digest(
    session: &Session,
    client: &Client,
    text: &str,
) -> Result<String, Failure> {
    match parse(text)? {
        ImageName::Digest(digest) => Ok(digest),
        ImageName::Short(_) | ImageName::Tag(_) => {
            Ok(find_named(session, client, text).await?.0.image_digest.to_string())
        }
    }
}

/// Returns the digest of the image index that lists this image, or an empty string.
fn index(image: &AnchoreImage) -> String {
    if image.parent_digest == image.image_digest {
        String::new()
    } else {
        image.parent_digest.to_string()
    }
}

fn status_cell(status: AnalysisStatus) -> Cell {
    let tone = match status {
        AnalysisStatus::Analyzed => Tone::Good,
        AnalysisStatus::AnalysisFailed => Tone::Bad,
        AnalysisStatus::Analyzing | AnalysisStatus::NotAnalyzed => Tone::Warn,
    };
    Cell::toned(status.as_str(), tone)
}

fn tag(image: &AnchoreImage) -> String {
    image.name().unwrap_or_default().to_owned()
}

fn image_id(image: &AnchoreImage) -> &str {
    image.image_detail.first().map_or("", |detail| &detail.image_id)
}

fn distro(image: &AnchoreImage) -> String {
    let metadata = image.image_content.as_ref().map(|content| &content.metadata);
    let part = |text: Option<&String>| text.cloned().unwrap_or_default();
    metadata
        .map(|m| format!("{} {}", part(m.distro.as_ref()), part(m.distro_version.as_ref())))
        .unwrap_or_default()
        .trim()
        .to_owned()
}

/// The tag comes first because `-o name` prints the first column, and every command accepts a tag.
fn columns() -> [Column<AnchoreImage>; 11] {
    [
        column("TAG", |image| {
            let tag = tag(image);
            if tag.is_empty() { image.image_digest.to_string().into() } else { tag.into() }
        }),
        whole("DIGEST", |image| image.image_digest.short().into()),
        whole("STATUS", |image| status_cell(image.analysis_status)),
        spare("DISTRO", |image| distro(image).into()),
        spare("ADDED", |image| text::age(image.created_at).into()),
        wide("IMAGE DIGEST", |image| image.image_digest.to_string().into()),
        wide("IMAGE ID", |image| image_id(image).into()),
        wide("ARCHITECTURE", |image| {
            let metadata = image.image_content.as_ref().map(|content| &content.metadata);
            metadata.and_then(|metadata| metadata.arch.clone()).unwrap_or_default().into()
        }),
        wide("INDEX", |image| index(image).into()),
        wide("OTHER TAGS", |image| {
            let tags = image.image_detail.iter().map(|detail| detail.full_tag.as_str());
            let tags: Vec<&str> = tags.filter(|tag| Some(*tag) != image.name()).collect();
            match image.kedge_more_tags {
                Some(count) => format!("{} and {count} more", tags.join(" ")).into(),
                None => tags.join(" ").into(),
            }
        }),
        wide("ANALYZER", analyzer_cell),
    ]
}

fn completeness_cell(image: &AnchoreImage) -> Cell {
    let count = image.kedge_analysis_problem_count.unwrap_or(0) as usize;
    match image.kedge_analysis_completeness {
        None => "".into(),
        Some(AnalysisCompleteness::Complete) => Cell::toned("complete", Tone::Good),
        Some(AnalysisCompleteness::Degraded) => {
            Cell::toned(format!("degraded: {}", text::count(count, "problem")), Tone::Warn)
        }
    }
}

/// The meaning of an outdated analysis, and the fix.
const OUTDATED: &str = "outdated: a newer analyzer may find more packages; to analyze again now, \
                        run 'kedgectl image add --force IMAGE'";

fn analyzer_cell(image: &AnchoreImage) -> Cell {
    let version = image.kedge_analyzer_version.as_deref().unwrap_or_default();
    match image.kedge_analysis_outdated {
        Some(true) => Cell::toned(format!("{version} (outdated)"), Tone::Warn),
        Some(false) | None => version.into(),
    }
}

fn warn_if_outdated(session: &Session, images: &[AnchoreImage]) {
    let count = images.iter().filter(|image| image.kedge_analysis_outdated == Some(true)).count();
    if count > 0 {
        session.ui.warn(&format!("the analysis of {} is {OUTDATED}", text::count(count, "image")));
    }
}

/// Describes where an image runs. Empty if it is not running or the inventory cannot be read.
async fn running(client: &Client, digest: &str) -> String {
    let query = RunningQuery { image_digest: Some(digest.to_owned()), ..Default::default() };
    let list = client.call(ListRunningImages { query }).await;
    let Ok(RunningImageList { images, .. }) = list else { return String::new() };
    let places = images.iter().map(|image| {
        let containers = text::count(image.container_count as usize, "container");
        format!("{containers} in {}", places(image))
    });
    places.collect::<Vec<_>>().join("; ")
}

pub(super) fn show(
    session: &Session,
    output: &ListOutput,
    image: &AnchoreImage,
) -> Result<(), Failure> {
    show_details(session, output, image, String::new(), Vec::new())
}

fn show_details(
    session: &Session,
    output: &ListOutput,
    image: &AnchoreImage,
    running: String,
    details: Vec<(&str, Cell)>,
) -> Result<(), Failure> {
    let tags: Vec<&str> = image.image_detail.iter().map(|d| d.full_tag.as_str()).collect();
    let metadata = image.image_content.as_ref().map(|content| content.metadata.clone());
    let metadata = metadata.unwrap_or_default();
    let annotations: Vec<String> =
        image.annotations.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let id = image_id(image);
    let facts = vec![
        ("digest", image.image_digest.to_string().into()),
        ("index", index(image).into()),
        ("tags", tags.join(", ").into()),
        ("status", status_cell(image.analysis_status)),
        ("analysis", completeness_cell(image)),
        ("analyzer", analyzer_cell(image)),
        ("running", running.into()),
        ("image id", id.into()),
        ("distro", distro(image).into()),
        ("architecture", metadata.arch.unwrap_or_default().into()),
        ("size", metadata.image_size.map(text::bytes).unwrap_or_default().into()),
        ("layers", metadata.layer_count.map(|n| n.to_string()).unwrap_or_default().into()),
        ("annotations", annotations.join(", ").into()),
        ("account", image.account_name.as_str().into()),
        ("added", format!("{} ({})", text::age(image.created_at), image.created_at).into()),
    ];
    if output.is_anchorectl_text() {
        session.out.print(anchorectl_text(image).as_bytes())?;
    } else {
        output.object(session.out, "Image", image, [facts, details].concat())?;
    }
    warn_if_outdated(session, std::slice::from_ref(image));
    Ok(())
}

/// Scripts search these lines.
fn anchorectl_text(image: &AnchoreImage) -> String {
    let state = serde_json::json!(image.image_status);
    let analysis = image.analysis_status.as_str().replace('_', "-");
    let facts = [
        ("status:", format!("{analysis} ({})", state.as_str().unwrap_or_default())),
        ("tag:", tag(image)),
        ("digest:", image.image_digest.to_string()),
        ("id:", image_id(image).to_owned()),
    ];
    format!(
        "Image:\n{}",
        facts.map(|(name, text)| format!("  {name:<18}{}\n", plain(&text))).concat()
    )
}

async fn delete(session: &Session, mut args: DeleteArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    if args.all {
        let query = ListImagesQuery { history: Some(true), ..Default::default() };
        let images = list::visible(&client, query).await?;
        args.images = images.iter().map(|image| image.image_digest.to_string()).collect();
    }
    let mut digests = Vec::new();
    for image in &args.images {
        // Do not resolve short names here: a short name could select an image in a registry that
        // the user did not mean.
        let digest = match parse(image)? {
            ImageName::Digest(digest) => digest,
            ImageName::Short(_) | ImageName::Tag(_) => {
                find_exact(&client, image).await?.image_digest.to_string()
            }
        };
        digests.push((image, digest));
    }

    // A lookup for each image of a large account would take minutes.
    if args.all {
        session.ui.warn("--all includes images that are pinned, released or otherwise in use");
    } else {
        for (image, digest) in &digests {
            pin::warn_if_in_use(session, &client, image, digest).await;
        }
    }
    session.confirm(&format!("delete {}?", text::count(digests.len(), "image")))?;

    let mut refused = Vec::new();
    for (image, image_digest) in digests {
        let query = DeleteImageQuery { force: args.force.then_some(true) };
        let answer = client.bytes(DeleteImage { image_digest, query }).await?;
        let answer: DeleteImageResponse =
            serde_json::from_slice(&answer).map_err(Failure::error)?;
        match answer.status {
            DeleteStatus::Deleting => session.ui.note(&format!("deleted {image}")),
            DeleteStatus::NotFound => {
                return Err(Failure::not_found(format!("image {image} not found")));
            }
            DeleteStatus::DeleteFailed => {
                refused.push(format!("{image}: {}", answer.detail.unwrap_or_default()));
            }
        }
    }
    if refused.is_empty() {
        return Ok(Exit::Ok);
    }
    Err(Failure::error(format!("failed to delete {}", refused.join("; ")))
        .hint("pass --force to delete images that are still in use"))
}
