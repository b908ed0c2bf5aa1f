//! The texts that the state machine produces: rejections and events.
//!
//! Both are stored and hashed into the state digest, so all nodes must write the same bytes, whatever
//! release they run. Since cluster version 10 the stored form is a code with parameters, and the text
//! is rendered when it is read. Earlier versions store the text itself.
//!
//! - To reword a message, edit its file in `message/`. Keep its name, which is the code, and
//!   the order of its parameters.
//! - `released.txt` holds the texts that cluster versions 5 to 9 store. Old logs are replayed with
//!   them, so that file never changes.

use std::collections::HashMap;
use std::fmt;
use std::sync::LazyLock;

/// The first cluster version that stores codes instead of texts.
pub const LEVEL: u32 = 10;

/// Starts a stored code. No stored text of an earlier version starts with it.
const MARK: char = '\u{1}';
/// Precedes each parameter of a stored code.
const SEPARATOR: char = '\u{1f}';

/// Declares one constructor for each message, and the list of their templates.
macro_rules! messages {
    ($($name:ident($($parameter:ident),*) = $text:literal;)+) => {
        $(
            #[doc = concat!("`` ", $text, " ``")]
            #[must_use]
            pub fn $name($($parameter: &dyn std::fmt::Display),*) -> super::Message {
                let parameters = vec![$($parameter.to_string()),*];
                super::Message { code: stringify!($name), parameters }
            }
        )+

        pub(super) const TEMPLATES: &[super::Template] = &[$(super::Template {
            code: stringify!($name),
            parameters: &[$(stringify!($parameter)),*],
            text: $text,
        }),+];
    };
}

mod events;
mod rejections;
mod repairs;
mod waivers;

pub use events::*;
pub use rejections::*;
pub use repairs::*;
pub use waivers::*;

struct Template {
    code: &'static str,
    parameters: &'static [&'static str],
    text: &'static str,
}

const TEMPLATE_FILES: [&[Template]; 4] =
    [rejections::TEMPLATES, events::TEMPLATES, waivers::TEMPLATES, repairs::TEMPLATES];

static TEMPLATES_BY_CODE: LazyLock<HashMap<&str, &Template>> = LazyLock::new(|| {
    let all = TEMPLATE_FILES.into_iter().flatten();
    all.map(|template| (template.code, template)).collect()
});

/// Each line is a code, a space and a text whose placeholders are parameter positions.
const RELEASED: &str = include_str!("message/released.txt");

static RELEASED_BY_CODE: LazyLock<HashMap<&str, &str>> =
    LazyLock::new(|| RELEASED.lines().filter_map(|line| line.split_once(' ')).collect());

/// A message code with its parameters. `Display` renders the current wording.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    code: &'static str,
    parameters: Vec<String>,
}

impl Message {
    /// Returns the form that a cluster of version `level` stores; [`render`] reads it.
    #[must_use]
    pub fn stored(&self, level: u32) -> String {
        if let Some(text) = RELEASED_BY_CODE.get(self.code).filter(|_| level < LEVEL) {
            return fill(text, |position| self.parameters.get(position.parse::<usize>().ok()?));
        }
        let mut stored = format!("{MARK}{}", self.code);
        for parameter in &self.parameters {
            stored.push(SEPARATOR);
            stored.push_str(&parameter.replace(SEPARATOR, " "));
        }
        stored
    }
}

impl fmt::Display for Message {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&TEMPLATES_BY_CODE[self.code].render(&self.parameters))
    }
}

/// Renders a stored message of any cluster version. If the message was truncated to fit its row,
/// the end of its parameters is missing.
#[must_use]
pub fn render(stored: &str) -> String {
    let Some(encoded) = stored.strip_prefix(MARK) else { return stored.to_owned() };
    let mut parts = encoded.split(SEPARATOR);
    match parts.next().and_then(|code| TEMPLATES_BY_CODE.get(code)) {
        Some(template) => template.render(&parts.collect::<Vec<_>>()),
        None => encoded.replace(SEPARATOR, " "),
    }
}

impl Template {
    fn render(&self, values: &[impl AsRef<str>]) -> String {
        fill(self.text, |name| values.get(self.parameters.iter().position(|it| *it == name)?))
    }
}

/// Replaces each `{placeholder}` in one pass, so that braces in a value are not treated as
/// placeholders.
fn fill<V: AsRef<str>>(template: &str, value: impl Fn(&str) -> Option<V>) -> String {
    let (mut text, mut rest) = (String::new(), template);
    while let Some((before, after)) = rest.split_once('{')
        && let Some((placeholder, after)) = after.split_once('}')
    {
        text.push_str(before);
        text.push_str(value(placeholder).as_ref().map_or("", AsRef::as_ref));
        rest = after;
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;
    use std::cell::RefCell;
    use std::collections::BTreeSet;

    fn placeholders(text: &str) -> BTreeSet<String> {
        let found = RefCell::new(BTreeSet::new());
        fill(text, |name| {
            found.borrow_mut().insert(name.to_owned());
            None::<&str>
        });
        found.into_inner()
    }

    #[test]
    fn the_released_texts_never_change() {
        assert_eq!(
            Digest::of(RELEASED.as_bytes()).hex(),
            "e45b6709e5009be05cdd8c23f9b2dd33e409121b9bb40935a87c55dfaccb6be5",
            "a node with other texts diverges from released nodes and stops; reword the template instead"
        );
    }

    #[test]
    fn every_released_text_has_a_template_with_its_parameters() {
        for (code, text) in RELEASED_BY_CODE.iter() {
            let template = TEMPLATES_BY_CODE.get(code).unwrap_or_else(|| panic!("{code} is gone"));
            let positions = (0..template.parameters.len()).map(|position| position.to_string());
            assert_eq!(placeholders(text), positions.collect(), "{code}");
        }
    }

    #[test]
    fn codes_are_unique_and_templates_use_only_their_parameters() {
        assert_eq!(
            TEMPLATES_BY_CODE.len(),
            TEMPLATE_FILES.iter().map(|it| it.len()).sum::<usize>()
        );
        for template in TEMPLATES_BY_CODE.values() {
            for name in placeholders(template.text) {
                assert!(template.parameters.contains(&name.as_str()), "{}: {name}", template.code);
            }
        }
    }

    #[test]
    fn the_stored_form_depends_on_the_cluster_version_and_not_on_the_wording() {
        let message = key_exists(&"alice", &"ci {name}");
        assert_eq!(message.stored(LEVEL - 1), "alice has an API key 'ci {name}' already");
        assert_eq!(message.stored(LEVEL), "\u{1}key_exists\u{1f}alice\u{1f}ci {name}");
        assert_eq!(render(&message.stored(LEVEL)), message.to_string());
        assert!(message.to_string().contains("'ci {name}'"), "{message}");
    }

    #[test]
    fn any_stored_text_can_be_rendered() {
        assert_eq!(render("a text of version 9"), "a text of version 9");
        assert_eq!(render("\u{1}unknown\u{1f}value"), "unknown value");
        assert_eq!(render("\u{1}key_exists\u{1f}ali"), key_exists(&"ali", &"").to_string());
        let hostile = key_exists(&"a\u{1f}b", &"c");
        assert_eq!(render(&hostile.stored(LEVEL)), key_exists(&"a b", &"c").to_string());
    }
}
