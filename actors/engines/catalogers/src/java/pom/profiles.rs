//! Selects the profiles and properties of a build.
//!
//! Sources: maven.apache.org, "Introduction to Build Profiles" and "Configuring Apache Maven".

use crate::listing::xml::Element;
use std::collections::HashMap;

/// The versions of Java with long-term support that builds use.
const CURRENT_JDKS: [u32; 3] = [17, 21, 25];

/// How Maven is started.
#[derive(Debug, Clone, Default)]
pub(super) struct Invocation {
    /// From `-P`. A name that starts with `!` disables its profile.
    profiles: Vec<String>,
    /// From `-D`. They override those of the POMs.
    pub(super) properties: HashMap<String, String>,
    /// True to activate the profiles that only some Linux machines activate.
    pub(super) has_any_machine: bool,
}

impl Invocation {
    /// Reads `.mvn/maven.config`.
    pub(super) fn of_options(text: &str) -> Self {
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let mut words = lines.flat_map(str::split_whitespace);
        let mut invocation = Self::default();

        while let Some(word) = words.next() {
            let word = word
                .replace("--activate-profiles", "-P")
                .replace("--define", "-D")
                .replace('"', "");
            let Some((flag @ ("-P" | "-D"), value)) = word.split_at_checked(2) else { continue };
            let value = if value.is_empty() {
                words.next().unwrap_or_default()
            } else {
                value.trim_start_matches('=')
            };

            if flag == "-P" {
                invocation.profiles.extend(
                    value.split(',').map(|name| name.trim_start_matches(['+', '?']).to_owned()),
                );
            } else {
                let (name, value) = value.split_once('=').unwrap_or((value, "true"));
                invocation.properties.insert(name.to_owned(), value.to_owned());
            }
        }
        invocation
    }

    /// Returns the profiles that are active on any current JDK. With `has_any_machine`, also those that depend on
    /// the exact JDK, on the operating system or on files.
    pub(super) fn active_profiles<'e>(&self, root: &'e Element) -> Vec<&'e Element> {
        let is_named = |profile: &Element, mark: &str| {
            profile
                .text_of("id")
                .is_some_and(|id| self.profiles.iter().any(|it| it.strip_prefix(mark) == Some(id)))
        };
        let profiles = root.all("profiles").flat_map(|list| list.all("profile"));
        let profiles: Vec<&Element> =
            profiles.filter(|it| !is_named(it, "!") && !is_named(it, "-")).collect();

        let is_active = |it: &&Element| {
            is_named(it, "") || it.child("activation").is_some_and(|it| self.activates(it))
        };
        let activated: Vec<&Element> = profiles.iter().copied().filter(is_active).collect();

        // The default profiles are disabled if another profile is active. A profile that a JDK
        // condition activates does not disable them, because the JDK version is only an assumption.
        let has_defaults = activated
            .iter()
            .all(|it| it.child("activation").is_some_and(|it| it.child("jdk").is_some()));
        let defaults = profiles.iter().copied().filter(|profile| {
            let flag = profile.child("activation").and_then(|it| it.text_of("activeByDefault"));
            has_defaults && flag.is_some_and(|text| text.eq_ignore_ascii_case("true"))
        });
        defaults.chain(activated).collect()
    }

    fn activates(&self, activation: &Element) -> bool {
        let holds = |condition: &Element| match condition.name.as_str() {
            "jdk" => {
                let range = condition.text.replace(' ', "");
                let has_any = || CURRENT_JDKS.iter().any(|jdk| has_jdk(&range, *jdk));
                range.trim_end_matches([')', ']']).ends_with(',')
                    || self.has_any_machine && has_any()
            }
            "property" => self.has_property(condition),
            "os" => self.has_any_machine && allows_linux(condition),
            "file" => self.has_any_machine,
            _ => false,
        };

        let mut conditions =
            activation.children.iter().filter(|it| it.name != "activeByDefault").peekable();
        conditions.peek().is_some() && conditions.all(holds)
    }

    fn has_property(&self, condition: &Element) -> bool {
        let name = condition.text_of("name").unwrap_or_default();
        let actual = self.properties.get(name.trim_start_matches('!'));

        match condition.text_of("value") {
            Some(value) => {
                actual.is_some_and(|it| it == value.trim_start_matches('!'))
                    != value.starts_with('!')
            }
            None => actual.is_some() != name.starts_with('!'),
        }
    }
}

/// Returns true if a POM seems to have a profile that depends on the machine.
pub(super) fn depends_on_machine(bytes: &[u8]) -> bool {
    let has = |tag: &str| memchr::memmem::find(bytes, tag.as_bytes()).is_some();
    has("<activation>") && ["<jdk>", "<os>", "<exists>", "<missing>"].into_iter().any(has)
}

/// `condition` is a version, a negated version, or a range such as `[11,17)`.
fn has_jdk(condition: &str, jdk: u32) -> bool {
    let major = |text: &str| {
        let version = text.trim_matches(['!', '[', ']', '(', ')']);
        version.strip_prefix("1.").unwrap_or(version).split('.').next()?.parse::<u32>().ok()
    };

    match condition.split_once(',') {
        Some((low, high)) => {
            let is_below = |end: u32| jdk < end || jdk == end && high.ends_with(']');
            major(low).is_none_or(|start| start <= jdk) && major(high).is_none_or(is_below)
        }
        None => (major(condition) == Some(jdk)) != condition.starts_with('!'),
    }
}

fn allows_linux(condition: &Element) -> bool {
    let allows = |text: &str| {
        let name = text.trim_start_matches('!').to_ascii_lowercase();
        matches!(&*name, "linux" | "unix") != text.starts_with('!')
    };
    ["family", "name"].into_iter().filter_map(|key| condition.text_of(key)).all(allows)
}
