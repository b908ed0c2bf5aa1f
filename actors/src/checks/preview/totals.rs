//! Accumulates the outcomes of a policy preview.

use super::{ImageChange, LeftOut, Outcome, Preview, Rule};
use crate::checks::evaluator::action;
use crate::limits::PREVIEW_CHANGES_MAX;
use kedge_artifact::digest::Digest;
use kedge_model::evaluation::Action;
use kedge_policy::compare::Change;
use std::cmp::Reverse;
use std::collections::HashMap;

/// The totals so far.
#[derive(Default)]
pub(super) struct PreviewTotals {
    preview: Preview,
    rules: HashMap<Rule, u64>,
    /// Images without cached facts, each with one of its tags.
    pub(super) unknown: Vec<(Digest, String)>,
}

impl PreviewTotals {
    pub(super) fn add(&mut self, digest: Digest, name: String, outcome: Outcome) {
        let preview = &mut self.preview;
        match outcome {
            Outcome::Unknown => return self.unknown.push((digest, name)),
            Outcome::Unchanged => preview.looked_at_count += 1,
            Outcome::Skipped(reason) => {
                let row = preview.left_out.entry(reason);
                row.or_insert(LeftOut { count: 0, example: name }).count += 1;
            }
            Outcome::Evaluated { compared, tag } => {
                preview.looked_at_count += 1;
                preview.incomplete_count += u64::from(compared.is_incomplete);
                let gap_change = compared.gap_change;
                if preview.gaps.len() < PREVIEW_CHANGES_MAX {
                    preview.gaps.extend(gap_change.clone().map(|it| (tag.clone(), digest, it)));
                }
                if let Some(Change { before, after, causes }) = compared.change {
                    let (before, after) = (action(before), action(after));
                    self.change(ImageChange { digest, tag, before, after, causes, gap_change });
                }
            }
        }
        self.preview.image_count += 1;
    }

    fn change(&mut self, change: ImageChange) {
        for cause in &change.causes {
            let rule =
                [&cause.rule_set, &cause.rule, &cause.gate, &cause.trigger].map(Clone::clone);
            *self.rules.entry(rule).or_default() += 1;
        }
        self.preview.newly[verdict_index(change.after)] += 1;
        // Every change is counted, but only a limited number is listed.
        if self.preview.changes.len() < PREVIEW_CHANGES_MAX {
            self.preview.changes.push(change);
        }
    }

    pub(super) fn join(&mut self, other: Self) {
        let (own, more) = (&mut self.preview, other.preview);
        own.image_count += more.image_count;
        own.looked_at_count += more.looked_at_count;
        own.incomplete_count += more.incomplete_count;
        own.newly.iter_mut().zip(more.newly).for_each(|(own, more)| *own += more);
        for (reason, more) in more.left_out {
            let row = own.left_out.entry(reason);
            row.or_insert(LeftOut { count: 0, ..more.clone() }).count += more.count;
        }
        own.changes.extend(more.changes);
        own.changes.truncate(PREVIEW_CHANGES_MAX);
        own.gaps.extend(more.gaps);
        own.gaps.truncate(PREVIEW_CHANGES_MAX);
        other.rules.into_iter().for_each(|(rule, n)| *self.rules.entry(rule).or_default() += n);
        self.unknown.extend(other.unknown);
    }

    pub(super) fn preview(self) -> Preview {
        let mut preview = self.preview;
        preview.changes.sort_by(|a, b| {
            let key = |it: &ImageChange| (Reverse(it.after), Reverse(it.before));
            key(a).cmp(&key(b)).then_with(|| (&a.tag, a.digest).cmp(&(&b.tag, b.digest)))
        });
        preview.gaps.sort_by(|a, b| (&a.0, a.1).cmp(&(&b.0, b.1)));
        preview.rules = self.rules.into_iter().collect();
        preview.rules.sort_by(|a, b| (Reverse(a.1), &a.0).cmp(&(Reverse(b.1), &b.0)));
        preview
    }
}

/// Returns a verdict's index in [`Preview::newly`].
const fn verdict_index(action: Action) -> usize {
    match action {
        Action::Go => 0,
        Action::Warn => 1,
        Action::Stop => 2,
    }
}
