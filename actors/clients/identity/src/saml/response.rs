//! Validates login responses (SAML Core 2 and 3.3, Web Browser SSO Profile 4.1.4).

use super::document::{ASSERTION, Element, PROTOCOL, parse, parse_strict};
use super::signature::signed;
use crate::limits::{CLOCK_SKEW_S, SUBJECT_BYTES_MAX};
use crate::{Error, Person, plain};

const SUCCESS: &str = "urn:oasis:names:tc:SAML:2.0:status:Success";
const BEARER: &str = "urn:oasis:names:tc:SAML:2.0:cm:bearer";
/// The format of a name ID that is valid for one session only.
const TRANSIENT: &str = "urn:oasis:names:tc:SAML:2.0:nameid-format:transient";
/// Entra ID sends this attribute instead of the groups if a user has more than 150.
const ENTRA_GROUPS_LINK: &str = "http://schemas.microsoft.com/claims/groups.link";

/// The expected values of an assertion, and the attributes to read.
pub(super) struct ExpectedAssertion<'a> {
    /// The provider's entity ID.
    pub(super) issuer: &'a str,
    /// kedge's entity ID.
    pub(super) audience: &'a str,
    /// The assertion consumer service URL.
    pub(super) recipient: &'a str,
    /// ID of the login request.
    pub(super) request: &'a str,
    pub(super) now_s: i64,
    /// The attribute with the user name. If empty, the subject is used.
    pub(super) user_attribute: &'a str,
    pub(super) groups_attribute: &'a str,
    pub(super) requires_signed_assertion: bool,
    pub(super) requires_signed_response: bool,
}

/// Verifies a response and returns the authenticated user.
pub(super) fn read(
    text: &str,
    keys: &[Vec<u8>],
    expected: &ExpectedAssertion<'_>,
) -> Result<Person, Error> {
    let document = parse_strict(text).map_err(Error::Assertion)?;
    let response = Element::root(&document).map_err(Error::Assertion)?;
    if let Some(reason) = refusal(response).map_err(Error::Assertion)? {
        return Err(Error::Refused(plain(&reason)));
    }
    assertion(response, keys, expected)
        .and_then(|text| person(&text, expected))
        .map_err(|what| Error::Assertion(plain(&what)))
}

/// Returns the provider's reason for rejecting the login, or `None` on success.
fn refusal(response: Element<'_>) -> Result<Option<String>, String> {
    if !response.is(PROTOCOL, "Response") {
        return Err("the document is not a SAML response".to_owned());
    }
    let status = response.one(PROTOCOL, "Status")?;
    let code = status.one(PROTOCOL, "StatusCode")?;
    if code.attribute("Value") == SUCCESS {
        return Ok(None);
    }
    let message = status.only(PROTOCOL, "StatusMessage")?.map(Element::text).transpose()?;
    // The nested status code is more specific than the top-level code.
    let inner = code.only(PROTOCOL, "StatusCode")?.unwrap_or(code).attribute("Value");
    let inner = inner.rsplit(':').next().unwrap_or_default().to_owned();
    Ok(Some(message.filter(|text| !text.is_empty()).unwrap_or(inner)))
}

/// Returns the verified signed text: an assertion, or a response that contains one.
fn assertion(
    response: Element<'_>,
    keys: &[Vec<u8>],
    expected: &ExpectedAssertion<'_>,
) -> Result<String, String> {
    let count = |name: &str| response.document.get_elements_by_tag_name(name).len();
    if count("EncryptedAssertion") > 0 {
        return Err(
            "encrypted assertions are not supported; disable assertion encryption for kedge at \
             the provider"
                .to_owned(),
        );
    }
    // Count in all namespaces and at any depth, because another implementation might read an extra
    // assertion.
    if count("Assertion") != 1 {
        return Err("the response must have exactly one assertion".to_owned());
    }
    let assertion = response.one(ASSERTION, "Assertion")?;
    let is_signed =
        |it: Element<'_>| !it.children(super::document::SIGNATURE, "Signature").is_empty();
    match (is_signed(response), is_signed(assertion)) {
        (false, true) if expected.requires_signed_response => Err(
            "the response is not signed (require_signed_response); enable response signing at the \
             provider"
                .to_owned(),
        ),
        (true, false) if expected.requires_signed_assertion => Err(
            "the assertion is not signed (require_signed_assertions); enable assertion signing at the \
             provider"
                .to_owned(),
        ),
        (true, true) if expected.requires_signed_assertion => {
            signed(assertion, keys)?;
            signed(response, keys)
        }
        (true, _) => signed(response, keys),
        (false, true) => signed(assertion, keys),
        (false, false) => Err("neither the response nor the assertion is signed".to_owned()),
    }
}

fn person(text: &str, expected: &ExpectedAssertion<'_>) -> Result<Person, String> {
    let document = parse(text)?;
    let root = Element::root(&document)?;
    let assertion =
        if root.is(PROTOCOL, "Response") { root.one(ASSERTION, "Assertion")? } else { root };
    if !assertion.is(ASSERTION, "Assertion") || assertion.attribute("Version") != "2.0" {
        return Err("the signed element is not a SAML 2.0 assertion".to_owned());
    }
    if assertion.one(ASSERTION, "Issuer")?.text()? != expected.issuer {
        return Err("the issuer does not match the configured provider".to_owned());
    }
    conditions(assertion.one(ASSERTION, "Conditions")?, expected)?;
    if assertion.children(ASSERTION, "AuthnStatement").is_empty() {
        return Err("missing AuthnStatement element".to_owned());
    }
    let subject = assertion.one(ASSERTION, "Subject")?;
    check_confirmation(subject, expected)?;
    let name_id = subject.one(ASSERTION, "NameID")?;
    let (is_transient, name_id) = (name_id.attribute("Format") == TRANSIENT, name_id.text()?);
    let name = match expected.user_attribute {
        "" if is_transient => {
            return Err(
                "the subject is transient; configure an attribute that contains the user name"
                    .to_owned(),
            );
        }
        "" => name_id.clone(),
        attribute => match values(assertion, attribute)?.as_slice() {
            [one] => one.clone(),
            [] => return Err(format!("the user name is missing (attribute '{attribute}')")),
            _ => return Err(format!("attribute '{attribute}' has several values")),
        },
    };
    let subject = if is_transient { name.clone() } else { name_id };
    if subject.is_empty() || name.is_empty() || subject.len() > SUBJECT_BYTES_MAX {
        return Err(format!(
            "the subject must have 1 to {SUBJECT_BYTES_MAX} bytes, and the user name must not \
             be empty"
        ));
    }
    let groups = match expected.groups_attribute {
        "" => Vec::new(),
        attribute => values(assertion, attribute)?,
    };
    let lacks_groups = groups.is_empty() && !expected.groups_attribute.is_empty();
    if lacks_groups && !values(assertion, ENTRA_GROUPS_LINK)?.is_empty() {
        return Err("Entra ID omitted the groups because the user has more than 150 (group \
                    overage); limit the groups claim to the groups assigned to the application, \
                    or use OpenID Connect"
            .to_owned());
    }
    Ok(Person { subject, name, groups })
}

/// Checks an element's validity period. A missing bound is unlimited.
fn check_validity(element: Element<'_>, now_s: i64) -> Result<(), String> {
    let second = |name: &str| match element.attribute(name) {
        "" => Ok(None),
        text => text
            .parse::<jiff::Timestamp>()
            .map(|time| Some(time.as_second()))
            .map_err(|_| format!("{name} is not a valid time")),
    };
    if second("NotBefore")?.is_some_and(|from| from > now_s + CLOCK_SKEW_S) {
        return Err("not valid yet; check the clocks of the provider and this node".to_owned());
    }
    if second("NotOnOrAfter")?.is_some_and(|end| end <= now_s - CLOCK_SKEW_S) {
        return Err("the validity period has expired".to_owned());
    }
    Ok(())
}

fn conditions(conditions: Element<'_>, expected: &ExpectedAssertion<'_>) -> Result<(), String> {
    check_validity(conditions, expected.now_s)?;
    let restrictions = conditions.children(ASSERTION, "AudienceRestriction");
    // Every restriction must include kedge (SAML Core 2.5.1.4).
    for restriction in &restrictions {
        let mut audiences = restriction.children(ASSERTION, "Audience").into_iter();
        if !audiences.any(|it| it.text().is_ok_and(|text| text == expected.audience)) {
            return Err(format!("the audience does not match {}", expected.audience));
        }
    }
    if restrictions.is_empty() {
        return Err("missing AudienceRestriction element".to_owned());
    }
    Ok(())
}

/// Checks that a bearer subject confirmation is valid for this login.
fn check_confirmation(
    subject: Element<'_>,
    expected: &ExpectedAssertion<'_>,
) -> Result<(), String> {
    let mut why = "the subject has no bearer confirmation".to_owned();
    for confirmation in subject.children(ASSERTION, "SubjectConfirmation") {
        if confirmation.attribute("Method") != BEARER {
            continue;
        }
        let data = confirmation.one(ASSERTION, "SubjectConfirmationData")?;
        why = if data.attribute("Recipient") != expected.recipient {
            format!("the recipient does not match {}", expected.recipient)
        } else if data.attribute("InResponseTo") != expected.request {
            "the response belongs to a different login; log in again".to_owned()
        } else if data.attribute("NotOnOrAfter").is_empty() {
            "the subject confirmation has no expiry (NotOnOrAfter)".to_owned()
        } else {
            match check_validity(data, expected.now_s) {
                Ok(()) => return Ok(()),
                Err(what) => what,
            }
        };
    }
    Err(why)
}

fn values(assertion: Element<'_>, name: &str) -> Result<Vec<String>, String> {
    let mut values = Vec::new();
    for statement in assertion.children(ASSERTION, "AttributeStatement") {
        for attribute in statement.children(ASSERTION, "Attribute") {
            if attribute.attribute("Name") != name {
                continue;
            }
            for value in attribute.children(ASSERTION, "AttributeValue") {
                values.push(value.text()?);
            }
        }
    }
    Ok(values)
}
