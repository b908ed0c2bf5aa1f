//! Accounts.

use crate::Context;
use crate::access::accounts;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::accounts::{
    Account, AccountCreationRequest, AccountInfo, AccountKind, AccountState, AccountStatus,
    CreateAccount, DeleteAccount, GetAccount, GetUsersAccount, ListAccounts, ListAccountsQuery,
    Operations, UpdateAccount, UpdateAccountState,
};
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

pub(crate) fn account(row: model::Account) -> Account {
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
    cx: &Context,
    caller: &Identity,
    _: GetUsersAccount,
) -> Result<Account, AppError> {
    Ok(account(accounts::own_account(cx, caller).await?))
}

async fn list_accounts(
    cx: &Context,
    caller: &Identity,
    ListAccounts { query }: ListAccounts,
) -> Result<Vec<Account>, AppError> {
    let ListAccountsQuery { state } = query;
    let accounts = accounts::list_accounts(cx, caller, state.map(wanted_state)).await?;
    Ok(accounts.into_iter().map(account).collect())
}

async fn create_account(
    cx: &Context,
    caller: &Identity,
    CreateAccount { body }: CreateAccount,
) -> Result<Account, AppError> {
    let AccountCreationRequest { name, email } = body;
    let made = accounts::create_account(cx, caller, &name, email.as_deref()).await?;
    Ok(account(made))
}

async fn get_account(
    cx: &Context,
    caller: &Identity,
    GetAccount { account_name: name }: GetAccount,
) -> Result<Account, AppError> {
    Ok(account(accounts::get_account(cx, caller, &name).await?))
}

async fn update_account(
    cx: &Context,
    caller: &Identity,
    UpdateAccount { account_name: name, body }: UpdateAccount,
) -> Result<Account, AppError> {
    let AccountInfo { email } = body;
    Ok(account(accounts::update_account(cx, caller, &name, email.as_deref()).await?))
}

async fn delete_account(
    cx: &Context,
    caller: &Identity,
    DeleteAccount { account_name: name }: DeleteAccount,
) -> Result<(), AppError> {
    accounts::delete_account(cx, caller, &name).await?;
    Ok(())
}

async fn update_account_state(
    cx: &Context,
    caller: &Identity,
    UpdateAccountState { account_name: name, body }: UpdateAccountState,
) -> Result<AccountStatus, AppError> {
    let AccountStatus { state } = body;
    let row = accounts::set_account_state(cx, caller, &name, wanted_state(state)).await?;
    Ok(AccountStatus { state: state_word(row.state) })
}
