//! Tests with three real node processes on loopback, which are killed, paused and partitioned. They
//! need no root privileges and clean up after themselves.
#![allow(clippy::unwrap_used)]

mod blobs;
mod console;
mod container;
mod discovery;
mod identity;
mod keys;
mod layers;
mod leader;
mod lost_log;
mod partition;
mod removal;
mod repairs;
mod restart;
mod signers;
mod support;
mod watches;
mod workers;

use std::time::Duration;

use bytes::Bytes;
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::kedge::{Condition, Kedge, WriteOutcome};
use kedge_rig::node::Program;
use kedge_rig::wait;

/// Timeout for one request in a debug build on a loaded machine.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn program() -> Program {
    Program::new(env!("CARGO_BIN_EXE_kedge"))
}

pub(crate) async fn three(between: Topology) -> Cluster {
    Cluster::form(program(), 3, between).await.unwrap()
}

/// Retries a write until it is acknowledged. Writing the same value twice is harmless.
pub(crate) async fn write(node: &Kedge, name: &str, value: &'static str) {
    let look = || async {
        let value = Bytes::from_static(value.as_bytes());
        let written = node.put(name, value, Condition::Always, REQUEST_TIMEOUT).await;
        matches!(written, WriteOutcome::Done(_)).then_some(())
    };
    wait::until(&format!("{name} to be written"), REQUEST_TIMEOUT, look).await.unwrap();
}

/// Returns the result of a linearizable read, once the node responds.
pub(crate) async fn read(node: &Kedge, name: &str) -> Option<String> {
    let look = || async { node.get(name, false, REQUEST_TIMEOUT).await.ok() };
    let found = wait::until(&format!("{name} to be read"), REQUEST_TIMEOUT, look).await.unwrap();
    found.map(|(value, _)| String::from_utf8(value.to_vec()).unwrap())
}
