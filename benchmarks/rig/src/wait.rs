//! Polling and port allocation.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Polls `look` until it returns a value.
///
/// # Errors
/// On timeout. The error includes `what`.
pub async fn until<T, F>(what: &str, patience: Duration, mut look: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = Option<T>>,
{
    let end = Instant::now() + patience;
    loop {
        if let Some(value) = look().await {
            return Ok(value);
        }
        if Instant::now() > end {
            bail!("{what}: timed out after {patience:?}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Ports for nodes. They are below Linux's ephemeral range, so an outgoing connection cannot take a
/// port before its node listens on it.
const PORTS: Range<u16> = 10_000..32_000;
/// Ports that a process reserves at a time: one listener for many nodes.
const BLOCK_PORTS: u16 = 100;

/// The ports reserved by this process.
///
/// An unbound port is not necessarily free: its node may be starting or briefly down, and another
/// test process could take the port or reach the wrong node. Processes therefore reserve blocks of
/// ports by listening on a block's first port. Unlike a lock file, this also works between users.
struct PortReservation {
    locks: Vec<TcpListener>,
    left: Range<u16>,
}

static RESERVED: Mutex<PortReservation> =
    Mutex::new(PortReservation { locks: Vec::new(), left: 0..0 });

impl PortReservation {
    /// Reserves another block.
    fn take_block(&mut self) -> Result<()> {
        for start in PORTS.step_by(BLOCK_PORTS.into()) {
            if let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, start)) {
                self.locks.push(listener);
                self.left = start + 1..start + BLOCK_PORTS;
                return Ok(());
            }
        }
        bail!("other processes have reserved all ports in {PORTS:?}")
    }

    fn next(&mut self) -> Result<u16> {
        loop {
            if let Some(port) = self.left.next() {
                return Ok(port);
            }
            self.take_block()?;
        }
    }
}

/// Returns unused loopback addresses. They are not returned again, or given to another rig process
/// while this one runs.
pub fn free_addresses(count: usize) -> Result<Vec<SocketAddr>> {
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    let mut found = Vec::new();
    while found.len() < count {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, reserved.next()?));
        // An unrelated program may be using the port.
        if TcpListener::bind(address).is_ok() {
            found.push(address);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_two_processes_are_given_one_port() {
        // Each reservation has its own listeners, so separate instances behave like separate processes.
        let process = || PortReservation { locks: Vec::new(), left: 0..0 };
        let (mut one, mut two) = (process(), process());
        let mut ports = BTreeSet::new();
        for _ in 0..=BLOCK_PORTS {
            assert!(ports.insert(one.next().unwrap()));
            assert!(ports.insert(two.next().unwrap()));
        }
        assert!(ports.iter().all(|port| PORTS.contains(port)));
    }
}
