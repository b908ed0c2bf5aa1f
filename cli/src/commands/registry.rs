//! `kedgectl registry`: manages the registry credentials that a node uses to pull images.

mod import;

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::output::list::{Column, ListOutput, column, spare, whole, wide, wraps};
use crate::text;
use clap::{ArgAction, Args, Subcommand};
use kedge_api::anchore::registries::{
    CreateRegistry, DeleteRegistry, GetRegistry, ListRegistries, RegistryConfiguration,
    RegistryConfigurationRequest, UpdateRegistry, ValidateQuery,
};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::registries::{
    ListRegistryTypes, RegistryStep, RegistryTestRequest, RegistryTypeHelp, TestRegistry,
};
use kedge_client::Client;
use std::path::{Path, PathBuf};

const PASSWORDS: [&str; 2] = ["KEDGE_REGISTRY_PASSWORD", "ANCHORECTL_REGISTRY_PASSWORD"];

const NOTES: &str = "\
If a host has several entries, the one with the longest matching path is used.";

/// Usernames that select a machine identity, which needs no password.
const IDENTITIES: [&str; 3] = ["awsauto", "_managed_identity", "_workload_identity"];

/// Manage registries and their credentials
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum RegistryCommand {
    /// Add a registry
    #[command(after_help = NOTES)]
    Add(RegistryArgs),
    /// List registries
    List(ListOutput),
    /// Show a registry
    Get(GetArgs),
    /// Change a registry's settings; omitted settings are unchanged
    Set(RegistryArgs),
    /// Like set, but reset the name and TLS verification if they are omitted
    Update(RegistryArgs),
    /// Import the Docker or Podman credentials on this machine
    Import(import::ImportArgs),
    /// Remove a registry; its images are kept
    Delete(DeleteArgs),
    /// Test a registry's DNS name, connection, certificate, credentials and scope
    Test(TestArgs),
    /// Show the credentials that each registry type needs
    Types(ListOutput),
}

#[derive(Debug, Args)]
pub(crate) struct TestArgs {
    /// Registry, as shown by 'registry list'
    registry: String,
    /// Also check that this image can be pulled
    #[arg(long, value_name = "REPOSITORY:TAG")]
    image: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct RegistryArgs {
    /// Registry host and port; add a path to restrict the credentials to it
    registry: String,
    /// Registry type: docker_v2, awsecr, acr or gcr (default: detected from the host)
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<String>,
    /// Username
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Read the password from standard input
    #[arg(long)]
    password_stdin: bool,
    /// Verify the TLS certificate (default: true); =false also allows plain HTTP
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    secure_connection: Option<bool>,
    /// Test the credentials before saving them
    #[arg(long, value_name = "BOOL", default_value_t = true, num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    validate: bool,
    /// Display name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// PEM file with CA certificates to trust for this registry; an empty file removes them
    #[arg(long, value_name = "FILE")]
    registry_cacert: Option<PathBuf>,
    /// Token server on another host that may receive the credentials
    #[arg(long = "token-host", value_name = "HOST[:PORT]")]
    token_hosts: Option<Vec<String>>,
    /// Mirror to try before the registry
    #[arg(long = "mirror", value_name = "HOST[:PORT][/PATH]")]
    mirrors: Option<Vec<String>>,
    /// Proxy URL for this registry, or '' for none
    #[arg(long, value_name = "URL")]
    proxy: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Registry, as shown by 'registry list'
    registry: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Registry, as shown by 'registry list'
    registry: String,
}

pub(crate) async fn run(session: &Session, command: RegistryCommand) -> Result<Exit, Failure> {
    match command {
        RegistryCommand::Add(args) => store(session, args, Write::Add).await?,
        RegistryCommand::Set(args) => store(session, args, Write::Change).await?,
        // An update by AnchoreCTL keeps the settings that it does not name.
        RegistryCommand::Update(args) if crate::anchorectl::is_invoked() => {
            store(session, args, Write::Change).await?;
        }
        RegistryCommand::Update(args) => store(session, args, Write::Replace).await?,
        RegistryCommand::List(output) => {
            let rows = session.client()?.call(ListRegistries {}).await?;
            show(session, &output, rows)?;
        }
        RegistryCommand::Get(args) => {
            let rows = session.client()?.call(GetRegistry { registry: args.registry }).await?;
            show(session, &args.output, rows)?;
        }
        RegistryCommand::Delete(args) => {
            session.confirm(&format!("remove registry {} and its password?", args.registry))?;
            session.client()?.send(DeleteRegistry { registry: args.registry.clone() }).await?;
            session.ui.note(&format!("removed registry {}", args.registry));
        }
        RegistryCommand::Import(args) => import::run(session, args).await?,
        RegistryCommand::Test(args) => test(session, args).await?,
        RegistryCommand::Types(output) => {
            let rows = session.client()?.call(ListRegistryTypes {}).await?;
            let columns = [
                column("KIND", |row: &RegistryTypeHelp| row.title.as_str().into()),
                column("TYPE", |row| row.registry_type.as_str().into()),
                wraps("USERNAME", |row| row.username.as_str().into()),
                wraps("PASSWORD", |row| row.password.as_str().into()),
                wide("REGISTRY", |row| row.registry.as_str().into()),
            ];
            output.list(session.out, "RegistryTypeList", &rows, &columns)?;
        }
    }
    Ok(Exit::Ok)
}

/// Updates the registry named `known`, or adds a registry if `known` is `None`.
async fn save(
    client: &Client,
    known: Option<String>,
    validate: bool,
    body: RegistryConfigurationRequest,
) -> Result<Vec<RegistryConfiguration>, Failure> {
    let query = ValidateQuery { validate: Some(validate) };
    Ok(match known {
        Some(registry) => client.call(UpdateRegistry { registry, query, body }).await?,
        None => client.call(CreateRegistry { query, body }).await?,
    })
}

async fn test(session: &Session, args: TestArgs) -> Result<(), Failure> {
    let body = RegistryTestRequest { registry: args.registry.clone(), image: args.image };
    let stage = session.ui.stage("Testing the registry");
    let steps = session.client()?.call(TestRegistry { body }).await?;
    drop(stage);
    let columns = [
        column("STEP", |row: &RegistryStep| row.step.as_str().into()),
        whole("RESULT", |row| row.result.as_str().into()),
        wraps("MESSAGE", |row| row.message.as_str().into()),
    ];
    args.output.list(session.out, "RegistryStepList", &steps, &columns)?;
    match steps.iter().find(|step| step.result == "failed") {
        Some(step) => {
            let text = format!("registry {} failed at {}", args.registry, step.step);
            Err(Failure::error(text).code("registry_test_failed"))
        }
        None => Ok(()),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Write {
    Add,
    Replace,
    Change,
}

async fn store(session: &Session, args: RegistryArgs, write: Write) -> Result<(), Failure> {
    let is_known = write != Write::Add;
    let is_partial = write == Write::Change;

    let password = match &args.username {
        Some(username) if !args.password_stdin && IDENTITIES.contains(&username.as_str()) => {
            // `awsauto` is both the username and the password; the other identities have no
            // password.
            let is_both = username == "awsauto";
            Some(Secret::new(if is_both { username.clone() } else { String::new() }))
        }
        Some(username) => {
            let question = format!("password for {username} at {}", args.registry);
            let stdin = args.password_stdin;
            Some(input::required_password(session.ui, stdin, &PASSWORDS, &question)?)
        }
        None if args.password_stdin => {
            return Err(Failure::usage("--password-stdin requires --username"));
        }
        None if is_partial && crate::anchorectl::is_invoked() => {
            crate::environment::first(&PASSWORDS).map(Secret::new)
        }
        None => None,
    };
    let body = RegistryConfigurationRequest {
        registry: Some(args.registry.clone()),
        registry_name: args.name.clone().or_else(|| (!is_partial).then(|| args.registry.clone())),
        registry_user: args.username.clone(),
        registry_pass: password,
        registry_type: args.kind.clone(),
        registry_verify: args.secure_connection.or((!is_partial).then_some(true)),
        registry_cacert: args.registry_cacert.as_deref().map(certificates).transpose()?,
        registry_token_hosts: args.token_hosts.clone(),
        registry_mirrors: args.mirrors.clone(),
        registry_proxy: args.proxy.clone(),
    };
    let client = session.client()?;
    let stage = session.ui.stage("Checking the registry");
    let sent = save(&client, is_known.then(|| args.registry.clone()), args.validate, body).await;
    let stored = sent.map_err(|failure| {
        // Suggest `--validate=false` only if validation was the cause.
        let is_tried = args.validate && failure.message.starts_with("cannot ");
        if !is_tried || failure.hint.is_some() {
            return failure;
        }
        // The registry refers to a token server that is not trusted.
        if failure.message.contains("requested that credentials be sent to") {
            return failure
                .hint("if that server belongs to the registry, allow it with --token-host");
        }
        failure.hint("pass --validate=false to save the registry without testing it")
    })?;
    drop(stage);
    for row in stored.iter().filter(|row| args.kind.is_none() && row.registry_type != "docker_v2") {
        session.ui.note(&format!("detected registry type {} from the host", row.registry_type));
    }
    show(session, &args.output, stored)
}

fn certificates(path: &Path) -> Result<String, Failure> {
    let bytes = input::text(path)?;
    let text = String::from_utf8(bytes);
    text.map_err(|_| Failure::error(format!("{}: no PEM certificates found", path.display())))
}

fn show(
    session: &Session,
    output: &ListOutput,
    rows: Vec<RegistryConfiguration>,
) -> Result<(), Failure> {
    output.list(session.out, "RegistryList", &rows, &columns())
}

/// Returns why the credentials do not work, or else why the last connection check failed.
fn problem(row: &RegistryConfiguration) -> Option<&str> {
    match &row.registry_problem {
        Some(problem) => Some(&problem.message),
        None => row.registry_check.as_ref()?.failure.as_deref(),
    }
}

fn columns() -> [Column<RegistryConfiguration>; 9] {
    [
        column("REGISTRY", |row| row.registry.as_str().into()),
        column("NAME", |row| row.registry_name.as_str().into()),
        column("TYPE", |row| row.registry_type.as_str().into()),
        column("USER", |row| row.registry_user.as_str().into()),
        spare("VERIFY TLS", |row| if row.registry_verify { "yes".into() } else { "no".into() }),
        wraps("PROBLEM", |row| problem(row).unwrap_or("–").into()),
        column("UPDATED", |row| text::age(row.last_updated).into()),
        wide("ACCOUNT", |row| row.account_name.as_str().into()),
        wide("PULLS LEFT", |row| match &row.registry_pull_budget {
            Some(budget) => format!("{} of {}", budget.remaining, budget.limit).into(),
            None => "–".into(),
        }),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_failed_connection_check_is_a_problem() {
        let at = "2026-01-01T00:00:00Z";
        let checked = |check| -> RegistryConfiguration {
            let row = json!({"registry": "r.example", "registry_name": "r", "registry_user": "",
                "registry_type": "docker_v2", "registry_verify": true, "account_name": "admin",
                "created_at": at, "last_updated": at, "registry_check": check});
            serde_json::from_value(row).unwrap()
        };

        let failed = checked(json!({"checked_at": at, "failure": "connection refused"}));
        assert_eq!(problem(&failed), Some("connection refused"));

        let passed = checked(json!({"checked_at": at, "plain_http": false}));
        assert_eq!(problem(&passed), None);
    }
}
