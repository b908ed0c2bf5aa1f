//! Accounts.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::text::{check_account_name, check_email};
use kedge_cluster::Handle;
use kedge_model::account::{Account, AccountState};
use kedge_model::command::{Command, CreateAccount, PolicySeed, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_policy::default::default_policy;
use kedge_state::account::{self};

fn account_not_found() -> AppError {
    // The contract fixes this text.
    Rejection::new(RejectionCode::AccountNotFound, "Account not found").into()
}

fn account_of(response: Response) -> Result<Account, AppError> {
    let Response::Account(account) = response else {
        return Err(AppError::unexpected("an account"));
    };
    Ok(*account)
}

fn new_data_key(cx: &Context, account: &AccountName) -> Result<Vec<u8>, AppError> {
    cx.system()
        .vault()
        .new_account_key(account)
        .map_err(|error| AppError::internal(error.to_string()))
}

async fn default_policy_seed(cx: &Context) -> Result<PolicySeed, AppError> {
    let document = default_policy();
    let bytes = crate::findings::policies::document_bytes(&document)?;
    Ok(PolicySeed {
        id: document.id,
        name: document.name,
        description: document.description.unwrap_or_default(),
        document: cx.system().put_blob(bytes).await?,
    })
}

/// The account that the request acts in.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn own_account(cx: &Context, caller: &Identity) -> Result<Account, AppError> {
    get_account(cx, caller, &caller.account.0).await
}

/// All accounts, by name.
///
/// # Errors
/// 403 without the permission.
pub(crate) async fn list_accounts(
    cx: &Context,
    caller: &Identity,
    state: Option<AccountState>,
) -> Result<Vec<Account>, AppError> {
    cx.allow_system(caller, Permission::ListAccounts)?;
    let list = |handle: &Handle| handle.read(account::list);
    let mut accounts = cx.read_blocking(list).await?;
    accounts.retain(|account| state.is_none_or(|state| account.state == state));
    Ok(accounts)
}

/// One account.
///
/// # Errors
/// 403 without the permission, 404 when it does not exist.
pub(crate) async fn get_account(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<Account, AppError> {
    let name = AccountName(name.to_owned());
    cx.authorize(caller, &Need::In(name.clone(), Permission::GetAccount))?;
    existing_account(cx, &name).await
}

pub(crate) async fn existing_account(
    cx: &Context,
    name: &AccountName,
) -> Result<Account, AppError> {
    let found = cx.handle().read(|view| account::get(view, name));
    found?.ok_or_else(account_not_found)
}

/// Makes an account with the default policy, active.
///
/// # Errors
/// 400 for a bad or reserved name or address, 403, 409 when it exists or existed.
pub(crate) async fn create_account(
    cx: &Context,
    caller: &Identity,
    name: &str,
    email: Option<&str>,
) -> Result<Account, AppError> {
    cx.allow_system(caller, Permission::CreateAccount)?;
    check_account_name(name)?;
    let email = email.filter(|email| !email.is_empty());
    email.map_or(Ok(()), check_email)?;
    let name = AccountName(name.to_owned());
    let command = CreateAccount {
        data_key: new_data_key(cx, &name)?,
        policy: default_policy_seed(cx).await?,
        email: email.unwrap_or_default().to_owned(),
        name,
    };
    account_of(cx.propose(caller.caller(), Command::CreateAccount(Box::new(command))).await?)
}

/// Changes the e-mail address; absent leaves it.
///
/// # Errors
/// 400 for a bad address, 403, 404.
pub(crate) async fn update_account(
    cx: &Context,
    caller: &Identity,
    name: &str,
    email: Option<&str>,
) -> Result<Account, AppError> {
    cx.allow_system(caller, Permission::UpdateAccount)?;
    let account = AccountName(name.to_owned());
    let Some(email) = email else { return existing_account(cx, &account).await };
    if !email.is_empty() {
        check_email(email)?;
    }
    let command = Command::UpdateAccount { account, email: email.to_owned() };
    account_of(cx.propose(caller.caller(), command).await?)
}

/// Enables or disables an account.
///
/// # Errors
/// 400 when it cannot go there (deleting has its own call), 403, 404.
pub(crate) async fn set_account_state(
    cx: &Context,
    caller: &Identity,
    name: &str,
    state: AccountState,
) -> Result<Account, AppError> {
    cx.allow_system(caller, Permission::UpdateAccount)?;
    if state == AccountState::Deleting {
        return Err(AppError::invalid(
            "state must be enabled or disabled; use DELETE to delete an account",
        ));
    }
    let command = Command::SetAccountState { account: AccountName(name.to_owned()), state };
    account_of(cx.propose(caller.caller(), command).await?)
}

/// Begins to delete a disabled account and everything in it.
///
/// # Errors
/// 400 when it is not disabled, 403, 404.
pub(crate) async fn delete_account(
    cx: &Context,
    caller: &Identity,
    name: &str,
) -> Result<(), AppError> {
    cx.allow_system(caller, Permission::DeleteAccount)?;
    let (account, state) = (AccountName(name.to_owned()), AccountState::Deleting);
    cx.propose(caller.caller(), Command::SetAccountState { account, state }).await?;
    Ok(())
}
