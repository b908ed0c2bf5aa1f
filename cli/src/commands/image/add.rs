//! `image add` and `image wait`.

use super::{digest, import, show};
use crate::Session;
use crate::commands::application::{Names, version};
use crate::commands::documents::{self, Artifact, Selection};
use crate::exit::{Exit, Failure};
use crate::input;
use crate::not_checked::from_api;
use crate::output::Spec;
use crate::output::list::ListOutput;
use crate::text;
use base64::Engine;
use clap::Args;
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, AnalysisStatus, AnchoreImage, GetImage, ImageAnalysisRequest,
    ImageSource, RegistryDigestSource, RegistryTagSource,
};
use kedge_api::kedge::jobs::{ListJobs, ListJobsQuery};
use kedge_artifact::reference::Reference;
use kedge_client::Client;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Initial and maximum polling interval. The interval doubles after each poll.
const POLL: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Image reference: registry/repository:tag or registry/repository:tag@sha256:…
    pub(super) image: String,
    /// Analyze the image locally and upload the result; the node does not pull it. TARGET is
    /// docker, podman, an archive, an OCI layout, an SBOM or - (see 'kedgectl help targets')
    #[arg(long, value_name = "TARGET")]
    from: Option<String>,
    /// Select catalogers, as for 'kedgectl scan' (requires --from)
    #[arg(long, value_name = "[+-]NAME,…", allow_hyphen_values = true, requires = "from")]
    pub(super) catalogers: Option<kedge_catalogers::Choice>,
    /// VEX document to upload with the image (requires --from)
    #[arg(long, value_name = "FILE", requires = "from")]
    pub(super) vex: Option<PathBuf>,
    /// Wait for the analysis to finish
    #[arg(short = 'w', long)]
    wait: bool,
    /// Maximum time to wait, such as 90s, 30m or 1h
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = text::duration)]
    timeout: Duration,
    /// Dockerfile that the image was built from
    #[arg(short = 'd', long, value_name = "FILE")]
    pub(super) dockerfile: Option<PathBuf>,
    /// Annotation to set; KEY=null removes it (repeatable)
    #[arg(long = "annotation", value_name = "KEY=VALUE")]
    pub(super) annotations: Vec<String>,
    /// Tag to record for an image that is added by digest
    #[arg(long, value_name = "TAG")]
    pub(super) tag: Option<String>,
    /// Platforms to add from a multi-platform image, as [os/]architecture[/variant] or 'all'
    /// (default: the node's default platform)
    #[arg(short = 'p', long, value_name = "PLATFORM,…", value_delimiter = ',', value_parser = platform)]
    pub(super) platform: Vec<String>,
    /// Analyze the image again even if it was already analyzed
    #[arg(short = 'f', long)]
    pub(super) force: bool,
    /// Add the image to this application version, creating the version if needed
    #[arg(short = 'a', long, value_name = "APPLICATION@VERSION")]
    application: Option<Names>,
    /// Write a result after the analysis: image-metadata, sbom, sbomspdx, sbomcyclonedx, content,
    /// vulnerability, policy-evaluation, or all=DIR (repeatable)
    #[arg(short = 'g', long, value_name = "KEY[=FILE]", value_delimiter = ',')]
    get: Vec<Spec<Selection>>,
    /// Do not watch the tag for new images; only the name anchorectl watches it by default
    #[arg(short = 'n', long)]
    no_auto_subscribe: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Image tag or digest
    image: String,
    /// Maximum time to wait, such as 90s, 30m or 1h
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = text::duration)]
    timeout: Duration,
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn add(session: &Session, args: AddArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let image = match &args.from {
        Some(from) => import::send(session, &client, &args, from).await?,
        None => submit(session, &client, &args).await?,
    };
    let artifact = Artifact::Image(image.image_digest.to_string());
    if let Some(names) = &args.application {
        let member = Artifact::Image(super::names::with_name(&args.image, &image));
        version::associate(session, &client, names, &member).await?;
    }
    // Without an analysis, a pending import has no result until another user acts.
    let is_blocked =
        image.kedge_pending_approval.is_some() && image.analysis_status != AnalysisStatus::Analyzed;
    if is_blocked && (args.wait || !args.get.is_empty()) {
        let digest = &image.image_digest;
        let message =
            format!("{digest} has no result until its SBOM is approved or a node analyzes it");
        return Err(
            Failure::error(message).hint(format!("wait with 'kedgectl image wait {digest}'"))
        );
    }

    let image = if args.wait || !args.get.is_empty() {
        follow(session, &client, &image.image_digest.to_string(), args.timeout).await?
    } else {
        image
    };
    if args.get.iter().all(|spec| spec.file.is_some()) {
        show(session, &args.output, &image)?;
    }
    let tag = super::names::name_to_evaluate(&args.image, &image);
    documents::get(session, &client, &artifact, &tag, &args.get).await?;
    Ok(Exit::Ok)
}

/// Completes a platform that names only the architecture or only the operating system.
pub(super) fn platform(text: &str) -> Result<String, !> {
    let architecture = |name| match name {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    Ok(match text {
        "linux" | "windows" => format!("{text}/{}", architecture(std::env::consts::ARCH)),
        _ if text.is_empty() || text == "all" || text.contains('/') => text.to_owned(),
        _ => format!("linux/{}", architecture(text)),
    })
}

/// Requests that the node pull and analyze an image.
async fn submit(
    session: &Session,
    client: &Client,
    args: &AddArgs,
) -> Result<AnchoreImage, Failure> {
    let body = request(args)?;
    let query = AddImageQuery {
        force: args.force.then_some(true),
        kedge_platforms: args.platform.clone(),
        auto_subscribe: (crate::anchorectl::is_invoked() && !args.no_auto_subscribe)
            .then_some(true),
    };
    let stage = session.ui.stage(&format!("Submitting {}", args.image));
    let image = client.call(AddImage { query, body }).await?;
    stage.done("Submitted", &image.image_digest.to_string());

    for gap in from_api(image.kedge_not_checked.clone().unwrap_or_default()) {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    Ok(image)
}

pub(crate) async fn wait(session: &Session, args: WaitArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let digest = digest(session, &client, &args.image).await?;
    let image = follow(session, &client, &digest, args.timeout).await?;
    show(session, &args.output, &image)?;
    Ok(Exit::Ok)
}

fn request(args: &AddArgs) -> Result<ImageAnalysisRequest, Failure> {
    let reference: Reference = args.image.parse().map_err(Failure::usage)?;
    let dockerfile = args.dockerfile.as_deref().map(input::text).transpose()?;
    let dockerfile =
        dockerfile.map(|bytes| base64::engine::general_purpose::STANDARD.encode(bytes));
    let mut source = ImageSource::default();
    match &reference.digest {
        None => {
            let pull_string = reference.to_string();
            source.tag = Some(RegistryTagSource { pull_string, dockerfile });
        }
        Some(digest) => {
            let tag = args.tag.clone().or_else(|| reference.tag.clone()).ok_or_else(|| {
                Failure::usage("an image that is added by digest also needs a tag")
                    .hint("use repository:tag@sha256:… or pass --tag TAG")
            })?;
            source.digest = Some(RegistryDigestSource {
                pull_string: format!("{}@{digest}", reference.name()),
                tag: if tag.contains('/') { tag } else { format!("{}:{tag}", reference.name()) },
                creation_timestamp_override: None,
                dockerfile,
            });
        }
    }
    let annotations = annotations(&args.annotations)?;
    Ok(ImageAnalysisRequest {
        image_type: Some("docker".to_owned()),
        annotations: (!annotations.is_empty()).then_some(annotations),
        source: Some(source),
    })
}

pub(super) fn annotations(pairs: &[String]) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let mut annotations = BTreeMap::new();
    for pair in pairs {
        let (key, value) = pair
            .split_once('=')
            .filter(|(key, _)| !key.is_empty())
            .ok_or_else(|| Failure::usage(format!("'{pair}' is not KEY=VALUE")))?;
        annotations.insert(key.to_owned(), Some(value.to_owned()).filter(|value| value != "null"));
    }
    Ok(annotations)
}

/// Polls until the analysis finishes or the timeout expires.
pub(super) async fn follow(
    session: &Session,
    client: &Client,
    digest: &str,
    timeout: Duration,
) -> Result<AnchoreImage, Failure> {
    let begun = Instant::now();
    let mut pause = POLL.0;
    let mut last = None;
    let stage = session.ui.stage("Analyzing");
    loop {
        let image = client.call(GetImage { image_digest: digest.to_owned() }).await?;
        let status = image.analysis_status;
        if last.replace(status) != Some(status) {
            stage.detail(status.as_str());
        }
        match status {
            AnalysisStatus::Analyzed => {
                stage.done("Analyzed", digest);
                return Ok(image);
            }
            AnalysisStatus::AnalysisFailed => {
                drop(stage);
                return Err(failure(client, digest).await);
            }
            AnalysisStatus::NotAnalyzed | AnalysisStatus::Analyzing => {}
        }
        let left = timeout.saturating_sub(begun.elapsed());
        if left.is_zero() {
            let what =
                format!("{digest} is still {} after {} s", status.as_str(), timeout.as_secs());
            let hint = format!(
                "the analysis continues on the node; keep waiting with 'kedgectl image wait \
                 {digest}'"
            );
            return Err(Failure::new(Exit::TimedOut, what).code("timeout").hint(hint));
        }
        tokio::time::sleep(pause.min(left)).await;
        pause = (pause * 2).min(POLL.1);
    }
}

/// Builds the error for a failed analysis from its job's last error.
async fn failure(client: &Client, digest: &str) -> Failure {
    let query = ListJobsQuery {
        subject: Some(digest.to_owned()),
        kind: Some("analyze".to_owned()),
        limit: Some(1),
        ..Default::default()
    };
    let jobs = client.call(ListJobs { query }).await.ok();
    let job = jobs.and_then(|list| list.jobs.into_iter().next());
    let failure = Failure::error(format!(
        "the analysis of {digest} failed: {}",
        job.as_ref().and_then(|job| job.last_error.as_deref()).unwrap_or("see the node's events")
    ));
    let failure = failure.code("analysis_failed");
    match job {
        Some(job) => failure.hint(format!("try again with 'kedgectl job retry {}'", job.id)),
        None => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::annotations;

    #[test]
    fn annotations_are_pairs() {
        let read = annotations(&["a=1=2".into(), "b=null".into()]).unwrap();
        assert_eq!(read["a"].as_deref(), Some("1=2"));
        assert_eq!(read["b"], None);
        assert!(annotations(&["=x".into()]).is_err());
        assert!(annotations(&["x".into()]).is_err());
    }
}
