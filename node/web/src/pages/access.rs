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
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let own = visit.client.call(GetUser {}).await?;
    let account = visit.client.account().unwrap_or(&own.account_name).to_owned();
    let (accounts, users, roles) = join!(
        visit.client.call(ListAccounts { query: ListAccountsQuery::default() }),
        visit.client.call(ListUsers { account_name: account.clone() }),
        visit.client.call(ListRoles {}),
    );
    Ok(context! {
        current => account,
        own => Serde(own),
        accounts => if_allowed(accounts)?.map(Serde),
        roles => if_allowed(roles)?.map(Serde),
        users => if_allowed(users)?.map(Serde),
    })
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
        "add-user" => {
            let (password, role) =
                (Some(Secret::new(form.exact("password"))), form.optional("role"));
            let body = NewUserRequest { username, password, idp_name: None, role };
            client.send(CreateUserWithRole { account_name, body }).await?;
        }
        "delete-user" => client.send(DeleteUser { account_name, username }).await?,
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok("/access?done=saved".to_owned())
}
