//! Initializes a new cluster, and resets a lost password.

use crate::access::passwords::{check_password, hash_password};
use crate::blocking;
use crate::error::AppError;
use crate::findings::policies::default;
use kedge_actors::runtime::vault::Vault;
use kedge_cluster::Handle;
use kedge_model::account::User;
use kedge_model::command::{Bootstrap, Command};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{account, user};

/// The first user's name.
pub const ADMIN: &str = "admin";

/// Returns true if the account `admin` exists.
///
/// # Errors
/// Fails if the state cannot be read.
pub fn is_cluster_initialized(handle: &Handle) -> Result<bool, AppError> {
    let admin = AccountName::from(AccountName::ADMIN);
    Ok(handle.read(|view| account::get(view, &admin))?.is_some())
}

/// Checks that the vault can decrypt the data key of the account `admin`. Returns `false` if that
/// account does not exist yet.
///
/// # Errors
/// Fails if the vault has a different key, or the state cannot be read.
pub fn check_vault(handle: &Handle, vault: &Vault) -> Result<bool, AppError> {
    let admin = handle.read(|view| account::get(view, AccountName::admin()))?;
    let Some(admin) = admin else { return Ok(false) };
    let checked = vault.check(&admin.name, &admin.data_key);
    checked.map(|()| true).map_err(|error| AppError::internal(error.to_string()))
}

/// Initializes a new cluster. Returns the administrator's password if this call generated it. Only
/// the password's hash is stored.
///
/// # Errors
/// Fails if the password is invalid or the command is rejected.
pub async fn bootstrap(
    handle: &Handle,
    vault: &Vault,
    password: Option<String>,
) -> Result<Option<String>, AppError> {
    if is_cluster_initialized(handle)? {
        return Ok(None);
    }
    let (password, generated) = match password {
        Some(password) => {
            check_password(&password)?;
            (password, None)
        }
        None => {
            let generated = first_password(vault);
            (generated.clone(), Some(generated))
        }
    };
    let bootstrap = Bootstrap {
        user: ADMIN.to_owned(),
        password_hash: hash(password).await?,
        data_key: vault
            .new_account_key(AccountName::admin())
            .map_err(|error| AppError::internal(error.to_string()))?,
        policy: default::first_seed(handle).await?,
    };
    let caller = Caller::Node(handle.identity().node);
    handle.propose(caller, Command::Bootstrap(Box::new(bootstrap))).await?;
    Ok(generated)
}

/// Sets and returns a new random password for a user, on a node that is not serving requests.
///
/// # Errors
/// Fails if the user does not exist or the command is rejected.
pub async fn reset_password(handle: &Handle, user: &str) -> Result<String, AppError> {
    let existing: Option<User> = handle.read(|view| user::user(view, user))?;
    if existing.is_none() {
        return Err(AppError::invalid(format!("user '{user}' not found in this data directory")));
    }
    let password = random_password()?;
    let password_hash = hash(password.clone()).await?;
    let command = Command::SetPassword { name: user.to_owned(), password_hash };
    handle.propose(Caller::Node(handle.identity().node), command).await?;
    Ok(password)
}

async fn hash(password: String) -> Result<String, AppError> {
    blocking(move || hash_password(&password)).await?
}

/// Returns the password of `admin` in a cluster that was created without one. It is derived from the
/// node's key, so that neither a log nor a file has to contain it.
#[must_use]
pub fn first_password(vault: &Vault) -> String {
    password_from(vault.derive("first password").expose())
}

fn random_password() -> Result<String, AppError> {
    let mut bytes = [0_u8; 32];
    getrandom::fill(&mut bytes)
        .map_err(|error| AppError::internal(format!("failed to generate random bytes: {error}")))?;
    Ok(password_from(&bytes))
}

/// Returns 24 characters (120 random bits) from an alphabet of 32 without look-alikes.
fn password_from(random: &[u8]) -> String {
    const ALPHABET: &[u8; 32] = b"abcdefghjkmnpqrstuvwxyz23456789_";
    random.iter().take(24).map(|byte| char::from(ALPHABET[usize::from(byte % 32)])).collect()
}
