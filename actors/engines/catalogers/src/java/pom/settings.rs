//! The remote repositories in a user's `settings.xml`, and the list of versions that a repository serves.
//!
//! Sources: maven.apache.org, "Settings Reference", "Using Mirrors for Repositories" and "Maven Repository
//! Metadata".

use crate::listing::xml::{self, Element};

/// The ID of the repository that every Maven project has.
const CENTRAL: &str = "central";

/// It has no `Debug`, because it holds credentials.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RemoteRepository {
    pub id: String,
    pub url: String,
    /// The username and password.
    pub login: Option<(String, String)>,
    pub headers: Vec<(String, String)>,
}

/// Returns the repositories in the order in which Maven searches them. `central_url` applies unless the settings
/// define or mirror that repository, and gets no credentials. `expand` replaces the variables in a value.
pub fn repositories(
    settings: &[u8],
    central_url: Option<&str>,
    expand: &dyn Fn(&str) -> String,
) -> Result<Vec<RemoteRepository>, String> {
    let root =
        if settings.is_empty() { Element::default() } else { xml::lenient_document(settings)? };
    let text = |element: &Element, name: &str| expand(element.text_of(name).unwrap_or_default());

    let mut declared: Vec<(String, String)> =
        declared(&root).map(|it| (text(it, "id"), text(it, "url"))).collect();
    if declared.iter().all(|(id, _)| id != CENTRAL) {
        declared.push((CENTRAL.to_owned(), String::new()));
    }

    let mut repositories: Vec<RemoteRepository> = Vec::new();
    for (id, url) in declared {
        let mirrors = || items(&root, "mirrors", "mirror");
        let mirror = mirrors()
            .find(|it| text(it, "mirrorOf") == id)
            .or_else(|| mirrors().find(|it| is_mirrored(&text(it, "mirrorOf"), &id, &url)));
        if mirror.is_some_and(|it| it.text_of("blocked") == Some("true")) {
            continue;
        }

        let (id, url) = mirror.map_or((id, url), |it| (text(it, "id"), text(it, "url")));
        let server =
            items(&root, "servers", "server").find(|it| text(it, "id") == id && !url.is_empty());
        let Some(url) = Some(url).filter(|it| !it.is_empty()).or(central_url.map(str::to_owned))
        else {
            continue;
        };

        let login = server.filter(|it| it.text_of("username").is_some());
        let configuration = server.and_then(|it| it.child("configuration"));
        let headers = configuration.into_iter().flat_map(|it| items(it, "httpHeaders", "property"));
        let repository = RemoteRepository {
            id,
            url,
            login: login.map(|it| (text(it, "username"), text(it, "password"))),
            headers: headers.map(|it| (text(it, "name"), text(it, "value"))).collect(),
        };
        if !repositories.contains(&repository) {
            repositories.push(repository);
        }
    }
    Ok(repositories)
}

fn items<'e>(
    parent: &'e Element,
    list: &'e str,
    item: &'e str,
) -> impl Iterator<Item = &'e Element> {
    parent.all(list).flat_map(move |list| list.all(item))
}

/// Yields the repositories of the active profiles that serve releases. A later profile comes first.
fn declared(root: &Element) -> impl Iterator<Item = &Element> {
    let is_active = |profile: &&Element| {
        let by_default = profile.child("activation").and_then(|it| it.text_of("activeByDefault"));
        let mut named = items(root, "activeProfiles", "activeProfile");
        by_default == Some("true") || named.any(|it| profile.text_of("id") == Some(&it.text))
    };
    let has_releases =
        |it: &&Element| it.child("releases").and_then(|it| it.text_of("enabled")) != Some("false");

    let profiles: Vec<&Element> = items(root, "profiles", "profile").filter(is_active).collect();
    let repositories =
        profiles.into_iter().rev().flat_map(|it| items(it, "repositories", "repository"));
    repositories.filter(has_releases)
}

fn is_mirrored(patterns: &str, id: &str, url: &str) -> bool {
    let is_external = !["file:", "://localhost", "://127.0.0.1"].iter().any(|it| url.contains(it));
    let patterns = || patterns.split(',').map(str::trim);

    let selects = |pattern: &str| match pattern {
        "*" => true,
        "external:*" => is_external,
        "external:http:*" => is_external && url.starts_with("http:"),
        _ => pattern == id,
    };
    patterns().any(selects) && patterns().all(|pattern| pattern.strip_prefix('!') != Some(id))
}

/// Returns the versions in a `maven-metadata.xml`.
#[must_use]
pub fn listed_versions(metadata: &[u8]) -> Vec<String> {
    let root = xml::lenient_document(metadata).unwrap_or_default();
    let versions = root.all("versioning").flat_map(|it| items(it, "versions", "version"));
    versions.map(|version| version.text.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROFILE: &str = "<profiles><profile><id>work</id><repositories>\
        <repository><id>own</id><url>https://own.example</url></repository></repositories></profile>\
        <profile><id>off</id><repositories><repository><id>off</id><url>https://off.example</url></repository>\
        </repositories></profile></profiles><activeProfiles><activeProfile>work</activeProfile></activeProfiles>";

    /// Returns each URL, with the password that it gets.
    fn places(body: &str) -> Vec<String> {
        let servers = ["own", "central", "proxy"].map(|id| {
            format!(
                "<server><id>{id}</id><username>u</username><password>${{{id}}}</password></server>"
            )
        });
        let settings =
            format!("<settings>{body}<servers>{}</servers></settings>", servers.concat());

        let expand = |text: &str| text.replace(['$', '{', '}'], "");
        let all =
            repositories(settings.as_bytes(), Some("https://given.example"), &expand).unwrap();
        all.into_iter().map(|it| format!("{} {}", it.url, it.login.unwrap_or_default().1)).collect()
    }

    fn mirror(of: &str) -> String {
        format!(
            "{PROFILE}<mirrors><mirror><id>proxy</id><url>https://proxy.example</url><mirrorOf>{of}</mirrorOf></mirror></mirrors>"
        )
    }

    #[test]
    fn active_profiles_precede_the_given_repository_which_gets_no_credentials() {
        assert_eq!(places(PROFILE), ["https://own.example own", "https://given.example "]);
    }

    #[test]
    fn a_mirror_replaces_the_repositories_that_it_selects() {
        assert_eq!(places(&mirror("*")), ["https://proxy.example proxy"]);

        for pattern in ["central", "*,!own", "external:*, !own"] {
            assert_eq!(
                places(&mirror(pattern)),
                ["https://own.example own", "https://proxy.example proxy"]
            );
        }
    }

    #[test]
    fn empty_settings_name_no_repository() {
        assert_eq!(repositories(b"", None, &str::to_owned).unwrap().len(), 0);
    }
}
