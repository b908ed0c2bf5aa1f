//! Amazon Elastic Container Registry. An access key or role is exchanged for a password that lasts
//! twelve hours (`GetAuthorizationToken`).

use super::aws::{self, keys, refusal, send_signed};
use super::web::ProviderRequest;
use super::{LoginContext, TemporaryCredentials};
use crate::endpoint::Password;
use crate::error::Error;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use http::header::{CONTENT_TYPE, HeaderValue};
use kedge_egress::signature::Scope;
use url::Url;
use zeroize::Zeroizing;

/// The AWS region and partition of a registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AwsLocation {
    pub(super) region: String,
    /// The DNS suffix of the region's services, such as `amazonaws.com`.
    suffix: &'static str,
    /// The DNS suffix of the dual-stack services; empty for an IPv4-only registry name.
    dual: &'static str,
    is_fips: bool,
    /// Whether the registry is `public.ecr.aws`.
    is_public: bool,
}

/// The DNS suffixes of each partition: registries, dual-stack registries and dual-stack services.
/// Sources: "Amazon ECR endpoints and quotas" and the SDKs' partition data.
const PARTITIONS: [(&str, &str, &str); 7] = [
    ("amazonaws.com", "on.aws", "api.aws"),
    ("amazonaws.com.cn", "on.amazonwebservices.com.cn", "api.amazonwebservices.com.cn"),
    ("amazonaws.eu", "", ""),
    ("c2s.ic.gov", "", ""),
    ("sc2s.sgov.gov", "", ""),
    ("cloud.adc-e.uk", "", ""),
    ("csp.hci.ic.gov", "", ""),
];

/// Hosts of the public gallery, whose API is in a single region.
const PUBLIC: [&str; 2] = ["public.ecr.aws", "ecr-public.aws.com"];

impl AwsLocation {
    /// Parses `ACCOUNT.dkr.ecr.REGION.amazonaws.com` and its variants. The whole name must match.
    pub(super) fn of_host(host: &str) -> Option<Self> {
        if PUBLIC.contains(&host) {
            return Some(Self { is_public: true, ..Self::in_region("us-east-1") });
        }
        PARTITIONS.into_iter().find_map(|(suffix, dual, services)| {
            let (name, separator, is_dual) = match host.strip_suffix(suffix) {
                Some(name) => (name, '.', false),
                None if dual.is_empty() => return None,
                None => (host.strip_suffix(dual)?, '-', true),
            };
            let (account, rest) = name.strip_suffix('.')?.split_once(".dkr")?;
            let rest = rest.strip_prefix(separator)?.strip_prefix("ecr")?;
            let (is_fips, rest) = match rest.strip_prefix("-fips") {
                Some(rest) => (true, rest),
                None => (false, rest),
            };
            let region = rest.strip_prefix('.')?;
            let is_account = account.len() == 12 && account.bytes().all(|b| b.is_ascii_digit());
            (is_account && super::is_label(region)).then(|| Self {
                region: region.to_owned(),
                suffix,
                dual: if is_dual { services } else { "" },
                is_fips,
                is_public: false,
            })
        })
    }

    /// Returns the defaults for a region, for other services and for registries whose name has no
    /// region.
    pub(super) fn in_region(region: &str) -> Self {
        let suffix = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        Self { region: region.to_owned(), suffix, dual: "", is_fips: false, is_public: false }
    }

    /// Returns the URL of the ECR API.
    pub(super) fn api(&self) -> String {
        let region = &self.region;
        match (self.is_public, self.dual, self.is_fips) {
            (true, _, _) => format!("https://api.ecr-public.{region}.{}", self.suffix),
            (false, "", false) => format!("https://api.ecr.{region}.{}", self.suffix),
            (false, "", true) => format!("https://ecr-fips.{region}.{}", self.suffix),
            (false, dual, false) => format!("https://ecr.{region}.{dual}"),
            (false, dual, true) => format!("https://ecr-fips.{region}.{dual}"),
        }
    }

    /// Returns the URL of the region's STS endpoint.
    pub(super) fn sts(&self) -> String {
        // In GovCloud, the standard endpoint is FIPS-validated and there is no separate FIPS
        // endpoint.
        let is_fips = self.is_fips && !self.region.starts_with("us-gov-");
        let name = if is_fips { "sts-fips" } else { "sts" };
        format!("https://{name}.{}.{}", self.region, self.suffix)
    }
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    authorization_token: String,
    expires_at: f64,
}

/// The public gallery returns one object; private registries return a list.
#[derive(serde::Deserialize)]
#[serde(untagged)]
enum OneOrMany {
    One(Data),
    Many(Vec<Data>),
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct Authorization {
    authorization_data: OneOrMany,
}

fn question<'a>(url: &'a Url, is_public: bool) -> ProviderRequest<'a> {
    let target = if is_public {
        "SpencerFrontendService.GetAuthorizationToken"
    } else {
        "AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken"
    };
    let mut question = ProviderRequest::get(url, &[("x-amz-target", target)]);
    question.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-amz-json-1.1"));
    ProviderRequest { method: Method::POST, body: b"{}".to_vec(), ..question }
}

/// Exchanges the stored credentials for a registry password.
pub(super) async fn exchange(
    context: &LoginContext<'_>,
    host: &str,
    username: &str,
    password: &Password,
) -> Result<TemporaryCredentials, Error> {
    let region = &context.options.environment.aws_region;
    let name = host.strip_suffix(":443").unwrap_or(host).to_ascii_lowercase();
    let place = match AwsLocation::of_host(&name) {
        Some(place) => place,
        None if super::is_label(region) => AwsLocation::in_region(region),
        None => {
            let what = "the AWS region cannot be determined from the host name; set AWS_REGION on the \
                 node";
            return Err(Error::AuthFailed { host: host.to_owned(), what: what.into() });
        }
    };
    let keys = keys(context, &place, username, password).await?;
    let url = context.options.addresses.ecr(&place)?;
    let service = if place.is_public { "ecr-public" } else { "ecr" };
    let scope = Scope { region: &place.region, service };
    let answer = send_signed(context, || question(&url, place.is_public), &scope, &keys).await?;
    if answer.status != 200 {
        return Err(refusal(&answer));
    }
    let found: Authorization = answer.json()?;
    let data = match found.authorization_data {
        OneOrMany::One(data) => Some(data),
        OneOrMany::Many(many) => many.into_iter().next(),
    };
    let data = data.ok_or_else(|| answer.auth_error("ECR returned no authorization token"))?;
    let pair = STANDARD.decode(data.authorization_token.as_bytes()).ok();
    let pair = pair.and_then(|bytes| String::from_utf8(bytes).ok()).map(Zeroizing::new);
    let parts = pair.as_ref().and_then(|pair| pair.split_once(':'));
    let (username, password) =
        parts.ok_or_else(|| answer.auth_error("ECR returned a malformed authorization token"))?;
    // Compute the lifetime with the server's clock and the expiry with the local clock.
    let began = answer.date.unwrap_or(context.now);
    let life = aws::seconds(data.expires_at).0.saturating_sub(began.0).max(0);
    Ok(TemporaryCredentials {
        username: username.to_owned(),
        password: Password::new(password.to_owned()),
        expires_at: context.now.plus_ms(life),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registries_of_all_partitions_have_their_services() {
        let check = |host: &str, api: &str, sts: &str| {
            let place = AwsLocation::of_host(host).unwrap_or_else(|| panic!("{host}"));
            assert_eq!((place.api().as_str(), place.sts().as_str()), (api, sts), "{host}");
        };
        check(
            "123456789012.dkr.ecr.eu-central-1.amazonaws.com",
            "https://api.ecr.eu-central-1.amazonaws.com",
            "https://sts.eu-central-1.amazonaws.com",
        );
        check(
            "123456789012.dkr.ecr.cn-north-1.amazonaws.com.cn",
            "https://api.ecr.cn-north-1.amazonaws.com.cn",
            "https://sts.cn-north-1.amazonaws.com.cn",
        );
        check(
            "123456789012.dkr.ecr-fips.us-gov-west-1.amazonaws.com",
            "https://ecr-fips.us-gov-west-1.amazonaws.com",
            "https://sts.us-gov-west-1.amazonaws.com",
        );
        check(
            "123456789012.dkr.ecr-fips.us-east-2.amazonaws.com",
            "https://ecr-fips.us-east-2.amazonaws.com",
            "https://sts-fips.us-east-2.amazonaws.com",
        );
        check(
            "123456789012.dkr-ecr.us-west-2.on.aws",
            "https://ecr.us-west-2.api.aws",
            "https://sts.us-west-2.amazonaws.com",
        );
        check(
            "123456789012.dkr.ecr.us-iso-east-1.c2s.ic.gov",
            "https://api.ecr.us-iso-east-1.c2s.ic.gov",
            "https://sts.us-iso-east-1.c2s.ic.gov",
        );
        check(
            "public.ecr.aws",
            "https://api.ecr-public.us-east-1.amazonaws.com",
            "https://sts.us-east-1.amazonaws.com",
        );
    }

    #[test]
    fn look_alike_hosts_are_rejected() {
        for host in [
            "123456789012.dkr.ecr.us-east-1.amazonaws.com.evil.example",
            "123456789012.dkr.ecr.us-east-1.evil.example/.amazonaws.com",
            "123456789012.dkr.ecr.a.b.amazonaws.com",
            "1234567890123.dkr.ecr.us-east-1.amazonaws.com",
            "123456789012.dkr-ecr.us-east-1.amazonaws.com",
            "123456789012.dkr.ecr.us-east-1.on.aws",
            "123456789012.dkr.ecrx.us-east-1.amazonaws.com",
            "evil-public.ecr.aws",
            ".dkr.ecr.us-east-1.amazonaws.com",
        ] {
            assert_eq!(AwsLocation::of_host(host), None, "{host}");
        }
    }
}
