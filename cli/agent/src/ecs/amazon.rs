//! ECS API requests and role credentials.

use crate::limits::{
    CONNECT_TIMEOUT, ECS_BYTES_MAX, ECS_PAGES_MAX, REASON_CHARS_MAX, REPORT_TIMEOUT,
};
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{HeaderMap, Method};
use kedge_egress::signature::{Keys, Scope, Signable, sign};
use kedge_egress::{Client, Fault, Reach, Trust};
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use url::Url;

/// The role session name. It appears in AWS logs for requests made with the role.
const SESSION_NAME: &str = "kedge-agent";
/// How long an assumed role's keys are cached. They expire after an hour.
const KEYS_LIFE: Duration = Duration::from_secs(45 * 60);
/// How long the machine's keys are cached. They are rotated long before they expire.
const OWN_KEYS_LIFE: Duration = Duration::from_secs(5 * 60);

/// A future for the agent's own keys in a region.
pub type MachineKeys = BoxFuture<'static, Result<Keys, String>>;
/// Provides the agent's keys for a region. Called again every few minutes.
pub type KeyProvider = Arc<dyn Fn(String) -> MachineKeys + Send + Sync>;

/// AWS endpoint overrides. `None` uses the default endpoint.
#[derive(Debug, Clone, Default)]
pub struct Addresses {
    pub ecs: Option<Url>,
    /// STS, which issues the keys of roles.
    pub sts: Option<Url>,
}

/// A failed AWS request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The client or its settings are invalid.
    #[error("{0}")]
    Setup(String),
    #[error("failed to get AWS credentials: {0}")]
    Keys(String),
    /// The connection failed or was interrupted.
    #[error("{server} cannot be reached: {what}")]
    Unreachable { server: String, what: String },
    /// AWS returned an error or an unexpected response.
    #[error("{action}: {what}")]
    Refused {
        /// The API action.
        action: String,
        what: String,
    },
}

/// A region and the role used to poll it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Account {
    pub(super) region: String,
    pub(super) role: Option<String>,
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.region)?;
        match &self.role {
            // Omit the external ID, which is a secret shared with the role's owner.
            Some(role) => write!(f, " as {}", role.split(';').next().unwrap_or_default()),
            None => Ok(()),
        }
    }
}

/// The AWS client.
pub(super) struct Amazon {
    http: Client,
    addresses: Addresses,
    own: KeyProvider,
    keys: Mutex<HashMap<Account, (Instant, Arc<Keys>)>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Next {
    next_token: Option<String>,
}

/// Returns the DNS suffix of a region's services.
fn domain(region: &str) -> &'static str {
    if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" }
}

fn address(set: Option<&Url>, service: &str, region: &str) -> Result<Url, Error> {
    let is_region =
        region.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    if region.is_empty() || !is_region {
        return Err(Error::Setup(format!("invalid AWS region '{region}'")));
    }
    match set {
        Some(url) => Ok(url.clone()),
        None => Url::parse(&format!("https://{service}.{region}.{}/", domain(region)))
            .map_err(|error| Error::Setup(error.to_string())),
    }
}

/// Returns an element's text from an STS response, in which element names are unique.
fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split_once(&format!("</{name}>")).map(|(value, _)| value.trim())
}

/// Parses an AWS error response in JSON or XML.
fn refusal(action: &str, status: u16, body: &[u8]) -> Error {
    let json = serde_json::from_slice::<Value>(body).unwrap_or_default();
    let text = std::str::from_utf8(body).unwrap_or_default();
    let message = json["message"].as_str().or(json["Message"].as_str());
    let message = message.or_else(|| element(text, "Message")).unwrap_or_default();
    let kind = json["__type"].as_str().or_else(|| element(text, "Code")).unwrap_or_default();
    let kind = kind.rsplit('#').next().unwrap_or_default();
    let what: String =
        format!("status {status} {kind} {message}").chars().take(REASON_CHARS_MAX).collect();
    Error::Refused { action: action.to_owned(), what: what.trim().to_owned() }
}

impl Amazon {
    pub(super) fn new(addresses: Addresses, own: KeyProvider) -> Result<Self, Error> {
        let options = kedge_egress::Options {
            user_agent: concat!("kedge-agent/", env!("CARGO_PKG_VERSION")).to_owned(),
            // Any address is allowed, because the operator configures the endpoints.
            reach: Reach::Anywhere { proxy: None },
            trust: Trust::Roots(Vec::new()),
            connect_timeout: CONNECT_TIMEOUT,
            read_timeout: REPORT_TIMEOUT,
        };
        let http = Client::new(&options).map_err(|error| Error::Setup(error.to_string()))?;
        Ok(Self { http, addresses, own, keys: Mutex::default() })
    }

    async fn send(
        &self,
        url: &Url,
        scope: &Scope<'_>,
        mut headers: HeaderMap,
        body: Vec<u8>,
        keys: &Keys,
    ) -> Result<(u16, Vec<u8>), Error> {
        let server = kedge_egress::label(url);
        let unreachable =
            |fault: Fault| Error::Unreachable { server: server.clone(), what: fault.what };
        let now = jiff::Timestamp::now().as_millisecond();
        let signable = Signable { method: Method::POST.as_str(), url, body: &body };
        sign(&mut headers, &signable, scope, keys, now).ok_or_else(|| {
            Error::Keys("the access key is not a valid HTTP header value".to_owned())
        })?;
        let request = self.http.request(Method::POST, url).await.map_err(&unreachable)?;
        let sent = request.headers(headers).body(body).send().await;
        let mut response = sent.map_err(|error| unreachable(self.http.fault(url, &error)))?;
        let (status, mut bytes) = (response.status().as_u16(), Vec::new());
        while let Some(chunk) =
            response.chunk().await.map_err(|error| unreachable(Fault::of(&error)))?
        {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > ECS_BYTES_MAX {
                let what = format!("the response exceeds the limit of {ECS_BYTES_MAX} bytes");
                return Err(Error::Refused { action: server, what });
            }
        }
        Ok((status, bytes))
    }

    /// Returns the keys for an account: the agent's own keys, or the keys of the role that the
    /// agent assumes.
    async fn keys(&self, account: &Account) -> Result<Arc<Keys>, Error> {
        let life = if account.role.is_some() { KEYS_LIFE } else { OWN_KEYS_LIFE };
        let known = self.keys.lock().get(account).cloned();
        if let Some((made_at, keys)) = known
            && made_at.elapsed() < life
        {
            return Ok(keys);
        }
        let own = (self.own)(account.region.clone()).await.map_err(Error::Keys)?;
        let keys = match &account.role {
            Some(role) => self.assume_role(&account.region, role, &own).await?,
            None => own,
        };
        let keys = Arc::new(keys);
        self.keys.lock().insert(account.clone(), (Instant::now(), Arc::clone(&keys)));
        Ok(keys)
    }

    async fn assume_role(&self, region: &str, role: &str, own: &Keys) -> Result<Keys, Error> {
        let url = address(self.addresses.sts.as_ref(), "sts", region)?;
        let (arn, external) = role.split_once(';').unwrap_or((role, ""));
        let mut form = Url::parse("form:").map_err(|error| Error::Setup(error.to_string()))?;
        form.query_pairs_mut()
            .append_pair("Action", "AssumeRole")
            .append_pair("Version", "2011-06-15")
            .append_pair("RoleArn", arn)
            .append_pair("RoleSessionName", SESSION_NAME);
        if !external.is_empty() {
            form.query_pairs_mut().append_pair("ExternalId", external);
        }
        let body = form.query().unwrap_or_default().as_bytes().to_vec();
        let mut headers = HeaderMap::new();
        let kind = HeaderValue::from_static("application/x-www-form-urlencoded; charset=utf-8");
        headers.insert(CONTENT_TYPE, kind);
        let scope = Scope { region, service: "sts" };
        let (status, answer) = self.send(&url, &scope, headers, body, own).await?;
        let text = std::str::from_utf8(&answer).unwrap_or_default();
        let value = |name: &str| element(text, name).filter(|value| !value.is_empty());
        match (value("AccessKeyId"), value("SecretAccessKey"), value("SessionToken")) {
            (Some(id), Some(secret), Some(session)) if status == 200 => Ok(Keys {
                id: id.to_owned(),
                secret: secret.to_owned().into(),
                session: Some(session.to_owned().into()),
            }),
            _ => Err(refusal(&format!("AssumeRole {arn}"), status, &answer)),
        }
    }

    async fn call(&self, account: &Account, action: &str, about: &Value) -> Result<Value, Error> {
        let url = address(self.addresses.ecs.as_ref(), "ecs", &account.region)?;
        let keys = self.keys(account).await?;
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-amz-json-1.1"));
        let target = HeaderValue::from_str(&format!("AmazonEC2ContainerServiceV20141113.{action}"));
        headers.insert("x-amz-target", target.map_err(|error| Error::Setup(error.to_string()))?);
        let scope = Scope { region: &account.region, service: "ecs" };
        let body = about.to_string().into_bytes();
        let (status, answer) = self.send(&url, &scope, headers, body, &keys).await?;
        if status != 200 {
            // The keys may have been revoked, so fetch new ones for the next attempt.
            self.keys.lock().remove(account);
            return Err(refusal(action, status, &answer));
        }
        serde_json::from_slice(&answer)
            .map_err(|error| Error::Refused { action: action.to_owned(), what: error.to_string() })
    }

    /// Calls a paginated list action and returns all names.
    pub(super) async fn list(
        &self,
        account: &Account,
        action: &str,
        field: &str,
        about: &Value,
    ) -> Result<Vec<String>, Error> {
        let (mut names, mut about) = (Vec::new(), about.clone());
        for _ in 0..ECS_PAGES_MAX {
            let mut page = self.call(account, action, &about).await?;
            names.extend(read::<Vec<String>>(action, page[field].take())?);
            let Next { next_token } = read(action, page)?;
            let Some(next) = next_token.filter(|next| !next.is_empty()) else { return Ok(names) };
            about["nextToken"] = next.into();
        }
        let what = format!("the list exceeds the limit of {ECS_PAGES_MAX} pages");
        Err(Error::Refused { action: action.to_owned(), what })
    }

    /// Calls a describe action and returns the items in `field`.
    pub(super) async fn describe<T: DeserializeOwned>(
        &self,
        account: &Account,
        action: &str,
        field: &str,
        about: &Value,
    ) -> Result<Vec<T>, Error> {
        let mut answer = self.call(account, action, about).await?;
        read(action, answer[field].take())
    }
}

fn read<T: DeserializeOwned>(action: &str, value: Value) -> Result<T, Error> {
    serde_json::from_value(value)
        .map_err(|error| Error::Refused { action: action.to_owned(), what: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regions_have_their_own_addresses() {
        let of = |region: &str| address(None, "ecs", region).map(|url| url.to_string());
        assert_eq!(of("eu-central-1").unwrap(), "https://ecs.eu-central-1.amazonaws.com/");
        assert_eq!(of("cn-north-1").unwrap(), "https://ecs.cn-north-1.amazonaws.com.cn/");
        for bad in ["", "a.example/", "EU"] {
            assert!(of(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn errors_include_the_aws_message() {
        let json = br#"{"__type":"com.x#AccessDeniedException","message":"no ecs:ListTasks"}"#;
        let message = refusal("ListTasks", 400, json).to_string();
        assert_eq!(message, "ListTasks: status 400 AccessDeniedException no ecs:ListTasks");
        let xml = b"<Error><Code>AccessDenied</Code><Message>no</Message></Error>";
        assert_eq!(
            refusal("AssumeRole x", 403, xml).to_string(),
            "AssumeRole x: status 403 AccessDenied no"
        );
    }
}
