//! The owners of lost blobs, and the losses that an administrator has accepted.

use crate::apply::{Result, Work};
use crate::row::{self, Kind, StateError, decode};
use crate::{blobs, feed_sync};
use kedge_artifact::digest::Digest;
use kedge_model::alert::Alert;
use kedge_model::archive::ArchivedImage;
use kedge_model::decision::Decision;
use kedge_model::evaluation::Evaluation;
use kedge_model::image::Image;
use kedge_model::inventory::Inventory;
use kedge_model::loss::{Answer, Change};
use kedge_model::policy::{Policy, PolicyVersion};
use kedge_model::report::Run;
use kedge_model::source::Source;
use kedge_model::stig;
use kedge_model::subscription::Subscription;
use kedge_model::tokens::AccountName;
use kedge_model::vex::VexDocument;
use kedge_storage::keyspaces::{self, Key, KeyReader, Keyspace};
use kedge_storage::kv::View;
use std::collections::BTreeSet;

type Read<T> = std::result::Result<T, StateError>;

pub(crate) const KINDS: &[Kind] = &[];

/// A row that references lost blobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// Empty for a row of the whole cluster.
    pub account: AccountName,
    pub object: Object,
    pub lost: Vec<Digest>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Object {
    Image(Box<Image>),
    /// The signatures and attached documents of an image.
    Attachments(Digest),
    ArchivedImage(Digest),
    Source(Box<Source>),
    Policy(Box<Policy>),
    PolicyVersion(PolicyVersion),
    Verdict(Box<Evaluation>),
    Vex(String),
    Decision(Box<Decision>),
    Signer(String),
    Inventory(Box<Inventory>),
    Stig(Box<stig::Evaluation>),
    Subscription(Box<Subscription>),
    /// The tags that a watched repository had at first.
    FirstTags(String),
    Alert {
        tag: String,
    },
    ReportRun {
        report: String,
    },
    ActiveFeeds,
    OtherFeeds,
    /// With the name of the row type.
    Other(&'static str),
}

fn key(digest: &Digest) -> Key {
    Key::new(Keyspace::DroppedBlobs).fixed(digest.as_bytes())
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Drop(digest) => row::mark(&mut work.txn, key(digest))?,
        Change::Forget(digest) => row::delete(&mut work.txn, key(digest))?,
    }
    Ok(Answer::Done)
}

/// Returns the digest if this is the key of a dropped blob.
#[must_use]
pub fn dropped_in(key: &[u8]) -> Option<Digest> {
    KeyReader::new(Keyspace::DroppedBlobs, key)?.fixed().map(Digest::from_bytes)
}

pub fn dropped(view: &dyn View) -> Read<BTreeSet<Digest>> {
    let mut digests = BTreeSet::new();
    blobs::each_row(view, Keyspace::DroppedBlobs, |key, _| {
        digests.extend(dropped_in(key));
        Ok(())
    })?;
    Ok(digests)
}

/// Returns the rows that reference any of these blobs. Reads every row that has blobs.
pub fn owners(view: &dyn View, digests: &BTreeSet<Digest>) -> Read<Vec<Owner>> {
    let mut owners = Vec::new();
    if digests.is_empty() {
        return Ok(owners);
    }

    let active_feeds: BTreeSet<Digest> = feed_sync::active_blobs(view)?.into_iter().collect();
    for kind in row::kinds() {
        let Some(blobs) = kind.blobs else { continue };
        blobs::each_row(view, kind.keyspace, |key, value| {
            let mut lost = (blobs.of_row)(value)?;
            lost.retain(|digest| digests.contains(digest));
            if lost.is_empty() {
                return Ok(());
            }

            let (account, object) = read_owner(kind, key, value)?;
            if object == Object::OtherFeeds {
                let (active, other): (Vec<_>, Vec<_>) =
                    lost.into_iter().partition(|digest| active_feeds.contains(digest));
                lost = other;
                if !active.is_empty() {
                    owners.push(Owner {
                        account: account.clone(),
                        object: Object::ActiveFeeds,
                        lost: active,
                    });
                }
            }
            if !lost.is_empty() {
                owners.push(Owner { account, object, lost });
            }
            Ok(())
        })?;
    }
    Ok(owners)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "most keyspaces have no blobs")]
fn read_owner(kind: &Kind, key: &[u8], value: &[u8]) -> Read<(AccountName, Object)> {
    let has_account = kind.keyspace.owner() == keyspaces::Owner::Account;
    let mut reader = KeyReader::new(kind.keyspace, key).filter(|_| has_account);
    let account = reader.as_mut().and_then(KeyReader::text).unwrap_or_default();
    let other = Object::Other(kind.name);

    let object = match kind.keyspace {
        Keyspace::Images => Object::Image(Box::new(decode(value)?)),
        Keyspace::SignatureLookups | Keyspace::AttachedDocuments => {
            let image = reader.as_mut().and_then(KeyReader::fixed).map(Digest::from_bytes);
            image.map_or(other, Object::Attachments)
        }
        Keyspace::Archive => Object::ArchivedImage(decode::<ArchivedImage>(value)?.image.digest),
        Keyspace::Sources => Object::Source(Box::new(decode(value)?)),
        Keyspace::Policies => Object::Policy(Box::new(decode(value)?)),
        Keyspace::PolicyVersions => Object::PolicyVersion(decode(value)?),
        Keyspace::Evaluations => Object::Verdict(Box::new(decode(value)?)),
        Keyspace::VexDocuments => Object::Vex(decode::<VexDocument>(value)?.name),
        Keyspace::TriageDecisions => Object::Decision(Box::new(decode(value)?)),
        Keyspace::Signers => {
            reader.as_mut().and_then(KeyReader::text).map_or(other, Object::Signer)
        }
        Keyspace::Inventories => Object::Inventory(Box::new(decode(value)?)),
        Keyspace::StigEvaluations => Object::Stig(Box::new(decode(value)?)),
        Keyspace::Subscriptions => Object::Subscription(Box::new(decode(value)?)),
        Keyspace::WatchedRepositories => {
            let parts = reader.as_mut().and_then(|it| Some([it.text()?, it.text()?]));
            parts.map_or(other, |parts| Object::FirstTags(parts.join("/")))
        }
        Keyspace::Alerts => Object::Alert { tag: decode::<Alert>(value)?.tag },
        Keyspace::ReportRuns => Object::ReportRun { report: decode::<Run>(value)?.report },
        Keyspace::Feeds | Keyspace::FeedSegments | Keyspace::FeedHold => Object::OtherFeeds,
        _ => other,
    };
    Ok((AccountName(account), object))
}
