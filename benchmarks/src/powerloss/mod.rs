//! Simulated power cuts.
//!
//! A program runs under `powerloss/shim.c`, which records every change and sync in a directory
//! ([`journal`]). After the program is killed, [`disk`] replays the journal on the initial contents
//! and computes which data survives a power cut. All synced data survives. Of the unsynced data,
//! either nothing or a random part survives. [`build`] compiles the shim, and [`Cut`] runs these
//! steps for one directory.
//!
//! The model assumes ext4's guarantees: syncing a file also makes its name durable, syncing a
//! directory makes its entry changes durable, entry changes reach the disk in order, and renames
//! are atomic. Each unsynced 4 KiB page may or may not survive. `sync_file_range` makes nothing
//! durable.

pub mod disk;
pub mod journal;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use disk::{Disk, Survival};
use kedge_rig::random::Random;

/// Compiles the shim into `folder` with `cc` and returns the library's path.
pub fn build(folder: &Path) -> Result<PathBuf> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("powerloss/shim.c");
    let library = folder.join("powerloss.so");
    let outcome = Command::new("cc")
        .args(["-std=gnu23", "-Wall", "-Wextra", "-Werror"])
        .args(["-O2", "-shared", "-fPIC", "-pthread", "-o"])
        .arg(&library)
        .arg(&source)
        .output()
        .context("a C compiler (cc) is needed")?;
    ensure!(outcome.status.success(), "cc: {}", String::from_utf8_lossy(&outcome.stderr));
    Ok(library)
}

/// A directory that is recorded for a simulated power cut.
pub struct Cut {
    library: PathBuf,
    root: PathBuf,
    journal: PathBuf,
    boot_id: PathBuf,
    before: Disk,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Damage {
    /// Changes in the journal.
    pub changes_count: usize,
    /// Bytes written but not synced.
    pub unsynced_bytes: u64,
    /// Unsynced directory entry changes.
    pub unsynced_names_count: usize,
}

impl Cut {
    /// Starts recording `root`, creating it if needed. The journal and boot ID are stored in
    /// `side`. The current contents count as durable. Call this before the program starts.
    pub fn watch(library: &Path, root: &Path, side: &Path, boot: u64) -> Result<Self> {
        fs::create_dir_all(root)?;
        fs::create_dir_all(side)?;
        let root = root.canonicalize()?;
        let (journal, boot_id) = (side.join("journal"), side.join("boot_id"));
        if journal.exists() {
            fs::remove_file(&journal)?;
        }
        fs::write(&boot_id, format!("00000000-0000-4000-8000-{boot:012x}\n"))?;
        let before = Disk::read(&root).with_context(|| root.display().to_string())?;
        Ok(Self { library: library.to_owned(), root, journal, boot_id, before })
    }

    /// Environment variables for the program.
    #[must_use]
    pub fn environment(&self) -> Vec<(String, String)> {
        let text = |path: &Path| path.display().to_string();
        vec![
            ("LD_PRELOAD".to_owned(), text(&self.library)),
            ("POWERLOSS_ROOT".to_owned(), text(&self.root)),
            ("POWERLOSS_JOURNAL".to_owned(), text(&self.journal)),
            ("POWERLOSS_BOOT_ID".to_owned(), text(&self.boot_id)),
        ]
    }

    /// Replaces the directory's contents with what survives a power cut. Kill the program first.
    pub fn strike(self, keep: Survival, random: &mut Random) -> Result<Damage> {
        let bytes = fs::read(&self.journal).context("the program did not load the shim")?;
        let (mut disk, mut damage) = (self.before, Damage::default());
        for (position, change) in journal::changes(&bytes, &self.root)? {
            disk.change(position, change)?;
            damage.changes_count += 1;
        }
        damage.unsynced_bytes = disk.unsynced_bytes();
        damage.unsynced_names_count = disk.unsynced_names_count();
        if self.root.parent().is_none() {
            bail!("the directory must not be the file system root");
        }
        fs::remove_dir_all(&self.root)?;
        disk.write_after_cut(&self.root, keep, random)?;
        Ok(damage)
    }
}
