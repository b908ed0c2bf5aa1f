//! Detects that Podman would resolve an image name differently than kedge.
//!
//! Source: containers-registries.conf(5) and containers-registries.conf.d(5).

use crate::ui::warn_once;
use crate::{environment, input};
use kedge_artifact::reference::{DEFAULT_REGISTRY, Reference};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::LazyLock;

const ADVICE: &str = "kedge does not apply registries.conf, so name the intended registry in full";

static CONFIGURATION: LazyLock<Configuration> = LazyLock::new(Configuration::load);

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Configuration {
    unqualified_search_registries: Option<Vec<String>>,
    registry: Vec<RegistryEntry>,
    aliases: BTreeMap<String, String>,
    /// The lists `search`, `insecure` and `block` of the format's first version.
    registries: BTreeMap<String, LegacyList>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LegacyList {
    registries: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct RegistryEntry {
    prefix: String,
    location: String,
    blocked: bool,
    mirror: Vec<IgnoredAny>,
    mirror_by_digest_only: bool,
}

pub(crate) fn warn_about_redirection(reference: &Reference) {
    if let Some(difference) = CONFIGURATION.redirection(reference) {
        warn_once(&format!("{difference}; {ADVICE}"));
    }
}

/// `text` is the name that the user wrote.
pub(crate) fn warn_about_short_name(text: &str, reference: &Reference) {
    if reference.registry != DEFAULT_REGISTRY || text.contains("docker.io/") {
        return;
    }

    let name = reference.repository.strip_prefix("library/").unwrap_or(&reference.repository);
    if let Some(place) = CONFIGURATION.other_place(name) {
        warn_once(&format!("{name} is read from Docker Hub, but Podman uses {place}; {ADVICE}"));
    }
}

impl RegistryEntry {
    fn prefix(&self) -> &str {
        if self.prefix.is_empty() { &self.location } else { &self.prefix }
    }

    fn matches(&self, reference: &Reference) -> bool {
        if let Some(domain) = self.prefix().strip_prefix('*') {
            return reference.registry.split(':').next().is_some_and(|host| host.ends_with(domain));
        }

        // A colon after a bare host starts a port, which makes it another registry.
        let separators: &[char] =
            if self.prefix().contains('/') { &['/', ':', '@'] } else { &['/'] };
        let name = reference.to_string();
        name.strip_prefix(self.prefix())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(separators))
    }
}

impl Configuration {
    fn load() -> Self {
        let (main, directories) = environment::registries_conf_places();
        let mut files: Vec<PathBuf> = main.into_iter().collect();
        for directory in directories {
            let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
            let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
            paths.retain(|path| path.extension().is_some_and(|extension| extension == "conf"));
            paths.sort();
            files.append(&mut paths);
        }

        // Podman does not start with an invalid file, so it cannot pull another image either.
        let mut merged = Self::default();
        for bytes in files.iter().filter_map(|path| input::text(path).ok()) {
            merged.add(toml::from_slice(&bytes).unwrap_or_default());
        }
        merged
    }

    fn add(&mut self, mut later: Self) {
        if let Some(search) = later.registries.remove("search") {
            self.unqualified_search_registries = Some(search.registries);
        }
        let blocked = later.registries.remove("block").unwrap_or_default().registries;
        let entry = |prefix| RegistryEntry { prefix, blocked: true, ..RegistryEntry::default() };
        self.registry.extend(blocked.into_iter().map(entry));

        if later.unqualified_search_registries.is_some() {
            self.unqualified_search_registries = later.unqualified_search_registries;
        }
        self.registry.extend(later.registry);
        self.aliases.extend(later.aliases);
    }

    /// Of two entries with the same prefix, the later one applies.
    fn redirection(&self, reference: &Reference) -> Option<String> {
        let matching = self.registry.iter().filter(|entry| entry.matches(reference));
        let entry = matching.max_by_key(|entry| entry.prefix().len())?;
        let prefix = entry.prefix();

        if entry.blocked {
            return Some(format!("Podman blocks {prefix}"));
        }
        if reference.digest.is_some() {
            return None;
        }
        if !entry.location.is_empty() && entry.location != prefix {
            return Some(format!("Podman pulls {prefix} from {}", entry.location));
        }
        let has_mirror = !entry.mirror.is_empty() && !entry.mirror_by_digest_only;
        has_mirror.then(|| format!("Podman pulls {prefix} from a mirror"))
    }

    /// Returns a place from which Podman pulls a short name, unless Docker Hub is a candidate.
    fn other_place(&self, name: &str) -> Option<&str> {
        let alias = self.aliases.get(name).filter(|alias| !alias.is_empty());
        let places =
            alias.map(std::slice::from_ref).or(self.unqualified_search_registries.as_deref())?;

        let has_hub = places.iter().any(|place| place.split('/').next() == Some(DEFAULT_REGISTRY));
        places.first().filter(|_| !has_hub).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_prefix_decides_whether_a_name_is_redirected() {
        let text = r#"registry = [
            {prefix = "example.com/foo", location = "internal.example/bar"},
            {location = "example.com/foo/own", insecure = true},
            {location = "docker.io", mirror = [{location = "mirror.example"}]},
            {prefix = "*.blocked.example", blocked = true},
        ]"#;
        let configuration: Configuration = toml::from_str(text).unwrap();
        let by_digest = format!("alpine@sha256:{}", "0".repeat(64));

        for (name, expected) in [
            (
                "example.com/foo/app:1",
                Some("Podman pulls example.com/foo from internal.example/bar"),
            ),
            ("example.com/foo/own:1", None),
            ("example.com/food:1", None),
            ("alpine", Some("Podman pulls docker.io from a mirror")),
            (&by_digest, None),
            ("a.blocked.example/app", Some("Podman blocks *.blocked.example")),
        ] {
            let found = configuration.redirection(&name.parse().unwrap());
            assert_eq!(found.as_deref(), expected, "{name}");
        }
    }

    #[test]
    fn the_first_version_of_the_format_is_read() {
        let text = "registries.block.registries = ['a.example']\n\
                    registries.search.registries = ['quay.io', 'docker.io']";
        let mut configuration = Configuration::default();
        configuration.add(toml::from_str(text).unwrap());

        let found = configuration.redirection(&"a.example/app".parse().unwrap());
        assert_eq!(found.as_deref(), Some("Podman blocks a.example"));
        assert_eq!(configuration.other_place("app"), None);
    }

    #[test]
    fn an_alias_takes_precedence_over_the_search_list() {
        let text = r#"unqualified-search-registries = ["quay.io"]
            aliases = {alpine = "docker.io/library/alpine", fedora = "registry.fedoraproject.org/fedora"}"#;
        let configuration: Configuration = toml::from_str(text).unwrap();

        assert_eq!(configuration.other_place("alpine"), None);
        assert_eq!(configuration.other_place("fedora"), Some("registry.fedoraproject.org/fedora"));
        assert_eq!(configuration.other_place("app"), Some("quay.io"));
    }
}
