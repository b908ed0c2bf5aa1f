//! Attributes files to packages that have no file list in a package database.

use crate::development::module_of;
use crate::links::split;
use crate::locks::upward;
use crate::merged::Sighting;
use crate::stack::Stack;
use kedge_artifact::package::{PackageId, PackageKind};
use std::collections::{HashMap, HashSet};

/// Prefixes that contain unrelated programs.
const SHARED_PREFIXES: [&str; 5] = ["", "app", "opt", "usr", "usr/local"];

pub(crate) struct Installations<'s> {
    stack: &'s Stack<'s>,
    owners: &'s HashMap<String, PackageId>,
    /// The files and directories that belong to a package.
    paths: HashSet<String>,
    /// The versions of the identified programs that no package owns, by prefix and name.
    programs: HashMap<(&'s str, &'s str), Vec<&'s str>>,
    /// The directories of the Python interpreters and their libraries.
    pythons: HashSet<&'s str>,
}

impl<'s> Installations<'s> {
    pub(crate) fn new(
        stack: &'s Stack<'s>,
        owners: &'s HashMap<String, PackageId>,
        sightings: &'s [Sighting],
        homes: HashSet<String>,
    ) -> Self {
        let mut installations =
            Self { stack, owners, paths: homes, programs: HashMap::new(), pythons: HashSet::new() };

        for Sighting { package, path, .. } in sightings {
            if package.kind == PackageKind::Python {
                installations.add_record(split(path).0);
            } else if package.kind == PackageKind::Binary {
                installations.pythons.extend((package.name == "python").then(|| split(path).0));
                if !owners.contains_key(path) {
                    let key = (prefix_of(path), package.name.as_str());
                    installations.programs.entry(key).or_default().push(&package.version);
                }
            }
        }
        installations
    }

    fn add_record(&mut self, directory: &str) {
        let record = self.stack.find(&format!("{directory}/RECORD"));
        let Some(facts) = record.and_then(|file| self.stack.facts(file.place)) else { return };

        let files = facts.found.owned.iter().flat_map(|owned| &owned.files);
        self.paths.extend(files.filter_map(|file| self.stack.resolve_parent(file)).map(Into::into));
    }

    /// Returns true if the file is part of a package.
    pub(crate) fn owns(&self, path: &str) -> bool {
        self.owners.contains_key(path) || upward(path).any(|it| self.paths.contains(it))
    }

    /// Returns true if another file of the same installation identifies `product`.
    pub(crate) fn has_product(&self, path: &str, product: &str) -> bool {
        let prefix = prefix_of(path);

        // A virtual environment may have a copy of its interpreter's launcher.
        if product == "python" && self.stack.find(&format!("{prefix}/pyvenv.cfg")).is_some() {
            return !self.pythons.is_empty();
        }

        // The library of Python 3.11 does not identify `python3.9`.
        let (_, series) = name_and_series(path);
        let is_in_series = |version: &&str| {
            !series.contains('.') || format!("{version}.").starts_with(&format!("{series}."))
        };
        self.programs.get(&(prefix, product)).is_some_and(|it| it.iter().any(is_in_series))
    }

    /// Returns true if an executable has its own Python beside it. Since version 6, PyInstaller puts it into
    /// `_internal`.
    pub(crate) fn has_own_python(&self, path: &str) -> bool {
        let directory = split(path).0;
        let internal = format!("{directory}/_internal");

        // A shared `bin` directory may have an interpreter and unrelated programs.
        self.pythons.contains(internal.trim_start_matches('/'))
            || self.pythons.contains(directory) && prefix_of(path) == directory
    }

    /// Returns true if the executable only starts software that is identified.
    pub(crate) fn is_launcher(&self, path: &str) -> bool {
        let has = |path: String| self.stack.find(&path).is_some();

        // Every self-contained .NET application includes the runtime's `createdump`.
        has(format!("{path}.deps.json"))
            || path.strip_suffix("createdump").is_some_and(|it| has(format!("{it}libcoreclr.so")))
            || self.has_product(path, name_and_series(path).0)
    }
}

/// Returns the directory whose files all belong to the package, or to packages of its kind.
pub(crate) fn home_of(sighting: &Sighting) -> Option<String> {
    let path = sighting.path.as_str();
    let (directory, name) = split(path);
    let parent = split(directory).0;
    let kind = sighting.package.kind;

    if kind == PackageKind::Gem {
        let root = directory.strip_suffix("specifications")?;
        return Some(format!("{root}gems/{}", name.strip_suffix(".gemspec")?));
    }

    let home = match name {
        "package.json" => module_of(path)?,
        "METADATA" | "PKG-INFO" if parent.ends_with("-packages") => parent,
        "installed.json" if directory.ends_with("vendor/composer") => parent,
        "Microsoft.NETCore.App.deps.json" => {
            parent.strip_suffix("/shared/Microsoft.NETCore.App")?
        }
        "DESCRIPTION" if parent.ends_with("library") => directory,
        "INSTALL_RECEIPT.json" => directory,
        // This file describes a Java runtime.
        "release" if kind == PackageKind::Binary => directory,
        "beam.smp" if split(parent).1.starts_with("erts-") => parent,
        _ if kind == PackageKind::Otp => parent,
        _ if kind == PackageKind::Bitnami => {
            return Some(format!("opt/bitnami/{}", sighting.package.name));
        }
        _ => return None,
    };
    (!SHARED_PREFIXES.contains(&home)).then(|| home.to_owned())
}

/// Returns `usr/local` for `usr/local/bin/python3` and for `usr/local/lib/libpython3.so`.
fn prefix_of(path: &str) -> &str {
    let directory = split(path).0;
    let is_standard = |name| matches!(name, "bin" | "sbin" | "lib" | "lib64" | "libexec");

    // The second level is for directories such as `lib/x86_64-linux-gnu`. Perl's library is deeper.
    let depth = if directory.ends_with("/CORE") { 5 } else { 2 };
    let mut parents = upward(directory).take(depth).map(split);
    parents.find(|(_, name)| is_standard(*name)).map_or(directory, |(prefix, _)| prefix)
}

/// Splits a file name such as `python3.11`, or `python3.7m` with an ABI flag. The number of a shared
/// library is not a series.
fn name_and_series(path: &str) -> (&str, &str) {
    let name = split(path).1;
    let versioned = name.strip_suffix(['m', 't']).unwrap_or(name);
    let bare = versioned.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    let series = &versioned[bare.len()..];

    if series.starts_with(|c: char| c.is_ascii_digit()) { (bare, series) } else { (name, "") }
}
