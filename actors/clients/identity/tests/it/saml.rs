//! Valid and invalid SAML responses. They are handwritten in canonical form, so that signing does
//! not depend on the code under test.

use crate::egress;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_identity::saml::{Metadata, PendingLogin, Saml, Settings};
use kedge_identity::{Error, Person};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};
use ring::digest::{SHA256, digest};
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};

/// 2026-01-02T03:04:05Z.
const NOW: i64 = 1_767_323_045;
const ISSUER: &str = "https://id.example/metadata";
const BACK: &str = "https://kedge.example/console/sign-in/corp/callback";
const ECDSA: &str = "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256";
const EXCLUSIVE: &str = "http://www.w3.org/2001/10/xml-exc-c14n#";
const ENVELOPED: &str = "http://www.w3.org/2000/09/xmldsig#enveloped-signature";

struct Idp {
    key: EcdsaKeyPair,
    certificate: Vec<u8>,
    client: Saml,
    begun: PendingLogin,
    /// ID of the login request.
    request: String,
}

struct Method<'a> {
    signed: &'a str,
    transforms: [&'a str; 2],
}

const PROPER: Method<'_> = Method { signed: ECDSA, transforms: [ENVELOPED, EXCLUSIVE] };

fn metadata(certificate: &[u8]) -> String {
    format!(
        "<!-- of our provider --><EntityDescriptor xmlns=\"urn:oasis:names:tc:SAML:2.0:metadata\" \
         entityID=\"{ISSUER}\"><IDPSSODescriptor><KeyDescriptor use=\"signing\"><KeyInfo \
         xmlns=\"http://www.w3.org/2000/09/xmldsig#\"><X509Data><X509Certificate>{}</X509Certificate>\
         </X509Data></KeyInfo></KeyDescriptor><SingleSignOnService \
         Binding=\"urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect\" \
         Location=\"https://id.example/login?tenant=1\"/></IDPSSODescriptor></EntityDescriptor>",
        STANDARD.encode(certificate)
    )
}

impl Idp {
    async fn new() -> Self {
        Self::requiring(false, false).await
    }

    async fn requiring(requires_signed_assertion: bool, requires_signed_response: bool) -> Self {
        let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = CertificateParams::new(Vec::new()).unwrap().self_signed(&pair).unwrap();
        let certificate = certificate.der().to_vec();
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let key = EcdsaKeyPair::from_pkcs8(algorithm, &pair.serialize_der(), &random).unwrap();
        let settings = Settings {
            issuer: ISSUER.into(),
            metadata_url: None,
            metadata: Some(Metadata::read(&metadata(&certificate)).unwrap()),
            entity_id: "kedge".into(),
            redirect_url: BACK.into(),
            user_attribute: "uid".into(),
            groups_attribute: "groups".into(),
            requires_signed_assertion,
            requires_signed_response,
        };
        let client = Saml::new(egress(), settings);
        let (url, begun) = client.begin(NOW).await.unwrap();
        let packed = url.query_pairs().find(|(name, _)| name == "SAMLRequest").unwrap().1;
        let packed = STANDARD.decode(&*packed).unwrap();
        let mut document = String::new();
        let mut inflated = flate2::read::DeflateDecoder::new(&*packed);
        std::io::Read::read_to_string(&mut inflated, &mut document).unwrap();
        assert!(
            url.as_str().starts_with("https://id.example/login?tenant=1&SAMLRequest="),
            "{url}"
        );
        assert!(
            document.contains(&format!("AssertionConsumerServiceURL=\"{BACK}\"")),
            "{document}"
        );
        let request =
            document.split_once(" ID=\"").unwrap().1.split_once('"').unwrap().0.to_owned();
        Self { key, certificate, client, begun, request }
    }

    /// An assertion in canonical form.
    fn assertion(&self, id: &str, user: &str) -> String {
        let attribute = |name: &str, values: &[&str]| {
            let value = |value: &&str| format!("<a:AttributeValue>{value}</a:AttributeValue>");
            let values: String = values.iter().map(value).collect();
            format!("<a:Attribute Name=\"{name}\">{values}</a:Attribute>")
        };
        format!(
            "<a:Assertion xmlns:a=\"urn:oasis:names:tc:SAML:2.0:assertion\" ID=\"{id}\" \
             IssueInstant=\"2026-01-02T03:04:05Z\" Version=\"2.0\"><a:Issuer>{ISSUER}</a:Issuer>\
             <a:Subject><a:NameID>4711</a:NameID><a:SubjectConfirmation \
             Method=\"urn:oasis:names:tc:SAML:2.0:cm:bearer\"><a:SubjectConfirmationData \
             InResponseTo=\"{}\" NotOnOrAfter=\"2026-01-02T03:09:05Z\" Recipient=\"{BACK}\">\
             </a:SubjectConfirmationData></a:SubjectConfirmation></a:Subject><a:Conditions \
             NotBefore=\"2026-01-02T03:04:05.000Z\" NotOnOrAfter=\"2026-01-02T03:09:05Z\">\
             <a:AudienceRestriction><a:Audience>kedge</a:Audience></a:AudienceRestriction>\
             </a:Conditions><a:AuthnStatement AuthnInstant=\"2026-01-02T03:04:05Z\">\
             </a:AuthnStatement><a:AttributeStatement>{}{}</a:AttributeStatement></a:Assertion>",
            self.request,
            attribute("uid", &[user]),
            attribute("groups", &["platform", "on-call"]),
        )
    }

    /// Signs `text`, which is in canonical form and has this ID.
    fn signature(&self, text: &str, id: &str, method: &Method<'_>) -> String {
        let hash = STANDARD.encode(digest(&SHA256, text.as_bytes()));
        let [first, second] = method.transforms;
        let element = |name: &str, algorithm: &str| {
            format!("<ds:{name} Algorithm=\"{algorithm}\"></ds:{name}>")
        };
        let inside = format!(
            "{}{}<ds:Reference URI=\"#{id}\"><ds:Transforms>{}{}</ds:Transforms>{}\
             <ds:DigestValue>{hash}</ds:DigestValue></ds:Reference></ds:SignedInfo>",
            element("CanonicalizationMethod", EXCLUSIVE),
            element("SignatureMethod", method.signed),
            element("Transform", first),
            element("Transform", second),
            element("DigestMethod", "http://www.w3.org/2001/04/xmlenc#sha256"),
        );
        let namespace = "xmlns:ds=\"http://www.w3.org/2000/09/xmldsig#\"";
        let signed = format!("<ds:SignedInfo {namespace}>{inside}");
        let value = if method.signed.contains("hmac") {
            // The public certificate used as a shared secret.
            let key = hmac::Key::new(hmac::HMAC_SHA256, &self.certificate);
            STANDARD.encode(hmac::sign(&key, signed.as_bytes()))
        } else {
            let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
            STANDARD.encode(signature)
        };
        format!(
            "<ds:Signature {namespace}><ds:SignedInfo>{inside}<ds:SignatureValue>{value}\
             </ds:SignatureValue></ds:Signature>"
        )
    }

    fn sign_with(&self, text: &str, id: &str, method: &Method<'_>) -> String {
        let signature = self.signature(text, id, method);
        text.replacen("</a:Issuer>", &format!("</a:Issuer>{signature}"), 1)
    }

    fn sign(&self, text: &str, id: &str) -> String {
        self.sign_with(text, id, &PROPER)
    }

    async fn bring(&self, response: &str) -> Result<Person, Error> {
        self.client.finish(&self.begun, &STANDARD.encode(response), NOW).await
    }

    /// Returns the reason why the response is rejected.
    async fn refused(&self, response: &str) -> String {
        match self.bring(response).await {
            Err(Error::Assertion(what)) => what,
            other => panic!("{other:?}: {response}"),
        }
    }
}

fn response(content: &str) -> String {
    format!(
        "<?xml version=\"1.0\"?>\n<p:Response xmlns:p=\"urn:oasis:names:tc:SAML:2.0:protocol\" \
         ID=\"_r\" Version=\"2.0\"><p:Status><p:StatusCode \
         Value=\"urn:oasis:names:tc:SAML:2.0:status:Success\"/></p:Status>{content}</p:Response>"
    )
}

fn canonical_response(assertion: &str) -> String {
    format!(
        "<p:Response xmlns:p=\"urn:oasis:names:tc:SAML:2.0:protocol\" ID=\"_r\" Version=\"2.0\">\
         <a:Issuer xmlns:a=\"urn:oasis:names:tc:SAML:2.0:assertion\">{ISSUER}</a:Issuer><p:Status>\
         <p:StatusCode Value=\"urn:oasis:names:tc:SAML:2.0:status:Success\"></p:StatusCode>\
         </p:Status>{assertion}</p:Response>"
    )
}

fn ann() -> Person {
    let groups = vec!["platform".to_owned(), "on-call".to_owned()];
    Person { subject: "4711".into(), name: "ann".into(), groups }
}

#[tokio::test]
async fn a_signed_assertion_returns_the_user() {
    let idp = Idp::new().await;
    let signed = idp.sign(&idp.assertion("_a", "ann"), "_a");
    assert_eq!(idp.bring(&response(&signed)).await, Ok(ann()));
    // Whitespace, quotes and prefixes outside the assertion are not signed.
    let other = response(&signed).replace("<p:", "<q:").replace("</p:", "</q:");
    let other = other.replace("xmlns:p=", "xmlns:q=");
    assert_eq!(idp.bring(&other).await, Ok(ann()));
}

#[tokio::test]
async fn a_signed_response_counts_for_what_is_in_it() {
    let idp = Idp::new().await;
    let signed = idp.sign(&canonical_response(&idp.assertion("_a", "ann")), "_r");
    assert_eq!(idp.bring(&signed).await, Ok(ann()));
    let changed = signed.replace(">ann<", ">eve<");
    assert_eq!(idp.refused(&changed).await, "the content was modified after signing");
    // An invalid response signature is rejected even if the assertion signature is valid.
    let inner = idp.sign(&idp.assertion("_a", "ann"), "_a");
    let both = changed.replace(&idp.assertion("_a", "eve"), &inner);
    assert!(both.contains(&inner));
    assert_eq!(idp.refused(&both).await, "the content was modified after signing");
}

#[tokio::test]
async fn required_signatures_must_be_present_and_valid() {
    for (assertion, response) in [(true, false), (false, true), (true, true)] {
        let idp = Idp::requiring(assertion, response).await;
        let plain = idp.assertion("_a", "ann");
        let signed = idp.sign(&plain, "_a");
        assert_eq!(idp.bring(&idp.sign(&canonical_response(&signed), "_r")).await, Ok(ann()));
        for (text, is_refused, setting) in [
            (canonical_response(&signed), response, "require_signed_response"),
            (idp.sign(&canonical_response(&plain), "_r"), assertion, "require_signed_assertions"),
        ] {
            match is_refused {
                true => assert!(idp.refused(&text).await.contains(setting), "{setting}"),
                false => assert_eq!(idp.bring(&text).await, Ok(ann()), "{setting}"),
            }
        }
        if assertion {
            let forged = idp.sign(&canonical_response(&signed.replace(">ann<", ">eve<")), "_r");
            assert_eq!(idp.refused(&forged).await, "the content was modified after signing");
        }
    }
}

/// Known signature wrapping attacks (Somorovsky et al., "On Breaking SAML", 2012): the signature
/// stays valid, but an unsigned assertion takes the place of the signed assertion.
#[tokio::test]
async fn wrapped_assertions_are_refused() {
    let idp = Idp::new().await;
    let good = idp.sign(&idp.assertion("_a", "ann"), "_a");
    let (evil, same_id) = (idp.assertion("_e", "eve"), idp.assertion("_a", "eve"));
    let signature = idp.signature(&idp.assertion("_a", "ann"), "_a", &PROPER);
    let with =
        |outer: &str, inner: &str| outer.replacen("</a:Issuer>", &format!("</a:Issuer>{inner}"), 1);
    let object = |inner: &str| {
        let end = "</ds:Signature>";
        signature.replace(end, &format!("<ds:Object>{inner}</ds:Object>{end}"))
    };
    let plain = idp.assertion("_a", "ann");
    let forms = [
        response(&format!("{evil}{good}")),
        response(&format!("{good}{evil}")),
        response(&format!("<p:Extensions>{good}</p:Extensions>{evil}")),
        response(&with(&evil, &good)),
        response(&with(&evil, &object(&plain))),
        response(&with(&same_id, &object(&plain))),
        response(&with(&evil, &format!("{signature}{plain}"))),
        response(&format!(
            "{evil}<p:Extensions>{}</p:Extensions>",
            response(&good).split_once('\n').unwrap().1
        )),
        response(&format!("{good}{good}")),
    ];
    for form in &forms {
        assert_eq!(idp.refused(form).await, "the response must have exactly one assertion");
    }
    // Without the signed assertion, the signature covers nothing.
    let moved = response(&with(&evil, &signature));
    assert_eq!(idp.refused(&moved).await, "the signature refers to a different element");
    let replaced = response(&with(&same_id, &signature));
    assert_eq!(idp.refused(&replaced).await, "the content was modified after signing");
    let doubled = response(&with(&good, &signature));
    assert_eq!(idp.refused(&doubled).await, "multiple Signature elements");
}

#[tokio::test]
async fn only_signed_and_plain_documents_count() {
    let idp = Idp::new().await;
    let plain = idp.assertion("_a", "ann");
    assert_eq!(
        idp.refused(&response(&plain)).await,
        "neither the response nor the assertion is signed"
    );
    let strange = "the document contains a comment, DTD or processing instruction";
    // Canonicalization drops comments, so the signature would be valid with or without the comment.
    let signed = response(&idp.sign(&idp.assertion("_a", "ann.evil"), "_a"));
    for inside in ["ann<!-- -->.evil", "ann<?x?>.evil", "<![CDATA[ann]]>.evil"] {
        assert_eq!(idp.refused(&signed.replace("ann.evil", inside)).await, strange);
    }
    let typed = signed.replace("<p:Response", "<!DOCTYPE x [<!ENTITY e \"ann\">]><p:Response");
    assert_eq!(idp.refused(&typed).await, strange);
    let encrypted = response("<a:EncryptedAssertion xmlns:a=\"x\"/>");
    assert!(idp.refused(&encrypted).await.starts_with("encrypted assertions are not supported"));
    let deep = response(&format!("{}{}", "<x>".repeat(5_000), "</x>".repeat(5_000)));
    assert!(idp.refused(&deep).await.starts_with("the document is not valid XML"));
    for rubbish in ["", "<", "no", "<a/>", "<p:Response/>"] {
        idp.refused(rubbish).await;
    }
    let long = "A".repeat(kedge_identity::limits::ANSWER_BYTES_MAX + 1);
    let refused = idp.client.finish(&idp.begun, &long, NOW).await.unwrap_err();
    assert!(refused.to_string().contains("exceeds the limit of 256 KiB"), "{refused}");
}

#[tokio::test]
async fn other_keys_and_algorithms_are_refused() {
    let (idp, other) = (Idp::new().await, Idp::new().await);
    let plain = idp.assertion("_a", "ann");
    let foreign = idp.refused(&response(&other.sign(&plain, "_a"))).await;
    assert_eq!(foreign, "the signature does not match any key in the provider's metadata");
    for signed in [
        "http://www.w3.org/2000/09/xmldsig#rsa-sha1",
        "http://www.w3.org/2001/04/xmldsig-more#hmac-sha256",
        "",
    ] {
        let method = Method { signed, ..PROPER };
        let refused = idp.refused(&response(&idp.sign_with(&plain, "_a", &method))).await;
        assert!(refused.contains("algorithm is not accepted"), "{refused}");
    }
    let path = "http://www.w3.org/TR/1999/REC-xpath-19991116";
    for transforms in [[ENVELOPED, path], [path, EXCLUSIVE], [EXCLUSIVE, ENVELOPED]] {
        let method = Method { transforms, ..PROPER };
        let refused = idp.refused(&response(&idp.sign_with(&plain, "_a", &method))).await;
        assert!(refused.contains("SAML does not allow"), "{refused}");
    }
}

#[tokio::test]
async fn assertions_for_others_are_refused() {
    let idp = Idp::new().await;
    let request = idp.request.clone();
    let changes = [
        (">kedge<", ">other<", "the audience does not match kedge"),
        (ISSUER, "https://other.example", "the issuer does not match"),
        (BACK, "https://other.example", "the recipient does not match"),
        (&request, "_other", "the response belongs to a different login"),
        ("cm:bearer", "cm:sender-vouches", "the subject has no bearer confirmation"),
        ("NotBefore=\"2026-01-02T03:04", "NotBefore=\"2026-01-02T03:06", "not valid yet"),
        ("03:09:05Z\" Recipient", "03:02:05Z\" Recipient", "the validity period has expired"),
        ("03:09:05Z\"><a:Aud", "03:02:05Z\"><a:Aud", "the validity period has expired"),
        (
            "2026-01-02T03:09:05Z\" Recipient",
            "soon\" Recipient",
            "NotOnOrAfter is not a valid time",
        ),
        ("Version=\"2.0\"", "Version=\"1.1\"", "the signed element is not a SAML 2.0 assertion"),
        ("Name=\"uid\"", "Name=\"cn\"", "the user name is missing (attribute 'uid')"),
        ("Name=\"groups\"", "Name=\"uid\"", "attribute 'uid' has several values"),
        (">4711<", "><", "the subject must have 1 to"),
    ];
    for (from, to, why) in changes {
        let changed = idp.assertion("_a", "ann").replace(from, to);
        let refused = idp.refused(&response(&idp.sign(&changed, "_a"))).await;
        assert!(refused.starts_with(why), "{refused}, not {why}");
    }
}

#[tokio::test]
async fn a_rejection_includes_the_providers_message() {
    let idp = Idp::new().await;
    let refused = response("").replace("status:Success", "status:Responder").replace(
        "</p:Status>",
        "<p:StatusMessage>Your account is locked</p:StatusMessage></p:Status>",
    );
    let said = Err(Error::Refused("Your account is locked".into()));
    assert_eq!(idp.bring(&refused).await, said);
}

#[tokio::test]
async fn metadata_is_written_as_it_is_read() {
    let idp = Idp::new().await;
    let read = Metadata::read(&metadata(&idp.certificate)).unwrap();
    assert_eq!(Metadata::read(&read.write()), Ok(read));
}

#[test]
fn invalid_metadata_is_rejected_with_a_reason() {
    let good = metadata(b"no certificate");
    let wrong = |text: &str| Metadata::read(text).unwrap_err();
    assert_eq!(wrong(&good), "failed to parse a certificate");
    assert!(
        wrong(&good.replace("use=\"signing\"", "use=\"encryption\""))
            .contains("no signing certificate")
    );
    assert!(wrong(&good.replace("HTTP-Redirect", "SOAP")).contains("HTTP-Redirect"));
    assert!(
        wrong(&good.replace("https://id.example/login", "http://id.example/")).contains("https")
    );
    assert!(wrong("<html/>").contains("EntityDescriptor"));
    assert!(wrong("no").contains("not valid XML"));
}

#[tokio::test]
async fn entra_group_overage_is_reported() {
    let idp = Idp::new().await;
    let link = "Name=\"http://schemas.microsoft.com/claims/groups.link\"";
    let assertion = idp.assertion("_a", "ann").replace("Name=\"groups\"", link);
    let reason = idp.refused(&response(&idp.sign(&assertion, "_a"))).await;
    assert!(reason.contains("group overage"), "{reason}");
}
