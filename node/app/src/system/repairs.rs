//! Lists, repairs and drops the documents that no node has.

mod owners;

pub(super) use owners::describe;

use crate::Context;
use crate::access::audit;
use crate::error::AppError;
use crate::handler::{Handlers, Request};
use crate::identity::Identity;
use crate::runtime::admission::check_policy_unused;
use crate::upload;
use kedge_actors::repairs::RepairOutcome;
use kedge_api::kedge::repairs::{
    DocumentOwner, DropDocuments, DropRequest, ListLostDocuments, LostDocument, LostDocuments,
    Operations, RepairDocuments, RepairReport, RepairRequest, RepairSource, RestoreDocument,
};
use kedge_artifact::digest::Digest;
use kedge_model::cluster::check_level;
use kedge_model::loss::{Change, LEVEL};
use kedge_model::permission::Permission;
use kedge_state::loss::{Object, Owner};
use kedge_state::version;
use owners::Remedy;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_lost_documents)
        .add(repair_documents)
        .add_http(restore_document)
        .add(drop_documents)
}

pub(super) async fn lost_documents(cx: &Context) -> Result<Vec<LostDocument>, AppError> {
    let repairs = cx.system().repairs();
    let mut by_digest: BTreeMap<Digest, BTreeSet<DocumentOwner>> = BTreeMap::new();
    for owner in repairs.owners(repairs.lost().await?).await? {
        let described = DocumentOwner {
            account: Some(owner.account.0.clone()).filter(|name| !name.is_empty()),
            object: owners::name(&owner.object),
            if_dropped: owners::remedy(&owner, cx.now()).effect().to_owned(),
        };
        for digest in owner.lost {
            by_digest.entry(digest).or_default().insert(described.clone());
        }
    }

    let document = |(digest, owners): (_, BTreeSet<_>)| LostDocument {
        digest,
        owners: owners.into_iter().collect(),
    };
    Ok(by_digest.into_iter().map(document).collect())
}

async fn list_lost_documents(
    cx: &Context,
    _: &Identity,
    _: ListLostDocuments,
) -> Result<LostDocuments, AppError> {
    Ok(LostDocuments { documents: lost_documents(cx).await? })
}

async fn report(cx: &Context, outcome: RepairOutcome) -> Result<RepairReport, AppError> {
    let RepairOutcome { fetched_count, errors, is_sync_requested: sync_requested } = outcome;
    Ok(RepairReport { fetched_count, sync_requested, errors, documents: lost_documents(cx).await? })
}

async fn repair_documents(
    cx: &Context,
    caller: &Identity,
    RepairDocuments { body }: RepairDocuments,
) -> Result<RepairReport, AppError> {
    let RepairRequest { source } = body;
    let repairs = cx.system().repairs();
    let (outcome, subject) = match source {
        RepairSource::Peers => (repairs.use_peers().await?, "repair from peers"),
        RepairSource::Backups => (repairs.use_backups().await?, "repair from backups"),
        RepairSource::Analysis => (repairs.recreate().await?, "repair by analysis"),
    };

    audit::record_action(cx, caller, subject).await;
    report(cx, outcome).await
}

/// A blob that nothing references is collected later, so only its content is checked.
async fn restore_document(
    cx: &Context,
    mut request: Request,
    RestoreDocument { digest }: RestoreDocument,
) -> Result<(), AppError> {
    let caller = &request.take_caller()?;
    cx.allow_system(caller, Permission::ManageCluster)?;

    let mut upload = upload::receive_blob(cx).await?;
    while let Some(chunk) = request.chunk().await? {
        upload.write(&chunk).await?;
    }
    upload.finish(Some(&digest)).await?;

    cx.system().repairs().use_file(upload.path().to_owned()).await?;
    audit::record_action(cx, caller, &digest).await;
    Ok(())
}

async fn drop_documents(
    cx: &Context,
    caller: &Identity,
    DropDocuments { body }: DropDocuments,
) -> Result<RepairReport, AppError> {
    let DropRequest { digests } = body;
    check_level(cx.handle().read(version::level)?, LEVEL)?;

    let repairs = cx.system().repairs();
    let lost = repairs.lost().await?;
    let mut digests: BTreeSet<Digest> =
        digests.into_iter().filter(|it| lost.contains(it)).collect();
    let owners = repairs.owners(digests.clone()).await?;

    // A document stays reported for as long as an object is unusable without it.
    let mut outcome = RepairOutcome::default();
    for owner in owners {
        if let Err(error) = release(cx, caller, &owner).await {
            outcome.errors.push(format!("{}: {error}", owners::name(&owner.object)));
            digests.retain(|digest| !owner.lost.contains(digest));
        }
    }

    for digest in digests {
        cx.propose(caller.caller(), Change::Drop(digest).into()).await?;
    }
    report(cx, outcome).await
}

/// Deletes an owner that cannot work without its document.
async fn release(cx: &Context, caller: &Identity, owner: &Owner) -> Result<(), AppError> {
    if let Object::Policy(policy) = &owner.object {
        check_policy_unused(cx, &owner.account, &policy.id)?;
    }

    match owners::remedy(owner, cx.now()) {
        Remedy::Keep => Ok(()),
        Remedy::Refuse(reason) => Err(AppError::invalid(reason)),
        Remedy::Delete(_, command) => match cx.propose(caller.caller(), *command).await {
            // An image can be the owner twice.
            Err(error) if error.status() == 404 => Ok(()),
            deleted => deleted.map(drop),
        },
    }
}
