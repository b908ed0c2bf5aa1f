//! LDAP authentication (RFC 4511, 4513): searches for the user, then binds with the password.
//! Always uses TLS.

mod active_directory;
mod disabled;

use self::active_directory::Forest;
use crate::limits::{ANSWER_TIMEOUT, ENTRIES_MAX, GROUPS_MAX, SUBJECT_BYTES_MAX};
use crate::{Error, Person, Secret, plain};
use kedge_egress::{Rules, trusted_everywhere};
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, Scope, SearchEntry, StdStream};
use ldap3::{ldap_escape, parse_filter};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout_at};
use url::Url;

/// The result code for a wrong password (RFC 4511, appendix A).
const INVALID_CREDENTIALS: u32 = 49;

const USER_ATTRIBUTE_FIX: &str = "set user_attribute (kedgectl --user-attribute), for example to \
    sAMAccountName for Active Directory";

/// A user's groups, or the error from looking them up.
pub type Groups = Result<Vec<String>, Error>;

/// Connection and search settings of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// See [`check_url`].
    pub url: String,
    /// DN to bind as for searches; empty for anonymous access.
    pub bind_dn: String,
    /// Password of `bind_dn`.
    pub secret: Option<Secret>,
    /// Base DN for user searches.
    pub base: String,
    /// Filter for the users who may log in.
    pub filter: String,
    /// Attribute with the user name.
    pub user_attribute: String,
    /// Attribute with the user's groups; may be empty.
    pub groups_attribute: String,
    /// Base DN for groups that list their members; may be empty.
    pub group_base: String,
    /// Additional trusted CA certificates (DER).
    pub certificates: Vec<Vec<u8>>,
}

/// Parses `ldaps://host[:port]` (implicit TLS) or `ldap://host[:port]` (StartTLS).
pub fn check_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("invalid URL: {error}"))?;
    let has_more = !matches!(url.path(), "" | "/") || url.query().is_some();
    if !matches!(url.scheme(), "ldap" | "ldaps") || url.host_str().is_none_or(str::is_empty) {
        return Err("must be ldaps://host or ldap://host".to_owned());
    }
    if has_more || !url.username().is_empty() || url.password().is_some() {
        return Err("must contain only a host and port".to_owned());
    }
    Ok(url)
}

/// Returns true if the text is a valid search filter (RFC 4515).
#[must_use]
pub fn is_filter(text: &str) -> bool {
    text.starts_with('(') && parse_filter(text).is_ok()
}

/// Normalizes a DN for comparison by lowercasing it and trimming its components.
#[must_use]
pub fn comparable(dn: &str) -> String {
    let parts = dn.split(',').map(|part| part.trim().to_lowercase());
    parts.collect::<Vec<_>>().join(",")
}

/// An LDAP client.
#[derive(Debug)]
pub struct Directory {
    settings: Settings,
    rules: Rules,
    tls: Arc<ClientConfig>,
}

/// Names the result codes that wrong settings cause (RFC 4511, appendix A). OpenLDAP often sends no
/// diagnostic message with them.
const fn result_name(code: u32) -> Option<&'static str> {
    match code {
        32 => Some("no such object"),
        34 => Some("invalid DN syntax"),
        INVALID_CREDENTIALS => Some("invalid credentials"),
        50 => Some("insufficient access rights"),
        _ => None,
    }
}

fn failed(error: &LdapError) -> Error {
    if let LdapError::LdapResult { result } = error {
        let text = match (result_name(result.rc), result.text.as_str()) {
            (name, "") => name.unwrap_or("no reason given").to_owned(),
            (Some(name), text) => format!("{name}: {text}"),
            (None, text) => text.to_owned(),
        };
        return Error::Refused(plain(&format!("{text} (result {})", result.rc)));
    }
    // Connection errors contain no user names or passwords.
    Error::Unreachable(plain(&error.to_string()))
}

/// Attributes a rejected search to the setting with its base DN. The message omits the DN, because
/// unauthenticated users can receive it.
fn search_failed(error: Error, setting: &str, kind: fn(String) -> Error) -> Error {
    let Error::Refused(text) = error else { return error };
    kind(format!(
        "the search under {setting} failed: {text}; check that this DN exists and that the search \
         user can read it"
    ))
}

fn ambiguous() -> Error {
    Error::Malformed("several directory entries have this user name".to_owned())
}

fn too_many_groups() -> Error {
    Error::Groups(format!(
        "their number exceeds the limit of {GROUPS_MAX}; remove the user from unused groups"
    ))
}

impl Directory {
    /// Creates a client that connects only to addresses that `rules` allow.
    ///
    /// # Errors
    /// Fails if a certificate is invalid.
    pub fn new(settings: Settings, rules: Rules) -> Result<Self, Error> {
        let mut roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
        for der in trusted_everywhere().iter().chain(&settings.certificates) {
            let added = roots.add(CertificateDer::from(der.clone()));
            added.map_err(|error| Error::Malformed(format!("invalid CA certificate: {error}")))?;
        }
        let provider = Arc::new(kedge_egress::tls_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::Malformed(error.to_string()))?;
        let tls = Arc::new(builder.with_root_certificates(roots).with_no_client_auth());
        Ok(Self { settings, rules, tls })
    }

    /// Authenticates a user.
    ///
    /// # Errors
    /// Returns [`Error::WrongPassword`] for an unknown user or wrong password.
    pub async fn log_in(&self, name: &str, password: &Secret) -> Result<Person, Error> {
        // An empty password would succeed as an unauthenticated bind (RFC 4513, 5.1.2).
        if name.is_empty() || password.expose().is_empty() {
            return Err(Error::WrongPassword);
        }
        with_deadline(Instant::now() + ANSWER_TIMEOUT, async {
            let mut ldap = self.connect().await?;
            let forest = Forest::detect(&mut ldap).await?;
            let entry = self.find(&mut ldap, forest.as_ref(), name).await?;
            // The bind ends the search user's access, so the searches come first. Their errors are
            // returned only for the correct password.
            let person = self.person(&mut ldap, forest.as_ref(), &entry).await;
            let bound = ldap.simple_bind(&entry.dn, password.expose()).await;
            let answer = bound.map_err(|error| failed(&error))?;
            match answer.rc {
                0 => person,
                INVALID_CREDENTIALS => Err(Error::WrongPassword),
                _ => Err(failed(&LdapError::from(answer))),
            }
        })
        .await
    }

    /// Returns the users among `names` who still match the filter and are enabled, with their groups.
    pub async fn known(
        &self,
        names: &[String],
        now_s: i64,
    ) -> Result<BTreeMap<String, Groups>, Error> {
        let Settings { user_attribute, .. } = &self.settings;
        let names = names.iter().map(|name| format!("({user_attribute}={})", ldap_escape(name)));
        let any = format!("(|{})", names.collect::<String>());
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let mut ldap = with_deadline(deadline, self.connect()).await?;
        let forest = with_deadline(deadline, Forest::detect(&mut ldap)).await?;
        let found = with_deadline(deadline, self.people(&mut ldap, &any, ENTRIES_MAX)).await?;
        // Slow group searches must not hide that another user was removed.
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let mut known = BTreeMap::new();
        let mut disabled = Vec::new();
        for entry in found {
            let Some(name) = first(&entry, user_attribute) else { continue };
            if disabled::is_disabled(&entry, now_s) {
                disabled.push(name);
                continue;
            }
            let groups = match known.contains_key(&name) {
                true => Err(ambiguous()),
                false => {
                    with_deadline(deadline, self.groups(&mut ldap, forest.as_ref(), &entry, &name))
                        .await
                }
            };
            known.insert(name, groups);
        }
        // A disabled user must not inherit the groups of another entry with the same name.
        known.retain(|name, _| !disabled.contains(name));
        Ok(known)
    }

    /// Tests the settings without a user's password.
    pub async fn test(&self) -> Result<(), Error> {
        let Settings { base, user_attribute, .. } = &self.settings;
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let mut ldap = with_deadline(deadline, self.connect()).await?;
        // These searches must succeed, but need not find an entry.
        with_deadline(deadline, self.people_with(&mut ldap, user_attribute, "kedge")).await?;
        with_deadline(deadline, self.groups_with_member(&mut ldap, base, "kedge")).await?;
        let lacks_names = with_deadline(deadline, async {
            let named = self.people(&mut ldap, &format!("({user_attribute}=*)"), 1).await?;
            Ok(named.is_empty() && !self.people(&mut ldap, "", 1).await?.is_empty())
        });
        // A large directory may reject such broad searches, which logins do not need.
        if lacks_names.await == Ok(true) {
            return Err(Error::Settings(format!(
                "no user has the attribute {user_attribute}; {USER_ATTRIBUTE_FIX}"
            )));
        }
        Ok(())
    }

    /// Connects with TLS and binds as `bind_dn`.
    async fn connect(&self) -> Result<Ldap, Error> {
        let url = check_url(&self.settings.url).map_err(Error::Malformed)?;
        let host = url.host_str().unwrap_or_default();
        let port = url.port().unwrap_or(if url.scheme() == "ldaps" { 636 } else { 389 });
        let unreachable =
            |what: &dyn std::fmt::Display| Error::Unreachable(format!("{host}: {what}"));
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let found = lookup_host((bare, port)).await.map_err(|error| unreachable(&error))?;
        let mut refused = "the host name did not resolve to any address".to_owned();
        for address in found {
            if let Err(error) = self.rules.check(address.ip()) {
                refused = error.to_string();
                continue;
            }
            match TcpStream::connect(address).await {
                Ok(stream) => return self.begin(&url, stream).await,
                Err(error) => refused = error.to_string(),
            }
        }
        Err(unreachable(&refused))
    }

    async fn begin(&self, url: &Url, stream: TcpStream) -> Result<Ldap, Error> {
        let stream = stream.into_std().map_err(|error| Error::Unreachable(error.to_string()))?;
        let settings = LdapConnSettings::new()
            // StartTLS hangs on an ldaps port. This timeout expires first, so its error has the fix.
            .set_conn_timeout(ANSWER_TIMEOUT * 9 / 10)
            .set_starttls(url.scheme() == "ldap")
            .set_config(Arc::clone(&self.tls))
            .set_std_stream(StdStream::Tcp(stream));
        let connected = LdapConnAsync::from_url_with_settings(settings, url).await;
        let (connection, mut ldap) = connected.map_err(|error| {
            Error::Unreachable(format!(
                "failed to start TLS: {}; check the CA certificates, and that the port matches the \
                 scheme (usually 636 for ldaps:// and 389 for ldap://)",
                plain(&error.to_string())
            ))
        })?;
        // The task ends when the last handle is dropped.
        tokio::spawn(async move { connection.drive().await });
        if !self.settings.bind_dn.is_empty() {
            let password = self.settings.secret.as_ref().map_or("", Secret::expose);
            let bound = ldap.simple_bind(&self.settings.bind_dn, password).await;
            let result = bound.and_then(ldap3::LdapResult::success);
            if let Err(error) = result.map_err(|error| failed(&error)) {
                // Report the provider as unavailable. Otherwise a user with the correct password
                // would see a login rejection.
                let Error::Refused(text) = error else { return Err(error) };
                return Err(Error::Unreachable(format!(
                    "failed to bind as the search user: {text}; check the bind DN and its password"
                )));
            }
        }
        Ok(ldap)
    }

    /// Returns the entry for a login name. The user attribute takes precedence over Active
    /// Directory's other name forms.
    async fn find(
        &self,
        ldap: &mut Ldap,
        forest: Option<&Forest>,
        name: &str,
    ) -> Result<SearchEntry, Error> {
        let mut found = self.people_with(ldap, &self.settings.user_attribute, name).await?;
        if found.is_empty()
            && let Some(forest) = forest
        {
            found = forest.find_qualified(self, ldap, name).await?;
        }
        if found.len() > 1 {
            return Err(ambiguous());
        }
        found.pop().ok_or(Error::WrongPassword)
    }

    async fn person(
        &self,
        ldap: &mut Ldap,
        forest: Option<&Forest>,
        entry: &SearchEntry,
    ) -> Result<Person, Error> {
        let Settings { user_attribute, .. } = &self.settings;
        // Use the directory's spelling, so that all forms of a name select the same kedge user.
        let name = first(entry, user_attribute).filter(|name| name.len() <= SUBJECT_BYTES_MAX);
        let name = name.ok_or_else(|| {
            Error::Settings(format!("the directory entry has no user name; {USER_ATTRIBUTE_FIX}"))
        })?;
        // The login name can be unique while this name is not, as in two domains of a forest. Both
        // people would then become the same kedge user.
        let namesakes = self.people_with(ldap, user_attribute, &name).await?;
        if namesakes.iter().any(|other| other.dn != entry.dn) {
            return Err(ambiguous());
        }
        let groups = self.groups(ldap, forest, entry, &name).await?;
        Ok(Person { subject: name.clone(), name, groups })
    }

    /// Returns the groups in the entry's attribute, the groups that list it as a member, and Active
    /// Directory's nested groups.
    async fn groups(
        &self,
        ldap: &mut Ldap,
        forest: Option<&Forest>,
        entry: &SearchEntry,
        name: &str,
    ) -> Groups {
        let Settings { groups_attribute, .. } = &self.settings;
        let mut groups: Vec<String> = values(entry, groups_attribute).to_vec();
        groups.extend(self.groups_with_member(ldap, &entry.dn, name).await?);
        if forest.is_some() && groups_attribute.eq_ignore_ascii_case("memberOf") {
            groups.extend(active_directory::security_groups(ldap, entry).await?);
        }
        groups.sort_unstable();
        groups.dedup();
        Ok(groups)
    }

    async fn groups_with_member(&self, ldap: &mut Ldap, dn: &str, name: &str) -> Groups {
        let Settings { group_base, .. } = &self.settings;
        if group_base.is_empty() {
            return Ok(Vec::new());
        }
        let (dn, name) = (ldap_escape(dn), ldap_escape(name));
        let filter = format!("(|(member={dn})(uniqueMember={dn})(memberUid={name}))");
        let found = search_groups(ldap, group_base, &filter).await;
        found.map_err(|error| {
            search_failed(error, "group_base (kedgectl --group-base)", Error::Groups)
        })
    }

    async fn people_with(
        &self,
        ldap: &mut Ldap,
        attribute: &str,
        value: &str,
    ) -> Result<Vec<SearchEntry>, Error> {
        self.people(ldap, &format!("({attribute}={})", ldap_escape(value)), ENTRIES_MAX).await
    }

    async fn people(
        &self,
        ldap: &mut Ldap,
        which: &str,
        count_max: usize,
    ) -> Result<Vec<SearchEntry>, Error> {
        let Settings { base, filter, user_attribute, groups_attribute, .. } = &self.settings;
        let attributes = [user_attribute.as_str(), groups_attribute.as_str()];
        // Other servers ignore attributes that they do not know (RFC 4511, 4.5.1.8).
        let wanted = attributes.into_iter().chain(active_directory::USER_ATTRIBUTES);
        let wanted = wanted.chain(disabled::SIGNS.map(|(attribute, _)| attribute));
        let wanted = wanted.filter(|name| !name.is_empty());
        let filter = format!("(&{filter}{which})");
        let found = search(ldap, base, &filter, &wanted.collect::<Vec<_>>(), count_max).await;
        found.map_err(|error| search_failed(error, "base (kedgectl --base)", Error::Settings))
    }
}

fn values<'a>(entry: &'a SearchEntry, attribute: &str) -> &'a [String] {
    let found = entry.attrs.iter().find(|(name, _)| name.eq_ignore_ascii_case(attribute));
    found.map(|(_, values)| values.as_slice()).unwrap_or_default()
}

fn first(entry: &SearchEntry, attribute: &str) -> Option<String> {
    values(entry, attribute).first().cloned()
}

/// Returns the DNs of all groups under `base` that match `filter`.
async fn search_groups(ldap: &mut Ldap, base: &str, filter: &str) -> Groups {
    let found = search(ldap, base, filter, &["1.1"], GROUPS_MAX + 1).await?;
    if found.len() > GROUPS_MAX {
        return Err(too_many_groups());
    }
    Ok(found.into_iter().map(|group| group.dn).collect())
}

/// Returns up to `count_max` entries under `base` that match `filter`.
async fn search(
    ldap: &mut Ldap,
    base: &str,
    filter: &str,
    attributes: &[&str],
    count_max: usize,
) -> Result<Vec<SearchEntry>, Error> {
    let found = ldap.streaming_search(base, Scope::Subtree, filter, attributes.to_vec()).await;
    let mut found = found.map_err(|error| failed(&error))?;
    let mut entries = Vec::new();
    while let Some(entry) = found.next().await.map_err(|error| failed(&error))? {
        // Referrals are not followed.
        if !entry.is_ref() && !entry.is_intermediate() {
            entries.push(SearchEntry::construct(entry));
        }
        if entries.len() == count_max {
            return Ok(entries);
        }
    }
    found.finish().await.success().map_err(|error| failed(&error))?;
    Ok(entries)
}

async fn with_deadline<T>(
    deadline: Instant,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let silent = || Error::Unreachable(format!("no response within {ANSWER_TIMEOUT:?}"));
    timeout_at(deadline, work).await.map_err(|_| silent())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_filters_are_checked() {
        assert!(check_url("ldaps://id.example.com").is_ok() && check_url("ldap://[::1]:3").is_ok());
        for bad in ["https://a", "ldap://", "ldaps://a/dc=x", "ldaps://a?x", "ldaps://u:p@a", "a"] {
            assert!(check_url(bad).is_err(), "{bad}");
        }
        assert!(is_filter("(objectClass=person)") && is_filter("(&(a=b)(!(c=*)))"));
        for bad in ["", "a=b", "(a=b", "(a=b))", "(a=b)(c=d)"] {
            assert!(!is_filter(bad), "{bad}");
        }
        assert_eq!(comparable("CN=Platform Team, OU=Groups"), "cn=platform team,ou=groups");
    }
}
