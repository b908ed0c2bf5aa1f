//! Accounts and users. The submodules cover the visitor's own credentials, identity providers,
//! roles and the credentials of other users.

pub(crate) mod own;
pub(crate) mod providers;
pub(crate) mod roles;
pub(crate) mod user;

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::accounts::{
    AccountCreationRequest, AccountState, AccountStatus, CreateAccount, ListAccounts,
    ListAccountsQuery, UpdateAccountState,
};
use kedge_api::anchore::roles::ListRoles;
use kedge_api::anchore::users::{DeleteUser, GetUser, ListUsers, Secret};
use kedge_api::kedge::team_roles::{GrantTeamRole, TeamGrantRequest};
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let own = visit.client.call(GetUser {}).await?;
    let account = visit.client.account().unwrap_or(&own.account_name).to_owned();
    let (accounts, users, roles, teams) = join!(
        visit.client.call(ListAccounts { query: ListAccountsQuery::default() }),
        visit.client.call(ListUsers { account_name: account.clone() }),
        visit.client.call(ListRoles {}),
        super::teams::names(&visit),
    );
    Ok(context! {
        current => account,
        own => Serde(own),
        accounts => if_allowed(accounts)?.map(Serde),
        roles => if_allowed(roles)?.map(Serde),
        teams => teams?,
        users => if_allowed(users)?.map(Serde),
    })
}

/// A user who is limited to a team gets no role in the account, which would cancel the limit.
async fn add_user(visit: &Visit, form: &Form) -> Result<(), PageError> {
    let username = form.text("username").to_owned();
    let (role, team_role) = match (form.optional("role"), form.optional("team")) {
        (Some(role), Some(team)) => (None, Some((team, role))),
        (None, Some(_)) => return Err(PageError::invalid("Select the user’s role in the team.")),
        (role, None) => (role, None),
    };

    let password = Some(Secret::new(form.exact("password")));
    let body = NewUserRequest { username: username.clone(), password, idp_name: None, role };
    let account_name = form.text("account").to_owned();
    visit.client.send(CreateUserWithRole { account_name, body }).await?;

    let Some((name, role)) = team_role else { return Ok(()) };
    let body = TeamGrantRequest { username: Some(username), group: None, role, expires_at: None };
    visit.client.send(GrantTeamRole { name, body }).await
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let client = &visit.client;
    let (account_name, username) =
        (form.text("account").to_owned(), form.text("username").to_owned());
    match form.action() {
        "add-account" => {
            let email = Some(form.text("email").to_owned());
            let body = AccountCreationRequest { name: account_name, email };
            client.send(CreateAccount { body }).await?;
        }
        action @ ("enable" | "disable") => {
            let state =
                if action == "enable" { AccountState::Enabled } else { AccountState::Disabled };
            client.send(UpdateAccountState { account_name, body: AccountStatus { state } }).await?;
        }
        "add-user" => add_user(&visit, &form).await?,
        "delete-user" => client.send(DeleteUser { account_name, username }).await?,
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok("/access?done=saved".to_owned())
}
