//! The commands of each package manager. They write lock files, and run no install script.

use super::editors;
use super::files::Files;
use super::upgrade::{Locked, Upgrade};
use crate::tool::{Tool, ToolError};
use kedge_plan::series_range;
use std::io;

const NPM: [&str; 4] = ["--package-lock-only", "--ignore-scripts", "--no-audit", "--no-fund"];
const PNPM: [&str; 2] = ["--lockfile-only", "--ignore-scripts"];
const YARN_CLASSIC: [&str; 5] =
    ["install", "--ignore-scripts", "--ignore-engines", "--non-interactive", "--modules-folder"];

/// The machine's extensions of PHP need not be those of production.
const COMPOSER: [&str; 6] = [
    "update",
    "--no-install",
    "--no-scripts",
    "--no-plugins",
    "--no-interaction",
    "--ignore-platform-req=ext-*",
];

/// A package manager whose lock file follows from the ranges in manifests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Manager {
    Npm,
    Pnpm,
    YarnClassic,
    Yarn,
    Uv,
    Poetry,
    Cargo,
    Composer,
    Bundler,
}

/// The packages that an update may move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Package,
    /// Also those that need it, and the dependencies that hold them back.
    Relatives,
    /// The same, to any major version.
    MajorRelatives,
}

impl From<io::Error> for ToolError {
    fn from(error: io::Error) -> Self {
        Self::Failed(format!("cannot change the temporary copy: {error}"))
    }
}

impl Manager {
    pub(super) fn of(upgrade: &Upgrade, files: &Files) -> Option<Self> {
        let is_berry =
            || files.read(&upgrade.project).is_some_and(|text| text.contains("\n__metadata:"));

        Some(match upgrade.project.rsplit('/').next()? {
            "package-lock.json" | "npm-shrinkwrap.json" => Self::Npm,
            "pnpm-lock.yaml" => Self::Pnpm,
            "yarn.lock" if is_berry() => Self::Yarn,
            "yarn.lock" => Self::YarnClassic,
            "uv.lock" => Self::Uv,
            "poetry.lock" => Self::Poetry,
            "Cargo.lock" => Self::Cargo,
            "composer.lock" => Self::Composer,
            "Gemfile.lock" | "gems.locked" => Self::Bundler,
            _ => return None,
        })
    }

    /// Updates the package, as far as the declared ranges allow.
    pub(super) async fn update(
        self,
        upgrade: &Upgrade,
        reach: Reach,
        files: &mut Files,
    ) -> Result<(), ToolError> {
        let Upgrade { name, to, .. } = upgrade;
        let own = upgrade.locked();
        let others = if reach == Reach::Package { &[][..] } else { &upgrade.ancestors };
        let all = || others.iter().chain([&own]);
        let names = || all().map(|package| package.name.clone());

        let tool = match self {
            Self::Npm => Tool::new("npm", &["update"]).with(NPM).with(names()),
            Self::Pnpm => {
                Tool::new("pnpm", &["update", "--recursive", "--no-save", "--depth", "Infinity"])
                    .with(PNPM)
                    .with(names())
            }
            Self::Yarn => {
                self.lock(upgrade, files).await?;
                Tool::new("yarn", &["up", "--recursive", "--mode=update-lockfile"]).with(names())
            }
            Self::YarnClassic => {
                for Locked { name, version } in all() {
                    files.edit(&upgrade.project, |text| {
                        Some(editors::without_yarn_entry(text, name, version))
                    })?;
                }
                return self.lock(upgrade, files).await;
            }
            Self::Uv => {
                // Alone, the package moves no further than it must.
                let target = format!("{name}{}{to}", if others.is_empty() { "==" } else { ">=" });
                let packages = others.iter().map(|it| it.name.clone()).chain([target]);
                Tool::new("uv", &["lock", "--no-build"])
                    .with(packages.map(|it| format!("--upgrade-package={it}")))
            }
            Self::Poetry => {
                Tool::new("poetry", &["update", "--lock", "--no-interaction"]).with(names())
            }
            Self::Cargo => return update_crates(upgrade, others, files).await,
            Self::Composer => {
                let option = if reach == Reach::Package {
                    "--with-dependencies"
                } else {
                    "--with-all-dependencies"
                };
                Tool::new("composer", &COMPOSER).with([option]).with(names())
            }
            Self::Bundler => {
                let keeps_major = reach != Reach::MajorRelatives && !upgrade.is_major();
                let tool = Tool::new("bundle", &["lock"])
                    .with((reach == Reach::Package).then_some("--conservative"));
                let tool = tool.with(["--minor", "--strict"].into_iter().filter(|_| keeps_major));
                tool.with(["--update"]).with(names())
            }
        };
        run(tool, upgrade, files).await
    }

    /// Makes the lock file agree with the manifests, with as few upgrades as possible.
    pub(super) async fn lock(self, upgrade: &Upgrade, files: &mut Files) -> Result<(), ToolError> {
        let tool = match self {
            Self::Npm => Tool::new("npm", &["install"]).with(NPM),
            Self::Pnpm => Tool::new("pnpm", &["install", "--no-frozen-lockfile"]).with(PNPM),
            Self::Yarn => Tool::new("yarn", &["install", "--mode=update-lockfile"]),
            // Yarn 1 always installs, so it gets a directory outside the copy.
            Self::YarnClassic => {
                Tool::new("yarn", &YARN_CLASSIC).with([files.workspace.scratch("node_modules")])
            }
            Self::Uv => Tool::new("uv", &["lock", "--no-build"]),
            // Before version 2, `poetry lock` upgrades everything unless it has this option.
            Self::Poetry => {
                let help = Tool::new("poetry", &["lock", "--help"])
                    .run(&files.root().join(&upgrade.directory))
                    .await?;
                Tool::new("poetry", &["lock", "--no-interaction"])
                    .with(help.contains("--no-update").then_some("--no-update"))
            }
            Self::Cargo => Tool::new("cargo", &["update", "--workspace"]),
            Self::Composer => Tool::new("composer", &COMPOSER).with(["--lock"]),
            Self::Bundler => Tool::new("bundle", &["lock"]),
        };
        run(tool, upgrade, files).await
    }

    /// Forces a range on the package. Returns false if the package manager has no overrides.
    pub(super) async fn add_override(
        self,
        upgrade: &Upgrade,
        files: &mut Files,
    ) -> Result<bool, ToolError> {
        let Upgrade { name, from, to, .. } = upgrade;
        let selector = format!("{name}@{}", series_range(from));
        let range = format!("^{to}");

        let keys: Vec<Vec<String>> = match self {
            // npm refuses an override that differs from the range of a direct dependency.
            Self::Npm if upgrade.is_direct => {
                let scoped = upgrade.dependents.iter();
                scoped
                    .map(|it| vec!["overrides".into(), it.name.clone(), selector.clone()])
                    .collect()
            }
            Self::Npm => vec![vec!["overrides".into(), selector]],
            Self::Pnpm if pnpm_reads_yaml(upgrade, files).await? => {
                let path = upgrade.path("pnpm-workspace.yaml");
                let text = files.read(&path).unwrap_or_default();
                files.write(&path, &editors::add_yaml_override(&text, &selector, &range))?;
                return Ok(true);
            }
            Self::Pnpm => vec![vec!["pnpm".into(), "overrides".into(), selector]],
            Self::Yarn | Self::YarnClassic => {
                let prefix = if self == Self::Yarn { "" } else { "**/" };
                let paths =
                    upgrade.dependents.iter().map(|it| format!("{prefix}{}/{name}", it.name));
                paths.map(|path| vec!["resolutions".into(), path]).collect()
            }
            Self::Uv => {
                let add = |text: &str| editors::add_uv_override(text, &format!("{name}>={to}"));
                return Ok(files.edit(&upgrade.path("pyproject.toml"), add)?);
            }
            Self::Poetry | Self::Cargo | Self::Composer | Self::Bundler => Vec::new(),
        };

        let mut is_added = false;
        for keys in keys {
            is_added |= files.edit(&upgrade.path("package.json"), |text| {
                editors::set_in_json(text, &keys, &range)
            })?;
        }
        Ok(is_added)
    }
}

/// Updates `others`, and then selects the package's target. Cargo refuses a version that is no longer locked.
async fn update_crates(
    upgrade: &Upgrade,
    others: &[Locked],
    files: &mut Files,
) -> Result<(), ToolError> {
    let option = |files: &Files, Locked { name, version }: &Locked| {
        let text = files.read(&upgrade.project)?.replace('\r', "");
        let is_locked = text.contains(&format!("name = \"{name}\"\nversion = \"{version}\""));
        is_locked.then(|| format!("--package={name}@{version}"))
    };
    Manager::Cargo.lock(upgrade, files).await?;

    let options: Vec<String> = others.iter().filter_map(|it| option(files, it)).collect();
    if !options.is_empty() {
        run(Tool::new("cargo", &["update"]).with(options), upgrade, files).await?;
    }

    let Some(own) = option(files, &upgrade.locked()) else { return Ok(()) };
    run(Tool::new("cargo", &["update", &own, "--precise", &upgrade.to]), upgrade, files).await
}

/// pnpm 11 no longer reads its settings from `package.json`.
async fn pnpm_reads_yaml(upgrade: &Upgrade, files: &Files) -> Result<bool, ToolError> {
    let settings = files.read(&upgrade.path("pnpm-workspace.yaml")).unwrap_or_default();
    let major = major_version("pnpm", upgrade, files).await?;

    Ok(settings.lines().any(|line| line.starts_with("overrides:")) || major >= Some(11))
}

async fn major_version(
    program: &'static str,
    upgrade: &Upgrade,
    files: &Files,
) -> Result<Option<u32>, ToolError> {
    let directory = files.root().join(&upgrade.directory);
    let version = Tool::new(program, &["--version"]).run(&directory).await?;

    Ok(version.lines().last().and_then(|line| line.split('.').next()?.parse().ok()))
}

/// Runs a tool in the project. Manifests keep their text, because some tools sort or reformat them.
async fn run(tool: Tool, upgrade: &Upgrade, files: &mut Files) -> Result<(), ToolError> {
    if upgrade.project.ends_with("npm-shrinkwrap.json")
        && major_version("npm", upgrade, files).await? >= Some(12)
    {
        let message = "npm 12 and later ignore npm-shrinkwrap.json; rename it to package-lock.json";
        return Err(ToolError::Failed(message.to_owned()));
    }

    let settings = upgrade.path("pnpm-workspace.yaml");
    let manifests =
        upgrade.manifests.iter().chain([&settings]).filter(|path| **path != upgrade.project);
    let texts: Vec<(&String, String)> =
        manifests.filter_map(|path| Some((path, files.read(path)?))).collect();

    // CI systems make these tools refuse to change a lock file.
    let tool = tool
        .with_variable("YARN_ENABLE_IMMUTABLE_INSTALLS", "false")
        .with_variable("YARN_ENABLE_SCRIPTS", "false");
    let tool = tool
        .with_variable("BUNDLE_FROZEN", "false")
        .with_variable("BUNDLE_DEPLOYMENT", "false")
        .with_variable("POETRY_VIRTUALENVS_CREATE", "false");

    thaw_bundler(upgrade, files)?;

    files.watch(&upgrade.project);
    let result = tool.run(&files.root().join(&upgrade.directory)).await;
    for (path, text) in texts {
        files.write(path, &text)?;
    }
    result.map(drop)
}

/// The project's settings take precedence over variables. This change of the copy is never applied.
fn thaw_bundler(upgrade: &Upgrade, files: &Files) -> io::Result<()> {
    let path = upgrade.path(".bundle/config");
    let Some(settings) = files.read(&path) else { return Ok(()) };

    let freezes =
        |line: &str| line.starts_with("BUNDLE_FROZEN") || line.starts_with("BUNDLE_DEPLOYMENT");
    let kept: String = settings.split_inclusive('\n').filter(|line| !freezes(line)).collect();
    std::fs::write(files.root().join(path), kept)
}

/// Upgrades a Go module. Returns the new version of Go if the project now needs a later one.
pub(super) async fn go(upgrade: &Upgrade, files: &mut Files) -> Result<Option<String>, ToolError> {
    let runtime = |files: &Files| {
        let text = files.read(&upgrade.project).unwrap_or_default();
        let version = text.lines().find_map(|line| line.strip_prefix("go "))?;
        Some(version.trim().split('.').take(2).collect::<Vec<_>>().join("."))
    };
    let before = runtime(files);

    files.watch(&upgrade.project);
    files.watch(&upgrade.path("go.sum"));
    for arguments in [&["get", &format!("{}@{}", upgrade.name, upgrade.to)][..], &["mod", "tidy"]] {
        let tool = Tool::new("go", arguments)
            .with_variable("GOWORK", "off")
            .with_variable("GOFLAGS", "-mod=mod");
        tool.run(&files.root().join(&upgrade.directory)).await?;
    }

    Ok(runtime(files).filter(|after| before.as_ref().is_some_and(|before| before != after)))
}
