//! Registries: what to fill in for each kind, and whether one works, step by step.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::kedge::registries::{
    ListRegistryTypes, Operations, RegistryStep, RegistryTestRequest, RegistryTypeHelp,
    TestRegistry,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::registries::KINDS;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_registry_types).add(test_registry)
}

async fn list_registry_types(
    _: &App,
    _: &Identity,
    _: ListRegistryTypes,
) -> Result<Vec<RegistryTypeHelp>, Failure> {
    let kinds = KINDS.iter().map(|kind| RegistryTypeHelp {
        title: kind.title.to_owned(),
        registry_type: kind.kind.as_str().to_owned(),
        registry: kind.registry.to_owned(),
        username: kind.username.to_owned(),
        password: kind.password.to_owned(),
    });
    Ok(kinds.collect())
}

async fn test_registry(
    app: &App,
    caller: &Identity,
    TestRegistry { body }: TestRegistry,
) -> Result<Vec<RegistryStep>, Failure> {
    let RegistryTestRequest { registry, image } = body;
    let image = image.as_deref();
    let steps = app.test_registry(caller, &registry, image).await?;
    let steps = steps.into_iter().map(|step| RegistryStep {
        step: step.name.as_str().to_owned(),
        result: step.result.as_str().to_owned(),
        message: step.text,
    });
    Ok(steps.collect())
}
