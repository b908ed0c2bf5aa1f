//! The references under which images run, as this node last read them from the agents' reports.
//!
//! Reading the reports is slow and asynchronous. Lists and the reconciler do that, and everything
//! that selects an image's names reads the result here.

use kedge_artifact::digest::Digest;
use kedge_model::tokens::AccountName;
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashMap};

pub(crate) type References = HashMap<Digest, BTreeSet<String>>;

#[derive(Default)]
pub struct RunningReferences(Mutex<Known>);

#[derive(Default)]
struct Known {
    accounts: HashMap<AccountName, References>,
    changed: BTreeSet<(AccountName, Digest)>,
}

impl RunningReferences {
    pub(crate) fn of(&self, account: &AccountName, image: &Digest) -> BTreeSet<String> {
        let known = self.0.lock();
        known.accounts.get(account).and_then(|it| it.get(image)).cloned().unwrap_or_default()
    }

    pub(crate) fn set(&self, account: &AccountName, references: &References) {
        let mut known = self.0.lock();
        let before = known.accounts.remove(account).unwrap_or_default();

        let digests = before.keys().chain(references.keys());
        let changed = digests.filter(|digest| before.get(digest) != references.get(digest));
        known.changed.extend(changed.map(|digest| (account.clone(), *digest)));

        if !references.is_empty() {
            known.accounts.insert(account.clone(), references.clone());
        }
    }

    /// Returns the images whose references have changed since the last call.
    pub(crate) fn take_changed(&self) -> BTreeSet<(AccountName, Digest)> {
        std::mem::take(&mut self.0.lock().changed)
    }
}
