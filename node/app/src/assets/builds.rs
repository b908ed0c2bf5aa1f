//! Retired builds: their settings, the status of one image, and what keeps an image current.

use crate::Context;
use crate::assets::images::existing_image;
use crate::error::AppError;
use crate::findings::list::{Reader, coverage_warnings};
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::{BUILD_PREVIEW_NAMES_MAX, CHECK_RECORD_INTERVAL_MS};
use crate::reuse::{Computed, Freshness, Reused};
use kedge_actors::checks::names::ImageNames;
use kedge_actors::estate::finding_list::FindingQuery;
use kedge_actors::estate::{BuildStatus, INACTIVE_DAYS, InactiveReason, KeepReason, PlannedBuild};
use kedge_actors::usage::covering_pins;
use kedge_api::kedge::builds as api;
use kedge_api::kedge::builds::{
    BuildPreview, BuildSettings, GetBuildSettings, GetImageBuild, ImageBuild, ImagePin, Operations,
    PinImage, PinRequest, PreviewBuildSettings, PreviewedRepository, PutBuildSettings, UnpinImage,
};
use kedge_artifact::digest::Digest;
use kedge_model::build::{Change, INACTIVE_LEVEL, Pin, Settings};
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::usage::UseReason;
use kedge_state::{alert, build, usage, version};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_build_settings)
        .add(put_build_settings)
        .add(preview_build_settings)
        .add(get_image_build)
        .add(pin_image)
        .add(unpin_image)
}

fn settings(cx: &Context, account: &AccountName) -> Result<BuildSettings, AppError> {
    let stored = cx.handle().read(|view| build::settings(view, account))?;
    let configured = stored.is_some();

    let Settings { is_enabled, minor_lines, retires_inactive } = stored.unwrap_or_default();
    let is_available = cx.handle().read(version::level)? >= INACTIVE_LEVEL;
    let retire_inactive = is_available.then_some(retires_inactive);
    Ok(BuildSettings { supersede: is_enabled, retire_inactive, minor_lines, configured })
}

fn stored_settings(cx: &Context, account: &AccountName) -> Result<Settings, AppError> {
    Ok(cx.handle().read(|view| build::settings(view, account))?.unwrap_or_default())
}

fn from_api(settings: BuildSettings, stored: &Settings) -> Settings {
    let BuildSettings { supersede, retire_inactive, minor_lines, configured: _ } = settings;
    let retires_inactive = retire_inactive.unwrap_or(stored.retires_inactive);

    let mut minor_lines: Vec<String> = minor_lines.iter().map(|it| it.trim().to_owned()).collect();
    minor_lines.sort_unstable();
    minor_lines.dedup();
    Settings { is_enabled: supersede, minor_lines, retires_inactive }
}

/// Records that a client has checked the image, which keeps it from becoming inactive.
pub(crate) fn record_check(cx: &Context, image: &Image) -> Result<(), AppError> {
    let handle = cx.handle().clone();
    let active_at = handle.read(|view| build::activity(view, image))?.at;
    let is_recent = (0..CHECK_RECORD_INTERVAL_MS).contains(&(handle.now_ms() - active_at.0));
    if is_recent || handle.read(version::level)? < INACTIVE_LEVEL {
        return Ok(());
    }

    // A gate must not wait for a quorum. If the write fails, the next check repeats it.
    let caller = Caller::Node(cx.system().node());
    let change = Change::RecordCheck { account: image.account.clone(), image: image.digest };
    kedge_task::spawn(async move {
        if let Err(error) = handle.propose(caller, change.into()).await {
            tracing::warn!(%error, "failed to record the check of an image");
        }
    });
    Ok(())
}

/// Applies a change, and updates the marks so that the caller's next request shows its effect.
async fn change(cx: &Context, caller: &Identity, change: Change) -> Result<(), AppError> {
    cx.change(caller.caller(), change).await?;

    // The change is stored, and the leader repeats this step.
    if let Err(error) = cx.system().estate().mark_builds(&caller.account).await {
        tracing::warn!(account = %caller.account, %error, "failed to update retired builds, retrying");
    }
    Ok(())
}

async fn get_build_settings(
    cx: &Context,
    caller: &Identity,
    _: GetBuildSettings,
) -> Result<BuildSettings, AppError> {
    settings(cx, &caller.account)
}

async fn put_build_settings(
    cx: &Context,
    caller: &Identity,
    PutBuildSettings { body }: PutBuildSettings,
) -> Result<BuildSettings, AppError> {
    let account = caller.account.clone();
    let stored = stored_settings(cx, &account)?;
    let new = from_api(body, &stored);

    // The first command also works during an upgrade.
    let command = if new.retires_inactive == stored.retires_inactive {
        Change::SetSettings { account, settings: (&new).into() }
    } else {
        Change::SetSettingsV2 { account, settings: new }
    };
    change(cx, caller, command).await?;
    settings(cx, &caller.account)
}

async fn preview_build_settings(
    cx: &Context,
    caller: &Identity,
    PreviewBuildSettings { query, body }: PreviewBuildSettings,
) -> Result<BuildPreview, AppError> {
    let settings = from_api(body, &stored_settings(cx, &caller.account)?);
    let reader = Reader::of_caller(cx, caller).await?;
    if !reader.may_approximate(cx, query) {
        return preview(cx, &reader, &settings).await;
    }

    let key = cx.account_key(&caller.account)?;
    let requested = settings.clone();
    let freshness = |last: &Computed<CachedPreview>| {
        if last.value.0 == requested { last.approximate_freshness() } else { Freshness::Expired }
    };

    let context = cx.clone();
    let computation = async move {
        let preview = preview(&context, &reader, &settings).await?;
        Ok((settings, preview))
    };
    let ready = cx.assets.previews.get_if_ready(&key, freshness, Box::pin(computation)).await?;

    let text = "the node is still computing the preview; try again shortly";
    Ok(ready.ok_or_else(|| AppError::refused(409, "selection_incomplete", text))?.1)
}

type CachedPreview = (Settings, BuildPreview);
pub(super) type Previews = Reused<CachedPreview>;

async fn preview(
    cx: &Context,
    reader: &Reader,
    settings: &Settings,
) -> Result<BuildPreview, AppError> {
    let account = &reader.account;
    let estate = cx.system().estate();

    let plan = estate.plan_builds(account, settings, None).await?;
    let text = "the node is still reading the build times of images; try again shortly";
    let mut plan = plan.ok_or_else(|| AppError::refused(409, "selection_incomplete", text))?;
    plan.retain(|build| !(build.status.is_retired() && build.asset.is_retired()));
    let images: HashSet<Digest> =
        plan.iter().filter(|it| it.status.is_retired()).map(|it| it.asset.digest).collect();

    let mut query = FindingQuery { assets: reader.assets.clone(), ..FindingQuery::default() };
    let all = estate.findings(account, query.clone()).await?;
    query.assets.among = Some(images.clone());
    let leaving = estate.findings(account, query).await?;

    let owner = account.clone();
    let alerts =
        cx.read_blocking(move |handle| handle.read(|view| alert::standing(view, &owner))).await?;
    let closing =
        alerts.iter().filter(|alert| alert.closed.is_none() && images.contains(&alert.digest));

    let mut repositories = repositories(plan);
    let repository_count = repositories.len() as u64;
    repositories.truncate(BUILD_PREVIEW_NAMES_MAX);
    Ok(BuildPreview {
        image_count: images.len() as u64,
        finding_count: leaving.page.tally.total(),
        total_finding_count: all.page.tally.total(),
        alert_count: closing.count() as u64,
        repository_count,
        repositories,
        warnings: if all.coverage.pending > 0 {
            coverage_warnings(&all.coverage)
        } else {
            Vec::new()
        },
    })
}

/// Returns the repositories with retired builds, those with the most first.
fn repositories(mut plan: Vec<PlannedBuild>) -> Vec<PreviewedRepository> {
    plan.sort_by(|a, b| {
        (b.asset.added_at, b.asset.name()).cmp(&(a.asset.added_at, a.asset.name()))
    });

    let mut all: BTreeMap<&str, PreviewedRepository> = BTreeMap::new();
    for build in &plan {
        let name = build.asset.repository();
        let row = all.entry(name).or_default();
        name.clone_into(&mut row.name);

        let (count, tags) = match build.status {
            BuildStatus::Superseded(..) => (&mut row.superseded_count, &mut row.superseded_tags),
            BuildStatus::Inactive(_) => (&mut row.inactive_count, &mut row.inactive_tags),
            BuildStatus::Kept(..) | BuildStatus::Active | BuildStatus::InUse(_) => {
                (&mut row.current_count, &mut row.current_tags)
            }
        };
        *count += 1;
        if tags.len() < BUILD_PREVIEW_NAMES_MAX {
            tags.push(tag_of(build.asset.name()).to_owned());
        }
    }

    let retired_count = |row: &PreviewedRepository| row.superseded_count + row.inactive_count;
    let mut rows: Vec<_> = all.into_values().filter(|row| retired_count(row) > 0).collect();
    rows.sort_by_key(|row| Reverse(retired_count(row)));
    rows
}

fn tag_of(name: &str) -> &str {
    name.rsplit(':').next().unwrap_or(name)
}

fn explain(status: &BuildStatus, names_versions: bool) -> (api::BuildStatus, String) {
    match status {
        BuildStatus::Superseded(_, name) => {
            let text = format!("Superseded by {name}. Its findings and alerts no longer count.");
            (api::BuildStatus::Superseded, text)
        }
        BuildStatus::Inactive(reason) => {
            let cause = match reason {
                InactiveReason::Idle => {
                    format!("it has not been pushed, checked or used for {INACTIVE_DAYS} days")
                }
                InactiveReason::TagsDeleted => "the registry has deleted its tags".to_owned(),
            };
            let text =
                format!("Inactive, because {cause}. Its findings and alerts no longer count.");
            (api::BuildStatus::Superseded, text)
        }
        BuildStatus::Kept(reason, name) => {
            let is_own_line = matches!(reason, KeepReason::OwnLine | KeepReason::Moved);
            let status =
                if is_own_line { api::BuildStatus::OwnLine } else { api::BuildStatus::Newest };
            (status, format!("Current, because {}.", explain_tag(*reason, tag_of(name))))
        }
        BuildStatus::Active => {
            let text = "Current, because the account retires only inactive builds.";
            (api::BuildStatus::Disabled, text.to_owned())
        }
        BuildStatus::InUse(reason) => {
            let (status, cause) = explain_use(reason, names_versions);
            (
                status,
                format!("A newer build exists, but this image stays current, because {cause}."),
            )
        }
    }
}

fn explain_tag(reason: KeepReason, tag: &str) -> String {
    match reason {
        KeepReason::OwnLine => {
            format!("the tag {tag} is not a version, commit, date or build number")
        }
        KeepReason::Moved => format!("the tag {tag} moves between builds, and points to this one"),
        KeepReason::Newest => format!("no analyzed build replaces the tag {tag}"),
        KeepReason::NewestOfMinor => {
            format!("{tag} is the newest build of its minor version, which may still be in use")
        }
        KeepReason::InDoubt => {
            format!("tags, build times and analyses do not agree that another build replaces {tag}")
        }
        KeepReason::LastPassed => format!(
            "{tag} is the last build of its line that passed the policy, so it may be deployed"
        ),
    }
}

/// All uses by workloads have one status, because earlier clients reject unknown values.
fn explain_use(reason: &UseReason, names_versions: bool) -> (api::BuildStatus, String) {
    let by_workload = |cause: &str| (api::BuildStatus::Running, cause.to_owned());

    match reason {
        UseReason::Running => by_workload("the last report of an agent may show it running"),
        UseReason::LastReported => {
            by_workload("it is in the last report of a cluster that has stopped reporting")
        }
        UseReason::Declared => by_workload("a workload declares it"),
        UseReason::RanRecently => {
            by_workload("it ran recently, and no other image has replaced it")
        }
        UseReason::Admitted => {
            by_workload("it was admitted recently, and no other image has replaced it")
        }
        UseReason::Pinned => (api::BuildStatus::Pinned, "it is pinned".to_owned()),
        UseReason::Released(version) if names_versions => {
            (api::BuildStatus::Released, format!("it belongs to the supported version {version}"))
        }
        UseReason::Released(_) => {
            (api::BuildStatus::Released, "it belongs to a supported version".to_owned())
        }
    }
}

/// Returns the pins that keep an image in use, without those on images that the caller cannot see.
async fn visible_pins(
    cx: &Context,
    caller: &Identity,
    image: &Image,
    permission: Permission,
) -> Result<Vec<Pin>, AppError> {
    let image = image.clone();
    let pins =
        cx.read_blocking(move |handle| handle.read(|view| covering_pins(view, &image))).await?;

    let mut visible = Vec::new();
    for pin in pins {
        if cx.is_visible(caller, permission, &pin.image).await? {
            visible.push(pin);
        }
    }
    Ok(visible)
}

/// `permission` is the one with which the caller has found the image.
async fn describe(
    cx: &Context,
    caller: &Identity,
    image: &Image,
    permission: Permission,
) -> Result<ImageBuild, AppError> {
    let Image { account, digest, .. } = image;
    let settings = stored_settings(cx, account)?;
    let is_tagged = !cx.handle().read(|view| ImageNames::read(view, image))?.current.is_empty();

    let mut planned = None;
    if settings.retires_builds() && is_tagged {
        let plan = cx.system().estate().plan_builds(account, &settings, Some(image)).await?;
        planned = plan
            .into_iter()
            .flatten()
            .find(|build| build.asset.digest == *digest)
            .map(|it| it.status);
    }

    let use_reason = cx.handle().read(|view| usage::reason(view, account, digest))?;
    if !is_tagged {
        planned = use_reason.clone().map(BuildStatus::InUse);
    }

    // An application may belong to another team.
    let names_versions = cx.team_limit(caller, permission)?.is_none();

    // The image is current until it has a mark.
    let mark = cx.handle().read(|view| build::supersession(view, account, digest))?;
    let is_retired = cx.handle().read(|view| build::is_retired(view, account, digest))?;
    planned = planned.filter(|status| is_retired || !status.is_retired());
    let (status, explanation) = match &planned {
        Some(status) => explain(status, names_versions),
        None if !is_tagged => {
            (api::BuildStatus::Untagged, "No tag points to this image anymore.".to_owned())
        }
        None if settings.retires_builds() => (
            api::BuildStatus::Pending,
            "This image has not been compared with other builds yet.".to_owned(),
        ),
        None => (
            api::BuildStatus::Disabled,
            "Current, because the account keeps all tagged builds.".to_owned(),
        ),
    };

    let superseded_by = if let Some(BuildStatus::Superseded(by, _)) = planned {
        Some(by.to_string())
    } else {
        None
    };
    let pin = visible_pins(cx, caller, image, permission).await?.into_iter().next();
    let previous = cx.system().estate().previous_build(&settings, image).await?;
    Ok(ImageBuild {
        previous: previous.map(|digest| digest.to_string()),
        status,
        inactive: matches!(planned, Some(BuildStatus::Inactive(_))),
        explanation,
        superseded_at: mark.map(|mark| mark.at).filter(|_| superseded_by.is_some()),
        superseded_by,
        pin: pin.map(|pin| ImagePin { reason: pin.reason, by: pin.by, at: pin.at }),
        use_reason: use_reason.map(|reason| explain_use(&reason, names_versions).1),
    })
}

async fn get_image_build(
    cx: &Context,
    caller: &Identity,
    GetImageBuild { image_digest }: GetImageBuild,
) -> Result<ImageBuild, AppError> {
    let image = existing_image(cx, caller, &image_digest, Permission::GetImage).await?;
    describe(cx, caller, &image, Permission::GetImage).await
}

async fn pin_image(
    cx: &Context,
    caller: &Identity,
    PinImage { image_digest, body }: PinImage,
) -> Result<ImageBuild, AppError> {
    let image = existing_image(cx, caller, &image_digest, Permission::CreateVulnAnnotation).await?;
    let PinRequest { reason } = body;
    let reason = reason.trim().to_owned();

    let account = caller.account.clone();
    let command = if is_limited_to_teams(cx, caller)? {
        Change::PinInTeam { account, image: image.digest, reason }
    } else {
        Change::Pin { account, image: image.digest, reason }
    };
    cx.change(caller.caller(), command).await?;
    describe(cx, caller, &image, Permission::CreateVulnAnnotation).await
}

async fn unpin_image(
    cx: &Context,
    caller: &Identity,
    UnpinImage { image_digest }: UnpinImage,
) -> Result<(), AppError> {
    let image = existing_image(cx, caller, &image_digest, Permission::CreateVulnAnnotation).await?;

    let is_limited = is_limited_to_teams(cx, caller)?;
    let unpin = |image: Digest| {
        let account = caller.account.clone();
        if is_limited {
            Change::UnpinInTeam { account, image }
        } else {
            Change::Unpin { account, image }
        }
    };

    // A pin on any platform covers the whole index.
    let pins = visible_pins(cx, caller, &image, Permission::CreateVulnAnnotation).await?;
    for pin in pins.iter().filter(|pin| pin.image != image.digest) {
        cx.change(caller.caller(), unpin(pin.image)).await?;
    }
    change(cx, caller, unpin(image.digest)).await
}

/// [`existing_image`] finds only the images of such a caller's teams.
fn is_limited_to_teams(cx: &Context, caller: &Identity) -> Result<bool, AppError> {
    Ok(cx.team_limit(caller, Permission::CreateVulnAnnotation)?.is_some())
}
