//! The keys and identities whose signatures the account trusts.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use http::StatusCode;
use kedge_api::kedge::signatures::{DeleteSigner, ListSigners, PutSigner, SignerSettings};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let list = visit.client.call(ListSigners {}).await?;
    Ok(context! { signers => Serde(list.signers) })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let signer = form.text("name").to_owned();
    match form.action() {
        "add" => {
            // The API would replace the signer, which can block every image that it signed.
            if visit.client.call(ListSigners {}).await?.signers.iter().any(|it| it.name == signer) {
                let text = format!("The signer “{signer}” already exists. Choose another name.");
                return Err(PageError::new(StatusCode::CONFLICT, text));
            }
            let added = visit.client.call(PutSigner { signer, body: settings(&form)? }).await?;
            Ok(super::waivers::unless_pending(added.pending_approval, "/signers?done=added"))
        }
        "delete" => match visit.client.call(DeleteSigner { signer }).await?.policies.len() {
            0 => Ok("/signers?done=deleted".to_owned()),
            count => Ok(format!("/signers?done=deleted-{count}")),
        },
        _ => Err(PageError::method_not_allowed()),
    }
}

/// Ignores the hidden fields of the other signing method.
fn settings(form: &Form) -> Result<SignerSettings, PageError> {
    let required = |name: &str| {
        let text = format!("Enter the signer’s {}.", name.replace('_', " "));
        form.optional(name).ok_or_else(|| PageError::new(StatusCode::BAD_REQUEST, text))
    };
    let mut settings =
        SignerSettings { trusted_root: form.optional("trusted_root"), ..Default::default() };
    if form.text("signing") == "keyless" {
        settings.issuer = Some(required("issuer")?);
        settings.identity = Some(required("identity")?);
    } else {
        settings.public_key = Some(required("public_key")?);
        settings.require_log = form.is_checked("require_log");
    }
    let mut kinds = ["signature", "provenance", "sbom", "vex", "other"].map(str::to_owned).to_vec();
    kinds.retain(|kind| form.is_checked(kind));
    if kinds.is_empty() {
        let text = "Select at least one option under “Trusted for”.";
        return Err(PageError::new(StatusCode::BAD_REQUEST, text));
    }
    Ok(SignerSettings { trusted_for: Some(kinds), ..settings })
}
