//! The settings for retired builds, with a preview.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::kedge::builds::{
    BuildSettings, GetBuildSettings, PreviewBuildSettings, PutBuildSettings,
};
use kedge_api::kedge::summary::ApproximateQuery;
use minijinja::context;
use minijinja::value::Serde;

fn from_form(form: &Form) -> BuildSettings {
    BuildSettings {
        supersede: form.is_checked("supersede"),
        retire_inactive: Some(form.is_checked("retire_inactive")),
        minor_lines: form.text("minor_lines").split_whitespace().map(str::to_owned).collect(),
        configured: true,
    }
}

pub(crate) async fn show(visit: Visit) -> Content {
    let settings = visit.client.call(GetBuildSettings {}).await?;
    let proposed = || BuildSettings {
        supersede: settings.supersede || !settings.configured,
        ..settings.clone()
    };
    let draft = visit.form().map_or_else(proposed, from_form);

    let query = ApproximateQuery::default();
    let body = draft.clone();
    let preview = match visit.client.call(PreviewBuildSettings { query, body }).await {
        Ok(preview) => context! { preview => Serde(preview) },
        Err(PageError::Rejected { message, .. }) => context! { rejection => message },
        Err(error) => return Err(error),
    };
    Ok(context! { settings => Serde(settings), draft => Serde(draft), ..preview })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let body = match form.action() {
        "save" => from_form(&form),
        "preview" => return Err(PageError::Draft),
        _ => return Err(PageError::method_not_allowed()),
    };

    visit.client.send(PutBuildSettings { body }).await?;
    Ok("/builds?done=saved".to_owned())
}
