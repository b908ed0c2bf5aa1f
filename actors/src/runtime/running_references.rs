//! The references under which images run or are otherwise in use, as this node last read them.
//!
//! Reading the reports is slow and asynchronous. Lists and the reconciler do that, and everything
//! that selects an image's names reads the result here.

use kedge_artifact::digest::Digest;
use kedge_model::tokens::AccountName;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

pub(crate) type References = HashMap<Digest, BTreeSet<String>>;

#[derive(Default)]
pub struct RunningReferences(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// Quick to read, so that a list reflects a report at once.
    running: HashMap<AccountName, Arc<References>>,
    /// See [`crate::usage::NameReader`].
    in_use: HashMap<AccountName, Arc<References>>,
    changed: BTreeSet<(AccountName, Digest)>,
}

impl RunningReferences {
    pub(crate) fn of(&self, account: &AccountName, image: &Digest) -> BTreeSet<String> {
        let known = self.0.lock();
        let accounts = [&known.running, &known.in_use].into_iter();

        accounts.filter_map(|all| all.get(account)?.get(image)).flatten().cloned().collect()
    }

    pub(crate) fn set(&self, account: &AccountName, references: &Arc<References>) {
        let Known { running, changed, .. } = &mut *self.0.lock();
        changed.extend(replace(running, account, references));
    }

    pub(crate) fn set_in_use(&self, account: &AccountName, references: &Arc<References>) {
        let Known { in_use, changed, .. } = &mut *self.0.lock();
        changed.extend(replace(in_use, account, references));
    }

    /// Returns the images whose references have changed since the last call.
    pub(crate) fn take_changed(&self) -> BTreeSet<(AccountName, Digest)> {
        std::mem::take(&mut self.0.lock().changed)
    }
}

/// Returns the images whose references have changed.
fn replace(
    accounts: &mut HashMap<AccountName, Arc<References>>,
    account: &AccountName,
    references: &Arc<References>,
) -> Vec<(AccountName, Digest)> {
    let before = accounts.remove(account).unwrap_or_default();
    if !references.is_empty() {
        accounts.insert(account.clone(), Arc::clone(references));
    }
    if Arc::ptr_eq(&before, references) {
        return Vec::new();
    }

    let digests = before.keys().chain(references.keys());
    let changed = digests.filter(|digest| before.get(digest) != references.get(digest));
    changed.map(|digest| (account.clone(), *digest)).collect()
}
