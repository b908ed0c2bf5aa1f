//! Builds the client for a node, and converts its errors to failures with an exit code and a hint.

use crate::context::Connection;
use crate::exit::{Exit, Failure};
use crate::input;
use crate::limits::DETAILS_SHOWN;
use kedge_client::{Client, Error, Options, Refusal};
use kedge_egress::{Proxy, ProxyConfig};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use std::fmt::Write;
use std::path::Path;
use url::Url;

/// Retry and read consistency settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reliability {
    /// Number of retries when a node is busy or unreachable.
    pub(crate) retries: u32,
    /// Whether reads may lag behind the cluster.
    pub(crate) stale: bool,
}

/// Builds a client without connecting.
pub(crate) fn client(
    connection: Connection,
    Reliability { retries, stale }: Reliability,
) -> Result<Client, Failure> {
    let Connection { urls, login, job_login, account, cacert, insecure } = connection;
    let proxies = ProxyConfig::installed();
    for url in &urls {
        proxies.proxy_for(url).map_err(|fault| Failure::usage(fault.what))?;
    }
    // With `--insecure` the CA file is unused, so it may be missing.
    let cacert = cacert.filter(|_| !insecure);
    let mut certificates = cacert.as_deref().map(certificates).transpose()?.unwrap_or_default();
    certificates.extend_from_slice(kedge_egress::trusted_everywhere());
    let user_agent = concat!("kedgectl/", env!("CARGO_PKG_VERSION")).to_owned();
    Ok(Client::new(Options {
        user_agent,
        urls,
        login,
        job_login,
        account,
        certificates,
        insecure,
        retries,
        stale,
        proxy: proxy_for,
    })?)
}

/// Returns the proxy URL for a node. [`client`] has already rejected an invalid variable.
pub(crate) fn proxy_for(url: &Url) -> Option<Url> {
    ProxyConfig::installed().proxy_for(url).ok()?.map(Proxy::url_with_login)
}

/// The certificates of a PEM file, as DER.
pub(crate) fn certificates(path: &Path) -> Result<Vec<Vec<u8>>, Failure> {
    let bytes = input::document(path)?;
    let bad = |what: &str| Failure::error(format!("{}: {what}", path.display()));
    let mut found = Vec::new();
    for certificate in CertificateDer::pem_slice_iter(&bytes) {
        found.push(certificate.map_err(|_| bad("invalid PEM certificate"))?.to_vec());
    }
    if found.is_empty() { Err(bad("no certificates found")) } else { Ok(found) }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let text = error.to_string();
        match error {
            Error::NoNode => Self::usage(text),
            Error::JobToken { .. } => Self::new(Exit::Auth, text),
            Error::Certificate { .. } => Self::error(format!("--cacert: {text}")),
            Error::Tls { .. }
            | Error::Setup { .. }
            | Error::Random { .. }
            | Error::Serialize { .. }
            | Error::InvalidName { .. }
            | Error::TooLarge { .. } => Self::error(text),
            Error::InvalidResponse { .. } => Self::error(text)
                .hint("check that the URL is a kedge node of the same version as kedgectl"),
            Error::Timeout { .. } => Self::new(Exit::Unavailable, text),
            Error::Unreachable { source, .. } => {
                let code = if source.is_timeout() { "timeout" } else { "unreachable" };
                let hint = if text.to_ascii_lowercase().contains("certificate") {
                    "pass the node's CA certificate with --cacert FILE"
                } else {
                    "check that the node is running, or select another with --url, KEDGE_URL or \
                     'kedgectl context use'"
                };
                Self::new(Exit::Unavailable, text).code(code).hint(hint)
            }
            Error::Refused(refusal) => refused(*refusal),
        }
    }
}

fn refused(refusal: Refusal) -> Failure {
    let exit = match refusal.status {
        401 | 403 => Exit::Auth,
        404 | 410 => Exit::NotFound,
        408 | 429 | 502..=504 => Exit::Unavailable,
        _ => Exit::Error,
    };
    let hint = permission_hint(&refusal).or_else(|| hint(exit, &refusal).map(str::to_owned));
    let mut message = refusal.message;
    for detail in refusal.details.iter().take(DETAILS_SHOWN) {
        let _ = write!(message, "\n  {detail}");
    }
    if refusal.details.len() > DETAILS_SHOWN {
        let _ = write!(message, "\n  and {} more", refusal.details.len() - DETAILS_SHOWN);
    }
    let (code, request_id) = (refusal.code, refusal.request_id);
    Failure { exit, message, code, hint, request_id }
}

/// Returns a hint for a missing permission.
fn permission_hint(refusal: &Refusal) -> Option<String> {
    let (_, needed) = refusal.message.split_once("Requires permissions: domain=")?;
    let (account, needed) = needed.split_once(" action=")?;
    let permission = needed.split_whitespace().next()?;
    Some(match account {
        "system" => "this needs the role administrator".to_owned(),
        _ => format!(
            "'kedgectl role why USER {permission} --account {account}' shows which roles allow it"
        ),
    })
}

/// Returns a hint for an error response.
fn hint(exit: Exit, refusal: &Refusal) -> Option<&'static str> {
    match exit {
        // A message of the form "cause; fix" needs no hint.
        Exit::Auth if refusal.status != 401 && refusal.message.contains("; ") => None,
        Exit::Auth if refusal.status != 401 => {
            Some("try another user, or another account with --account")
        }
        Exit::Auth if refusal.logged_in => Some(
            "check the username and password; a saved login or an API key may be expired or revoked",
        ),
        Exit::Auth if crate::environment::get("GITHUB_ACTIONS").is_some() => {
            Some("give the job the permission 'id-token: write', or set KEDGE_API_KEY")
        }
        Exit::Auth => Some(
            "log in with 'kedgectl login URL --username NAME', or set KEDGE_USERNAME and KEDGE_PASSWORD",
        ),
        Exit::Unavailable
            if matches!(refusal.kedge_code.as_deref(), Some("no_quorum" | "no_leader")) =>
        {
            Some("'kedgectl cluster status' shows which nodes are missing")
        }
        Exit::Unavailable if refusal.code.as_deref() == Some("REGISTRY_NOT_ACCESSIBLE") => Some(
            "the node cannot access the registry; 'kedgectl registry test HOST' shows the failing step",
        ),
        Exit::Unavailable
            if refusal
                .kedge_code
                .as_deref()
                .is_some_and(|code| code.starts_with("identity_provider_")) =>
        {
            let hint = "check the identity provider's URL, and that the node can reach it";
            (!refusal.message.contains("; ")).then_some(hint)
        }
        Exit::Unavailable if refusal.kedge_code.as_deref() == Some("backup_failed") => None,
        Exit::Unavailable => Some("the node is busy or starting; try again"),
        Exit::Error if refusal.kedge_code.as_deref() == Some("registry_exists") => {
            Some("to change its credentials, run 'kedgectl registry update'")
        }
        Exit::Error if refusal.message.contains("egress rules") => Some(
            "a registry on a private address must be added first: kedgectl registry add HOST[:PORT]",
        ),
        Exit::Ok
        | Exit::Error
        | Exit::GateFailed
        | Exit::Custom(_)
        | Exit::NotFound
        | Exit::TimedOut
        | Exit::Usage
        | Exit::UpdateAvailable
        | Exit::Interrupted => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(status: u16, message: &str) -> Refusal {
        Refusal {
            status,
            message: message.to_owned(),
            details: Vec::new(),
            code: Some("c".to_owned()),
            kedge_code: None,
            request_id: Some("r1".to_owned()),
            retry_after: None,
            logged_in: false,
        }
    }

    #[test]
    fn a_refusal_has_an_exit_code_and_a_hint() {
        for (status, exit, hint) in [
            (401, Exit::Auth, Some("log in with")),
            (403, Exit::Auth, Some("try another user")),
            (404, Exit::NotFound, None),
            (503, Exit::Unavailable, Some("the node is busy")),
            (400, Exit::Error, None),
        ] {
            let failure = refused(refusal(status, "no"));
            assert_eq!(failure.exit, exit, "{status}");
            let begins = failure.hint.as_deref().map(|text| text.starts_with(hint.unwrap_or("?")));
            assert_eq!(begins, hint.map(|_| true), "{failure:?}");
            assert_eq!(
                (failure.code.as_deref(), failure.request_id.as_deref()),
                (Some("c"), Some("r1"))
            );
        }
    }

    #[test]
    fn an_inaccessible_registry_is_not_a_busy_node() {
        let code = Some("REGISTRY_NOT_ACCESSIBLE".to_owned());
        let failure = refused(Refusal { code, ..refusal(503, "unknown CA") });
        assert!(failure.hint.unwrap().contains("registry test"));
    }

    #[test]
    fn a_failing_identity_provider_is_not_a_busy_node() {
        let hint = |message| {
            let kedge_code = Some("identity_provider_unreachable".to_owned());
            refused(Refusal { kedge_code, ..refusal(502, message) }).hint
        };
        assert!(hint("connection refused").unwrap().contains("identity provider"));
        assert_eq!(hint("invalid credentials; check the bind DN"), None);
    }

    #[test]
    fn a_refusal_that_names_its_fix_has_no_hint() {
        let text = "you requested decision 1; another user must approve it";
        assert_eq!(refused(refusal(403, text)).hint, None);
    }

    #[test]
    fn a_missing_permission_has_a_hint() {
        let text =
            "Not authorized. Requires permissions: domain=team-a action=createImage target=*";
        let hint = refused(refusal(403, text)).hint.unwrap();
        assert!(
            hint.starts_with("'kedgectl role why USER createImage --account team-a'"),
            "{hint}"
        );
        let hint = refused(refusal(403, &text.replace("team-a", "system"))).hint.unwrap();
        assert!(hint.contains("role administrator"), "{hint}");
    }

    #[test]
    fn some_mistakes_are_shown_and_the_others_counted() {
        let mut refusal = refusal(400, "bad document");
        refusal.details = (0..DETAILS_SHOWN + 2).map(|index| format!("mistake {index}")).collect();
        let message = refused(refusal).message;
        assert!(message.starts_with("bad document\n  mistake 0\n  mistake 1\n"), "{message}");
        assert!(message.ends_with("\n  and 2 more"), "{message}");
        assert_eq!(message.lines().count(), DETAILS_SHOWN + 2);
    }
}
