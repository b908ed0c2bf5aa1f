//! Previews the effect of a policy on sources and uploaded SBOMs.

use super::{Cause, GapChange};
use crate::checks::evaluator::{Evaluator, action};
use crate::checks::names;
use crate::limits::PREVIEW_TIMEOUT;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_model::evaluation::Action;
use kedge_model::source::Source;
use kedge_model::tokens::AccountName;
use kedge_policy::Policy;
use kedge_policy::compare::ComparisonResult;
use kedge_policy::compare::{Change, Comparison};
use std::cmp::Reverse;
use std::sync::Arc;
use tokio::time::Instant;

#[derive(Debug, Clone, Default)]
pub struct SourcePreview {
    pub evaluated_count: u64,
    /// Number of evaluated sources that the policy cannot evaluate completely.
    pub incomplete_count: u64,
    pub failed_count: u64,
    /// Number of sources that were skipped because the deadline passed.
    pub late_count: u64,
    /// Strictest first.
    pub changes: Vec<SourceChange>,
    /// The name and ID of each source that is incomplete with either policy.
    pub gaps: Vec<(String, String, GapChange)>,
}

/// A source whose verdict would change.
#[derive(Debug, Clone)]
pub struct SourceChange {
    pub id: String,
    pub name: String,
    /// The verdict of the baseline policy.
    pub before: Action,
    pub after: Action,
    /// The rules that cause the stricter of the two verdicts.
    pub causes: Vec<Cause>,
}

impl Evaluator {
    /// Compares the verdicts of a policy with those of the policy `with` (default: the active one).
    /// Uses one CPU, so that it can run at the same time as the preview of the images.
    pub async fn preview_sources(
        &self,
        account: &AccountName,
        sources: &[Source],
        after: &Arc<Policy>,
        with: Option<&str>,
    ) -> Result<SourcePreview, Fault> {
        let before = self.policy(account, with).await?.policy;
        let deadline = Instant::now() + PREVIEW_TIMEOUT;
        let mut preview = SourcePreview::default();
        for source in sources {
            if Instant::now() >= deadline {
                preview.late_count += 1;
                continue;
            }
            let compared = match self.compare_source(source, &before, after).await {
                Ok(compared) => compared,
                Err(error) => {
                    tracing::warn!(source = source.id, %error, "skipping source in policy preview");
                    preview.failed_count += 1;
                    continue;
                }
            };
            preview.evaluated_count += 1;
            preview.incomplete_count += u64::from(compared.is_incomplete);
            let named = |change| (source.name.to_string(), source.id.clone(), change);
            preview.gaps.extend(compared.gap_change.map(named));
            if let Some(Change { before, after, causes }) = compared.change {
                let (id, name) = (source.id.clone(), source.name.to_string());
                let (before, after) = (action(before), action(after));
                preview.changes.push(SourceChange { id, name, before, after, causes });
            }
        }
        preview.changes.sort_by_key(|change| Reverse((change.after, change.before)));
        Ok(preview)
    }

    async fn compare_source(
        &self,
        source: &Source,
        before: &Arc<Policy>,
        after: &Arc<Policy>,
    ) -> Result<ComparisonResult, Fault> {
        let name = names::of_source(source);
        let facts = self.facts(source).await?;
        let matched = self.matched(source, &name).await?;
        let rows = self.context_rows(source, &name, &[before, after]).await?;
        let context = self.load_context(source, rows).await?;

        let policies = [before, after].map(Arc::clone);
        let now = self.shared.now();
        let compare = move || {
            let assessment =
                facts.assessment(&name, &matched.sbom, &matched.matches, Some(&context));
            Ok(assessment.compare(&Comparison::new(&policies[0], &policies[1]), now))
        };
        Ok(blocking(compare).await?)
    }
}
