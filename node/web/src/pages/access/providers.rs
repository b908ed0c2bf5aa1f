//! Identity providers for single sign-on.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use kedge_api::anchore::accounts::{
    AccountCreationRequest, CreateAccount, ListAccounts, ListAccountsQuery,
};
use kedge_api::anchore::groups::{
    AddUserGroupRoles, CreateUserGroup, ListUserGroups, RoleName, UserGroupPost, UserGroupRolePost,
    UserGroupsQuery,
};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::providers::{
    DeleteIdentityProvider, IdentityProviderRequest, LdapSettings, ListIdentityProviders,
    OpenIdSettings, ProviderGroup, PutIdentityProvider, SamlSettings, ValidateQuery,
};
use minijinja::context;
use minijinja::value::Serde;
use std::collections::BTreeSet;

pub(crate) async fn show(visit: Visit) -> Content {
    let list = if_allowed(visit.client.call(ListIdentityProviders {}).await)?;
    let providers = list.map(|list| list.providers);
    let edited = visit.query("edit").unwrap_or_default();
    let edited = providers.iter().flatten().find(|provider| provider.name == edited).cloned();
    Ok(context! { providers => providers.map(Serde), edited => edited.map(Serde) })
}

/// Parses group mappings, one per line, as `user group = provider group`.
fn groups(text: &str) -> Result<Vec<ProviderGroup>, PageError> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let pair = |line: &str| {
        let (group, theirs) = line.split_once('=').ok_or_else(|| {
            let text =
                format!("Groups: \"{line}\" must have the form: user group = provider group");
            PageError::new(http::StatusCode::BAD_REQUEST, text)
        })?;
        Ok(ProviderGroup {
            group: group.trim().to_owned(),
            provider_group: theirs.trim().to_owned(),
        })
    };
    lines.map(pair).collect()
}

/// Creates the account for new users, unless it exists.
async fn create_account(visit: &Visit, name: Option<&str>) -> Result<(), PageError> {
    let Some(name) = name else { return Ok(()) };

    let accounts = visit.client.call(ListAccounts { query: ListAccountsQuery::default() }).await?;
    if accounts.iter().any(|account| account.name == name) {
        return Ok(());
    }

    let body = AccountCreationRequest { name: name.to_owned(), email: None };
    visit.client.send(CreateAccount { body }).await
}

/// Creates the mapped user groups that do not exist, with the form's role. Others keep their roles.
async fn create_groups(
    visit: &Visit,
    mappings: &[ProviderGroup],
    form: &Form,
) -> Result<(), PageError> {
    let client = &visit.client;
    let known = client.call(ListUserGroups { query: UserGroupsQuery::default() }).await?;
    let is_new = |name: &&String| {
        !known.iter().any(|group| group.name == **name || group.group_uuid == **name)
    };
    let names: BTreeSet<_> = mappings.iter().map(|it| &it.group).filter(is_new).collect();

    for name in names {
        let description = format!("Members from {}", form.text("name"));
        let body = UserGroupPost { name: name.clone(), description };
        let group = client.call(CreateUserGroup { body }).await?;

        if let Some(role) = form.optional("role") {
            let domain_name = form.optional("role_account");
            let roles = vec![RoleName { role }];
            let body = UserGroupRolePost { for_account: None, domain_name, roles };
            client.send(AddUserGroupRoles { group_uuid: group.group_uuid, body }).await?;
        }
    }
    Ok(())
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let provider = form.text("name").to_owned();
    let text = |name: &str| form.text(name).to_owned();
    let (mut open_id, mut ldap, mut saml) = (None, None, None);
    match form.action() {
        "delete" => {
            visit.client.send(DeleteIdentityProvider { provider }).await?;
            return Ok("/access/sign-on?done=deleted".to_owned());
        }
        "openid" => {
            open_id = Some(OpenIdSettings {
                issuer: text("issuer"),
                client_id: text("client_id"),
                console_url: text("console_url"),
                scopes: form.text("scopes").split_whitespace().map(str::to_owned).collect(),
                user_claim: text("user_claim"),
                groups_claim: text("groups_claim"),
            });
        }
        "ldap" => {
            ldap = Some(LdapSettings {
                url: text("url"),
                bind_dn: text("bind_dn"),
                base: text("base"),
                filter: text("filter"),
                user_attribute: text("user_attribute"),
                groups_attribute: text("groups_attribute"),
                group_base: text("group_base"),
            });
        }
        "saml" => {
            saml = Some(SamlSettings {
                metadata_url: form.optional("metadata_url"),
                metadata: form.optional("metadata"),
                console_url: text("console_url"),
                entity_id: text("entity_id"),
                user_attribute: text("user_attribute"),
                groups_attribute: text("groups_attribute"),
            });
        }
        _ => return Err(PageError::method_not_allowed()),
    }
    let domains = form.text("domains").split([' ', ',']).filter(|domain| !domain.is_empty());
    let domains = open_id.is_some().then(|| domains.map(str::to_owned).collect());
    let body = IdentityProviderRequest {
        label: text("label"),
        open_id,
        ldap,
        saml,
        // An empty field leaves the stored secret unchanged.
        secret: Some(form.exact("secret_password"))
            .filter(|text| !text.is_empty())
            .map(Secret::new),
        certificates: text("certificates"),
        new_users: form.optional("new_users"),
        groups: groups(form.exact("groups"))?,
        domains,
        require_signed_assertions: None,
        require_signed_response: None,
    };
    create_account(&visit, body.new_users.as_deref()).await?;
    create_groups(&visit, &body.groups, &form).await?;

    let query = ValidateQuery::default();
    visit.client.send(PutIdentityProvider { provider, query, body }).await?;
    Ok("/access/sign-on?done=saved".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_directories_hold_equals_signs() {
        let read = groups("platform = cn=a,ou=b\n\n x=y ").unwrap();
        assert_eq!(read[0].provider_group, "cn=a,ou=b");
        assert_eq!(read[1], ProviderGroup { group: "x".into(), provider_group: "y".into() });
        assert!(groups("platform").is_err());
    }
}
