//! `kedgectl integration`: sets up an account, user and API key for another tool in one step.

use crate::Session;
use crate::commands::inventory;
use crate::exit::{Exit, Failure};
use crate::limits::INTEGRATION_USERS_MAX;
use crate::output::list::ListOutput;
use crate::text;
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::anchore::accounts::{AccountCreationRequest, CreateAccount, GetAccount};
use kedge_api::anchore::integrations::{
    DeleteIntegration, DeleteIntegrationQuery, GetIntegrationById,
};
use kedge_api::anchore::roles::GetRole;
use kedge_api::anchore::users::{
    CredentialKind, DeleteCredentialQuery, DeleteUser, DeleteUserCredential, GetAccountUser, Secret,
};
use kedge_api::kedge::keys::{CreateKey, Key, KeyRequest};
use kedge_api::kedge::roles::{PutRole, RoleRequest};
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest};
use kedge_client::{Client, Error};

/// Policy selectors for Anchore's admission controller. The selector matches every image, because
/// the controller allows images that match no selector. It also names a user, because the
/// controller looks up credentials by username.
const SELECTORS: &str = concat!(
    r#"[{"Selector": {"ResourceType": "image", "SelectorValueRegex": ".*"}, "#,
    r#""Mode": "policy", "PolicyReference": {"Username": "_api_key"}}]"#
);

/// The custom role of Harbor's user.
const HARBOR_ROLE: &str = "harbor-scanner";
/// Only Anchore's adapter needs the last two.
const HARBOR_PERMISSIONS: [&str; 7] = [
    "createImage",
    "createRegistry",
    "getImage",
    "getImageEvaluation",
    "listImages",
    "listFeeds",
    "updateRegistry",
];

/// Set up credentials for CI, Harbor and inventory agents
#[derive(Debug, Subcommand)]
pub(crate) enum IntegrationCommand {
    /// Create a least-privilege user and API key, and print the integration's settings
    Add(CreateArgs),
    /// List the registered agents
    List(ListOutput),
    /// Show a registered agent
    Get {
        /// Agent ID, as shown by 'integration list -o wide'
        id: String,
        #[command(flatten)]
        output: ListOutput,
    },
    /// Delete an agent's registration; its user and API key are kept
    Delete {
        /// Agent ID, as shown by 'integration list -o wide'
        id: String,
        /// Delete the registration even if the agent is active
        #[arg(long)]
        force: bool,
    },
}

/// Integration type
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// CI pipelines that run kedgectl or anchorectl
    Ci,
    /// Harbor, with kedge as its scanner
    Harbor,
    /// Anchore's inventory agent and admission controller for Kubernetes
    Kubernetes,
    /// Anchore's inventory agent for Amazon ECS
    Ecs,
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Ci => "pipeline",
            Self::Harbor => "harbor",
            Self::Kubernetes => "kubernetes",
            Self::Ecs => "ecs",
        }
    }

    /// Returns the built-in role that limits the API key.
    const fn scope(self) -> &'static str {
        match self {
            Self::Ci | Self::Kubernetes | Self::Ecs => "image-analyzer",
            // No narrower built-in role may supply registry credentials, so the user has a custom
            // role.
            Self::Harbor => "read-write",
        }
    }

    /// Returns the configuration to give to the other tool.
    fn settings(self, url: &str, account: &str, key: &str) -> String {
        match self {
            Self::Ci => {
                format!("# pipeline variables\nKEDGE_URL={url}\nKEDGE_API_KEY={key}\n")
            }
            Self::Harbor => format!(
                "# in Harbor: Administration, Interrogation Services, Scanners, New Scanner\n\
                 # Endpoint: {url}\n# Authorization: APIKey\n# API Key: {key}\n\n\
                 # or the environment of anchore/harbor-scanner-adapter\n\
                 ANCHORE_ENDPOINT={url}\nANCHORE_USERNAME=_api_key\nANCHORE_PASSWORD={key}\n"
            ),
            Self::Kubernetes => format!(
                "# anchore-k8s-inventory.yaml of anchore/k8s-inventory:\n\
                 anchore:\n  url: {url}\n  account: \"{account}\"\n  user: _api_key\n  \
                 password: {key}\n\
                 # also set kubeconfig.cluster: reports without a cluster name are rejected\n\n\
                 # config.json of anchore/kubernetes-admission-controller:\n\
                 #   \"anchoreEndpoint\": \"{url}\"\n\
                 #   \"policySelectors\": {SELECTORS}\n# credentials.json:\n\
                 {{\"users\": [{{\"username\": \"_api_key\", \"password\": \"{key}\"}}]}}\n"
            ),
            Self::Ecs => format!(
                "# ~/.anchore-ecs-inventory.yaml of anchore/ecs-inventory\n\
                 anchore:\n  url: {url}\n  account: \"{account}\"\n  user: _api_key\n  \
                 password: {key}\n"
            ),
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Integration type
    pub(crate) kind: Kind,
    /// Account to use, created if missing (default: named after the integration)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    pub(crate) account: Option<String>,
    /// Username (default: derived from the type and account)
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Key expiry, as a duration (90d), date or time
    #[arg(long = "expires", alias = "until", value_name = "TIME", default_value = "365d")]
    pub(crate) until: String,
}

/// The account and API key of a new integration.
pub(crate) struct IntegrationCredentials {
    pub(crate) account: String,
    pub(crate) key: Secret,
}

pub(crate) async fn run(session: &Session, command: IntegrationCommand) -> Result<Exit, Failure> {
    match command {
        IntegrationCommand::Add(args) => return add(session, args).await,
        IntegrationCommand::List(output) => inventory::list_agents(session, &output).await?,
        IntegrationCommand::Get { id, output } => {
            let agent = session.client()?.call(GetIntegrationById { integration_uuid: id }).await?;
            output.row(session.out, "IntegrationList", &agent, &inventory::agents())?;
        }
        IntegrationCommand::Delete { id, force } => {
            session.confirm(&format!("delete the registration of agent {id}?"))?;
            let query = DeleteIntegrationQuery { force: Some(force) };
            session
                .client()?
                .send(DeleteIntegration { integration_uuid: id.clone(), query })
                .await?;
            session.ui.note(&format!("deleted the registration of agent {id}"));
        }
    }
    Ok(Exit::Ok)
}

async fn add(session: &Session, args: CreateArgs) -> Result<Exit, Failure> {
    let (client, kind) = (session.client_for_own_account()?, args.kind);
    let IntegrationCredentials { account, key } = create(session, &client, args).await?;
    session.out.print(kind.settings(client.node(), &account, key.expose()).as_bytes())?;
    Ok(Exit::Ok)
}

/// Creates the account if it is missing, a user with a single role, and an API key.
pub(crate) async fn create(
    session: &Session,
    client: &Client,
    args: CreateArgs,
) -> Result<IntegrationCredentials, Failure> {
    let expires_at = text::until(&args.until).map_err(Failure::usage)?;
    // Usernames are unique across the cluster.
    let usual = match &args.account {
        Some(account) => format!("{}-{account}", args.kind.name()),
        None => args.kind.name().to_owned(),
    };
    let account = args.account.or_else(|| args.name.clone()).unwrap_or_else(|| usual.clone());
    ensure_account(session, client, &account).await?;
    let role = match args.kind {
        Kind::Harbor => harbor_role(session, client).await?,
        Kind::Ci | Kind::Kubernetes | Kind::Ecs => args.kind.scope(),
    };
    let user = NewUser { account: &account, role };
    let name = match args.name {
        Some(name) => {
            user.create(client, &name).await?;
            name
        }
        None => create_numbered_user(client, user, &usual).await?,
    };

    let body = KeyRequest {
        name: "integration".to_owned(),
        expires_at,
        description: Some("made by kedgectl integration create".to_owned()),
        scope: Some(args.kind.scope().to_owned()),
        account_only: true,
        valid_in: None,
        username: Some(name.clone()),
        account: Some(account.clone()),
    };
    let set_up = async {
        delete_password(client, &account, &name).await?;
        Ok::<Key, Failure>(client.call(CreateKey { body }).await?)
    };
    let key = set_up.await;
    let delete_user = DeleteUser { account_name: account.clone(), username: name.clone() };
    if key.is_err()
        && let Err(error) = client.send(delete_user).await
    {
        session.ui.warn(&format!("failed to delete the incomplete user {name}: {error}"));
    }
    let key = key?;
    session.ui.note(&format!(
        "user {name} has the role {role} in {account}; the key expires at {} and cannot be shown \
         again",
        key.expires_at
    ));
    let key = key.value.unwrap_or_else(|| Secret::new(String::new()));
    Ok(IntegrationCredentials { account, key })
}

/// Creates the role for Harbor's user if it is missing, and returns its name.
async fn harbor_role(session: &Session, client: &Client) -> Result<&'static str, Failure> {
    match client.send(GetRole { role_name: HARBOR_ROLE.to_owned() }).await {
        Ok(_) => return Ok(HARBOR_ROLE),
        Err(Error::Refused(refusal)) if refusal.status == 404 => {}
        Err(error) => return Err(error.into()),
    }

    let body = RoleRequest {
        description: "Scan images for Harbor".to_owned(),
        permissions: HARBOR_PERMISSIONS.map(str::to_owned).into(),
    };
    match client.send(PutRole { role_name: HARBOR_ROLE.to_owned(), body }).await {
        Ok(_) => Ok(HARBOR_ROLE),
        Err(Error::Refused(refusal)) if refusal.status == 403 => {
            session.ui.warn(&format!(
                "only an administrator can create the role {HARBOR_ROLE}, so this key can also \
                 change policies; ask an administrator to run this command instead"
            ));
            Ok(Kind::Harbor.scope())
        }
        Err(error) => Err(error.into()),
    }
}

async fn ensure_account(session: &Session, client: &Client, name: &str) -> Result<(), Failure> {
    let found = client.call(GetAccount { account_name: name.to_owned() }).await;
    match found {
        Ok(_) => Ok(()),
        Err(Error::Refused(refusal)) if refusal.status == 404 => {
            let body = AccountCreationRequest { name: name.to_owned(), email: None };
            client.call(CreateAccount { body }).await?;
            session.ui.note(&format!("created account {name}"));
            Ok(())
        }
        Err(error) => Err(error.into()),
    }
}

/// Creates a user named `usual`, with a numeric suffix if necessary, and returns the name. Each
/// cluster or pipeline gets its own user, and a key is never created for an existing user.
async fn create_numbered_user(
    client: &Client,
    user: NewUser<'_>,
    usual: &str,
) -> Result<String, Failure> {
    let account = user.account;
    for number in 1..=INTEGRATION_USERS_MAX {
        let name = if number == 1 { usual.to_owned() } else { format!("{usual}-{number}") };
        let operation = GetAccountUser { account_name: account.to_owned(), username: name.clone() };
        let found = client.call(operation).await;
        match found {
            Ok(_) => continue,
            Err(Error::Refused(refusal)) if refusal.status == 404 => {}
            Err(error) => return Err(error.into()),
        }
        let created = user.create(client, &name).await;
        match created {
            Ok(()) => return Ok(name),
            // The name is taken in another account, or was taken concurrently.
            Err(Error::Refused(refusal)) if refusal.message.contains("already exists") => {}
            Err(error) => return Err(error.into()),
        }
    }
    let what =
        format!("{INTEGRATION_USERS_MAX} users named {usual} already exist, which is the limit");
    Err(Failure::error(what).hint("delete the users that are no longer needed"))
}

#[derive(Clone, Copy)]
struct NewUser<'a> {
    account: &'a str,
    role: &'a str,
}

impl NewUser<'_> {
    /// Creates the user with a random password that is discarded.
    async fn create(self, client: &Client, name: &str) -> Result<(), Error> {
        let account_name = self.account.to_owned();
        let username = name.to_owned();
        let password = Some(Secret::new(kedge_client::fresh_key()?));

        let role = Some(self.role.to_owned());
        let body = NewUserRequest { username, password, idp_name: None, role };
        client.send(CreateUserWithRole { account_name, body }).await
    }
}

/// Disables password login for the user.
async fn delete_password(client: &Client, account: &str, name: &str) -> Result<(), Failure> {
    let (account_name, username) = (account.to_owned(), name.to_owned());
    let query = DeleteCredentialQuery { credential_type: CredentialKind::Password };
    client.send(DeleteUserCredential { account_name, username, query }).await?;
    Ok(())
}
