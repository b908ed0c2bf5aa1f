//! The template environment with its functions and filters.

use crate::page::Template;
use crate::severity::Counts;
use crate::{BASE, assets, links, markdown, routes, sign_in, sign_on, words};
use minijinja::syntax::SyntaxConfig;
use minijinja::value::Serde;
use minijinja::{Environment, Error, ErrorKind, UndefinedBehavior, Value};
use std::borrow::Cow;
use std::path::Path;

/// Stroke-only 16-pixel icons.
const ICONS: &[(&str, &str)] = &[
    ("home", "M2.5 7 8 2.5 13.5 7v6.5h-4v-4h-3v4h-4z"),
    ("image", "M2 4.5 8 1.5l6 3v7l-6 3-6-3zM2 4.5l6 3 6-3M8 7.5v7"),
    (
        "bug",
        "M8 5a3 3 0 0 1 3 3v2.5a3 3 0 0 1-6 0V8a3 3 0 0 1 3-3zM6 5a2 2 0 0 1 4 0M5 8H2.5M5 10.5H2.5M11 8h2.5M11 10.5h2.5",
    ),
    ("box", "M2.5 3.5h11v3h-11zM3.5 6.5v6h9v-6M6.5 9h3"),
    ("shield", "M8 1.8 13.5 4v4c0 3.4-2.4 5.6-5.5 6.4C4.9 13.6 2.5 11.4 2.5 8V4z"),
    ("hand", "M3 8a5 5 0 1 0 10 0A5 5 0 0 0 3 8M4.6 11.4l6.8-6.8"),
    ("doc", "M4 1.8h5l3 3v9.4H4zM9 1.8v3h3M6 8h4M6 10.5h4"),
    (
        "eye",
        "M1.5 8c2-3 4-4.5 6.5-4.5S12.5 5 14.5 8c-2 3-4 4.5-6.5 4.5S3.5 11 1.5 8M8 6.2a1.8 1.8 0 1 0 0 3.6 1.8 1.8 0 0 0 0-3.6",
    ),
    ("plug", "M5.5 2v3M10.5 2v3M4 5h8v2a4 4 0 0 1-8 0zM8 11v3"),
    ("feed", "M3 12.5h.1M3 8a5 5 0 0 1 5 5M3 4a9 9 0 0 1 9 9"),
    ("list", "M5.5 4h8M5.5 8h8M5.5 12h8M2.5 4h.1M2.5 8h.1M2.5 12h.1"),
    (
        "people",
        "M6 7.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5M1.8 13.5c0-2.5 1.8-4 4.2-4s4.2 1.5 4.2 4M10.5 2.8a2.5 2.5 0 0 1 0 4.5M11.5 9.7c1.7.4 2.7 1.8 2.7 3.8",
    ),
    (
        "nodes",
        "M8 2.5a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3M3.5 10.5a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3M12.5 10.5a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3M7.2 5.4 4.4 10.6M8.8 5.4l2.8 5.2M5 12h6",
    ),
    ("clock", "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M8 4.5V8l2.5 1.5"),
    ("search", "M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M10.5 10.5l3.5 3.5"),
    ("plus", "M8 3v10M3 8h10"),
    ("pen", "M3 13l.6-2.8L10.8 3l2.2 2.2-7.2 7.2zM9.3 4.5l2.2 2.2"),
    ("warn", "M8 2 14.5 13.5h-13zM8 6.5v3.5M8 12h.1"),
    ("check", "M3 8.5 6.5 12 13 4.5"),
    ("copy", "M5.5 5.5h8v8h-8zM2.5 10.5v-8h8"),
    ("x", "M4 4l8 8M12 4l-8 8"),
    ("menu", "M2 4h12M2 8h12M2 12h12"),
    ("code", "M5.5 4.5 2 8l3.5 3.5M10.5 4.5 14 8l-3.5 3.5"),
    ("out", "M6 2.5H2.5v11H6M6.5 8h7M10.5 5l3 3-3 3"),
    ("down", "M4 6l4 4 4-4"),
    (
        "flame",
        "M8.5 1.5c.3 3 4 4.3 4 8a4.5 4.5 0 0 1-9 0c0-1.5.7-2.6 1.6-3.5.2 1 .7 1.6 1.4 2 0-2.5.3-4.7 2-6.5z",
    ),
    ("play", "M4.5 3v10l8-5z"),
    ("sliders", "M2 5h12M2 11h12M6 3v4M10 9v4"),
    ("sort", "M5 6l3-3 3 3M5 10l3 3 3-3"),
    ("ascending", "M8 13V3M4.5 6.5 8 3l3.5 3.5"),
    ("descending", "M8 3v10M4.5 9.5 8 13l3.5-3.5"),
    ("partial", "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M5.5 8h5"),
    ("upload", "M8 10.5v-8M4.5 6 8 2.5 11.5 6M2.5 11v2.5h11V11"),
    ("download", "M8 2.5v8M4.5 7 8 10.5 11.5 7M2.5 11v2.5h11V11"),
    ("bell", "M4 11V7a4 4 0 0 1 8 0v4l1 1.5H3zM6.8 14h2.4"),
    ("lock", "M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2"),
    ("grip", "M6 4h.1M10 4h.1M6 8h.1M10 8h.1M6 12h.1M10 12h.1"),
];

/// All templates.
pub(crate) struct Templates(Environment<'static>);

impl Templates {
    /// # Panics
    ///
    /// If a template is malformed.
    pub(crate) fn new() -> Self {
        let mut environment = Environment::new();
        // Templates may test for a missing value, but printing a misspelled name is an error.
        environment.set_undefined_behavior(UndefinedBehavior::SemiStrict);
        let syntax = SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build();
        environment.set_syntax(syntax.expect("the syntax options are compatible"));
        environment.add_global("base", Value::from_safe_string(BASE.to_owned()));
        environment.add_global("version", env!("CARGO_PKG_VERSION"));
        environment.add_global("assets", assets::content_hash());
        environment.add_function("icon", icon);
        environment.add_function("bar", |counts: Serde<Counts>| counts.bar());
        links::add_functions(&mut environment);
        environment.add_filter("ago", |text: &str| words::ago(text));
        environment.add_filter("age", |text: &str| words::age(text, jiff::Timestamp::now()));
        environment.add_filter("day", |text: &str| words::day(text, jiff::Timestamp::now()));
        environment.add_filter("due", |text: &str| words::due(text, jiff::Timestamp::now()));
        environment.add_filter("length_of_time", words::length);
        environment.add_filter("markdown", |text: &str| markdown::html(text));
        environment.add_filter("first_paragraph", |text: &str| markdown::summary(text));
        environment.add_filter("size", words::size);
        environment.add_filter("number", words::number);
        environment.add_filter("percent", words::percent);
        environment.add_filter("name_parts", |name: &str, has_host: bool| {
            Value::from(words::name_parts(name, has_host).map(Value::from).to_vec())
        });
        environment.add_filter("short", |text: &str| words::short(text));
        environment.add_filter("shell", |text: &str| words::shell(text).into_owned());
        environment.add_filter("segment", |text: &str| crate::client::encode(text));
        environment.add_test("web_address", |text: &str| words::is_web_address(text));
        for (name, text) in all() {
            let text = load_source(&format!("templates/{name}"), text);
            environment.add_template_owned(name, text).expect("tests parse all templates");
        }
        Self(environment)
    }

    pub(crate) fn render(&self, name: &str, context: &Value) -> Result<String, Error> {
        if cfg!(debug_assertions) {
            return Self::new().0.get_template(name)?.render(context.clone());
        }
        self.0.get_template(name)?.render(context.clone())
    }
}

fn all() -> impl Iterator<Item = Template> {
    routes::templates().chain([sign_in::TEMPLATE, sign_on::TEMPLATE])
}

/// Returns a file of this crate. Debug builds read it from the source tree, so that pages can be
/// edited without rebuilding. Release builds use the embedded copy.
pub(crate) fn load_source(path: &str, built_with: &'static str) -> Cow<'static, str> {
    if cfg!(debug_assertions) {
        // Keep this inside the branch, so that release binaries do not contain the build directory.
        let edited = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path));
        return edited.map_or(Cow::Borrowed(built_with), Cow::Owned);
    }
    Cow::Borrowed(built_with)
}

fn icon(name: &str) -> Result<Value, Error> {
    let found = ICONS.iter().find(|(own, _)| *own == name);
    let (_, path) = found
        .ok_or_else(|| Error::new(ErrorKind::InvalidOperation, format!("unknown icon {name}")))?;
    Ok(Value::from_safe_string(format!(
        "<svg class=\"icon\" viewBox=\"0 0 16 16\" aria-hidden=\"true\"><path d=\"{path}\"/></svg>"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A block sees the variables that its layout has set, in place of the page's context.
    #[test]
    fn layouts_set_variables_only_in_a_scope_without_blocks() {
        let is_layout =
            |name: &str| all().any(|(_, text)| text.contains(&format!("extends \"{name}\"")));
        let layouts: Vec<Template> = all().filter(|(name, _)| is_layout(name)).collect();
        assert!(!layouts.is_empty());

        for (name, text) in layouts {
            let mut depth = 0;
            for tag in text.split("{%").skip(1) {
                match tag.trim_start_matches('-').split_whitespace().next() {
                    Some("with") => depth += 1,
                    Some("endwith") => depth -= 1,
                    Some("set") => assert_ne!(depth, 0, "{name}: {tag}"),
                    Some("block") => assert_eq!(depth, 0, "{name}: {tag}"),
                    _ => {}
                }
            }
        }
    }
}
