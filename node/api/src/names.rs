//! Validates names and email addresses as the contract defines them.

/// Maximum length of the name of an account, user, group or role.
pub const NAME_BYTES_MAX: usize = 128;

const ACCOUNT_MARKS: &[u8] = b" @.!$+=^_`~;-";
const USER_MARKS: &[u8] = b" @.!#$+=^_`~;:-";

/// `^[a-zA-Z0-9][marks a-zA-Z0-9]{1,126}[a-zA-Z0-9_]$`
fn has_form(name: &str, marks: &[u8]) -> bool {
    let bytes = name.as_bytes();
    let [first, middle @ .., last] = bytes else { return false };
    (3..=NAME_BYTES_MAX).contains(&bytes.len())
        && first.is_ascii_alphanumeric()
        && (last.is_ascii_alphanumeric() || *last == b'_')
        && middle.iter().all(|byte| byte.is_ascii_alphanumeric() || marks.contains(byte))
}

/// Validates the name of an account.
pub fn check_account_name(name: &str) -> Result<(), &'static str> {
    if has_form(name, ACCOUNT_MARKS) {
        return Ok(());
    }
    Err("account name must have 3 to 128 characters, begin with a letter or digit, end with a \
         letter, digit or '_', and contain only letters, digits, spaces and @.!$+=^_`~;-")
}

/// Validates the name of a user, group or role.
pub fn check_user_name(name: &str) -> Result<(), &'static str> {
    if has_form(name, USER_MARKS) && name != "_api_key" {
        return Ok(());
    }
    Err("user name must have 3 to 128 characters, begin with a letter or digit, end with a \
         letter, digit or '_', and contain only letters, digits, spaces and @.!#$+=^_`~;:-")
}

/// Validates the name of an identity provider's user. The provider assigns these names, so they may
/// be shorter than local names and contain more punctuation. Only ASCII is accepted, because other
/// letters can imitate an existing name.
pub fn check_external_user_name(name: &str) -> Result<(), &'static str> {
    let is_allowed = |byte: u8| {
        byte.is_ascii_alphanumeric() || USER_MARKS.contains(&byte) || b"'\\".contains(&byte)
    };
    if name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.ends_with(|last: char| last.is_ascii_alphanumeric() || matches!(last, '_' | '\''))
        && name.bytes().all(is_allowed)
    {
        return Ok(());
    }
    Err(
        "user name must have 1 to 128 characters, begin with a letter or digit, end with a letter, \
         digit, apostrophe or '_', and contain only ASCII letters, digits, spaces and \
         @.!#$+=^_`~;:-'\\",
    )
}

/// Returns true for a DNS name with at least two labels.
#[must_use]
pub fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    text.contains('.') && text.split('.').all(is_label)
}

/// Validates the email address of an account.
pub fn check_email(email: &str) -> Result<(), &'static str> {
    let local_byte = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+/=?^_`{|}~-.".contains(&b);
    let well_formed = email.rsplit_once('@').is_some_and(|(local, domain)| {
        !local.is_empty()
            && local.split('.').all(|part| !part.is_empty())
            && local.bytes().all(local_byte)
            && is_domain(domain)
    });
    if well_formed {
        return Ok(());
    }
    Err("email is not a valid email address")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names() {
        for good in ["abc", "a b", "team-1", "a.b@c_", &"x".repeat(128)] {
            assert!(check_account_name(good).is_ok(), "{good}");
        }
        let long = "x".repeat(129);
        for bad in ["", "a", "ab", "-ab", "ab-", "a/b", "a\0b", "ä1x", "a\nb", &long] {
            assert!(check_account_name(bad).is_err(), "{bad}");
            assert!(check_user_name(bad).is_err(), "{bad}");
        }
        assert!(check_user_name("a:b").is_ok() && check_account_name("a:b").is_err());
    }

    #[test]
    fn addresses() {
        assert!(check_email("a.b+c@x.example").is_ok());
        for bad in ["", "a", "a@b", "@x.y", "a@", "a b@x.y", "a..b@x.y", "a@-x.y", "a@x.y\n"] {
            assert!(check_email(bad).is_err(), "{bad}");
        }
    }
}
