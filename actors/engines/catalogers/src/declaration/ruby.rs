//! Bundler's `Gemfile`, and gemspecs. They are Ruby programs, so only plain declarations are certain.

use super::requirement::Requirement;
use super::{Declaration, Usage, is_exact, usage_of};
use crate::blank;
use crate::development::DirectDependency;
use kedge_artifact::package::PackageKind;
use std::collections::{HashMap, HashSet};

/// Blocks whose gems Bundler always locks.
const BUNDLER_BLOCKS: [&str; 7] =
    ["Gem::Specification.new", "git", "group", "path", "platform", "platforms", "source"];

const GEMSPEC_METHODS: [&str; 2] = ["add_dependency", "add_runtime_dependency"];

const RUBY_BLOCKS: [&str; 5] = ["begin", "case", "def", "if", "unless"];

/// `gem "rails", "7.0.4"` and `"= 7.0.4"` are exact.
pub(super) fn gemfile(text: &str, direct: &[DirectDependency]) -> Declaration {
    let lines = text.lines().map(str::trim);
    let is_partial =
        lines.clone().any(|line| line.starts_with("gemspec") || line.starts_with("eval"));
    let mut declaration = Declaration { is_partial, ..Declaration::default() };

    let ranges: HashMap<&str, String> = lines.filter_map(gem).collect();
    let certain = certain_gems(text);

    for gem in direct {
        let name = gem.any_of[0].as_str();
        let range = ranges.get(name).map_or("", String::as_str);
        let version = Some(range.trim_start_matches(['=', ' '])).filter(|it| is_exact(it, 1));
        let pinned = version.and_then(|it| blank::with_purl(PackageKind::Gem, name, it, &[]));

        if gem.development || certain.contains(name) {
            declaration.add(name, usage_of(gem), pinned);
            declaration.require(Requirement::new(name, range), usage_of(gem));
        } else {
            declaration.add(name, Usage::Conditional, pinned);
        }
    }
    declaration
}

/// A gemspec may compute its dependencies, so its declaration is never complete.
pub(super) fn gemspec(file_name: &str, text: &str) -> Declaration {
    if !GEMSPEC_METHODS.iter().any(|method| text.contains(method)) {
        return Declaration::default();
    }

    let project = crate::text::cut(file_name.trim_end_matches(".gemspec"));
    let mut declaration = Declaration { project, ..Declaration::partial() };

    let certain = certain_gems(text);
    for (name, range) in text.lines().map(str::trim).filter_map(gem) {
        // Bundler does not list itself among the gems.
        if certain.contains(name) && name != "bundler" {
            declaration.require(Requirement::new(name, &range), Usage::Conditional);
        }
    }
    declaration
}

/// Parses `gem "rails", "~> 7.0", ">= 7.0.4"` into the name and the range.
fn gem(line: &str) -> Option<(&str, String)> {
    let (call, argument) = line.split_once([' ', '('])?;
    let is_gem = call == "gem" || GEMSPEC_METHODS.iter().any(|method| call.ends_with(method));
    if !is_gem || !argument.trim_start().starts_with(['"', '\'']) {
        return None;
    }

    let parts: Vec<&str> = line.split(['"', '\'']).collect();
    let (pairs, _) = parts.get(2..)?.as_chunks();
    let arguments = pairs.iter().take_while(|[separator, _]| separator.trim() == ",");
    let clauses: Vec<&str> = arguments.map(|[_, clause]| *clause).collect();

    Some((parts[1], clauses.join(", ")))
}

/// Returns the gems that no condition or Ruby block surrounds.
fn certain_gems(text: &str) -> HashSet<&str> {
    let mut certain = HashSet::new();
    // For each open block, whether it is one of Bundler's.
    let mut blocks: Vec<bool> = Vec::new();

    for line in text.lines().take_while(|line| !line.starts_with("=begin")) {
        let code = line.split('#').next().unwrap_or_default().trim();
        let keyword = code.split([' ', '(']).next().unwrap_or_default();
        let has_condition = code.contains(" if ") || code.contains(" unless ");

        if keyword == "end" {
            blocks.pop();
        } else if code.ends_with(" do") || code.ends_with('|') || RUBY_BLOCKS.contains(&keyword) {
            blocks.push(BUNDLER_BLOCKS.contains(&keyword));
        } else if !has_condition && blocks.iter().all(|is_of_bundler| *is_of_bundler) {
            // An indented line outside a block belongs to a construct that was not recognized.
            let is_in_place = !blocks.is_empty() || line.starts_with("gem");
            certain.extend(gem(code).filter(|_| is_in_place).map(|(name, _)| name));
        }
    }
    certain
}
