//! Reads the memory limit and use of a control group. Sources: the kernel's `cgroup-v2.rst` and
//! `cgroup-v1/memory.rst`.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// Version 1 reports no limit as a number near `i64::MAX`.
const UNLIMITED_BYTES_MIN: u64 = 1 << 60;

/// The file names of one version of the interface.
#[derive(Debug)]
struct Interface {
    mount: &'static str,
    limit: &'static str,
    /// The lines of `memory.stat` with the memory that the kernel cannot reclaim without swap.
    used: [&'static str; 2],
}

static VERSION_1: Interface = Interface {
    mount: "sys/fs/cgroup/memory",
    limit: "memory.limit_in_bytes",
    used: ["total_rss", "total_shmem"],
};

static VERSION_2: Interface =
    Interface { mount: "sys/fs/cgroup", limit: "memory.max", used: ["anon", "shmem"] };

#[derive(Debug)]
pub(super) struct ControlGroup {
    directory: PathBuf,
    interface: &'static Interface,
}

impl ControlGroup {
    /// Returns the group with the lowest limit among this process's group and its ancestors.
    pub(super) fn with_lowest_limit(root: &Path) -> Option<Self> {
        let memberships = read_to_string(root.join("proc/self/cgroup")).ok()?;

        let groups = memberships.lines().filter_map(membership).flat_map(|(interface, path)| {
            // A container may see its own group at the mount point, under the host's path.
            let ancestors = Path::new(path.trim_start_matches('/')).ancestors();
            let mount = root.join(interface.mount);
            ancestors.map(move |ancestor| Self { directory: mount.join(ancestor), interface })
        });

        let limited = groups.filter_map(|group| Some((group.limit_bytes()?, group)));
        limited.min_by_key(|(limit, _)| *limit).map(|(_, group)| group)
    }

    /// Reads the limit again, because it can change while the process runs.
    pub(super) fn limit_bytes(&self) -> Option<u64> {
        let text = read_to_string(self.directory.join(self.interface.limit)).ok()?;
        text.trim().parse().ok().filter(|bytes| *bytes < UNLIMITED_BYTES_MIN)
    }

    /// Returns the memory of all processes in the group, without the page cache.
    pub(super) fn used_bytes(&self) -> Option<u64> {
        let statistics = read_to_string(self.directory.join("memory.stat")).ok()?;

        let lines = statistics.lines().filter_map(|line| line.split_once(' '));
        let used = lines.filter(|(name, _)| self.interface.used.contains(name));
        used.map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
    }
}

/// Parses a line of `/proc/self/cgroup`, which has the form `ID:CONTROLLERS:PATH`.
fn membership(line: &str) -> Option<(&'static Interface, &str)> {
    let (_, rest) = line.split_once(':')?;
    let (controllers, path) = rest.split_once(':')?;

    if controllers.is_empty() {
        return Some((&VERSION_2, path));
    }
    controllers.split(',').any(|name| name == "memory").then_some((&VERSION_1, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit and the use that a system with these files has.
    fn read(files: &[(&str, &str)]) -> Option<(u64, u64)> {
        let root = tempfile::tempdir().unwrap();
        for (name, content) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }

        let group = ControlGroup::with_lowest_limit(root.path())?;
        group.limit_bytes().zip(group.used_bytes())
    }

    #[test]
    fn a_container_with_version_2_has_its_group_at_the_mount_point() {
        let files = [
            ("proc/self/cgroup", "0::/\n"),
            ("sys/fs/cgroup/memory.max", "2147483648\n"),
            ("sys/fs/cgroup/memory.stat", "anon 300\nfile 9000\nshmem 20\nanon_thp 0\n"),
        ];
        assert_eq!(read(&files), Some((2 << 30, 320)));
    }

    #[test]
    fn a_container_with_version_1_sees_the_path_of_the_host() {
        let files = [
            ("proc/self/cgroup", "5:devices:/docker/1f\n4:memory:/docker/1f\n0::/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1073741824\n"),
            (
                "sys/fs/cgroup/memory/memory.stat",
                "rss 1\ntotal_cache 90\ntotal_rss 300\ntotal_shmem 0\n",
            ),
        ];
        assert_eq!(read(&files), Some((1 << 30, 300)));
    }

    #[test]
    fn the_lowest_limit_of_the_ancestors_applies() {
        let files = [
            ("proc/self/cgroup", "0::/system.slice/kedge.service\n"),
            ("sys/fs/cgroup/system.slice/kedge.service/memory.max", "4096\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "2048\n"),
            ("sys/fs/cgroup/system.slice/memory.stat", "anon 7\nshmem 0\n"),
        ];
        assert_eq!(read(&files), Some((2048, 7)));
    }

    #[test]
    fn a_group_without_a_limit_is_ignored() {
        let files = [
            ("proc/self/cgroup", "4:memory:/\n0::/\n"),
            ("sys/fs/cgroup/memory.max", "max\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("sys/fs/cgroup/memory/memory.stat", "total_rss 300\n"),
        ];
        assert_eq!(read(&files), None);
    }
}
