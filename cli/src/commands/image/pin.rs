//! `image pin` and `image unpin`.

use crate::Session;
use crate::exit::Failure;
use crate::output::table::Cell;
use clap::Args;
use kedge_api::kedge::builds::{BuildStatus, GetImageBuild, PinImage, PinRequest, UnpinImage};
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

    client.send(UnpinImage { image_digest }).await?;
    session.ui.note(&format!("unpinned {}", args.image));
    Ok(())
}

/// Returns why the image is current or superseded. Older nodes do not have this route.
pub(super) async fn load_fact(client: &Client, image_digest: String) -> Option<(&str, Cell)> {
    let build = client.call(GetImageBuild { image_digest }).await.ok()?;
    (build.status != BuildStatus::Disabled).then(|| ("build", build.explanation.into()))
}
