//! Determines whether an image is currently running, based on agents' reports.

use crate::archives::running::{Container, RunningImages as Images};
use crate::limits::INVENTORY_CURRENT_MS;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use crate::usage::containers;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use std::collections::{HashMap, HashSet};

/// Running images by account, loaded once for many queries.
#[derive(Default)]
pub(crate) struct Running {
    accounts: HashMap<AccountName, AccountInventory>,
}

/// What is known about an account's running images.
enum AccountInventory {
    /// The containers, and the images that they may run based on names alone. This rules out most
    /// images without reading them all.
    Approximate(HashSet<Container>, Images),
    /// The containers, resolved against the account's images.
    Exact(Images),
    /// The inventory could not be read.
    Unknown,
}

impl AccountInventory {
    fn roughly(containers: HashSet<Container>) -> Self {
        let images = Images::among(&containers, &[]);
        Self::Approximate(containers, images)
    }

    fn or_nothing(read: Result<Self, Fault>, account: &AccountName) -> Self {
        read.unwrap_or_else(|error| {
            tracing::warn!(%account, %error, "failed to determine running images, assuming that all are running");
            Self::Unknown
        })
    }

    /// When in doubt, assume that the image is running: an extra notification is better than a
    /// missing one.
    fn may_run(&self, image: &Image) -> bool {
        match self {
            Self::Approximate(_, images) | Self::Exact(images) => images.has(image),
            Self::Unknown => true,
        }
    }
}

impl Running {
    /// Returns true if the image may be running. A container with an unknown digest is matched by
    /// tag.
    pub(crate) async fn has(&mut self, shared: &Shared, image: &Image) -> bool {
        let account = &image.account;
        let mut known = match self.accounts.remove(account) {
            Some(known) => known,
            None => {
                let since = shared.now().plus_ms(-INVENTORY_CURRENT_MS);
                let read = containers(shared, account, since).await;
                AccountInventory::or_nothing(read.map(AccountInventory::roughly), account)
            }
        };
        if known.may_run(image)
            && let AccountInventory::Approximate(containers, _) = &mut known
        {
            let read = exactly(shared, account, std::mem::take(containers)).await;
            known = AccountInventory::or_nothing(read, account);
        }
        let may_run = known.may_run(image);
        self.accounts.insert(account.clone(), known);
        may_run
    }

    /// Like [`Self::has`], but returns `None` if the account has no current inventory or it cannot
    /// be read.
    pub(crate) async fn status(&mut self, shared: &Shared, image: &Image) -> Option<bool> {
        let may_run = self.has(shared, image).await;
        match self.accounts.get(&image.account)? {
            AccountInventory::Approximate(containers, _) => {
                (!containers.is_empty()).then_some(may_run)
            }
            AccountInventory::Exact(_) => Some(may_run),
            AccountInventory::Unknown => None,
        }
    }
}

async fn exactly(
    shared: &Shared,
    account: &AccountName,
    containers: HashSet<Container>,
) -> Result<AccountInventory, Fault> {
    let (handle, account) = (shared.handle.clone(), account.clone());
    let read = blocking(move || Ok(handle.read(|view| Images::read(view, &account, &containers))));
    Ok(AccountInventory::Exact(read.await??))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archives::running::tests::{digest, image};

    #[test]
    fn images_of_an_earlier_index_or_unknown_inventory_count_as_running() {
        let image_digest = digest("first index").to_string();
        let container = Container { image_tag: "q.io/app:1".to_owned(), image_digest };
        let known = AccountInventory::roughly(HashSet::from([container]));
        let other = image("other", "other index", "linux/amd64", "2");
        assert!(known.may_run(&image("unchanged", "second index", "linux/amd64", "1")));
        assert!(!known.may_run(&other));
        let unread = Err(Fault::permanent("document_unreadable", 500, "inventory"));
        assert!(AccountInventory::or_nothing(unread, &other.account).may_run(&other));
    }

    #[test]
    fn short_names_are_completed() {
        let container = Container { image_tag: "app:1".to_owned(), ..Container::default() };
        let mut own = image("a", "a", "linux/amd64", "1");
        own.tags[0].registry = "docker.io".to_owned();
        own.tags[0].repository = "library/app".to_owned();
        assert!(AccountInventory::roughly(HashSet::from([container])).may_run(&own));
    }
}
