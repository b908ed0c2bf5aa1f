//! The form for a new exception, with a preview of the affected images.

use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::words::shell;
use futures::future::try_join_all;
use jiff::{Timestamp, ToSpan as _};
use kedge_api::anchore::images::GetImage;
use kedge_api::kedge::exceptions::{
    ExceptionRequest, ExceptionSubject, PreviewException, PutException,
};
use kedge_api::kedge::search::VulnerableImage;
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Default lifetime of an exception, in days. Long enough for a release cycle.
const DAYS: i64 = 90;
/// Maximum number of images listed per scope. The count includes all images.
const NAMED: usize = 6;

/// Strips the version, qualifiers and subpath from a package URL.
fn of_all_versions(purl: &str) -> String {
    let purl = purl.split(['?', '#']).next().unwrap_or_default();
    // The `@` of an npm scope is percent-encoded, so a literal `@` starts the version.
    purl.rsplit_once('@').map_or(purl, |(package, _)| package).to_owned()
}

/// Returns the image that the visitor came from, and its repository.
async fn origin(visit: &Visit) -> Result<(Option<String>, Option<String>), PageError> {
    let Some(digest) = visit.query("image") else { return Ok((None, None)) };
    let image_digest = digest.to_owned();
    let image = if_allowed(visit.client.call(GetImage { image_digest }).await)?;
    let detail = image.and_then(|image| image.image_detail.into_iter().next());
    let repository = detail.map(|detail| format!("{}/{}", detail.registry, detail.repo));
    Ok((Some(digest.to_owned()), repository))
}

/// Previews the images that an exception with this subject would affect.
async fn choice(visit: &Visit, scope: &str, subject: ExceptionSubject) -> Content {
    let found = visit.client.call(PreviewException { body: subject.clone() }).await?;
    let name = |it: &VulnerableImage| {
        let tag = it.image.tag_history.first().map(|tag| tag.full_tag.clone());
        tag.unwrap_or_else(|| it.image.image_digest.to_string())
    };
    let named: Vec<String> = found.images.iter().take(NAMED).map(name).collect();
    let flags = match (&subject.image, &subject.repository) {
        (Some(image), _) => format!(" --image {}", shell(image)),
        (None, Some(repository)) => format!(" --repository {}", shell(repository)),
        (None, None) => String::new(),
    };
    Ok(context! {
        scope,
        flags,
        count => found.images.len(),
        has_more => found.has_more,
        named,
        looked_at => Serde(found.looked_at),
        repository => subject.repository,
    })
}

pub(crate) async fn show(visit: Visit) -> Content {
    let vulnerability = visit.query("vulnerability").unwrap_or_default().to_owned();
    let package = of_all_versions(visit.query("package").unwrap_or_default());
    let (image, repository) = origin(&visit).await?;
    let subject = ExceptionSubject {
        vulnerability: vulnerability.clone(),
        package: Some(package.clone()).filter(|package| !package.is_empty()),
        ..ExceptionSubject::default()
    };
    let mut scopes = Vec::new();
    if image.is_some() {
        scopes.push(("image", ExceptionSubject { image, ..subject.clone() }));
    }
    if repository.is_some() {
        scopes.push(("repository", ExceptionSubject { repository, ..subject.clone() }));
    }
    scopes.push(("all", subject));
    let choices: Vec<Value> = if vulnerability.is_empty() {
        Vec::new()
    } else {
        let choices = scopes.into_iter().map(|(scope, subject)| choice(&visit, scope, subject));
        try_join_all(choices).await?
    };
    let day = |days: i64| {
        let time = Timestamp::now().checked_add((days * 24).hours()).unwrap_or_default();
        time.strftime("%Y-%m-%d").to_string()
    };
    Ok(context! { vulnerability, package, choices, tomorrow => day(1), end => day(DAYS) })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let (mut image, mut repository) = (None, None);
    match form.text("scope") {
        "image" => image = visit.query("image").map(str::to_owned),
        "repository" => repository = form.optional("repository"),
        "all" => {}
        _ => {
            let text = "Choose the images that the exception applies to.";
            return Err(PageError::new(http::StatusCode::BAD_REQUEST, text));
        }
    }
    let subject = ExceptionSubject {
        vulnerability: visit.query("vulnerability").unwrap_or_default().to_owned(),
        package: visit.query("package").map(of_all_versions),
        image,
        repository,
    };
    let request = ExceptionRequest {
        subject,
        reason: form.text("reason").to_owned(),
        owner: form.optional("owner"),
        expires_at: form.optional("expires").map(|day| format!("{day}T00:00:00Z")),
    };
    visit.client.send(PutException { body: request }).await?;
    Ok(match visit.query("image") {
        Some(digest) => format!("/images/{}/vulnerabilities?done=accepted", encode(digest)),
        None => "/exceptions?done=accepted".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_in_all_versions() {
        for (purl, all) in [
            (
                "pkg:deb/debian/openssl@3.0.11-1?arch=amd64&distro=debian-12",
                "pkg:deb/debian/openssl",
            ),
            ("pkg:npm/%40angular/core@1.0", "pkg:npm/%40angular/core"),
            ("pkg:golang/golang.org/x/net", "pkg:golang/golang.org/x/net"),
            ("", ""),
        ] {
            assert_eq!(of_all_versions(purl), all);
        }
    }
}
