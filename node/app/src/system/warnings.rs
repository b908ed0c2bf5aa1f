//! Early warnings for `doctor` and the metrics: expiring keys and certificates, undelivered
//! notifications, failing watches, and a clock that has jumped.

use crate::Context;
use crate::activity::notifications::anchore::target_status;
use crate::error::AppError;
use crate::limits::{DEAD_LETTER_WARNING_DAYS, EXPIRY_WARNING_DAYS, WARNINGS_CACHE_TTL};
use kedge_api::kedge::notifications::TargetStatus;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_cluster::Handle;
use kedge_identity::certificates::{expiry_ms, pem_expiries_ms};
use kedge_model::account::AccountState;
use kedge_model::limits::PAGE_ROWS_MAX;
use kedge_model::notification::{Delivery, DeliveryState};
use kedge_model::provider::Protocol;
use kedge_model::subscription::{SubscriptionKind, SubscriptionState};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{
    account, authority, clock, key, notification, provider, reach, registry, subscription, user,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;

/// The expiry of the certificate that a node's REST API serves. Clones share the value.
#[derive(Debug, Clone, Default)]
pub struct ServedCertificate(Arc<Mutex<Option<i64>>>);

impl ServedCertificate {
    /// Sets the expiry, in milliseconds since 1970.
    pub fn set(&self, expires_ms: i64) {
        *self.0.lock() = Some(expires_ms);
    }

    /// Returns the expiry, or `None` without TLS.
    #[must_use]
    pub fn expires_ms(&self) -> Option<i64> {
        *self.0.lock()
    }
}

/// Runtime state is not a setting, so it never makes two configurations differ.
impl PartialEq for ServedCertificate {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for ServedCertificate {}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateKind {
    /// TLS of a node's REST API.
    Api,
    /// The CA of the nodes' peer certificates.
    ClusterCa,
    /// The CA or the SAML signing certificate of an identity provider.
    IdentityProvider,
    /// The CA of a registry.
    Registry,
}

impl CertificateKind {
    pub const ALL: [Self; 4] = [Self::Api, Self::ClusterCa, Self::IdentityProvider, Self::Registry];

    /// Returns the metric label.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Api => "api",
            Self::ClusterCa => "cluster_ca",
            Self::IdentityProvider => "identity_provider",
            Self::Registry => "registry",
        }
    }
}

/// A certificate, or a bundle of certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    pub kind: CertificateKind,
    /// The description of the certificate in messages.
    pub name: String,
    /// `None` if the certificate cannot be parsed.
    pub expires_at: Option<Timestamp>,
}

/// Problems that need attention before they cause an outage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Warnings {
    /// Expiry and name of the API keys that expire within [`EXPIRY_WARNING_DAYS`], earliest first.
    pub expiring_keys: Vec<(Timestamp, String)>,
    /// Expiry and name of the expired API keys that are neither revoked nor deleted, earliest first.
    pub expired_keys: Vec<(Timestamp, String)>,
    /// All certificates in the replicated state.
    pub certificates: Vec<Certificate>,
    /// Notifications that were dead-lettered within [`DEAD_LETTER_WARNING_DAYS`], by account.
    pub dead_letters: Vec<(AccountName, u64)>,
    /// The enabled notification endpoints whose latest delivery failed, with their accounts.
    pub failing_endpoints: Vec<String>,
    /// The repositories in which the latest check of a watch or a followed tag failed, with their accounts.
    pub failing_watches: Vec<String>,
    /// How far the clock is ahead of the guarded time, in milliseconds.
    pub clock_ahead_ms: i64,
}

/// The latest warnings and their collection time. Locked during a collection.
pub(crate) type Cache = tokio::sync::Mutex<Option<(Instant, Arc<Warnings>)>>;

/// Returns true if `at` is in the past or at most [`EXPIRY_WARNING_DAYS`] away.
pub(crate) fn expires_soon(at: Timestamp, now: Timestamp) -> bool {
    at <= now.plus_ms(EXPIRY_WARNING_DAYS * DAY_MS)
}

/// Returns the next expiry in a bundle, or `None` if a certificate cannot be parsed. Bundles keep
/// expired certificates after a rotation, so these count only if no valid certificate is left.
fn next_expiry(bundle: Vec<Option<i64>>, now: Timestamp) -> Option<Timestamp> {
    let all: Vec<i64> = bundle.into_iter().collect::<Option<_>>()?;
    let next = all.iter().filter(|at| **at > now.0).min();
    next.or(all.iter().max()).copied().map(Timestamp)
}

/// Returns warnings that are at most [`WARNINGS_CACHE_TTL`] old.
///
/// # Errors
/// Fails if the state cannot be read.
pub async fn recent_warnings(cx: &Context) -> Result<Arc<Warnings>, AppError> {
    load(cx, true).await
}

pub(crate) async fn load(cx: &Context, may_reuse: bool) -> Result<Arc<Warnings>, AppError> {
    let mut cache = cx.monitoring.warnings.lock().await;
    let recent = cache.as_ref().filter(|(at, _)| may_reuse && at.elapsed() < WARNINGS_CACHE_TTL);
    if let Some((_, warnings)) = recent {
        return Ok(Arc::clone(warnings));
    }
    let now = cx.now();
    let warnings = Arc::new(cx.read_blocking(move |handle| collect(handle, now)).await?);
    *cache = Some((Instant::now(), Arc::clone(&warnings)));
    Ok(warnings)
}

fn collect(handle: &Handle, now: Timestamp) -> Result<Warnings, StateError> {
    let mut accounts = handle.read(account::list)?;
    accounts.retain(|account| account.state == AccountState::Enabled);
    let accounts: Vec<AccountName> = accounts.into_iter().map(|account| account.name).collect();
    let mut warnings = Warnings {
        certificates: certificates(handle, &accounts, now)?,
        clock_ahead_ms: now.0 - handle.read(|view| clock::guarded(view, now))?.0,
        ..Warnings::default()
    };
    for account in accounts {
        warnings.expiring_keys.extend(expiring_keys(handle, &account, now)?);
        warnings.failing_endpoints.extend(failing_endpoints(handle, &account)?);
        warnings.failing_watches.extend(failing_watches(handle, &account)?);
        match dead_letter_count(handle, &account, now)? {
            0 => {}
            count => warnings.dead_letters.push((account, count)),
        }
    }
    warnings.expiring_keys.sort();
    warnings.expired_keys = warnings.expiring_keys.extract_if(.., |(at, _)| *at <= now).collect();
    Ok(warnings)
}

fn expiring_keys(
    handle: &Handle,
    account: &AccountName,
    now: Timestamp,
) -> Result<Vec<(Timestamp, String)>, StateError> {
    let mut found = Vec::new();
    for user in handle.read(|view| user::users(view, account))? {
        for (key, _) in handle.read(|view| key::of_user(view, &user.name))? {
            // A key that is valid for less than a day, such as for one build, is meant to expire.
            let is_temporary = key.expires_at < key.created_at.plus_ms(DAY_MS);
            if !key.is_revoked && !is_temporary && expires_soon(key.expires_at, now) {
                found.push((key.expires_at, format!("{} of user {}", key.name, key.user)));
            }
        }
    }
    Ok(found)
}

fn failing_endpoints(handle: &Handle, account: &AccountName) -> Result<Vec<String>, StateError> {
    let mut found = Vec::new();
    for endpoint in handle.read(|view| notification::endpoints(view, account))? {
        let state = handle.read(|view| notification::state(view, account, &endpoint.id))?;
        if endpoint.is_enabled && target_status(state.as_ref()) == TargetStatus::Unhealthy {
            let is_named = !endpoint.description.is_empty();
            let name = if is_named { &endpoint.description } else { &endpoint.id };
            found.push(format!("{name} in {account}"));
        }
    }
    Ok(found)
}

fn failing_watches(handle: &Handle, account: &AccountName) -> Result<Vec<String>, StateError> {
    let mut repositories = BTreeMap::new();
    for kind in [SubscriptionKind::RepoUpdate, SubscriptionKind::TagUpdate] {
        let watches = handle.read(|view| subscription::list(view, account, kind))?;
        let active = watches.iter().filter(|watch| watch.state == SubscriptionState::Active);
        let places = active.map(|watch| watch.place.without_tag());
        repositories.extend(places.map(|place| (place.name(), place)));
    }

    let mut failing = Vec::new();
    for (name, place) in repositories {
        let status = handle.read(|view| subscription::repository(view, account, &place))?;
        if status.is_some_and(|status| status.failure.is_some()) {
            failing.push(format!("{name} in {account}"));
        }
    }
    Ok(failing)
}

fn dead_letter_count(
    handle: &Handle,
    account: &AccountName,
    now: Timestamp,
) -> Result<u64, StateError> {
    let endpoints = handle.read(|view| notification::endpoints(view, account))?;
    let since = now.plus_ms(-DEAD_LETTER_WARNING_DAYS * DAY_MS);
    // A message to a deleted endpoint cannot be sent again.
    let is_reported = |message: &&Delivery| {
        message.state == DeliveryState::Dead
            && message.last.as_ref().is_some_and(|last| last.at > since)
            && endpoints.iter().any(|endpoint| endpoint.id == message.endpoint)
    };
    let (mut after, mut count) = (None, 0);
    loop {
        let page =
            handle.read(|view| notification::deliveries(view, account, after, PAGE_ROWS_MAX))?;
        let Some(last) = page.last() else { return Ok(count) };
        after = Some(last.number);
        count += page.iter().filter(is_reported).count() as u64;
    }
}

fn certificates(
    handle: &Handle,
    accounts: &[AccountName],
    now: Timestamp,
) -> Result<Vec<Certificate>, StateError> {
    let mut found = Vec::new();
    let mut add = |kind, name: String, bundle: Vec<Option<i64>>| {
        if !bundle.is_empty() {
            found.push(Certificate { kind, name, expires_at: next_expiry(bundle, now) });
        }
    };
    // Only the newest CA signs; older ones are retired automatically.
    if let Some(authority) = handle.read(authority::authorities)?.first() {
        let name = "the cluster CA certificate".to_owned();
        add(CertificateKind::ClusterCa, name, vec![expiry_ms(&authority.certificate)]);
    }
    for provider in handle.read(provider::list)? {
        let kind = CertificateKind::IdentityProvider;
        let name = format!("a CA certificate of identity provider {}", provider.name);
        add(kind, name, pem_expiries_ms(&provider.certificates));
        if let Protocol::Saml(saml) = &provider.protocol {
            let name = format!("a signing certificate of identity provider {}", provider.name);
            add(kind, name, saml.certificates.iter().map(|der| expiry_ms(der)).collect());
        }
    }
    for account in accounts {
        for entry in handle.read(|view| registry::list(view, account))? {
            let settings = handle.read(|view| reach::get(view, account, &entry.registry))?;
            let pem = settings.unwrap_or_default().certificates;
            let name = format!("a CA certificate of registry {} in {account}", entry.registry);
            add(CertificateKind::Registry, name, pem_expiries_ms(&pem));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_expires_with_its_next_valid_certificate() {
        let next = |bundle: &[Option<i64>]| next_expiry(bundle.to_vec(), Timestamp(10));
        assert_eq!(next(&[Some(5), Some(30), Some(20)]), Some(Timestamp(20)));
        assert_eq!(next(&[Some(5), Some(7)]), Some(Timestamp(7)));
        assert_eq!(next(&[Some(30), None]), None);
    }
}
