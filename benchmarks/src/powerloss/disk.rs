//! Models a directory on disk: its visible state, its durable state, and the possible states after
//! a power cut.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::journal::Change;
use kedge_rig::random::Random;

/// How much unsynced data survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Survival {
    Nothing,
    /// Random pieces of this size survive: 4,096 for pages, or 512 for torn writes. Directory entry
    /// changes survive up to a random point.
    Pieces(usize),
}

type Id = usize;
/// Every path in the directory. The empty path is the directory itself.
type Names = BTreeMap<PathBuf, Id>;

enum Body {
    Directory,
    File { durable: Vec<u8>, pending: Vec<(u64, Edit)> },
}

struct Object {
    mode: u32,
    body: Body,
}

enum Edit {
    Write { at: usize, bytes: Vec<u8> },
    Length(usize),
}

enum Naming {
    Put(PathBuf),
    Remove(PathBuf),
    Move { from: PathBuf, to: PathBuf },
}

struct NameChange {
    position: u64,
    is_durable: bool,
    object: Id,
    /// The directories whose sync makes this change durable.
    folders: Vec<Id>,
    naming: Naming,
}

pub struct Disk {
    objects: Vec<Object>,
    inodes: HashMap<u64, Id>,
    live: Names,
    /// The entries that were durable when recording began.
    before: Names,
    name_changes: Vec<NameChange>,
}

impl Disk {
    /// Reads a directory and treats all its contents as durable.
    pub fn read(root: &Path) -> Result<Self> {
        let mut disk = Self {
            objects: Vec::new(),
            inodes: HashMap::new(),
            live: Names::new(),
            before: Names::new(),
            name_changes: Vec::new(),
        };
        disk.read_into(root, PathBuf::new())?;
        disk.before = disk.live.clone();
        Ok(disk)
    }

    fn read_into(&mut self, root: &Path, name: PathBuf) -> Result<()> {
        let path = root.join(&name);
        let about = fs::symlink_metadata(&path)?;
        let mode = about.permissions().mode() & 0o7777;
        if about.is_dir() {
            let id = self.add(mode, Body::Directory);
            self.live.insert(name.clone(), id);
            for entry in fs::read_dir(&path)? {
                self.read_into(root, name.join(entry?.file_name()))?;
            }
        } else if about.is_file() {
            let body = Body::File { durable: fs::read(&path)?, pending: Vec::new() };
            let id = self.add(mode, body);
            self.inodes.insert(about.ino(), id);
            self.live.insert(name, id);
        }
        Ok(())
    }

    fn add(&mut self, mode: u32, body: Body) -> Id {
        self.objects.push(Object { mode, body });
        self.objects.len() - 1
    }

    /// Applies the change at `position` in the journal.
    ///
    /// # Errors
    /// If the change does not fit the current state, which means that the journal is incomplete.
    pub fn change(&mut self, position: u64, change: Change<'_>) -> Result<()> {
        match change {
            Change::Create { path, inode, mode } => {
                let body = Body::File { durable: Vec::new(), pending: Vec::new() };
                let id = self.add(mode, body);
                self.inodes.insert(inode, id);
                self.name(position, id, Naming::Put(path));
            }
            Change::MakeDir { path, mode } => {
                let id = self.add(mode, Body::Directory);
                self.name(position, id, Naming::Put(path));
            }
            Change::Write { inode, at, bytes } => {
                let edit = Edit::Write { at: usize::try_from(at)?, bytes: bytes.to_vec() };
                self.edit(position, inode, edit);
            }
            Change::Length { inode, bytes } => {
                self.edit(position, inode, Edit::Length(usize::try_from(bytes)?));
            }
            Change::Remove { path } => {
                let id = self.find(&path)?;
                self.name(position, id, Naming::Remove(path));
            }
            Change::Rename { from: Some(from), to: Some(to) } => {
                let id = self.find(&from)?;
                self.name(position, id, Naming::Move { from, to });
            }
            Change::Link { from: Some(from), to: Some(to) } => {
                let id = self.find(&from)?;
                self.name(position, id, Naming::Put(to));
            }
            // Moving an entry out of the directory removes it.
            Change::Rename { from: Some(path), to: None } => {
                let id = self.find(&path)?;
                self.name(position, id, Naming::Remove(path));
            }
            Change::Rename { from: None, to } | Change::Link { from: None, to } => {
                anyhow::ensure!(
                    to.is_none(),
                    "{to:?} came from outside the directory, so its content is unknown"
                );
            }
            Change::Link { from: Some(_), to: None } => {}
            Change::Mode { path, mode } => {
                let id = self.find(&path)?;
                self.objects[id].mode = mode;
            }
            Change::SyncFile { inode, since } => self.sync_file(inode, since),
            Change::SyncDir { path, since } => {
                let id = self.find(&path)?;
                self.sync_names(id, since, |change| change.folders.contains(&id));
            }
        }
        Ok(())
    }

    fn find(&self, path: &Path) -> Result<Id> {
        self.live.get(path).copied().with_context(|| format!("{path:?} is unknown"))
    }

    fn edit(&mut self, position: u64, inode: u64, edit: Edit) {
        let Some(&id) = self.inodes.get(&inode) else { return };
        if let Body::File { pending, .. } = &mut self.objects[id].body {
            pending.push((position, edit));
        }
    }

    fn name(&mut self, position: u64, object: Id, naming: Naming) {
        let parent = |path: &Path| self.live.get(path.parent().unwrap_or(Path::new(""))).copied();
        let folders = match &naming {
            Naming::Put(path) | Naming::Remove(path) => vec![parent(path)],
            Naming::Move { from, to } => vec![parent(from), parent(to)],
        };
        let folders = folders.into_iter().flatten().collect();
        apply(&mut self.live, object, &naming);
        let change = NameChange { position, is_durable: false, object, folders, naming };
        self.name_changes.push(change);
    }

    fn sync_file(&mut self, inode: u64, since: u64) {
        let Some(&id) = self.inodes.get(&inode) else { return };
        if let Body::File { durable, pending } = &mut self.objects[id].body {
            let covered = pending.partition_point(|(position, _)| *position < since);
            for (_, edit) in pending.drain(..covered) {
                edit.apply(durable);
            }
        }
        self.sync_names(id, since, |change| change.object == id);
    }

    /// Marks the covered entry changes as durable, along with the object's ancestor directories.
    fn sync_names(&mut self, object: Id, since: u64, covers: impl Fn(&NameChange) -> bool) {
        let above: Vec<Id> = self
            .live
            .iter()
            .filter(|(_, id)| **id == object)
            .flat_map(|(path, _)| path.ancestors())
            .filter_map(|folder| self.live.get(folder).copied())
            .collect();
        for change in self.name_changes.iter_mut().filter(|change| change.position < since) {
            let is_way =
                above.contains(&change.object) && !matches!(change.naming, Naming::Remove(_));
            change.is_durable |= is_way || covers(change);
        }
    }

    /// Returns the unsynced bytes in files that still exist.
    #[must_use]
    pub fn unsynced_bytes(&self) -> u64 {
        let bytes = |edit: &Edit| match edit {
            Edit::Write { bytes, .. } => bytes.len() as u64,
            Edit::Length(_) => 0,
        };
        let of = |id: &Id| match &self.objects[*id].body {
            Body::File { pending, .. } => pending.iter().map(|(_, edit)| bytes(edit)).sum(),
            Body::Directory => 0,
        };
        self.live.values().map(of).sum()
    }

    #[must_use]
    pub fn unsynced_names_count(&self) -> usize {
        self.name_changes.iter().filter(|change| !change.is_durable).count()
    }

    /// Writes the state after a power cut to `root`, which must not exist.
    pub fn write_after_cut(&self, root: &Path, keep: Survival, random: &mut Random) -> Result<()> {
        let last = self.name_changes.last().map_or(0, |change| change.position + 1);
        let moment = match keep {
            Survival::Nothing => 0,
            Survival::Pieces(_) => random.below(last + 1),
        };
        let mut names = self.before.clone();
        for change in &self.name_changes {
            if change.is_durable || change.position < moment {
                apply(&mut names, change.object, &change.naming);
            }
        }
        for (name, id) in &names {
            let path = root.join(name);
            // If a directory is lost, so are its contents.
            if name.parent().is_some_and(|parent| !root.join(parent).is_dir()) {
                continue;
            }
            let object = &self.objects[*id];
            match &object.body {
                Body::Directory => fs::create_dir(&path)?,
                Body::File { durable, pending } => {
                    fs::write(&path, after_cut(durable, pending, keep, random))?;
                }
            }
            fs::set_permissions(&path, fs::Permissions::from_mode(object.mode))?;
        }
        Ok(())
    }
}

fn after_cut(
    durable: &[u8],
    pending: &[(u64, Edit)],
    keep: Survival,
    random: &mut Random,
) -> Vec<u8> {
    let mut content = durable.to_vec();
    let Survival::Pieces(piece) = keep else { return content };
    // Favor the cases in which all or none of the data survives. They are more common in practice
    // than independent draws would make them.
    let (all, nothing) = (random.below(8) == 0, random.below(8) == 0);
    for (_, edit) in pending {
        match edit {
            Edit::Length(_) if all || (!nothing && random.coin()) => edit.apply(&mut content),
            Edit::Length(_) => {}
            Edit::Write { at, bytes } => {
                let mut done = 0;
                while done < bytes.len() {
                    let end = ((at + done) / piece + 1) * piece - at;
                    let end = end.min(bytes.len());
                    if all || (!nothing && random.coin()) {
                        put(&mut content, at + done, &bytes[done..end]);
                    }
                    done = end;
                }
            }
        }
    }
    content
}

impl Edit {
    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Self::Write { at, bytes } => put(content, *at, bytes),
            Self::Length(length) => content.resize(*length, 0),
        }
    }
}

fn put(content: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    let end = at + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[at..end].copy_from_slice(bytes);
}

fn apply(names: &mut Names, object: Id, naming: &Naming) {
    match naming {
        Naming::Put(path) => {
            names.insert(path.clone(), object);
        }
        Naming::Remove(path) => {
            if names.get(path) == Some(&object) {
                take_below(names, path);
            }
        }
        Naming::Move { from, to } => {
            let is_there = names.get(from) == Some(&object);
            let moved = if is_there { take_below(names, from) } else { Vec::new() };
            take_below(names, to);
            names.insert(to.clone(), object);
            for (below, id) in moved {
                let path = if below.as_os_str().is_empty() { to.clone() } else { to.join(below) };
                names.insert(path, id);
            }
        }
    }
}

/// Removes a path and its descendants, and returns them relative to that path.
fn take_below(names: &mut Names, path: &Path) -> Vec<(PathBuf, Id)> {
    let below: Vec<PathBuf> = names
        .range(path.to_owned()..)
        .map(|(name, _)| name)
        .take_while(|name| name.starts_with(path))
        .cloned()
        .collect();
    let relative = |name: &Path| name.strip_prefix(path).unwrap_or(name).to_owned();
    below.iter().filter_map(|name| names.remove(name).map(|id| (relative(name), id))).collect()
}

#[cfg(test)]
#[path = "disk_tests.rs"]
mod tests;
