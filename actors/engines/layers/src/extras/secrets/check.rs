//! Validates candidate secrets.

use super::rules::RulesError;

/// A structural check of a token format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Check {
    /// The last six characters are the base 62 encoding of the CRC-32 of the preceding thirty
    /// characters (GitHub, npm).
    Crc32Base62,
    /// The first part is base64url of a JSON object with `alg` (RFC 7515).
    Jwt,
    /// Base64 of `user:password` (Docker's configuration, RFC 7617).
    BasicAuth,
    /// Base64url of a macaroon that contains `pypi.org`.
    Pypi,
    /// Upper and lower case and digits: random text, not a word.
    Mixed,
    /// Hexadecimal, with both letters and digits.
    MixedHex,
    /// Both letters and digits.
    LettersAndDigits,
}

impl Check {
    pub(crate) fn named(name: &str) -> Result<Self, RulesError> {
        Ok(match name {
            "crc32-base62" => Self::Crc32Base62,
            "jwt" => Self::Jwt,
            "basic-auth" => Self::BasicAuth,
            "pypi" => Self::Pypi,
            "mixed" => Self::Mixed,
            "mixed-hex" => Self::MixedHex,
            "letters-and-digits" => Self::LettersAndDigits,
            other => return Err(RulesError::Check(other.chars().take(60).collect())),
        })
    }

    /// Returns true if a value is unlikely to pass this check by chance. Returns false for the
    /// checks that test only character classes.
    pub(crate) const fn proves(self) -> bool {
        match self {
            Self::Crc32Base62 | Self::Jwt | Self::BasicAuth | Self::Pypi => true,
            Self::Mixed | Self::MixedHex | Self::LettersAndDigits => false,
        }
    }

    pub(crate) fn passes(self, value: &[u8]) -> bool {
        let has = |test: fn(&u8) -> bool| value.iter().any(test);
        match self {
            Self::Crc32Base62 => crc32_base62(value),
            Self::Jwt => is_jwt(value),
            Self::BasicAuth => base64(value).is_some_and(|text| is_basic_auth(&text)),
            Self::Pypi => {
                // Decode whole base64 groups only. The location is at the start of the macaroon.
                let head = &value[..value.len().min(64) / 4 * 4];
                base64(head).is_some_and(|text| memchr::memmem::find(&text, b"pypi.org").is_some())
            }
            Self::Mixed => {
                has(u8::is_ascii_uppercase)
                    && has(u8::is_ascii_lowercase)
                    && has(u8::is_ascii_digit)
            }
            Self::MixedHex | Self::LettersAndDigits => {
                has(u8::is_ascii_alphabetic) && has(u8::is_ascii_digit)
            }
        }
    }
}

const BASE62: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

fn crc32_base62(value: &[u8]) -> bool {
    let Some((rest, stated)) = value.split_last_chunk::<6>() else { return false };
    let Some((_, random)) = rest.split_last_chunk::<30>() else { return false };
    let mut crc = flate2::Crc::new();
    crc.update(random);
    *stated == base62(crc.sum())
}

/// Encodes six digits, most significant first.
pub(super) fn base62(mut number: u32) -> [u8; 6] {
    let mut digits = [b'0'; 6];
    for digit in digits.iter_mut().rev() {
        *digit = BASE62[(number % 62) as usize];
        number /= 62;
    }
    digits
}

fn is_jwt(value: &[u8]) -> bool {
    let Some(header) = value.split(|byte| *byte == b'.').next() else { return false };
    let Some(text) = base64(header) else { return false };
    let read: Result<serde_json::Value, _> = serde_json::from_slice(&text);
    read.is_ok_and(|header| header.get("alg").is_some_and(serde_json::Value::is_string))
}

fn is_basic_auth(text: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(text) else { return false };
    let printable = text.chars().all(|character| !character.is_control());
    let parts = text.split_once(':');
    printable && parts.is_some_and(|(user, password)| !user.is_empty() && !password.is_empty())
}

/// Decodes either base64 alphabet, with or without padding (RFC 4648). Ignores trailing bits.
fn base64(text: &[u8]) -> Option<Vec<u8>> {
    let end = text.iter().rposition(|byte| *byte != b'=').map_or(0, |last| last + 1);
    let mut out = Vec::with_capacity(end * 3 / 4);
    let (mut bits, mut count) = (0_u32, 0);
    for byte in &text[..end] {
        let value = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' | b'-' => 62,
            b'/' | b'_' => 63,
            _ => return None,
        };
        bits = (bits << 6) | u32::from(value);
        count += 6;
        if count >= 8 {
            count -= 8;
            out.push((bits >> count) as u8);
            bits &= (1 << count) - 1;
        }
    }
    Some(out)
}

/// Returns the Shannon entropy in bits per byte.
pub(crate) fn entropy(value: &[u8]) -> f64 {
    let mut counts = [0_u32; 256];
    for byte in value {
        counts[usize::from(*byte)] += 1;
    }
    let all = value.len() as f64;
    let of = |count: &u32| {
        let share = f64::from(*count) / all;
        -share * share.log2()
    };
    counts.iter().filter(|count| **count > 0).map(of).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_of_github_tokens() {
        // A revoked token that its owner published, split into parts.
        let token = ["ghp_zQWBuTSOoRi4A9", "spHcVY5ncnsDkxkJ", "0mLq17"].concat();
        assert!(Check::Crc32Base62.passes(token.as_bytes()));
        let other = token.replace("0mLq17", "0mLq18");
        assert!(!Check::Crc32Base62.passes(other.as_bytes()));
        assert!(!Check::Crc32Base62.passes(b"short"));
        assert_eq!(&base62(0), b"000000");
        assert_eq!(&base62(u32::MAX), b"4gfFC3");
    }

    #[test]
    fn structures() {
        // {"alg":"none"} and {"typ":"JWT"}
        assert!(Check::Jwt.passes(b"eyJhbGciOiJub25lIn0.e30."));
        assert!(!Check::Jwt.passes(b"eyJ0eXAiOiJKV1QifQ.e30."));
        assert!(!Check::Jwt.passes(b"eyJ!!!.e30."));
        assert!(Check::BasicAuth.passes(b"YTpi") && Check::BasicAuth.passes(b"dXNlcjpwYXNz"));
        assert!(!Check::BasicAuth.passes(b"dXNlcg==") && !Check::BasicAuth.passes(b"\xff"));
        assert!(Check::Mixed.passes(b"aB3") && !Check::Mixed.passes(b"ab3"));
        assert!(Check::MixedHex.passes(b"a3") && !Check::MixedHex.passes(b"33"));
        assert!(Check::named("luck").is_err());
    }

    #[test]
    fn entropy_in_bits() {
        assert_eq!(entropy(b""), 0.0);
        assert_eq!(entropy(b"aaaa"), 0.0);
        assert_eq!(entropy(b"abcd"), 2.0);
        assert!(entropy(b"0123456789abcdef") > 3.9);
    }
}
