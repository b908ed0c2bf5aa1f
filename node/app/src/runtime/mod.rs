//! Kubernetes admission, runtime inventory, agents and the Harbor scanner adapter.

pub mod admission;
pub mod harbor;
mod integrations;
pub(crate) mod inventory;
mod workloads;

pub(crate) use admission::flush;

use crate::Context;
use crate::handler::Handler;

#[derive(Default)]
pub(crate) struct State {
    admission: admission::State,
    scan_lookups: harbor::Lookups,
    inventories: inventory::Caches,
}

impl State {
    /// Cancels the background work for Harbor scans.
    pub(crate) async fn stop(&self) {
        self.scan_lookups.cancel_all().await;
    }
}

pub(crate) fn start(cx: &Context) {
    admission::start(cx);
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        admission::handlers().into_vec(),
        harbor::adapter::handlers().into_vec(),
        integrations::handlers().into_vec(),
        inventory::anchore::handlers().into_vec(),
        inventory::kedge::handlers().into_vec(),
        workloads::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
