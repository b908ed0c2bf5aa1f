//! Compares the rows that a command writes with their earlier values.
//!
//! The result is replicated state, and contains the names of fields and variants. Never rename those in
//! the rows that [`OBJECTS`] lists. A new field or row may appear only from a new cluster version.

use crate::apply::cut;
use crate::group;
use crate::row::{self, Row, StateError};
use kedge_artifact::digest::Digest;
use kedge_model::audit::FieldChange;
use kedge_model::limits::{AUDIT_CHANGES_BYTES_MAX, AUDIT_TEXT_BYTES_MAX, AUDIT_VALUE_BYTES_MAX};
use kedge_model::{
    account, admission, annotation, approval, archive, audit, build, correction, decision,
    exception, exposure, feed, inventory, key, lifecycle, notification, own_role, policy, provider,
    reach, registry, retention, role, signature, subscription, team, team_role, triage, trust,
    worker,
};
use kedge_storage::keyspaces::{KeyReader, Keyspace, Owner};
use kedge_storage::kv::{Batch, View};
use serde::Deserialize as _;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Fields that repeat the record's time or user, or that only kedge uses.
const OMITTED: [&str; 14] = [
    "data_key",
    "coverage",
    "history",
    "is_settled",
    "is_reminded",
    "created_at",
    "last_updated",
    "updated_at",
    "updated_by",
    "password_updated_at",
    "granted_at",
    "granted_by",
    "revision",
    "version",
];

/// Fields that hold a secret, encrypted or hashed.
const SECRETS: [&str; 7] =
    ["password_hash", "hash", "key_hash", "secret", "sealed", "sealed_password", "sealed_token"];

/// A kind of row whose changes are recorded.
struct Object {
    keyspace: Keyspace,
    kind: &'static str,
    /// JSON pointers to the parts of the name. Without any, the key has the name.
    names: &'static [&'static str],
    /// Returns the row in stored bytes, or the value that applies without a row.
    read: fn(Option<&[u8]>) -> Option<Value>,
}

fn stored<R: Row>(bytes: Option<&[u8]>) -> Option<Value> {
    serde_json::to_value(row::decode::<R>(bytes?).ok()?).ok()
}

fn stored_or_default<R: Row + Default>(bytes: Option<&[u8]>) -> Option<Value> {
    stored::<R>(bytes).or_else(|| serde_json::to_value(R::default()).ok())
}

/// The requested change is recorded when it takes effect.
fn requester(bytes: Option<&[u8]>) -> Option<Value> {
    let request = row::decode::<approval::Request>(bytes?).ok()?;
    Some(serde_json::json!({"requested_by": request.by}))
}

const fn object<R: Row>(kind: &'static str, names: &'static [&'static str]) -> Object {
    Object { keyspace: R::KEYSPACE, kind, names, read: stored::<R> }
}

const fn settings<R: Row + Default>(kind: &'static str) -> Object {
    Object { keyspace: R::KEYSPACE, kind, names: &[], read: stored_or_default::<R> }
}

const OBJECTS: &[Object] = &[
    object::<account::Account>("account", &["/name"]),
    object::<account::User>("user", &["/name"]),
    object::<role::RoleMember>("role grant", &["/user", "/role", "/account"]),
    object::<own_role::CustomRole>("role", &["/name"]),
    object::<own_role::CustomGrants>("custom roles of", &["/user"]),
    object::<kedge_model::group::Group>("group", &["/name"]),
    object::<kedge_model::group::Membership>("groups of", &["/user"]),
    object::<team_role::TeamGrant>(
        "team role grant",
        &["/of/holder/User", "/of/holder/Group", "/of/role", "/of/team"],
    ),
    object::<key::ApiKey>("API key", &["/user", "/name"]),
    object::<provider::Provider>("identity provider", &["/name"]),
    object::<trust::TrustRule>("trust rule", &["/name"]),
    object::<worker::WorkerKey>("worker key", &["/name"]),
    object::<registry::Registry>("registry", &["/registry"]),
    object::<reach::Reach>("registry", &[]),
    object::<policy::Policy>("policy", &["/name"]),
    object::<signature::TrustedSigner>("signer", &["/name"]),
    object::<signature::TrustedKinds>("trusted kinds of signer", &[]),
    object::<admission::Webhook>("admission webhook", &["/name"]),
    object::<admission::Registration>("admission webhook", &[]),
    object::<notification::Endpoint>("notification endpoint", &["/description"]),
    object::<notification::KindState>("endpoint type", &["/kind"]),
    object::<subscription::Subscription>(
        "subscription",
        &["/place/registry", "/place/repository", "/place/tag", "/kind"],
    ),
    object::<decision::Decision>("decision", &["/id"]),
    object::<exception::Exception>("exception", &["/id"]),
    object::<annotation::Annotation>("annotation", &["/subject/vulnerability", "/digest"]),
    object::<correction::Correction>("correction", &["/number"]),
    object::<kedge_model::vex::VexDocument>("VEX document", &["/name"]),
    Object { read: requester, ..object::<approval::Request>("request for approval of", &[]) },
    object::<team::Team>("team", &["/name"]),
    object::<feed::Driver>("feed", &["/name"]),
    object::<archive::Rule>("archive rule", &["/id"]),
    object::<lifecycle::LifecyclePolicy>("lifecycle policy", &["/settings/name"]),
    object::<inventory::RunningAnalysis>("analysis of running images", &[]),
    settings::<team::TeamRules>("team rules"),
    settings::<triage::Settings>("finding settings"),
    settings::<approval::Settings>("approval settings"),
    settings::<exposure::Settings>("exposure settings"),
    settings::<build::Settings>("build settings"),
    settings::<retention::Settings>("retention settings"),
    settings::<audit::Retention>("audit"),
];

/// The state before and after a command.
#[derive(Clone, Copy)]
pub(super) struct States<'a> {
    pub(super) before: &'a dyn View,
    pub(super) after: &'a dyn View,
}

/// Returns the changed fields. Adding an image also creates subscriptions, which are listed only if
/// `is_of_subscription`.
pub(super) fn of(
    states: States<'_>,
    writes: &Batch,
    is_of_subscription: bool,
) -> Result<Vec<FieldChange>, StateError> {
    let mut changes = Vec::new();
    for (key, after) in writes.iter() {
        changes.extend(of_domain(states.before, key, after.is_some())?);

        let Some(object) = OBJECTS.iter().find(|object| object.has(key)) else { continue };
        let before = states.before.get(key)?;
        if before.is_some() || is_of_subscription || object.keyspace != Keyspace::Subscriptions {
            changes.extend(object.compare(states, key, [before.as_deref(), after]));
        }
    }
    Ok(within_limit(changes))
}

/// The allowed domains of an identity provider are keys without a row.
fn of_domain(
    before: &dyn View,
    key: &[u8],
    exists: bool,
) -> Result<Option<FieldChange>, StateError> {
    let Some(mut reader) = KeyReader::new(Keyspace::ProviderDomains, key) else { return Ok(None) };
    let object = format!("identity provider {}", reader.text().unwrap_or_default());
    let domain = reader.text().unwrap_or_default();

    let existed = before.get(key)?.is_some();
    let [before, after] =
        [existed, exists].map(|is_set| if is_set { &domain } else { "" }.to_owned());
    Ok((existed != exists).then(|| FieldChange { object, field: "domain".into(), before, after }))
}

/// Keeps the changes that fit in a record, and adds the number of the others.
#[must_use]
pub fn within_limit(mut changes: Vec<FieldChange>) -> Vec<FieldChange> {
    let mut bytes = 0;
    let fits = |change: &&FieldChange| {
        bytes +=
            change.object.len() + change.field.len() + change.before.len() + change.after.len();
        bytes <= AUDIT_CHANGES_BYTES_MAX
    };
    let kept_count = changes.iter().take_while(fits).count();

    let omitted_count = changes.split_off(kept_count).len();
    changes.extend((omitted_count > 0).then(|| FieldChange {
        object: "audit record".to_owned(),
        field: "omitted_changes".to_owned(),
        before: String::new(),
        after: omitted_count.to_string(),
    }));
    changes
}

impl Object {
    fn has(&self, key: &[u8]) -> bool {
        // Several kinds of row share the system keyspace.
        key.first() == Some(&(self.keyspace as u8))
            && (self.keyspace != Keyspace::System || key == super::retention::key().build())
    }

    fn name(&self, key: &[u8], row: &Value) -> String {
        let mut reader = KeyReader::new(self.keyspace, key);
        let mut parts = std::iter::from_fn(|| reader.as_mut()?.text());
        let account = if self.keyspace.owner() == Owner::Account { parts.next() } else { None };

        let mut words = vec![self.kind.to_owned()];
        if self.names.is_empty() {
            words.extend(parts);
        }
        words.extend(self.names.iter().filter_map(|pointer| row.pointer(pointer)).map(text));
        words.extend(account.map(|account| format!("in {account}")));

        words.retain(|word| !word.is_empty());
        cut(&words.join(" "), AUDIT_TEXT_BYTES_MAX)
    }

    fn compare(
        &self,
        states: States<'_>,
        key: &[u8],
        rows: [Option<&[u8]>; 2],
    ) -> Vec<FieldChange> {
        let [before, after] = rows.map(|bytes| Some(readable(states, "", (self.read)(bytes)?)));
        let Some(row) = after.as_ref().or(before.as_ref()) else { return Vec::new() };
        let object = self.name(key, row);

        let [before, after] = [before, after].map(|row| {
            let mut fields = BTreeMap::new();
            flatten(String::new(), row.unwrap_or_default(), &mut fields);
            fields
        });
        let fields: BTreeSet<&String> = before.keys().chain(after.keys()).collect();

        let change = |field: &String| {
            let values = [&before, &after].map(|row| row.get(field).unwrap_or(&Value::Null));
            let [before, after] = shown(field, values)?;
            Some(FieldChange { object: object.clone(), field: field.clone(), before, after })
        };
        fields.into_iter().filter_map(change).collect()
    }
}

/// Removes the omitted fields, replaces bytes and the IDs of groups with text, and spells roles as users do.
fn readable(states: States<'_>, field: &str, value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut fields: BTreeMap<String, Value> = fields.into_iter().collect();
            fields.retain(|name, _| !OMITTED.contains(&name.as_str()));

            let convert = |(name, value): (String, Value)| {
                let value = readable(states, &name, value);
                (name, value)
            };
            Value::Object(fields.into_iter().map(convert).collect())
        }
        Value::Array(items) => {
            let bytes: Option<Vec<u8>> =
                items.iter().map(|item| u8::try_from(item.as_u64()?).ok()).collect();
            match bytes.filter(|bytes| !bytes.is_empty()) {
                Some(bytes) => group_name(states, field, &bytes)
                    .unwrap_or_else(|| Digest::of(&bytes).to_string())
                    .into(),
                None => items.into_iter().map(|item| readable(states, field, item)).collect(),
            }
        }
        Value::String(_) if ["role", "scope"].contains(&field) => {
            account::Role::deserialize(&value)
                .map_or_else(|_| value.clone(), |it| it.as_str().into())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

fn group_name(states: States<'_>, field: &str, bytes: &[u8]) -> Option<String> {
    let id = bytes.try_into().ok().filter(|_| field.eq_ignore_ascii_case("group"))?;
    let group = [states.after, states.before].into_iter().find_map(|it| group::get(it, id).ok()?);
    Some(group?.name)
}

fn flatten(path: String, value: Value, fields: &mut BTreeMap<String, Value>) {
    let Value::Object(inner) = value else {
        fields.insert(if path.is_empty() { "value".to_owned() } else { path }, value);
        return;
    };

    for (name, value) in inner {
        flatten(if path.is_empty() { name } else { format!("{path}.{name}") }, value, fields);
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Array(items) if items.is_empty() => String::new(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string(),
    }
}

/// Returns the texts of a field before and after, or `None` if it is unchanged.
fn shown(field: &str, values: [&Value; 2]) -> Option<[String; 2]> {
    let mut texts = values.map(text);
    if texts[0] == texts[1] {
        return None;
    }

    let name = field.rsplit('.').next().unwrap_or(field);
    let is_url = name.ends_with("url") || name == "proxy";
    if SECRETS.contains(&name) || is_url && texts.iter().any(|url| url.contains(['@', '?'])) {
        let is_set = |text: &String| !text.is_empty() && text != account::NO_PASSWORD;
        let [was_set, is_set] = texts.each_ref().map(is_set);
        let before = if was_set { "(secret)" } else { "" };
        let after = if is_set { "(new secret)" } else { "" };
        return (was_set || is_set).then(|| [before.to_owned(), after.to_owned()]);
    }

    // Of two long lists, the items that differ are more useful than the first items.
    if let [Value::Array(before), Value::Array(after)] = values
        && texts.iter().any(|text| text.len() > AUDIT_VALUE_BYTES_MAX)
    {
        texts = [(before, after), (after, before)].map(|(items, others)| {
            let own: Value = items.iter().filter(|item| !others.contains(item)).cloned().collect();
            format!("… {own}")
        });
    }
    Some(texts.map(|text| cut(&text, AUDIT_VALUE_BYTES_MAX)))
}
