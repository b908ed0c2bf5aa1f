//! The stored verdicts of an asset under the active policy, as lists show them.

use crate::checks::evaluator::outcome;
use crate::checks::names::Names;
use kedge_model::asset::StoredAsset;
use kedge_model::evaluation::Action;
use kedge_model::image::Image;
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::source::Source;
use kedge_model::verdict::VerdictStatus;
use kedge_policy::Outcome;
use kedge_state::row::StateError;
use kedge_state::{evaluation, source, verdict, version};
use kedge_storage::kv::View;

/// The verdict under one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredVerdict {
    pub name: String,
    pub action: Action,
    /// The codes of the gaps. `None` if an earlier cluster version stored the verdict of an image.
    pub gaps: Option<Vec<String>>,
    pub(crate) status: Option<VerdictStatus>,
}

impl StoredVerdict {
    fn of_status(mut status: VerdictStatus) -> Self {
        Self {
            name: std::mem::take(&mut status.name),
            action: status.action,
            gaps: Some(std::mem::take(&mut status.gaps)),
            status: Some(status),
        }
    }

    /// `has_unchecked_packages` is used only if the verdict's own gaps are unknown.
    #[must_use]
    pub fn outcome(&self, has_unchecked_packages: bool) -> Outcome {
        outcome(self.action, self.gaps.as_ref().map_or(has_unchecked_packages, |it| !it.is_empty()))
    }

    /// Returns the verdicts under all names of an image, sorted by name.
    pub(super) fn of_image(
        view: &dyn View,
        Image { account, digest, .. }: &Image,
        names: Names<'_>,
        policy: &str,
    ) -> Result<Vec<Self>, StateError> {
        let statuses = verdict::statuses(view, account, digest, policy)?;
        let mut verdicts: Vec<Self> = statuses.into_iter().map(Self::of_status).collect();

        // In earlier cluster versions, the verdict under a former tag does not follow the policy.
        let is_usable =
            !names.current.is_empty() || version::level(view)? >= kedge_model::refresh::LEVEL;
        let own = if is_usable { names.own() } else { Vec::new() };
        for name in own.into_iter().take(IMAGE_TAGS_MAX) {
            if verdicts.iter().all(|verdict| verdict.name != name)
                && let Some(row) = evaluation::latest(view, account, digest, name, policy)?
            {
                verdicts.push(Self { name: row.tag, action: row.action, gaps: None, status: None });
            }
        }

        verdicts.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(verdicts)
    }

    pub(super) fn of_source(
        view: &dyn View,
        source: &Source,
        policy: &str,
    ) -> Result<Option<Self>, StateError> {
        let name = source.name.to_string();
        if let Some(status) =
            verdict::status(view, &source.account, &source.digest(), policy, &name)?
        {
            return Ok(Some(Self::of_status(status)));
        }

        let newest = source::verdicts(view, &source.account, &source.id, 1)?.pop();
        Ok(newest.map(|newest| newest.outcome).map(|outcome| Self {
            name,
            action: outcome.action,
            gaps: Some(outcome.gaps),
            status: None,
        }))
    }
}

/// Returns the verdict under a name. `verdicts` is sorted by name.
pub(super) fn find<'a>(verdicts: &'a [StoredVerdict], name: &str) -> Option<&'a StoredVerdict> {
    verdicts.get(verdicts.binary_search_by(|it| it.name.as_str().cmp(name)).ok()?)
}

/// Returns the worst verdict under any of the names, or the first of several such verdicts.
pub(super) fn worst<'a, 'n>(
    verdicts: &'a [StoredVerdict],
    names: impl IntoIterator<Item = &'n str>,
) -> Option<&'a StoredVerdict> {
    let named = names.into_iter().filter_map(|name| find(verdicts, name));
    named.min_by_key(|verdict| std::cmp::Reverse(verdict.outcome(false)))
}

/// Returns the verdict that lists show for an image.
pub(super) fn listed<'a>(
    verdicts: &'a [StoredVerdict],
    names: Names<'_>,
) -> Option<&'a StoredVerdict> {
    worst(verdicts, names.own())
}
