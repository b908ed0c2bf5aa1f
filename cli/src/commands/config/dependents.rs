//! Finds what the node deletes together with an object.

use super::kinds::Kind;
use super::node::Node;
use super::plan::{Action, Change};
use super::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::anchore::keys::ListUserApiKeys;
use kedge_api::anchore::users::ListUsers;

/// Adds the users and API keys that each deletion takes along to its differences. Fails if one of them is in an account
/// that the files do not declare.
pub(super) async fn describe(
    node: &Node,
    desired: &[Resource],
    changes: &mut [Change],
) -> Result<(), Failure> {
    for Change { key, differences, .. } in
        changes.iter_mut().filter(|it| it.action == Action::Delete)
    {
        if key.kind == Kind::User {
            differences.extend(api_keys(node, key).await?);
        }
        if key.kind != Kind::IdentityProvider {
            continue;
        }

        for user in users_of(node, &key.name).await? {
            let account = Key::new(Kind::Account, "", &user.account);
            if desired.iter().all(|it| it.key != account) {
                let message = format!(
                    "--prune would delete the {key}, and with it the {user}; no changes were made"
                );
                return Err(Failure::error(message)
                    .hint("keep the provider, or add that account to the files"));
            }

            differences.push(format!("also deletes the {user}"));
            differences.extend(api_keys(node, &user).await?);
        }
    }
    Ok(())
}

async fn api_keys(node: &Node, user: &Key) -> Result<Vec<String>, Failure> {
    let operation =
        ListUserApiKeys { account_name: user.account.clone(), username: user.name.clone() };
    let keys = node.client.call(operation).await?.items;

    Ok(keys.iter().map(|key| format!("also deletes the API key '{}'", key.name)).collect())
}

async fn users_of(node: &Node, provider: &str) -> Result<Vec<Key>, Failure> {
    let mut keys = Vec::new();
    for account in &node.accounts {
        let users = node.client.call(ListUsers { account_name: account.name.clone() }).await?;

        let own = users.iter().filter(|user| user.idp_name.as_deref() == Some(provider));
        keys.extend(own.map(|user| Key::new(Kind::User, &account.name, &user.username)));
    }
    Ok(keys)
}
