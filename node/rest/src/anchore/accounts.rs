//! Accounts.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::anchore::accounts::{
    Account, AccountCreationRequest, AccountInfo, AccountKind, AccountState, AccountStatus,
    CreateAccount, DeleteAccount, GetAccount, GetUsersAccount, ListAccounts, ListAccountsQuery,
    Operations, UpdateAccount, UpdateAccountState,
};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_model::account as model;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_users_account)
        .add(list_accounts)
        .add(create_account)
        .add(get_account)
        .add(update_account)
        .add(delete_account)
        .add(update_account_state)
}

const fn state_word(state: model::AccountState) -> AccountState {
    match state {
        model::AccountState::Enabled => AccountState::Enabled,
        model::AccountState::Disabled => AccountState::Disabled,
        model::AccountState::Deleting => AccountState::Deleting,
    }
}

const fn wanted_state(state: AccountState) -> model::AccountState {
    match state {
        AccountState::Enabled => model::AccountState::Enabled,
        AccountState::Disabled => model::AccountState::Disabled,
        AccountState::Deleting => model::AccountState::Deleting,
    }
}

pub(super) fn account(row: model::Account) -> Account {
    Account {
        name: row.name.0,
        kind: match row.kind {
            model::AccountKind::Admin => AccountKind::Admin,
            model::AccountKind::User => AccountKind::User,
            model::AccountKind::Service => AccountKind::Service,
        },
        state: state_word(row.state),
        email: Some(row.email).filter(|email| !email.is_empty()),
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}

async fn get_users_account(
    app: &App,
    caller: &Identity,
    _: GetUsersAccount,
) -> Result<Account, Failure> {
    Ok(account(app.own_account(caller).await?))
}

async fn list_accounts(
    app: &App,
    caller: &Identity,
    ListAccounts { query }: ListAccounts,
) -> Result<Vec<Account>, Failure> {
    let ListAccountsQuery { state } = query;
    let accounts = app.list_accounts(caller, state.map(wanted_state)).await?;
    Ok(accounts.into_iter().map(account).collect())
}

async fn create_account(
    app: &App,
    caller: &Identity,
    CreateAccount { body }: CreateAccount,
) -> Result<Account, Failure> {
    let AccountCreationRequest { name, email } = body;
    let made = app.create_account(caller, &name, email.as_deref()).await?;
    Ok(account(made))
}

async fn get_account(
    app: &App,
    caller: &Identity,
    GetAccount { account_name: name }: GetAccount,
) -> Result<Account, Failure> {
    Ok(account(app.get_account(caller, &name).await?))
}

async fn update_account(
    app: &App,
    caller: &Identity,
    UpdateAccount { account_name: name, body }: UpdateAccount,
) -> Result<Account, Failure> {
    let AccountInfo { email } = body;
    Ok(account(app.update_account(caller, &name, email.as_deref()).await?))
}

async fn delete_account(
    app: &App,
    caller: &Identity,
    DeleteAccount { account_name: name }: DeleteAccount,
) -> Result<(), Failure> {
    app.delete_account(caller, &name).await?;
    Ok(())
}

async fn update_account_state(
    app: &App,
    caller: &Identity,
    UpdateAccountState { account_name: name, body }: UpdateAccountState,
) -> Result<AccountStatus, Failure> {
    let AccountStatus { state } = body;
    let row = app.set_account_state(caller, &name, wanted_state(state)).await?;
    Ok(AccountStatus { state: state_word(row.state) })
}
