//! The settings of endpoints under the names that the contract gives them.

use crate::error::AppError;
use kedge_model::notification::{Endpoint, EndpointKind, GitHub, Jira, Mail, Preset, Target};
use kedge_notify::sender::default_url;
use kedge_notify::{Secrets, check_hook, check_url, redact_url};

/// Settings of an endpoint of any kind. What is `None` stays as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct EndpointFields {
    /// Its name, for people.
    pub description: Option<String>,
    /// Whether its certificate is verified.
    pub verify_tls: Option<bool>,
    /// Its address.
    pub url: Option<String>,
    /// Who logs in.
    pub username: Option<String>,
    /// Password, token or key.
    pub password: Option<String>,
    /// What a webhook's receiver wants to read.
    pub preset: Option<String>,
    /// What a webhook is signed with.
    pub signing_secret: Option<String>,
    /// Host of a mail server.
    pub host: Option<String>,
    /// Its port.
    pub port: Option<u16>,
    /// Whether it speaks TLS.
    pub use_tls: Option<bool>,
    /// Sender of mails.
    pub from: Option<String>,
    /// Their receivers.
    pub to: Option<String>,
    /// Key of a Jira project.
    pub project_key: Option<String>,
    /// Type of issues.
    pub issue_type: Option<String>,
    /// Their priority.
    pub priority: Option<String>,
    /// Who gets them in Jira.
    pub assignee: Option<String>,
    /// Who gets them in GitHub.
    pub assignees: Option<Vec<String>>,
    /// Their labels.
    pub labels: Option<Vec<String>>,
    /// Owner of a GitHub repository.
    pub owner: Option<String>,
    /// The repository.
    pub repository: Option<String>,
    /// Number of a milestone.
    pub milestone: Option<u32>,
}

/// The address of GitHub when nobody names another (contract).
const GITHUB: &str = "https://api.github.com";

/// A setting that there must be; the contract's words when there is none.
fn needed(name: &str, wanted: Option<String>) -> Result<String, AppError> {
    let wanted = wanted.filter(|text| !text.trim().is_empty());
    wanted.ok_or_else(|| AppError::invalid(format!("'{name}' is a required property")))
}

/// Who is told an endpoint's password.
fn place(target: &Target, secrets: &Secrets) -> String {
    let origin = |url: &str| {
        check_url(url).map_or_else(|_| url.to_owned(), |url| url.origin().ascii_serialization())
    };
    match target {
        Target::Webhook { .. } | Target::Slack { .. } | Target::Teams { .. } => {
            origin(&secrets.url)
        }
        Target::Smtp(mail) => format!("{}:{}", mail.host, mail.port),
        Target::Jira(jira) => origin(&jira.url),
        Target::GitHub(github) => origin(&github.url),
    }
}

impl EndpointFields {
    /// What is set, where this says nothing.
    fn of(target: &Target) -> Self {
        let some = |text: &String| Some(text.clone());
        match target {
            Target::Webhook { url, user, preset } => Self {
                url: some(url),
                username: some(user),
                preset: Some(preset.as_str().to_owned()),
                ..Self::default()
            },
            Target::Slack { url } | Target::Teams { url } => {
                Self { url: some(url), ..Self::default() }
            }
            Target::Smtp(mail) => Self {
                host: some(&mail.host),
                port: Some(mail.port),
                username: some(&mail.user),
                use_tls: Some(mail.uses_tls),
                from: some(&mail.from),
                to: some(&mail.to),
                ..Self::default()
            },
            Target::Jira(jira) => Self {
                url: some(&jira.url),
                username: some(&jira.user),
                project_key: some(&jira.project),
                issue_type: some(&jira.issue_type),
                priority: some(&jira.priority),
                assignee: some(&jira.assignee),
                labels: Some(jira.labels.clone()),
                ..Self::default()
            },
            Target::GitHub(github) => Self {
                url: some(&github.url),
                username: some(&github.user),
                owner: some(&github.owner),
                repository: some(&github.repository),
                milestone: github.milestone,
                labels: Some(github.labels.clone()),
                assignees: Some(github.assignees.clone()),
                ..Self::default()
            },
        }
    }

    /// The settings of a stored endpoint, without secrets.
    pub(crate) fn of_endpoint(endpoint: &Endpoint) -> Self {
        let mut fields = Self::of(&endpoint.target);
        fields.description = Some(endpoint.description.clone());
        fields.verify_tls = Some(endpoint.verify_tls);
        fields
    }

    /// Where an endpoint is with these settings, and its secrets.
    ///
    /// # Errors
    /// What is missing or wrong; a stored password that another place would be told.
    pub(super) fn apply(
        &self,
        kind: EndpointKind,
        known: Option<&Endpoint>,
        secrets: Secrets,
    ) -> Result<(Target, Secrets), AppError> {
        let told = known.map(|known| place(&known.target, &secrets));
        let is_open = known.is_some_and(|known| {
            let uses_tls = Self::of(&known.target).use_tls == Some(true);
            known.verify_tls && self.verify_tls == Some(false)
                || uses_tls && self.use_tls == Some(false)
        });
        let (target, secrets) = self.set(kind, known, secrets)?;
        let is_kept = self.password.is_none() && !secrets.password.is_empty();
        if is_kept && (is_open || told.is_some_and(|told| told != place(&target, &secrets))) {
            return Err(AppError::invalid(
                "give the password again: these settings could expose the stored password",
            ));
        }
        Ok((target, secrets))
    }

    fn set(
        &self,
        kind: EndpointKind,
        known: Option<&Endpoint>,
        mut secrets: Secrets,
    ) -> Result<(Target, Secrets), AppError> {
        let stored = known.map(|known| Self::of(&known.target)).unwrap_or_default();
        if let Some(password) = &self.password {
            secrets.password.clone_from(password);
        }
        if let Some(signing) = &self.signing_secret {
            secrets.signing_before = std::mem::replace(&mut secrets.signing, signing.clone());
        }
        let or = |wanted: &Option<String>, stored: &Option<String>| {
            wanted.clone().or_else(|| stored.clone())
        };
        let user = or(&self.username, &stored.username);
        let target = match kind {
            EndpointKind::Webhook | EndpointKind::Slack | EndpointKind::Teams => {
                let preset = or(&self.preset, &stored.preset).unwrap_or_default();
                return self.hook((kind, &preset), user, stored.url.as_deref(), secrets);
            }
            EndpointKind::Smtp => Target::Smtp(Mail {
                host: needed("host", or(&self.host, &stored.host))?,
                port: self.port.or(stored.port).filter(|port| *port > 0).ok_or_else(|| {
                    AppError::invalid("'port' is a required property: 587, 465 or 25")
                })?,
                user: user.unwrap_or_default(),
                uses_tls: self.use_tls.or(stored.use_tls).unwrap_or(true),
                from: needed("from", or(&self.from, &stored.from))?,
                to: needed("to", or(&self.to, &stored.to))?,
            }),
            EndpointKind::Jira => {
                needed("password", Some(secrets.password.clone()))?;
                let text = |wanted, stored| or(wanted, stored).unwrap_or_default();
                Target::Jira(Jira {
                    url: needed("url", or(&self.url, &stored.url))?,
                    user: user.unwrap_or_default(),
                    project: needed("project_key", or(&self.project_key, &stored.project_key))?,
                    issue_type: needed("issue_type", or(&self.issue_type, &stored.issue_type))?,
                    priority: text(&self.priority, &stored.priority),
                    assignee: text(&self.assignee, &stored.assignee),
                    labels: self.labels.clone().or(stored.labels).unwrap_or_default(),
                })
            }
            EndpointKind::GitHub => {
                needed("access_token", Some(secrets.password.clone()))?;
                let url = or(&self.url, &stored.url).filter(|url| !url.is_empty());
                Target::GitHub(GitHub {
                    url: url.unwrap_or_else(|| GITHUB.to_owned()),
                    user: user.unwrap_or_default(),
                    owner: needed("owner", or(&self.owner, &stored.owner))?,
                    repository: needed("repository", or(&self.repository, &stored.repository))?,
                    milestone: self.milestone.or(stored.milestone).filter(|number| *number > 0),
                    labels: self.labels.clone().or(stored.labels).unwrap_or_default(),
                    assignees: self.assignees.clone().or(stored.assignees).unwrap_or_default(),
                })
            }
        };
        Ok((target, secrets))
    }

    /// Endpoints whose address is a secret: the row has what people may see of it.
    fn hook(
        &self,
        (kind, preset): (EndpointKind, &str),
        user: Option<String>,
        stored: Option<&str>,
        mut secrets: Secrets,
    ) -> Result<(Target, Secrets), AppError> {
        let preset = match preset {
            "" => Preset::default(),
            name => Preset::parse(name).ok_or_else(|| {
                let known = Preset::ALL.map(Preset::as_str).join(", ");
                AppError::invalid(format!("preset must be one of {known}"))
            })?,
        };
        // Who reads an endpoint and sends it back means the same address.
        let wanted = self.url.as_deref().filter(|url| Some(*url) != stored && !url.is_empty());
        if let Some(wanted) = wanted {
            wanted.clone_into(&mut secrets.url);
        }
        if secrets.url.is_empty() {
            default_url(preset).clone_into(&mut secrets.url);
        }
        let url = check_hook(preset, &needed("url", Some(secrets.url.clone()))?);
        let url = redact_url(&url.map_err(|what| AppError::invalid(format!("url: {what}")))?);
        let target = match kind {
            EndpointKind::Slack => Target::Slack { url },
            EndpointKind::Teams => Target::Teams { url },
            EndpointKind::Webhook
            | EndpointKind::Smtp
            | EndpointKind::Jira
            | EndpointKind::GitHub => {
                Target::Webhook { url, user: user.unwrap_or_default(), preset }
            }
        };
        Ok((target, secrets))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hook(url: &str) -> EndpointFields {
        EndpointFields { url: Some(url.into()), ..EndpointFields::default() }
    }

    fn missing(kind: EndpointKind, fields: &EndpointFields) -> String {
        fields.apply(kind, None, Secrets::default()).unwrap_err().to_string()
    }

    #[test]
    fn what_is_missing_is_named_as_the_contract_does() {
        let none = EndpointFields::default();
        assert_eq!(missing(EndpointKind::Slack, &none), "'url' is a required property");
        assert_eq!(missing(EndpointKind::Smtp, &none), "'host' is a required property");
        assert_eq!(missing(EndpointKind::Jira, &none), "'password' is a required property");
        assert!(missing(EndpointKind::Webhook, &hook("siem.example")).starts_with("url: "));
    }

    #[test]
    fn a_secret_address_is_stored_apart_from_what_people_see() {
        let url = "https://hooks.slack.com/services/T01/B01/abcdefghijklmnopqrstuvwx";
        let (target, secrets) =
            hook(url).apply(EndpointKind::Slack, None, Secrets::default()).unwrap();
        let shown = "https://hooks.slack.com/services/T01/B01/…".to_owned();
        assert_eq!((&target, secrets.url.as_str()), (&Target::Slack { url: shown.clone() }, url));
        let same = hook(&shown).hook((EndpointKind::Slack, ""), None, Some(&shown), secrets);
        assert_eq!(same.unwrap().1.url, url, "what was read comes back");
    }

    fn stored(target: Target) -> Endpoint {
        let now = kedge_artifact::time::Timestamp(0);
        Endpoint {
            account: kedge_model::tokens::AccountName::admin().clone(),
            id: "1".into(),
            description: String::new(),
            target,
            sealed: Vec::new(),
            verify_tls: true,
            is_enabled: true,
            selectors: Vec::new(),
            pace: kedge_model::notification::Pace::default(),
            title_template: String::new(),
            body_template: String::new(),
            console_url: String::new(),
            created_at: now,
            last_updated: now,
        }
    }

    #[test]
    fn a_stored_password_stays_where_it_was_given() {
        let jira = |url: &str, password: Option<&str>| EndpointFields {
            url: Some(url.into()),
            password: password.map(Into::into),
            project_key: Some("SEC".into()),
            issue_type: Some("Bug".into()),
            ..EndpointFields::default()
        };
        let (target, secrets) = jira("https://jira.example/a", Some("hunter2"))
            .apply(EndpointKind::Jira, None, Secrets::default())
            .unwrap();
        let known = stored(target);
        let again = |fields: EndpointFields| {
            fields
                .apply(EndpointKind::Jira, Some(&known), secrets.clone())
                .map(|(_, it)| it.password.clone())
        };
        assert_eq!(again(jira("https://jira.example/b", None)).unwrap(), "hunter2");
        assert_eq!(again(jira("https://other.example/", Some("new"))).unwrap(), "new");
        let refused = again(jira("https://other.example/", None)).unwrap_err().to_string();
        assert!(refused.starts_with("give the password again"), "{refused}");
        let open =
            EndpointFields { verify_tls: Some(false), ..jira("https://jira.example/a", None) };
        again(open).unwrap_err();
    }

    #[test]
    fn services_have_an_address_of_their_own() {
        let fields = EndpointFields { preset: Some("pagerduty".into()), ..Default::default() };
        let (_, secrets) = fields.apply(EndpointKind::Webhook, None, Secrets::default()).unwrap();
        assert_eq!(secrets.url, "https://events.pagerduty.com/v2/enqueue");
        let fields = EndpointFields { preset: Some("x".into()), ..Default::default() };
        assert!(missing(EndpointKind::Webhook, &fields).starts_with("preset must be one of"));
    }
}
