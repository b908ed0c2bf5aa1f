//! Password strength, shared by the server and `kedgectl`.
//!
//! The password is split into common words, keyboard sequences, years, repetitions and single
//! characters. Each part has a strength in bits, and the estimate is the lowest total of any split.
//! This detects the passwords that an attacker tries first. It does not prove that a password is
//! strong.

use crate::limits::{STRONG_PASSWORD_BITS_MIN, STRONG_PASSWORD_CHARS_MIN};

const COMMON: &str = include_str!("password/common.txt");

/// Product-specific words that an attacker would try in addition to the common words.
const CONTEXT: [&str; 4] = ["kedge", "anchore", "admin", "administrator"];

/// Keyboard and character sequences (*runs*) that people type forward or backward.
const RUNS: [&str; 6] = [
    "012345678901234567890",
    "abcdefghijklmnopqrstuvwxyz",
    "qwertyuiopasdfghjklzxcvbnm",
    "1qaz2wsx3edc4rfv5tgb6yhn",
    "1q2w3e4r5t6y7u8i9o0p",
    "!@#$%^&*()",
];

/// Estimated strength in bits. `WORD_BITS` is for one of about 3,000 common words, `PATTERN_BITS`
/// for a run, year or repetition, and `CHARACTER_BITS` for a single character.
const WORD_BITS: usize = 12;
const PATTERN_BITS: usize = 6;
const CHARACTER_BITS: usize = 4;

/// Shorter runs and repetitions occur by chance.
const PATTERN_BYTES_MIN: usize = 3;

/// Only this prefix is rated, which bounds the work. No route accepts a longer ASCII password.
const RATED_BYTES_MAX: usize = 128;

/// Returns why a new password is too weak and how to fix it, or `None` if it is acceptable.
#[must_use]
pub fn weakness(password: &str, user: &str) -> Option<String> {
    if password.chars().count() < STRONG_PASSWORD_CHARS_MIN {
        return Some(format!(
            "the password is too short; use at least {STRONG_PASSWORD_CHARS_MIN} characters"
        ));
    }
    let text: Vec<u8> =
        password.bytes().take(RATED_BYTES_MAX).map(|byte| byte.to_ascii_lowercase()).collect();
    (bits(&text, &user.to_ascii_lowercase()) < STRONG_PASSWORD_BITS_MIN).then(|| {
        "the password is too easy to guess; use a random password or at least four unrelated words"
            .to_owned()
    })
}

fn bits(text: &[u8], user: &str) -> usize {
    let common =
        COMMON.lines().filter(|line| !line.starts_with('#')).flat_map(str::split_whitespace);
    let words = common.chain(CONTEXT).chain([user]);
    let words: std::collections::HashSet<&[u8]> = words.map(str::as_bytes).collect();
    let letters: Vec<u8> = text.iter().copied().map(as_letter).collect();
    // `cheapest[end]` is the estimate for `text[..end]`.
    let mut cheapest = vec![0];
    for end in 1..=text.len() {
        let cost = |start: usize| {
            let part = &text[start..end];
            if is_pattern(part, &text[..end - 1]) {
                PATTERN_BITS
            } else if words.contains(part) || words.contains(&letters[start..end]) {
                WORD_BITS.min(part.len() * CHARACTER_BITS)
            } else {
                part.len() * CHARACTER_BITS
            }
        };
        let best = (0..end).map(|start| cheapest[start] + cost(start)).min();
        cheapest.push(best.unwrap_or_default());
    }
    cheapest[text.len()]
}

/// Undoes substitutions such as `p@ssw0rd`.
const fn as_letter(byte: u8) -> u8 {
    match byte {
        b'@' | b'4' => b'a',
        b'3' => b'e',
        b'1' | b'!' => b'i',
        b'0' => b'o',
        b'$' | b'5' => b's',
        other => other,
    }
}

/// Returns true for a run, a year, or a part that also occurs in `earlier`.
fn is_pattern(part: &[u8], earlier: &[u8]) -> bool {
    let is_in_run = |run: &&str| {
        let mut windows = run.as_bytes().windows(part.len());
        windows.any(|window| window == part || window.iter().rev().eq(part))
    };
    let is_year = matches!(part, [b'1', b'9', _, _] | [b'2', b'0', _, _])
        && part.iter().all(u8::is_ascii_digit);
    part.len() >= PATTERN_BYTES_MIN
        && (is_year
            || RUNS.iter().any(is_in_run)
            || earlier.windows(part.len()).any(|window| window == part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_common_passwords_are_weak() {
        for short in ["", "123456", "x7#Kq9!vTz2", "ääääääöüßéñ"] {
            assert!(weakness(short, "carol").unwrap().contains("too short"), "{short}");
        }
        let repeated = "ab".repeat(5_000);
        for common in [
            "123456789012",
            "password1234",
            "P@ssw0rd2026!",
            "Summer2024!!",
            "qwertyuiopasdfgh",
            "1qaz2wsx3edc",
            "987654321abc",
            "aaaaaaaaaaaaaaaa",
            "changemechangeme",
            "administrator1",
            "Xiomara.Quispe-1",
            &repeated,
        ] {
            let reason = weakness(common, "xiomara.quispe").unwrap_or_default();
            assert!(reason.contains("easy to guess"), "{common}");
        }
    }

    #[test]
    fn random_passwords_and_passphrases_are_accepted() {
        for strong in [
            "x7#Kq9!vTz2m",
            "dragon monkey purple tiger",
            "5f1c09be77a3d246",
            "Xiomara.Quispe-1",
            "пароль из четырёх слов",
        ] {
            assert_eq!(weakness(strong, "carol"), None, "{strong}");
        }
    }
}
