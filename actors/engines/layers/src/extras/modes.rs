//! Finds files with security-relevant permission bits.

use kedge_artifact::image::{FileEntry, FileKind};

/// A security-relevant permission bit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotableMode {
    Setuid,
    Setgid,
    WorldWritable,
}

impl NotableMode {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Setuid => "setuid",
            Self::Setgid => "setgid",
            Self::WorldWritable => "world-writable",
        }
    }
}

/// Returns the security-relevant bits of a file. Ignores setgid on a directory, which only makes
/// new files inherit the directory's group. Also ignores world-writable directories with the sticky
/// bit (`/tmp`), and the modes of symbolic links and devices.
#[must_use]
pub fn notable(file: &FileEntry) -> Vec<NotableMode> {
    let program = matches!(file.kind, FileKind::File | FileKind::Hardlink);
    let shared = file.kind == FileKind::Directory && file.mode & 0o1000 == 0;
    let bits = [
        (NotableMode::Setuid, program && file.mode & 0o4000 != 0),
        (NotableMode::Setgid, program && file.mode & 0o2000 != 0),
        (NotableMode::WorldWritable, (program || shared) && file.mode & 0o0002 != 0),
    ];
    bits.into_iter().filter(|(_, set)| *set).map(|(what, _)| what).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use NotableMode::{Setgid, Setuid, WorldWritable};

    #[test]
    fn bits_by_kind() {
        for (kind, mode, expect) in [
            (FileKind::File, 0o4755, vec![Setuid]),
            (FileKind::File, 0o6757, vec![Setuid, Setgid, WorldWritable]),
            (FileKind::Hardlink, 0o2755, vec![Setgid]),
            (FileKind::File, 0o755, vec![]),
            (FileKind::Directory, 0o2775, vec![]),
            (FileKind::Directory, 0o1777, vec![]),
            (FileKind::Directory, 0o777, vec![WorldWritable]),
            (FileKind::Symlink, 0o777, vec![]),
            (FileKind::Special, 0o666, vec![]),
        ] {
            let file = FileEntry {
                path: "/f".into(),
                kind,
                mode,
                uid: 0,
                gid: 0,
                size: 0,
                link: String::new(),
                sha256: None,
            };
            assert_eq!(notable(&file), expect, "{kind:?} {mode:o}");
        }
    }
}
