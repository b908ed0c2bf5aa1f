//! Generates the Kubernetes configuration for an admission webhook, for `kedgectl` and the console.

use super::address::{KEY_IN_HEADER, PATH_ANNOTATION, WebhookAddress, agent_path};
use super::{AdmissionRule, AdmissionWebhook};
use crate::anchore::users::Secret;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Maximum webhook timeout that Kubernetes allows, in seconds.
const TIMEOUT_S_MAX: u32 = 30;
/// The Service that `install agent` creates by default.
const AGENT_SERVICE: &str = "kedge-agent";
const HTTPS_PORT: u16 = 443;

const TIMEOUT_S_DEFAULT: u32 = 10;

/// Returns true if `name` has only the characters of a Kubernetes namespace.
fn is_namespace(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    !name.is_empty() && name.chars().all(is_plain)
}

/// The settings with which Kubernetes calls a webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = AdmissionRegistration))]
#[serde(deny_unknown_fields)]
pub struct ManifestOptions {
    /// URL at which Kubernetes reaches the nodes or their agent.
    pub url: String,
    /// Treats `url` as an agent, even if it is not the agent's default Service.
    #[serde(rename = "agent")]
    pub is_agent: bool,
    /// Base64 of the CA certificate; empty for public CAs.
    pub ca_base64: String,
    /// How long Kubernetes waits for a response, in seconds.
    #[serde(rename = "timeout_seconds")]
    pub timeout_s: u32,
    /// Allows all pods while the webhook is unreachable.
    pub fail_open: bool,
    /// Namespaces to exempt in addition to `kube-system`.
    pub exempt: Vec<String>,
    /// Whether the configuration is a kubeconfig for the `ImagePolicyWebhook` admission plugin.
    #[serde(rename = "image_policy")]
    pub is_image_policy: bool,
    /// Whether the cluster may have a mutating webhook, which the configuration must then replace.
    #[serde(rename = "mutating")]
    pub has_mutating: bool,
}

impl ManifestOptions {
    /// Returns the default options.
    #[must_use]
    pub fn new(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            is_agent: false,
            ca_base64: String::new(),
            timeout_s: TIMEOUT_S_DEFAULT,
            fail_open: false,
            exempt: vec!["kedge".to_owned()],
            is_image_policy: false,
            has_mutating: false,
        }
    }

    /// Returns the options from which the renewal of a webhook starts. If none are stored, it is
    /// unknown whether a rule has ever pinned tags.
    #[must_use]
    pub fn of(webhook: &AdmissionWebhook, default_url: &str) -> Self {
        let unknown = || Self { has_mutating: true, ..Self::new(default_url) };
        webhook.registration.clone().unwrap_or_else(unknown)
    }

    /// Fails with a message if Kubernetes would reject the options.
    pub fn check(&self) -> Result<(), String> {
        let host = self.url.split_once("://").map(|(_, rest)| rest).unwrap_or_default();
        if host.is_empty() || host.contains(['?', '#', '@', ' ']) {
            return Err(
                "the webhook's URL must have the form https://HOST[:PORT][/PATH]".to_owned()
            );
        }
        if !(1..=TIMEOUT_S_MAX).contains(&self.timeout_s) {
            return Err(format!("the timeout must be between 1 and {TIMEOUT_S_MAX} seconds"));
        }
        if let Some(name) = self.exempt.iter().find(|name| !is_namespace(name)) {
            return Err(format!("'{name}' is not a valid namespace name"));
        }

        let is_base64 = |c: char| c.is_ascii_alphanumeric() || "+/=".contains(c);
        if !self.ca_base64.chars().all(is_base64) {
            return Err("ca_base64 is not valid base64".to_owned());
        }
        Ok(())
    }

    /// Returns the options to store after a configuration for these rules was generated.
    #[must_use]
    pub fn for_rules(self, rules: &[AdmissionRule]) -> Self {
        Self { has_mutating: self.has_mutating || rules.iter().any(AdmissionRule::pins), ..self }
    }

    /// Returns the configuration as YAML. `webhook` must contain its new key.
    #[must_use]
    pub fn manifest(&self, webhook: &AdmissionWebhook) -> String {
        let endpoint = Endpoint::new(node_path(webhook), self);
        if self.is_image_policy {
            kubeconfig(&endpoint)
        } else {
            manifest(webhook, &endpoint, self)
        }
    }

    /// Returns true if Kubernetes calls an agent, so that the webhook URL does not contain the key.
    #[must_use]
    pub fn calls_agent(&self) -> bool {
        Endpoint::new("", self).is_agent
    }

    /// Returns true if the URL names a Service in the cluster.
    #[must_use]
    pub fn calls_service(&self) -> bool {
        Endpoint::new("", self).service.is_some()
    }

    /// Returns, as a YAML list, the namespaces whose pods must start while the webhook is down.
    fn exempted(&self, base: &str) -> String {
        let mut names = BTreeSet::from(["kube-system"]);
        names.extend(self.exempt.iter().map(String::as_str));
        // The DNS name of an in-cluster Service is `NAME.NAMESPACE.svc`.
        let host = base.split('/').nth(2).unwrap_or_default();
        let labels: Vec<&str> = host.split(['.', ':']).collect();
        if let [_, namespace, "svc", ..] = labels[..] {
            names.insert(namespace);
        }
        names.into_iter().collect::<serde_json::Value>().to_string()
    }
}

fn node_path(webhook: &AdmissionWebhook) -> &str {
    webhook.path.as_ref().map(Secret::expose).unwrap_or_default()
}

/// A Service in the cluster. API servers do not resolve a Service's DNS name, so that name cannot
/// be used in a URL.
struct Service<'a> {
    name: &'a str,
    namespace: &'a str,
    port: u16,
}

impl<'a> Service<'a> {
    /// Parses `https://NAME.NAMESPACE.svc[.cluster.local][:PORT]`.
    fn parse(base: &'a str) -> Option<Self> {
        let authority = base.strip_prefix("https://").filter(|rest| !rest.contains('/'))?;
        let (host, port) = match authority.split_once(':') {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (authority, HTTPS_PORT),
        };
        match host.split('.').collect::<Vec<_>>()[..] {
            [name, namespace, "svc"] | [name, namespace, "svc", .., "local"] => {
                Some(Self { name, namespace, port })
            }
            _ => None,
        }
    }
}

/// The address at which the API server calls a webhook.
struct Endpoint<'a> {
    base: &'a str,
    service: Option<Service<'a>>,
    /// The path that the nodes returned, with the key.
    node_path: &'a str,
    is_agent: bool,
    /// Base64 of the CA certificate; empty for public CAs.
    ca: &'a str,
}

impl<'a> Endpoint<'a> {
    fn new(node_path: &'a str, options: &'a ManifestOptions) -> Self {
        let (base, ca) = (options.url.trim_end_matches('/'), options.ca_base64.as_str());
        let service = Service::parse(base);
        let is_agent =
            options.is_agent || service.as_ref().is_some_and(|it| it.name == AGENT_SERVICE);
        Self { base, service, node_path, is_agent, ca }
    }

    /// Splits the path into its prefix and the key.
    fn split_key(&self) -> (&str, &str) {
        self.node_path.rsplit_once('/').unwrap_or_default()
    }

    fn path(&self, webhook: &AdmissionWebhook) -> String {
        if self.is_agent {
            return agent_path(self.node_path);
        }
        if self.service.is_none() {
            return self.node_path.to_owned();
        }
        let (account, name) = (webhook.account_name.clone(), webhook.name.clone());
        WebhookAddress { account, name, key: self.split_key().1.to_owned() }.service_path()
    }

    /// The content of `clientConfig`.
    fn client_config(&self, path: &str) -> String {
        let target = match &self.service {
            Some(Service { name, namespace, port }) => {
                let (name, namespace, path) = (quoted(name), quoted(namespace), quoted(path));
                format!(
                    "service: {{name: {name}, namespace: {namespace}, port: {port}, path: {path}}}"
                )
            }
            None => format!("url: {}", quoted(&format!("{}{path}", self.base))),
        };
        if self.ca.is_empty() { target } else { format!("{target}\n      caBundle: {}", self.ca) }
    }
}

/// Quotes text as a JSON string, which is also valid YAML.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Resources to validate: pods and every resource with a pod template.
const WORKLOADS: &str = r#"
      - operations: [CREATE, UPDATE]
        apiGroups: [""]
        apiVersions: ["*"]
        resources: [pods, pods/ephemeralcontainers, podtemplates, replicationcontrollers]
      - operations: [CREATE, UPDATE]
        apiGroups: [apps]
        apiVersions: ["*"]
        resources: [daemonsets, deployments, replicasets, statefulsets]
      - operations: [CREATE, UPDATE]
        apiGroups: [batch]
        apiVersions: ["*"]
        resources: [cronjobs, jobs]"#;

/// Resources in which tags are pinned. Only pods are mutated, so workloads such as Deployments stay
/// unchanged.
const PODS: &str = r#"
      - operations: [CREATE, UPDATE]
        apiGroups: [""]
        apiVersions: ["*"]
        resources: [pods, pods/ephemeralcontainers]"#;

fn manifest(
    webhook: &AdmissionWebhook,
    endpoint: &Endpoint<'_>,
    options: &ManifestOptions,
) -> String {
    let validating = configuration(webhook, endpoint, false, options);
    if !webhook.rules.iter().any(AdmissionRule::pins) {
        let removal = if options.has_mutating { empty_mutating(webhook) } else { String::new() };
        return format!("{validating}{removal}");
    }

    let mutating = configuration(webhook, endpoint, true, options);
    // Request reinvocation, because a later webhook may add containers.
    format!("{validating}---\n{mutating}    reinvocationPolicy: IfNeeded\n")
}

/// `kubectl apply` cannot delete an object, and a remaining webhook would have a revoked key.
fn empty_mutating(webhook: &AdmissionWebhook) -> String {
    let object = quoted(&format!("kedge-{}", webhook.name));
    format!(
        "---
# No rule pins tags. This removes the mutating webhook, if there is one.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {object}
webhooks: []
"
    )
}

fn configuration(
    webhook: &AdmissionWebhook,
    endpoint: &Endpoint<'_>,
    is_mutating: bool,
    options: &ManifestOptions,
) -> String {
    let (kind, asked, suffix) =
        if is_mutating { ("Mutating", PODS, "/pin") } else { ("Validating", WORKLOADS, "") };
    let client_config = endpoint.client_config(&format!("{}{suffix}", endpoint.path(webhook)));
    let annotations = if endpoint.is_agent && !is_mutating {
        format!("\n  annotations:\n    {PATH_ANNOTATION}: {}", quoted(endpoint.node_path))
    } else {
        String::new()
    };
    let (policy, timeout) = (if options.fail_open { "Ignore" } else { "Fail" }, options.timeout_s);
    let exempted = options.exempted(endpoint.base);
    let object = quoted(&format!("kedge-{}", webhook.name));
    format!(
        r#"apiVersion: admissionregistration.k8s.io/v1
kind: {kind}WebhookConfiguration
metadata:
  name: {object}{annotations}
webhooks:
  - name: images.admission.kedge
    clientConfig:
      {client_config}
    rules:{asked}
    # Exempt the namespaces that must start while this webhook is down.
    namespaceSelector:
      matchExpressions:
        - {{key: kubernetes.io/metadata.name, operator: NotIn, values: {exempted}}}
    failurePolicy: {policy}
    timeoutSeconds: {timeout}
    sideEffects: NoneOnDryRun
    admissionReviewVersions: [v1]
"#
    )
}

/// Passes the key as a bearer token, so that API server errors do not reveal it.
fn kubeconfig(endpoint: &Endpoint<'_>) -> String {
    let ca = if endpoint.ca.is_empty() {
        String::new()
    } else {
        format!("\n      certificate-authority-data: {}", endpoint.ca)
    };
    let (path, key) = endpoint.split_key();
    let (url, key) = (quoted(&format!("{}{path}/{KEY_IN_HEADER}", endpoint.base)), quoted(key));
    format!(
        r#"apiVersion: v1
kind: Config
clusters:
  - name: kedge
    cluster:
      server: {url}{ca}
users:
  - name: api-server
    user: {{token: {key}}}
contexts:
  - name: kedge
    context: {{cluster: kedge, user: api-server}}
current-context: kedge
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "/kedge/v1/admission/Team_A/prod/kwh_Secret";

    fn printed(base: &str, agent: bool) -> String {
        let webhook = serde_json::json!({"name": "prod", "account_name": "Team_A", "unmatched": "allow",
            "rules": [{"name": "all", "pin": "on"}],
            "created_at": "2026-01-01T00:00:00Z", "last_updated": "2026-01-01T00:00:00Z"});
        let options = ManifestOptions { is_agent: agent, ..ManifestOptions::new(base) };
        manifest(
            &serde_json::from_value(webhook).unwrap(),
            &Endpoint::new(PATH, &options),
            &options,
        )
    }

    #[test]
    fn webhook_namespaces_are_exempt() {
        for (url, names) in [
            ("https://kedge.example.com/a", r#"["kedge","kube-system"]"#),
            ("https://agent.security.svc:443/a", r#"["kedge","kube-system","security"]"#),
        ] {
            let text = printed(url, false);
            assert!(text.contains(&format!("NotIn, values: {names}}}\n")), "{text}");
        }
        assert!(is_namespace("kedge") && !is_namespace("team-*"));
    }

    #[test]
    fn an_agent_is_called_as_a_service_without_the_key() {
        for (base, agent, service) in [
            (
                "https://kedge-agent.kedge.svc",
                false,
                r#""kedge-agent", namespace: "kedge", port: 443"#,
            ),
            ("https://a.b.svc.cluster.local:8443", true, r#""a", namespace: "b", port: 8443"#),
        ] {
            let (text, path) = (printed(base, agent), agent_path(PATH));
            for suffix in ["", "/pin"] {
                let line = format!("service: {{name: {service}, path: \"{path}{suffix}\"}}\n");
                assert!(text.contains(&line), "{text}");
            }
            let with_key: Vec<&str> = text.lines().filter(|line| line.contains("kwh")).collect();
            assert_eq!(with_key, [format!("    admission.kedge/path: \"{PATH}\"")]);
        }
    }

    #[test]
    fn nodes_are_called_by_url_or_as_a_service_with_an_encoded_path() {
        let text = printed("https://a.b.svc.example.com", false);
        assert!(text.contains(&format!("url: \"https://a.b.svc.example.com{PATH}\"\n")), "{text}");
        let text = printed("https://kedge.kedge.svc:8228", false);
        let path = "/kedge/v1/admission/x-5465616d5f41/prod/kwh-536563726574";
        assert!(text.contains(&format!("port: 8228, path: \"{path}\"}}")), "{text}");
    }

    #[test]
    fn the_kubeconfig_has_the_key_as_a_token() {
        let text = kubeconfig(&Endpoint::new(PATH, &ManifestOptions::new("https://node")));
        assert!(text.contains(r#"server: "https://node/kedge/v1/admission/Team_A/prod/bearer""#));
        assert!(text.contains(r#"user: {token: "kwh_Secret"}"#), "{text}");
    }
}
