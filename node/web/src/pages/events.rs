//! The event log.

use crate::client::encode;
use crate::page::{Content, Visit};
use kedge_api::anchore::events::{ListEvents, ListEventsQuery};
use kedge_api::anchore::policies::{ListPolicies, PolicyDetailQuery};
use kedge_api::kedge::assets::{ListAssets, ListAssetsQuery};
use kedge_api::kedge::finding_list::AssetKind;
use kedge_api::kedge::notifications::ListNotificationTargets;
use minijinja::value::Serde;
use minijinja::{Value, context};
use std::collections::{BTreeMap, BTreeSet};

/// Events per page.
const ROWS: u32 = 50;

pub(crate) async fn show(visit: Visit) -> Content {
    let page = visit.page();
    let query = ListEventsQuery {
        level: visit.query_text("level"),
        event_type: visit.query_text("type"),
        resource_id: visit.query_text("resource"),
        page: Some(page),
        limit: Some(ROWS),
        ..Default::default()
    };
    let found = visit.client.call(ListEvents { query }).await?;
    let link = |page: u32| visit.link("page", &page.to_string());
    let ids = found.results.iter().map(|record| record.event.resource.id.clone()).collect();
    let names = resource_names(&visit, ids).await;
    Ok(context! {
        names,
        events => Serde(found.results),
        previous => (page > 1).then(|| link(page - 1)),
        next => found.next_page.then(|| link(page + 1)),
    })
}

/// Returns true for the digests and UUIDs that identify assets, policies and endpoints.
fn is_opaque(id: &str) -> bool {
    let hex = id.strip_prefix("sha256:").unwrap_or(id);
    hex.len() >= 32 && hex.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

/// Returns the name and page of each ID. Omits objects that were deleted or that the visitor may
/// not list, so that the page shows their ID.
pub(super) async fn resource_names(visit: &Visit, mut ids: BTreeSet<String>) -> Value {
    ids.retain(|id| is_opaque(id));
    let mut names: BTreeMap<String, Value> = BTreeMap::new();
    if !ids.is_empty() {
        let asset = Some(ids.iter().map(String::as_str).collect::<Vec<_>>().join(","));
        let query = ListAssetsQuery { asset, limit: Some(ids.len()), ..Default::default() };
        for row in visit.client.call(ListAssets { query }).await.unwrap_or_default().rows {
            let is_image = row.kind == AssetKind::Image;
            let path =
                format!("/{}/{}", if is_image { "images" } else { "sources" }, encode(&row.id));
            names.insert(row.id, context! { name => row.name, path });
        }
    }
    if ids.iter().any(|id| !id.starts_with("sha256:") && !names.contains_key(id)) {
        let query = PolicyDetailQuery { detail: None };
        for policy in visit.client.call(ListPolicies { query }).await.unwrap_or_default() {
            let path = format!("/policies/{}", encode(&policy.policy_id));
            names.insert(policy.policy_id, context! { name => policy.name, path });
        }
        let list = visit.client.call(ListNotificationTargets {}).await;
        for endpoint in list.map(|list| list.endpoints).unwrap_or_default() {
            if let Some(name) = endpoint.configuration.description {
                names.insert(endpoint.id, context! { name, path => "/notifications" });
            }
        }
    }
    Value::from_object(names)
}
