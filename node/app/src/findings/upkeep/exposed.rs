//! Announces the repositories that have become exposed: to the views that filter by exposure, and as
//! reviews of accepted risks.

use super::{node, reviews, rules};
use crate::Context;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::limits::EXPOSURE_GAP_MS;
use kedge_actors::estate::finding_list::{AssetFilter, FindingQuery};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::exposure::{AnnouncedRepository, Change, Exposure, Mark};
use kedge_model::limits::BUILDS_MARKED_MAX;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{exposure, image};
use kedge_storage::kv::View;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

/// The exposed images, compared with the repositories that were announced.
struct Comparison {
    /// The analyzed images of the other repositories.
    unannounced: Vec<Mark>,
    exposed: BTreeSet<String>,
    announced: Vec<AnnouncedRepository>,
}

impl Comparison {
    fn read(view: &dyn View, account: &AccountName) -> Result<Self, StateError> {
        let announced = exposure::announced(view, account)?;
        let names: HashSet<&String> = announced.iter().map(|repository| &repository.name).collect();

        let mut unannounced = Vec::new();
        let mut exposed = BTreeSet::new();
        for mark in exposure::marks(view, account)? {
            if mark.assessment.exposure != Exposure::Exposed {
                continue;
            }

            exposed.insert(mark.repository.clone());
            if !names.contains(&mark.repository)
                && image::brief(view, account, &mark.image)?.is_some_and(|it| it.result.is_some())
            {
                unannounced.push(mark);
            }
        }
        Ok(Self { unannounced, exposed, announced })
    }

    fn images(&self) -> HashSet<Digest> {
        self.unannounced.iter().map(|mark| mark.image).collect()
    }

    /// Returns the rows to store after the announcement, and those to delete.
    fn updates(self, now: Timestamp) -> (Vec<AnnouncedRepository>, Vec<String>) {
        let new: BTreeSet<String> = self.unannounced.into_iter().map(|it| it.repository).collect();
        let mut stored: Vec<_> =
            new.into_iter().map(|name| AnnouncedRepository { name, left_at: None }).collect();

        let mut deleted = Vec::new();
        for AnnouncedRepository { name, left_at } in self.announced {
            match (self.exposed.contains(&name), left_at) {
                (true, Some(_)) => stored.push(AnnouncedRepository { name, left_at: None }),
                (false, None) => stored.push(AnnouncedRepository { name, left_at: Some(now) }),
                (false, Some(time)) if time < now.plus_ms(-EXPOSURE_GAP_MS) => deleted.push(name),
                (true, None) | (false, Some(_)) => {}
            }
        }
        (stored, deleted)
    }
}

/// Removes from a view's news the images that [`announce`] will send with all their findings.
pub(super) fn omit_unannounced(
    cx: &Context,
    account: &AccountName,
    query: &mut FindingQuery,
) -> Result<(), AppError> {
    if query.assets.exposure == Some(Exposure::Exposed)
        && let Some(news) = &mut query.findings.among
    {
        let images = cx.handle().read(|view| Comparison::read(view, account))?.images();
        for assets in Arc::make_mut(news).values_mut() {
            assets.retain(|asset| !images.contains(asset));
        }
    }
    Ok(())
}

pub(super) async fn announce(cx: &Context, reader: &Reader) -> Result<(), AppError> {
    let account = &reader.account;
    let owner = account.clone();
    let comparison =
        cx.read_blocking(move |handle| handle.read(|view| Comparison::read(view, &owner))).await?;

    // Announce first: after a failure, a repeated message is better than a lost one.
    if !comparison.unannounced.is_empty() {
        send(cx, reader, comparison.images()).await?;
    }

    let (stored, deleted) = comparison.updates(cx.now());
    for batch in stored.chunks(BUILDS_MARKED_MAX) {
        let change = Change::Remember { account: account.clone(), repositories: batch.to_vec() };
        cx.change(node(cx), change).await?;
    }
    for batch in deleted.chunks(BUILDS_MARKED_MAX) {
        let change = Change::Forget { account: account.clone(), repositories: batch.to_vec() };
        cx.change(node(cx), change).await?;
    }
    Ok(())
}

async fn send(cx: &Context, reader: &Reader, images: HashSet<Digest>) -> Result<(), AppError> {
    let account = &reader.account;
    let assets = AssetFilter { among: Some(images.clone()), ..reader.assets.clone() };
    let risks = cx.system().estate().exposed_risks(account, assets).await?;
    reviews::request_all(cx, reader, risks.into_iter().collect()).await?;

    for mut rule in rules(cx, reader).await? {
        let assets = &mut rule.query.assets;
        if assets.exposure == Some(Exposure::Exposed) {
            assets.among = Some(assets.among.as_ref().map_or(images.clone(), |own| own & &images));

            let note = "These findings are in workloads that have become exposed.".to_owned();
            rule.send(cx, account, Some(note)).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_is_forgotten_only_after_a_long_gap() {
        let updates = |left_at, now| {
            let announced = vec![AnnouncedRepository { name: "web".into(), left_at }];
            let comparison = Comparison { unannounced: Vec::new(), exposed: [].into(), announced };
            comparison.updates(Timestamp(now))
        };

        assert_eq!(updates(None, 5).0[0].left_at, Some(Timestamp(5)));
        assert_eq!(updates(Some(Timestamp(0)), EXPOSURE_GAP_MS), (Vec::new(), Vec::new()));
        assert_eq!(updates(Some(Timestamp(0)), EXPOSURE_GAP_MS + 1).1, ["web"]);
    }
}
