//! The table of an image's signatures and attestations.

use super::list::{Column, whole, wide, wraps};
use super::table::{Cell, Tone};
use crate::text;
use kedge_api::kedge::signatures::SignatureItem;

pub(crate) fn columns() -> [Column<SignatureItem>; 9] {
    [
        whole("KIND", |item| item.kind.as_str().into()),
        whole("STATUS", |item| match item.verified {
            true => Cell::toned("verified", Tone::Good),
            false => Cell::toned("unverified", Tone::Bad),
        }),
        wraps("SIGNER", |item| item.signers.join(", ").into()),
        wraps("DETAILS", |item| details(item).into()),
        wide("TYPE", |item| content_type(item).into()),
        wide("SIGNED", |item| text::time_or(item.signed_at, "").into()),
        wide("ORIGIN", |item| item.origin.as_str().into()),
        wide("SUBJECT", |item| item.subject.to_string().into()),
        wide("DIGEST", |item| item.digest.to_string().into()),
    ]
}

fn content_type(item: &SignatureItem) -> &str {
    item.predicate_type.as_deref().unwrap_or(&item.media_type)
}

/// An unverified or unused item shows the reason instead of its claims.
pub(crate) fn details(item: &SignatureItem) -> String {
    if !item.verified || item.reason.is_some() {
        return item.reason.clone().unwrap_or_default();
    }
    let mut facts = Vec::new();
    if let Some(provenance) = &item.provenance {
        facts.extend([
            ("builder", provenance.builder.as_deref()),
            ("source", provenance.repository.as_deref()),
            ("ref", provenance.reference.as_deref()),
            ("commit", provenance.commit.as_deref()),
        ]);
        facts.extend(provenance.base_images.iter().map(|it| ("base image", Some(it.as_str()))));
    } else if item.kind != "signature" {
        facts.push(("type", Some(content_type(item))));
    }
    facts.extend([("identity", item.identity.as_deref()), ("issuer", item.issuer.as_deref())]);
    let facts = facts.into_iter().filter_map(|(name, value)| Some(format!("{name} {}", value?)));
    facts.collect::<Vec<_>>().join(", ")
}
