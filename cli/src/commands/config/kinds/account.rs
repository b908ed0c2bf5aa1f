//! Accounts. They are never deleted.

use super::{Kind, Mistake, Settings, Update, mistake, some};
use crate::commands::config::node::{ADMIN, Node};
use crate::commands::config::plan::Change;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::anchore::accounts::{
    AccountCreationRequest, AccountInfo, AccountState, AccountStatus, CreateAccount, UpdateAccount,
    UpdateAccountState,
};
use kedge_api::names::check_email;
use kedge_client::Client;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Account {
    pub(crate) email: String,
    pub(crate) disabled: bool,
}

impl Settings for Account {
    const KIND: Kind = Kind::Account;

    async fn list(node: &Node, _: &Client, _: &str) -> Result<Vec<Resource>, Failure> {
        let resources = node.accounts.iter().map(|account| {
            let email = account.email.clone().unwrap_or_default();
            let disabled = account.state == AccountState::Disabled;
            Resource::new("", &account.name, &Self { email, disabled })
        });
        Ok(resources.collect())
    }

    /// Does not disable the account: see [`disable`].
    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        let Some(current) = &update.current else {
            let body = AccountCreationRequest { name: update.name(), email: some(&self.email) };
            return Ok(update.client.send(CreateAccount { body }).await?);
        };

        if current.disabled && !self.disabled {
            set_state(update.client, &update.key.name, AccountState::Enabled).await?;
        }
        if current.email != self.email {
            let body = AccountInfo { email: Some(self.email) };
            update.client.send(UpdateAccount { account_name: update.name(), body }).await?;
        }
        Ok(())
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Err(Failure::error(format!("delete the {} with 'kedgectl account delete'", update.key)))
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        if self.disabled && key.name == ADMIN {
            return Err(mistake("spec.disabled", "the account admin cannot be disabled"));
        }
        if !self.email.is_empty() {
            check_email(&self.email).map_err(|cause| mistake("spec.email", cause))?;
        }
        Ok(())
    }
}

pub(crate) fn is_disabled_by(change: &Change) -> bool {
    let is_disabled =
        |side: &Option<Resource>| side.as_ref().is_some_and(|it| it.spec["disabled"] == true);
    change.key.kind == Kind::Account
        && is_disabled(&change.desired)
        && !is_disabled(&change.current)
}

pub(crate) async fn disable(client: &Client, name: &str) -> Result<(), Failure> {
    set_state(client, name, AccountState::Disabled).await
}

async fn set_state(client: &Client, name: &str, state: AccountState) -> Result<(), Failure> {
    let body = AccountStatus { state };
    Ok(client.send(UpdateAccountState { account_name: name.to_owned(), body }).await?)
}
