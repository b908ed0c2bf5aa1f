//! A registry endpoint in the form that is sent to a remote worker. The registry client's own types
//! are not serializable, so that they cannot reach a response by accident.

use crate::images::pipeline::unusable;
use crate::runtime::fault::Fault;
use kedge_registry::login::Kind;
use kedge_registry::{
    Client, Credential, EgressRule, Endpoint, Mirror, Password, PlainHttp, Proxy,
};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Access {
    host: String,
    login: Login,
    tls_verify: bool,
    explicit_host: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_for_tenant: bool,
    requires_tls: bool,
    roots: Vec<Vec<u8>>,
    /// URL with credentials.
    proxy: Option<String>,
    token_hosts: Vec<String>,
    repositories: String,
    /// Each mirror with its repository prefix.
    mirrors: Vec<(String, Self)>,
}

#[derive(Serialize, Deserialize)]
enum Login {
    Anonymous,
    Basic(String, String),
    Identity(String),
    Token(String),
}

/// Replaces cloud keys with tokens for one repository.
pub(super) async fn without_cloud_keys(
    client: &Client,
    mut endpoint: Endpoint,
    repository: &str,
) -> Result<Endpoint, Fault> {
    exchange(client, &mut endpoint, repository).await?;
    for mut mirror in std::mem::take(&mut endpoint.mirrors) {
        let path = format!("{}/{repository}", mirror.prefix);
        match exchange(client, &mut mirror.endpoint, path.trim_start_matches('/')).await {
            Ok(()) => endpoint.mirrors.push(mirror),
            Err(error) => tracing::warn!(%error, "failed to get credentials for registry mirror"),
        }
    }
    Ok(endpoint)
}

/// A node sends Google key files and the secrets of Azure service principals to the registry as they
/// are stored. AWS keys and machine identities have already been exchanged.
async fn exchange(client: &Client, endpoint: &mut Endpoint, repository: &str) -> Result<(), Fault> {
    if let Credential::Basic { username, .. } = &endpoint.credential
        && (username.starts_with("_json_key") || Kind::of_host(&endpoint.host) == Some(Kind::Acr))
    {
        let token = client.pull_token(endpoint, repository).await?;
        endpoint.credential = Credential::Token { token };
    }
    Ok(())
}

impl From<Endpoint> for Access {
    fn from(endpoint: Endpoint) -> Self {
        let text = |secret: Password| secret.expose().to_owned();
        let mirror = |Mirror { endpoint, prefix }| (prefix, endpoint.into());
        Self {
            host: endpoint.host,
            login: match endpoint.credential {
                Credential::Anonymous => Login::Anonymous,
                Credential::Basic { username, password } => Login::Basic(username, text(password)),
                Credential::Identity { token } => Login::Identity(text(token)),
                Credential::Token { token } => Login::Token(text(token)),
            },
            tls_verify: endpoint.tls_verify,
            is_for_tenant: matches!(endpoint.egress, EgressRule::TenantHost(_)),
            explicit_host: match endpoint.egress {
                EgressRule::PublicOnly => None,
                EgressRule::ExplicitHost(host) | EgressRule::TenantHost(host) => Some(host),
            },
            requires_tls: endpoint.plain_http == PlainHttp::Never,
            roots: endpoint.roots.to_vec(),
            proxy: endpoint.proxy.map(|proxy| proxy.url_with_login().into()),
            token_hosts: endpoint.token_hosts,
            repositories: endpoint.repositories,
            mirrors: endpoint.mirrors.into_iter().map(mirror).collect(),
        }
    }
}

impl Access {
    pub(super) fn endpoint(self) -> Result<Endpoint, Fault> {
        let proxy = self.proxy.as_deref().map(Proxy::parse_with_login).transpose();
        let mirror =
            |(prefix, access): (String, Self)| Ok(Mirror { endpoint: access.endpoint()?, prefix });
        Ok(Endpoint {
            host: self.host,
            credential: match self.login {
                Login::Anonymous => Credential::Anonymous,
                Login::Basic(username, text) => {
                    Credential::Basic { username, password: text.into() }
                }
                Login::Identity(text) => Credential::Identity { token: text.into() },
                Login::Token(text) => Credential::Token { token: text.into() },
            },
            tls_verify: self.tls_verify,
            egress: match self.explicit_host {
                Some(host) if self.is_for_tenant => EgressRule::TenantHost(host),
                Some(host) => EgressRule::ExplicitHost(host),
                None => EgressRule::PublicOnly,
            },
            plain_http: if self.requires_tls { PlainHttp::Never } else { PlainHttp::WhenInsecure },
            roots: self.roots.into(),
            proxy: proxy.map_err(|what| unusable(("proxy".into(), what.into())))?,
            token_hosts: self.token_hosts,
            repositories: self.repositories,
            mirrors: self.mirrors.into_iter().map(mirror).collect::<Result<_, Fault>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_gets_the_connection_rules_of_the_node() {
        let mirror = Mirror { endpoint: Endpoint::anonymous("m.test"), prefix: "hub".into() };
        let sent = Endpoint {
            credential: Credential::Token { token: "t".to_owned().into() },
            tls_verify: false,
            plain_http: PlainHttp::Never,
            roots: vec![vec![1, 2]].into(),
            proxy: Some(Proxy::parse("p.test:3128").unwrap().with_login("u", "p/@:%")),
            token_hosts: vec!["t.test".into()],
            repositories: "team/*".into(),
            mirrors: vec![mirror],
            ..Endpoint::explicit("r.test")
        };
        let json = serde_json::json!(Access::from(sent.clone()));
        let received = serde_json::from_value::<Access>(json).unwrap().endpoint().unwrap();
        assert_eq!(format!("{received:?}"), format!("{sent:?}"));
        assert_eq!(received.proxy, sent.proxy);
    }
}
