//! Policies. The resource's name is the ID of the document.

use super::{Kind, Mistake, Settings, Update, mistake};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::anchore::policies::{
    AddPolicy, DeletePolicy, ListPolicies, PolicyDetailQuery, UpdatePolicy, UpdatePolicyQuery,
};
use kedge_client::{Client, Request};
use kedge_policy::PolicyDocument;
use kedge_policy::default::{DEFAULT_POLICY_ID, default_policy};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Policy {
    pub(crate) active: bool,
    pub(crate) document: Map<String, Value>,
}

impl Settings for Policy {
    const KIND: Kind = Kind::Policy;

    async fn list(_: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let query = PolicyDetailQuery { detail: Some(true) };

        let mut resources = Vec::new();
        for record in client.call(ListPolicies { query }).await? {
            let document = PolicyDocument::deserialize(json!(record.policy)).map_err(|error| {
                Failure::error(format!("policy '{}' in {account}: {error}", record.policy_id))
            })?;

            let settings = Self { active: record.active, document: fields(&document) };
            resources.push(Resource::new(account, &record.policy_id, &settings));
        }
        Ok(resources)
    }

    async fn put(mut self, update: Update<'_, Self>) -> Result<(), Failure> {
        let client = update.client;
        let is_changed = update.current.as_ref().is_none_or(|it| it.document != self.document);
        self.document.insert("id".to_owned(), update.name().into());

        // An account that this run created already has the default policy.
        let records =
            client.call(ListPolicies { query: PolicyDetailQuery { detail: None } }).await?;
        let stored = records.into_iter().find(|it| it.policy_id == update.key.name);
        if stored.is_none() {
            client.fetch(Request::new(AddPolicy {}).with_json(&self.document)?).await?;
        }

        let was_active = stored.as_ref().is_some_and(|it| it.active);
        let policy = (stored.is_some() && is_changed).then_some(self.document);
        if policy.is_some() || self.active && !was_active {
            let body = json!({"policy_id": update.name(), "active": self.active || was_active, "policy": policy});
            let operation = UpdatePolicy {
                policy_id: update.name(),
                query: UpdatePolicyQuery { active: None },
            };
            client.fetch(Request::new(operation).with_json(&body)?).await?;
        }
        Ok(())
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(DeletePolicy { policy_id: update.name() }).await?)
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        let id = self.document.entry("id").or_insert_with(|| key.name.clone().into());
        if *id != key.name {
            return Err(mistake("spec.document.id", "the ID differs from the name; omit it"));
        }

        let value = json!(self.document);
        let problems = match kedge_policy::parse(value.to_string().as_bytes()) {
            Ok((document, _)) => {
                self.document = fields(&document);
                return Ok(());
            }
            Err(problems) => problems,
        };

        // The policy engine locates a type error in JSON text, which the user does not have.
        if let Err(error) = serde_path_to_error::deserialize::<_, PolicyDocument>(&value) {
            let field = format!("spec.document.{}", error.path());
            return Err(mistake(field.trim_end_matches('.'), error.inner()));
        }

        let first = problems.into_iter().find(|problem| !problem.warning);
        let (place, message) = first.map(|it| (it.place, it.message)).unwrap_or_default();
        let field =
            format!("spec.document.{}", place.trim_start_matches("policy").trim_start_matches('.'));
        Err(mistake(field.trim_end_matches('.'), message))
    }

    /// The document keeps its empty fields, because its format requires some of them.
    fn to_spec(&self) -> Value {
        let mut spec = json!({"document": self.document});
        if self.active {
            spec["active"] = true.into();
        }
        spec
    }
}

/// Returns true for the policy that a new account gets, as long as it is unchanged.
pub(crate) fn is_default(policy: &Resource) -> bool {
    policy.key.name == DEFAULT_POLICY_ID
        && policy.spec["document"] == json!(fields(&default_policy()))
}

fn fields(document: &PolicyDocument) -> Map<String, Value> {
    let mut fields = json!(document).as_object().cloned().unwrap_or_default();
    fields.remove("id");
    fields.remove("last_updated");
    fields
}
