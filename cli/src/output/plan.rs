//! Renders a fix plan for a terminal: in full, or as a few lines that end another command's output.

use crate::limits::{IDS_SHOWN, STEPS_DETAILED, STEPS_SHOWN};
use crate::output::page::Page;
use crate::output::table::{Cell, Style, Table, Tone};
use crate::text;
use kedge_api::kedge::fix_plan::{
    FixPlan, FixStep, PackageVulnerabilities, PlanOutcome, PlanVerdict, PolicyReason,
};
use kedge_api::kedge::summary::FindingCounts;

/// Returns the summary and the top steps. It has no vulnerability IDs, so that a script that
/// searches a table for IDs finds no additional lines. `next` explains how to get the whole plan.
pub(crate) fn short(plan: &FixPlan, next: &str, style: Style) -> String {
    let mut page = Page::new(style);
    page.paragraph("Fix plan: ", &plan.summary);
    let steps = plan.main_steps();
    for (step, number) in steps.iter().take(STEPS_SHOWN).zip(1..) {
        page.paragraph(&format!("  {number}. "), &one_line(step));
    }
    if steps.len() > STEPS_SHOWN {
        page.paragraph("     ", &format!("and {} more", steps.len() - STEPS_SHOWN));
    }
    for reason in plan.remaining.iter().take(STEPS_SHOWN) {
        page.paragraph("Still blocking: ", &reason.sentence);
    }
    if plan.remaining.len() > STEPS_SHOWN {
        let rules = text::count(plan.remaining.len() - STEPS_SHOWN, "more rule");
        page.paragraph("Still blocking: ", &rules);
    }
    page.verbatim("", &format!("For the whole plan, {next}"));
    page.text
}

/// Returns the whole plan. With `is_wide`, optional steps also have instructions, and no list is
/// shortened.
pub(crate) fn whole(plan: &FixPlan, is_wide: bool, style: Style) -> String {
    let mut page = Page::new(style);
    page.heading(&format!("Fix plan for {}", plan.target));
    page.paragraph("", &format!("{}. {}", plan.summary, plan.effect));
    if let Some(base) = plan.base.as_ref().filter(|_| total(plan.now.findings) > 0) {
        let name = if base.name.is_empty() { String::new() } else { format!(" {}", base.name) };
        let (inherited, own) = (total(base.findings), total(plan.own_findings));
        let share = format!("{inherited} of {}", text::count_u64(inherited + own, "finding"));
        page.paragraph("", &format!("The base image{name} accounts for {share}."));
    }
    if !plan.steps.is_empty() || !plan.unfixed.is_empty() {
        page.text.push_str(&format!("\n{}", outcomes(plan).text(style)));
    }
    steps(&mut page, plan, is_wide);
    let most = if is_wide { usize::MAX } else { STEPS_SHOWN };
    for (index, reason) in plan.remaining.iter().enumerate() {
        if index == 0 {
            page.heading("Still blocking");
        }
        remaining(&mut page, reason, most);
    }
    page.list("No fix yet", packages(&plan.unfixed, most));
    page.list("Not checked", plan.not_checked.iter().map(|gap| gap.message.clone()));
    page.list("Notes", plan.notes.iter().cloned());
    page.text.split_off(1)
}

fn outcomes(plan: &FixPlan) -> Table {
    let titles = ["", "VERDICT", "CRITICAL", "HIGH", "MEDIUM", "OTHER"];
    let has_verdict = plan.now.verdict.is_some();
    let titles: Vec<_> = titles.into_iter().filter(|it| has_verdict || *it != "VERDICT").collect();
    let mut table = Table::new(&titles);
    table.whole = titles;
    let mut row = |label: &str, outcome: &PlanOutcome| {
        let FindingCounts { critical, high, medium, .. } = outcome.findings;
        let other = total(outcome.findings) - critical - high - medium;
        let estimate = if outcome.estimate { " (estimate)" } else { "" };
        let mut cells = vec![Cell::new(format!("{label}{estimate}"))];
        cells.extend(outcome.verdict.map(verdict_cell));
        cells.extend([critical, high, medium, other].map(|count| Cell::new(count.to_string())));
        table.row(cells);
    };
    row("Now", &plan.now);
    if plan.steps.iter().any(|step| step.required) {
        row("After required", &plan.after_required);
    }
    if plan.steps.iter().any(|step| !step.required) {
        row("After all", &plan.after_all);
    }
    table
}

fn verdict_cell(verdict: PlanVerdict) -> Cell {
    let tone = match verdict {
        PlanVerdict::Passed => Tone::Good,
        PlanVerdict::Warning | PlanVerdict::Incomplete => Tone::Warn,
        PlanVerdict::Blocked => Tone::Bad,
    };
    Cell::toned(verdict.title(), tone)
}

fn steps(page: &mut Page, plan: &FixPlan, is_wide: bool) {
    let required = plan.steps.iter().filter(|step| step.required).count();
    let detailed = match (is_wide, required) {
        (true, _) => usize::MAX,
        (false, 0) => STEPS_DETAILED,
        (false, _) => required,
    };
    for (index, step) in plan.steps.iter().enumerate() {
        if index == 0 && required > 0 {
            page.heading("Required changes");
        } else if index == required {
            page.heading(if required > 0 { "Optional changes" } else { "Changes" });
        } else if index <= detailed {
            page.text.push('\n');
        }
        let prefix = format!("{:>3}. ", index + 1);
        if index < detailed {
            describe(page, &prefix, step, if is_wide { usize::MAX } else { IDS_SHOWN });
        } else {
            page.paragraph(&prefix, &one_line(step));
        }
    }
    if plan.steps.len() > detailed {
        page.paragraph("     ", "For the details of every change, use -o wide.");
    }
}

fn describe(page: &mut Page, prefix: &str, step: &FixStep, ids_max: usize) {
    const INDENT: &str = "     ";
    page.paragraph(prefix, &step.headline());
    // Several packages of a step can have the same vulnerability.
    let mut ids: Vec<&str> = Vec::new();
    for finding in &step.fixed {
        if !ids.contains(&finding.vulnerability.as_str()) {
            ids.push(&finding.vulnerability);
        }
    }
    if !ids.is_empty() {
        let findings = text::count(step.fixed.len(), "finding");
        page.paragraph(INDENT, &format!("Fixes {findings}: {}", some(&ids, ids_max)));
    }
    page.paragraph(INDENT, &step.description);
    for instruction in &step.instructions {
        page.paragraph(INDENT, &format!("{}:", instruction.label));
        page.verbatim("       ", &instruction.text);
    }
    for note in &step.notes {
        page.paragraph("     Note: ", note);
    }
    for base in &step.other_bases {
        let findings = text::count_u64(total(base.findings), "finding");
        page.paragraph("     Alternative: ", &format!("{}, with {findings}", base.name));
    }
}

/// Formats a step, such as `Upgrade log4j-core 2.14.1 → 2.17.1 (4 findings, 2 critical)`.
fn one_line(step: &FixStep) -> String {
    let counts = step.fixes;
    let exploited = counts.known_exploited.unwrap_or(0);
    let kinds = [(exploited, "exploited"), (counts.critical, "critical"), (counts.high, "high")];
    let worst = kinds.iter().find(|(count, _)| *count > 0);
    let worst = worst.map(|(count, kind)| format!(", {count} {kind}")).unwrap_or_default();
    let added = match step.introduced.len() {
        0 => String::new(),
        count => format!("; adds {count}"),
    };
    let major = if step.compatibility == "major" { "; major upgrade" } else { "" };

    let findings = text::count(step.fixed.len(), "finding");
    format!("{} ({findings}{worst}{added}{major})", step.headline())
}

fn remaining(page: &mut Page, reason: &PolicyReason, most: usize) {
    page.paragraph("  - ", &format!("{} {}", reason.sentence, reason.advice));
    for line in packages(&reason.packages, most).iter().chain(&reason.messages) {
        page.paragraph("      ", line);
    }
}

/// Returns one line for each of the first `most` packages, and a count of the others.
fn packages(packages: &[PackageVulnerabilities], most: usize) -> Vec<String> {
    let line = |package: &PackageVulnerabilities| {
        let ids: Vec<&str> = package.vulnerabilities.iter().map(String::as_str).collect();
        let ids_max = if most == usize::MAX { most } else { IDS_SHOWN };
        format!("{} {}: {}", package.name, package.version, some(&ids, ids_max))
    };
    let mut lines: Vec<String> = packages.iter().take(most).map(line).collect();
    if packages.len() > most {
        lines.push(format!("and {}", text::count(packages.len() - most, "more package")));
    }
    lines
}

/// Joins the first `most` words.
fn some(words: &[&str], most: usize) -> String {
    if words.len() > most { format!("{}, …", words[..most].join(", ")) } else { words.join(", ") }
}

const fn total(counts: FindingCounts) -> u64 {
    counts.critical + counts.high + counts.medium + counts.low + counts.negligible + counts.unknown
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_api::kedge::fix_plan::StepInstruction;

    #[test]
    fn prose_is_sanitized_and_wrapped_but_commands_stay_whole() {
        let command = format!("RUN apk upgrade{}", " package".repeat(9));
        let instruction = StepInstruction { text: command.clone(), ..StepInstruction::default() };
        let step = FixStep {
            title: "Upgrade \u{1b}[2Ja\nb".into(),
            description: "word ".repeat(20),
            instructions: vec![instruction],
            ..FixStep::default()
        };
        let plan = FixPlan { target: "\u{1b}c".into(), steps: vec![step; 7], ..FixPlan::default() };
        let style = Style { boxes: false, color: false, width: Some(60), header: true };
        let (short, whole) = (short(&plan, "ask", style), whole(&plan, false, style));
        assert!(short.contains("  5. Upgrade \u{fffd}[2Ja b (0 findings)\n     and 2 more\n"));
        assert!(!short.contains('\u{1b}') && !whole.contains('\u{1b}'), "{whole}");
        let long: Vec<&str> = whole.lines().filter(|line| line.chars().count() > 60).collect();
        assert_eq!(long, vec![format!("       {command}"); STEPS_DETAILED]);
    }
}
