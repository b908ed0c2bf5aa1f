//! Names the owner of a lost document, and decides what dropping the document does to it.

use kedge_api::kedge::repairs::DocumentOwner;
use kedge_artifact::time::Timestamp;
use kedge_model::command::Command;
use kedge_model::decision::Status;
use kedge_model::{archive, decision, inventory, signature, source, stig, subscription};
use kedge_state::loss::{Object, Owner};

pub(super) enum Remedy {
    /// The object is a record of the past, or is replaced automatically.
    Keep,
    /// With a description of the effect.
    Delete(&'static str, Box<Command>),
    /// With the alternative.
    Refuse(&'static str),
}

impl Remedy {
    pub(super) const fn effect(&self) -> &'static str {
        match self {
            Self::Keep => "its content stays unavailable",
            Self::Delete(text, _) | Self::Refuse(text) => text,
        }
    }
}

pub(super) fn name(object: &Object) -> String {
    match object {
        Object::Image(image) => match image.tags.first() {
            Some(tag) => format!("image {} ({})", tag.full_tag(), image.digest.short()),
            None => format!("image {}", image.digest),
        },
        Object::Attachments(image) => format!("signatures and attestations of image {image}"),
        Object::ArchivedImage(image) => format!("archived image {image}"),
        Object::Source(source) => format!("source {}", source.name),
        Object::Policy(policy) => format!("policy {}", policy.id),
        Object::PolicyVersion(version) => {
            format!("version {} of policy {}", version.number, version.name)
        }
        Object::Verdict(verdict) => format!("verdict of {}", verdict.tag),
        Object::Vex(name) => format!("VEX document {name}"),
        Object::Decision(decision) => format!("decision {}", decision.id),
        Object::Signer(name) => format!("trusted root of signer {name}"),
        Object::Inventory(it) => format!("inventory {}/{}", it.cluster, it.namespace),
        Object::Stig(it) => format!("STIG evaluation {}", it.id),
        Object::Subscription(it) => {
            format!("watch of {}/{}", it.place.registry, it.place.repository)
        }
        Object::FirstTags(repository) => format!("first tag list of {repository}"),
        Object::Alert { tag } => format!("alert about {tag}"),
        Object::ReportRun { report } => format!("result of report {report}"),
        Object::ActiveFeeds => "active vulnerability data".to_owned(),
        Object::OtherFeeds => "inactive vulnerability data".to_owned(),
        Object::Other(kind) => (*kind).to_owned(),
    }
}

/// Returns an owner's name with its account.
pub(crate) fn describe(DocumentOwner { account, object, .. }: &DocumentOwner) -> String {
    account.as_ref().map_or_else(|| object.clone(), |account| format!("{object} in {account}"))
}

pub(super) fn remedy(owner: &Owner, now: Timestamp) -> Remedy {
    let account = owner.account.clone();
    let delete = |command: Command| Remedy::Delete("it is deleted", Box::new(command));

    match owner.object.clone() {
        Object::Image(image) => {
            delete(Command::DeleteImage { account, digest: image.digest, force: true })
        }
        Object::Attachments(digest) => {
            let command = Command::DeleteImage { account, digest, force: true };
            Remedy::Delete("the image is deleted", Box::new(command))
        }
        Object::ArchivedImage(digest) => {
            delete(archive::Change::Delete { account, digests: vec![digest], rule: None }.into())
        }
        Object::Source(row) => delete(source::Change::Delete { account, id: row.id }.into()),
        Object::Policy(policy) if policy.active => Remedy::Refuse(
            "the active policy cannot be dropped; run 'kedgectl policy update --force', or activate another",
        ),
        Object::Policy(policy) => delete(Command::DeletePolicy { account, id: policy.id }),
        Object::Vex(name) => delete(Command::DeleteVex { account, name }),
        Object::Decision(row) if matches!(row.status_at(now), Status::Active | Status::Pending) => {
            let revoke = decision::Change::Revoke { account, id: row.id };
            Remedy::Delete("it is revoked", Box::new(revoke.into()))
        }
        Object::Signer(name) => {
            let command = signature::Change::DeleteSigner { account, name };
            Remedy::Delete("the signer is deleted", Box::new(command.into()))
        }
        Object::Inventory(row) => {
            let inventory::Inventory { runtime, cluster, namespace, .. } = *row;
            let command =
                inventory::Change::Delete { account, runtime, cluster, namespace: Some(namespace) };
            Remedy::Delete("it is deleted until the agent's next report", Box::new(command.into()))
        }
        Object::Stig(row) => {
            delete(stig::Change::Delete { account, digest: row.digest, id: row.id }.into())
        }
        Object::Subscription(row) => delete(
            subscription::Change::Delete { account, kind: row.kind, place: row.place }.into(),
        ),
        Object::ActiveFeeds => {
            Remedy::Refuse("the active data cannot be dropped; sync or import the feeds")
        }
        Object::Decision(_)
        | Object::PolicyVersion(_)
        | Object::Verdict(_)
        | Object::FirstTags(_)
        | Object::Alert { .. }
        | Object::ReportRun { .. }
        | Object::OtherFeeds
        | Object::Other(_) => Remedy::Keep,
    }
}
