//! The cluster CAs that sign node certificates.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::{event, node, version};
use kedge_model::cluster::Authority;
use kedge_model::command::{InstallAuthority, Response};
use kedge_model::limits::{AUTHORITIES_MAX, AUTHORITY_BYTES_MAX};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_storage::kv::View;

type Read<T> = std::result::Result<T, StateError>;

pub(crate) fn install(work: &mut Work<'_, '_>, command: &InstallAuthority) -> Result<Response> {
    for (what, bytes) in [("certificate", &command.certificate), ("key", &command.sealed_key)] {
        if !(1..=AUTHORITY_BYTES_MAX).contains(&bytes.len()) {
            return reject(
                RejectionCode::Limit,
                message::ca_size_invalid(&what, &AUTHORITY_BYTES_MAX),
            );
        }
    }
    let known = authorities(&work.txn)?;
    if known.iter().any(|known| known.digest == command.digest) {
        return reject(RejectionCode::AuthorityState, message::ca_exists());
    }
    if known.len() >= AUTHORITIES_MAX {
        return reject(RejectionCode::Limit, message::too_many_cas(&AUTHORITIES_MAX));
    }
    let first = match &command.first {
        Some(first) => {
            let node = node::first(work, first)?;
            version::raise(work, node.level)?;
            Some(node)
        }
        None => None,
    };
    let authority = Authority {
        digest: command.digest,
        certificate: command.certificate.clone(),
        sealed_key: command.sealed_key.clone(),
        created_at: work.at(),
    };
    let key = at::authority(work.index);
    row::put(&mut work.txn, key, &authority)?;
    record_ca_event(
        work,
        "system.cluster.authority.installed",
        &command.digest,
        message::ca_installed(),
    )?;
    Ok(first.map_or(Response::Done, |node| Response::Node(Box::new(node))))
}

pub(crate) fn retire(work: &mut Work<'_, '_>, digest: &[u8; 32]) -> Result<Response> {
    let known = row::page::<Authority>(&work.txn, at::authorities(), None, AUTHORITIES_MAX)?;
    let Some(position) = known.iter().position(|(_, known)| known.digest == *digest) else {
        return reject(RejectionCode::AuthorityState, message::ca_not_found());
    };
    if position == 0 {
        return reject(RejectionCode::AuthorityState, message::ca_still_signing());
    }
    work.txn.delete(known[position].0.clone()).map_err(StateError::from)?;
    record_ca_event(work, "system.cluster.authority.retired", digest, message::ca_retired())?;
    Ok(Response::Done)
}

fn record_ca_event(
    work: &mut Work<'_, '_>,
    kind: &'static str,
    digest: &[u8; 32],
    message: Message,
) -> Result<()> {
    let name = kedge_artifact::digest::Digest::from_bytes(*digest).to_string();
    let resource = ("authority", name.as_str());
    event::record_cluster_event(
        work,
        event::ClusterEvent { kind, resource, message, details: Vec::new() },
    )
}

/// Returns the CAs that are not retired, newest first. The first one signs, and all are trusted.
pub fn authorities(view: &dyn View) -> Read<Vec<Authority>> {
    row::all(view, &at::authorities())
}
