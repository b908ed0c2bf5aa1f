//! The requests that await approval, and who may approve them.

use super::rows::{self, Row, Source};
use super::{not_found, parse_id};
use crate::Context;
use crate::access::keys::reach::is_integration_key;
use crate::error::AppError;
use crate::findings::{decisions, signatures};
use crate::handler::{JSON, Response};
use crate::identity::Identity;
use crate::system::diagnosis::{Finding, Level};
use kedge_api::kedge::waivers::{
    EndVexExemption, GetWaiverDocument, ReviewWaiver, WaiverRequest, WaiverReviewRequest,
    WaiverStatus,
};
use kedge_artifact::digest::Digest;
use kedge_model::approval::{Change, HeldChange, Request};
use kedge_model::image::{AnalysisResult, Image};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::waiver::WaiverId;
use kedge_state::View;
use kedge_state::row::StateError;
use kedge_state::{access, account, approval as state, image, key};

const CHECK: &str = "approval";

/// Adds each request to the row of its waiver, or as a new row.
pub(super) fn add_requests(
    view: &dyn View,
    account: &AccountName,
    all: &mut Vec<Row>,
) -> Result<(), StateError> {
    for Request { change, revision, by, at } in state::list(view, account)? {
        let mut row = match &change {
            HeldChange::Vex(document) => Row {
                source: Source::HeldVex(Box::new(document.clone())),
                ..rows::of_vex(document)
            },
            HeldChange::Correction(correction) => rows::of_correction(correction),
            HeldChange::Signer(signer, _) => rows::of_signer(signer),
            HeldChange::Sbom(digest, result) => {
                let mut row = Row::new(change.waiver(), "replaces the analysis", at);
                row.waiver.subject = "imported SBOM".to_owned();
                row.waiver.scope = rows::image_name(view, account, digest)?;
                row.waiver.author.clone_from(&by);
                row.waiver.reason = package_counts(view, account, digest, result)?;
                row
            }
        };

        let texts =
            [&row.waiver.subject, &row.waiver.reason].into_iter().filter(|it| !it.is_empty());
        let request = WaiverRequest {
            revision: revision.to_string(),
            by,
            description: texts.map(String::as_str).collect::<Vec<_>>().join(": "),
            has_document: matches!(change, HeldChange::Vex(_) | HeldChange::Sbom(..)),
        };

        if let Some(active) = all.iter_mut().find(|known| known.id == row.id) {
            active.waiver.request = Some(request);
            continue;
        }
        row.waiver.status = WaiverStatus::Pending;
        row.waiver.request = Some(request);
        all.push(row);
    }
    Ok(())
}

fn package_counts(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
    new: &AnalysisResult,
) -> Result<String, StateError> {
    let count =
        |result: &AnalysisResult| result.package_counts.iter().map(|(_, it)| it).sum::<u32>();
    let old = image::brief(view, account, digest)?.and_then(|image| image.result);
    Ok(match old {
        Some(old) => format!("packages: {} instead of {}", count(new), count(&old)),
        None => format!("packages: {}", count(new)),
    })
}

/// Returns the waiver's ID if a change to it awaits approval.
pub(crate) fn pending(
    cx: &Context,
    account: &AccountName,
    id: &WaiverId,
) -> Result<Option<String>, AppError> {
    Ok(cx.handle().read(|view| state::get(view, account, id))?.map(|_| id.to_string()))
}

/// Refuses an API key that does not show that a second person approves. The state machine compares
/// only user names.
pub(in crate::findings) fn check_approver(
    cx: &Context,
    caller: &Identity,
    requesters: &[&str],
) -> Result<(), AppError> {
    // A person who can change a pipeline can act as its user.
    if cx.handle().read(|view| kedge_state::trust::get(view, &caller.user))?.is_some() {
        let text = "a pipeline cannot approve requests; approve with your own login";
        return Err(Rejection::new(RejectionCode::Forbidden, text).into());
    }

    let Some(hash) = &caller.key_hash else { return Ok(()) };
    let key =
        cx.handle().read(|view| key::by_hash(view, hash))?.ok_or(AppError::Unauthenticated)?;
    let refuse = |cause: &str| {
        let text = format!("{cause}; approve with your password, or with a key that you created");
        Err(Rejection::new(RejectionCode::Forbidden, text).into())
    };
    if is_integration_key(&key) {
        return refuse("an integration key cannot approve requests");
    }

    let creator = cx.handle().read(|view| key::creator(view, &key))?;
    for requester in requesters.iter().filter(|requester| **requester != caller.user) {
        match &creator {
            Some(creator) if creator == requester => {
                return refuse(&format!(
                    "{requester} made the request, and also created this API key"
                ));
            }
            None if may_create_keys(cx, requester, &caller.home)? => {
                return refuse(&format!(
                    "{requester} made the request, and may have created this API key"
                ));
            }
            Some(_) | None => {}
        }
    }
    Ok(())
}

fn may_create_keys(cx: &Context, user: &str, account: &AccountName) -> Result<bool, AppError> {
    let caller = Caller::User { user: user.to_owned(), account: account.clone() };
    let check =
        |view: &dyn View| access::check(view, &caller, account, Permission::CreateApiKey, cx.now());
    Ok(cx.handle().read(check)?.is_ok())
}

fn request(cx: &Context, caller: &Identity, id: &WaiverId) -> Result<Request, AppError> {
    let request = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing =
        || Rejection::of(RejectionCode::WaiverNotFound, message::approval_request_not_found(id));
    Ok(request.ok_or_else(missing)?)
}

pub(super) async fn review_waiver(
    cx: &Context,
    caller: &Identity,
    ReviewWaiver { waiver, body }: ReviewWaiver,
) -> Result<(), AppError> {
    let WaiverReviewRequest { revision, approve: is_approved, comment } = body;
    let waiver = parse_id(&waiver)?;
    let invalid = |_| AppError::invalid("revision: use the revision of the waiver's request");

    if let WaiverId::Decision(id) = waiver {
        let revision = revision.parse().map_err(invalid)?;
        return decisions::review(cx, caller, id, revision, is_approved, comment).await.map(drop);
    }

    // Only a decision can be limited to teams.
    cx.allow(caller, Permission::ApproveVulnAnnotation)?;
    let revision = revision.parse().map_err(invalid)?;
    let request = request(cx, caller, &waiver)?;
    if request.revision != revision {
        let text = message::approval_request_changed(&waiver);
        return Err(Rejection::of(RejectionCode::VersionConflict, text).into());
    }
    if is_approved {
        check_approver(cx, caller, &[&request.by])?;
    }

    let account = caller.account.clone();
    cx.change(caller.caller(), Change::Review { account, waiver, revision, is_approved, comment })
        .await?;
    if matches!(request.change, HeldChange::Signer(..)) {
        signatures::update_images(cx);
    }
    Ok(())
}

pub(super) async fn get_waiver_document(
    cx: &Context,
    caller: &Identity,
    GetWaiverDocument { waiver }: GetWaiverDocument,
) -> Result<Response, AppError> {
    let id = parse_id(&waiver)?;
    match request(cx, caller, &id)?.change {
        HeldChange::Vex(document) => {
            Ok(Response::bytes(JSON, cx.system().get_blob(document.document).await?))
        }
        HeldChange::Sbom(digest, result) => {
            let image = cx.handle().read(|view| image::brief(view, &caller.account, &digest))?;
            let image = Image { result: Some(result), ..image.ok_or_else(|| not_found(&id))? };

            let sbom = cx.system().results().sbom(&image).await?;
            let packages = sbom.packages.iter().map(|package| {
                serde_json::json!({"name": package.name, "version": package.version, "type": package.kind.as_str()})
            });
            Response::json(&serde_json::json!({"packages": packages.collect::<Vec<_>>()}))
        }
        HeldChange::Correction(_) | HeldChange::Signer(..) => {
            let text =
                format!("the request for {id} has no document; run 'kedgectl waiver get {id}'");
            Err(Rejection::new(RejectionCode::WaiverNotFound, text).into())
        }
    }
}

pub(super) async fn end_vex_exemption(
    cx: &Context,
    caller: &Identity,
    _: EndVexExemption,
) -> Result<(), AppError> {
    let change = Change::EndVexExemption { account: caller.account.clone() };
    cx.change(caller.caller(), change).await.map(drop)
}

/// The `doctor` check for accounts in which one user can still hide findings with a VEX document.
pub(crate) fn check_vex_exemption(cx: &Context) -> Result<Option<Finding>, AppError> {
    let mut names = Vec::new();
    for account in cx.handle().read(account::list)? {
        if cx.handle().read(|view| state::is_vex_exempt(view, &account.name))? {
            names.push(account.name.0);
        }
    }

    let problem =
        format!("uploaded VEX documents need no approval in these accounts: {}", names.join(", "));
    let fix = "finalize the upgrade, then run 'kedgectl finding settings --end-vex-exemption' in each account";
    Ok((!names.is_empty()).then(|| Finding::new(Level::Warn, CHECK, problem, fix)))
}
