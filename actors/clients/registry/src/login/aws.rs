//! AWS keys: static keys, the keys of this machine's role, and the keys of an assumed role.

use super::addresses::at;
use super::ecr::AwsLocation;
use super::web::{ProviderRequest, ProviderResponse, token_file};
use super::{LoginContext, names};
use crate::endpoint::Password;
use crate::error::Error;
use crate::limits::{ACTION_BYTES_MAX, CLOCK_SKEW_MS};
use http::Method;
use kedge_artifact::time::Timestamp;
use kedge_egress::signature::{Keys, Scope, Signable, sign};
use zeroize::Zeroizing;

/// The managed policy that a machine's role needs to pull images.
const PULL_POLICY: &str = "AmazonEC2ContainerRegistryReadOnly";

/// Appears in AWS logs for requests made with the role.
const SESSION_NAME: &str = "kedge";

/// Resolves a stored username and password to AWS keys.
pub(super) async fn keys(
    context: &LoginContext<'_>,
    place: &AwsLocation,
    username: &str,
    password: &Password,
) -> Result<Keys, Error> {
    if username == names::AWS_ROLE {
        let own = machine_role_keys(context, place, PULL_POLICY).await?;
        return assume_role(context, place, &own, password.expose()).await;
    }
    if username == names::AWS_AUTO || password.expose() == names::AWS_AUTO {
        return machine_role_keys(context, place, PULL_POLICY).await;
    }
    Ok(Keys {
        id: username.to_owned(),
        secret: Zeroizing::new(password.expose().to_owned()),
        session: None,
    })
}

/// Sends a signed request. If it fails and the clock is skewed, retries once with the time from the
/// response.
pub(super) async fn send_signed<'q>(
    context: &LoginContext<'_>,
    make: impl Fn() -> ProviderRequest<'q>,
    scope: &Scope<'_>,
    keys: &Keys,
) -> Result<ProviderResponse, Error> {
    let mut now = context.now;
    for last in [false, true] {
        let mut question = make();
        let (url, body) = (question.url, std::mem::take(&mut question.body));
        let request = Signable { method: question.method.as_str(), url, body: &body };
        let signed = sign(&mut question.headers, &request, scope, keys, now.0);
        signed.ok_or_else(|| Error::AuthFailed {
            host: kedge_egress::label(url),
            what: "the access key is not a valid HTTP header value".into(),
        })?;
        question.body = body;
        let answer = context.call_service(question).await?;
        let theirs = answer.date.filter(|_| answer.status != 200 && !last);
        match theirs.filter(|date| date.0.abs_diff(now.0) > CLOCK_SKEW_MS) {
            Some(date) => now = date,
            None => return Ok(answer),
        }
    }
    Err(Error::Setup("the request to AWS was not sent".into()))
}

/// Returns an element's text from an STS response. The element names are unique, and the values
/// used here need no XML unescaping.
fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split_once(&format!("</{name}>")).map(|(value, _)| value.trim())
}

fn keys_in(answer: &ProviderResponse) -> Result<Keys, Error> {
    let text = answer.text();
    let value = |name: &str| element(text, name).filter(|value| !value.is_empty());
    match (value("AccessKeyId"), value("SecretAccessKey"), value("SessionToken")) {
        (Some(id), Some(secret), Some(session)) => Ok(Keys {
            id: id.to_owned(),
            secret: Zeroizing::new(secret.to_owned()),
            session: Some(Zeroizing::new(session.to_owned())),
        }),
        _ => Err(answer.auth_error("the response contains no keys for the role")),
    }
}

/// Assumes a role (`AssumeRole`). `role` is `arn:aws:iam::…:role/x`, optionally followed by a
/// semicolon and an external ID.
async fn assume_role(
    context: &LoginContext<'_>,
    place: &AwsLocation,
    own: &Keys,
    role: &str,
) -> Result<Keys, Error> {
    let (arn, external) = role.split_once(';').unwrap_or((role, ""));
    let mut fields = vec![
        ("Action", "AssumeRole"),
        ("Version", "2011-06-15"),
        ("RoleArn", arn),
        ("RoleSessionName", SESSION_NAME),
    ];
    if !external.is_empty() {
        fields.push(("ExternalId", external));
    }
    let url = context.options.addresses.sts(place)?;
    let scope = Scope { region: &place.region, service: "sts" };
    let answer = send_signed(context, || ProviderRequest::form(&url, &fields), &scope, own).await?;
    if answer.status != 200 {
        return Err(refusal(&answer));
    }
    keys_in(&answer)
}

/// Returns the keys of this machine's role, from the same sources as the AWS SDKs: a Kubernetes
/// service account, an ECS task or EKS pod, or the instance. `needs` describes the required
/// permissions.
pub(super) async fn machine_role_keys(
    context: &LoginContext<'_>,
    place: &AwsLocation,
    needs: &str,
) -> Result<Keys, Error> {
    let environment = &context.options.environment;
    if !environment.aws_identity_file.as_os_str().is_empty() {
        if environment.aws_role.is_empty() {
            let what = "AWS_WEB_IDENTITY_TOKEN_FILE is set, so AWS_ROLE_ARN must be set too";
            return Err(Error::Setup(what.into()));
        }

        let identity = token_file(&environment.aws_identity_file).await?;
        let fields = [
            ("Action", "AssumeRoleWithWebIdentity"),
            ("Version", "2011-06-15"),
            ("RoleArn", environment.aws_role.as_str()),
            ("RoleSessionName", SESSION_NAME),
            ("WebIdentityToken", identity.as_str()),
        ];
        let url = context.options.addresses.sts(place)?;
        let answer = context.call_service(ProviderRequest::form(&url, &fields)).await?;
        return if answer.status == 200 { keys_in(&answer) } else { Err(refusal(&answer)) };
    }
    if !environment.aws_container_path.is_empty() || !environment.aws_container_url.is_empty() {
        let url = context.options.addresses.containers(environment)?;
        let mut headers = Vec::new();
        let token = if environment.aws_container_file.as_os_str().is_empty() {
            None
        } else {
            Some(token_file(&environment.aws_container_file).await?)
        };
        if let Some(token) = &token {
            headers.push(("authorization", token.as_str()));
        }
        let answer = context
            .web
            .send_request(ProviderRequest::get(&url, &headers), context.deadline)
            .await?;
        return given(&answer);
    }
    if environment.is_aws_metadata_disabled {
        let what = "the instance's role is not used, because AWS_EC2_METADATA_DISABLED is true";
        return Err(Error::Setup(what.into()));
    }
    instance_role_keys(context, needs).await
}

/// Uses only IMDSv2, because version 1 is vulnerable to server-side request forgery.
async fn instance_role_keys(context: &LoginContext<'_>, needs: &str) -> Result<Keys, Error> {
    let base = context.options.addresses.metadata()?;
    let url = at(base.clone(), "latest/api/token");
    let mut question =
        ProviderRequest::get(&url, &[("x-aws-ec2-metadata-token-ttl-seconds", "60")]);
    question.method = Method::PUT;
    let session = context.web.send_request(question, context.deadline).await?;
    if session.status != 200 || session.text().is_empty() {
        return Err(session.auth_error("the metadata service returned no IMDSv2 session token"));
    }
    let headers = [("x-aws-ec2-metadata-token", session.text())];
    let roles = at(base, "latest/meta-data/iam/security-credentials/");
    let answer =
        context.web.send_request(ProviderRequest::get(&roles, &headers), context.deadline).await?;
    let role = answer.text().lines().next().unwrap_or("").trim().to_owned();
    let is_name = |b: u8| b.is_ascii_alphanumeric() || b"+=,.@_-".contains(&b);
    if answer.status != 200 || role.is_empty() || !role.bytes().all(is_name) {
        return Err(
            answer.auth_error(format!("this instance has no IAM role; attach a role with {needs}"))
        );
    }
    let url = at(roles, &role);
    let answer =
        context.web.send_request(ProviderRequest::get(&url, &headers), context.deadline).await?;
    given(&answer)
}

/// Parses keys from a metadata service's response.
fn given(answer: &ProviderResponse) -> Result<Keys, Error> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct MetadataKeys {
        access_key_id: String,
        secret_access_key: String,
        token: String,
    }
    if answer.status != 200 {
        return Err(answer.auth_error(format!(
            "the request for the role's keys returned status {}",
            answer.status
        )));
    }
    let given: MetadataKeys = answer.json()?;
    Ok(Keys {
        id: given.access_key_id,
        secret: given.secret_access_key.into(),
        session: Some(given.token.into()),
    })
}

/// Converts an AWS error to an actionable message. Only the name of a missing permission is quoted
/// from the AWS message.
pub(super) fn refusal(answer: &ProviderResponse) -> Error {
    #[derive(Default, serde::Deserialize)]
    struct Body {
        #[serde(default, rename = "__type")]
        kind: String,
        #[serde(default, alias = "Message")]
        message: String,
    }
    let body: Body = serde_json::from_slice(&answer.body).unwrap_or_default();
    let text = answer.text();
    let code = if body.kind.is_empty() { element(text, "Code").unwrap_or("") } else { &body.kind };
    let code = code.rsplit('#').next().unwrap_or("");
    let message = if body.message.is_empty() {
        element(text, "Message").unwrap_or("")
    } else {
        &body.message
    };
    let is_late = message.contains("expired") || message.contains("not yet current");
    let what = match code {
        "InvalidClientTokenId" | "UnrecognizedClientException" => {
            "the access key does not exist or is inactive".to_owned()
        }
        "InvalidSignatureException" | "SignatureDoesNotMatch" if is_late => {
            "this node's clock is incorrect".to_owned()
        }
        "InvalidSignatureException" | "SignatureDoesNotMatch" => {
            "the secret access key does not match the access key ID".to_owned()
        }
        "ExpiredToken" | "ExpiredTokenException" => "the temporary key has expired".to_owned(),
        "AccessDenied" | "AccessDeniedException" => match action(message) {
            Some(action) => format!("the permission {action} is missing"),
            None => "access is denied".to_owned(),
        },
        "Throttling" | "ThrottlingException" => {
            return Error::RateLimited { host: answer.host.clone(), retry_after: None };
        }
        code if !code.is_empty()
            && code.len() < 64
            && code.bytes().all(|b| b.is_ascii_alphanumeric()) =>
        {
            format!("status {} ({code})", answer.status)
        }
        _ => format!("status {}", answer.status),
    };
    answer.auth_error(what)
}

/// Extracts `ecr:GetAuthorizationToken` from "… is not authorized to perform:
/// ecr:GetAuthorizationToken on …".
fn action(message: &str) -> Option<&str> {
    let (_, rest) = message.split_once("to perform: ")?;
    let action = rest.split_ascii_whitespace().next()?;
    let is_fit = action.len() <= ACTION_BYTES_MAX
        && action.contains(':')
        && action.bytes().all(|b| b.is_ascii_alphanumeric() || b == b':' || b == b'-');
    is_fit.then_some(action)
}

/// Converts an AWS JSON timestamp, in fractional seconds.
pub(super) fn seconds(value: f64) -> Timestamp {
    Timestamp((value * 1_000.0) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_message(body: &str) -> String {
        let body = Zeroizing::new(body.as_bytes().to_vec());
        let answer = ProviderResponse { status: 400, date: None, body, host: "sts".into() };
        refusal(&answer).to_string()
    }

    #[test]
    fn errors_name_the_cause() {
        let denied = "User: arn:aws:iam::123456789012:user/x is not authorized to perform: \
                      ecr:GetAuthorizationToken on resource: * because no policy allows it";
        let json = format!(r#"{{"__type":"AccessDeniedException","message":"{denied}"}}"#);
        assert!(
            error_message(&json).ends_with("the permission ecr:GetAuthorizationToken is missing")
        );
        let xml = "<ErrorResponse><Error><Code>AccessDenied</Code><Message>User: x is not authorized to \
                   perform: sts:AssumeRole on resource: y</Message></Error></ErrorResponse>";
        assert!(error_message(xml).ends_with("the permission sts:AssumeRole is missing"));
        let late = r#"{"__type":"InvalidSignatureException","message":"Signature expired: x"}"#;
        assert!(error_message(late).ends_with("this node's clock is incorrect"));
        let wrong = r#"{"__type":"com.x#InvalidSignatureException","message":"The request …"}"#;
        assert!(
            error_message(wrong)
                .ends_with("the secret access key does not match the access key ID")
        );
        assert!(
            error_message(r#"{"__type":"Odd","message":"canary"}"#).ends_with("status 400 (Odd)")
        );
        assert!(error_message("<html>canary").ends_with("status 400"));
        let hostile = r#"{"__type":"AccessDeniedException","message":"to perform: a:<b> canary"}"#;
        assert!(error_message(hostile).ends_with("access is denied"));
    }
}
