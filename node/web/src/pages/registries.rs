//! Registry credentials.

use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::anchore::registries::{
    CreateRegistry, DeleteRegistry, ListRegistries, RegistryConfigurationRequest, UpdateRegistry,
    ValidateQuery,
};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::registries::{ListRegistryTypes, RegistryTestRequest, TestRegistry};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let registries = visit.client.call(ListRegistries {}).await?;
    let kinds = visit.client.call(ListRegistryTypes {}).await?;
    let named = |name: &str| {
        let wanted = visit.query(name)?;
        registries.iter().find(|registry| registry.registry == wanted).cloned()
    };
    let edited = named("edit").map(Serde);
    let tried = match named("test") {
        Some(registry) => {
            let image = visit.query_text("image");
            let body = RegistryTestRequest { registry: registry.registry.clone(), image };
            let steps = visit.client.call(TestRegistry { body }).await?;
            Some(context! { registry => registry.registry, steps => Serde(steps) })
        }
        None => None,
    };
    Ok(context! { registries => Serde(registries), kinds => Serde(kinds), edited, tried })
}

/// Splits a field that contains several names.
fn names(text: &str) -> Vec<String> {
    text.split([',', ' ', '\n', '\r']).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Builds a registry request from a form. An empty password leaves the stored password unchanged.
fn request(form: &Form) -> RegistryConfigurationRequest {
    let text = |name: &str| Some(form.text(name).to_owned());
    let password = Some(form.exact("password")).filter(|text| !text.is_empty());
    RegistryConfigurationRequest {
        registry: text("registry"),
        registry_name: text("registry"),
        registry_type: text("type"),
        registry_user: text("username"),
        registry_pass: password.map(Secret::new),
        registry_verify: Some(!form.is_checked("self_signed")),
        registry_cacert: text("cacert"),
        registry_token_hosts: Some(names(form.text("token_hosts"))),
        registry_mirrors: Some(names(form.text("mirrors"))),
        registry_proxy: text("proxy"),
    }
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let query = ValidateQuery { validate: Some(form.is_checked("validate")) };
    let registry = form.text("registry").to_owned();
    let name = encode(&registry);
    match form.action() {
        "add" => {
            visit.client.send(CreateRegistry { query, body: request(&form) }).await?;
            Ok("/registries?done=added".to_owned())
        }
        "edit" => {
            visit.client.send(UpdateRegistry { registry, query, body: request(&form) }).await?;
            Ok("/registries?done=saved".to_owned())
        }
        "test" => Ok(format!("/registries?test={name}&image={}", encode(form.text("image")))),
        "delete" => {
            visit.client.send(DeleteRegistry { registry }).await?;
            Ok("/registries?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_names_share_a_field() {
        assert_eq!(names(" a:1,b/c\r\n d "), ["a:1", "b/c", "d"]);
        assert!(names("").is_empty());
    }
}
