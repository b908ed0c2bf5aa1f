//! Registries: what to fill in for each kind, and whether one works, step by step.

use crate::Context;
use crate::assets::registries;
use crate::assets::registries::KINDS;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::kedge::registries::{
    ListRegistryTypes, Operations, RegistryStep, RegistryTestRequest, RegistryTypeHelp,
    TestRegistry,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(list_registry_types).add(test_registry)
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

async fn test_registry(
    cx: &Context,
    caller: &Identity,
    TestRegistry { body }: TestRegistry,
) -> Result<Vec<RegistryStep>, AppError> {
    let RegistryTestRequest { registry, image } = body;
    let image = image.as_deref();
    let steps = registries::test_registry(cx, caller, &registry, image).await?;
    let steps = steps.into_iter().map(|step| RegistryStep {
        step: step.name.as_str().to_owned(),
        result: step.result.as_str().to_owned(),
        message: step.text,
    });
    Ok(steps.collect())
}
