//! The fingerprint of an MSBuild project. It covers the project file and all shared files of the tree, because
//! an import can compute its path.
//!
//! Source: learn.microsoft.com, "MSBuild reference for .NET SDK projects".

use super::Inputs;
use crate::CatalogerInput;
use crate::listing::json;
use crate::listing::xml::{self, Element};
use crate::places::file_name;
use kedge_artifact::project::Fingerprint;

/// Properties that describe the project or configure its compiler. They count only if another element uses them.
const HARMLESS_PROPERTIES: &str = "Version VersionPrefix VersionSuffix AssemblyVersion FileVersion \
    InformationalVersion PackageVersion ApplicationVersion ApplicationDisplayVersion PackageValidationBaselineVersion \
    Description Title Product Authors Company Copyright PackageReleaseNotes PackageTags PackageIcon PackageReadmeFile \
    PackageProjectUrl PackageLicenseExpression RepositoryUrl RootNamespace NoWarn WarningsAsErrors \
    WarningsNotAsErrors TreatWarningsAsErrors Nullable LangVersion ImplicitUsings AllowUnsafeBlocks AnalysisLevel \
    GenerateDocumentationFile DebugType DefineConstants UserSecretsId";

/// Items that name the project's own files.
const HARMLESS_ITEMS: &str = "Compile None Content EmbeddedResource Resource Page Folder Using InternalsVisibleTo AdditionalFiles";

pub(crate) fn includes(file: CatalogerInput<'_>) -> Vec<String> {
    let has_import = memchr::memmem::find(file.bytes, b"<Import").is_some();
    if has_import { vec!["**.props".to_owned(), "**.targets".to_owned()] } else { Vec::new() }
}

/// The lines of one or more files.
#[derive(Default, Clone)]
pub(crate) struct Lines {
    runtime: Vec<String>,
    development: Vec<String>,
    /// The name of a harmless property in lowercase, and its line.
    harmless: Vec<(String, String)>,
}

impl Lines {
    /// Reads the files that projects can import. `is_for_development` receives the item of a package.
    pub(crate) fn of_shared(
        files: &[CatalogerInput<'_>],
        is_for_development: &dyn Fn(&Element) -> bool,
    ) -> Self {
        let is_shared = |file: &&CatalogerInput<'_>| {
            !file.path.ends_with("proj")
                && !file.path.split('/').any(|name| matches!(name, "obj" | "bin"))
        };
        let mut shared: Vec<_> = files.iter().filter(is_shared).collect();
        shared.sort_by_key(|file| file.path);

        let mut lines = Self::default();
        for file in shared {
            let text = json::text(file.bytes);
            lines.runtime.push(file_name(file.path).to_owned());

            match xml::document(&text) {
                Ok(root) => lines.add(&root, "", is_for_development),
                Err(_) => lines.runtime.push(text.into_owned()),
            }
        }
        lines
    }

    /// Returns the fingerprint of a file that may import these lines.
    pub(crate) fn with(
        &self,
        root: &Element,
        is_for_development: &dyn Fn(&Element) -> bool,
    ) -> Option<Box<Fingerprint>> {
        let mut lines = self.clone();
        lines.add(root, "", is_for_development);
        let Self { mut runtime, development, mut harmless } = lines;

        // One property can use another.
        let mut code = runtime.concat().to_ascii_lowercase();
        while !code.is_empty() {
            let used = harmless.extract_if(.., |(name, _)| {
                [")", "."].iter().any(|end| code.contains(&format!("$({name}{end}")))
            });
            let used: Vec<String> = used.map(|(_, line)| line).collect();

            code = used.concat().to_ascii_lowercase();
            runtime.extend(used);
        }
        Inputs { runtime, development }.finish()
    }

    /// `context` has the names and attributes of the element's ancestors.
    fn add(
        &mut self,
        element: &Element,
        context: &str,
        is_for_development: &dyn Fn(&Element) -> bool,
    ) {
        let mut attributes: Vec<_> =
            element.attributes.iter().filter(|(name, _)| name != "Label").collect();
        attributes.sort();
        let line = format!("{context}/{} {attributes:?} {}", element.name, element.text);

        let is_in =
            |names: &str| names.split(' ').any(|name| name.eq_ignore_ascii_case(&element.name));
        let is_group = matches!(&*element.name, "ItemGroup" | "PropertyGroup");
        if context.contains("/ItemGroup ") && is_in(HARMLESS_ITEMS) {
            return;
        }

        if context.contains("/PropertyGroup ") && is_in(HARMLESS_PROPERTIES) {
            self.harmless.push((element.name.to_ascii_lowercase(), line));
        } else if is_for_development(element) {
            self.development.push(format!("{line} {:?}", element.children));
        } else {
            self.runtime.extend((!is_group).then(|| line.clone()));
            for child in &element.children {
                self.add(child, &line, is_for_development);
            }
        }
    }
}
