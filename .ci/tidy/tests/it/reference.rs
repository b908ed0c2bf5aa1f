//! The reference pages for error codes and metrics match the source.

use kedge_tidy::manual::assert_generated;
use kedge_tidy::root;
use kedge_tidy::source::{Source, sources};
use std::collections::BTreeSet;

fn source(name: &str) -> &'static str {
    &sources().iter().find(|source| source.name == name).expect("the source exists").text
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

/// Returns the rows of the state machine's rejection codes, from their table in the source.
fn rejections() -> BTreeSet<String> {
    let file = std::fs::read_to_string(root().join("storage/model/src/rejection.rs"))
        .expect("the file exists");
    let table = between(&file, "\ncodes! {\n", "\n}").expect("the file has the table");
    let row = |entry: &str| {
        let (comment, definition) = entry.trim().rsplit_once('\n')?;
        let meaning: String = comment.lines().map(|it| &it.trim()["///".len()..]).collect();
        let (code, status) = definition.split_once('"')?.1.split_once("\", ")?;
        let status = status.trim_end_matches(';');
        Some(format!("| `{code}` | {status} | {} |\n", meaning.trim().trim_end_matches('.')))
    };
    table.split(";\n").map(|entry| row(entry).expect("a comment and a definition")).collect()
}

#[test]
fn the_rejection_codes_in_the_manual_are_current() {
    let rows: String = rejections().into_iter().collect();
    let table = format!("| Code | Status | Meaning |\n| --- | --- | --- |\n{rows}");
    assert_generated("docs/reference/errors.md", &table);
}

#[test]
fn every_code_of_a_rejected_request_is_in_the_manual() {
    let page = std::fs::read_to_string(root().join("docs/reference/errors.md")).unwrap();
    let mut codes = BTreeSet::new();
    for Source { text, .. } in sources().iter().filter(|it| it.name.starts_with("node/")) {
        for call in ["::refused(", "AppError::not_found(", ".with_code("] {
            for (at, _) in text.match_indices(call) {
                let mut arguments = text[at + call.len()..].split([',', ')']).take(2);
                codes.extend(arguments.find_map(|it| between(it, "\"", "\"")));
            }
        }
    }
    let registry =
        between(source("actors/clients/registry/src/error.rs"), "fn code(", "\n    }").unwrap();
    codes.extend(registry.lines().filter_map(|line| between(line, "\"", "\"")));
    codes.retain(|code| is_identifier(code));
    assert!(codes.len() > 50, "the patterns no longer find the codes: {codes:?}");
    codes.retain(|code| !page.contains(&format!("`{code}`")));
    assert!(codes.is_empty(), "docs/reference/errors.md lacks {codes:?}");
}

/// Returns the row for a statement that registers a metric. The statement's last argument names a
/// field, whose declaration in `file` gives the type and the labels.
fn metric(file: &str, statement: &str, last_help: &str) -> Option<String> {
    let calls = ["registry.register(", "registry.register_with_unit(", "gauge("];
    let arguments = calls.iter().find_map(|call| statement.split_once(call))?.1;
    let mut literals = arguments.split('"').skip(1).step_by(2);
    let (name, help) = (literals.next()?, literals.next().unwrap_or(last_help));
    let unit = between(arguments, "Unit::", ",").map(|unit| format!("_{}", unit.to_lowercase()));
    let field = arguments.replace(".clone()", "");
    let field =
        field.rsplit(|c: char| !c.is_alphanumeric() && c != '_').find(|it| !it.is_empty())?;
    let declared = between(file, &format!("\n    {field}: "), ",\n");
    let (kind, labels) = match declared.map(|it| (it, between(it, "Family<", ">"))) {
        None if field == "build" => ("Info", vec!["version"]),
        None => panic!("the metric {name} is not registered from a field"),
        Some((kind, None)) => (kind, Vec::new()),
        Some((_, Some(family))) => {
            let (labels, kind) = family.split_once(", ")?;
            let fields = between(file, &format!("struct {labels} {{"), "}")?;
            (kind, fields.lines().filter_map(|it| Some(it.split_once(':')?.0.trim())).collect())
        }
    };
    let suffix = [("Counter", "_total"), ("Info", "_info")].iter().find(|it| it.0 == kind);
    let name = format!("kedge_{name}{}{}", unit.unwrap_or_default(), suffix.map_or("", |it| it.1));
    let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
    Some(format!("| `{name}` | {} | {} | {help} |\n", kind.to_lowercase(), labels.join(", ")))
}

/// `node/tests/it/monitoring.rs` compares the page with the metrics of a running node.
#[test]
fn the_metrics_in_the_manual_are_current() {
    let mut rows = BTreeSet::new();
    for Source { text, .. } in sources().iter().filter(|it| it.text.contains("registry.register")) {
        let mut help = "";
        for statement in text.split(";\n") {
            help = between(statement, "let help = \"", "\"").unwrap_or(help);
            rows.extend(metric(text, statement, help));
        }
    }
    let rows: String = rows.into_iter().collect();
    let table =
        format!("| Metric | Type | Labels | Description |\n| --- | --- | --- | --- |\n{rows}");
    assert_generated("docs/reference/metrics.md", &table);
}
