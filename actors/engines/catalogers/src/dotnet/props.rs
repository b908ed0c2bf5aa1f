//! Package references and shared versions of .NET projects: `*.csproj` and other project files,
//! `Directory.Build.props`, `Directory.Packages.props` and other `*Packages.props`. Projects
//! inherit properties and versions from files in parent directories.
//!
//! Format: learn.microsoft.com, "PackageReference in project files", "Central Package Management",
//! "Customize the build by folder". Versions and properties with a `Condition` are ignored, because
//! they depend on the build. A direct reference resolves to its plain version. Ranges and floating
//! versions are counted as not exact.

use super::listed;
use crate::declaration::requirement::Requirement;
use crate::declaration::{Declaration, Usage};
use crate::fingerprint::msbuild::Lines;
use crate::listing::xml::{self, Element};
use crate::listing::{self, Listing, json, limits::TEXT_BYTES_MAX};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::package::{Package, PackageKind};
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "nuget-props",
    about: ".NET packages of projects: *.csproj, *.fsproj, *.vbproj, Directory.Build.props, \
            *Packages.props",
    reads: Reads::Declared,
    version: 4,
    endings: &ENDINGS,
    wants,
    catalog,
};

const ENDINGS: [&str; 6] = [
    ".csproj",
    ".fsproj",
    ".vbproj",
    "packages.props",
    "directory.build.props",
    "directory.build.targets",
];

/// Maximum property substitutions per value. Properties may refer to each other.
const SUBSTITUTIONS_MAX: usize = 16;

/// Maximum length of a version after substitution.
const VERSION_BYTES_MAX: usize = 256;

/// Maximum parent directories searched. Deep trees have about ten.
const DIRECTORIES_MAX: usize = 32;

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let ends_with = |ending: &&str| {
        let end = path.len().checked_sub(ending.len()).and_then(|at| path.get(at..));
        end.is_some_and(|end| end.eq_ignore_ascii_case(ending))
    };
    match ENDINGS.iter().any(ends_with) {
        true => Want::Whole { bytes_max: TEXT_BYTES_MAX },
        false => Want::No,
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Use {
    /// `PackageVersion`: the default for references without a version.
    Version,
    /// `PackageReference`.
    Reference,
    /// A build tool: `GlobalPackageReference`, or a reference without runtime assets.
    Tool,
}

struct Item {
    name: String,
    /// The version as written. `None` if it is missing or conditional.
    version: Option<String>,
    usage: Use,
    is_conditional: bool,
}

struct Document<'a> {
    directory: &'a str,
    /// Keyed by lowercase name.
    properties: HashMap<String, String>,
    items: Vec<Item>,
    /// Indexes of the [`Use::Version`] items, keyed by lowercase name.
    versions: HashMap<String, usize>,
    is_of_tests: bool,
}

fn always(element: &Element) -> bool {
    element.attribute("Condition").is_none()
}

impl<'a> Document<'a> {
    fn read(path: &'a str, root: &Element) -> Self {
        let groups = root.all("PropertyGroup").filter(|group| always(group));
        let properties = groups.flat_map(|group| &group.children).filter(|one| always(one));
        let properties: HashMap<String, String> = properties
            .map(|property| (property.name.to_ascii_lowercase(), property.text.clone()))
            .collect();
        let groups = root.all("ItemGroup");
        let items = groups.flat_map(|group| group.children.iter().map(move |item| (group, item)));
        let items: Vec<Item> =
            items.filter_map(|(group, item)| read_item(item, always(group))).collect();
        let is_flagged =
            properties.get("istestproject").is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let sdk = |item: &Item| item.name.eq_ignore_ascii_case("Microsoft.NET.Test.Sdk");
        let is_of_tests =
            is_flagged || items.iter().any(|item| item.usage == Use::Reference && sdk(item));
        let versions = items.iter().enumerate().filter(|(_, item)| item.usage == Use::Version);
        let versions =
            versions.map(|(index, item)| (item.name.to_ascii_lowercase(), index)).collect();
        let folder = &path[..path.len() - file_name(path).len()];
        Self { directory: folder.trim_end_matches('/'), properties, items, versions, is_of_tests }
    }
}

/// Returns true if the package's files are deployed with the application. `PrivateAssets` is
/// irrelevant: it affects only projects that reference this one.
fn runs(included: Option<&str>, excluded: Option<&str>) -> bool {
    let has_runtime = |assets: &str| {
        let mut assets = assets.split([';', ',']).map(str::trim);
        assets.any(|one| ["runtime", "all"].iter().any(|word| one.eq_ignore_ascii_case(word)))
    };
    included.is_none_or(has_runtime) && !excluded.is_some_and(has_runtime)
}

fn read_item(item: &Element, group_applies: bool) -> Option<Item> {
    let metadata = |key: &str| item.attribute(key).or_else(|| item.text_of(key));
    let usage = match item.name.as_str() {
        "PackageVersion" => Use::Version,
        "GlobalPackageReference" => Use::Tool,
        "PackageReference" => match runs(metadata("IncludeAssets"), metadata("ExcludeAssets")) {
            true => Use::Reference,
            false => Use::Tool,
        },
        _ => return None,
    };
    let name = item.attribute("Include").or_else(|| item.attribute("Update"))?;
    let version = metadata("VersionOverride").or_else(|| metadata("Version"));
    // A conditional reference is kept, because some build uses it. A conditional central version is
    // ignored, because a central version must be unambiguous.
    let is_conditional = !group_applies || !always(item);
    let applies = usage != Use::Version || !is_conditional;
    let version = version.filter(|_| applies).map(str::to_owned);
    Some(Item { name: name.trim().to_owned(), version, usage, is_conditional })
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    catalog_all(&[file]).pop().unwrap_or_default()
}

/// Catalogs all project files of a tree together, because they inherit versions from each other.
pub(crate) fn catalog_all(files: &[CatalogerInput<'_>]) -> Vec<CatalogResult> {
    let read = |file: &CatalogerInput<'_>| match xml::document(&json::text(file.bytes)) {
        Ok(root) if root.name == "Project" => Ok(root),
        Ok(_) => Err("root element is not 'Project'".to_owned()),
        Err(what) => Err(what),
    };

    // An imported file is only part of the fingerprints.
    let is_cataloged = |file: &CatalogerInput<'_>| wants(file.path, 0, 0) != Want::No;
    let roots: Vec<_> = files.iter().map(|file| is_cataloged(file).then(|| read(file))).collect();
    let documents: Vec<Option<Document<'_>>> = (files.iter().zip(&roots))
        .map(|(file, root)| Some(Document::read(file.path, root.as_ref()?.as_ref().ok()?)))
        .collect();

    let tree = Tree::of(&documents, files);
    let is_for_development = |element: &Element| tree.is_for_development(element);
    let shared = Lines::of_shared(files, &is_for_development);

    let found = files.iter().zip(&roots).zip(&documents).map(|((file, root), document)| {
        match (root, document) {
            (Some(Ok(root)), Some(document)) => CatalogResult {
                fingerprint: shared.with(root, &is_for_development),
                ..tree.catalog(file.path, document)
            },
            (Some(Err(what)), _) => listing::malformed(file.path, "nuget_props_malformed", what),
            _ => CatalogResult::default(),
        }
    });
    found.collect()
}

/// The data shared between the project files of a tree.
struct Tree<'a> {
    /// Files that other project files inherit from, by directory.
    shared: HashMap<&'a str, Vec<&'a Document<'a>>>,
    /// Lowercase names of referenced packages, mapped to true if only development uses them.
    referenced: HashMap<String, bool>,
}

impl<'a> Tree<'a> {
    fn of(documents: &'a [Option<Document<'a>>], files: &[CatalogerInput<'_>]) -> Self {
        let mut tree = Self { shared: HashMap::new(), referenced: HashMap::new() };
        for (document, file) in documents.iter().zip(files) {
            let Some(document) = document else { continue };
            let is_shared = !file.path.to_ascii_lowercase().ends_with("proj");
            if is_shared {
                tree.shared.entry(document.directory).or_default().push(document);
            }
            for item in document.items.iter().filter(|item| item.usage != Use::Version) {
                let development = document.is_of_tests || item.usage == Use::Tool;
                let known = tree.referenced.entry(item.name.to_ascii_lowercase()).or_insert(true);
                *known &= development;
            }
        }
        tree
    }

    /// Returns true for the item of a package that only tests and tools use. With transitive pinning, a
    /// central version also applies to packages that no project references.
    fn is_for_development(&self, element: &Element) -> bool {
        let Some(item) = read_item(element, true) else { return false };
        let pins = |document: &&Document<'_>| {
            document.properties.contains_key("centralpackagetransitivepinningenabled")
        };
        let is_pinned = item.usage == Use::Version && self.shared.values().flatten().any(pins);

        !is_pinned && self.referenced.get(&item.name.to_ascii_lowercase()) == Some(&true)
    }

    /// Yields a file and then the files it inherits from, nearest first.
    fn above<'s>(&'s self, document: &'s Document<'s>) -> impl Iterator<Item = &'s Document<'s>> {
        let folders = std::iter::successors(Some(document.directory), |folder| {
            (!folder.is_empty()).then(|| folder.rsplit_once('/').map_or("", |(above, _)| above))
        });
        let shared = folders.take(DIRECTORIES_MAX).filter_map(|folder| self.shared.get(folder));
        std::iter::once(document).chain(shared.flatten().copied())
    }

    fn catalog<'s>(&'s self, path: &str, document: &'s Document<'s>) -> CatalogResult {
        let mut lock = Listing::of(path);
        let mut declaration = Declaration::default();
        for item in &document.items {
            let key = item.name.to_ascii_lowercase();
            // Names are case-insensitive. Use the spelling of the central version list.
            let stated = match item.usage {
                Use::Reference | Use::Tool if item.version.is_none() => {
                    self.central(document, &key)
                }
                Use::Version | Use::Reference | Use::Tool => Some(item),
            };
            let version = stated.and_then(|stated| stated.version.as_deref());
            let version = version.and_then(|version| self.resolved(version, document));
            let version = version.as_deref().and_then(exact);
            let package = stated.zip(version).and_then(|(it, version)| listed(&it.name, version));
            let development = match item.usage {
                Use::Version => self.referenced.get(&key) == Some(&true),
                Use::Reference => document.is_of_tests,
                Use::Tool => true,
            };
            let Some(package) = package else {
                lock.without_version_of(PackageKind::Nuget, &item.name, development);
                continue;
            };
            if item.usage == Use::Reference && !development {
                // NuGet takes the lowest allowed version, but a condition may select another reference.
                let operator = if item.is_conditional { ">=" } else { "=" };
                let range = format!("{operator}{}", package.version);
                declaration.require(Requirement::new(&package.name, &range), Usage::Conditional);
            }
            if let Some(index) = lock.add(Package { development, ..package }) {
                lock.root("", index, "", development);
            }
        }
        // The references are only the direct dependencies.
        declaration.is_partial = !document.is_of_tests
            && self
                .above(document)
                .flat_map(|it| &it.items)
                .any(|item| item.usage == Use::Reference);
        CatalogResult { declaration: declaration.into_field(), ..lock.finish() }
    }

    /// Returns the inherited central version of a package.
    fn central<'s>(&'s self, document: &'s Document<'s>, key: &str) -> Option<&'s Item> {
        let mut above = self.above(document).skip(1);
        above.find_map(|above| above.items.get(*above.versions.get(key)?))
    }

    /// Expands `$(Property)` references. Returns `None` if one is unknown or they form a cycle.
    fn resolved(&self, text: &str, document: &Document<'_>) -> Option<String> {
        let mut text = text.trim().to_owned();
        for _ in 0..SUBSTITUTIONS_MAX {
            if text.len() > VERSION_BYTES_MAX {
                return None;
            }
            let Some(start) = text.find("$(") else { return Some(text) };
            let end = start + text[start..].find(')')?;
            let name = text[start + 2..end].trim().to_ascii_lowercase();
            let value = self.above(document).find_map(|above| above.properties.get(&name))?;
            text.replace_range(start..=end, value);
        }
        None
    }
}

/// A plain version, or the exact range `[1.0]`.
fn exact(version: &str) -> Option<&str> {
    let hard = version.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let version = hard.unwrap_or(version).trim();
    (!version.contains(['*', ',', '(', ')', '[', ']'])).then_some(version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls, survives};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "src/Directory.Packages.props";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn central_versions() {
        let bytes = include_bytes!("../../testdata/nuget-props/Directory.Packages.props");
        let found = read(bytes);
        assert_eq!(
            purls(&found),
            [
                "pkg:nuget/Serilog@2.12.0",
                "pkg:nuget/xunit@2.4.2",
                "pkg:nuget/Exact.One@1.0.0",
                "pkg:nuget/Nerdbank.GitVersioning@3.5.109",
            ]
        );
        assert_eq!(codes(&found), ["version_not_exact"]);
        assert!(
            found.problems[0].message.contains("no exact version: 4 ("),
            "{:?}",
            found.problems
        );
        survives(bytes, read);
    }

    #[test]
    fn projects_inherit_versions_from_parent_directories() {
        let central = include_bytes!("../../testdata/nuget-props/Directory.Packages.props");
        let build = "<Project><PropertyGroup><JsonVersion>13.0.3</JsonVersion></PropertyGroup>\
                     <ItemGroup><PackageReference Include='StyleCop.Analyzers' Version='1.1.118' \
                     PrivateAssets='all' IncludeAssets='analyzers; build'/><PackageReference \
                     Include='Polly' Version='8.0.0' PrivateAssets='all'/></ItemGroup></Project>";
        let shop = "<Project Sdk='Microsoft.NET.Sdk'><ItemGroup>\
                    <PackageReference Include='serilog'/>\
                    <PackageReference Include='Newtonsoft.Json' Version='$(JsonVersion)'/>\
                    <PackageReference Include='Legacy'><Version>4.0.0</Version></PackageReference>\
                    <PackageReference Include='Only.Old' Version='1.0.0' Condition=\"'$(X)' == 'a'\"/>\
                    <PackageReference Include='Nowhere'/></ItemGroup></Project>";
        let tests = "<Project><ItemGroup><PackageReference Include='Microsoft.NET.Test.Sdk' \
                     Version='17.9.0'/><PackageReference Include='xunit'/>\
                     <PackageReference Include='Serilog'/></ItemGroup></Project>";
        let files = [
            ("Directory.Packages.props", &central[..]),
            ("src/Directory.Build.props", build.as_bytes()),
            ("src/shop/Shop.csproj", shop.as_bytes()),
            ("test/Shop.Tests.fsproj", tests.as_bytes()),
        ];
        let found = catalog_all(&files.map(|(path, bytes)| CatalogerInput { path, bytes }));
        let names = |found: &CatalogResult| {
            let star = |package: &Package| if package.development { "*" } else { "" };
            let packages = found.packages.iter();
            let names = packages.map(|it| format!("{} {}{}", it.name, it.version, star(it)));
            names.collect::<Vec<_>>().join(", ")
        };
        assert_eq!(
            names(&found[0]),
            "Serilog 2.12.0, xunit 2.4.2*, Exact.One 1.0.0, Nerdbank.GitVersioning 3.5.109*"
        );
        assert_eq!(names(&found[1]), "StyleCop.Analyzers 1.1.118*, Polly 8.0.0");
        let expected = "Serilog 2.12.0, Newtonsoft.Json 13.0.3, Legacy 4.0.0, Only.Old 1.0.0";
        assert_eq!(names(&found[2]), expected);
        assert_eq!(found[2].unversioned.len(), 1, "Nowhere");
        let expected = "Microsoft.NET.Test.Sdk 17.9.0*, xunit 2.4.2*, Serilog 2.12.0*";
        assert_eq!(names(&found[3]), expected);
    }

    #[test]
    fn bad_files() {
        for text in ["", "<a/>", "<!DOCTYPE Project><Project/>", "<Project>"] {
            assert_eq!(codes(&read(text.as_bytes())), ["nuget_props_malformed"], "{text}");
        }
        let text = "<Project><PropertyGroup><A>$(B)$(B)</A><B>$(A)$(A)</B></PropertyGroup><ItemGroup>\
                    <PackageVersion Include='x' Version='$(A)'/><PackageVersion Version='1'/>\
                    <PackageVersion Include='a b' Version='1'/></ItemGroup></Project>";
        let found = read(text.as_bytes());
        assert_eq!((codes(&found), found.packages.len()), (vec!["version_not_exact"], 0));
        assert_eq!(wants("Directory.Solution.props", 0, 1), Want::No);
    }
}
