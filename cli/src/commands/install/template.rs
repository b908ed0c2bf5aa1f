//! Renders the Helm chart's templates without Helm.
//!
//! Supports only the syntax that our templates use: values, `if`, `if not`, `with`, `else`, `end`,
//! and the hyphen that trims whitespace before an action. The output matches `helm template`. A `define` is
//! rendered in place.

use std::collections::BTreeMap;

/// Template values by name.
pub(super) type TemplateValues = BTreeMap<String, String>;

/// Parses the defaults in `values.yaml`, which has one value per line.
pub(super) fn defaults(values: &str) -> TemplateValues {
    let lines = values.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.split_once(": "))
        .map(|(name, value)| (format!(".Values.{name}"), value.trim_matches('"').to_owned()))
        .collect()
}

/// Returns true for a list or map, which only Helm can render.
pub(super) fn is_structure(value: &str) -> bool {
    matches!(value, "{}" | "[]")
}

fn is_set(value: &str) -> bool {
    !matches!(value, "" | "false" | "0") && !is_structure(value)
}

/// Renders a template. Fails on unknown values and unbalanced blocks.
pub(super) fn render(template: &str, facts: &TemplateValues) -> Result<String, String> {
    let value = |name: &str| {
        facts.get(name).ok_or_else(|| format!("unknown template value {{{{ {name} }}}}"))
    };
    let mut out = String::new();
    // For each enclosing block, whether its text is rendered.
    let mut blocks: Vec<bool> = Vec::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        let (action, following) = after.split_once("}}").ok_or("unterminated template action")?;
        let is_shown = blocks.iter().all(|block| *block);
        if is_shown {
            out.push_str(if action.starts_with('-') { before.trim_end() } else { before });
        }
        let action = action.trim_start_matches('-').trim();
        match action.split_once(' ') {
            Some(("if" | "with", name)) => blocks.push(match name.strip_prefix("not ") {
                Some(name) => is_shown && !is_set(value(name)?),
                None => is_shown && is_set(value(name)?),
            }),
            Some(("define", _)) => blocks.push(true),
            None if action == "else" => {
                let block = blocks.last_mut().ok_or("else without if")?;
                *block = !*block;
            }
            None if action == "end" => {
                blocks.pop().ok_or("end without if")?;
            }
            Some(_) | None if is_shown => out.push_str(value(action)?),
            Some(_) | None => {}
        }
        rest = following;
    }
    out.push_str(rest);
    if blocks.is_empty() { Ok(out) } else { Err("unterminated template block".to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(rows: &[(&str, &str)]) -> TemplateValues {
        rows.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn values_blocks_and_blanks_are_as_in_helm() {
        let facts = facts(&[(".a", "x"), (".none", ""), (".map", "{}")]);
        let rendered = |template: &str| render(template, &facts);
        assert_eq!(rendered("a: {{ .a }}}").unwrap(), "a: x}");
        assert_eq!(rendered("a\n  {{- if .none }}\n  b\n  {{- end }}\nc").unwrap(), "a\nc");
        assert_eq!(rendered("a\n  {{- if .a }}\n  b\n  {{- end }}\nc").unwrap(), "a\n  b\nc");
        assert_eq!(rendered("{{ if .none }}1{{ else }}2{{ end }}").unwrap(), "2");
        assert_eq!(rendered("{{- with .map }}{{- toYaml . }}{{ end }}").unwrap(), "");
        for (template, fault) in [
            ("{{ .b }}", "unknown template value {{ .b }}"),
            ("{{ .a", "unterminated template action"),
            ("{{ if .a }}", "unterminated template block"),
            ("{{ end }}", "without if"),
            ("{{ else }}", "without if"),
        ] {
            let found = rendered(template).unwrap_err();
            assert!(found.contains(fault), "{template}: {found}");
        }
    }

    #[test]
    fn defaults_are_read_without_their_comments() {
        let values = defaults("# a: b\nreplicas: 3\nempty: \"\"\nmap: {}\n");
        assert_eq!(values[".Values.replicas"], "3");
        assert_eq!(values[".Values.empty"], "");
        assert!(is_structure(&values[".Values.map"]));
        assert_eq!(values.len(), 3);
    }
}
