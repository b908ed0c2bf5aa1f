//! Which changes of a registry let somebody else read its login.
//!
//! Who may change a registry may not read its password. A proxy, certificates or a token server of their
//! own would show it to them.

use super::RegistryEntry;
use crate::error::AppError;
use kedge_actors::registries::passes::{kind_of, takes_identity};
use kedge_model::command::PutRegistry;
use kedge_model::reach::Reach;
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::rejection::{Rejection, RejectionCode};

/// What decides who gets to see the login of a registry.
#[derive(Clone, Copy)]
pub(super) struct Access<'a> {
    pub(super) kind: RegistryKind,
    pub(super) user: &'a str,
    pub(super) verify_tls: bool,
    pub(super) reach: &'a Reach,
}

impl Access<'_> {
    /// The provider that makes a login of the password, and whether for the machine's identity; `None`
    /// when the registry is sent the password itself.
    fn exchange(&self) -> Option<(RegistryKind, bool)> {
        let is_made = kind_of(self.kind).requires_exchange(self.user);
        is_made.then(|| (self.kind, takes_identity(self.kind, self.user, "")))
    }

    /// The field that trusts somebody whom `before` does not. Taking trust away is never one.
    pub(super) fn widened(&self, before: &Access<'_>) -> Option<&'static str> {
        let (new, old) = (self.reach, before.reach);
        // Browsers send a text back with other line ends.
        let is_same_pem =
            new.certificates.split_whitespace().eq(old.certificates.split_whitespace());
        let has_proxy = !new.proxy.is_empty();
        // Without a proxy a password still goes to the registry's own address only, and clients have
        // always switched verification off without giving it.
        let is_exposed = has_proxy || self.exchange().is_some();
        let fields = [
            ("registry_proxy", has_proxy && new.proxy != old.proxy),
            ("registry_cacert", !new.certificates.is_empty() && !is_same_pem),
            (
                "registry_token_hosts",
                new.token_hosts.iter().any(|it| !old.token_hosts.contains(it)),
            ),
            ("registry_verify", before.verify_tls && !self.verify_tls && is_exposed),
        ];
        fields.into_iter().find_map(|(field, is_wider)| is_wider.then_some(field))
    }

    /// The field that would send a password that was stored for `before` to somebody else.
    pub(super) fn redirected(&self, before: &Access<'_>) -> Option<&'static str> {
        let field = if self.kind == before.kind { "registry_user" } else { "registry_type" };
        self.widened(before).or((self.exchange() != before.exchange()).then_some(field))
    }
}

pub(super) fn access<'a>(entry: &'a PutRegistry, reach: &'a Reach) -> Access<'a> {
    Access { kind: entry.kind, user: &entry.user, verify_tls: entry.verify_tls, reach }
}

/// The sealed password of an update that gives none; `None` keeps whichever is stored when the command
/// is applied. Refuses a change that would send the stored password to somebody else.
pub(super) fn kept_password(
    stored: &Registry,
    now: &Access<'_>,
    was: &Access<'_>,
) -> Result<Option<Vec<u8>>, AppError> {
    let Some(field) = now.redirected(was) else { return Ok(None) };
    if stored.sealed_password.is_empty() {
        // A password that somebody else stores meanwhile must not end up behind this change.
        return Ok(Some(Vec::new()));
    }
    Err(AppError::invalid(format!(
        "this change of {field} can send the stored password to another server; give the password \
         (registry_pass) again"
    )))
}

/// Trying a login takes a while. Refuses an update without a password that would remove one that was
/// stored meanwhile, or send it to somebody else.
pub(super) fn check_newer_password(
    entry: &PutRegistry,
    reach: &Reach,
    stored: &Registry,
    latest: &RegistryEntry,
) -> Result<(), AppError> {
    let row = &latest.row;
    let (user, verify_tls) = (row.user.as_str(), row.verify_tls);
    let theirs = Access { kind: row.kind, user, verify_tls, reach: &latest.reach };
    let is_harmless =
        entry.sealed_password.is_none() && access(entry, reach).redirected(&theirs).is_none();
    if is_harmless || row.sealed_password == stored.sealed_password {
        return Ok(());
    }
    let text = "the registry password was changed by another request; try again";
    Err(Rejection::new(RejectionCode::VersionConflict, text).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(reach: &Reach) -> Access<'_> {
        Access { kind: RegistryKind::DockerV2, user: "bob", verify_tls: true, reach }
    }

    #[test]
    fn new_trust_is_named_and_less_trust_is_not() {
        let none = Reach::default();
        let proxy = Reach { proxy: "http://p:1".into(), ..Reach::default() };
        let pem = Reach { certificates: "A\nB\n".into(), ..Reach::default() };
        let hosts = Reach { token_hosts: vec!["t:1".into()], ..Reach::default() };
        let cases = [
            (&proxy, "registry_proxy"),
            (&pem, "registry_cacert"),
            (&hosts, "registry_token_hosts"),
        ];
        for (reach, field) in cases {
            assert_eq!(plain(reach).redirected(&plain(&none)), Some(field));
            assert_eq!(plain(reach).redirected(&plain(reach)), None);
            assert_eq!(plain(&none).redirected(&plain(reach)), None);
        }
        let of_form = Reach { certificates: "A\r\nB".into(), ..Reach::default() };
        assert_eq!(plain(&of_form).redirected(&plain(&pem)), None);
        let off =
            |reach: &Reach| Access { verify_tls: false, ..plain(reach) }.redirected(&plain(reach));
        assert_eq!((off(&none), off(&proxy)), (None, Some("registry_verify")));
    }

    #[test]
    fn a_secret_for_a_provider_is_not_sent_to_the_registry() {
        let none = Reach::default();
        let key = Access { kind: RegistryKind::AwsEcr, ..plain(&none) };
        assert_eq!(plain(&none).redirected(&key), Some("registry_type"));
        for user in ["AWS", "_iam_role"] {
            assert_eq!(Access { user, ..key }.redirected(&key), Some("registry_user"), "{user}");
        }
        let azure = Access { kind: RegistryKind::Acr, user: "eve", ..plain(&none) };
        assert_eq!(azure.redirected(&plain(&none)), None, "both send it to the registry");
    }
}
