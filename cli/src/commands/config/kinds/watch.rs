//! Watched repositories.

use super::{Kind, Mistake, Settings, Update, mistake, without_defaults};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::anchore::subscriptions::{
    DeleteSubscription, SubscriptionUpdate, UpdateSubscription,
};
use kedge_api::kedge::repositories::{
    ListRepositories, TagSelection, WatchRepository, WatchRequest,
};
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_client::Client;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Watch {
    pub(crate) paused: bool,
    pub(crate) follow_tags: Option<bool>,
    pub(crate) exclude_existing_tags: bool,
    pub(crate) tags: TagSelection,
    pub(crate) platforms: Vec<String>,
}

impl Settings for Watch {
    const KIND: Kind = Kind::Watch;

    async fn list(_: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let resources =
            client.call(ListRepositories {}).await?.repositories.into_iter().map(|row| {
                let settings = Self {
                    paused: !row.active,
                    follow_tags: Some(row.follow_tags),
                    exclude_existing_tags: row.excludes_existing_tags,
                    tags: row.tags,
                    platforms: row.platforms,
                };
                Resource::new(account, &row.repository, &settings).with_id(row.subscription_id)
            });
        Ok(resources.collect())
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        // Excluding again would also skip the tags that were pushed since the watch was created.
        let was_excluding = update.current.as_ref().is_some_and(|it| it.exclude_existing_tags);
        let exclude_existing_tags =
            Some(self.exclude_existing_tags).filter(|it| *it != was_excluding);

        let body = WatchRequest {
            repository: update.name(),
            follow_tags: Some(self.follow_tags != Some(false)),
            exclude_existing_tags,
            tags: Some(self.tags),
            platforms: Some(self.platforms),
            dry_run: false,
        };
        let subscription_id = update.client.call(WatchRepository { body }).await?.subscription_id;

        if self.paused {
            let body = SubscriptionUpdate { active: Some(false), ..SubscriptionUpdate::default() };
            update.client.send(UpdateSubscription { subscription_id, body }).await?;
        }
        Ok(())
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(DeleteSubscription { subscription_id: update.id.to_owned() }).await?)
    }

    fn to_spec(&self) -> Value {
        let mut spec = without_defaults(json!(self));
        spec["follow_tags"] = (self.follow_tags != Some(false)).into();
        spec
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        let reference: Reference = key.name.parse().map_err(|error| mistake("name", error))?;
        if key.name.rsplit('/').next().is_some_and(|last| last.contains([':', '@'])) {
            return Err(mistake("name", "expected a repository, without a tag or digest"));
        }
        key.name = format!("{}/{}", reference.registry, reference.repository);

        for (index, text) in self.platforms.iter_mut().enumerate() {
            let platform = text.parse::<Platform>();
            *text = platform
                .map_err(|error| mistake(&format!("spec.platforms[{index}]"), error))?
                .to_string();
        }
        Ok(())
    }
}
