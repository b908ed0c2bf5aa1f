//! Keys of alerts, action plans, annotations and corrections.

use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};

/// An account's open or closed alerts.
#[must_use]
pub fn alerts(account: &AccountName, is_closed: bool) -> Key {
    Key::new(Keyspace::Alerts).text(&account.0).byte(u8::from(is_closed))
}

/// One alert; keys sort newest first.
#[must_use]
pub fn alert(account: &AccountName, is_closed: bool, number: u64) -> Key {
    alerts(account, is_closed).newest_first(number)
}

/// Index: alert numbers by tag and policy.
#[must_use]
pub fn alerts_by_tag(account: &AccountName) -> Key {
    Key::new(Keyspace::AlertsByTag).text(&account.0)
}

/// Index: the alert number for one tag and policy.
#[must_use]
pub fn alert_of(account: &AccountName, tag: &str, policy: &str) -> Key {
    alerts_by_tag(account).text(tag).text(policy)
}

#[must_use]
pub fn action_plans(account: &AccountName) -> Key {
    Key::new(Keyspace::ActionPlans).text(&account.0)
}

/// One action plan; keys sort newest first.
#[must_use]
pub fn action_plan(account: &AccountName, number: u64) -> Key {
    action_plans(account).newest_first(number)
}

#[must_use]
pub fn account_annotations(account: &AccountName) -> Key {
    Key::new(Keyspace::Annotations).text(&account.0)
}

#[must_use]
pub fn annotations(account: &AccountName, digest: &Digest) -> Key {
    account_annotations(account).fixed(digest.as_bytes())
}

#[must_use]
pub fn annotation(account: &AccountName, digest: &Digest, number: u64) -> Key {
    annotations(account, digest).number(number)
}

/// Index: annotations by expiry.
#[must_use]
pub fn annotation_ends() -> Key {
    Key::new(Keyspace::AnnotationEnds)
}

/// Index: one annotation with an expiry.
#[must_use]
pub fn annotation_end(end: Timestamp, account: &AccountName, digest: &Digest, number: u64) -> Key {
    let key = annotation_ends().signed(end.0).text(&account.0);
    key.fixed(digest.as_bytes()).number(number)
}

/// Index: annotations for a vulnerability, whose ID is stored in uppercase.
#[must_use]
pub fn annotations_about(account: &AccountName, vulnerability: &str) -> Key {
    let of_account = Key::new(Keyspace::AnnotationsAbout).text(&account.0);
    of_account.text(&vulnerability.to_ascii_uppercase())
}

/// Index: the images from which annotations were carried over to `to`.
#[must_use]
pub fn annotations_carried(account: &AccountName, to: &Digest) -> Key {
    Key::new(Keyspace::AnnotationsCarried).text(&account.0).fixed(to.as_bytes())
}

#[must_use]
pub fn corrections(account: &AccountName) -> Key {
    Key::new(Keyspace::Corrections).text(&account.0)
}

#[must_use]
pub fn correction(account: &AccountName, number: u64) -> Key {
    corrections(account).number(number)
}
