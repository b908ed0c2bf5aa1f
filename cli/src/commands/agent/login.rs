//! Reads the credentials of a kubeconfig's user.
//!
//! Source: `tools/clientcmd/api/v1/types.go` and `tools/clientcmd/loader.go` in client-go 0.34.

use super::kubeconfig_types::parse_boolean;
use crate::input;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_agent::kubernetes::{ClientCertificate, Login, Plugin, PluginCommand, Secret};
use kedge_catalogers::yaml::Yaml;
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use url::Url;

const PLUGIN_VERSIONS: [&str; 2] =
    ["client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1"];
/// The cluster extension that is passed to a plugin.
const PLUGIN_EXTENSION: &str = "client.authentication.k8s.io/exec";

/// Paths are relative to `folder`. As in `kubectl`, a token or certificate overrides a plugin.
pub(super) fn read(user: &Yaml<'_>, cluster: &Yaml<'_>, folder: &Path) -> Result<Login, String> {
    let token = field(user, "token").map(|text| Secret::Text(text.to_owned().into()));

    // The file is rotated, so it takes precedence if it exists.
    let file = field(user, "tokenFile").map(|file| folder.join(file));
    let token = file.filter(|file| token.is_none() || file.is_file()).map(Secret::File).or(token);

    // `kubectl proxy` handles authentication itself.
    if field(cluster, "server").is_some_and(|server| server.starts_with("http:")) {
        return Ok(Login::Static { token, certificate: None });
    }
    let chain = pem(user, "client-certificate", folder)?;
    let certificate = match (chain, pem(user, "client-key", folder)?) {
        (Some(chain), Some(key)) => Some(ClientCertificate { chain, key }),
        (Some(_), None) if token.is_none() => {
            return Err("the client certificate has no key; set client-key".to_owned());
        }
        (_, _) => None,
    };
    if token.is_some() || certificate.is_some() {
        return Ok(Login::Static { token, certificate });
    }
    if has_auth_provider(user) && user.get("exec").is_none() {
        let what = "auth-provider is not supported; use the provider's exec plugin, or create a \
                    token for a service account with 'kubectl create token NAME'";
        return Err(what.to_owned());
    }
    let exec = user.get("exec").ok_or(
        "the context's user has no token, client certificate or exec plugin; create a token for a \
         service account with 'kubectl create token NAME'",
    )?;
    Ok(Login::Plugin(Arc::new(Plugin::new(plugin_command(exec, cluster, folder)?))))
}

/// Describes credentials that `kubectl` would treat differently.
pub(super) fn ignored_credentials(user: &Yaml<'_>, server: &Url) -> Option<&'static str> {
    let has = |name: &str| field(user, name).or(field(user, &format!("{name}-data"))).is_some();
    let is_local = matches!(server.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));

    if server.scheme() == "http" {
        let is_exposed = !is_local && (has("token") || has("tokenFile"));
        return is_exposed.then_some("the token is sent without TLS; use an https:// server");
    }
    if has("username") {
        return Some("username and password are not supported and are ignored");
    }
    (has("client-certificate") && !has("client-key"))
        .then_some("client-certificate is ignored without a key; set client-key")
}

pub(super) fn is_true(map: &Yaml<'_>, name: &str) -> bool {
    map.field(name).and_then(parse_boolean) == Some(true)
}

pub(super) fn has_auth_provider(user: &Yaml<'_>) -> bool {
    user.get("auth-provider").is_some_and(|provider| !provider.entries().is_empty())
}

pub(super) fn field<'a>(map: &'a Yaml<'_>, name: &str) -> Option<&'a str> {
    map.field(name).filter(|text| !text.is_empty())
}

pub(super) fn items<'a>(
    map: &'a Yaml<'a>,
    name: &str,
) -> impl Iterator<Item = &'a Yaml<'a>> + use<'a> {
    map.get(name).map(Yaml::items).unwrap_or_default().iter()
}

/// Reads the field `NAME-data`, or else the path in the field `NAME`.
fn pem(user: &Yaml<'_>, name: &str, folder: &Path) -> Result<Option<Secret>, String> {
    let Some(data) = field(user, &format!("{name}-data")) else {
        return Ok(field(user, name).map(|file| Secret::File(folder.join(file))));
    };
    let bytes = STANDARD.decode(data.replace(char::is_whitespace, "")).ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    let text = text.ok_or_else(|| format!("{name}-data is not Base64-encoded PEM"))?;
    Ok(Some(Secret::Text(text.into())))
}

fn plugin_command(
    exec: &Yaml<'_>,
    cluster: &Yaml<'_>,
    folder: &Path,
) -> Result<PluginCommand, String> {
    let text = |map: &Yaml<'_>, name: &str| map.field(name).unwrap_or_default().to_owned();
    let command = field(exec, "command").ok_or("exec.command is missing")?;
    let api_version = text(exec, "apiVersion");
    if !PLUGIN_VERSIONS.contains(&api_version.as_str()) {
        return Err(format!("exec.apiVersion must be {}", PLUGIN_VERSIONS.join(" or ")));
    }
    if exec.field("interactiveMode") == Some("Always") {
        let what = "exec.interactiveMode is Always, but the agent runs unattended; use a plugin \
                    that needs no terminal";
        return Err(what.to_owned());
    }
    let is_path = command.contains(std::path::is_separator);
    let needs_cluster = is_true(exec, "provideClusterInfo");
    Ok(PluginCommand {
        program: if is_path { folder.join(command) } else { command.into() },
        args: items(exec, "args").map(|arg| arg.text().unwrap_or_default().to_owned()).collect(),
        env: items(exec, "env").map(|row| (text(row, "name"), text(row, "value"))).collect(),
        api_version,
        install_hint: text(exec, "installHint"),
        cluster: needs_cluster.then(|| describe_cluster(cluster, folder)).transpose()?,
    })
}

fn describe_cluster(cluster: &Yaml<'_>, folder: &Path) -> Result<Value, String> {
    let mut description = json!({"server": cluster.field("server")});
    if let Some(data) = field(cluster, "certificate-authority-data") {
        description["certificate-authority-data"] = data.into();
    } else if let Some(file) = field(cluster, "certificate-authority") {
        let pem = input::document(&folder.join(file)).map_err(|failure| failure.message)?;
        description["certificate-authority-data"] = STANDARD.encode(pem).into();
    }
    if is_true(cluster, "insecure-skip-tls-verify") {
        description["insecure-skip-tls-verify"] = true.into();
    }
    for name in ["proxy-url", "tls-server-name"] {
        if let Some(value) = field(cluster, name) {
            description[name] = value.into();
        }
    }
    let row = items(cluster, "extensions").find(|row| row.field("name") == Some(PLUGIN_EXTENSION));
    if let Some(extension) = row.and_then(|row| row.get("extension")) {
        description["config"] = to_json(extension);
    }
    Ok(description)
}

/// The YAML parser has no scalar types, so every scalar becomes a string.
fn to_json(yaml: &Yaml<'_>) -> Value {
    match yaml {
        Yaml::Null => Value::Null,
        Yaml::Scalar(text) => Value::String(text.to_string()),
        Yaml::List(items) => items.iter().map(to_json).collect(),
        Yaml::Map(rows) => rows.iter().map(|(key, it)| (key.to_string(), to_json(it))).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_catalogers::yaml::document;
    use kedge_egress::ClientIdentity;

    const CLUSTER: &str = "{server: 'https://s', certificate-authority-data: eA==, extensions: \
        [{name: client.authentication.k8s.io/exec, extension: {audience: a}}]}";
    const VERSION: &str = "apiVersion: client.authentication.k8s.io/v1";

    fn login(user: &str) -> String {
        let (user, cluster) = (document(user).unwrap(), document(CLUSTER).unwrap());
        format!("{:?}", read(&user, &cluster, Path::new("/x")))
    }

    #[test]
    fn each_kind_of_user_is_read_or_explained() {
        for (user, expected) in [
            ("tokenFile: t", r#"token: Some(File("/x/t"))"#),
            ("{client-certificate: c, client-key-data: eA==}", r#"File("/x/c"), key: Text"#),
            ("exec: {VERSION, command: aws, env: null}", r#"Plugin("aws")"#),
            ("exec: {VERSION, command: bin/aws}", r#"Plugin("/x/bin/aws")"#),
            ("{token: t, exec: {VERSION, command: aws}}", "token: Some(Text)"),
            ("client-certificate: c", "set client-key"),
            ("client-key-data: '?'", "client-key-data is not Base64"),
            ("exec: {VERSION}", "exec.command is missing"),
            ("exec: {VERSIONalpha1, command: aws}", "exec.apiVersion must be"),
            ("exec: {VERSION, command: aws, interactiveMode: Always}", "no terminal"),
            ("auth-provider: {name: oidc}", "kubectl create token"),
        ] {
            let found = login(&user.replace("VERSION", VERSION));
            assert!(found.contains(expected), "{user}: {found}");
        }
    }

    #[test]
    fn a_plugin_has_arguments_variables_and_the_cluster() {
        let exec = format!(
            "{VERSION}\ncommand: p\nargs:\n- --region\n- r\nenv:\n- name: A\n  value: b\n\
             installHint: see\n  the manual\nprovideClusterInfo: true\n"
        );
        let (exec, cluster) = (document(&exec).unwrap(), document(CLUSTER).unwrap());
        let command = plugin_command(&exec, &cluster, Path::new("")).unwrap();
        assert_eq!(command.args, ["--region", "r"]);
        assert_eq!(command.env, [("A".to_owned(), "b".to_owned())]);
        assert_eq!(command.install_hint, "see the manual");
        let expected = json!({
            "server": "https://s", "certificate-authority-data": "eA==", "config": {"audience": "a"},
        });
        assert_eq!(command.cluster, Some(expected));
    }

    #[test]
    fn a_client_key_must_match_its_certificate() {
        let [own, other] =
            [(); 2].map(|()| rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
        let chain = rcgen::CertificateParams::default().self_signed(&own).unwrap().pem();
        assert!(ClientIdentity::from_pem(&chain, &own.serialize_pem()).is_ok());
        let error = |chain: &str, key: &str| ClientIdentity::from_pem(chain, key).unwrap_err();
        assert!(error(&chain, &other.serialize_pem()).contains("does not match"));
        assert!(error(&chain, "x").contains("PEM private key"));
        assert!(error("x", "x").contains("PEM certificate"));
    }
}
