//! Gauges of the early warnings.

use super::whole;
use kedge_app::Context;
use kedge_app::system::warnings;
use kedge_app::system::warnings::CertificateKind;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use std::collections::BTreeMap;

/// The label of this node's peer certificate, which is short-lived and renewed automatically.
const PEER: &str = "peer";

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Kind {
    kind: &'static str,
}

#[derive(Default)]
pub(super) struct Warnings {
    certificates: Family<Kind, Gauge>,
    expiring_keys: Gauge,
    dead_letters: Gauge,
    clock_ahead: Gauge,
}

impl Warnings {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let gauges = Self::default();
        let help = "When the next certificate of a kind expires, in Unix time";
        let certificates = gauges.certificates.clone();
        registry.register_with_unit(
            "certificate_expiry_timestamp",
            help,
            Unit::Seconds,
            certificates,
        );
        let help = "API keys that expire within 30 days";
        registry.register("api_keys_expiring", help, gauges.expiring_keys.clone());
        let help = "Notifications that were dead-lettered in the last 7 days and not sent again";
        registry.register("notifications_dead", help, gauges.dead_letters.clone());
        let help = "How far the clock is ahead of the time that deletions and schedules use";
        registry.register_with_unit("clock_ahead", help, Unit::Seconds, gauges.clock_ahead.clone());
        gauges
    }

    /// Updates the gauges; they keep their values if the state cannot be read.
    pub(super) async fn read(&self, app: &Context) {
        let warnings = match warnings::recent_warnings(app).await {
            Ok(warnings) => warnings,
            Err(error) => return tracing::warn!(%error, "failed to collect early warnings"),
        };
        self.expiring_keys.set(whole(warnings.expiring_keys.len() as u64));
        self.dead_letters.set(whole(warnings.dead_letters.iter().map(|(_, count)| count).sum()));
        self.clock_ahead.set(warnings.clock_ahead_ms / 1_000);

        let status = app.system().handle().cluster_status();
        let own = status.nodes.iter().find(|node| node.id == status.node);
        let local = [
            (PEER, own.and_then(|node| node.certificate_expires_ms)),
            (CertificateKind::Api.as_str(), app.options().api_certificate.expires_ms()),
        ];
        let stored = warnings.certificates.iter();
        let stored = stored.map(|it| (it.kind.as_str(), it.expires_at.map(|at| at.0)));
        let mut earliest = BTreeMap::new();
        for (kind, at) in stored.chain(local).filter_map(|(kind, at)| Some((kind, at?))) {
            earliest
                .entry(kind)
                .and_modify(|known: &mut i64| *known = at.min(*known))
                .or_insert(at);
        }
        // Not `clear`: a concurrent scrape would miss a series and reset its alert.
        for kind in CertificateKind::ALL.map(CertificateKind::as_str).into_iter().chain([PEER]) {
            if let Some(at) = earliest.get(kind) {
                self.certificates.get_or_create(&Kind { kind }).set(at / 1_000);
            } else {
                self.certificates.remove(&Kind { kind });
            }
        }
    }
}
