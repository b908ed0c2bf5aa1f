//! `image get`.

use super::{ImageName, find_named, list, parse, pin, running, show_details, signatures, tag};
use crate::Session;
use crate::exit::Failure;
use crate::output::list::ListOutput;
use clap::Args;
use kedge_api::anchore::images::{GetImage, ListImagesQuery};

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Image tag or digest
    image: Option<String>,
    /// Same as IMAGE
    #[arg(short = 'i', long, value_name = "DIGEST", conflicts_with = "image")]
    digest: Option<String>,
    /// List all images that the tag has pointed to
    #[arg(long)]
    history: bool,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn run(session: &Session, args: GetArgs) -> Result<(), Failure> {
    let name =
        args.image.or(args.digest).ok_or_else(|| Failure::usage("pass an image tag or digest"))?;
    let client = session.client()?;
    let (mut image, name) = find_named(session, &client, &name).await?;
    if args.history {
        let full_tag =
            Some(if let ImageName::Tag(tag) = parse(&name)? { tag } else { tag(&image) });
        let query = ListImagesQuery { full_tag, history: Some(true), ..Default::default() };
        return list::show(session, &args.output, list::visible(&client, query).await?);
    }
    // A lookup by tag omits the Dockerfile, which scripts read from AnchoreCTL's JSON.
    if crate::anchorectl::is_invoked() && !args.output.has_table() {
        let full = client.call(GetImage { image_digest: image.image_digest.to_string() }).await?;
        let dockerfile = full.image_detail.into_iter().find_map(|detail| detail.dockerfile);
        for detail in &mut image.image_detail {
            detail.dockerfile.clone_from(&dockerfile);
        }
    }
    let running = running(&client, &image.image_digest.to_string()).await;
    let mut details = Vec::new();
    if args.output.has_table() && !crate::anchorectl::is_invoked() {
        let digest = image.image_digest.to_string();
        details.extend(pin::load_facts(&client, &digest).await);
        details.extend(signatures::load_facts(&client, digest).await);
    }
    show_details(session, &args.output, &image, running, details)
}
