//! Detects changes to a registry entry that could expose its credentials.
//!
//! Permission to update an entry does not include reading its password. A user could capture the
//! password by configuring their own proxy, CA certificate or token server.

use super::RegistryEntry;
use crate::error::AppError;
use kedge_actors::registries::passes::{kind_of, takes_identity};
use kedge_model::command::PutRegistry;
use kedge_model::reach::Reach;
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::rejection::{Rejection, RejectionCode};

/// The settings that determine which servers can read a registry's credentials.
#[derive(Clone, Copy)]
pub(super) struct Access<'a> {
    pub(super) kind: RegistryKind,
    pub(super) user: &'a str,
    pub(super) verify_tls: bool,
    pub(super) reach: &'a Reach,
}

impl<'a> Access<'a> {
    pub(super) fn new(entry: &'a PutRegistry, reach: &'a Reach) -> Self {
        Self { kind: entry.kind, user: &entry.user, verify_tls: entry.verify_tls, reach }
    }

    /// Returns the provider that exchanges the password for temporary credentials, and whether the
    /// exchange uses the node's identity. Returns `None` if the registry receives the password.
    fn exchange(&self) -> Option<(RegistryKind, bool)> {
        let is_exchanged = kind_of(self.kind).requires_exchange(self.user);
        is_exchanged.then(|| (self.kind, takes_identity(self.kind, self.user, "")))
    }

    /// Returns the first field that adds trust compared with `previous`. Removing trust is ignored.
    pub(super) fn widened_field(&self, previous: &Access<'_>) -> Option<&'static str> {
        let (new, old) = (self.reach, previous.reach);
        // Browsers submit text with different line endings.
        let is_same_pem =
            new.certificates.split_whitespace().eq(old.certificates.split_whitespace());
        let has_proxy = !new.proxy.is_empty();
        // Without a proxy, the password still goes only to the registry's own address. Existing
        // clients also turn verification off without resending the password.
        let is_exposed = has_proxy || self.exchange().is_some();
        let fields = [
            ("registry_proxy", has_proxy && new.proxy != old.proxy),
            ("registry_cacert", !new.certificates.is_empty() && !is_same_pem),
            (
                "registry_token_hosts",
                new.token_hosts.iter().any(|it| !old.token_hosts.contains(it)),
            ),
            ("registry_verify", previous.verify_tls && !self.verify_tls && is_exposed),
        ];
        fields.into_iter().find_map(|(field, is_wider)| is_wider.then_some(field))
    }

    /// Returns the field that could send a password stored for `previous` to another server.
    pub(super) fn redirecting_field(&self, previous: &Access<'_>) -> Option<&'static str> {
        let field = if self.kind == previous.kind { "registry_user" } else { "registry_type" };
        self.widened_field(previous).or((self.exchange() != previous.exchange()).then_some(field))
    }
}

/// Returns the sealed password for an update that has no password. `None` keeps the password that
/// is stored when the command is applied. Rejects a change that could expose the stored password.
pub(super) fn kept_password(
    stored: &Registry,
    current: &Access<'_>,
    previous: &Access<'_>,
) -> Result<Option<Vec<u8>>, AppError> {
    let Some(field) = current.redirecting_field(previous) else { return Ok(None) };
    if stored.sealed_password.is_empty() {
        // A password that another request stores concurrently must not get these settings.
        return Ok(Some(Vec::new()));
    }
    Err(AppError::invalid(format!(
        "this change of {field} can send the stored password to another server; give the password \
         (registry_pass) again"
    )))
}

/// Rejects an update without a password if it would remove or expose a password that another
/// request stored in the meantime. Validating credentials is slow enough for this race to occur.
pub(super) fn check_newer_password(
    entry: &PutRegistry,
    reach: &Reach,
    stored: &Registry,
    latest: &RegistryEntry,
) -> Result<(), AppError> {
    let row = &latest.row;
    let (user, verify_tls) = (row.user.as_str(), row.verify_tls);
    let latest_access = Access { kind: row.kind, user, verify_tls, reach: &latest.reach };
    let is_harmless = entry.sealed_password.is_none()
        && Access::new(entry, reach).redirecting_field(&latest_access).is_none();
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
    fn only_added_trust_is_reported() {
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
            assert_eq!(plain(reach).redirecting_field(&plain(&none)), Some(field));
            assert_eq!(plain(reach).redirecting_field(&plain(reach)), None);
            assert_eq!(plain(&none).redirecting_field(&plain(reach)), None);
        }
        let crlf_pem = Reach { certificates: "A\r\nB".into(), ..Reach::default() };
        assert_eq!(plain(&crlf_pem).redirecting_field(&plain(&pem)), None);
        let off = |reach: &Reach| {
            Access { verify_tls: false, ..plain(reach) }.redirecting_field(&plain(reach))
        };
        assert_eq!((off(&none), off(&proxy)), (None, Some("registry_verify")));
    }

    #[test]
    fn a_secret_for_a_provider_is_not_sent_to_the_registry() {
        let none = Reach::default();
        let key = Access { kind: RegistryKind::AwsEcr, ..plain(&none) };
        assert_eq!(plain(&none).redirecting_field(&key), Some("registry_type"));
        for user in ["AWS", "_iam_role"] {
            assert_eq!(
                Access { user, ..key }.redirecting_field(&key),
                Some("registry_user"),
                "{user}"
            );
        }
        let azure = Access { kind: RegistryKind::Acr, user: "eve", ..plain(&none) };
        assert_eq!(azure.redirecting_field(&plain(&none)), None, "both send it to the registry");
    }
}
