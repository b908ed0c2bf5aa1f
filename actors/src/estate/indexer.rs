//! Keeps the index up to date. State events identify changed images, whose SBOMs are then read and
//! indexed if they are new.

use super::facts::Facts;
use super::inventory::{IndexCoverage, Inventory};
use super::row;
use super::scopes::Scopes;
use crate::images::results::Results;
use crate::images::results::attached::AttachedDocuments;
use crate::limits::{
    IMAGES_AT_A_TIME, INDEX_BACKLOG_MAX, INDEX_RETRY, INDEX_WAIT_TIMEOUT, INDEX_WRITE_INTERVAL,
    INDEXED_AT_A_TIME, INVENTORY_INTERVAL,
};
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use futures::StreamExt;
use kedge_artifact::digest::Digest;
use kedge_artifact::sbom::Sbom;
use kedge_estate::{Index, Numbers};
use kedge_model::asset::StoredAsset;
use kedge_model::event::Event;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{image, policy, signature};
use kedge_storage::kv::View;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::time::Instant;

/// The index, together with the state of the indexed images.
pub(super) struct Indexer {
    pub(super) shared: Arc<Shared>,
    results: Arc<Results>,
    pub(super) index: Index,
    pub(super) inventory: RwLock<Inventory>,
    /// Never held while the state is read, because all accounts share it.
    pending: Mutex<PendingChanges>,
    /// Shared while changes are applied, and exclusive while all images are read.
    refreshing: RwLock<()>,
    pub(super) scopes: RwLock<Scopes>,
    pub(super) updating_scopes: Arc<tokio::sync::Mutex<()>>,
}

/// Changes that are not yet applied to the inventory.
struct PendingChanges {
    events: Receiver<Event>,
    accounts: BTreeMap<AccountName, AccountChanges>,
    /// Set at startup and when events were lost. All images must then be reread.
    is_all: bool,
    /// Images whose SBOM could not be read, with the time of the attempt.
    unreadable: BTreeMap<(AccountName, Digest), Instant>,
    /// When all images were last read.
    last_full_read: Instant,
    /// When the index was last written to disk.
    written: Instant,
}

#[derive(Default)]
struct AccountChanges {
    images: BTreeSet<Digest>,
    /// Held while the account's changes are applied. Contains the revision of the signers that its
    /// attached documents were read with.
    turn: Arc<Mutex<Option<Digest>>>,
}

impl PendingChanges {
    fn of(&mut self, account: &AccountName) -> &mut AccountChanges {
        self.accounts.entry(account.clone()).or_default()
    }

    /// A periodic full read catches changes that events missed.
    fn needs_full_read(&self) -> bool {
        self.is_all || self.last_full_read.elapsed() > INVENTORY_INTERVAL
    }

    /// Drains pending events without waiting.
    fn take(&mut self) {
        loop {
            match self.events.try_recv() {
                Ok(Event::ImageChanged { account, digest }) => {
                    self.of(&account).images.insert(digest);
                }
                Ok(
                    Event::JobReady(_)
                    | Event::GenerationActivated
                    | Event::Recorded
                    | Event::ClusterChanged
                    | Event::LiveUpdate(_),
                ) => {}
                Err(TryRecvError::Lagged(_)) => self.is_all = true,
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }
}

/// Schedules a full read after an error or a panic, so that no dequeued change is lost.
struct DequeuedChanges<'a>(&'a Mutex<PendingChanges>);

impl DequeuedChanges<'_> {
    const fn confirm(self) {
        std::mem::forget(self);
    }
}

impl Drop for DequeuedChanges<'_> {
    fn drop(&mut self) {
        self.0.lock().is_all = true;
    }
}

/// Drains events as they arrive, because the channel holds only about a thousand and queries are
/// rare.
pub(super) async fn listen(indexer: &Indexer) {
    let mut alarm = indexer.shared.handle.events();
    while !matches!(alarm.recv().await, Err(RecvError::Closed)) {
        indexer.pending.lock().take();
    }
}

impl Indexer {
    pub(super) fn new(shared: Arc<Shared>, results: Arc<Results>, index: Index) -> Self {
        let pending = PendingChanges {
            events: shared.handle.events(),
            accounts: BTreeMap::new(),
            is_all: true,
            unreadable: BTreeMap::new(),
            last_full_read: Instant::now(),
            written: Instant::now(),
        };
        let (inventory, scopes, updating_scopes) = Default::default();
        Self {
            shared,
            results,
            index,
            inventory,
            pending: Mutex::new(pending),
            refreshing: RwLock::default(),
            scopes,
            updating_scopes,
        }
    }

    /// Applies the state changes of one account, or of all accounts, to the inventory. Blocks; the first
    /// call reads all images, which takes about a second per 100,000.
    pub(super) fn refresh(&self, account: Option<&AccountName>) -> Result<(), StateError> {
        let mut refreshing = self.refreshing.read();
        if self.collect_changes().needs_full_read() {
            RwLockReadGuard::unlocked(&mut refreshing, || self.refresh_all())?;
        }

        let accounts = account.map_or_else(|| self.accounts_to_refresh(), |it| [it.clone()].into());
        accounts.iter().try_for_each(|account| self.refresh_account(account))?;

        if self.inventory.read().is_stale(&self.index) {
            self.inventory.write().renumber(&self.index);
        }
        Ok(())
    }

    fn collect_changes(&self) -> MutexGuard<'_, PendingChanges> {
        let mut pending = self.pending.lock();
        pending.take();

        for (account, digest) in self.shared.running.take_changed() {
            pending.of(&account).images.insert(digest);
        }
        pending
    }

    fn accounts_to_refresh(&self) -> BTreeSet<AccountName> {
        let mut accounts: BTreeSet<_> = self.inventory.read().documented().cloned().collect();
        accounts.extend(self.pending.lock().accounts.keys().cloned());
        accounts
    }

    /// Reads all images, unless another caller has just done so.
    fn refresh_all(&self) -> Result<(), StateError> {
        let _refreshing = self.refreshing.write();

        let mut pending = self.pending.lock();
        if !pending.needs_full_read() {
            return Ok(());
        }
        pending.is_all = false;
        pending.last_full_read = Instant::now();
        pending.accounts.values_mut().for_each(|changes| changes.images.clear());
        drop(pending);

        let dequeued = DequeuedChanges(&self.pending);
        let all = self.read_all()?;
        *self.inventory.write() = all;
        dequeued.confirm();
        Ok(())
    }

    fn refresh_account(&self, account: &AccountName) -> Result<(), StateError> {
        let turn = Arc::clone(&self.pending.lock().of(account).turn);
        let mut signers = turn.lock();
        let dequeued = DequeuedChanges(&self.pending);
        let mut changed = std::mem::take(&mut self.pending.lock().of(account).images);

        // A change of the signers has no event.
        if self.inventory.read().of(account).is_some_and(|images| !images.documented.is_empty()) {
            let revision = self.shared.handle.read(|view| signature::revision(view, account))?;
            if signers.replace(revision) != Some(revision) {
                changed
                    .extend(self.inventory.read().of(account).iter().flat_map(|it| &it.documented));
            }
        }

        changed.into_iter().try_for_each(|digest| self.refresh_family(account, digest))?;
        dequeued.confirm();
        Ok(())
    }

    /// Refreshes an image and the other images in its image index. A moved tag affects all of them,
    /// but the event names only one image.
    fn refresh_family(&self, account: &AccountName, digest: Digest) -> Result<(), StateError> {
        let mut family = BTreeSet::from([digest]);
        family.extend(self.inventory.read().relatives(account, &digest));
        self.refresh_image(account, &digest)?;
        // The image may belong to a different index now.
        family.extend(self.inventory.read().relatives(account, &digest));
        family.remove(&digest);
        family.iter().try_for_each(|other| self.refresh_image(account, other))
    }

    fn refresh_image(&self, account: &AccountName, digest: &Digest) -> Result<(), StateError> {
        let read = |view: &dyn View| {
            let Some(image) = image::brief(view, account, digest)? else {
                return Ok(None);
            };
            let policy = active_policy(view, account)?;
            let facts = Facts::read(view, &self.shared, &image, &policy)?;
            Ok::<_, StateError>(Some((image, facts)))
        };
        let image = self.shared.handle.read(read)?;
        let mut inventory = self.inventory.write();
        match image {
            Some((image, facts)) => inventory.put(&image, &facts, &self.index),
            None => inventory.remove(account, digest),
        }
        Ok(())
    }

    fn read_all(&self) -> Result<Inventory, StateError> {
        let mut inventory = Inventory::default();
        inventory.renumber(&self.index);
        let mut after: Option<(AccountName, Digest)> = None;
        let mut policy = (None, String::new());
        loop {
            let read = |view: &dyn View| image::page(view, after.as_ref(), IMAGES_AT_A_TIME);
            let images = self.shared.handle.read(read)?;
            for image in &images {
                if policy.0.as_ref() != Some(&image.account) {
                    let active = self.shared.handle.read(|v| active_policy(v, &image.account))?;
                    inventory.set_policy(&image.account, active.clone());
                    policy = (Some(image.account.clone()), active);
                }
                let facts =
                    self.shared.handle.read(|v| Facts::read(v, &self.shared, image, &policy.1))?;
                inventory.put(image, &facts, &self.index);
            }
            let Some(last) = images.into_iter().last() else { return Ok(inventory) };
            after = Some((last.account, last.digest));
        }
    }

    /// Reloads an account's verdicts if its active policy has changed.
    pub(super) fn refresh_policy(&self, account: &AccountName) -> Result<(), StateError> {
        let active = self.shared.handle.read(|view| active_policy(view, account))?;
        let images: Vec<Digest> = {
            let inventory = self.inventory.read();
            match inventory.of(account) {
                Some(images) if images.policy != active => images.lists.digests().collect(),
                Some(_) | None => return Ok(()),
            }
        };
        self.inventory.write().set_policy(account, active);
        self.pending.lock().of(account).images.extend(images);
        self.refresh(Some(account))
    }

    /// Returns the index coverage for an account.
    pub(super) fn indexed(&self, account: &AccountName) -> IndexCoverage {
        self.inventory.read().of(account).map(super::inventory::Images::indexed).unwrap_or_default()
    }

    pub(super) fn is_rebuilding(&self, account: Option<&AccountName>) -> bool {
        self.inventory.read().backlog(account) > INDEX_BACKLOG_MAX
    }

    /// Indexes new images before a query, and returns the deadline for the query's other waits.
    /// During a rebuild, waiting would not complete the result, so the query only reports its
    /// coverage.
    pub(super) async fn prepare_query(
        self: &Arc<Self>,
        account: Option<&AccountName>,
    ) -> Result<Instant, Fault> {
        let is_rebuilding = self.is_rebuilding(account);
        let until =
            if is_rebuilding { Instant::now() } else { Instant::now() + INDEX_WAIT_TIMEOUT };
        self.catch_up(account, until).await?;
        Ok(until)
    }

    /// Indexes new images, of one account or of all accounts, until none are left or `until` is
    /// reached. Returns the number of images added.
    pub(super) async fn catch_up(
        self: &Arc<Self>,
        account: Option<&AccountName>,
        until: Instant,
    ) -> Result<u64, Fault> {
        let mut count = 0;
        loop {
            let (indexer, own) = (Arc::clone(self), account.cloned());
            let look =
                move || Ok(indexer.refresh(own.as_ref()).map(|()| indexer.waiting(own.as_ref())));
            let waiting = blocking(look).await??;
            if waiting.is_empty() || Instant::now() >= until {
                return Ok(count);
            }
            let added = waiting.into_iter().map(|(account, digest)| self.add(account, digest));
            let mut added = futures::stream::iter(added).buffer_unordered(INDEXED_AT_A_TIME);
            while let Some(added) = added.next().await {
                count += u64::from(added?);
                if Instant::now() >= until {
                    return Ok(count);
                }
            }
            let indexer = Arc::clone(self);
            blocking(move || Ok(indexer.index.flush(false))).await?.map_err(fault)?;
        }
    }

    fn waiting(&self, account: Option<&AccountName>) -> Vec<(AccountName, Digest)> {
        let mut pending = self.pending.lock();
        pending.unreadable.retain(|_, tried| tried.elapsed() < INDEX_RETRY);
        let limit = IMAGES_AT_A_TIME + pending.unreadable.len();
        let mut waiting = self.inventory.read().waiting(account, limit);
        waiting.retain(|image| !pending.unreadable.contains_key(image));
        waiting
    }

    /// Indexes one image. Returns false if its SBOM cannot be read; the coverage counts in every
    /// response then show the gap.
    async fn add(self: &Arc<Self>, account: AccountName, digest: Digest) -> Result<bool, Fault> {
        let image = self.shared.handle.read(|v| image::brief(v, &account, &digest))?;
        let Some(image) = image.filter(|image| image.result.is_some()) else {
            // The image has just changed.
            self.pending.lock().of(&account).images.insert(digest);
            return Ok(false);
        };
        let attached = AttachedDocuments::of(&self.shared, &image)?;
        let content = attached.key(crate::images::results::result(&image)?.sbom_content);
        if self.index.number(content.as_bytes()).is_none() && !self.add_sbom(&image).await? {
            self.pending.lock().unreadable.insert((account, digest), Instant::now());
            return Ok(false);
        }
        self.inventory.write().number(&account, (&digest, &content), &self.index);
        Ok(true)
    }

    /// Adds the SBOM of an analyzed image or a source. Returns false if it cannot be read.
    pub(super) async fn add_sbom(self: &Arc<Self>, image: &dyn StoredAsset) -> Result<bool, Fault> {
        let attached = AttachedDocuments::of(&self.shared, image)?;
        let content = attached.key(crate::images::results::result(image)?.sbom_content);
        let sbom = match self.results.sbom_with(image, &attached).await {
            Ok(sbom) => sbom,
            Err(error) => {
                tracing::warn!(image = %image.digest(), %error, "failed to index image");
                return Ok(false);
            }
        };
        let indexer = Arc::clone(self);
        blocking(move || Ok(indexer.add_rows(content, &sbom))).await??;
        Ok(true)
    }

    /// Adds an SBOM unless the index has it. Blocks.
    pub(super) fn add_rows(&self, content: Digest, sbom: &Sbom) -> Result<(), Fault> {
        if self.index.number(content.as_bytes()).is_some() {
            return Ok(());
        }

        let entries = row::entries(sbom);
        let entries = entries.map_err(|it| Fault::permanent("internal", 500, it.to_string()))?;
        self.index.add(*content.as_bytes(), entries);
        Ok(())
    }

    /// Periodically writes new entries to disk and merges index files. Blocks.
    pub(super) fn write(&self) -> Result<(), Fault> {
        let is_due = {
            let mut pending = self.pending.lock();
            let is_due = pending.written.elapsed() > INDEX_WRITE_INTERVAL;
            if is_due {
                pending.written = Instant::now();
            }
            is_due
        };
        if self.index.flush(is_due).map_err(fault)? {
            while self.index.merge(&self.dead()?).map_err(fault)? {}
        } else if is_due {
            // No new entries have arrived for a while.
            self.index.condense(&self.dead()?).map_err(fault)?;
        }
        Ok(())
    }

    /// Returns the documents that no image or source uses anymore.
    fn dead(&self) -> Result<Numbers, StateError> {
        let unused = self.index.numbers() - self.inventory.read().numbers();
        Ok(unused - self.source_documents()?)
    }
}

/// Returns the ID of the account's active policy; empty if there is none.
pub(super) fn active_policy(view: &dyn View, account: &AccountName) -> Result<String, StateError> {
    Ok(policy::active(view, account)?.map(|policy| policy.id).unwrap_or_default())
}

pub(super) fn fault(error: kedge_estate::Error) -> Fault {
    Fault::transient("index_unavailable", 503, error.to_string())
}
