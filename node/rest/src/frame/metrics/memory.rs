//! Gauges of the node's memory use. Sandboxed analyses are separate processes and do not count.

use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

#[derive(Default)]
pub(super) struct Memory {
    resident: Gauge,
    heap: Gauge,
    peak: Gauge,
}

impl Memory {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let gauges = Self::default();
        let help = "Resident memory of the node, including mapped files";
        registry.register_with_unit("memory_resident", help, Unit::Bytes, gauges.resident.clone());
        let help = "Resident memory of the node that no file backs";
        registry.register_with_unit("memory_heap", help, Unit::Bytes, gauges.heap.clone());
        let help = "Highest resident memory since the node started";
        registry.register_with_unit("memory_peak", help, Unit::Bytes, gauges.peak.clone());
        gauges
    }

    /// Updates the gauges; they stay zero on a system without `/proc`.
    pub(super) fn read(&self) {
        let Ok(status) = std::fs::read_to_string("/proc/self/status") else { return };

        let fields = [("VmRSS", &self.resident), ("RssAnon", &self.heap), ("VmHWM", &self.peak)];
        for (field, gauge) in fields {
            if let Some(bytes) = bytes_of(&status, field) {
                gauge.set(bytes);
            }
        }
    }
}

fn bytes_of(status: &str, field: &str) -> Option<i64> {
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    let kibibytes: i64 = value.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn the_heap_is_part_of_the_resident_memory() {
        let memory = Memory::new(&mut Registry::default());

        memory.read();

        let [resident, heap, peak] = [memory.resident, memory.heap, memory.peak].map(|it| it.get());
        assert!(0 < heap && heap < resident && resident <= peak, "{heap} {resident} {peak}");
    }
}
