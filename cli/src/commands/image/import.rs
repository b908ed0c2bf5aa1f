//! `image add --from`: analyzes an image locally, or reads its SBOM, and uploads the result.

use super::add::{AddArgs, annotations, follow};
use crate::Session;
use crate::commands::scan::target::{self, Content, Platforms, ResolvedTarget, TargetFlags};
use crate::commands::waiver::warn_if_pending;
use crate::exit::Failure;
use crate::input;
use crate::parts::Parts;
use kedge_api::anchore::images::AnchoreImage;
use kedge_api::kedge::imports::{ImageImportRequest, ImportImage};
use kedge_artifact::not_checked::not_checked;
use kedge_artifact::reference::Reference;
use kedge_client::{Client, Request};
use kedge_source::{TargetAnalysis, TargetSpec};
use serde_json::json;
use std::path::Path;
use std::time::Duration;

/// Schemes that `--from` accepts without an image name. The name of the image being added is then
/// used.
const PLACES: [&str; 4] = ["docker", "podman", "containerd", "registry"];

/// Returns the target to read: `docker` alone means the image of the same name in Docker.
pub(super) fn place(from: &str, image: &str) -> String {
    if PLACES.contains(&from) { format!("{from}:{image}") } else { from.to_owned() }
}

pub(super) fn flags(platforms: &[String]) -> Result<TargetFlags, Failure> {
    let platform = Some(platforms.join(",")).filter(|text| !text.is_empty());
    let platform: Option<Platforms> =
        platform.map(|text| text.parse()).transpose().map_err(Failure::usage)?;
    Ok(TargetFlags { platform, secrets: true, file_list: true, ..TargetFlags::unset() })
}

/// Adds the analysis results to the multipart form.
fn put_analysis(parts: &mut Parts, analysis: TargetAnalysis) -> Result<(), Failure> {
    let found = &analysis.analysis;
    let contents = json!({"files": found.files, "extras": found.extras, "altered": found.altered});
    let contents = serde_json::to_vec(&contents).map_err(|error| Failure::error(error.to_string()));
    parts.put("contents", Some(contents?));
    parts.put("manifest", analysis.manifest.map(|document| document.bytes.to_vec()));
    parts.put("config", analysis.config.map(|document| document.bytes.to_vec()));
    Ok(())
}

/// Reads an image locally and uploads the result.
pub(super) async fn send(
    session: &Session,
    client: &Client,
    args: &AddArgs,
    from: &str,
) -> Result<AnchoreImage, Failure> {
    let reference: Reference = args.image.parse().map_err(Failure::usage)?;
    let tag = reference.tag.clone().or_else(|| args.tag.clone());
    let tag = tag.unwrap_or_else(|| "latest".to_owned());
    let mut request = ImageImportRequest {
        tags: vec![format!("{}:{tag}", reference.name())],
        digest: reference.digest.map(|digest| digest.to_string()),
        annotations: annotations(&args.annotations)?,
        force: args.force,
        ..ImageImportRequest::default()
    };
    let mut parts = Parts::new()?;
    match target::locate(&place(from, &args.image))? {
        ResolvedTarget::Sbom(..) if args.catalogers.is_some() => {
            return Err(Failure::usage(format!("--catalogers has no effect on the SBOM {from}"))
                .hint("pass it to the command that generates the SBOM"));
        }
        ResolvedTarget::Sbom(path, _) => {
            request.platform = args.platform.first().cloned();
            parts.put("sbom", Some(input::document(&path)?));
        }
        content @ ResolvedTarget::Content(_) => {
            let flags = TargetFlags { catalogers: args.catalogers, ..flags(&args.platform)? };
            let Content { sbom, analysis, notes, .. } =
                target::open(session.ui, content, &flags).await?;
            let analysis =
                analysis.filter(|analysis| analysis.config.is_some()).ok_or_else(|| {
                    Failure::usage(format!("{from} is not an image"))
                        .hint("use 'kedgectl source add' for directories and repositories")
                })?;

            for gap in not_checked(&notes) {
                session.ui.warn(&format!("NOT CHECKED: {gap}"));
            }

            request.parent_digest = analysis.index.map(|digest| digest.to_string());
            parts.put("sbom", Some(kedge_sbom::native::to_bytes(&sbom)));
            put_analysis(&mut parts, analysis)?;
        }
    }
    let document = |path: Option<&Path>| path.map(input::document).transpose();
    parts.put("dockerfile", document(args.dockerfile.as_deref())?);
    parts.put("vex", document(args.vex.as_deref())?);
    upload(session, client, &args.image, &request, parts).await
}

/// Analyzes a Docker archive, uploads the result, and waits until the node has processed it.
pub(crate) async fn add_archive(
    session: &Session,
    client: &Client,
    path: &Path,
    tag: &str,
    timeout: Duration,
) -> Result<AnchoreImage, Failure> {
    let spec = TargetSpec::DockerArchive { path: path.to_owned(), name: None };
    let content = target::open(session.ui, ResolvedTarget::Content(spec), &flags(&[])?).await?;
    let mut parts = Parts::new()?;
    parts.put("sbom", Some(kedge_sbom::native::to_bytes(&content.sbom)));
    if let Some(analysis) = content.analysis {
        put_analysis(&mut parts, analysis)?;
    }
    let request = ImageImportRequest { tags: vec![tag.to_owned()], ..Default::default() };
    let image = upload(session, client, tag, &request, parts).await?;
    follow(session, client, &image.image_digest.to_string(), timeout).await
}

async fn upload(
    session: &Session,
    client: &Client,
    name: &str,
    request: &ImageImportRequest,
    mut parts: Parts,
) -> Result<AnchoreImage, Failure> {
    let request = serde_json::to_vec(request).map_err(|error| Failure::error(error.to_string()))?;
    parts.put("request", Some(request));
    let (media_type, bytes) = parts.finish();
    let stage = session.ui.stage(&format!("Sending {name}"));
    let upload = Request::new(ImportImage {}).with_body(&media_type, bytes);
    let image: AnchoreImage = client.json(&client.fetch(upload).await?.bytes)?;
    stage.done("Sent", &image.image_digest.to_string());
    warn_if_pending(session.ui, image.kedge_pending_approval.as_deref());
    Ok(image)
}

#[cfg(test)]
mod tests {
    use super::place;

    #[test]
    fn engines_have_images_by_the_same_name() {
        assert_eq!(place("docker", "app:1"), "docker:app:1");
        assert_eq!(place("docker:other:2", "app:1"), "docker:other:2");
        assert_eq!(place("app.tar", "app:1"), "app.tar");
    }
}
