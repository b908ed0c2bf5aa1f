//! Trusted signers, and the signatures and documents that are attached to images.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::{approval, image, refresh};
use kedge_artifact::attestation::{Kind, SigningMethod};
use kedge_artifact::digest::Digest;
use kedge_model::approval::HeldChange;
use kedge_model::event::Event;
use kedge_model::limits::SIGNERS_MAX;
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::signature::{
    Answer, Change, Documents, LEVEL, Lookup, LookupUpdate, SignerSet, TrustedKinds, TrustedSigner,
    VerifiedDocument,
};
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::waiver::WaiverId;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

rows! {
    TrustedSigner => Signers, 1, "signer", [TrustedSigner::blobs];
    SignerSet => SignerSets, 1, "signer set", [];
    Lookup => SignatureLookups, 1, "signature lookup", [Lookup::blobs];
    Documents => AttachedDocuments, 1, "attached documents", [Documents::blobs];
    TrustedKinds => SignerKinds, 1, "trusted kinds", [];
}

fn of_account(keyspace: Keyspace, account: &AccountName) -> Key {
    Key::new(keyspace).text(&account.0)
}

fn signer_key(account: &AccountName, name: &str) -> Key {
    of_account(Keyspace::Signers, account).text(name)
}

fn kinds_key(account: &AccountName, name: &str) -> Key {
    of_account(Keyspace::SignerKinds, account).text(name)
}

fn lookup_key(account: &AccountName, image: &Digest) -> Key {
    of_account(Keyspace::SignatureLookups, account).fixed(image.as_bytes())
}

fn documents_key(account: &AccountName, image: &Digest) -> Key {
    of_account(Keyspace::AttachedDocuments, account).fixed(image.as_bytes())
}

/// A signer, and the kinds of attachment that it is limited to.
#[derive(Debug, Clone)]
pub struct StoredSigner {
    pub row: TrustedSigner,
    pub kinds: Option<TrustedKinds>,
}

/// Returns an account's signers, sorted by name.
pub fn signers(view: &dyn View, account: &AccountName) -> Read<Vec<StoredSigner>> {
    let rows: Vec<TrustedSigner> = row::all(view, &of_account(Keyspace::Signers, account))?;
    rows.iter().filter_map(|row| signer(view, account, &row.name).transpose()).collect()
}

pub fn signer(view: &dyn View, account: &AccountName, name: &str) -> Read<Option<StoredSigner>> {
    let read = || row::get::<TrustedSigner>(view, signer_key(account, name));
    while let Some(row) = read()? {
        let kinds = row::get(view, kinds_key(account, name))?;
        // A signer that was deleted between the two reads would appear to have no limit.
        if read()?.as_ref() == Some(&row) {
            return Ok(Some(StoredSigner { row, kinds }));
        }
    }
    Ok(None)
}

pub fn signer_set(view: &dyn View, account: &AccountName) -> Read<SignerSet> {
    Ok(row::get(view, of_account(Keyspace::SignerSets, account))?.unwrap_or_default())
}

pub fn has_signers(view: &dyn View, account: &AccountName) -> Read<bool> {
    Ok(!signer_set(view, account)?.members.is_empty())
}

/// Returns a digest that changes whenever the account's signers change.
pub fn revision(view: &dyn View, account: &AccountName) -> Read<Digest> {
    let members = signer_set(view, account)?.members;
    let ids: Vec<u8> = members.iter().flat_map(|(_, id)| *id.as_bytes()).collect();
    Ok(Digest::of(&ids))
}

pub fn lookup(view: &dyn View, account: &AccountName, image: &Digest) -> Read<Option<Lookup>> {
    row::get(view, lookup_key(account, image))
}

/// Returns an image's documents as they were last verified, even if their signers have changed.
pub fn stored_documents(view: &dyn View, account: &AccountName, image: &Digest) -> Read<Documents> {
    Ok(row::get(view, documents_key(account, image))?.unwrap_or_default())
}

/// Returns the attached documents of an image that one of the account's current signers signed.
pub fn documents(
    view: &dyn View,
    account: &AccountName,
    image: &Digest,
) -> Read<Vec<VerifiedDocument>> {
    let Documents(stored) = stored_documents(view, account, image)?;
    if stored.is_empty() {
        return Ok(Vec::new());
    }
    let members = signer_set(view, account)?.members;
    let with_names = |document: VerifiedDocument<Digest>| {
        let VerifiedDocument { kind, digest, subject, blob, signers, signed_at } = document;
        let current = members.iter().filter(|(_, id)| signers.contains(id));
        let signers = current.map(|(name, _)| name.clone()).collect();
        VerifiedDocument { kind, digest, subject, blob, signers, signed_at }
    };
    Ok(stored.into_iter().map(with_names).filter(|it| !it.signers.is_empty()).collect())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::PutSigner { account, name, method, trusted_root } => {
            put_signer(work, account, name, method, *trusted_root, None)
        }
        Change::PutLimitedSigner { account, name, method, trusted_root, kinds } => {
            put_signer(work, account, name, method, *trusted_root, Some(kinds))
        }
        Change::DeleteSigner { account, name } => {
            let had_request = approval::discard(work, account, &WaiverId::Signer(name.clone()))?;
            let Some(known) = signer(&work.txn, account, name)? else {
                if had_request {
                    return Ok(Answer::Done);
                }
                return reject(RejectionCode::SignerNotFound, message::signer_not_found());
            };
            row::delete(&mut work.txn, signer_key(account, name))?;
            if known.kinds.is_some() {
                row::delete(&mut work.txn, kinds_key(account, name))?;
            }
            update_set(work, account)?;
            Ok(Answer::Done)
        }
        Change::Record(update) => record(work, update),
    }
}

fn put_signer(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    name: &str,
    method: &SigningMethod,
    trusted_root: Option<Digest>,
    kinds: Option<&TrustedKinds>,
) -> Result<Answer> {
    let mut settings =
        row::encode_borrowing::<TrustedSigner, _>(&(name, method, trusted_root), 512)?;
    if let Some(kinds) = kinds {
        settings.extend(row::encode_borrowing::<TrustedKinds, _>(kinds, 32)?);
    }
    let id = Digest::of(&settings);
    if let Some(known) = signer(&work.txn, account, name)?.filter(|known| known.row.id == id) {
        approval::discard(work, account, &WaiverId::Signer(name.to_owned()))?;
        return Ok(Answer::Signer(Box::new(known.row)));
    }

    let signer = TrustedSigner {
        name: name.to_owned(),
        method: method.clone(),
        trusted_root,
        id,
        last_updated: work.at(),
        updated_by: match &work.entry.caller {
            Caller::User { user, .. } => user.clone(),
            Caller::Node(node) => node.to_string(),
        },
    };

    if is_trusted_for_vex(kinds) && approval::is_required(work, account)? {
        approval::hold(work, account, HeldChange::Signer(signer.clone(), kinds.cloned()))?;
    } else {
        store_signer(work, account, &signer, kinds)?;
    }
    Ok(Answer::Signer(Box::new(signer)))
}

#[must_use]
pub fn is_trusted_for_vex(kinds: Option<&TrustedKinds>) -> bool {
    kinds.is_none_or(|kinds| kinds.0.contains(&Kind::Vex))
}

pub(crate) fn store_signer(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    new: &TrustedSigner,
    kinds: Option<&TrustedKinds>,
) -> Result<()> {
    let name = &new.name;
    let was_limited = signer(&work.txn, account, name)?.is_some_and(|known| known.kinds.is_some());
    match kinds {
        Some(kinds) => row::put(&mut work.txn, kinds_key(account, name), kinds)?,
        None if was_limited => row::delete(&mut work.txn, kinds_key(account, name))?,
        None => {}
    }

    approval::discard(work, account, &WaiverId::Signer(name.clone()))?;
    row::put(&mut work.txn, signer_key(account, name), new)?;
    update_set(work, account)
}

fn update_set(work: &mut Work<'_, '_>, account: &AccountName) -> Result<()> {
    let signers = signers(&work.txn, account)?;
    if signers.len() > SIGNERS_MAX {
        return reject(RejectionCode::Limit, message::too_many_signers(&SIGNERS_MAX));
    }
    let members = signers.into_iter().map(|signer| (signer.row.name, signer.row.id)).collect();
    let set = SignerSet { members, changed_at: Some(work.at()) };
    Ok(row::put(&mut work.txn, of_account(Keyspace::SignerSets, account), &set)?)
}

fn record(work: &mut Work<'_, '_>, update: &LookupUpdate) -> Result<Answer> {
    let LookupUpdate { account, digest, .. } = update;
    let Some(image) = image::brief(&work.txn, account, digest)? else { return Ok(Answer::Done) };
    if lookup(&work.txn, account, digest)? != update.replaces {
        return Ok(Answer::Superseded);
    }
    row::put(&mut work.txn, lookup_key(account, digest), &update.lookup)?;
    match update.documents.0.is_empty() {
        true => row::delete(&mut work.txn, documents_key(account, digest))?,
        false => row::put(&mut work.txn, documents_key(account, digest), &update.documents)?,
    }
    work.announce(Event::ImageChanged { account: account.clone(), digest: *digest });
    if update.reevaluate && image.result.is_some() {
        refresh::queue_reevaluation(work, account, digest)?;
    }
    Ok(Answer::Done)
}

/// Removes the rows of a deleted image.
pub(crate) fn forget_image(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
) -> Result<()> {
    if work.knows(LEVEL) {
        row::delete(&mut work.txn, lookup_key(account, digest))?;
        row::delete(&mut work.txn, documents_key(account, digest))?;
    }
    Ok(())
}
