//! The path of an admission webhook, in each form that Kubernetes can be configured with.

use kedge_artifact::digest::Digest;

/// Path segments that precede the account, webhook name and key.
pub const ROOT: [&str; 3] = ["kedge", "v1", "admission"];
/// Placeholder in the path when the key is sent in the `Authorization` header.
pub const KEY_IN_HEADER: &str = "bearer";
/// Path segments that precede the token in a request to the agent.
pub const AGENT_ROOT: [&str; 3] = ["kedge", "v1", "agent"];
/// The annotation that holds the path at which the nodes serve a webhook. The path includes the
/// key.
pub const PATH_ANNOTATION: &str = "admission.kedge/path";

/// Hex digits of an agent token: 160 bits, within the 63 characters of a DNS label.
const TOKEN_CHARS: usize = 40;
const KEY_PREFIX: &str = "kwh_";
const ENCODED_KEY_PREFIX: &str = "kwh-";
const ENCODED_NAME_PREFIX: &str = "x-";
/// Maximum length of a DNS label (RFC 1123).
const LABEL_CHARS_MAX: usize = 63;
/// Number of bytes that fit into one label as hex, after a prefix.
const BYTES_PER_LABEL: usize = 29;

/// Returns the token by which an agent identifies the webhook that the nodes serve at `node_path`.
#[must_use]
pub fn agent_token(node_path: &str) -> String {
    let mut token = Digest::of(format!("kedge agent token\0{node_path}").as_bytes()).hex();
    token.truncate(TOKEN_CHARS);
    token
}

/// Returns the agent's path for a webhook that has `node_path` in its [`PATH_ANNOTATION`].
#[must_use]
pub fn agent_path(node_path: &str) -> String {
    format!("/{}/{}", AGENT_ROOT.join("/"), agent_token(node_path))
}

/// A webhook's account and name, and the key that authenticates its callers.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct WebhookAddress {
    /// The account that owns the webhook.
    pub account: String,
    pub name: String,
    pub key: String,
}

/// Omits the key.
impl std::fmt::Debug for WebhookAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.account, self.name)
    }
}

impl WebhookAddress {
    /// Reads the three percent-decoded segments after [`ROOT`], and the `Authorization` header.
    /// Returns `None` if the encoding is invalid or the key is missing.
    #[must_use]
    pub fn read([account, name, key]: [&str; 3], authorization: Option<&str>) -> Option<Self> {
        if let Some(encoded) = key.strip_prefix(ENCODED_KEY_PREFIX) {
            let key = format!("{KEY_PREFIX}{}", decode(encoded)?);
            return Some(Self { account: decode_name(account)?, name: decode_name(name)?, key });
        }
        let key = if key == KEY_IN_HEADER { authorization?.strip_prefix("Bearer ")? } else { key };
        Some(Self { account: account.to_owned(), name: name.to_owned(), key: key.to_owned() })
    }

    /// Returns the path for `clientConfig.service`, where each segment must be a lowercase DNS
    /// name.
    #[must_use]
    pub fn service_path(&self) -> String {
        let key = encode(self.key.strip_prefix(KEY_PREFIX).unwrap_or(&self.key));
        let (account, name) = (encode_name(&self.account), encode_name(&self.name));
        format!("/{}/{account}/{name}/{ENCODED_KEY_PREFIX}{key}", ROOT.join("/"))
    }
}

fn is_label(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=LABEL_CHARS_MAX).contains(&text.len())
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

fn encode_name(name: &str) -> String {
    if is_label(name) && !name.starts_with(ENCODED_NAME_PREFIX) {
        return name.to_owned();
    }
    format!("{ENCODED_NAME_PREFIX}{}", encode(name))
}

fn decode_name(segment: &str) -> Option<String> {
    segment.strip_prefix(ENCODED_NAME_PREFIX).map_or_else(|| Some(segment.to_owned()), decode)
}

/// Encodes `text` as hex, split into dot-separated DNS labels.
fn encode(text: &str) -> String {
    let label = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    text.as_bytes().chunks(BYTES_PER_LABEL).map(label).collect::<Vec<_>>().join(".")
}

fn decode(text: &str) -> Option<String> {
    let digits = text.chars().filter(|c| *c != '.').map(|c| c.to_digit(16));
    let digits = digits.collect::<Option<Vec<u32>>>()?;
    let byte = |pair: &[u32]| u8::try_from(pair.first()? * 16 + pair.get(1)?).ok();
    String::from_utf8(digits.chunks(2).map(byte).collect::<Option<_>>()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "kwh_Zm9v-YmFy_0123456789ABCDEFGHIJKLMNOPQRSTUVW";

    #[test]
    fn service_paths_consist_of_dns_labels_and_round_trip() {
        let long = "A".repeat(100);
        for (account, name) in
            [("admin", "prod"), ("Team_A@ü", "-a-"), ("x-61", "x-"), (&long, "a")]
        {
            let address =
                WebhookAddress { account: account.into(), name: name.into(), key: KEY.into() };
            let path = address.service_path();
            assert!(path[1..].split(['/', '.']).all(is_label), "{path}");
            let segments: Vec<&str> = path.split('/').skip(1 + ROOT.len()).collect();
            assert_eq!(WebhookAddress::read(segments.try_into().unwrap(), None), Some(address));
        }
    }

    #[test]
    fn released_paths_are_not_decoded_and_the_key_may_be_in_the_header() {
        let plain = WebhookAddress::read(["x-61", "prod", KEY], None).unwrap();
        assert_eq!((plain.account.as_str(), plain.key.as_str()), ("x-61", KEY));
        let segments = ["x-61", "prod", KEY_IN_HEADER];
        assert_eq!(WebhookAddress::read(segments, Some(&format!("Bearer {KEY}"))), Some(plain));
        assert_eq!(WebhookAddress::read(segments, None), None);
        for key in ["kwh-6", "kwh-zz", "kwh-ff"] {
            assert_eq!(WebhookAddress::read(["a", "b", key], None), None, "{key}");
        }
    }
}
