//! Accounts, which are kedge's tenants.

use crate::Context;
use crate::error::AppError;
use crate::findings::policies::default;
use crate::handler::Handlers;
use crate::identity::{Identity, Need};
use kedge_api::anchore::accounts::{
    Account, AccountCreationRequest, AccountInfo, AccountKind, AccountState, AccountStatus,
    CreateAccount, DeleteAccount, GetAccount, GetUsersAccount, ListAccounts, ListAccountsQuery,
    Operations, UpdateAccount, UpdateAccountState,
};
use kedge_api::names::{check_account_name, check_email};
use kedge_cluster::Handle;
use kedge_model::account as model;
use kedge_model::command::{self, Command, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::account;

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

async fn get_users_account(
    cx: &Context,
    caller: &Identity,
    _: GetUsersAccount,
) -> Result<Account, AppError> {
    read_account(cx, caller, caller.account.clone()).await
}

async fn list_accounts(
    cx: &Context,
    _: &Identity,
    ListAccounts { query }: ListAccounts,
) -> Result<Vec<Account>, AppError> {
    let ListAccountsQuery { state } = query;
    let state = state.map(state_from_api);
    let list = |handle: &Handle| handle.read(account::list);
    let mut accounts = cx.read_blocking(list).await?;
    accounts.retain(|account| state.is_none_or(|state| account.state == state));
    Ok(accounts.into_iter().map(to_api).collect())
}

async fn create_account(
    cx: &Context,
    caller: &Identity,
    CreateAccount { body }: CreateAccount,
) -> Result<Account, AppError> {
    let AccountCreationRequest { name, email } = body;
    check_account_name(&name).map_err(AppError::invalid)?;
    let email = email.filter(|email| !email.is_empty());
    email.as_deref().map_or(Ok(()), check_email).map_err(AppError::invalid)?;
    let name = AccountName(name);
    let create = command::CreateAccount {
        data_key: new_data_key(cx, &name)?,
        policy: default::seed(cx.handle()).await?,
        email: email.unwrap_or_default(),
        name,
    };
    change_account(cx, caller, Command::CreateAccount(Box::new(create))).await
}

async fn get_account(
    cx: &Context,
    caller: &Identity,
    GetAccount { account_name: name }: GetAccount,
) -> Result<Account, AppError> {
    read_account(cx, caller, AccountName(name)).await
}

async fn update_account(
    cx: &Context,
    caller: &Identity,
    UpdateAccount { account_name: name, body }: UpdateAccount,
) -> Result<Account, AppError> {
    let AccountInfo { email } = body;
    let account = AccountName(name);
    let Some(email) = email else { return existing_account(cx, &account).await.map(to_api) };
    if !email.is_empty() {
        check_email(&email).map_err(AppError::invalid)?;
    }
    change_account(cx, caller, Command::UpdateAccount { account, email }).await
}

/// Starts the deletion of a disabled account and all of its data.
async fn delete_account(
    cx: &Context,
    caller: &Identity,
    DeleteAccount { account_name: name }: DeleteAccount,
) -> Result<(), AppError> {
    let (account, state) = (AccountName(name), model::AccountState::Deleting);
    cx.propose(caller.caller(), Command::SetAccountState { account, state }).await?;
    Ok(())
}

async fn update_account_state(
    cx: &Context,
    caller: &Identity,
    UpdateAccountState { account_name: name, body }: UpdateAccountState,
) -> Result<AccountStatus, AppError> {
    let AccountStatus { state } = body;
    let state = state_from_api(state);
    if state == model::AccountState::Deleting {
        return Err(AppError::invalid(
            "state must be enabled or disabled; use DELETE to delete an account",
        ));
    }
    let command = Command::SetAccountState { account: AccountName(name), state };
    Ok(AccountStatus { state: change_account(cx, caller, command).await?.state })
}

async fn read_account(
    cx: &Context,
    caller: &Identity,
    name: AccountName,
) -> Result<Account, AppError> {
    cx.authorize(caller, &Need::In(name.clone(), Permission::GetAccount))?;
    existing_account(cx, &name).await.map(to_api)
}

/// Returns the account, or a 404 error. Checks no permission.
pub(crate) async fn existing_account(
    cx: &Context,
    name: &AccountName,
) -> Result<model::Account, AppError> {
    let found = cx.handle().read(|view| account::get(view, name));
    found?.ok_or_else(account_not_found)
}

async fn change_account(
    cx: &Context,
    caller: &Identity,
    command: Command,
) -> Result<Account, AppError> {
    let Response::Account(account) = cx.propose(caller.caller(), command).await? else {
        return Err(AppError::unexpected("an account"));
    };
    Ok(to_api(*account))
}

fn account_not_found() -> AppError {
    // The API contract fixes this text.
    Rejection::new(RejectionCode::AccountNotFound, "Account not found").into()
}

fn new_data_key(cx: &Context, account: &AccountName) -> Result<Vec<u8>, AppError> {
    cx.system()
        .vault()
        .new_account_key(account)
        .map_err(|error| AppError::internal(error.to_string()))
}

const fn state_to_api(state: model::AccountState) -> AccountState {
    match state {
        model::AccountState::Enabled => AccountState::Enabled,
        model::AccountState::Disabled => AccountState::Disabled,
        model::AccountState::Deleting => AccountState::Deleting,
    }
}

const fn state_from_api(state: AccountState) -> model::AccountState {
    match state {
        AccountState::Enabled => model::AccountState::Enabled,
        AccountState::Disabled => model::AccountState::Disabled,
        AccountState::Deleting => model::AccountState::Deleting,
    }
}

pub(super) fn to_api(row: model::Account) -> Account {
    Account {
        name: row.name.0,
        kind: match row.kind {
            model::AccountKind::Admin => AccountKind::Admin,
            model::AccountKind::User => AccountKind::User,
            model::AccountKind::Service => AccountKind::Service,
        },
        state: state_to_api(row.state),
        email: Some(row.email).filter(|email| !email.is_empty()),
        created_at: row.created_at,
        last_updated: row.last_updated,
    }
}
