//! Registry credentials.

use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use futures::future::join_all;
use http::StatusCode;
use kedge_api::anchore::registries::{
    CreateRegistry, DeleteRegistry, ListRegistries, RegistryConfiguration,
    RegistryConfigurationRequest, UpdateRegistry, ValidateQuery,
};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::assets::{ListAssets, ListAssetsQuery};
use kedge_api::kedge::finding_list::AssetKind;
use kedge_api::kedge::registries::{
    ListRegistryTypes, PreviewRegistry, RegistryTestRequest, TestRegistry,
};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Maximum number of registries whose images are counted. Each count reads all assets.
const COUNTED_MAX: usize = 20;

pub(crate) async fn show(visit: Visit) -> Content {
    // The test runs first, so that the list includes its result.
    let tried = match visit.query_text("test") {
        Some(registry) => {
            let image = visit.query_text("image");
            let body = RegistryTestRequest { registry: registry.clone(), image };
            Some(match visit.client.call(TestRegistry { body }).await {
                Ok(steps) => context! { registry, steps => Serde(steps) },
                Err(error) => context! { registry, error => error.value() },
            })
        }
        None => None,
    };
    let registries = visit.client.call(ListRegistries {}).await?;
    let kinds = visit.client.call(ListRegistryTypes {}).await?;
    let edited = registries.iter().find(|row| Some(row.registry.as_str()) == visit.query("edit"));
    let edited = edited.cloned().map(Serde);
    let mut counts = Vec::new();
    for row in registries.iter().take(COUNTED_MAX) {
        counts.push(images(&visit, row));
    }
    let images = join_all(counts).await;
    let draft = visit.form().filter(|_| visit.is_draft());
    let checks = match draft {
        Some(form) => Some(visit.client.call(PreviewRegistry { body: request(form) }).await?),
        None => None,
    };
    Ok(context! {
        registries => Serde(registries),
        images,
        kinds => Serde(kinds),
        edited,
        tried,
        checks => checks.map(Serde),
    })
}

/// Returns a pattern for the repositories of a registry entry.
pub(super) fn repository_pattern(row: &RegistryConfiguration) -> String {
    format!("{}/*", row.registry.trim_end_matches("/*"))
}

/// Returns the asset filter for a registry's images and their number, if the visitor may list them.
async fn images(visit: &Visit, row: &RegistryConfiguration) -> Value {
    let mut pattern = repository_pattern(row);
    let mut count = count_images(visit, pattern.clone()).await;
    // A path without a wildcard can also be a single repository.
    if count == Some(0) && row.registry.contains('/') && pattern != row.registry {
        pattern.clone_from(&row.registry);
        count = count_images(visit, pattern.clone()).await;
    }
    context! { pattern, count }
}

async fn count_images(visit: &Visit, pattern: String) -> Option<u64> {
    let query = ListAssetsQuery {
        kind: Some(AssetKind::Image),
        repository: Some(pattern),
        limit: Some(0),
        ..Default::default()
    };
    visit.client.call(ListAssets { query }).await.ok().map(|page| page.row_count)
}

/// Splits a field that contains several names.
pub(super) fn names(text: &str) -> Vec<String> {
    text.split([',', ' ', '\n', '\r']).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Returns the registry's name. Users often paste a URL, which the API rejects.
fn address(form: &Form) -> String {
    let text = form.text("registry");
    let url = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    url.map_or(text, |rest| rest.trim_end_matches('/')).to_owned()
}

/// Builds a registry request from a form. An empty password leaves the stored password unchanged.
fn request(form: &Form) -> RegistryConfigurationRequest {
    let text = |name: &str| Some(form.text(name).to_owned());
    let password = Some(form.exact("password")).filter(|text| !text.is_empty());
    RegistryConfigurationRequest {
        registry: text("registry").map(|_| address(form)),
        registry_name: None,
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

/// Returns the cause of a failed validation, without the prefix that the API contract fixes.
fn test_failure(error: &PageError) -> Option<String> {
    let PageError::Rejected { status: StatusCode::NOT_ACCEPTABLE, message, .. } = error else {
        return None;
    };
    let (_, cause) = message.split_once("with supplied credentials - exception: ")?;
    Some(cause.to_owned())
}

/// Rewords the error for a duplicate registry, whose text the API contract fixes.
fn explain_duplicate(mut error: PageError, registry: &str) -> PageError {
    if let PageError::Rejected { message, .. } = &mut error
        && message.as_str() == "registry already exists in DB"
    {
        *message = format!(
            "The registry {registry} already exists. To change it, close this dialog and choose \
             Edit in its row."
        );
    }
    error
}

/// Leads back to the image that needed the registry, if there is one.
fn after_adding(form: &Form) -> String {
    match form.optional("for") {
        Some(image) => format!("/assets?add=image&reference={}", encode(&image)),
        None => "/registries?done=added".to_owned(),
    }
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let query = ValidateQuery { validate: Some(form.is_checked("validate")) };
    let registry = address(&form);
    let name = encode(&registry);
    match form.action() {
        "add" => {
            let added = visit.client.send(CreateRegistry { query, body: request(&form) }).await;
            let added = added.map_err(|error| explain_duplicate(error, &registry));
            // The draft shows which step of the test fails.
            added.map_err(|error| test_failure(&error).map_or(error, |_| PageError::Draft))?;
            Ok(after_adding(&form))
        }
        "add-untested" => {
            let query = ValidateQuery { validate: Some(false) };
            let added = visit.client.send(CreateRegistry { query, body: request(&form) }).await;
            added.map_err(|error| explain_duplicate(error, &registry))?;
            Ok(after_adding(&form))
        }
        "edit" => {
            let update = UpdateRegistry { registry, query, body: request(&form) };
            visit.client.send(update).await.map_err(|error| match test_failure(&error) {
                Some(cause) => PageError::invalid(&format!(
                    "The test failed: {cause}. To save without a test, turn off Validate on Add."
                )),
                None => error,
            })?;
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
