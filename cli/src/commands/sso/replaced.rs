//! Reports the settings that were lost when a provider was replaced.

use super::mapping_text;
use crate::text::shell;
use kedge_api::kedge::providers::IdentityProvider;

/// Returns a warning with the command that restores the previous optional settings.
pub(super) fn warning(previous: &IdentityProvider, current: &IdentityProvider) -> Option<String> {
    let kept = optional_flags(current);
    let mut dropped = optional_flags(previous);
    dropped.retain(|flag| !kept.contains(flag));
    let (name, flags) = (&current.name, dropped.join(" "));
    (!dropped.is_empty()).then(|| {
        format!(
            "replacing {name} dropped earlier settings, so users may gain or lose access; to restore them, \
             run: kedgectl sso update {name} {flags}"
        )
    })
}

fn optional_flags(provider: &IdentityProvider) -> Vec<String> {
    let flag = |name: &str, value: &str| format!("--{name} {}", shell(value));
    let unless_empty = |name: &str, value: &str| (!value.is_empty()).then(|| flag(name, value));
    let mut flags = Vec::new();
    flags.extend((provider.label != provider.name).then(|| flag("label", &provider.label)));
    flags.extend(provider.new_users.as_deref().map(|account| flag("new-users", account)));
    flags.extend(provider.groups.iter().map(|mapping| flag("group", &mapping_text(mapping))));
    flags.extend((!provider.certificates.is_empty()).then(|| flag("provider-cacert", "FILE")));
    if let Some(settings) = &provider.open_id {
        // The scopes are one item, because --scope replaces the whole list.
        let scopes: Vec<_> = settings.scopes.iter().map(|scope| flag("scope", scope)).collect();
        flags.extend((!scopes.is_empty()).then(|| scopes.join(" ")));
        flags.push(flag("user-claim", &settings.user_claim));
        flags.push(flag("groups-claim", &settings.groups_claim));
    }
    if let Some(settings) = &provider.ldap {
        flags.extend(unless_empty("bind-dn", &settings.bind_dn));
        flags.push(flag("filter", &settings.filter));
        flags.push(flag("user-attribute", &settings.user_attribute));
        flags.push(flag("groups-attribute", &settings.groups_attribute));
        flags.extend(unless_empty("group-base", &settings.group_base));
    }
    if let Some(settings) = &provider.saml {
        flags.push(flag("entity-id", &settings.entity_id));
        flags.extend(unless_empty("user-attribute", &settings.user_attribute));
        flags.push(flag("groups-attribute", &settings.groups_attribute));
    }
    flags
}
