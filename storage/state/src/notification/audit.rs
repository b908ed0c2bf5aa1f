//! Sends the audit log to the endpoints that an administrator has set up for it.

use super::{key, query, route};
use crate::access;
use crate::apply::{Refusal, Result, Work, cut, reject};
use crate::row::{self, StateError};
use kedge_artifact::text::wildcard;
use kedge_model::audit::{AuditRecord, CHANGES_LEVEL, EVENT_PREFIX};
use kedge_model::event::EventLevel;
use kedge_model::message;
use kedge_model::notification::{Endpoint, Preset, Resource, Selector, Target, Topic};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::View;

/// Bytes of a record's changes in a message, which must fit in one row with its delivery state.
const CHANGES_BYTES_MAX: usize = 8 << 10;

fn markers() -> Key {
    Key::new(Keyspace::AuditEndpoints).text(AccountName::ADMIN)
}

/// Returns true if the endpoint receives the audit log, so that only administrators may use it.
pub fn receives_audit_log(
    view: &dyn View,
    endpoint: &Endpoint,
) -> std::result::Result<bool, StateError> {
    Ok(endpoint.account.is_admin() && view.get(&markers().text(&endpoint.id).build())?.is_some())
}

/// Returns the selectors that can select records. Only for a SIEM does `*` include them.
fn selectors(endpoint: &Endpoint) -> impl Iterator<Item = &Selector> {
    let is_siem =
        matches!(endpoint.target, Target::Webhook { preset: Preset::Cef | Preset::Syslog, .. });
    let selects = move |selector: &&Selector| {
        let is_for_all = selector.event == "*" && selector.level.is_none();
        selector.event.starts_with(EVENT_PREFIX) || is_siem && is_for_all
    };
    endpoint.selectors.iter().filter(selects)
}

/// Records whether an endpoint receives the audit log after a change. `changed` is `None` for a deletion.
pub(super) fn update(
    work: &mut Work<'_, '_>,
    known: Option<&Endpoint>,
    changed: Option<&Endpoint>,
) -> Result<()> {
    if !work.knows(CHANGES_LEVEL) {
        return Ok(());
    }
    if let Some(known) = known
        && receives_audit_log(&work.txn, known)?
    {
        access::allow_global(work)?;
        row::delete(&mut work.txn, markers().text(&known.id))?;
    }

    let Some(endpoint) = changed.filter(|it| selectors(it).next().is_some()) else { return Ok(()) };
    let allowed = if endpoint.account.is_admin() {
        access::allow_global(work)
    } else {
        reject(RejectionCode::Forbidden, message::audit_selector_outside_admin())
    };

    // `*` means all that the user may read.
    match allowed {
        Ok(()) => Ok(row::mark(&mut work.txn, markers().text(&endpoint.id))?),
        Err(Refusal::Rejected(_)) if selectors(endpoint).all(|it| it.event == "*") => Ok(()),
        Err(refusal) => Err(refusal),
    }
}

/// Queues one message with the record for each endpoint that selects it.
pub(crate) fn forward(work: &mut Work<'_, '_>, record: &AuditRecord) -> Result<()> {
    if !work.knows(CHANGES_LEVEL) {
        return Ok(());
    }

    for marker in row::keys(&work.txn, &markers(), usize::MAX)? {
        let mut reader = KeyReader::new(Keyspace::AuditEndpoints, &marker);
        let id = reader.as_mut().and_then(|reader| reader.text().and_then(|_| reader.text()));
        let id = id.unwrap_or_default();
        let Some(endpoint) = query::endpoint(&work.txn, AccountName::admin(), &id)? else {
            continue;
        };

        let topic = topic(record);
        let selects = |selector: &Selector| {
            wildcard(&selector.event, &topic.event)
                && selector.level.is_none_or(|it| it == topic.level)
        };
        // The messages of a disabled endpoint wait, so that disabling it hides no change.
        if selectors(&endpoint).any(selects) {
            let mut state = query::state(&work.txn, &endpoint.account, &id)?.unwrap_or_default();
            let due = (String::new(), work.at());
            route::add(work, (&endpoint, &mut state), due, topic)?;
            row::put(&mut work.txn, key::state(&endpoint.account, &id), &state)?;
        }
    }
    Ok(())
}

fn topic(record: &AuditRecord) -> Topic {
    let AuditRecord { number, at, user, account, origin, subject, outcome, changes, .. } = record;
    let changes: Vec<String> = changes
        .iter()
        .map(|it| format!("{}: {}: '{}' -> '{}'", it.object, it.field, it.before, it.after))
        .collect();

    let details = [
        ("at", at.to_string()),
        ("user", user.clone()),
        ("api_key", record.api_key.clone()),
        ("address", origin.address.clone()),
        ("request_id", origin.request_id.clone()),
        ("path", origin.path.clone()),
        ("outcome", outcome.clone()),
        ("changes", cut(&changes.join("; "), CHANGES_BYTES_MAX)),
    ];
    let details = details.into_iter().filter(|(_, value)| !value.is_empty());

    Topic {
        event: format!("{EVENT_PREFIX}{}", origin.operation),
        level: if outcome == "done" { EventLevel::Info } else { EventLevel::Error },
        message: origin.operation.replace('_', " "),
        resource_kind: "audit_record".to_owned(),
        count: 1,
        resources: vec![Resource {
            account: account.clone(),
            id: number.to_string(),
            note: subject.clone(),
        }],
        details: details.map(|(name, value)| (name.to_owned(), value)).collect(),
        vulnerabilities: Vec::new(),
        has_more: false,
    }
}
