//! Writes Anchore's configuration to the directory. A file follows Anchore until a user edits it.

use super::journal::{Journal, version_of};
use super::report::Report;
use crate::commands::config::resource::{Key, Resource};
use crate::commands::config::{export, files};
use crate::exit::Failure;
use std::collections::BTreeMap;
use std::path::Path;

/// `was_read` returns true for an object that `converted` would have if Anchore had it.
pub(super) fn write(
    root: &Path,
    converted: Vec<Resource>,
    was_read: impl Fn(&Key) -> bool,
    report: &mut Report,
) -> Result<(), Failure> {
    let journal = Journal::open(root, "files")?;
    let existing = files::read(root)?;
    let mut unseen: BTreeMap<&Key, &Resource> = existing.iter().map(|it| (&it.key, it)).collect();

    let mut written = BTreeMap::new();
    for resource in converted {
        let key = &resource.key;
        let previous = journal.version(&key.to_string());
        let version = version_of(&resource.spec);

        match unseen.remove(key) {
            None if previous.is_some() => {
                report.not_copied.push(format!("{key}: its file was deleted"));
            }
            Some(file)
                if ![previous.as_ref(), Some(&version)]
                    .contains(&Some(&version_of(&file.spec))) =>
            {
                if previous != Some(version) {
                    let path = file.origin.path.display();
                    report.kept.push(format!(
                        "{key}: {path} was edited, so Anchore's change is not copied"
                    ));
                }
            }
            Some(_) | None => drop(written.insert(key.clone(), resource)),
        }
    }

    for (key, file) in unseen {
        if was_read(key) && journal.version(&key.to_string()).is_some() {
            let path = file.origin.path.display();
            report
                .kept
                .push(format!("{key}: Anchore no longer has it; delete it in kedge, and {path}"));
        }
    }

    export::write(root, &existing, &written, false)?;
    written.iter().try_for_each(|(key, it)| journal.record(&key.to_string(), &version_of(&it.spec)))
}
