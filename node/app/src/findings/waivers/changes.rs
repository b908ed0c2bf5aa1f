//! Renews and revokes a waiver of any kind, with the command and the permission of that kind.

use super::allowlists::{self, Edit};
use super::rows::{Row, Source};
use super::{find, parse_id, with_counts};
use crate::Context;
use crate::error::AppError;
use crate::findings::{decisions, signatures};
use crate::handler::time;
use crate::identity::Identity;
use kedge_api::kedge::waivers::{RenewRequest, RenewWaiver, RevokeWaiver, Waiver};
use kedge_artifact::time::Timestamp;
use kedge_model::annotation::AnnotationStatement;
use kedge_model::command::Command;
use kedge_model::decision::Terms;
use kedge_model::permission::Permission;
use kedge_model::waiver::WaiverId;
use kedge_model::{annotation, approval, correction, decision, exception};

pub(super) async fn renew_waiver(
    cx: &Context,
    caller: &Identity,
    RenewWaiver { waiver, body }: RenewWaiver,
) -> Result<Waiver, AppError> {
    let RenewRequest { expires_at, reason } = body;
    let expires_at = expires_at.map(|text| time("expires_at", &text)).transpose()?;
    if expires_at.is_some_and(|end| end <= cx.now()) {
        return Err(AppError::invalid("expires_at must be in the future"));
    }

    let id = parse_id(&waiver)?;
    let row = find(cx, caller, &id, Permission::UpdateVulnAnnotation).await?;
    let reason = reason.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
    renew(cx, caller, row, expires_at, reason).await?;

    with_counts(cx, caller, find(cx, caller, &id, Permission::UpdateVulnAnnotation).await?).await
}

async fn renew(
    cx: &Context,
    caller: &Identity,
    row: Row,
    expires_at: Option<Timestamp>,
    new_reason: Option<String>,
) -> Result<(), AppError> {
    let account = caller.account.clone();
    let reason = new_reason.clone().unwrap_or(row.waiver.reason);

    let command: Command = match row.source {
        Source::Decision(it) => {
            return decisions::edit(cx, caller, it.id, it.revision, Terms { reason, expires_at })
                .await
                .map(drop);
        }
        Source::Allowlist(entry) if row.waiver.renewable => {
            return allowlists::edit(cx, caller, &entry, Edit::Renew { expires_at, reason }).await;
        }
        Source::Exception(it) => {
            cx.allow(caller, Permission::CreateVulnAnnotation)?;
            let exception::Exception { subject, owner, .. } = *it;
            exception::Change::Put {
                account,
                subject,
                reason,
                owner,
                expires_at,
                images: Vec::new(),
            }
            .into()
        }
        Source::Annotation(it) => {
            let id = it.id();
            let said =
                AnnotationStatement { notes: new_reason.unwrap_or(it.said.notes), ..it.said };
            annotation::Change::Update { account, digest: it.digest, id, said, expires_at }.into()
        }
        Source::Allowlist(_) | Source::Correction(_) | Source::HeldVex(_) | Source::Other => {
            let text =
                format!("{} has no expiry, so it cannot be renewed; revoke it to end it", row.id);
            return Err(AppError::invalid(text));
        }
    };
    cx.propose(caller.caller(), command).await.map(drop)
}

pub(super) async fn revoke_waiver(
    cx: &Context,
    caller: &Identity,
    RevokeWaiver { waiver }: RevokeWaiver,
) -> Result<(), AppError> {
    let row = find(cx, caller, &parse_id(&waiver)?, Permission::DeleteVulnAnnotation).await?;
    if let Source::Allowlist(entry) = &row.source {
        return allowlists::edit(cx, caller, entry, Edit::Remove).await;
    }

    // The state checks the user's permissions, but does not know the limits of an API key.
    let account = caller.account.clone();
    let command: Command = match row.id {
        WaiverId::Decision(id) => decision::Change::Revoke { account, id }.into(),
        WaiverId::Exception(id) => {
            exception::Change::Delete { account, id, images: Vec::new() }.into()
        }
        WaiverId::Annotation(digest, id) => {
            annotation::Change::Delete { account, digest, id }.into()
        }
        WaiverId::Vex(name) => Command::DeleteVex { account, name },
        WaiverId::Correction(id) => {
            cx.allow(caller, Permission::DeleteCorrection)?;
            correction::Change::Delete { account, id, images: Vec::new() }.into()
        }
        WaiverId::Signer(name) => return signatures::distrust_for_vex(cx, caller, name).await,
        waiver @ (WaiverId::Sbom(_) | WaiverId::Allowlist(_)) => {
            cx.allow(caller, Permission::ImportImage)?;
            approval::Change::Withdraw { account, waiver }.into()
        }
    };
    cx.propose(caller.caller(), command).await.map(drop)
}
