//! Lists Windows itself as a package, and reports the parts that its version does not cover.

use crate::coverage::OS_NOT_SUPPORTED;
use crate::limits::OS_VERSION_CHARS_MAX;
use crate::manifest::ImageConfig;
use crate::tree::Squash;
use kedge_artifact::package::{Location, Package};
use kedge_artifact::problem::Problem;

/// `C:\Windows` in a layer.
const SYSTEM_DIRECTORY: &str = "/Files/Windows";

const FRAMEWORK_DIRECTORY: &str = "Files/Windows/Microsoft.NET/Framework";

/// The facts in the configuration of a Windows image.
#[derive(Debug, Clone)]
pub struct WindowsImage {
    os_version: String,
    /// Includes the foreign layers.
    layer_count: usize,
}

impl WindowsImage {
    #[must_use]
    pub fn of(config: &ImageConfig) -> Option<Self> {
        (config.os == "windows").then(|| Self {
            os_version: config.os_version.chars().take(OS_VERSION_CHARS_MAX).collect(),
            layer_count: config.diff_ids.len(),
        })
    }

    fn unknown_version(&self) -> Problem {
        let cause = match self.os_version.as_str() {
            "" => "the image's configuration has no os.version".to_owned(),
            version => format!(
                "os.version {version:?} has no revision, or is not a known long-term release of \
                 Windows Server"
            ),
        };
        Problem::degraded(OS_NOT_SUPPORTED, "windows", format!("Windows was not checked: {cause}"))
    }
}

impl Squash<'_> {
    /// Returns the package for Windows, and replaces the gaps that its system files have caused.
    pub(crate) fn account_for_windows(&mut self) -> Option<Package> {
        let image = self.windows?;
        self.problems.retain(|problem| problem.code != OS_NOT_SUPPORTED);

        let Some(mut package) = kedge_catalogers::windows::package(&image.os_version) else {
            self.problems.push(image.unknown_version());
            return None;
        };

        let has_foreign_layers = self.layers.len() < image.layer_count;
        if has_foreign_layers {
            let what = "foreign layers are not pulled, so their software other than Windows was not \
                        checked; rebuild on a current base image";
            self.problems.push(Problem::degraded(OS_NOT_SUPPORTED, "windows", what));
        }

        if self.stack.visible().iter().any(|file| is_framework_runtime(&file.path)) {
            let what = ".NET Framework has its own updates, which the version of Windows does not \
                        show; check them with another tool";
            let place = format!("/{FRAMEWORK_DIRECTORY}");
            self.problems.push(Problem::degraded(OS_NOT_SUPPORTED, place, what));
        }

        // The lowest layer attributes the findings to the base image.
        let layer = self.layers.first().filter(|_| !has_foreign_layers).and_then(|it| it.diff_id);
        package.locations.push(Location { path: SYSTEM_DIRECTORY.to_owned(), layer });
        Some(package)
    }
}

fn is_framework_runtime(path: &str) -> bool {
    let directory = path.get(..FRAMEWORK_DIRECTORY.len()).unwrap_or_default();
    directory.eq_ignore_ascii_case(FRAMEWORK_DIRECTORY) && path.ends_with("/clr.dll")
}
