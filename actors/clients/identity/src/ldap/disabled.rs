//! Recognizes the accounts that an administrator of the directory has disabled, or that have ended.
//!
//! A lockout after wrong passwords does not count, because anyone can cause it.

use super::first;
use ldap3::SearchEntry;

/// Seconds from 1601, when Windows starts to count, to 1970.
const WINDOWS_EPOCH_S: i64 = 11_644_473_600;

/// How an attribute's value shows that an account is disabled.
#[derive(Clone, Copy)]
pub(super) enum Sign {
    Equals(&'static str),
    HasBit(i64),
    /// A past time, as `YYYYMMDDHHMMSSZ`.
    PastTime,
    /// A past time, in units of 100 ns since 1601. Zero means never.
    PastWindowsTime,
}

pub(super) const SIGNS: [(&str, Sign); 8] = [
    // Active Directory (MS-ADTS).
    ("userAccountControl", Sign::HasBit(2)),
    ("accountExpires", Sign::PastWindowsTime),
    // OpenLDAP (slapo-ppolicy).
    ("pwdAccountLockedTime", Sign::Equals("000001010000Z")),
    ("pwdEndTime", Sign::PastTime),
    // 389 Directory Server and FreeIPA.
    ("nsAccountLock", Sign::Equals("true")),
    ("krbPrincipalExpiration", Sign::PastTime),
    // OpenDJ and its descendants.
    ("ds-pwp-account-disabled", Sign::Equals("true")),
    // eDirectory.
    ("loginDisabled", Sign::Equals("true")),
];

impl Sign {
    fn is_in(self, value: &str, now_s: i64) -> bool {
        let number = value.parse::<i64>().ok();
        match self {
            Self::Equals(text) => value.eq_ignore_ascii_case(text),
            Self::HasBit(bit) => number.is_some_and(|flags| flags & bit != 0),
            Self::PastTime => seconds(value).is_some_and(|end| end <= now_s),
            Self::PastWindowsTime => {
                number.is_some_and(|end| end != 0 && end / 10_000_000 - WINDOWS_EPOCH_S <= now_s)
            }
        }
    }
}

fn seconds(time: &str) -> Option<i64> {
    let time = jiff::civil::DateTime::strptime("%Y%m%d%H%M%S", time.get(..14)?).ok()?;
    jiff::tz::Offset::UTC.to_timestamp(time).ok().map(jiff::Timestamp::as_second)
}

pub(super) fn is_disabled(user: &SearchEntry, now_s: i64) -> bool {
    let shows = |(attribute, sign): &(&str, Sign)| {
        first(user, attribute).is_some_and(|value| sign.is_in(&value, now_s))
    };
    SIGNS.iter().any(shows)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-01.
    const NOW_S: i64 = 1_798_761_600;

    #[test]
    fn only_a_lasting_lock_or_a_past_end_disables_an_account() {
        for (attribute, value, expected) in [
            ("userAccountControl", "514", true),
            ("userAccountControl", "512", false),
            ("accountExpires", "134116992000000000", true),
            ("accountExpires", "135379296000000000", false),
            ("accountExpires", "0", false),
            ("accountExpires", "9223372036854775807", false),
            ("pwdAccountLockedTime", "000001010000Z", true),
            ("pwdAccountLockedTime", "20261231235900Z", false),
            ("pwdEndTime", "20261231235900Z", true),
            ("krbPrincipalExpiration", "20270102000000Z", false),
            ("nsaccountlock", "TRUE", true),
            ("nsAccountLock", "FALSE", false),
        ] {
            let attrs = [(attribute.to_owned(), vec![value.to_owned()])].into();
            let user = SearchEntry { dn: String::new(), attrs, bin_attrs: [].into() };

            assert_eq!(is_disabled(&user, NOW_S), expected, "{attribute}: {value}");
        }
    }
}
