//! Retention of sources, application versions and expired exceptions.

use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::RETENTION_PREVIEW_MAX;
use kedge_api::kedge::retention::{
    ExpiredObject, GetLifecycleRetention, LifecycleRetention, Operations,
    PreviewLifecycleRetention, RetentionPreview, SetLifecycleRetention,
};
use kedge_model::retention::{Change, Expired, Settings};
use kedge_state::{account, retention};

pub(super) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_lifecycle_retention)
        .add(set_lifecycle_retention)
        .add(preview_lifecycle_retention)
}

fn to_settings(body: LifecycleRetention) -> Settings {
    let LifecycleRetention { source_revisions, application_versions, expired_exception_days } =
        body;
    Settings { source_revisions, application_versions, expired_exception_days }
}

async fn get_lifecycle_retention(
    cx: &Context,
    _: &Identity,
    _: GetLifecycleRetention,
) -> Result<LifecycleRetention, AppError> {
    let Settings { source_revisions, application_versions, expired_exception_days } =
        cx.handle().read(retention::settings)?;
    Ok(LifecycleRetention { source_revisions, application_versions, expired_exception_days })
}

async fn set_lifecycle_retention(
    cx: &Context,
    caller: &Identity,
    SetLifecycleRetention { body }: SetLifecycleRetention,
) -> Result<LifecycleRetention, AppError> {
    cx.change(caller.caller(), Change::Set(to_settings(body))).await?;
    Ok(body)
}

async fn preview_lifecycle_retention(
    cx: &Context,
    _: &Identity,
    PreviewLifecycleRetention { body }: PreviewLifecycleRetention,
) -> Result<RetentionPreview, AppError> {
    let (mut preview, archives) = (RetentionPreview::default(), cx.system().archives());
    for account in cx.handle().read(account::list)? {
        let selected =
            archives.beyond_retention(&account.name, to_settings(body), cx.now()).await?;
        preview.total += selected.objects.len() as u64;
        preview.in_use_count += selected.in_use_count;

        let room = RETENTION_PREVIEW_MAX - preview.objects.len();
        for (object, name) in selected.objects.into_iter().take(room) {
            let kind = match object {
                Expired::Source { .. } => "source",
                Expired::Version { .. } => "application_version",
                Expired::Exception { .. } => "exception",
            };
            let (account, kind) = (account.name.to_string(), kind.to_owned());
            preview.objects.push(ExpiredObject { account, kind, name });
        }
    }
    Ok(preview)
}
