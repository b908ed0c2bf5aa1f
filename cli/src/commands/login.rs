//! `login`, `logout`, `whoami`.

use crate::Session;
use crate::context::{Config, Connection, Context, KEY_USER, join_urls, parse_urls};
use crate::environment as env;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::node;
use crate::output::list::ListOutput;
use crate::text;
use base64::Engine as _;
use clap::Args;
use kedge_api::anchore::system::Ping;
use kedge_api::anchore::users::{GetUser, Secret};
use kedge_api::kedge::sessions::{BeginCliSession, CLI_TOKEN_PREFIX, EndSession, SessionRequest};
use kedge_artifact::digest::Digest;
use kedge_client::{Client, Error};
use std::io::Write;
use std::path::PathBuf;
use url::Url;

/// Log in to a node and save it as a context
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// Node URL, or a comma-separated list of nodes in one cluster
    #[arg(value_name = "URL[,URL...]")]
    node: Option<String>,
    /// Username
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    /// Read the password from standard input
    #[arg(long)]
    password_stdin: bool,
    /// SHA-256 fingerprint of the certificate to trust, as printed by the node at startup
    #[arg(long, value_name = "SHA256")]
    fingerprint: Option<String>,
    /// Context name (default: the node's host)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
}

/// Exchanges the password for the token of a session, and saves that token.
pub(crate) async fn login(session: &Session, args: LoginArgs) -> Result<Exit, Failure> {
    let flags = session.overrides();
    let mut config = Config::load()?;
    let address = args
        .node
        .or_else(|| flags.url.clone())
        .or_else(|| env::first(&["KEDGE_URL", "ANCHORECTL_URL"]))
        .ok_or_else(|| {
            Failure::usage("no node URL specified")
                .hint("kedgectl login http://127.0.0.1:8228 --username admin")
        })?;
    let urls = parse_urls(&address)?;
    let username =
        match args.username.or_else(|| env::first(&["KEDGE_USERNAME", "ANCHORECTL_USERNAME"])) {
            Some(username) => username,
            None => prompt_username(session)?,
        };
    let variables = ["KEDGE_PASSWORD", "ANCHORECTL_PASSWORD"];
    let question = format!("password for {username} at {}", join_urls(&urls));
    let password =
        input::required_password(session.ui, args.password_stdin, &variables, &question)?;
    if urls.iter().any(is_exposed) {
        session.ui.warn("the password is sent without encryption; use https");
    }
    let name = args.name.unwrap_or_else(|| host_and_port(&urls));
    let mut cacert = flags.cacert.clone();
    if cacert.is_none() && !flags.insecure {
        cacert = pin(session, &urls, &name, args.fingerprint.as_deref()).await?;
    }

    let mut context = Context {
        url: join_urls(&urls),
        username: None,
        password: None,
        account: flags.account.clone(),
        cacert,
        insecure: flags.insecure,
    };
    let mut until = String::new();
    if username == KEY_USER {
        context.username = Some(username);
        context.password = Some(password);
    } else {
        let body = SessionRequest { username, password };
        let begun = client(session, &context)?.call(BeginCliSession { body }).await?;
        until = format!(" until {}", text::date(begun.expires_at));
        context.username = Some(begun.username);
        context.password = Some(begun.token);
    }

    // This also checks an API key, and the access to the account.
    let user = client(session, &context)?.call(GetUser {}).await?;

    let previous = config.contexts.insert(name.clone(), context);
    config.current = Some(name.clone());
    let path = config.save()?;
    if let Some(previous) = previous.filter(|it| it.url == join_urls(&urls)) {
        end_session(session, &previous).await;
    }

    session.ui.note(&format!(
        "logged in as {} (account {}){until}; context '{name}' is saved in {}",
        user.username,
        user.account_name,
        path.display()
    ));
    Ok(Exit::Ok)
}

/// Returns a client that uses nothing but a context.
fn client(session: &Session, context: &Context) -> Result<Client, Failure> {
    let connection = Connection {
        urls: parse_urls(&context.url)?,
        login: context.username.clone().zip(context.password.clone()),
        job_login: None,
        account: context.account.clone(),
        cacert: context.cacert.clone(),
        insecure: context.insecure,
    };
    node::client(connection, session.reliability())
}

/// Revokes the token of a context that is being removed.
pub(super) async fn end_session(session: &Session, context: &Context) {
    let token = context.password.as_ref().map_or("", Secret::expose);
    if !token.starts_with(CLI_TOKEN_PREFIX) {
        return;
    }

    let end = async {
        let client = client(session, context)?.in_account("").without_retries();
        match client.send(EndSession {}).await {
            // The session has ended already.
            Err(Error::Refused(refusal)) if refusal.status == 401 => Ok(()),
            ended => ended.map_err(Failure::from),
        }
    };
    if let Err(failure) = end.await {
        let cause = failure.message;
        session
            .ui
            .warn(&format!("the saved login was not revoked: {cause}; see 'kedgectl session'"));
    }
}

/// Pins self-signed node certificates after the user has verified their fingerprints. Returns the
/// file that holds them, or `None` if a trusted CA signed every node's certificate.
async fn pin(
    session: &Session,
    urls: &[Url],
    name: &str,
    expected: Option<&str>,
) -> Result<Option<PathBuf>, Failure> {
    let mut pinned = String::new();
    for url in urls.iter().filter(|url| url.scheme() == "https") {
        let connection = Connection {
            urls: vec![url.clone()],
            login: None,
            job_login: None,
            account: None,
            cacert: None,
            insecure: false,
        };
        let client = node::client(connection, session.reliability())?;
        let known = client.without_retries().send(Ping {}).await.map_err(Failure::from);
        let is_unknown =
            |failure: &Failure| failure.message.to_ascii_lowercase().contains("certificate");
        if !known.is_err_and(|failure| is_unknown(&failure)) {
            continue;
        }
        let Some(certificate) = Client::certificate_of(url, node::proxy_for).await? else {
            continue;
        };
        let fingerprint = Digest::of(&certificate).to_string();
        confirm_pin(session, url, &fingerprint, expected)?;
        pinned.push_str(&pem(&certificate));
    }
    if pinned.is_empty() {
        return Ok(None);
    }
    Config::save_certificates(name, &pinned).map(Some)
}

fn confirm_pin(
    session: &Session,
    url: &Url,
    fingerprint: &str,
    expected: Option<&str>,
) -> Result<(), Failure> {
    if let Some(expected) = expected {
        let bare = |text: &str| text.trim_start_matches("sha256:").replace(':', "").to_lowercase();
        return match bare(expected) == bare(fingerprint) {
            true => Ok(()),
            false => Err(Failure::new(
                Exit::Auth,
                format!("the certificate of {url} has a different fingerprint: {fingerprint}"),
            )),
        };
    }
    session
        .ui
        .note(&format!("the certificate of {url} is not signed by a trusted CA: {fingerprint}"));
    match session.ui.confirm("does this match the fingerprint that the node prints at startup?") {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::error("canceled; no credentials were sent or saved")),
        None => Err(Failure::new(Exit::Auth, format!("the certificate of {url} is not trusted"))
            .hint(format!(
                "verify the fingerprint, then pass --fingerprint {fingerprint}, or pass \
                 --cacert FILE"
            ))),
    }
}

fn pem(der: &[u8]) -> String {
    let text = base64::engine::general_purpose::STANDARD.encode(der);
    let lines: Vec<&str> = text
        .as_bytes()
        .chunks(64)
        .map(|line| std::str::from_utf8(line).unwrap_or_default())
        .collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}

/// Returns true if a password would cross the network unencrypted.
fn is_exposed(url: &Url) -> bool {
    let is_local = matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
    url.scheme() == "http" && !is_local
}

/// Returns the default context name: the host and port of the first node.
fn host_and_port(urls: &[Url]) -> String {
    let host = |url: &Url| url.host_str().unwrap_or("default").to_owned();
    match urls.first() {
        None => "default".to_owned(),
        Some(url) => url.port().map_or_else(|| host(url), |port| format!("{}:{port}", host(url))),
    }
}

fn prompt_username(session: &Session) -> Result<String, Failure> {
    let missing = || Failure::usage("no username specified").hint("pass --username NAME");
    if !session.ui.interactive {
        return Err(missing());
    }
    let mut stderr = std::io::stderr();
    let _ = write!(stderr, "username: ").and_then(|()| stderr.flush());
    let mut line = String::new();
    std::io::stdin().read_line(&mut line).map_err(|error| Failure::error(error.to_string()))?;
    let name = line.trim().to_owned();
    if name.is_empty() { Err(missing()) } else { Ok(name) }
}

/// Revokes and removes the credentials of the current context.
pub(crate) async fn logout(session: &Session) -> Result<Exit, Failure> {
    let mut config = Config::load()?;
    let name = session.overrides().context.clone().or_else(|| config.current.clone());
    let context = name.as_ref().and_then(|name| config.contexts.get_mut(name));
    let Some(context) = context else {
        return Err(Failure::not_found("not logged in: there is no current context"));
    };

    end_session(session, context).await;
    context.password = None;
    config.save()?;
    session.ui.note(&format!("logged out of context '{}'", name.unwrap_or_default()));
    Ok(Exit::Ok)
}

pub(crate) async fn whoami(session: &Session, output: &ListOutput) -> Result<Exit, Failure> {
    let client = session.client()?;
    let user = client.call(GetUser {}).await?;
    let mut roles: Vec<String> = user
        .unified_roles
        .iter()
        .map(|r| format!("{} in {}", r.role_name, r.domain_name))
        .collect();
    let in_teams = user.kedge_team_roles.iter();
    roles.extend(in_teams.map(|it| format!("{} in team {} of {}", it.role, it.team, it.account)));

    let facts = vec![
        ("user", user.username.as_str().into()),
        ("account", user.account_name.as_str().into()),
        ("node", client.node().into()),
        ("roles", roles.join(", ").into()),
    ];
    output.object(session.out, "User", &user, facts)?;
    Ok(Exit::Ok)
}
