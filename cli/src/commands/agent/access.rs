//! Loads Kubernetes API credentials from the pod's service account or from a kubeconfig.

use super::kubeconfig_types;
use super::login::{self, field, is_true, items};
use crate::exit::Failure;
use crate::ui::Ui;
use crate::{environment, foreign, input, node};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_agent::kubernetes::{Access, Impersonation, Login, Secret};
use kedge_catalogers::yaml::{self, Yaml};
use kedge_egress::Proxy;
use std::path::Path;
use url::Url;

/// Directory in which Kubernetes mounts the service account's credentials.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Returns the pod's service account credentials and its namespace.
pub(super) fn from_pod() -> Result<(Access, String), Failure> {
    let (host, port) = ("KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT");
    let (Some(host), Some(port)) = (environment::get(host), environment::get(port)) else {
        return Err(Failure::usage("not running in a Kubernetes pod")
            .hint("pass --kubeconfig, for example ~/.kube/config"));
    };
    foreign::warn_about(
        &["KUBECONFIG"],
        "without --kubeconfig, the agent watches its pod's cluster",
    );

    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let folder = Path::new(ACCOUNT);
    let namespace = std::fs::read_to_string(folder.join("namespace")).unwrap_or_default();
    let access = Access {
        server: Url::parse(&format!("https://{host}:{port}")).map_err(Failure::error)?,
        login: Login::Static { token: Some(Secret::File(folder.join("token"))), certificate: None },
        certificates: node::certificates(&folder.join("ca.crt"))?,
        insecure: false,
        proxy: None,
        impersonation: None,
    };
    Ok((access, namespace.trim().to_owned()))
}

/// Loads credentials from a kubeconfig.
pub(super) fn from_kubeconfig(
    ui: Ui,
    path: &Path,
    context: Option<&str>,
) -> Result<Access, Failure> {
    let bytes = input::text(path)?;
    let fault = |what: String| Failure::usage(format!("{}: {what}", path.display()));
    let text = std::str::from_utf8(&bytes).map_err(|_| fault("not valid UTF-8".to_owned()))?;
    let config = yaml::document(text).map_err(|error| fault(error.to_string()))?;
    let mut warn = |text: &str| ui.warn(&format!("{}: {text}", path.display()));
    read(&config, path.parent().unwrap_or(Path::new("")), context, &mut warn).map_err(fault)
}

/// Finds the entry called `name` in a kubeconfig list.
fn named<'a>(
    config: &'a Yaml<'a>,
    list: &str,
    kind: &str,
    name: &str,
) -> Result<&'a Yaml<'a>, String> {
    let items = config.get(list).map(Yaml::items).unwrap_or_default();
    let found = items.iter().find(|item| item.field("name") == Some(name));
    found.and_then(|item| item.get(kind)).ok_or_else(|| format!("{kind} '{name}' not found"))
}

/// An unsupported field only causes a warning, because the connection may work without it.
fn read(
    config: &Yaml<'_>,
    folder: &Path,
    context: Option<&str>,
    warn: &mut dyn FnMut(&str),
) -> Result<Access, String> {
    kubeconfig_types::check(config)?;

    let name = context.or_else(|| config.field("current-context")).unwrap_or_default();
    let context = named(config, "contexts", "context", name)?;
    let cluster =
        named(config, "clusters", "cluster", context.field("cluster").unwrap_or_default())?;
    let user = named(config, "users", "user", context.field("user").unwrap_or_default())?;
    let server = cluster.field("server").unwrap_or_default();
    let server = Url::parse(server).map_err(|error| format!("server '{server}': {error}"))?;
    let certificates = certificates(cluster, folder)?;
    let login = login::read(user, cluster, folder)?;
    let insecure = is_true(cluster, "insecure-skip-tls-verify");
    if insecure && !certificates.is_empty() {
        warn("the certificate authority is ignored, because insecure-skip-tls-verify is true");
    }
    if let Some(text) = login::ignored_credentials(user, &server) {
        warn(text);
    }
    if login::has_auth_provider(user) {
        warn(
            "auth-provider is not supported and is ignored; use a token, certificate or exec plugin",
        );
    }
    if field(cluster, "tls-server-name").is_some_and(|name| Some(name) != server.host_str()) {
        warn(
            "tls-server-name is not supported, so TLS uses the host in 'server'; if the connection \
             fails, put that name in 'server', or use 'kubectl proxy'",
        );
    }
    let proxy = field(cluster, "proxy-url").map(Proxy::parse_with_login).transpose();
    let proxy = proxy.unwrap_or_else(|reason| {
        warn(&format!("proxy-url is ignored: {reason}"));
        None
    });
    let impersonation = impersonation(user, warn);
    Ok(Access { server, login, certificates, insecure, proxy, impersonation })
}

fn certificates(cluster: &Yaml<'_>, folder: &Path) -> Result<Vec<Vec<u8>>, String> {
    let name = "certificate-authority-data";
    let Some(data) = field(cluster, name) else {
        let file = field(cluster, "certificate-authority");
        let read = |file| node::certificates(&folder.join(file)).map_err(|failure| failure.message);
        return file.map_or(Ok(Vec::new()), read);
    };

    let pem = STANDARD.decode(data).map_err(|error| format!("{name}: {error}"))?;
    let certificates = kedge_egress::certificates(&pem)?;
    if certificates.is_empty() {
        return Err(format!("{name} contains no PEM certificate"));
    }
    Ok(certificates)
}

fn impersonation(user: &Yaml<'_>, warn: &mut dyn FnMut(&str)) -> Option<Impersonation> {
    let uid = field(user, "as-uid").map(str::to_owned);
    let groups: Vec<String> =
        items(user, "as-groups").filter_map(Yaml::text).map(str::to_owned).collect();
    let mut extra = Vec::new();
    for (key, values) in user.get("as-user-extra").map(Yaml::entries).unwrap_or_default() {
        let values = values.items().iter().filter_map(Yaml::text);
        extra.extend(values.map(|value| (key.to_string(), value.to_owned())));
    }
    let name = field(user, "as");
    if name.is_none() && (uid.is_some() || !groups.is_empty() || !extra.is_empty()) {
        warn("as-uid, as-groups and as-user-extra are ignored without a user; set 'as'");
    }
    Some(Impersonation { user: name?.to_owned(), uid, groups, extra })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "\
apiVersion: v1
kind: Config
current-context: one
contexts:
- context: {cluster: c, user: u}
  name: one
- name: two
  context:
    cluster: c
    user: certificate
clusters:
- name: c
  cluster:
    server: https://127.0.0.1:6443
    insecure-skip-tls-verify: true
users:
- name: u
  user:
    token: secret
- name: certificate
  user:
    client-certificate-data: eA==
";

    fn of(text: &str, context: Option<&str>) -> Result<Access, String> {
        read(&yaml::document(text).unwrap(), Path::new("/x"), context, &mut |it| panic!("{it}"))
    }

    fn config_with(cluster: &str, user: &str) -> String {
        CONFIG.replace("insecure-skip-tls-verify: true", cluster).replace("token: secret", user)
    }

    #[test]
    fn the_proxy_and_impersonation_are_read() {
        let user = "{token: t, as: u, as-uid: 7, as-groups: [a, b], as-user-extra: {k: [v]}}";
        let access = of(&config_with("proxy-url: http://u:canary@p:1", user), None).unwrap();
        assert!(!format!("{access:?}").contains("canary"));
        assert_eq!(access.proxy.unwrap().login(), Some(("u", "canary")));
        let expected = Impersonation {
            user: "u".into(),
            uid: Some("7".into()),
            groups: vec!["a".into(), "b".into()],
            extra: vec![("k".into(), "v".into())],
        };
        assert_eq!(access.impersonation, Some(expected));
    }

    #[test]
    fn unsupported_fields_are_reported() {
        for (cluster, user, name) in [
            ("proxy-url: socks5://u:canary@p:1", "token: t", "proxy-url"),
            ("tls-server-name: other", "token: t", "tls-server-name"),
            ("", "{token: t, auth-provider: {name: oidc}}", "auth-provider"),
            ("", "{token: t, as-groups: [a]}", "as-groups"),
            ("", "{token: t, username: u, password: canary}", "username"),
            ("", "{token: t, client-certificate: c}", "client-certificate"),
        ] {
            let (text, mut warnings) = (config_with(cluster, user), String::new());
            let config = yaml::document(&text).unwrap();
            read(&config, Path::new("/x"), None, &mut |it| warnings.push_str(it)).unwrap();
            assert!(warnings.contains(name) && !warnings.contains("canary"), "{name}: {warnings}");
        }
        let error = of(&config_with("", "auth-provider: {name: oidc}"), None).unwrap_err();
        assert!(error.starts_with("auth-provider is not supported"), "{error}");
    }

    #[test]
    fn a_file_that_kubectl_rejects_is_rejected() {
        for (text, expected) in [
            (config_with("certificate-authority-data: eA==", "token: t"), "no PEM certificate"),
            (config_with("insecure-skip-tls-verify: maybe", "token: t"), "must be true or false"),
            (config_with("", "{token: t, as: [a]}"), "'as' must be a string"),
            (config_with("", "{token: t, as: a, as-groups: g}"), "'as-groups' must be a list"),
            (config_with("", "exec: {command: c, env: {A: b}}"), "'env' must be a list"),
            (CONFIG.replace("name: two", "name: one"), "'one' is defined twice"),
            (format!("{CONFIG}current-context: two\n"), "'current-context' is defined twice"),
        ] {
            let error = of(&text, None).unwrap_err();
            assert!(error.contains(expected), "{expected}: {error}");
        }
    }

    #[test]
    fn a_kubeconfig_names_server_and_token() {
        let access = of(CONFIG, None).unwrap();
        assert_eq!((access.server.as_str(), access.insecure), ("https://127.0.0.1:6443/", true));
        let Login::Static { token, .. } = &access.login else { panic!("{access:?}") };
        assert!(matches!(token, Some(Secret::Text(token)) if token.as_str() == "secret"));
        assert!(!format!("{access:?}").contains("secret"));
        assert!(of(CONFIG, Some("two")).unwrap_err().contains("set client-key"));
        assert!(of(CONFIG, Some("three")).unwrap_err().contains("context 'three' not found"));
        assert!(of("{}", None).is_err());
    }
}
