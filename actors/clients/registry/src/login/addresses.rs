//! The URLs of the cloud providers' services.

use super::ecr::AwsLocation;
use super::{AzureAppEndpoint, IdentityEnvironment};
use crate::error::Error;
use serde::{Deserialize, Serialize};
use url::Url;

/// URL overrides for the services that issue credentials. An empty value means the provider's
/// default, but only if [`Addresses::public`] is set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Addresses {
    /// The Amazon ECR API.
    pub aws_ecr: String,
    /// AWS STS, which issues the keys of a role.
    pub aws_sts: String,
    /// The EC2 instance metadata service.
    pub aws_metadata: String,
    /// The credential service for ECS tasks and EKS pods.
    pub aws_containers: String,
    /// Azure's login service for applications.
    pub azure_login: String,
    /// The Azure instance metadata service.
    pub azure_metadata: String,
    /// Replaces the default of `azure_metadata`. See [`Addresses::read_environment`].
    #[serde(skip)]
    pub azure_app: Option<AzureAppEndpoint>,
    /// Google's metadata service for machines and pods.
    pub google_metadata: String,
    /// Whether an empty URL means the provider's default. Only the `kedge` binary sets this, so
    /// tests contact only the services that they configure.
    #[serde(skip)]
    pub public: bool,
}

impl Addresses {
    /// Reads the endpoint that Azure Container Apps and App Service set in environment variables.
    pub fn read_environment(&mut self, get: impl Fn(&str) -> Option<String>) {
        self.azure_app = AzureAppEndpoint::read(get);
    }

    /// Returns each setting with its name.
    fn named(&self) -> [(&'static str, &String); 7] {
        [
            ("aws_ecr", &self.aws_ecr),
            ("aws_sts", &self.aws_sts),
            ("aws_metadata", &self.aws_metadata),
            ("aws_containers", &self.aws_containers),
            ("azure_login", &self.azure_login),
            ("azure_metadata", &self.azure_metadata),
            ("google_metadata", &self.google_metadata),
        ]
    }

    /// Validates the URLs.
    ///
    /// # Errors
    /// The name of the first invalid setting, and the reason.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        for (name, text) in self.named().into_iter().filter(|(_, text)| !text.is_empty()) {
            let url = Url::parse(text).ok().filter(|url| {
                matches!(url.scheme(), "http" | "https")
                    && url.host().is_some()
                    && url.username().is_empty()
                    && url.password().is_none()
                    && url.query().is_none()
            });
            if url.is_none() {
                let text: String = text.chars().take(100).collect();
                return Err((
                    name,
                    format!("'{text}' is not a valid URL; expected https://HOST:PORT"),
                ));
            }
        }
        Ok(())
    }

    /// Returns `set`, or the provider's default `own` if defaults are enabled.
    fn choose(&self, name: &str, set: &str, own: &str) -> Result<Url, Error> {
        let text = match (set.is_empty(), self.public) {
            (false, _) => set,
            (true, true) => own,
            (true, false) => return Err(Error::Setup(format!("the {name} address is not set"))),
        };
        Url::parse(text).map_err(|_| Error::Setup(format!("the {name} address is not a valid URL")))
    }

    pub(super) fn ecr(&self, place: &AwsLocation) -> Result<Url, Error> {
        self.choose("aws_ecr", &self.aws_ecr, &place.api())
    }

    pub(super) fn sts(&self, place: &AwsLocation) -> Result<Url, Error> {
        self.choose("aws_sts", &self.aws_sts, &place.sts())
    }

    pub(super) fn metadata(&self) -> Result<Url, Error> {
        self.choose("aws_metadata", &self.aws_metadata, "http://169.254.169.254")
    }

    /// Returns the container credential URL. The environment provides either the path or the full
    /// URL.
    pub(super) fn containers(&self, environment: &IdentityEnvironment) -> Result<Url, Error> {
        let name = "aws_containers";
        if environment.aws_container_path.is_empty() {
            let given = self.choose(name, &self.aws_containers, &environment.aws_container_url)?;
            let full = Url::parse(&environment.aws_container_url).map_err(|_| {
                Error::Setup("AWS_CONTAINER_CREDENTIALS_FULL_URI is not a valid URL".into())
            })?;
            return Ok(if self.aws_containers.is_empty() { full } else { at(given, full.path()) });
        }
        let base = self.choose(name, &self.aws_containers, "http://169.254.170.2")?;
        let (path, query) = environment
            .aws_container_path
            .split_once('?')
            .map_or((environment.aws_container_path.as_str(), None), |(path, query)| {
                (path, Some(query))
            });
        let mut url = at(base, path);
        url.set_query(query);
        Ok(url)
    }

    pub(super) fn azure_login(&self, environment: &IdentityEnvironment) -> Result<Url, Error> {
        let own = match environment.azure_authority.as_str() {
            "" => "https://login.microsoftonline.com".to_owned(),
            url if url.starts_with("https://") => url.to_owned(),
            host if !host.contains("://") => format!("https://{host}"),
            _ => return Err(Error::Setup("AZURE_AUTHORITY_HOST must be an https:// URL".into())),
        };
        self.choose("azure_login", &self.azure_login, &own)
    }

    pub(super) fn azure_metadata(&self) -> Result<Url, Error> {
        self.choose("azure_metadata", &self.azure_metadata, "http://169.254.169.254")
    }

    pub(super) fn google_metadata(&self) -> Result<Url, Error> {
        let own = "http://metadata.google.internal";
        self.choose("google_metadata", &self.google_metadata, own)
    }
}

/// Appends `path` to a base URL.
pub(super) fn at(mut base: Url, path: &str) -> Url {
    let path = format!("{}/{}", base.path().trim_end_matches('/'), path.trim_start_matches('/'));
    base.set_path(&path);
    base
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_azure_authority_replaces_the_default_but_not_the_setting() {
        let login = |setting: &str, authority: &str| {
            let own = Addresses { azure_login: setting.into(), public: true, ..Default::default() };
            let environment =
                IdentityEnvironment { azure_authority: authority.into(), ..Default::default() };
            own.azure_login(&environment).map(String::from)
        };
        for authority in ["https://login.example/", "login.example"] {
            assert_eq!(login("", authority).unwrap(), "https://login.example/");
            assert_eq!(login("https://own.example", authority).unwrap(), "https://own.example/");
        }
        assert!(login("", "http://login.example").is_err());
    }

    #[test]
    fn the_full_container_url_is_used_as_given() {
        let url = "http://127.0.0.1:1/v1/credentials?id=7";
        let addresses = Addresses { public: true, ..Addresses::default() };
        let environment =
            IdentityEnvironment { aws_container_url: url.into(), ..IdentityEnvironment::default() };

        assert_eq!(addresses.containers(&environment).unwrap().as_str(), url);
    }

    #[test]
    fn unconfigured_services_are_not_contacted() {
        let place = AwsLocation::of_host("123456789012.dkr.ecr.eu-west-1.amazonaws.com").unwrap();
        let closed = Addresses::default();
        let environment = IdentityEnvironment {
            aws_container_url: "http://127.0.0.1:1/v1/credentials".into(),
            ..IdentityEnvironment::default()
        };
        let answers = [
            closed.ecr(&place),
            closed.sts(&place),
            closed.metadata(),
            closed.containers(&environment),
            closed.azure_login(&environment),
            closed.azure_metadata(),
            closed.google_metadata(),
        ];
        for (answer, (name, _)) in answers.into_iter().zip(closed.named()) {
            let text = answer.unwrap_err().to_string();
            assert!(text.contains("is not set"), "{name}: {text}");
        }
        let set = Addresses { aws_ecr: "http://127.0.0.1:5/x/".into(), ..closed };
        assert_eq!(set.ecr(&place).unwrap().as_str(), "http://127.0.0.1:5/x/");
    }

    #[test]
    fn malformed_addresses_are_reported() {
        for text in ["127.0.0.1:1", "ftp://h", "http://u:p@h/", "http://h/?a=b"] {
            let addresses = Addresses { aws_sts: text.into(), ..Addresses::default() };
            assert_eq!(addresses.check().unwrap_err().0, "aws_sts", "{text}");
        }
        let good = Addresses { aws_sts: "http://127.0.0.1:1".into(), ..Addresses::default() };
        assert_eq!(good.check(), Ok(()));
    }

    #[test]
    fn a_path_is_added_to_an_address() {
        let of = |base: &str, path: &str| at(Url::parse(base).unwrap(), path).to_string();
        assert_eq!(of("http://h:1", "/latest/api"), "http://h:1/latest/api");
        assert_eq!(of("http://h:1/x/", "a"), "http://h:1/x/a");
    }
}
