//! Describes the result of `kedgectl fix` in Markdown, for the description of a pull request.

use super::methods::Outcome;
use super::proof;
use super::upgrade::{self, Upgrade};
use crate::commands::scan::trial::Trial;
use crate::limits::IDS_SHOWN;
use crate::text::count;
use kedge_api::kedge::fix_plan::{FixStep, PlanOutcome, escape_markdown};
use std::collections::BTreeSet;
use std::fmt::Write as _;

pub(super) struct Summary {
    before: PlanOutcome,
    finding_count: usize,
    /// The cells of a row for each accepted change.
    changes: Vec<[String; 4]>,
    unmade: Vec<(Upgrade, Outcome)>,
}

fn listed<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    let items: Vec<&str> = items.into_iter().collect();
    let shown = items[..items.len().min(IDS_SHOWN)].join(", ");

    match items.len().saturating_sub(IDS_SHOWN) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

impl Summary {
    pub(super) fn new(trial: &Trial) -> Self {
        Self {
            before: trial.plan.now,
            finding_count: trial.findings.len(),
            changes: Vec::new(),
            unmade: Vec::new(),
        }
    }

    /// `after` is the scan that has confirmed the change, if there is one.
    pub(super) fn add(
        &mut self,
        upgrade: Upgrade,
        outcome: Outcome,
        before: &Trial,
        after: Option<&Trial>,
    ) {
        let (Outcome::Fixed(how), Some(after)) = (&outcome, after) else {
            return self.unmade.push((upgrade, outcome));
        };
        let Upgrade { name, from, project, .. } = &upgrade;

        let earlier = proof::versions(before, project, name);
        let later = proof::versions(after, project, name);
        let added: Vec<&str> = later.difference(&earlier).copied().collect();
        let to = if added.is_empty() {
            later.last().copied().unwrap_or("removed").to_owned()
        } else {
            added.join(", ")
        };

        let others = proof::moved(before, after, project).into_iter().filter(|(old, _)| {
            old.name != *name && !how.contains(&format!(" {} {} →", old.name, old.version))
        });
        let others: Vec<String> =
            others.map(|(old, to)| format!("{} {} → {to}", old.name, old.version)).collect();
        let how = if others.is_empty() {
            how.clone()
        } else {
            format!("{how}; also moved {}", listed(others.iter().map(String::as_str)))
        };

        let ids = |trial| {
            proof::findings(trial, project)
                .into_iter()
                .map(|it| (it.display_id().as_str(), &it.package))
        };
        let remaining: BTreeSet<_> = ids(after).map(|(id, _)| id).collect();
        let gone = ids(before).map(|(id, _)| id).filter(|id| !remaining.contains(id));
        let fixed: BTreeSet<&str> =
            gone.chain(upgrade.fixes.iter().map(|it| it.vulnerability.as_str())).collect();

        self.changes.push([format!("{name} {from} → {to}"), project.clone(), how, listed(fixed)]);
    }

    /// Yields the upgrades that were not made, unless a later one has fixed their findings too.
    pub(super) fn open<'s>(
        &'s self,
        trial: &'s Trial,
    ) -> impl Iterator<Item = &'s (Upgrade, Outcome)> {
        self.unmade.iter().filter(|(upgrade, _)| proof::remaining(upgrade, trial, trial).is_some())
    }

    pub(super) fn markdown(&self, trial: &Trial, has_changes: bool) -> String {
        let mut out = format!(
            "## Fixes for {}\n\n{}\n",
            escape_markdown(&trial.plan.target),
            self.headline(trial, has_changes)
        );

        if !self.changes.is_empty() {
            out.push_str("\n| Package | File | Change | Fixes |\n|---|---|---|---|\n");
        }
        for cells in &self.changes {
            let _ = writeln!(
                out,
                "| {} |",
                cells.each_ref().map(|cell| escape_markdown(cell)).join(" | ")
            );
        }

        let steps: Vec<&FixStep> = upgrade::steps(trial).collect();
        if !steps.is_empty() {
            out.push_str("\n### Not fixed\n");
        }
        for step in steps {
            self.write_step(&mut out, step, trial);
        }

        let unfixed = trial.plan.unfixed.iter().map(|it| {
            format!(
                "{} {}: {}",
                it.name,
                it.version,
                listed(it.vulnerabilities.iter().map(String::as_str))
            )
        });
        write_list(
            &mut out,
            "No fixed version",
            unfixed.filter(|_| trial.plan.now.verdict.is_none()),
        );
        write_list(
            &mut out,
            "Still blocking",
            trial.plan.remaining.iter().map(|reason| reason.sentence.clone()),
        );
        write_list(
            &mut out,
            "Not checked",
            trial.plan.not_checked.iter().map(|gap| gap.message.clone()),
        );
        out
    }

    fn headline(&self, trial: &Trial, has_changes: bool) -> String {
        let findings = count(self.finding_count, "finding");
        let mut text = if has_changes {
            let changes = count(self.changes.len(), "change");
            format!(
                "**{changes}**, each verified with a scan. Of {findings}, {} left.",
                trial.findings.len()
            )
        } else {
            format!("**No changes.** The scan has {findings}.")
        };

        if let Some((before, after)) = self.before.verdict.zip(trial.plan.now.verdict) {
            let earlier = if before == after {
                String::new()
            } else {
                format!(" (before: {})", before.title())
            };
            let _ = write!(text, " Gate: **{}**{earlier}.", after.title());

            if trial.plan.steps.iter().any(|step| !step.required) {
                text.push_str(" Without a gate, this command also makes the optional upgrades.");
            }
        }
        text
    }

    /// Writes why a step was not made. One that no package manager could try gets its instructions.
    fn write_step(&self, out: &mut String, step: &FixStep, trial: &Trial) {
        let ids = listed(step.fixed.iter().map(|finding| finding.vulnerability.as_str()));
        let _ = writeln!(
            out,
            "\n**{}** ({})\n",
            escape_markdown(&step.headline()),
            escape_markdown(&ids)
        );

        let is_of_step = |upgrade: &Upgrade| {
            step.packages.iter().any(|it| it.name == upgrade.name && it.from == upgrade.from)
        };
        let reasons = self.open(trial).filter(|(upgrade, _)| is_of_step(upgrade)).filter_map(
            |(upgrade, outcome)| {
                let reason = match outcome {
                    Outcome::NeedsConsent(what) => format!("{what}; add --allow-major"),
                    Outcome::Dropped(what) | Outcome::Failed(what) => what.clone(),
                    Outcome::Fixed(_) | Outcome::Manual => return None,
                };
                Some(format!(
                    "- {}: {}\n",
                    escape_markdown(&upgrade.project),
                    escape_markdown(&reason)
                ))
            },
        );

        let reasons: String = reasons.collect();
        if reasons.is_empty() {
            out.push_str(&step.instructions_markdown());
        }
        out.push_str(&reasons);
    }
}

fn write_list(out: &mut String, heading: &str, items: impl Iterator<Item = String>) {
    let lines: String = items.map(|item| ["- ", &escape_markdown(&item), "\n"].concat()).collect();
    if !lines.is_empty() {
        let _ = write!(out, "\n### {heading}\n\n{lines}");
    }
}
