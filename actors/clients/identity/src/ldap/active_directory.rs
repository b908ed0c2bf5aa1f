//! Active Directory: qualified login names and nested groups (MS-ADTS).

use super::{
    Directory, Groups, comparable, failed, first, search, search_groups, too_many_groups, values,
};
use crate::Error;
use crate::limits::GROUPS_MAX;
use ldap3::{Ldap, Scope, SearchEntry, ldap_escape};
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// The attributes of a user that this module reads.
pub(super) const USER_ATTRIBUTES: [&str; 2] = ["objectSid", "primaryGroupID"];

/// `LDAP_CAP_ACTIVE_DIRECTORY_OID`, which a domain controller lists in its root entry.
const CAPABILITY: &str = "1.2.840.113556.1.4.800";
/// Matches groups with the bit `GROUP_TYPE_SECURITY_ENABLED`.
const SECURITY_GROUP: &str = "(groupType:1.2.840.113556.1.4.803:=2147483648)";

pub(super) struct Forest {
    /// The DN of the container that lists the domains with their NetBIOS and DNS names.
    partitions: String,
}

impl Forest {
    /// Returns `None` if the server is not a domain controller.
    pub(super) async fn detect(ldap: &mut Ldap) -> Result<Option<Self>, Error> {
        let attributes = vec!["supportedCapabilities", "configurationNamingContext"];
        let result = ldap.search("", Scope::Base, "(objectClass=*)", attributes).await;
        // The result code is ignored, because other servers may deny access to the root entry.
        let root = result.map_err(|error| failed(&error))?.0.pop().map(SearchEntry::construct);
        let root = root.filter(|root| {
            values(root, "supportedCapabilities").iter().any(|oid| oid == CAPABILITY)
        });
        let configuration = root.and_then(|root| first(&root, "configurationNamingContext"));
        Ok(configuration.map(|dn| Self { partitions: format!("CN=Partitions,{dn}") }))
    }

    /// Returns the users that match `DOMAIN\user` or `user@domain`. The domain is never ignored.
    pub(super) async fn find_qualified(
        &self,
        directory: &Directory,
        ldap: &mut Ldap,
        name: &str,
    ) -> Result<Vec<SearchEntry>, Error> {
        let (account, filter) = if let Some((domain, account)) = name.split_once('\\') {
            (account, format!("(nETBIOSName={})", ldap_escape(domain)))
        } else if let Some((account, domain)) = name.rsplit_once('@') {
            let found = directory.people_with(ldap, "userPrincipalName", name).await?;
            if !found.is_empty() {
                return Ok(found);
            }
            (account, format!("(&(nETBIOSName=*)(dnsRoot={}))", ldap_escape(domain)))
        } else {
            return Ok(Vec::new());
        };
        let domains = search(ldap, &self.partitions, &filter, &["nCName"], 2).await?;
        let [domain] = domains.as_slice() else { return Ok(Vec::new()) };
        let domain = first(domain, "nCName").map(|dn| comparable(&dn));
        let mut found = directory.people_with(ldap, "sAMAccountName", account).await?;
        found.retain(|entry| Some(domain_dn(&entry.dn)) == domain);
        Ok(found)
    }
}

/// Returns the security groups in the user's domain that contain the user at any depth. Each level
/// takes one search. `LDAP_MATCHING_RULE_IN_CHAIN` is not used because it omits the primary group
/// and follows distribution lists, which grant no access in Windows.
pub(super) async fn security_groups(ldap: &mut Ldap, user: &SearchEntry) -> Groups {
    let base = domain_dn(&user.dn);
    let has_member = |dn: &str| format!("(member={})", ldap_escape(dn));
    let mut terms = has_member(&user.dn);
    terms.extend(primary_group_filter(user));
    let mut groups = BTreeSet::new();
    while !terms.is_empty() {
        let filter = format!("(&(|{terms}){SECURITY_GROUP})");
        let mut level = search_groups(ldap, &base, &filter).await?;
        // Groups can contain each other.
        level.retain(|dn| groups.insert(dn.clone()));
        if groups.len() > GROUPS_MAX {
            return Err(too_many_groups());
        }
        terms = level.iter().map(String::as_str).map(has_member).collect();
    }
    Ok(groups.into_iter().collect())
}

/// Returns a filter for the primary group, which does not list its members. The group's SID is the
/// user's SID with `primaryGroupID` as the last number.
fn primary_group_filter(user: &SearchEntry) -> Option<String> {
    let relative_id: u32 = first(user, "primaryGroupID")?.parse().ok()?;
    // ldap3 returns a binary value as text if it happens to be valid UTF-8.
    let binary = user.bin_attrs.get("objectSid").and_then(|sids| sids.first().cloned());
    let mut sid = binary.or_else(|| first(user, "objectSid").map(String::into_bytes))?;
    *sid.last_chunk_mut()? = relative_id.to_le_bytes();
    let mut escaped = String::new();
    for byte in sid {
        write!(escaped, "\\{byte:02x}").expect("writing to a string cannot fail");
    }
    Some(format!("(objectSid={escaped})"))
}

/// Returns the trailing `dc` components of a DN, in comparable form.
fn domain_dn(dn: &str) -> String {
    // Escaped commas do not separate components.
    let dn = comparable(&dn.replace(r"\\", r"\5c").replace(r"\,", r"\2c"));
    let mut parts: Vec<&str> = dn.rsplit(',').take_while(|part| part.starts_with("dc=")).collect();
    parts.reverse();
    parts.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_domain_differs_from_its_parent() {
        assert_eq!(domain_dn("CN=a,CN=Users,DC=Example,DC=com"), "dc=example,dc=com");
        assert_eq!(domain_dn("CN=a,DC=eu,DC=example,DC=com"), "dc=eu,dc=example,dc=com");
        assert_eq!(domain_dn(r"CN=a\,DC=eu,DC=example,DC=com"), "dc=example,dc=com");
    }

    #[test]
    fn a_sid_may_be_text_or_binary() {
        let mut user = SearchEntry {
            dn: String::new(),
            attrs: [("primaryGroupID".to_owned(), vec!["513".to_owned()])].into(),
            bin_attrs: [("objectSid".to_owned(), vec![vec![1, 0xff, 4, 0, 0]])].into(),
        };
        let expected = Some(r"(objectSid=\01\01\02\00\00)".to_owned());
        assert_eq!(primary_group_filter(&user), expected);
        user.bin_attrs.clear();
        assert_eq!(primary_group_filter(&user), None);
        user.attrs.insert("objectSid".to_owned(), vec!["\x01P\x04\0\0".to_owned()]);
        assert_eq!(primary_group_filter(&user), expected);
    }
}
