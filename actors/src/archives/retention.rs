//! Selects and deletes old sources, application versions and expired exceptions. A version whose
//! support was confirmed is always kept, with its sources.

use super::Archives;
use crate::estate::finding_list::latest_sources;
use crate::limits::EXPIRED_AT_ONCE_MAX;
use crate::runtime::fault::Fault;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::application::{Artifact, Version};
use kedge_model::retention::{Change, Expired, Settings};
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{application, build, exception, image, relationship, retention, source};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet};

type Read<T> = Result<T, StateError>;

type Selected = Vec<(Expired, String)>;

/// The objects of an account that are beyond their retention.
#[derive(Debug, Default)]
pub struct Expirations {
    /// The objects to delete, with their names for users.
    pub objects: Selected,
    /// Number of further objects that are kept, because they are supported versions or belong to one.
    pub in_use_count: u64,
}

/// The IDs of the sources in the versions that remain.
#[derive(Default)]
struct VersionSources {
    all: BTreeSet<String>,
    supported: BTreeSet<String>,
}

/// Removes and returns all but the `kept` newest items. 0 keeps all items.
fn split_off_oldest<T>(items: &mut Vec<T>, kept: u32, time: impl Fn(&T) -> Timestamp) -> Vec<T> {
    items.sort_by_key(|item| std::cmp::Reverse(time(item)));
    items.split_off(if kept == 0 { items.len() } else { items.len().min(kept as usize) })
}

fn add_old_versions(
    expirations: &mut Expirations,
    view: &dyn View,
    account: &AccountName,
    kept: u32,
) -> Read<VersionSources> {
    let mut remaining = Vec::new();
    for owner in application::list(view, account)? {
        let mut versions = application::versions(view, account, &owner.id)?;
        for version in split_off_oldest(&mut versions, kept, |it| it.last_updated) {
            if build::is_supported(view, &version)? {
                expirations.in_use_count += 1;
                remaining.push(version);
                continue;
            }

            let Version { application, id, name, last_updated, .. } = version;
            let name = format!("{}@{name}", owner.name);
            expirations.objects.push((Expired::Version { application, id, last_updated }, name));
        }
        remaining.append(&mut versions);
    }

    let mut sources = VersionSources::default();
    for version in &remaining {
        let is_supported = build::is_supported(view, version)?;
        for association in application::artifacts(view, version)? {
            if let Artifact::Source(id) = association.artifact {
                sources.supported.extend(is_supported.then(|| id.clone()));
                sources.all.insert(id);
            }
        }
    }
    Ok(sources)
}

/// Policy rules compare an image with its related sources.
fn has_related_image(view: &dyn View, source: &Source) -> Read<bool> {
    let related = relationship::of_side(view, &source.account, &source.id)?;
    for side in related.iter().flat_map(|it| [&it.source, &it.target]) {
        if let Ok(digest) = side.id.parse()
            && image::brief(view, &source.account, &digest)?.is_some()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn add_old_sources(
    expirations: &mut Expirations,
    view: &dyn View,
    account: &AccountName,
    kept: u32,
    in_versions: &VersionSources,
) -> Read<()> {
    let sources = source::list(view, account)?;
    let current = latest_sources(&sources);
    let mut by_name: BTreeMap<_, Vec<&Source>> = BTreeMap::new();
    for source in &sources {
        by_name.entry((&source.name.host, &source.name.repository)).or_default().push(source);
    }

    for revisions in by_name.values_mut() {
        for source in split_off_oldest(revisions, kept, |it| it.last_updated) {
            expirations.in_use_count += u64::from(in_versions.supported.contains(&source.id));

            let is_needed = in_versions.all.contains(&source.id) || current.contains(&source.id);
            if !is_needed && !has_related_image(view, source)? {
                let object =
                    Expired::Source { id: source.id.clone(), last_updated: source.last_updated };
                expirations.objects.push((object, source.name.to_string()));
            }
        }
    }
    Ok(())
}

fn old_exceptions(
    view: &dyn View,
    account: &AccountName,
    days: u32,
    now: Timestamp,
) -> Read<Selected> {
    let horizon = now.plus_ms(-i64::from(days) * DAY_MS);
    let mut all = exception::list(view, account)?;
    all.retain(|it| days > 0 && !it.is_active_at(horizon));
    let select = |it: kedge_model::exception::Exception| {
        let name = format!("{} ({})", it.subject.vulnerability, it.id);
        (Expired::Exception { id: it.id, created_at: it.created_at }, name)
    };
    Ok(all.into_iter().map(select).collect())
}

impl Archives {
    /// Returns the account's objects that the settings would delete at `now`, with their names.
    pub async fn beyond_retention(
        &self,
        account: &AccountName,
        settings: Settings,
        now: Timestamp,
    ) -> Result<Expirations, Fault> {
        let account = account.clone();
        let Settings { source_revisions, application_versions, expired_exception_days } = settings;

        self.read(move |view| {
            let mut all = Expirations::default();
            let in_versions = add_old_versions(&mut all, view, &account, application_versions)?;
            all.objects.extend(old_exceptions(view, &account, expired_exception_days, now)?);
            add_old_sources(&mut all, view, &account, source_revisions, &in_versions)?;
            Ok(all)
        })
        .await
    }

    /// Returns the number of objects whose deletion was requested.
    pub(super) async fn apply_retention(&self, account: &AccountName) -> Result<u64, Fault> {
        let read_basis = || self.shared.handle.read(|view| retention::basis(view, account));
        let basis = read_basis()?;
        let settings = basis.settings;
        if settings == Settings::default() {
            return Ok(0);
        }
        let selected = self.beyond_retention(account, settings, self.shared.guarded_now()?).await?;
        let mut count = 0;
        for (object, name) in selected.objects.into_iter().take(EXPIRED_AT_ONCE_MAX) {
            if read_basis()? != basis {
                break;
            }
            tracing::info!(%account, name, "deleting object beyond its retention");
            let delete = Change::Delete { account: account.clone(), basis, object };
            self.shared.propose(delete.into()).await?;
            count += 1;
        }
        Ok(count)
    }
}
