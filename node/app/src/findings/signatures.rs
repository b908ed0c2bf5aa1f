//! Trusted signers, and the signatures of images.

use crate::assets::images::existing_image;
use crate::error::AppError;
use crate::findings::waivers::approval;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::{Context, blocking};
use kedge_actors::signatures::SignatureStatus;
use kedge_api::kedge::signatures::{
    DeleteSigner, DeletedSigner, GetImageSignatures, GetSigner, ImageSignatures, ListSigners,
    Operations, PutSigner, RefreshImageSignatures, Signer, SignerList, SignerSettings,
};
use kedge_artifact::attestation;
use kedge_artifact::problem::Problem;
use kedge_model::cluster::check_level;
use kedge_model::image::Image;
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::signature::{Answer, Change, LEVEL, TrustedKinds, TrustedSigner};
use kedge_model::waiver::WaiverId;
use kedge_policy::{Action, Evaluation};
use kedge_signature::{key_fingerprint, validate_signer};
use kedge_state::signature::StoredSigner;
use kedge_state::{policy, signature, version};

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_signers)
        .add(get_signer)
        .add(put_signer)
        .add(delete_signer)
        .add(get_image_signatures)
        .add(refresh_image_signatures)
}

/// Returns true if a missing signature or attestation is among the reasons for a `stop` verdict.
pub(crate) fn lacks_signature(verdict: &Evaluation) -> bool {
    verdict.final_action == Action::Stop
        && verdict.findings.iter().any(|it| it.gate == "signatures" && it.action == Action::Stop)
}

/// Returns a remark if the last lookup failed. There is a gap only if none has ever succeeded.
pub(super) fn failed_lookup(cx: &Context, image: &Image) -> Result<Option<Problem>, AppError> {
    if !cx.handle().read(|view| signature::has_signers(view, &image.account))? {
        return Ok(None);
    }
    let lookup = cx.handle().read(|view| signature::lookup(view, &image.account, &image.digest))?;
    Ok(lookup.and_then(|it| it.error).map(|error| {
        let message =
            format!("attached SBOMs and VEX documents may be missing or outdated: {error}");
        Problem::info("attachment_lookup_failed", "", message)
    }))
}

/// Returns why attached VEX documents are not trusted. One reason is enough to lead users to the
/// image's signatures.
pub(super) async fn untrusted_vex(cx: &Context, image: &Image) -> Option<String> {
    let reason = match cx.system().signatures().status(image).await {
        Ok(status) => {
            let mut items = status.attestations.items.into_iter();
            items.find(|it| it.kind == attestation::Kind::Vex && !it.is_verified())?.reason?
        }
        Err(error) => return Some(format!("failed to read the image's attachments: {error}")),
    };
    Some(format!("an attached VEX document was not applied: {reason}"))
}

async fn to_api(cx: &Context, stored: StoredSigner) -> Result<Signer, AppError> {
    let signer = Signer::from(cx.system().signatures().load_signer(&stored).await?);
    Ok(Signer {
        fingerprint: signer.public_key.as_deref().and_then(|key| key_fingerprint(key).ok()),
        last_updated: Some(stored.row.last_updated),
        updated_by: Some(stored.row.updated_by),
        ..signer
    })
}

async fn list_signers(
    cx: &Context,
    caller: &Identity,
    _: ListSigners,
) -> Result<SignerList, AppError> {
    let mut signers = Vec::new();
    for row in cx.handle().read(|view| signature::signers(view, &caller.account))? {
        signers.push(to_api(cx, row).await?);
    }
    Ok(SignerList { signers })
}

async fn get_signer(
    cx: &Context,
    caller: &Identity,
    GetSigner { signer: name }: GetSigner,
) -> Result<Signer, AppError> {
    let row = cx.handle().read(|view| signature::signer(view, &caller.account, &name))?;
    let missing = || Rejection::of(RejectionCode::SignerNotFound, message::signer_not_found());
    to_api(cx, row.ok_or_else(missing)?).await
}

async fn put_signer(
    cx: &Context,
    caller: &Identity,
    PutSigner { signer: name, body }: PutSigner,
) -> Result<Signer, AppError> {
    let SignerSettings { public_key, require_log, issuer, identity, trusted_root, trusted_for } =
        body;
    let signer = Signer {
        name,
        public_key,
        require_log,
        issuer,
        identity,
        trusted_root,
        trusted_for,
        ..Signer::default()
    };
    let signer = attestation::Signer::try_from(signer).map_err(AppError::invalid)?;
    let checked = blocking(move || validate_signer(&signer).map(|()| signer)).await?;
    let attestation::Signer { name, method, trusted_root, trusted_for } =
        checked.map_err(|error| AppError::invalid(error.to_string()))?;
    let trusted_root = match trusted_root {
        Some(text) => Some(cx.system().put_blob(text.into_bytes()).await?),
        None => None,
    };
    let (account, kinds) = (caller.account.clone(), trusted_for.map(TrustedKinds));
    let change = match kinds.clone() {
        Some(kinds) => Change::PutLimitedSigner { account, name, method, trusted_root, kinds },
        None => Change::PutSigner { account, name, method, trusted_root },
    };
    let Answer::Signer(row) = cx.change(caller.caller(), change).await? else {
        return Err(AppError::unexpected("a signer"));
    };
    update_images(cx);

    let pending_approval =
        approval::pending(cx, &caller.account, &WaiverId::Signer(row.name.clone()))?;
    Ok(Signer { pending_approval, ..to_api(cx, StoredSigner { row: *row, kinds }).await? })
}

/// Keeps a signer's other kinds of attachment, because policies may require its signatures.
pub(super) async fn distrust_for_vex(
    cx: &Context,
    caller: &Identity,
    name: String,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::UpdatePolicy)?;
    let account = caller.account.clone();
    let known = cx.handle().read(|view| signature::signer(view, &account, &name))?;

    let change = match known {
        Some(StoredSigner { row, kinds }) => {
            let mut kinds =
                kinds.unwrap_or_else(|| TrustedKinds(attestation::Kind::SIGNABLE.to_vec()));
            kinds.0.retain(|kind| *kind != attestation::Kind::Vex);

            let TrustedSigner { method, trusted_root, .. } = row;
            if kinds.0.is_empty() {
                Change::DeleteSigner { account, name }
            } else {
                Change::PutLimitedSigner { account, name, method, trusted_root, kinds }
            }
        }
        None => Change::DeleteSigner { account, name },
    };

    cx.change(caller.caller(), change).await?;
    update_images(cx);
    Ok(())
}

/// A policy never prevents the deletion, because the key may be compromised.
async fn delete_signer(
    cx: &Context,
    caller: &Identity,
    DeleteSigner { signer: name }: DeleteSigner,
) -> Result<DeletedSigner, AppError> {
    let change = Change::DeleteSigner { account: caller.account.clone(), name: name.clone() };
    cx.change(caller.caller(), change).await?;
    update_images(cx);
    let mut policies = Vec::new();
    for row in cx.handle().read(|view| policy::list(view, &caller.account))? {
        let policy = cx.system().evaluator().compiled(row.document).await?;
        if policy.signer_names().any(|it| it == name) {
            policies.push(row.name);
        }
    }
    Ok(DeletedSigner { name, policies })
}

/// Starts the background work now if this node is the leader.
pub(super) fn update_images(cx: &Context) {
    let _ = cx.system().tasks().run_now("check_signatures");
}

async fn get_image_signatures(
    cx: &Context,
    caller: &Identity,
    GetImageSignatures { image_digest }: GetImageSignatures,
) -> Result<ImageSignatures, AppError> {
    status(cx, &existing_image(cx, caller, &image_digest, Permission::GetImage).await?).await
}

async fn refresh_image_signatures(
    cx: &Context,
    caller: &Identity,
    RefreshImageSignatures { image_digest }: RefreshImageSignatures,
) -> Result<ImageSignatures, AppError> {
    let image = existing_image(cx, caller, &image_digest, Permission::CreateImage).await?;
    check_level(cx.handle().read(version::level)?, LEVEL)?;
    cx.system().signatures().refresh(&image).await?;
    status(cx, &image).await
}

async fn status(cx: &Context, image: &Image) -> Result<ImageSignatures, AppError> {
    let SignatureStatus { attestations, checked_at, error } =
        cx.system().signatures().status(image).await?;
    Ok(ImageSignatures { checked_at, error, ..ImageSignatures::from(&attestations) })
}
