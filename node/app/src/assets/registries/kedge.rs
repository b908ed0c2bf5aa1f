//! Handlers that describe the registry types and test an entry step by step.

use super::anchore::{NewRegistry, parse_new_registry};
use super::kinds::KINDS;
use super::{candidate, get_entry};
use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_actors::registries::Step;
use kedge_api::kedge::registries::{
    ListRegistryTypes, Operations, PreviewRegistry, RegistryStep, RegistryTestRequest,
    RegistryTypeHelp, TestRegistry,
};
use kedge_artifact::reference::Reference;
use kedge_artifact::text::truncate_chars;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_registry_types).add(test_registry).add(preview_registry)
}

async fn list_registry_types(
    _: &Context,
    _: &Identity,
    _: ListRegistryTypes,
) -> Result<Vec<RegistryTypeHelp>, AppError> {
    let kinds = KINDS.iter().map(|kind| RegistryTypeHelp {
        title: kind.title.to_owned(),
        registry_type: kind.kind.as_str().to_owned(),
        registry: kind.registry.to_owned(),
        username: kind.username.to_owned(),
        password: kind.password.to_owned(),
    });
    Ok(kinds.collect())
}

/// Tests the stored entry. If the request names an image, also tests permission to pull it.
async fn test_registry(
    cx: &Context,
    caller: &Identity,
    TestRegistry { body }: TestRegistry,
) -> Result<Vec<RegistryStep>, AppError> {
    let RegistryTestRequest { registry, image } = body;
    let row = get_entry(cx, caller, &registry)?.row;
    let image = image.filter(|image| !image.is_empty());
    let image = image.map(|image| parse_image(row.host(), &image)).transpose()?;
    let steps = cx.system().registries().try_stored(&row, image.as_ref()).await?;
    Ok(steps.into_iter().map(to_api_step).collect())
}

async fn preview_registry(
    cx: &Context,
    caller: &Identity,
    PreviewRegistry { body }: PreviewRegistry,
) -> Result<Vec<RegistryStep>, AppError> {
    let NewRegistry { entry, password, reach } = parse_new_registry(cx, caller, body).await?;
    let steps =
        cx.system().registries().try_candidate(&candidate(&entry, &password, &reach)).await?;
    Ok(steps.into_iter().map(to_api_step).collect())
}

fn to_api_step(step: Step) -> RegistryStep {
    RegistryStep {
        step: step.name.as_str().to_owned(),
        result: step.result.as_str().to_owned(),
        message: step.text,
    }
}

/// Parses the name of an image in the registry at `host`. The name may omit the host.
fn parse_image(host: &str, image: &str) -> Result<Reference, AppError> {
    let rest = image.strip_prefix(host).and_then(|rest| rest.strip_prefix('/')).unwrap_or(image);
    let reference = format!("{host}/{rest}").parse::<Reference>();
    reference.map_err(|error| {
        AppError::invalid(format!("image '{}': {error}", truncate_chars(image, 60)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_named_with_or_without_their_host() {
        let parse = |image: &str| parse_image("q.io:5000", image).unwrap().to_string();
        assert_eq!(parse("team/app:1"), "q.io:5000/team/app:1");
        assert_eq!(parse("q.io:5000/team/app:1"), "q.io:5000/team/app:1");
        assert!(parse_image("q.io", "a b").is_err());
    }
}
