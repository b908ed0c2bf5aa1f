//! The settings for superseded builds, with a preview.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::kedge::builds::{
    BuildSettings, GetBuildSettings, PreviewBuildSettings, PutBuildSettings,
};
use minijinja::context;
use minijinja::value::Serde;

fn minor_lines(form: &Form) -> Vec<String> {
    form.text("minor_lines").split_whitespace().map(str::to_owned).collect()
}

pub(crate) async fn show(visit: Visit) -> Content {
    let settings = visit.client.call(GetBuildSettings {}).await?;
    let minor_lines = visit.form().map_or_else(|| settings.minor_lines.clone(), minor_lines);

    let body =
        BuildSettings { supersede: true, minor_lines: minor_lines.clone(), configured: true };
    let preview = match visit.client.call(PreviewBuildSettings { body }).await {
        Ok(preview) => context! { preview => Serde(preview) },
        Err(PageError::Rejected { message, .. }) => context! { rejection => message },
        Err(error) => return Err(error),
    };
    Ok(context! { settings => Serde(settings), minor_lines, ..preview })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let supersede = match form.action() {
        "enable" => true,
        "disable" => false,
        "preview" => return Err(PageError::Draft),
        _ => return Err(PageError::method_not_allowed()),
    };

    let body = BuildSettings { supersede, minor_lines: minor_lines(&form), configured: true };
    visit.client.send(PutBuildSettings { body }).await?;
    Ok("/builds?done=saved".to_owned())
}
