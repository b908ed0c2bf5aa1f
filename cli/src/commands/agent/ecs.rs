//! `kedgectl agent ecs`.

use super::{ScopeArgs, agent_logger, instance};
use crate::exit::Failure;
use crate::{Session, environment, foreign};
use clap::Args;
use kedge_agent::ecs::{Addresses, KeyProvider, MachineKeys, Options};
use kedge_artifact::time::Timestamp;
use kedge_egress::signature::Keys;
use kedge_registry::Client;
use kedge_registry::login::IdentityEnvironment;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use url::Url;

/// IAM permissions that the agent's role needs.
const NEEDED: &str = "ecs:List*, ecs:Describe* and, for --role, sts:AssumeRole";

#[derive(Debug, Args)]
pub(crate) struct EcsArgs {
    /// AWS region to poll (repeatable; default: AWS_REGION)
    #[arg(long = "region", value_name = "REGION")]
    regions: Vec<String>,
    /// IAM role to assume, as ARN or ARN;EXTERNAL_ID (repeatable; default: the agent's own role)
    #[arg(long = "role", value_name = "ARN")]
    roles: Vec<String>,
    /// Polling interval
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(5..=1200))]
    every: u64,
    /// Custom endpoint URL for ECS and STS
    #[arg(long, value_name = "URL")]
    endpoint: Option<Url>,
    #[command(flatten)]
    scope: ScopeArgs,
}

/// Returns a provider of AWS credentials from the environment or, failing that, the machine's role.
fn keys() -> Result<KeyProvider, Failure> {
    let given = (environment::get("AWS_ACCESS_KEY_ID"), environment::get("AWS_SECRET_ACCESS_KEY"));
    if let (Some(id), Some(secret)) = given {
        let session = environment::first(&["AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN"]);
        return Ok(Arc::new(move |_| -> MachineKeys {
            let (secret, session) = (secret.clone().into(), session.clone().map(Into::into));
            let keys = Keys { id: id.clone(), secret, session };
            Box::pin(std::future::ready(Ok(keys)))
        }));
    }

    check_machine_role_is_intended()?;
    let client = Client::new(environment::amazon()).map_err(Failure::error)?;
    Ok(Arc::new(move |region| -> MachineKeys {
        let client = client.clone();
        Box::pin(async move {
            let since =
                SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            let now = Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX));
            let keys = client.machine_keys(&region, NEEDED, now).await;
            keys.map_err(|error| error.to_string())
        })
    }))
}

/// The machine's role may belong to another account, whose workloads would look like the intended ones.
fn check_machine_role_is_intended() -> Result<(), Failure> {
    let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    let mut names = keys.iter().chain(IdentityEnvironment::AWS_PROFILE_VARIABLES);

    if let Some(name) = names.find(|name| environment::get(name).is_some()) {
        let what = format!("{name} is set, but the agent needs both {} and {}", keys[0], keys[1]);
        let hint = "set them with 'aws configure export-credentials --format env', or unset it to \
                    use this machine's role";
        return Err(Failure::usage(what).hint(hint));
    }

    foreign::warn_about_aws_credentials();
    Ok(())
}

pub(super) async fn run(session: &Session, args: EcsArgs) -> Result<(), Failure> {
    foreign::warn_about_aws_connections();
    let keys = keys()?;

    let mut regions = args.regions;
    if regions.is_empty() {
        let names = ["AWS_REGION", "AWS_DEFAULT_REGION"];
        regions.extend(environment::first(&names));
    }
    if regions.is_empty() {
        return Err(
            Failure::usage("no AWS region specified").hint("pass --region or set AWS_REGION")
        );
    }
    let options = Options {
        regions,
        roles: args.roles,
        addresses: Addresses { ecs: args.endpoint.clone(), sts: args.endpoint },
        interval: Duration::from_secs(args.every),
        report_interval: args.scope.interval(),
        instance: instance(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let nodes = args.scope.nodes(session)?;
    let agent = kedge_agent::ecs::run(options, keys, nodes, agent_logger(session.ui));
    agent.await.map_err(Failure::error)
}
