//! Checks that turn the early warnings of [`crate::system::warnings`] into findings.

use super::{Facts, Level, Report};
use crate::limits::{DEAD_LETTER_WARNING_DAYS, EXPIRY_WARNING_DAYS};
use crate::system::support::NodeResponse;
use crate::system::warnings::{Certificate, CertificateKind, expires_soon};
use kedge_artifact::time::{DAY_MS, Timestamp};

/// The maximum number of keys or accounts that a finding lists.
const LISTED_NAMES_MAX: usize = 5;

/// Joins the first names and counts the rest.
pub(super) fn join_names(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(LISTED_NAMES_MAX);
    let first = names.take(LISTED_NAMES_MAX).collect::<Vec<_>>().join(", ");
    if more > 0 { format!("{first} and {more} more") } else { first }
}

pub(super) fn clock(facts: &Facts, report: Report<'_>) {
    let ahead_ms = facts.warnings.clock_ahead_ms;
    if ahead_ms > 0 {
        let (now, guarded) = (facts.now, facts.now.plus_ms(-ahead_ms));
        let text = format!(
            "the clock jumped or the cluster was stopped: the clock shows {now}, but deletions \
             and scheduled reports still use the time {guarded}"
        );
        let advice = "if the leader's clock is wrong, correct it now; after one to two days of \
             operation, kedge trusts the clock and uses it to delete old data";
        report(Level::Warn, text, advice);
    }
}

pub(super) fn certificates(facts: &Facts, report: Report<'_>) {
    for NodeResponse { name, result, .. } in &facts.api_certificates {
        let name = format!("the TLS certificate of node {name}");
        match result {
            Ok(None) => {}
            Ok(Some(expires_ms)) => {
                let (kind, expires_at) = (CertificateKind::Api, Some(Timestamp(*expires_ms)));
                certificate(&Certificate { kind, name, expires_at }, facts.now, report);
            }
            Err(error) => {
                let advice =
                    "upgrade the node if it runs an older release; otherwise check its log";
                report(Level::Warn, format!("{name} was not checked: {error}"), advice);
            }
        }
    }
    for stored in &facts.warnings.certificates {
        certificate(stored, facts.now, report);
    }
}

fn certificate(certificate: &Certificate, now: Timestamp, report: Report<'_>) {
    let Certificate { kind, name, expires_at } = certificate;
    // An expired certificate of a single provider or registry does not stop the cluster.
    let (expired, advice) = match kind {
        CertificateKind::Api => (Level::Fail, "replace tls.certificate_file and tls.key_file"),
        CertificateKind::ClusterCa => (Level::Fail, "kedgectl cluster rotate-ca"),
        CertificateKind::IdentityProvider => {
            (Level::Warn, "update the identity provider with its current certificates")
        }
        CertificateKind::Registry => (Level::Warn, "update the registry with its current CA"),
    };
    match *expires_at {
        None => report(Level::Warn, format!("{name} cannot be parsed"), advice),
        Some(at) if at <= now => report(expired, format!("{name} expired at {at}"), advice),
        Some(at) if expires_soon(at, now) => {
            let days = (at.0 - now.0) / DAY_MS;
            let unit = if days == 1 { "day" } else { "days" };
            report(Level::Warn, format!("{name} expires in {days} {unit}, at {at}"), advice);
        }
        Some(_) => {}
    }
}

pub(super) fn keys(facts: &Facts, report: Report<'_>) {
    let expired = &facts.warnings.expired_keys;
    if !expired.is_empty() {
        let names = join_names(expired.iter().rev().map(|(at, name)| format!("{name} ({at})")));
        let advice = "replace the keys that are still needed, then delete the expired ones";
        report(Level::Warn, format!("these API keys have expired: {names}"), advice);
    }

    let keys = &facts.warnings.expiring_keys;
    if !keys.is_empty() {
        let names = join_names(keys.iter().map(|(at, name)| format!("{name} ({at})")));
        let text = format!("these API keys expire within {EXPIRY_WARNING_DAYS} days: {names}");
        report(Level::Warn, text, "create replacement keys, then revoke the old ones");
    }
}

pub(super) fn watches(facts: &Facts, report: Report<'_>) {
    let failing = &facts.warnings.failing_watches;
    if !failing.is_empty() {
        let names = join_names(failing.iter().cloned());
        let text = format!("new images may be missed in these repositories: {names}");
        let advice = "in each account, 'kedgectl event list --level error' shows the cause; for a \
             watched repository, 'kedgectl repo list' also does";
        report(Level::Warn, text, advice);
    }
}

pub(super) fn notifications(facts: &Facts, report: Report<'_>) {
    let failing = &facts.warnings.failing_endpoints;
    if !failing.is_empty() {
        let names = join_names(failing.iter().cloned());
        let text = format!("the latest delivery failed for these endpoints: {names}");
        let advice = "in each account, 'kedgectl notification list' shows the cause; fix or disable the \
             endpoint";
        report(Level::Warn, text, advice);
    }

    let dead = &facts.warnings.dead_letters;
    if !dead.is_empty() {
        let counts =
            join_names(dead.iter().map(|(account, count)| format!("{count} in {account}")));
        let text = format!(
            "notifications were dead-lettered in the last {DEAD_LETTER_WARNING_DAYS} days: {counts}"
        );
        let advice = "in each account, run 'kedgectl notification list --state dead', fix the endpoint, \
             then run 'kedgectl notification send --all ENDPOINT'";
        report(Level::Warn, text, advice);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::most_severe;
    use super::*;
    use kedge_cluster::NodeId;

    #[test]
    fn a_certificate_is_reported_from_30_days_before_it_expires() {
        let with = |result: Result<i64, &str>| {
            most_severe(|facts| {
                let result = result.map(|days| Some(facts.now.0 + days * DAY_MS));
                let (name, result) = ("one".to_owned(), result.map_err(str::to_owned));
                facts.api_certificates = vec![NodeResponse { node: NodeId(1), name, result }];
            })
        };
        let levels = [31, 30, 0].map(|days| with(Ok(days)).level);
        assert_eq!(levels, [Level::Ok, Level::Warn, Level::Fail]);
        assert!(with(Err("timeout")).message.contains("node one was not checked"));
    }
}
