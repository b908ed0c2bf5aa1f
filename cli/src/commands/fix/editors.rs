//! Changes the ranges and overrides in manifests, and nothing else in their text.

pub(super) mod pom;

use jsonc_parser::ParseOptions;
use jsonc_parser::cst::{CstInputValue, CstObject, CstRootNode};
use kedge_sbom::python_name;
use regex::{Captures, Regex};
use std::sync::LazyLock;
use toml_edit::{DocumentMut, Item, TableLike, Value};

/// Receives a declared range, and returns its replacement if it should change.
pub(super) type RangeEdit<'a> = &'a mut dyn FnMut(&str) -> Option<String>;

const JSON_LISTS: [&str; 5] =
    ["dependencies", "optionalDependencies", "devDependencies", "require", "require-dev"];

/// The tables of Cargo and Poetry whose keys are packages.
const TOML_TABLES: [&str; 3] = ["dependencies", "dev-dependencies", "build-dependencies"];

/// The arrays of `pyproject.toml` whose items are requirements, and the tables of such arrays.
const TOML_ARRAYS: [&str; 6] = [
    "dependencies",
    "dev-dependencies",
    "optional-dependencies",
    "dependency-groups",
    "constraint-dependencies",
    "override-dependencies",
];

/// A requirement of PEP 508, up to the end of its range.
static REQUIREMENT: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"^(?<start>\s*(?<name>[\w.-]+)\s*(?:\[[^\]]*\])?\s*\(?)(?<range>(?:[<>=!~]+ *[\w.*+!-]+(?: *, *)?)+)";
    Regex::new(pattern).expect("the pattern is valid")
});

/// `gem "name", "~> 1.0", ">= 1.0.1"`, or the same in a gemspec.
static GEM: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?m)^(?<start>\s*(?:gem|\w+\.add\w*_dependency)[ (]+(?<quote>["'])(?<name>[\w.-]+)["'],\s*)(?<ranges>["'][<>=~! ]*\d[^"']*["'](?:,\s*["'][<>=~! ]*\d[^"']*["'])*)"#;
    Regex::new(pattern).expect("the pattern is valid")
});

/// An entry of a catalog or of the overrides in `pnpm-workspace.yaml`.
static YAML_ENTRY: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?m)^(?<start> +["']?(?:\S+>)?(?<name>@?[\w./-]+)(?:@[^:\n]*)?["']?: +)(?<quote>["']?)(?<range>[\^~<>=\d][^"'#\r\n]*[^"'#\s]|\d)["']?"#;
    Regex::new(pattern).expect("the pattern is valid")
});

/// Edits each range that a manifest declares for a package. Returns `None` for an unknown or malformed file.
pub(super) fn edit_ranges(
    path: &str,
    text: &str,
    name: &str,
    edit: RangeEdit<'_>,
) -> Option<String> {
    match path.rsplit(['/', '.']).next()? {
        "json" => in_json(text, name, edit),
        "toml" => in_toml(text, name, edit),
        "yaml" => Some(in_yaml(text, name, edit)),
        "in" => {
            Some(text.split_inclusive('\n').map(|line| in_requirement(line, name, edit)).collect())
        }
        "Gemfile" | "rb" | "gemspec" => Some(in_gemfile(text, name, edit)),
        _ => None,
    }
}

/// Edits a JSON document, which may start with a byte order mark.
fn with_json(text: &str, edit: impl FnOnce(CstObject) -> Option<()>) -> Option<String> {
    let json = text.trim_start_matches('\u{feff}');
    let root = CstRootNode::parse(json, &ParseOptions::default()).ok()?;

    edit(root.object_value()?)?;
    Some(format!("{}{root}", &text[..text.len() - json.len()]))
}

fn in_json(text: &str, name: &str, edit: RangeEdit<'_>) -> Option<String> {
    let alias = format!("npm:{name}@");

    with_json(text, |manifest| {
        for entry in JSON_LISTS
            .iter()
            .filter_map(|list| manifest.object_value(list))
            .flat_map(|it| it.properties())
        {
            let Some(declared) =
                entry.value().and_then(|it| it.as_string_lit()?.decoded_value().ok())
            else {
                continue;
            };
            let is_named = entry.decoded_name().is_some_and(|key| key.eq_ignore_ascii_case(name));

            let range = declared.strip_prefix(&alias).or(is_named.then_some(&declared));
            if let Some((range, new)) = range.and_then(|range| Some((range, edit(range)?))) {
                entry.set_value(CstInputValue::String(format!(
                    "{}{new}",
                    &declared[..declared.len() - range.len()]
                )));
            }
        }
        Some(())
    })
}

/// Sets the string at a path of keys, and creates the objects that are missing.
pub(super) fn set_in_json(text: &str, keys: &[String], value: &str) -> Option<String> {
    let (last, parents) = keys.split_last()?;

    with_json(text, |manifest| {
        let object =
            parents.iter().try_fold(manifest, |object, key| object.object_value_or_create(key))?;
        let value = CstInputValue::String(value.to_owned());

        match object.get(last) {
            // An object there has the overrides for the package's own dependencies.
            Some(entry) if entry.object_value().is_some() => return None,
            Some(entry) => entry.set_value(value),
            None => drop(object.append(last, value)),
        }
        Some(())
    })
}

fn in_toml(text: &str, name: &str, edit: RangeEdit<'_>) -> Option<String> {
    let mut document: DocumentMut = text.parse().ok()?;
    in_toml_table(document.as_table_mut(), "", name, edit);
    Some(with_line_endings_of(text, &document.to_string()))
}

/// `toml_edit` writes only line feeds.
fn with_line_endings_of(original: &str, text: &str) -> String {
    if original.contains("\r\n") {
        text.replace("\r\n", "\n").replace('\n', "\r\n")
    } else {
        text.to_owned()
    }
}

/// `context` is the table's own key.
fn in_toml_table(table: &mut dyn TableLike, context: &str, name: &str, edit: RangeEdit<'_>) {
    for (key, item) in table.iter_mut() {
        let package = item.get("package").and_then(Item::as_str).unwrap_or(&key);

        if TOML_TABLES.contains(&context) && python_name(package) == python_name(name) {
            let version = if item.is_table_like() {
                item.as_table_like_mut().and_then(|it| it.get_mut("version"))
            } else {
                Some(item)
            };
            version
                .and_then(Item::as_value_mut)
                .into_iter()
                .for_each(|value| set_string(value, &mut *edit));
        } else if let Some(table) = item.as_table_like_mut() {
            in_toml_table(table, &key, name, edit);
        } else if TOML_ARRAYS.contains(&&*key) || TOML_ARRAYS.contains(&context) {
            for value in item.as_array_mut().into_iter().flat_map(|array| array.iter_mut()) {
                set_string(value, &mut |requirement| Some(in_requirement(requirement, name, edit)));
            }
        }
    }
}

/// Keeps the value's quotes, and the comments around it.
fn set_string(value: &mut Value, edit: RangeEdit<'_>) {
    let Some(new) = value.as_str().and_then(|old| edit(old).filter(|new| new != old)) else {
        return;
    };
    let decor = value.decor().clone();

    let is_literal = value.clone().decorated("", "").to_string().starts_with('\'');
    let literal = format!("'{new}'").parse().ok().filter(|_| is_literal);
    *value = literal.unwrap_or_else(|| Value::from(new));
    *value.decor_mut() = decor;
}

/// Adds a requirement to uv's overrides.
pub(super) fn add_uv_override(text: &str, requirement: &str) -> Option<String> {
    let mut document: DocumentMut = text.parse().ok()?;
    let implicit = || {
        let mut table = toml_edit::Table::new();
        table.set_implicit(true);
        Item::Table(table)
    };

    let tool = document.entry("tool").or_insert_with(implicit).as_table_like_mut()?;
    let uv = tool.entry("uv").or_insert_with(implicit).as_table_like_mut()?;
    let overrides = uv
        .entry("override-dependencies")
        .or_insert_with(|| toml_edit::value(toml_edit::Array::new()));
    overrides.as_array_mut()?.push(requirement);
    Some(with_line_endings_of(text, &document.to_string()))
}

fn in_requirement(requirement: &str, name: &str, edit: RangeEdit<'_>) -> String {
    let replaced = REQUIREMENT.replace(requirement, |found: &Captures<'_>| {
        let new = (python_name(&found["name"]) == python_name(name))
            .then(|| edit(&found["range"]))
            .flatten();
        new.map_or_else(|| found[0].to_owned(), |new| format!("{}{new}", &found["start"]))
    });
    replaced.into_owned()
}

fn in_gemfile(text: &str, name: &str, edit: RangeEdit<'_>) -> String {
    let replaced = GEM.replace_all(text, |found: &Captures<'_>| {
        let new = (&found["name"] == name)
            .then(|| edit(&found["ranges"].replace(['"', '\''], "")))
            .flatten();
        let Some(new) = new else { return found[0].to_owned() };

        let quote = &found["quote"];
        let ranges: Vec<String> =
            new.split(',').map(|range| format!("{quote}{}{quote}", range.trim())).collect();
        format!("{}{}", &found["start"], ranges.join(", "))
    });
    replaced.into_owned()
}

fn in_yaml(text: &str, name: &str, edit: RangeEdit<'_>) -> String {
    let replaced = YAML_ENTRY.replace_all(text, |found: &Captures<'_>| {
        let new = (&found["name"] == name).then(|| edit(&found["range"])).flatten();
        let Some(new) = new else { return found[0].to_owned() };

        // In YAML, a plain value cannot start with `>`.
        let quote =
            if found["quote"].is_empty() && new.starts_with('>') { "'" } else { &found["quote"] };
        format!("{}{quote}{new}{quote}", &found["start"])
    });
    replaced.into_owned()
}

/// Adds an entry to the overrides in `pnpm-workspace.yaml`.
pub(super) fn add_yaml_override(text: &str, selector: &str, range: &str) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let index =
        lines.iter().position(|line| line.trim_end() == "overrides:").unwrap_or_else(|| {
            lines.push("overrides:".to_owned());
            lines.len() - 1
        });

    let indent = lines.get(index + 1).map_or(0, |line| line.len() - line.trim_start().len());
    let indent = " ".repeat(if indent == 0 { 2 } else { indent });
    lines.insert(index + 1, format!("{indent}'{selector}': {range}"));
    with_line_endings_of(text, &(lines.join("\n") + "\n"))
}

/// Removes a package from a lock file of Yarn 1, which then resolves it again.
pub(super) fn without_yarn_entry(text: &str, name: &str, version: &str) -> String {
    let separator = if text.contains("\r\n") { "\r\n\r\n" } else { "\n\n" };
    let is_entry = |entry: &&str| {
        entry.trim_start_matches(['"', '\r', '\n']).starts_with(&format!("{name}@"))
            && entry.lines().any(|line| line == format!("  version \"{version}\""))
    };
    text.split_inclusive(separator).filter(|entry| !is_entry(entry)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts that the edit turns each `1.0` of the package into `1.5`, and changes nothing else.
    fn assert_edits(path: &str, template: &str) {
        let edited = edit_ranges(path, &template.replace('§', "1.0"), "a-b", &mut |it| {
            Some(it.replace("1.0", "1.5"))
        });
        assert_eq!(edited.as_deref(), Some(&*template.replace('§', "1.5")));
    }

    #[test]
    fn json_keeps_its_formatting() {
        let text = "\u{feff}{\r\n\t\"a-b\": \"1.0\",\r\n\t\"dependencies\" : {\"a-b\":\"^§\", \"c\": \"1.0\", \"d\": \"npm:a-b@~§\"}\r\n}";
        assert_edits("web/package.json", text);
    }

    #[test]
    fn toml_keeps_its_comments_and_quotes() {
        assert_edits(
            "pyproject.toml",
            "[project]\r\nversion = \"1.0\"\r\ndependencies = [\r\n  'A_B[x] >=§,<2; os_name == \"nt\"', # why\r\n  \"a-bc==1.0\",\r\n]\r\n\
             [tool.poetry.group.web.dependencies]\r\na-b = { version = \"^§\", extras = [\"x\"] }\r\n",
        );
        assert_edits(
            "Cargo.toml",
            "[workspace.dependencies]\na-b = \"§\"  # why\n[dependencies]\nold = { package = \"a-b\", version = \"=§\" }\n\
             a-b.workspace = true\n[target.'cfg(unix)'.dependencies.a-b]\nversion = \"§\"\n",
        );
    }

    #[test]
    fn line_formats_keep_the_rest_of_the_line() {
        assert_edits(
            "Gemfile",
            "gem 'a-b', '~> §', '>= §.1', require: false\ngem \"a-bc\", \"1.0\"\ngem 'a-b',\n  '§'\n",
        );
        assert_edits("requirements.in", "a.b==§  # why\nc==1.0\n");
        assert_edits(
            "pnpm-workspace.yaml",
            "catalog:\n  a-b: ^§ # why\n  c: 1.0\noverrides:\n  'x>a-b@1.0': \"§\"\n",
        );
    }

    #[test]
    fn a_new_override_follows_the_indentation() {
        let keys = ["overrides".to_owned(), "a@1".to_owned()];
        let edited = set_in_json("{\n    \"name\": \"x\"\n}\n", &keys, "^1.5.0").unwrap();

        assert_eq!(
            edited,
            "{\n    \"name\": \"x\",\n    \"overrides\": {\n        \"a@1\": \"^1.5.0\"\n    }\n}\n"
        );
    }

    #[test]
    fn only_the_named_version_leaves_a_yarn_lock_file() {
        let entry =
            |name: &str, version: &str| format!("\"{name}@^1\":\n  version \"{version}\"\n\n");
        let kept = entry("a", "2.0.0") + &entry("ab", "1.0.0");

        assert_eq!(without_yarn_entry(&(entry("a", "1.0.0") + &kept), "a", "1.0.0"), kept);
    }
}
