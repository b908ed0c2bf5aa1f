//! Webhook signatures as specified by Standard Webhooks: HMAC-SHA256 over ID, timestamp and body.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::hmac;

const PREFIX: &str = "whsec_";

/// Secret lengths that the specification allows.
const BYTES: std::ops::RangeInclusive<usize> = 24..=64;

/// Encodes random bytes as a signing secret.
#[must_use]
pub fn new_secret(random: [u8; 32]) -> String {
    format!("{PREFIX}{}", STANDARD.encode(random))
}

/// Decodes a signing secret: `whsec_` followed by 24 to 64 bytes in Base64.
pub fn read_secret(secret: &str) -> Result<Vec<u8>, String> {
    let bytes = secret.strip_prefix(PREFIX).and_then(|text| STANDARD.decode(text).ok());
    let bytes = bytes.filter(|bytes| BYTES.contains(&bytes.len()));
    bytes.ok_or_else(|| {
        format!("a signing secret must be {PREFIX} followed by 24 to 64 bytes in Base64")
    })
}

/// Returns the `webhook-signature` header, with one signature per secret.
pub(crate) fn sign(secrets: &[&str], id: &str, timestamp: i64, body: &[u8]) -> String {
    let signatures = secrets.iter().filter_map(|secret| {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &read_secret(secret).ok()?);
        let mut context = hmac::Context::with_key(&key);
        context.update(format!("{id}.{timestamp}.").as_bytes());
        context.update(body);
        Some(format!("v1,{}", STANDARD.encode(context.sign())))
    });
    signatures.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vector from the specification's reference libraries.
    #[test]
    fn signatures_are_those_of_the_specification() {
        let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
        let signed = sign(
            &[secret],
            "msg_p5jXN8AQM9LWM0D4loKWxJek",
            1_614_265_330,
            br#"{"test": 2432232314}"#,
        );
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn both_secrets_sign_during_rotation() {
        let [old, new] = [[1; 32], [2; 32]].map(new_secret);
        let signed = sign(&[&new, &old], "msg_1", 1, b"x");
        assert_eq!(signed.split(' ').count(), 2);
        assert_eq!(sign(&[""], "msg_1", 1, b"x"), "");
        assert!(read_secret("whsec_YQ==").is_err() && read_secret("secret").is_err());
    }
}
