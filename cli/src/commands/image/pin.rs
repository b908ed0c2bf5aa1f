//! `image pin` and `image unpin`, and what other commands report about the use of an image.

use crate::Session;
use crate::exit::Failure;
use crate::output::table::Cell;
use crate::text;
use clap::Args;
use kedge_api::kedge::builds::{
    BuildStatus, GetImageBuild, ImageBuild, ImagePin, PinImage, PinRequest, UnpinImage,
};
use kedge_client::Client;

#[derive(Debug, Args)]
pub(crate) struct PinArgs {
    /// Image tag or digest
    image: String,
    /// Reason for keeping the image current
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct UnpinArgs {
    /// Image tag or digest
    image: String,
}

pub(super) async fn pin(session: &Session, args: PinArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let image_digest = super::digest(session, &client, &args.image).await?;

    let body = PinRequest { reason: args.reason.unwrap_or_default() };
    client.call(PinImage { image_digest, body }).await?;
    session.ui.note(&format!("pinned {}; newer builds do not supersede it", args.image));
    Ok(())
}

pub(super) async fn unpin(session: &Session, args: UnpinArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let image_digest = super::digest(session, &client, &args.image).await?;

    let before = load_build(&client, &image_digest).await;
    client.send(UnpinImage { image_digest: image_digest.clone() }).await?;

    if before.is_some_and(|build| build.pin.is_none()) {
        session.ui.note(&format!("{} has no pin to remove", args.image));
    } else {
        session.ui.note(&format!("unpinned {}", args.image));
    }

    if let Some(reason) = use_reason(&client, &image_digest).await {
        session.ui.note(&format!("it is still in use, because {reason}"));
    }
    Ok(())
}

/// Returns `None` if the node is too old for this route, or the caller may not read the image.
async fn load_build(client: &Client, image_digest: &str) -> Option<ImageBuild> {
    client.call(GetImageBuild { image_digest: image_digest.to_owned() }).await.ok()
}

async fn use_reason(client: &Client, image_digest: &str) -> Option<String> {
    load_build(client, image_digest).await?.use_reason
}

/// Warns before an image in use is deleted or archived.
pub(crate) async fn warn_if_in_use(session: &Session, client: &Client, name: &str, digest: &str) {
    if let Some(reason) = use_reason(client, digest).await {
        session.ui.warn(&format!(
            "{name} is in use, because {reason}; its findings will no longer be listed"
        ));
    }
}

/// Returns why the image is current or superseded, why it is in use, and its pin.
pub(super) async fn load_facts(client: &Client, image_digest: &str) -> Vec<(&'static str, Cell)> {
    let Some(build) = load_build(client, image_digest).await else { return Vec::new() };

    let mut facts: Vec<(&str, Cell)> = Vec::new();
    if build.status != BuildStatus::Disabled {
        facts.push(("build", build.explanation.into()));
    }
    if let Some(reason) = build.use_reason {
        facts.push(("in use", reason.into()));
    }
    if let Some(ImagePin { reason, by, at }) = build.pin {
        let separator = if reason.is_empty() { "" } else { ": " };
        facts.push(("pinned", format!("{} by {by}{separator}{reason}", text::age(at)).into()));
    }
    facts
}
