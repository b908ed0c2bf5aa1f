//! Obtains short-lived registry credentials from cloud providers.
//!
//! AWS, Azure and Google exchange a key or the machine's identity for a password that expires. Each
//! provider has its own submodule, and `web` sends their requests. The result is a
//! [`TemporaryCredentials`] value, which the registry accepts like any other username and password.

mod acr;
mod addresses;
mod aws;
mod azure_app;
mod ecr;
mod environment;
mod gcr;
mod web;

pub use addresses::Addresses;
pub use azure_app::AzureAppEndpoint;
pub use environment::IdentityEnvironment;

use crate::client::Client;
use crate::endpoint::{Credential, Password};
use crate::error::Error;
use crate::retry::Backoff;
use crate::session::Session;
pub(crate) use acr::role_hint;
use futures::future::BoxFuture;
use kedge_artifact::time::Timestamp;
use kedge_egress::signature::Keys;
use tokio::time::Instant;
pub(crate) use web::{ProviderClient, form};

/// A registry's authentication method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    /// A username and password, used as stored.
    DockerV2,
    /// Amazon ECR.
    AwsEcr,
    /// Azure Container Registry.
    Acr,
    /// Google Artifact Registry and Container Registry.
    Gcr,
}

/// Usernames with a special meaning.
mod names {
    /// AWS: this machine's role. Valid as either the username or the password.
    pub(super) const AWS_AUTO: &str = "awsauto";
    /// AWS: the password is a role ARN, optionally followed by a semicolon and an external ID.
    pub(super) const AWS_ROLE: &str = "_iam_role";
    /// AWS: the password is the output of `aws ecr get-login-password`.
    pub(super) const AWS_PASSWORD: &str = "AWS";
    /// Azure: this machine's managed identity. If the machine has several identities, the password
    /// may be the client ID of the identity to use.
    pub(super) const AZURE_MANAGED: &str = "_managed_identity";
    /// Azure: the identity that a Kubernetes service account is federated with.
    pub(super) const AZURE_FEDERATED: &str = "_workload_identity";
    /// Google: the service account of this machine or pod. If there are several service accounts,
    /// the password may name the account to use.
    pub(super) const GOOGLE_MACHINE: &str = "_workload_identity";
    /// Google: the password is an access token.
    pub(super) const GOOGLE_TOKEN: &str = "oauth2accesstoken";
}

impl Kind {
    /// Returns the provider of a registry host, if known. The whole name must match, so
    /// `123.dkr.ecr.us-east-1.amazonaws.com.example` returns `None`.
    #[must_use]
    pub fn of_host(host: &str) -> Option<Self> {
        let name = host.strip_suffix(":443").unwrap_or(host).to_ascii_lowercase();
        let is_azure = ["azurecr.io", "azurecr.cn", "azurecr.us"].iter().any(|suffix| {
            let label = name.strip_suffix(suffix).and_then(|rest| rest.strip_suffix('.'));
            label.is_some_and(|label| label.split('.').all(is_label))
        });
        let google = ["gcr.io", "us.gcr.io", "eu.gcr.io", "asia.gcr.io"];
        let is_google = google.contains(&name.as_str())
            || name.strip_suffix("-docker.pkg.dev").is_some_and(is_label);
        match (ecr::AwsLocation::of_host(&name), is_azure, is_google) {
            (Some(_), _, _) => Some(Self::AwsEcr),
            (None, true, _) => Some(Self::Acr),
            (None, false, true) => Some(Self::Gcr),
            (None, false, false) => None,
        }
    }

    /// Returns true if the stored credentials must be exchanged rather than sent as they are.
    #[must_use]
    pub fn requires_exchange(self, username: &str) -> bool {
        match self {
            Self::DockerV2 => false,
            Self::AwsEcr => username != names::AWS_PASSWORD,
            Self::Acr => [names::AZURE_MANAGED, names::AZURE_FEDERATED].contains(&username),
            Self::Gcr => username == names::GOOGLE_MACHINE,
        }
    }

    /// Returns true if this user's password is a token that expires within hours.
    #[must_use]
    pub fn is_session_user(self, username: &str) -> bool {
        match self {
            Self::DockerV2 => false,
            Self::AwsEcr => username == names::AWS_PASSWORD,
            Self::Acr => username == acr::REFRESH_USER,
            // Google's credential helpers use names such as `_dcgcr_VERSION_token`.
            Self::Gcr => username == names::GOOGLE_TOKEN || username.ends_with("_token"),
        }
    }

    /// Returns true if the exchange uses this machine's identity.
    #[must_use]
    pub fn uses_machine_identity(self, username: &str, password: &Password) -> bool {
        let is_auto = username == names::AWS_AUTO || password.expose() == names::AWS_AUTO;
        match self {
            Self::AwsEcr => username == names::AWS_ROLE || is_auto,
            Self::DockerV2 | Self::Acr | Self::Gcr => self.requires_exchange(username),
        }
    }
}

/// Returns true for a valid lowercase DNS label.
fn is_label(text: &str) -> bool {
    !text.is_empty()
        && !text.starts_with('-')
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}

/// The input of a credential exchange.
#[derive(Debug, Clone)]
pub struct LoginRequest {
    pub kind: Kind,
    /// The registry, with its stored credentials.
    pub endpoint: crate::Endpoint,
    pub now: Timestamp,
}

/// The result of a credential exchange.
#[derive(Debug, Clone)]
pub struct TemporaryCredentials {
    pub username: String,
    pub password: Password,
    pub expires_at: Timestamp,
}

impl Client {
    /// Obtains temporary credentials. The caller decides whether this machine's identity may be
    /// used.
    ///
    /// # Errors
    /// [`Error::AuthFailed`], with the missing permission or setting, if the provider rejects the
    /// request.
    pub async fn exchange_credentials(
        &self,
        order: &LoginRequest,
    ) -> Result<TemporaryCredentials, Error> {
        let options = &self.shared().options;
        let deadline = Instant::now() + options.operation_deadline;
        let mut backoff = Backoff::new(options, options.retries_max, deadline);
        loop {
            match self.exchange_credentials_once(order, deadline).await {
                Ok(pass) => return Ok(pass),
                Err(error) => backoff.wait(error).await?,
            }
        }
    }

    /// Returns the keys of this machine's AWS role, for use with another AWS service. `needs`
    /// describes the required permissions for the error message.
    ///
    /// # Errors
    /// The machine has no role, or the credential service is unreachable.
    pub async fn machine_keys(
        &self,
        region: &str,
        needs: &str,
        now: Timestamp,
    ) -> Result<Keys, Error> {
        let options = &self.shared().options;
        let deadline = Instant::now() + options.operation_deadline;
        let context = LoginContext { web: &self.shared().web, proxy: None, options, deadline, now };
        aws::machine_role_keys(&context, &ecr::AwsLocation::in_region(region), needs).await
    }

    fn exchange_credentials_once<'a>(
        &'a self,
        order: &'a LoginRequest,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<TemporaryCredentials, Error>> {
        // Boxed so that crates that await this future do not each compile all providers again.
        Box::pin(async move {
            let Credential::Basic { username, password } = &order.endpoint.credential else {
                let what = "a username is required to log in".into();
                return Err(Error::AuthFailed { host: order.endpoint.host.clone(), what });
            };
            let options = &self.shared().options;
            let is_own = Kind::of_host(&order.endpoint.host) == Some(order.kind)
                || options.identity_hosts.contains(&order.endpoint.host);
            if order.kind.uses_machine_identity(username, password) && !is_own {
                let what = "this machine's identity is used only for the provider's own registries; \
                     add other hosts to the identity_hosts setting";
                return Err(Error::AuthFailed {
                    host: order.endpoint.host.clone(),
                    what: what.into(),
                });
            }
            let (web, proxy) = (&self.shared().web, order.endpoint.proxy.as_ref());
            let context = LoginContext { web, proxy, options, deadline, now: order.now };
            match order.kind {
                Kind::DockerV2 => Err(Error::Setup(
                    "docker_v2 credentials are used as stored and cannot be exchanged".into(),
                )),
                Kind::AwsEcr => {
                    ecr::exchange(&context, &order.endpoint.host, username, password).await
                }
                Kind::Acr => {
                    let session = Session::open(self.shared(), &order.endpoint, deadline).await?;
                    acr::exchange(&context, &session, username, password).await
                }
                Kind::Gcr => gcr::exchange(&context, password).await,
            }
        })
    }
}

/// The state that every provider's exchange needs.
struct LoginContext<'a> {
    web: &'a ProviderClient,
    /// The registry's proxy.
    proxy: Option<&'a crate::Proxy>,
    options: &'a crate::Options,
    deadline: Instant,
    now: Timestamp,
}

impl LoginContext<'_> {
    /// Sends a request to a provider's service, through the registry's proxy if it has one.
    async fn call_service(
        &self,
        request: web::ProviderRequest<'_>,
    ) -> Result<web::ProviderResponse, Error> {
        self.web.call_service(self.proxy, request, self.deadline).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_is_detected_from_the_host() {
        let check = |host: &str, expect: Option<Kind>| {
            assert_eq!(Kind::of_host(host), expect, "{host}");
        };
        check("123456789012.dkr.ecr.us-east-1.amazonaws.com", Some(Kind::AwsEcr));
        check("123456789012.DKR.ecr.us-east-1.amazonaws.com:443", Some(Kind::AwsEcr));
        check("public.ecr.aws", Some(Kind::AwsEcr));
        check("shop.azurecr.io", Some(Kind::Acr));
        check("shop-h4x2.azurecr.io", Some(Kind::Acr));
        check("shop.westeurope.data.azurecr.io", Some(Kind::Acr));
        check("shop.azurecr.cn", Some(Kind::Acr));
        check("gcr.io", Some(Kind::Gcr));
        check("eu.gcr.io", Some(Kind::Gcr));
        check("europe-west4-docker.pkg.dev", Some(Kind::Gcr));
        for host in [
            "123456789012.dkr.ecr.us-east-1.amazonaws.com.example",
            "123456789012.dkr.ecr.us-east-1.amazonaws.com:5000",
            "12345.dkr.ecr.us-east-1.amazonaws.com",
            "x.123456789012.dkr.ecr.us-east-1.amazonaws.com",
            "azurecr.io",
            "shopazurecr.io",
            "shop.azurecr.io.example",
            "evilgcr.io",
            "gcr.io.example",
            "a.b-docker.pkg.dev",
            "docker.pkg.dev",
            "ghcr.io",
            "docker.io",
            "127.0.0.1:5000",
            "",
        ] {
            check(host, None);
        }
    }

    #[test]
    fn stored_credentials_select_the_exchange() {
        let of = |kind: Kind, username: &str, password: &str| {
            let password = Password::new(password.to_owned());
            (kind.requires_exchange(username), kind.uses_machine_identity(username, &password))
        };
        assert_eq!(of(Kind::AwsEcr, "AKIDEXAMPLE", "secret"), (true, false));
        assert_eq!(of(Kind::AwsEcr, "awsauto", "awsauto"), (true, true));
        assert_eq!(of(Kind::AwsEcr, "x", "awsauto"), (true, true));
        assert_eq!(of(Kind::AwsEcr, "_iam_role", "arn:aws:iam::1:role/x"), (true, true));
        assert_eq!(of(Kind::AwsEcr, "AWS", "12 hours"), (false, false));
        assert_eq!(of(Kind::Acr, "app-id", "secret"), (false, false));
        assert_eq!(of(Kind::Acr, "_managed_identity", ""), (true, true));
        assert_eq!(of(Kind::Gcr, "_json_key", "{}"), (false, false));
        assert_eq!(of(Kind::Gcr, "_workload_identity", ""), (true, true));
        assert_eq!(of(Kind::DockerV2, "awsauto", "awsauto"), (false, false));
    }
}
