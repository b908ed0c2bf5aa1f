//! Converts Anchore's settings to resources, and reports those that have no equivalent.

use super::anchore::{Anchore, convert, items, text, without_nulls};
use super::report::{Report, Section, object_of};
use super::roles::{self, CustomRole};
use crate::commands::config::apply::is_fatal;
use crate::commands::config::kinds::account::Account;
use crate::commands::config::kinds::endpoint::{self, NotificationEndpoint};
use crate::commands::config::kinds::grant::{Grant, SYSTEM};
use crate::commands::config::kinds::group::Group;
use crate::commands::config::kinds::policy::Policy;
use crate::commands::config::kinds::registry::Registry;
use crate::commands::config::kinds::user::{self, User};
use crate::commands::config::kinds::watch::Watch;
use crate::commands::config::kinds::{Kind, Settings};
use crate::commands::config::node::ADMIN;
use crate::commands::config::resource::{Key, Resource};
use crate::commands::config::secrets::Secrets;
use crate::exit::Failure;
use crate::text::shell;
use kedge_api::anchore::accounts::{ListAccounts, ListAccountsQuery};
use kedge_api::anchore::groups::{
    ListUserGroupRoles, ListUserGroupUsers, ListUserGroups, UserGroupsQuery,
};
use kedge_api::anchore::keys::ListUserApiKeys;
use kedge_api::anchore::lifecycle::ListArtifactLifecyclePolicies;
use kedge_api::anchore::notifications::{
    ListEndpoints, ListNotificationConfigurations, ListSelectors,
};
use kedge_api::anchore::policies::{GetPolicy, ListPolicies, PolicyDetailQuery};
use kedge_api::anchore::registries::ListRegistries;
use kedge_api::anchore::roles::{ListUserRoles, UserRolesQuery};
use kedge_api::anchore::saml::ListIdps;
use kedge_api::anchore::subscriptions::{ListSubscriptions, ListSubscriptionsQuery};
use kedge_api::anchore::users::{ListUsers, Secret};
use kedge_api::kedge::notifications::Selector;
use kedge_api::names::check_email;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

#[derive(Default)]
pub(super) struct Converted {
    pub(super) resources: Vec<Resource>,
    /// The secrets that Anchore returns: the URLs of webhooks.
    pub(super) secrets: Secrets,
    /// The accounts whose images are copied.
    pub(super) accounts: Vec<String>,
}

struct Reader<'a> {
    anchore: &'a Anchore,
    directory: &'a Path,
    report: &'a RefCell<Report>,
    converted: Converted,
    /// The accounts of this run and of earlier ones, also the disabled ones.
    selected: BTreeSet<String>,
    groups_of_users: BTreeMap<String, BTreeSet<String>>,
    granted_roles: BTreeSet<String>,
}

pub(super) async fn read(
    anchore: &Anchore,
    only: &[String],
    directory: &Path,
    existing: &[Resource],
    report: &RefCell<Report>,
) -> Result<Converted, Failure> {
    let mut accounts = anchore.list(ListAccounts { query: ListAccountsQuery::default() }).await?;
    accounts.retain(|it| it["type"] != "service" && it["state"] != "deleting");

    if let Some(name) = only.iter().find(|name| accounts.iter().all(|it| it["name"] != **name)) {
        return Err(Failure::not_found(format!("Anchore has no account '{name}'")));
    }
    accounts.retain(|it| only.is_empty() || only.contains(&text(it, "name")));

    let earlier = existing.iter().filter(|it| it.key.kind == Kind::Account);
    let earlier: Vec<String> = earlier.map(|it| it.key.name.clone()).collect();

    for name in earlier.iter().filter(|name| !only.is_empty() && !only.contains(name)) {
        let line =
            format!("the users of {name}, and their roles in all accounts: --only omits them");
        report.borrow_mut().kept.push(line);
    }

    let selected = accounts.iter().map(|it| text(it, "name")).chain(earlier).collect();

    let converted = Converted::default();
    let mut reader = Reader {
        anchore,
        directory,
        report,
        converted,
        selected,
        groups_of_users: BTreeMap::new(),
        granted_roles: BTreeSet::new(),
    };

    // A user without its groups would be written once and never corrected, so this failure is final.
    reader.groups().await?;

    let result = reader.system().await;
    reader.attempt("the system settings", result)?;

    for account in &accounts {
        reader.account(account).await?;
    }

    let result = reader.custom_roles().await;
    reader.attempt("the roles", result)?;
    Ok(reader.converted)
}

impl Reader<'_> {
    fn attempt(&self, object: &str, result: Result<(), Failure>) -> Result<(), Failure> {
        match result {
            Err(failure) if !is_fatal(&failure) => {
                self.report.borrow_mut().failed.push(format!("{object}: {}", failure.message));
                Ok(())
            }
            result => result,
        }
    }

    fn note_not_copied(&self, line: String) {
        self.report.borrow_mut().not_copied.push(line);
    }

    /// Adds a resource and returns it, or reports why kedge cannot use the settings.
    fn add<S: Settings>(
        &mut self,
        account: &str,
        name: &str,
        mut settings: S,
    ) -> Option<&mut Resource> {
        let mut key = Key::new(S::KIND, account, name);
        if let Err((field, message)) = settings.normalize(&mut key) {
            self.report.borrow_mut().pass_over(&object_of(&key), &format!("{field}: {message}"));
            return None;
        }
        self.report.borrow_mut().ledger.read(object_of(&key));

        self.converted.resources.push(Resource::new(account, &key.name, &settings));
        self.converted.resources.last_mut()
    }

    async fn system(&mut self) -> Result<(), Failure> {
        for name in self.anchore.optional_list(ListIdps {}).await? {
            let object = ("identity provider", format!("identity provider {name}"));
            self.report.borrow_mut().pass_over(&object, "add it with 'kedgectl sso'");
        }
        for policy in self.anchore.optional_list(ListArtifactLifecyclePolicies {}).await? {
            let name = text(&policy, "name");
            let object = ("lifecycle policy", format!("lifecycle policy '{name}'"));
            self.report.borrow_mut().pass_over(&object, "add it with 'kedgectl lifecycle add'");
        }
        Ok(())
    }

    async fn custom_roles(&mut self) -> Result<(), Failure> {
        for name in std::mem::take(&mut self.granted_roles) {
            let Some(CustomRole { settings, omitted_actions }) =
                roles::read(self.anchore, &name).await?
            else {
                continue;
            };

            if !omitted_actions.is_empty() {
                let actions = omitted_actions.join(", ");
                self.note_not_copied(format!(
                    "actions of role '{name}' that kedge's roles cannot have: {actions}"
                ));
            }
            self.add("", &name, settings);
        }
        Ok(())
    }

    async fn groups(&mut self) -> Result<(), Failure> {
        for group in
            self.anchore.optional_list(ListUserGroups { query: UserGroupsQuery::default() }).await?
        {
            let name = text(&group, "name");
            let group_uuid = text(&group, "group_uuid");

            let key = Key::new(Kind::Group, "", &name);
            let mut roles = Vec::new();
            for domain in
                self.anchore.list(ListUserGroupRoles { group_uuid: group_uuid.clone() }).await?
            {
                roles.extend(
                    items(&domain["roles"])
                        .iter()
                        .filter_map(|it| self.grant(&key, &domain, &text(it, "role"))),
                );
            }

            for member in self.anchore.list(ListUserGroupUsers { group_uuid }).await? {
                self.groups_of_users
                    .entry(text(&member, "username"))
                    .or_default()
                    .insert(name.clone());
            }
            self.add("", &name, Group { description: text(&group, "description"), roles });
        }
        Ok(())
    }

    /// Returns a role in the account that `membership` names, unless that account is not copied.
    fn grant(&mut self, holder: &Key, membership: &Value, role: &str) -> Option<Grant> {
        let account = account_of(membership);
        let is_copied = self.selected.contains(account) || [SYSTEM, "*"].contains(&account);

        let object = roles::grant_object(holder, role, account);
        let ledger = &mut self.report.borrow_mut().ledger;
        ledger.read_part(object.clone(), object_of(holder));
        if is_copied {
            self.granted_roles.insert(role.to_owned());
        } else {
            ledger.skipped(&object, roles::IN_OMITTED_ACCOUNT);
        }

        is_copied.then(|| Grant {
            account: account.to_owned(),
            role: role.to_owned(),
            expires_at: membership["kedge_expires_at"].as_str().and_then(|it| it.parse().ok()),
            ..Grant::default()
        })
    }

    async fn account(&mut self, account: &Value) -> Result<(), Failure> {
        let name = text(account, "name");
        let disabled = account["state"] == "disabled";

        // The default of the admin account, admin@myanchore, is not an address.
        let email = Some(text(account, "email")).filter(|it| check_email(it).is_ok());
        self.add("", &name, Account { email: email.unwrap_or_default(), disabled });

        let anchore = self.anchore.in_account(&name);
        let results = [
            ("users", self.users(&name).await),
            ("registries", self.registries(&anchore, &name).await),
            ("policies", self.policies(&anchore, &name).await),
            ("watches", self.watches(&anchore, &name).await),
            ("notification endpoints", self.endpoints(&anchore, &name).await),
        ];
        for (objects, result) in results {
            self.attempt(&format!("the {objects} in {name}"), result)?;
        }

        if disabled {
            self.note_not_copied(format!("the images of {name}: the account is disabled"));
        } else {
            self.converted.accounts.push(name);
        }
        Ok(())
    }

    async fn users(&mut self, account: &str) -> Result<(), Failure> {
        for user in self.anchore.list(ListUsers { account_name: account.to_owned() }).await? {
            let username = text(&user, "username");
            let key = Key::new(Kind::User, account, &username);

            let operation =
                ListUserApiKeys { account_name: account.to_owned(), username: username.clone() };
            for api_key in self.anchore.optional_list(operation).await? {
                let object = ("API key", format!("API key '{}' of {key}", text(&api_key, "name")));
                self.report.borrow_mut().pass_over(&object, "create one with 'kedgectl key'");
            }

            let operation =
                ListUserRoles { username: username.clone(), query: UserRolesQuery::default() };
            let memberships = self.anchore.optional_list(operation).await?;

            if !matches!(user["type"].as_str(), None | Some("native")) {
                self.skip_external_user(&key, direct(&user, &memberships));
                continue;
            }

            let settings = User {
                administrator: account == ADMIN && user["kedge_limited"] != true,
                provider: String::new(),
                roles: direct(&user, &memberships)
                    .filter_map(|it| self.grant(&key, it, &text(it, "role")))
                    .collect(),
                groups: self.groups_of_users.remove(&username).unwrap_or_default(),
            };
            if let Some(resource) = self.add(account, &username, settings) {
                *resource = resource.clone().with_secret(user::PASSWORD);
            }
        }
        Ok(())
    }

    fn skip_external_user<'v>(&mut self, key: &Key, memberships: impl Iterator<Item = &'v Value>) {
        let mut report = self.report.borrow_mut();
        report.pass_over(&object_of(key), "single sign-on creates the user at the first login");

        for membership in memberships {
            let role = text(membership, "role");
            let account = account_of(membership);
            let command = format!(
                "kedgectl role grant {} {} --account {}",
                shell(&key.name),
                shell(&role),
                shell(account)
            );

            report.pass_over(
                &roles::grant_object(key, &role, account),
                &format!("after that login, run '{command}'"),
            );
            self.granted_roles.insert(role);
        }

        for group in self.groups_of_users.remove(&key.name).unwrap_or_default() {
            let line =
                format!("group '{group}' of {key}: map it in the identity provider's settings");
            report.skip(&object_of(key), Section::NotCopied, line);
        }
    }

    async fn registries(&mut self, anchore: &Anchore, account: &str) -> Result<(), Failure> {
        for registry in anchore.list(ListRegistries {}).await? {
            let settings = Registry {
                display_name: text(&registry, "registry_name"),
                kind: text(&registry, "registry_type"),
                username: text(&registry, "registry_user"),
                skip_tls_verify: registry["registry_verify"] == false,
                ..Registry::default()
            };
            self.add(account, &text(&registry, "registry"), settings);
        }
        Ok(())
    }

    async fn policies(&mut self, anchore: &Anchore, account: &str) -> Result<(), Failure> {
        for record in
            anchore.list(ListPolicies { query: PolicyDetailQuery { detail: Some(false) } }).await?
        {
            let policy_id = text(&record, "policy_id");
            let query = PolicyDetailQuery { detail: Some(true) };
            let response = anchore.get(GetPolicy { policy_id: policy_id.clone(), query }).await?;

            let document = without_nulls(&response["policy"]);
            let active = record["active"] == true;
            let mut settings =
                Policy { active, document: document.as_object().cloned().unwrap_or_default() };
            settings.document.remove("id");

            if self.add(account, &policy_id, settings).is_none() {
                let key = Key::new(Kind::Policy, account, &policy_id);
                self.report.borrow_mut().reject_policy(self.directory, &key, &document, active)?;
            }
        }
        Ok(())
    }

    async fn watches(&mut self, anchore: &Anchore, account: &str) -> Result<(), Failure> {
        let query = ListSubscriptionsQuery {
            subscription_key: None,
            subscription_type: Some("repo_update".to_owned()),
        };

        for subscription in anchore.list(ListSubscriptions { query }).await? {
            let value: Value = serde_json::from_str(&text(&subscription, "subscription_value"))
                .unwrap_or_default();

            // The existing tags arrive through their SBOMs.
            let settings = Watch {
                paused: subscription["active"] == false,
                follow_tags: Some(value["autosubscribe"] == true),
                exclude_existing_tags: true,
                ..Watch::default()
            };
            self.add(account, &text(&subscription, "subscription_key"), settings);
        }
        Ok(())
    }

    async fn endpoints(&mut self, anchore: &Anchore, account: &str) -> Result<(), Failure> {
        let selectors = anchore.optional_list(ListSelectors {}).await?;
        let kinds = anchore.optional_list(ListEndpoints {}).await?;

        let mut all = Vec::new();
        for kind in endpoint::TYPES {
            let operation = ListNotificationConfigurations { kind: (*kind).to_owned() };
            all.extend(anchore.optional_list(operation).await?.into_iter().map(|it| (*kind, it)));
        }

        for (kind, stored) in &all {
            let is_shared =
                all.iter().filter(|(_, it)| it["description"] == stored["description"]).count() > 1;
            let name = endpoint::name(
                kind,
                stored["description"].as_str(),
                &text(stored, "uuid"),
                is_shared,
            );

            let mut settings = NotificationEndpoint::connecting_to(kind, "", convert(stored)?);
            let own = selectors.iter().filter(|it| it["configuration_uuid"] == stored["uuid"]);
            settings.events = own.map(selector).collect();
            settings.disabled =
                kinds.iter().any(|it| it["name"] == *kind && it["enabled"] == false);
            self.add(account, &name, settings);

            // A kedge node, as the source, cuts the secret parts of a URL.
            if let Some(url) = stored["url"].as_str().filter(|url| !url.contains(['…', '*'])) {
                let key = Key::new(Kind::NotificationEndpoint, account, &name);
                self.converted.secrets.insert(&key, endpoint::URL, Secret::new(url));
            }
        }
        Ok(())
    }
}

fn account_of(membership: &Value) -> &str {
    membership["domain_name"].as_str().or(membership["for_account"].as_str()).unwrap_or_default()
}

/// Omits the memberships that the user has only through a group.
fn direct<'a>(user: &'a Value, memberships: &'a [Value]) -> impl Iterator<Item = &'a Value> {
    memberships.iter().filter(|membership| {
        let is_same = |it: &&Value| {
            it["role_name"] == membership["role"] && it["domain_name"] == membership["domain_name"]
        };
        let mut grants = items(&user["unified_roles"]).iter().filter(is_same).peekable();

        grants.peek().is_none() || grants.any(|it| it["grant_type"] == "direct")
    })
}

fn selector(stored: &Value) -> Selector {
    let event = &stored["event"];
    let field = |name: &str| event[name].as_str().map(str::to_owned);

    Selector {
        all_accounts: stored["scope"] == "global",
        event_type: field("type").unwrap_or_else(|| "*".to_owned()),
        level: field("level").map(|level| level.to_ascii_lowercase()),
        resource_type: field("resource_type"),
        ..Selector::default()
    }
}
