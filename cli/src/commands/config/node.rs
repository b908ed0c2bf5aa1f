//! Reads the resources of a node.

use super::kinds::grant::Grants;
use super::kinds::{Kind, Settings, with_settings};
use super::resource::{Key, Resource};
use crate::Session;
use crate::exit::{Exit, Failure};
use kedge_api::anchore::accounts::{
    Account, AccountKind, AccountState, ListAccounts, ListAccountsQuery,
};
use kedge_api::anchore::users::GetUser;
use kedge_api::kedge::roles::GetOwnPermissions;
use kedge_api::kedge::waivers::{ListWaivers, ListWaiversQuery, WaiverKind, WaiverStatus};
use kedge_client::Client;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::OnceCell;

/// The name of the administrators' account, and of its first user.
pub(crate) const ADMIN: &str = "admin";

/// A node, with the lists that several kinds read.
pub(crate) struct Node {
    pub(crate) client: Client,
    pub(crate) accounts: Vec<Account>,
    caller: String,
    grants: OnceCell<Grants>,
}

/// The resources of a node at one time.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) resources: BTreeMap<Key, Resource>,
    /// The objects whose creation or change awaits approval.
    pub(crate) requested: BTreeSet<Key>,
    /// The user who is logged in.
    pub(crate) caller: String,
}

impl Node {
    pub(crate) async fn connect(session: &Session) -> Result<Self, Failure> {
        let client = session.client_for_own_account()?;

        // Others see only a part of the configuration, which would look like drift.
        if !client.call(GetOwnPermissions {}).await?.administrator {
            let failure = Failure::new(Exit::Auth, "this command requires an administrator");
            return Err(failure.hint("log in as a user with full access to the account admin"));
        }

        let caller = client.call(GetUser {}).await?.username;
        let accounts = client.call(ListAccounts { query: ListAccountsQuery::default() }).await;
        let hint =
            "to export or preview with a key that cannot write, create it with '--scope read-all'";
        let mut accounts = accounts.map_err(Failure::from).map_err(|failure| {
            if failure.exit == Exit::Auth { failure.hint(hint) } else { failure }
        })?;
        accounts.retain(|it| it.kind != AccountKind::Service && it.state != AccountState::Deleting);

        Ok(Self { client, accounts, caller, grants: OnceCell::new() })
    }

    pub(super) async fn grants(&self) -> Result<&Grants, Failure> {
        self.grants.get_or_try_init(|| Grants::read(self)).await
    }

    /// Reads what the resources are compared with.
    pub(crate) async fn read_for(&self, desired: &[Resource]) -> Result<State, Failure> {
        let mut accounts: BTreeSet<String> = BTreeSet::new();
        for Resource { key, .. } in desired {
            accounts
                .insert(if key.kind == Kind::Account { &key.name } else { &key.account }.clone());
        }

        let mut state = self.read(|name| accounts.contains(name)).await?;
        for account in self.accounts.iter().filter(|account| accounts.contains(&account.name)) {
            let names =
                pending_names(&self.client.in_account(&account.name), WaiverKind::Signer).await?;
            state
                .requested
                .extend(names.iter().map(|name| Key::new(Kind::Signer, &account.name, name)));
        }
        Ok(state)
    }

    /// Reads the objects that belong to no account, and those of the selected accounts.
    pub(super) async fn read(&self, is_selected: impl Fn(&str) -> bool) -> Result<State, Failure> {
        let mut state = State { caller: self.caller.clone(), ..State::default() };

        let names = self.accounts.iter().map(|account| account.name.as_str());
        for account in std::iter::once("").chain(names.filter(|name| is_selected(name))) {
            let client = self.client.in_account(account);
            for kind in Kind::ALL.into_iter().filter(|it| it.is_in_account() != account.is_empty())
            {
                let resources = with_settings!(kind, S => S::list(self, &client, account).await)?;
                state.resources.extend(resources.into_iter().map(|it| (it.key.clone(), it)));
            }
        }
        Ok(state)
    }
}

/// Returns the names or IDs of the objects whose creation or change awaits approval.
pub(crate) async fn pending_names(
    client: &Client,
    kind: WaiverKind,
) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    loop {
        let query = ListWaiversQuery {
            kind: Some(kind),
            status: Some(WaiverStatus::Pending),
            offset: Some(names.len()),
            ..ListWaiversQuery::default()
        };
        let page = client.call(ListWaivers { query }).await?;

        names.extend(
            page.waivers
                .iter()
                .map(|waiver| waiver.id.split_once(':').unwrap_or_default().1.to_owned()),
        );
        if page.waivers.is_empty() || names.len() >= page.total {
            return Ok(names);
        }
    }
}
