//! Searches the audit log from the newest record to the oldest.

use crate::limits::AUDIT_SEARCH_MAX;
use kedge_api::kedge::audit::AuditOutcome;
use kedge_cluster::Handle;
use kedge_model::audit::AuditRecord;
use kedge_state::audit as state;
use kedge_state::row::StateError;

/// A record must match every field that is set.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Filter {
    pub(super) username: Option<String>,
    pub(super) outcome: Option<AuditOutcome>,
    /// In lowercase.
    pub(super) text: Option<String>,
    pub(super) period: super::Period,
}

impl Filter {
    fn matches(&self, record: &AuditRecord) -> bool {
        let origin = &record.origin;
        let fields = [
            &record.account.0,
            &origin.address,
            &origin.request_id,
            &origin.operation,
            &origin.path,
            &record.subject,
            &record.api_key,
        ];
        let changes = record.changes.iter();
        let changes = changes.flat_map(|it| [&it.object, &it.field, &it.before, &it.after]);
        let contains = |text: &str| {
            fields.into_iter().chain(changes.clone()).any(|it| it.to_lowercase().contains(text))
        };

        let outcome =
            if record.outcome == "done" { AuditOutcome::Done } else { AuditOutcome::Rejected };
        self.username.as_ref().is_none_or(|username| *username == record.user)
            && self.outcome.is_none_or(|expected| expected == outcome)
            && self.period.has_begun(record.at)
            && self.period.has_not_ended(record.at)
            && self.text.as_deref().is_none_or(contains)
    }
}

/// Returns the newest matching records before a number, oldest first, and the number at which to
/// continue if older records were not searched.
pub(super) fn newest(
    handle: &Handle,
    filter: &Filter,
    before: Option<u64>,
    limit: usize,
) -> Result<(Vec<AuditRecord>, Option<u64>), StateError> {
    handle.read(|view| {
        let dropped = state::dropped_through(view)?;
        let latest = state::latest(view, 1)?.pop().map_or(0, |record| record.number);
        // The records in `dropped + 1..=unread` remain to be searched. Their numbers have no gaps.
        let mut unread = before.map_or(latest, |number| number.saturating_sub(1).min(latest));
        let floor = dropped.max(unread.saturating_sub(AUDIT_SEARCH_MAX));
        let mut found: Vec<AuditRecord> = Vec::new();
        while unread > floor && found.len() < limit {
            let start = floor.max(unread.saturating_sub(limit as u64));
            let mut batch = state::after(view, start, limit)?;
            batch.retain(|record| record.number <= unread && filter.matches(record));
            found.extend(batch.into_iter().rev().take(limit - found.len()));
            unread = found.get(limit - 1).map_or(start, |oldest| oldest.number - 1);
        }
        found.reverse();
        Ok((found, (unread > dropped).then_some(unread + 1)))
    })
}
