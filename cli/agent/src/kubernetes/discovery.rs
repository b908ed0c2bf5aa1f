//! Parses the list of the API groups that a cluster serves.

use serde::Deserialize;

/// Aggregated discovery includes the kinds. Older servers answer with the names of the groups.
pub(super) const MEDIA_TYPES: &str = "\
    application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,\
    application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,\
    application/json";

#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct ApiGroup {
    pub(super) name: String,
    #[serde(skip)]
    pub(super) kinds: Vec<String>,
}

#[derive(Deserialize)]
struct List {
    #[serde(default)]
    groups: Vec<ApiGroup>,
    #[serde(default)]
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    metadata: ApiGroup,
    #[serde(default)]
    versions: Vec<Version>,
}

#[derive(Deserialize)]
struct Version {
    #[serde(default)]
    resources: Vec<Resource>,
}

#[derive(Deserialize)]
struct Resource {
    #[serde(rename = "responseKind")]
    response: Option<Response>,
}

#[derive(Deserialize)]
struct Response {
    kind: String,
}

pub(super) fn parse(bytes: &[u8]) -> serde_json::Result<Vec<ApiGroup>> {
    let List { mut groups, items } = serde_json::from_slice(bytes)?;

    for Item { metadata, versions } in items {
        let resources = versions.into_iter().flat_map(|version| version.resources);
        let kinds = resources.filter_map(|resource| Some(resource.response?.kind));
        groups.push(ApiGroup { kinds: kinds.collect(), ..metadata });
    }
    Ok(groups)
}
