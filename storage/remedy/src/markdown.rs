//! Renders a fix plan as GitHub Flavored Markdown, for pull request comments and job summaries.

use super::{FixPlan, FixStep, PackageVulnerabilities, PlanOutcome, PolicyReason};
use std::fmt::Write as _;

/// Optional steps and gaps that are listed. A GitHub comment is limited to 65,536 characters.
const ROWS_MAX: usize = 30;
/// Required steps that are described in full. The other required steps are listed in a table.
const DETAILED_STEPS_MAX: usize = 20;

/// Packages that are named for a rule, and vulnerabilities that are named for a package.
const NAMES_MAX: usize = 5;

impl FixPlan {
    #[must_use]
    pub fn markdown(&self) -> String {
        let mut out = format!("## Fix plan for {}\n\n", escape(&self.target));
        let _ = writeln!(out, "**{}.** {}\n", escape(&self.summary), escape(&self.effect));
        self.write_outcomes(&mut out);
        let main = self.main_steps();
        let detailed = main.len().min(DETAILED_STEPS_MAX);
        for (step, number) in main[..detailed].iter().zip(1..) {
            write_step(&mut out, number, step);
        }
        write_table(&mut out, "Further changes", &main[detailed..]);
        write_table(&mut out, "Optional upgrades", &self.steps[main.len()..]);
        write_list(&mut out, "Still blocking", self.remaining.iter().map(reason).collect());
        let gaps = self.not_checked.iter().map(|gap| gap.message.clone());
        write_list(&mut out, "Not checked", gaps.collect());
        write_list(&mut out, "Notes", self.notes.clone());
        out.truncate(out.trim_end().len());
        out + "\n"
    }

    fn write_outcomes(&self, out: &mut String) {
        out.push_str(
            "| | Verdict | Critical | High | Medium | Other |\n|---|---|--:|--:|--:|--:|\n",
        );
        let required = self.steps.iter().filter(|step| step.required).count();
        write_outcome(out, "Now", &self.now);
        if required > 0 {
            write_outcome(out, "After the required changes", &self.after_required);
        }
        if required < self.steps.len() {
            write_outcome(out, "After all changes", &self.after_all);
        }
        out.push('\n');
    }
}

impl FixStep {
    /// Returns the description and the instructions.
    #[must_use]
    pub fn instructions_markdown(&self) -> String {
        let mut out = format!("{}\n", escape(&self.description));

        for instruction in &self.instructions {
            // The fence must be longer than any run of backticks in the text.
            let longest = instruction.text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
            let fence = "`".repeat(longest.max(2) + 1);

            let label = escape(&instruction.label);
            let language = escape(&instruction.language);
            let _ = writeln!(out, "\n{label}:\n\n{fence}{language}\n{}\n{fence}", instruction.text);
        }
        out
    }
}

fn reason(reason: &PolicyReason) -> String {
    let some = |names: &[String], separator| {
        let rest = if names.len() > NAMES_MAX { " and others" } else { "" };
        format!("{}{rest}", names[..names.len().min(NAMES_MAX)].join(separator))
    };
    let package = |it: &PackageVulnerabilities| {
        format!("{} {} ({})", it.name, it.version, some(&it.vulnerabilities, ", "))
    };
    let packages = reason.packages.iter().take(NAMES_MAX + 1).map(package);
    let causes: Vec<String> = packages.chain(reason.messages.iter().cloned()).collect();
    let text = format!("{} {}", reason.sentence, reason.advice);
    if causes.is_empty() {
        text
    } else {
        format!("{} Cause: {}", text.trim_end(), some(&causes, "; "))
    }
}

fn write_outcome(out: &mut String, label: &str, outcome: &PlanOutcome) {
    let verdict = outcome.verdict.map_or("No policy", |verdict| verdict.title());
    let estimate = if outcome.estimate { " (estimate)" } else { "" };
    let counts = outcome.findings;
    let (critical, high, medium) = (counts.critical, counts.high, counts.medium);
    let other = counts.low + counts.negligible + counts.unknown;
    let _ = writeln!(
        out,
        "| {label}{estimate} | {verdict} | {critical} | {high} | {medium} | {other} |"
    );
}

fn write_step(out: &mut String, number: usize, step: &FixStep) {
    let _ = writeln!(out, "### {number}. {}\n", escape(&step.headline()));
    let noun = if step.fixed.len() == 1 { "finding" } else { "findings" };
    let _ = writeln!(out, "Fixes {} {noun}. {}", step.fixed.len(), step.instructions_markdown());
    for note in &step.notes {
        let _ = writeln!(out, "> {}\n", escape(note));
    }
}

fn write_table(out: &mut String, heading: &str, steps: &[FixStep]) {
    if steps.is_empty() {
        return;
    }
    let _ = writeln!(out, "### {heading}\n\n| Change | Findings fixed | Notes |\n|---|--:|---|");
    for step in steps.iter().take(ROWS_MAX) {
        let (headline, notes) = (escape(&step.headline()), escape(&step.notes.join(" ")));
        let _ = writeln!(out, "| {headline} | {} | {notes} |", step.fixed.len());
    }
    if steps.len() > ROWS_MAX {
        let _ = writeln!(out, "| and {} more | | |", steps.len() - ROWS_MAX);
    }
    out.push('\n');
}

fn write_list(out: &mut String, heading: &str, items: Vec<String>) {
    if items.is_empty() {
        return;
    }
    let _ = writeln!(out, "### {heading}\n");
    for item in items.iter().take(ROWS_MAX) {
        let _ = writeln!(out, "- {}", escape(item.trim_end()));
    }
    if items.len() > ROWS_MAX {
        let _ = writeln!(out, "- and {} more", items.len() - ROWS_MAX);
    }
    out.push('\n');
}

/// Keeps text from an image from becoming markup, HTML, a link or a mention.
#[must_use]
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.replace("://", ":\u{200b}//").replace("www.", "www\u{200b}.").chars() {
        match character {
            '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '|' | '#' | '~' | '&' | '$' => {
                escaped.extend(['\\', character]);
            }
            // GitHub finds mentions after unescaping, so only a zero-width space prevents them.
            '@' => escaped.push_str("@\u{200b}"),
            control if control.is_control() => escaped.push(' '),
            other => escaped.push(other),
        }
    }
    escaped
}
