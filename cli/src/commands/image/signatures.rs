//! `image signatures`, and the signer and provenance in `image get`.

use super::digest;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::ListOutput;
use crate::output::signatures::columns;
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::Args;
use kedge_api::kedge::signatures::{
    GetImageSignatures, ImageSignatures, RefreshImageSignatures, SignatureItem,
};
use kedge_client::Client;

#[derive(Debug, Args)]
pub(crate) struct SignaturesArgs {
    /// Image tag or digest
    image: String,
    /// Look up signatures in the registry now
    #[arg(long)]
    refresh: bool,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn run(session: &Session, args: SignaturesArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let image_digest = digest(session, &client, &args.image).await?;
    let found = match args.refresh {
        true => client.call(RefreshImageSignatures { image_digest }).await?,
        false => client.call(GetImageSignatures { image_digest }).await?,
    };
    args.output.list_in(session.out, "ImageSignatures", &found, &found.items, &columns())?;
    match (&found.error, found.checked_at) {
        (Some(error), _) if args.refresh => return Err(Failure::error(error)),
        (Some(error), _) => session.ui.warn(error),
        (None, None) => session.ui.warn("signatures were not looked up yet; pass --refresh"),
        (None, Some(at)) => {
            session.ui.note(&format!("{}; checked {}", status(&found).text, text::age(at)))
        }
    }
    if found.trusted_signers.is_empty() && found.error.is_none() {
        session.ui.warn("the account has no trusted signers; add one with 'kedgectl signer add'");
    }
    Ok(Exit::Ok)
}

/// Returns no facts for an account that does not use signatures, or if the node is too old.
pub(super) async fn load_facts(client: &Client, image_digest: String) -> Vec<(&'static str, Cell)> {
    match client.call(GetImageSignatures { image_digest }).await.map_err(Failure::from) {
        Ok(found) if found.trusted_signers.is_empty() && found.checked_at.is_none() => Vec::new(),
        Ok(found) => facts(&found),
        Err(failure) if failure.exit == Exit::NotFound => Vec::new(),
        Err(failure) => {
            facts(&ImageSignatures { error: Some(failure.message), ..Default::default() })
        }
    }
}

fn status(found: &ImageSignatures) -> Cell {
    if !found.signed_by.is_empty() {
        return Cell::toned(format!("signed by {}", found.signed_by.join(", ")), Tone::Good);
    }
    let first = |kind: &str| found.items.iter().find(|item| item.kind == kind);
    let text = match (&found.error, first("signature").or_else(|| first("unreadable"))) {
        (Some(error), _) => format!("not checked: {error}"),
        (None, Some(item)) => {
            format!("not verified: {}", item.reason.as_deref().unwrap_or_default())
        }
        (None, None) if found.checked_at.is_none() => "not checked".to_owned(),
        (None, None) => "not signed".to_owned(),
    };
    Cell::toned(text, Tone::Warn)
}

/// Summarizes the signature and the first verified provenance. Unverified claims are omitted.
fn facts(found: &ImageSignatures) -> Vec<(&'static str, Cell)> {
    let optional = |text: &Option<String>| Cell::from(text.as_deref().unwrap_or_default());
    let of_kind = |kind: &'static str| found.items.iter().filter(move |item| item.kind == kind);
    let mut facts = vec![("signature", status(found))];
    let keyless = of_kind("signature").find(|item| item.verified && item.identity.is_some());
    facts.extend(keyless.map(|item| ("identity", optional(&item.identity))));
    let Some(item) = of_kind("provenance").min_by_key(|item| !item.verified) else { return facts };
    if !item.verified {
        facts.push((
            "provenance",
            Cell::toned(format!("not verified: {}", detail(item)), Tone::Warn),
        ));
    } else if let Some(provenance) = &item.provenance {
        facts.extend([
            ("provenance", Cell::toned(detail(item), Tone::Good)),
            ("builder", optional(&provenance.builder)),
            ("source", optional(&provenance.repository)),
            ("source ref", optional(&provenance.reference)),
            ("source commit", optional(&provenance.commit)),
            ("base images", provenance.base_images.join(", ").into()),
        ]);
    }
    facts
}

fn detail(item: &SignatureItem) -> String {
    match item.verified {
        true => format!("signed by {}", item.signers.join(", ")),
        false => item.reason.clone().unwrap_or_default(),
    }
}
