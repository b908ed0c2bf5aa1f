//! Handlers use every parameter of their operation, and clients never spell out a route.

use kedge_tidy::root;
use kedge_tidy::source::{Source, sources, strings};
use std::collections::BTreeSet;

/// Discarded fields that need no "Has no effect" comment.
const EXEMPT: [(&str, &str); 5] = [
    // The handlers read these before they call the function that destructures the type.
    ("ListFindingsQuery", "waiver"),
    ("TargetRequest", "id"),
    ("TargetRequest", "kind"),
    ("SourceImportMetadata", "contents"),
    // The whole operation is documented as unsupported.
    ("SamlSso", "idp_name"),
];

fn under(prefixes: &'static [&str]) -> impl Iterator<Item = &'static Source> {
    sources().iter().filter(move |it| prefixes.iter().any(|prefix| it.name.starts_with(prefix)))
}

fn word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// Returns the names of the operations that have fields, and of their query and body types.
fn request_types() -> BTreeSet<&'static str> {
    let mut names = BTreeSet::new();
    for Source { text, .. } in under(&["node/api/src/"]) {
        let Some((_, block)) = text.split_once("\noperations! {\n") else { continue };
        let block = block.split("\n}").next().unwrap_or_default();
        for declaration in block.split(";\n") {
            let is_code = |line: &&str| !line.trim().is_empty() && !line.trim().starts_with("//");
            let name = word(declaration.lines().find(is_code).unwrap_or_default().trim());
            for part in [" query: ", " body: ", " path("] {
                let Some((_, rest)) = declaration.split_once(part) else { continue };
                names.insert(name);
                if part != " path(" {
                    names.insert(word(rest.trim_start_matches("Vec<")));
                }
            }
        }
    }
    names
}

/// Returns the fields of each pattern in the server that destructures the type `name`.
fn patterns(name: &str) -> Vec<&'static str> {
    let mut found = Vec::new();
    // The client's dry run shares the conversion of the audit retention.
    for Source { text, .. } in under(&["node/app/src/", "node/api/src/kedge/audit.rs"]) {
        for (at, _) in text.match_indices(name) {
            let rest = &text[at + name.len()..];
            let is_whole = !text[..at].ends_with(char::is_alphanumeric);
            let inner = rest.strip_prefix(" {").and_then(|rest| rest.split_once('}'));
            let inner = inner.or_else(|| rest.strip_prefix('(')?.split_once(')'));
            let is_pattern = |after: &str| after.starts_with([':', '|']) || after.starts_with(" =");
            found.extend(inner.filter(|it| is_whole && is_pattern(it.1)).map(|it| it.0));
        }
    }
    found
}

/// Returns the doc comment of a field of an API type.
fn documentation(name: &str, field: &str) -> String {
    let declaration = format!("pub struct {name} {{");
    let files = under(&["node/api/src/"]).filter(|it| it.text.contains(&declaration));
    let comments = files.filter_map(|source| {
        let text = std::fs::read_to_string(root().join(&source.name)).expect("the source exists");
        let before = text.split_once(&declaration)?.1.split_once(&format!("pub {field}:"))?.0;
        let lines = before.rsplit("\n    pub ").next()?.lines();
        Some(lines.filter_map(|line| line.trim().strip_prefix("///")).collect::<String>())
    });
    comments.collect()
}

/// A pattern without `..` must name every field, and an unused variable is a compile error.
#[test]
fn handlers_destructure_their_requests() {
    let names = request_types();
    assert!(names.len() > 400, "the declarations are no longer recognized: {names:?}");
    let mut broken = Vec::new();
    for name in names.into_iter().filter(|name| *name != "String") {
        let patterns = patterns(name);
        let Some(fields) = patterns.iter().find(|fields| !fields.contains("..")) else {
            broken.push(format!("{name}: the server must destructure it without `..`"));
            continue;
        };
        let unused = fields.split(',').filter_map(|field| field.trim().strip_suffix(": _"));
        for field in unused.filter(|field| !EXEMPT.contains(&(name, field))) {
            if !documentation(name, field).contains("Has no effect") {
                broken
                    .push(format!("{name}.{field}: use it, or document that it \"Has no effect\""));
            }
        }
    }
    assert!(broken.is_empty(), "\n{}\n", broken.join("\n"));
}

#[test]
fn clients_call_operations_instead_of_paths() {
    let is_path = |literal: &str| {
        let text = literal.trim_matches('"');
        let prefixes = ["/v2/", "/kedge/v1/"];
        prefixes.iter().any(|prefix| text.starts_with(prefix) && text.len() > prefix.len())
    };
    let mut broken = Vec::new();
    for Source { name, text } in under(&["cli/", "node/web/src/"]) {
        let paths = strings(text).into_iter().filter(|text| is_path(text));
        broken.extend(paths.map(|path| format!("{name}: {path}")));
        // The agent serves this route itself.
        let text = text.replace("[\"kedge\", \"v1\", \"agent\"]", "");
        if text.contains("[\"v2\",") || text.contains("[\"kedge\", \"v1\"") {
            broken.push(format!("{name}: a path as a list of segments"));
        }
    }
    assert!(broken.is_empty(), "\n{}\n", broken.join("\n"));
}
