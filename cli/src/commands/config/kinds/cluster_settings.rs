//! The settings of the whole cluster. An omitted key keeps the node's value.

use super::{Kind, Mistake, SETTINGS, Settings, Update, explicit_spec, mistake, require_name};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::anchore::notifications::{
    ListEndpoints, NotificationEndpointEnabledStatus, UpdateEndpointStatus,
};
use kedge_api::kedge::audit::{GetRetention, RetentionUpdate, UpdateRetention};
use kedge_api::kedge::feeds::{ListFeedDrivers, PutFeedDriver, SetFeedDriverRequest};
use kedge_api::kedge::retention::{GetLifecycleRetention, SetLifecycleRetention};
use kedge_client::Client;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The two retention settings have the fields of their API, so they include a new one.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ClusterSettings {
    audit_retention: BTreeMap<String, u64>,
    lifecycle_retention: BTreeMap<String, u64>,
    /// Whether each feed is enabled.
    feeds: BTreeMap<String, bool>,
    /// Whether endpoints of each type receive notifications.
    endpoint_types: BTreeMap<String, bool>,
}

impl Settings for ClusterSettings {
    const KIND: Kind = Kind::ClusterSettings;
    const KEPT_IF_OMITTED: &[&str] =
        &["audit_retention.*", "lifecycle_retention.*", "feeds.*", "endpoint_types.*"];

    async fn list(_: &Node, client: &Client, _: &str) -> Result<Vec<Resource>, Failure> {
        let drivers = client.call(ListFeedDrivers {}).await?.drivers;
        let types = client.call(ListEndpoints {}).await?;

        let settings = Self {
            audit_retention: recast(&client.call(GetRetention {}).await?)?,
            lifecycle_retention: recast(&client.call(GetLifecycleRetention {}).await?)?,
            feeds: drivers.into_iter().map(|driver| (driver.name, driver.enabled)).collect(),
            endpoint_types: types.into_iter().map(|it| (it.name, it.enabled)).collect(),
        };
        Ok(vec![Resource::new("", SETTINGS, &settings)])
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        let client = update.client;
        let mut current = update.current.unwrap_or_default();

        let changes = changed(self.audit_retention, &current.audit_retention);
        if !changes.is_empty() {
            client.send(UpdateRetention { body: recast(&changes)? }).await?;
        }

        let changes = changed(self.lifecycle_retention, &current.lifecycle_retention);
        if !changes.is_empty() {
            current.lifecycle_retention.extend(changes);
            client
                .send(SetLifecycleRetention { body: recast(&current.lifecycle_retention)? })
                .await?;
        }

        for (driver, enabled) in changed(self.feeds, &current.feeds) {
            let body =
                SetFeedDriverRequest { enabled: Some(enabled), ..SetFeedDriverRequest::default() };
            client.send(PutFeedDriver { driver, body }).await?;
        }

        for (kind, enabled) in changed(self.endpoint_types, &current.endpoint_types) {
            let body = NotificationEndpointEnabledStatus { enabled, last_updated: None };
            client.send(UpdateEndpointStatus { kind, body }).await?;
        }
        Ok(())
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Err(Failure::error(format!("the {} cannot be deleted", update.key)))
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        require_name(key)
    }

    async fn check(self, _: &Client, current: Option<&Self>) -> Result<Option<Mistake>, Failure> {
        let known = json!(current);

        for (field, map) in json!(self).as_object().into_iter().flatten() {
            let mut keys = map.as_object().into_iter().flat_map(|map| map.keys());
            if let Some(key) = keys.find(|key| known[field][key].is_null()) {
                return Ok(Some(mistake(
                    &format!("spec.{field}.{key}"),
                    "the node has no such setting",
                )));
            }
        }

        if let Some(key) = self
            .lifecycle_retention
            .iter()
            .find_map(|(key, value)| u32::try_from(*value).is_err().then_some(key))
        {
            return Ok(Some(mistake(
                &format!("spec.lifecycle_retention.{key}"),
                "the number is too large",
            )));
        }

        let audit_retention: RetentionUpdate = recast(&self.audit_retention)?;
        Ok(audit_retention.check().err().map(|cause| mistake("spec.audit_retention", cause)))
    }

    fn to_spec(&self) -> Value {
        explicit_spec(self)
    }
}

fn changed<T: PartialEq>(
    mut desired: BTreeMap<String, T>,
    current: &BTreeMap<String, T>,
) -> BTreeMap<String, T> {
    desired.retain(|key, value| current.get(key) != Some(value));
    desired
}

/// Converts between a struct and a map with the same fields.
fn recast<T: DeserializeOwned>(value: &impl Serialize) -> Result<T, Failure> {
    serde_json::from_value(json!(value)).map_err(Failure::error)
}
