//! `kedgectl trust`: the rules with which pipelines and agents log in without a stored key.

use crate::context::{Config, Connection};
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, whole, wide, wraps};
use crate::{Session, input, job_login, text};
use clap::{ArgGroup, Args, Subcommand};
use kedge_api::kedge::trust::{
    DeleteTrustRule, ListTrustRules, PutTrustRule, TrustRule, TrustRuleRequest,
};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const GITHUB_ISSUER: &str = "https://token.actions.githubusercontent.com";
const GITLAB_ISSUER: &str = "https://gitlab.com";

const NOTES: &str = "\
Without other credentials, kedgectl logs in with the token of GitHub Actions (permission 'id-token:
write'), with KEDGE_ID_TOKEN, or with the file in KEDGE_ID_TOKEN_FILE.";

/// Let pipelines and agents log in without a stored key (OpenID Connect)
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum TrustCommand {
    /// Add or replace a trust rule, and the user that it acts as
    #[command(after_help = NOTES)]
    Add(Box<AddArgs>),
    /// List the trust rules of all accounts
    List(ListOutput),
    /// Delete a trust rule and its user
    Delete {
        /// Rule name
        name: String,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("pipeline").args(["github", "gitlab"]))]
#[command(group = ArgGroup::new("source").args(["github", "gitlab", "kubernetes", "issuer"]).required(true).multiple(true))]
pub(crate) struct AddArgs {
    /// Rule name, which is also its username
    name: String,
    /// Accept the workflows of this GitHub repository; * matches any text after the owner (repeatable)
    #[arg(long, value_name = "OWNER/REPOSITORY")]
    github: Vec<String>,
    /// Accept the pipelines of this GitLab project; * matches any text after the group (repeatable)
    #[arg(long, value_name = "GROUP/PROJECT")]
    gitlab: Vec<String>,
    /// Accept the pods of this service account; needs --issuer (repeatable)
    #[arg(long, value_name = "NAMESPACE/NAME", requires = "issuer", conflicts_with = "pipeline")]
    kubernetes: Vec<String>,
    /// Accept only this branch (repeatable)
    #[arg(long, value_name = "PATTERN", requires = "pipeline")]
    branch: Vec<String>,
    /// Accept only this tag, besides the branches of --branch (repeatable)
    #[arg(long, value_name = "PATTERN", requires = "pipeline")]
    tag: Vec<String>,
    /// Require a claim, such as environment=production; repeat a claim to allow several values
    #[arg(long, value_name = "CLAIM=PATTERN", value_parser = claim)]
    claim: Vec<(String, String)>,
    /// Role to grant
    #[arg(long, value_name = "ROLE")]
    role: String,
    /// Limit the role to this team's assets
    #[arg(long, value_name = "TEAM")]
    team: Option<String>,
    /// Issuer of the tokens (default: that of github.com or gitlab.com)
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Audience of the tokens (default: the node's URL)
    #[arg(long, value_name = "TEXT")]
    audience: Option<String>,
    /// Keys of the issuer (JWKS), if the nodes cannot fetch them
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// PEM file with additional CA certificates to trust for the issuer
    #[arg(long, value_name = "FILE", conflicts_with = "keys")]
    issuer_cacert: Option<PathBuf>,
    #[command(flatten)]
    output: ListOutput,
}

fn claim(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|(name, value)| !name.is_empty() && !value.is_empty());
    let (name, pattern) = parts.ok_or("expected CLAIM=PATTERN")?;
    Ok((name.to_owned(), pattern.to_owned()))
}

fn full_reference(prefix: &str, name: &str) -> String {
    format!("{prefix}{}", name.strip_prefix(prefix).unwrap_or(name))
}

impl AddArgs {
    fn claims(&self) -> Result<BTreeMap<String, Vec<String>>, Failure> {
        let mut places = self.github.iter().chain(&self.gitlab).chain(&self.kubernetes);
        if let Some(place) = places.find(|it| !it.contains('/') || it.contains(':')) {
            let hint = "pass the owner or namespace and the name, without a host, such as example/shop or 'example/*'";
            return Err(Failure::usage(format!("'{place}' is not OWNER/NAME")).hint(hint));
        }

        let accounts = self.kubernetes.iter().map(|it| it.replacen('/', ":", 1));
        let branches = self.branch.iter().map(|name| full_reference("refs/heads/", name));
        let tags = self.tag.iter().map(|name| full_reference("refs/tags/", name));
        let reference = if self.gitlab.is_empty() { "ref" } else { "ref_path" };

        let from_flags = [
            ("repository", self.github.clone()),
            ("project_path", self.gitlab.clone()),
            ("sub", accounts.map(|it| format!("system:serviceaccount:{it}")).collect()),
            (reference, branches.chain(tags).collect()),
        ];
        let from_flags = from_flags.into_iter().filter(|(_, patterns)| !patterns.is_empty());
        let mut claims: BTreeMap<String, Vec<String>> =
            from_flags.map(|(name, patterns)| (name.to_owned(), patterns)).collect();

        // Another pattern would widen the rule, although the flag seems to narrow it.
        if let Some((name, _)) = self.claim.iter().find(|(name, _)| claims.contains_key(name)) {
            return Err(Failure::usage(format!(
                "another flag sets the claim {name}; omit one of them"
            )));
        }
        for (name, pattern) in &self.claim {
            claims.entry(name.clone()).or_default().push(pattern.clone());
        }
        Ok(claims)
    }
}

pub(crate) async fn run(session: &Session, command: TrustCommand) -> Result<Exit, Failure> {
    match command {
        TrustCommand::Add(args) => add(session, *args).await?,
        TrustCommand::List(output) => {
            let list = session.client()?.call(ListTrustRules {}).await?;
            output.list(session.out, "TrustRuleList", &list.rules, &columns())?;
        }
        TrustCommand::Delete { name } => {
            session.confirm(&format!("delete trust rule {name} and its user?"))?;
            session.client()?.send(DeleteTrustRule { name: name.clone() }).await?;
            session.ui.note(&format!("deleted trust rule {name}"));
        }
    }
    Ok(Exit::Ok)
}

fn read(path: &Path) -> Result<String, Failure> {
    let text = String::from_utf8(input::text(path)?);
    text.map_err(|_| Failure::usage(format!("{} is not a text file", path.display())))
}

async fn add(session: &Session, args: AddArgs) -> Result<(), Failure> {
    let claims = args.claims()?;
    let node = Connection::resolve(session.overrides(), &Config::load()?)?.urls.swap_remove(0);
    let usual_issuer = if args.gitlab.is_empty() { GITHUB_ISSUER } else { GITLAB_ISSUER };

    let body = TrustRuleRequest {
        issuer: args.issuer.unwrap_or_else(|| usual_issuer.to_owned()),
        audience: args.audience.unwrap_or_else(|| job_login::audience(&node)),
        claims,
        role: args.role,
        team: args.team,
        account: None,
        certificates: args.issuer_cacert.as_deref().map(read).transpose()?,
        keys: args.keys.as_deref().map(read).transpose()?,
    };

    let client = session.client()?;
    if client.call(ListTrustRules {}).await?.rules.iter().any(|rule| rule.name == args.name) {
        session.confirm(&format!("replace trust rule {} and its roles?", args.name))?;
    }
    let rule = client.call(PutTrustRule { name: args.name, body }).await?;

    let facts = vec![
        ("name", rule.name.as_str().into()),
        ("issuer", rule.issuer.as_str().into()),
        ("audience", rule.audience.as_str().into()),
        ("claims", describe_claims(&rule).into()),
        ("roles", rule.roles.join(" ").into()),
    ];
    args.output.object(session.out, "TrustRule", &rule, facts)
}

fn describe_claims(rule: &TrustRule) -> String {
    let claims = rule.claims.iter().map(|(name, values)| format!("{name}={}", values.join("|")));
    claims.collect::<Vec<_>>().join(" ")
}

fn columns() -> [Column<TrustRule>; 6] {
    [
        whole("NAME", |rule| rule.name.as_str().into()),
        wraps("CLAIMS", |rule| describe_claims(rule).into()),
        wraps("ROLES", |rule| rule.roles.join(" ").into()),
        column("LAST USED", |rule| rule.last_used_at.map(text::age).unwrap_or_default().into()),
        wide("ISSUER", |rule| rule.issuer.as_str().into()),
        wide("AUDIENCE", |rule| rule.audience.as_str().into()),
    ]
}
