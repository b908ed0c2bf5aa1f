//! Tries the ways to make an upgrade, from the smallest change to the most intrusive one.

use super::files::Files;
use super::managers::{self, Manager, Reach};
use super::proof::{self, Objection};
use super::upgrade::{Locked, Upgrade};
use super::{editors, maven, ranges, requirements};
use crate::Session;
use crate::commands::scan::trial::{Scanner, Trial};
use crate::exit::Failure;
use crate::tool::ToolError;
use kedge_artifact::package::PackageKind;
use kedge_catalogers::{SelectedReader, Selection};
use kedge_plan::is_major_upgrade;

/// In the order of preference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// Updates only the package. Its own ranges and overrides are raised if they exclude the target.
    Package,
    /// Selects exactly the target, for a range that also allows a later major version.
    Exact,
    /// Also updates the packages that need it, within their ranges.
    Parents,
    /// Also lets direct dependencies move within their major version.
    ParentRanges,
    /// Also lets them move to a later major version.
    MajorParents,
    Override,
}

const METHODS: [Method; 6] = [
    Method::Package,
    Method::Exact,
    Method::Parents,
    Method::ParentRanges,
    Method::MajorParents,
    Method::Override,
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    /// How the change was made.
    Fixed(String),
    NeedsConsent(String),
    /// No change passed the scan.
    Dropped(String),
    /// A tool is missing, or could not resolve the change.
    Failed(String),
    /// The project's package manager is not supported.
    Manual,
}

impl Outcome {
    pub(super) const fn title(&self) -> &'static str {
        match self {
            Self::Fixed(_) => "Fixed",
            Self::NeedsConsent(_) => "Needs --allow-major",
            Self::Dropped(_) => "Dropped",
            Self::Failed(_) => "Failed",
            Self::Manual => "Not supported",
        }
    }
}

/// What a method has done to the files.
pub(super) enum Attempt {
    Made(String),
    NeedsConsent(String),
    NotApplicable,
}

/// The temporary copy, and the means to scan it.
pub(super) struct Bench<'a> {
    pub(super) files: Files,
    pub(super) scanner: &'a Scanner,
    /// It prints nothing, because each scan would repeat the warnings of the first.
    pub(super) session: Session,
    pub(super) allows_major: bool,
}

impl Bench<'_> {
    pub(super) async fn scan(&self) -> Result<Trial, Failure> {
        self.scanner.scan(&self.session, self.files.root()).await
    }

    /// Keeps the first change that a scan confirms, and returns that scan.
    pub(super) async fn attempt(
        &mut self,
        upgrade: &Upgrade,
        before: &Trial,
    ) -> Result<(Outcome, Option<Trial>), Failure> {
        let unwritable = |error| Failure::error(ToolError::from(error));
        let mut objections = Vec::new();
        let mut errors = Vec::new();

        for method in METHODS {
            match self.make(method, upgrade, before).await {
                Ok(Attempt::Made(how)) if self.files.has_changed() => {
                    let after = self.scan().await?;
                    match proof::check(upgrade, before, &after, self.allows_major) {
                        Ok(()) => {
                            self.files.keep().map_err(unwritable)?;
                            return Ok((Outcome::Fixed(how), Some(after)));
                        }
                        Err(objection) => objections.push(objection),
                    }
                }
                Ok(Attempt::Made(_)) => objections.push(Objection::Ineffective(
                    "the declared ranges, or the versions of the runtime, allow no fixed version"
                        .into(),
                )),
                Ok(Attempt::NeedsConsent(what)) => objections.push(Objection::NeedsConsent(what)),
                Ok(Attempt::NotApplicable) => {}
                Err(error) => errors.push(error),
            }

            self.files.undo().map_err(unwritable)?;
            if matches!(errors.last(), Some(ToolError::Missing(_))) {
                break;
            }
        }
        Ok((outcome(objections, &errors), None))
    }

    async fn make(
        &mut self,
        method: Method,
        upgrade: &Upgrade,
        before: &Trial,
    ) -> Result<Attempt, ToolError> {
        let forces_package =
            method == Method::Override || upgrade.is_direct || !upgrade.overrides.is_empty();
        if forces_package && upgrade.is_major() && !self.allows_major {
            return Ok(Attempt::NeedsConsent(format!(
                "{} {} → {} is a major upgrade",
                upgrade.name, upgrade.from, upgrade.to
            )));
        }
        if method == Method::MajorParents && !self.allows_major {
            return Ok(Attempt::NotApplicable);
        }

        if let Some(manager) = Manager::of(upgrade, &self.files) {
            return self.with_manager(manager, method, upgrade).await;
        }
        match upgrade.project.rsplit(['/', '.']).next().unwrap_or_default() {
            _ if upgrade.project.ends_with("pom.xml") => {
                maven::make(self, method, upgrade, before).await
            }
            _ if method != Method::Package => Ok(Attempt::NotApplicable),
            "txt" if upgrade.kind == PackageKind::Python => {
                requirements::make(&mut self.files, upgrade, before).await
            }
            // `go mod vendor` would change the copies of many modules.
            "mod" if self.files.read(&upgrade.path("vendor/modules.txt")).is_none() => {
                Ok(match managers::go(upgrade, &mut self.files).await? {
                    Some(go) if !self.allows_major => Attempt::NeedsConsent(format!(
                        "{} {} needs Go {go}",
                        upgrade.name, upgrade.to
                    )),
                    Some(_) | None => Attempt::Made("raised the requirement".to_owned()),
                })
            }
            _ => Ok(Attempt::NotApplicable),
        }
    }

    async fn with_manager(
        &mut self,
        manager: Manager,
        method: Method,
        upgrade: &Upgrade,
    ) -> Result<Attempt, ToolError> {
        let files = &mut self.files;
        let has_raised_range = raise_ranges(files, upgrade, &upgrade.locked(), &upgrade.to)?;
        let has_raised_override = raise_overrides(files, upgrade)?;

        let how = match method {
            Method::Package => {
                manager.update(upgrade, Reach::Package, files).await?;
                match (has_raised_override, has_raised_range) {
                    (true, _) => "raised its override",
                    (false, true) => "raised the declared version",
                    (false, false) => "updated within the declared ranges",
                }
            }
            Method::Exact => return select_exactly(files, manager, upgrade).await,
            Method::Parents
                if !upgrade.ancestors.is_empty()
                    || matches!(manager, Manager::Bundler | Manager::Composer) =>
            {
                manager.update(upgrade, Reach::Relatives, files).await?;
                if has_raised_override {
                    "raised its override"
                } else {
                    "updated the related packages"
                }
            }
            Method::Parents => return Ok(Attempt::NotApplicable),
            _ if upgrade.ancestors.is_empty() => return Ok(Attempt::NotApplicable),
            Method::ParentRanges | Method::MajorParents => {
                return raise_parents(files, manager, upgrade, method == Method::MajorParents)
                    .await;
            }
            Method::Override if manager.add_override(upgrade, files).await? => {
                manager.update(upgrade, Reach::Package, files).await?;
                "added an override"
            }
            Method::Override => return Ok(Attempt::NotApplicable),
        };
        Ok(Attempt::Made(how.to_owned()))
    }
}

/// Returns the reason that helps the user most.
fn outcome(objections: Vec<Objection>, errors: &[ToolError]) -> Outcome {
    let rank = |objection: &Objection| match objection {
        Objection::NeedsConsent(_) => 0,
        Objection::Harmful(_) => 1,
        Objection::Ineffective(_) => 2,
    };

    match (objections.into_iter().min_by_key(rank), errors.last()) {
        (_, Some(error @ ToolError::Missing(_))) => Outcome::Failed(error.to_string()),
        (Some(Objection::NeedsConsent(what)), _) => Outcome::NeedsConsent(what),
        (Some(Objection::Harmful(what)), _) | (Some(Objection::Ineffective(what)), None) => {
            Outcome::Dropped(what)
        }
        (Some(Objection::Ineffective(what)), Some(_)) => {
            Outcome::Failed(format!("{what}; in another attempt, {}", errors[0]))
        }
        (None, Some(_)) => Outcome::Failed(errors[0].to_string()),
        (None, None) => Outcome::Manual,
    }
}

/// Edits the package's ranges in all manifests of the project. Returns true if one has changed.
fn edit_ranges(
    files: &mut Files,
    upgrade: &Upgrade,
    name: &str,
    edit: editors::RangeEdit<'_>,
) -> Result<bool, ToolError> {
    let catalogs = (upgrade.kind == PackageKind::Npm).then(|| upgrade.path("pnpm-workspace.yaml"));

    let mut has_changed = false;
    for path in upgrade.manifests.iter().chain(&catalogs).filter(|path| **path != upgrade.project) {
        has_changed |= files.edit(path, |text| editors::edit_ranges(path, text, name, edit))?;
    }
    Ok(has_changed)
}

/// Raises each range that selects the locked version and excludes the new one.
pub(super) fn raise_ranges(
    files: &mut Files,
    upgrade: &Upgrade,
    locked: &Locked,
    to: &str,
) -> Result<bool, ToolError> {
    let kind = upgrade.kind;
    let mut raise = |range: &str| {
        let is_outdated =
            ranges::allows(kind, range, &locked.version) && !ranges::allows(kind, range, to);
        is_outdated.then(|| ranges::raised(kind, range, to)).flatten()
    };
    edit_ranges(files, upgrade, &locked.name, &mut raise)
}

/// An earlier override would hold the package back, so it is replaced.
fn raise_overrides(files: &mut Files, upgrade: &Upgrade) -> Result<bool, ToolError> {
    let Upgrade { kind, from, to, .. } = upgrade;
    let mut has_changed = false;

    for (path, entry) in &upgrade.overrides {
        let applies = !entry.range.is_empty() && ranges::allows(*kind, &entry.range, from);
        if let Some(range) = ranges::raised(*kind, &entry.range, to).filter(|_| applies) {
            has_changed |=
                files.edit(path, |text| editors::set_in_json(text, &entry.keys, &range))?;
        }
    }
    Ok(has_changed)
}

/// Returns the path and the text of each file with the project's ranges.
fn manifest_texts(files: &Files, upgrade: &Upgrade) -> Vec<(String, String)> {
    let paths = upgrade.manifests.iter().cloned().chain([upgrade.path("pnpm-workspace.yaml")]);
    let paths = paths.filter(|path| *path != upgrade.project);
    paths.filter_map(|path| Some((path.clone(), files.read(&path)?))).collect()
}

/// Locks the target with a temporary pin, and then restores the ranges. uv and Cargo select a version themselves,
/// and Yarn selects again for each range.
async fn select_exactly(
    files: &mut Files,
    manager: Manager,
    upgrade: &Upgrade,
) -> Result<Attempt, ToolError> {
    let Upgrade { kind, name, from, to, .. } = upgrade;
    let texts = manifest_texts(files, upgrade);

    let operator = if manager == Manager::Poetry { "==" } else { "" };
    let mut pin = |range: &str| {
        [from, to]
            .iter()
            .any(|it| ranges::allows(*kind, range, it))
            .then(|| format!("{operator}{to}"))
    };
    let can_pin =
        matches!(manager, Manager::Npm | Manager::Pnpm | Manager::Poetry | Manager::Composer);
    if !can_pin || !edit_ranges(files, upgrade, name, &mut pin)? {
        return Ok(Attempt::NotApplicable);
    }
    manager.update(upgrade, Reach::Package, files).await?;

    for (path, text) in texts {
        files.write(&path, &text)?;
    }
    manager.lock(upgrade, files).await?;
    Ok(Attempt::Made("updated to the first fixed version".to_owned()))
}

/// Widens the ranges of the direct dependencies, so that the package manager can choose their versions. Then gives
/// each range its own form again, starting at the chosen version.
async fn raise_parents(
    files: &mut Files,
    manager: Manager,
    upgrade: &Upgrade,
    is_major: bool,
) -> Result<Attempt, ToolError> {
    let kind = upgrade.kind;
    let texts = manifest_texts(files, upgrade);

    let mut is_widened = false;
    for Locked { name, version } in &upgrade.parents {
        let mut widen = |range: &str| {
            let applies = !range.is_empty() && ranges::allows(kind, range, version);
            applies.then(|| ranges::widened(kind, version, is_major))
        };
        is_widened |= edit_ranges(files, upgrade, name, &mut widen)?;
    }
    if !is_widened {
        return Ok(Attempt::NotApplicable);
    }
    manager
        .update(upgrade, if is_major { Reach::MajorRelatives } else { Reach::Relatives }, files)
        .await?;

    for (path, text) in texts {
        files.write(&path, &text)?;
    }
    let locked = locked_packages(files, &upgrade.project);
    for parent in &upgrade.parents {
        let is_allowed = |it: &&Locked| {
            is_major || !is_major_upgrade(kind.as_str(), &parent.version, &it.version)
        };
        let chosen = locked.iter().filter(|it| it.name == parent.name).filter(is_allowed);

        if let Some(chosen) = chosen.max_by_key(|it| ranges::numbers(&it.version)) {
            raise_ranges(files, upgrade, parent, &chosen.version)?;
        }
    }

    manager.lock(upgrade, files).await?;
    Ok(Attempt::Made("upgraded the direct dependencies that need it".to_owned()))
}

fn locked_packages(files: &Files, path: &str) -> Vec<Locked> {
    let text = files.read(path).unwrap_or_default();
    let Some(SelectedReader::Whole { cataloger, .. }) =
        Selection::directory().select(path, 0o644, 1)
    else {
        return Vec::new();
    };

    let packages = cataloger.read(path, text.as_bytes()).packages.into_iter();
    let plain = packages.filter(|it| kedge_plan::is_plain_package(it.kind, &it.name, &it.version));
    plain.map(|package| Locked { name: package.name, version: package.version }).collect()
}
