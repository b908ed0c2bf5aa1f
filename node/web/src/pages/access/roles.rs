//! Roles, role memberships and user groups.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::groups::{
    AddUserGroupRoles, AddUserGroupUsers, CreateUserGroup, DeleteUserGroup, DeleteUserGroupRole,
    DeleteUserGroupUsers, ListUserGroupUsers, ListUserGroups, MemberName, RoleName, UserGroupPost,
    UserGroupRolePost, UserGroupRolesQuery, UserGroupUsersPost, UserGroupUsersQuery,
    UserGroupsQuery,
};
use kedge_api::anchore::roles::{DeleteMemberQuery, DeleteRoleUser, ListRoles};
use kedge_api::anchore::users::GetUser;
use kedge_api::kedge::roles::{GrantRequest, GrantRole, ListAccountsMembers, MembersQuery};
use minijinja::context;
use minijinja::value::Serde;

/// Maximum number of groups listed with their members. The rest are only counted.
const GROUPS_SHOWN_MAX: usize = 50;

pub(crate) async fn show(visit: Visit) -> Content {
    let own = visit.client.call(GetUser {}).await?.account_name;
    let account = visit.client.account().map_or(own, str::to_owned);
    let query = MembersQuery { account: Some(account.clone()), ..Default::default() };
    let (members, roles, groups) = join!(
        visit.client.call(ListAccountsMembers { query }),
        visit.client.call(ListRoles {}),
        visit.client.call(ListUserGroups { query: UserGroupsQuery::default() }),
    );
    let groups = if_allowed(groups)?;
    let mut shown = Vec::new();
    for group in groups.iter().flatten().take(GROUPS_SHOWN_MAX) {
        let group_uuid = group.group_uuid.clone();
        let users = visit.client.call(ListUserGroupUsers { group_uuid }).await?;
        shown.push(context! { group => Serde(group.clone()), users => Serde(users.items) });
    }
    Ok(context! {
        current => account,
        members => if_allowed(members)?.map(|list| Serde(list.members)),
        roles => if_allowed(roles)?.map(Serde),
        group_count => groups.as_ref().map(Vec::len),
        groups => groups.map(|_| shown),
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let client = &visit.client;
    let text = |name: &str| form.text(name).to_owned();
    let (account, username, role) = (Some(text("account")), text("username"), text("role"));
    let group_uuid = text("group");
    match form.action() {
        "grant" => {
            let expires_at = form.optional("until").map(|day| format!("{day}T00:00:00Z"));
            let body = GrantRequest { username, role, account, expires_at };
            client.send(GrantRole { body }).await?;
        }
        "revoke" => {
            let query = DeleteMemberQuery { username, for_account: None, domain_name: account };
            client.send(DeleteRoleUser { role_name: role, query }).await?;
        }
        "add-group" => {
            let body = UserGroupPost { name: text("name"), description: text("description") };
            client.send(CreateUserGroup { body }).await?;
        }
        "delete-group" => client.send(DeleteUserGroup { group_uuid }).await?,
        "add-member" => {
            let body = UserGroupUsersPost { usernames: vec![MemberName { username }] };
            client.send(AddUserGroupUsers { group_uuid, body }).await?;
        }
        "remove-member" => {
            let query = UserGroupUsersQuery { username: vec![username] };
            client.send(DeleteUserGroupUsers { group_uuid, query }).await?;
        }
        "add-role" => {
            let roles = vec![RoleName { role }];
            let body = UserGroupRolePost { for_account: None, domain_name: account, roles };
            client.send(AddUserGroupRoles { group_uuid, body }).await?;
        }
        "remove-role" => {
            let membership_id = vec![text("membership_id")];
            let query = UserGroupRolesQuery { membership_id, ..Default::default() };
            client.send(DeleteUserGroupRole { group_uuid, query }).await?;
        }
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok("/access/roles?done=saved".to_owned())
}
