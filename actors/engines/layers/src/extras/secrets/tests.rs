//! Tests every rule with generated values, so that this file contains no tokens.

use super::check::base62;
use super::scan::Hit;
use super::*;
use crate::extras::limits::{
    SEARCH_BLOCK_BYTES, SECRET_CANDIDATES_PER_FILE_MAX, SECRET_FILE_BYTES_MAX, SECRET_WINDOW_BYTES,
    SECRETS_PER_FILE_MAX,
};
use std::collections::BTreeSet;

/// A template for each rule. `{h40}` means 40 characters of the alphabet `h`; see [`alphabet`].
const SAMPLES: &[(&str, &str)] = &[
    (
        "PRIV_KEY",
        "-----BEGIN RSA PRIVATE KEY-----\n{b64}\n{b64}\n{b64}\n-----END RSA PRIVATE KEY-----",
    ),
    ("PRIV_KEY", "\"-----BEGIN PRIVATE KEY-----\\n{b64}\\n{b64}\\n-----END\""),
    (
        "PRIV_KEY",
        "-----BEGIN EC PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,{H32}\n\n{b64}\n{b64}\n",
    ),
    ("PRIV_KEY", "-----BEGIN PGP PRIVATE KEY BLOCK-----\n\n{b64}\n{b64}\n"),
    ("PRIV_KEY", "-----BEGIN OPENSSH PRIVATE KEY-----\n{b70}\n{b70}\n"),
    (
        "PUTTY_KEY",
        "PuTTY-User-Key-File-3: ssh-ed25519\nEncryption: none\nComment: me\nPublic-Lines: 1\n{b64}\nPrivate-Lines: 1\n{b60}\n",
    ),
    ("AGE_SECRET_KEY", "AGE-SECRET-KEY-1{e58}"),
    ("AWS_ACCESS_KEY", "AKIA{B16}"),
    ("AWS_ACCESS_KEY", "x = \"line\\nASIA{B16}\""),
    ("AWS_SECRET_KEY", "aws_secret_access_key = {b40}"),
    ("AWS_SECRET_KEY", "\"SecretAccessKey\": \"{b40}\""),
    ("AWS_SESSION_TOKEN", "aws_session_token={b120}"),
    ("AWS_MWS_KEY", "amzn.mws.{U}"),
    ("AWS_BEDROCK_KEY", "ABSKQmVkcm9ja0FQSUtleS{b110}"),
    ("GCP_API_KEY", "AIza{w35}"),
    ("GCP_OAUTH_SECRET", "GOCSPX-{w28}"),
    ("GCP_OAUTH_TOKEN", "ya29.{w60}"),
    ("GCP_REFRESH_TOKEN", "1//0{w60}"),
    ("AZURE_STORAGE_KEY", "AccountName=a;AccountKey={b86}==;Endpoint"),
    ("AZURE_SHARED_ACCESS_KEY", "SharedAccessKey={b43}="),
    ("AZURE_CLIENT_SECRET", "abC8Q~{a34}"),
    ("AZURE_SAS_SIGNATURE", "https://h/c?sv=1&sig={a43}%3D"),
    ("AZURE_DEVOPS_TOKEN", "AZDO{a4}{a50}"),
    ("ALIBABA_ACCESS_KEY", "LTAI{a20}"),
    ("TENCENT_SECRET_ID", "AKID{a32}"),
    ("IBM_CLOUD_KEY", "IBM_CLOUD_API_KEY={w44}"),
    ("YANDEX_API_KEY", "AQVN{w36}"),
    ("DIGITALOCEAN_TOKEN", "dop_v1_{h64}"),
    ("HEROKU_KEY", "HRKU-{U}"),
    ("FLY_TOKEN", "fm2_{b80}"),
    ("LINODE_TOKEN", "LINODE_TOKEN={h64}"),
    ("SCALEWAY_KEY", "SCW{u17}"),
    ("VERCEL_TOKEN", "vercel_blob_rw_{a40}"),
    ("NETLIFY_TOKEN", "nfp_{a36}"),
    ("SUPABASE_TOKEN", "sbp_{h40}"),
    ("SUPABASE_SECRET", "sb_secret_{w31}"),
    ("PLANETSCALE_TOKEN", "pscale_tkn_{a43}"),
    ("DATABRICKS_TOKEN", "dapi{h32}"),
    ("CLOUDFLARE_ORIGIN_KEY", "v1.0-{h24}-{h146}"),
    ("CLOUDFLARE_TOKEN", "CLOUDFLARE_API_TOKEN: {a40}"),
    ("GITHUB_TOKEN", "ghp_{c36}"),
    ("GITHUB_TOKEN", "https://x:gho_{c36}@github.com"),
    ("GITHUB_FINE_GRAINED_TOKEN", "github_pat_{a22}_{a59}"),
    ("GITLAB_TOKEN", "glpat-{w20}"),
    ("GITLAB_RUNNER_REGISTRATION", "GR1348941{w20}"),
    ("BITBUCKET_APP_PASSWORD", "ATBB{a24}{H8}"),
    ("ATLASSIAN_TOKEN", "ATATT3{w180}"),
    ("NPM_TOKEN", "npm_{c36}"),
    ("NPM_AUTH", "//registry.npmjs.org/:_authToken={l36}"),
    ("PYPI_TOKEN", "pypi-AgEIcHlwaS5vcmc{w120}"),
    ("RUBYGEMS_KEY", "rubygems_{h48}"),
    ("CRATES_IO_TOKEN", "cio{a32}"),
    ("NUGET_KEY", "oy2{l43}"),
    ("CLOJARS_TOKEN", "CLOJARS_{l60}"),
    ("PACKAGIST_TOKEN", "packagist_ou_{h68}"),
    ("HEX_PM_KEY", "HEX_API_KEY={h32}"),
    ("ARTIFACTORY_KEY", "AKCp{a69}"),
    ("ARTIFACTORY_REFERENCE", "cmVmdGtu{a56}"),
    ("DOCKER_TOKEN", "dckr_pat_{w27}"),
    ("DOCKER_AUTH", "{\"auths\":{\"r.io\":{\"auth\":\"bWU6c2VjcmV0LXBhc3N3b3JkLTE=\"}}}"),
    ("VAULT_TOKEN", "hvs.{w90}"),
    ("TERRAFORM_CLOUD_TOKEN", "{a14}.atlasv1.{a67}"),
    ("PULUMI_TOKEN", "pul-{h40}"),
    ("DOPPLER_TOKEN", "dp.pt.{a43}"),
    ("INFRACOST_KEY", "ico-{a32}"),
    ("BUILDKITE_TOKEN", "bkua_{h40}"),
    ("CIRCLECI_TOKEN", "CCIPAT_{a22}_{h40}"),
    ("HARNESS_TOKEN", "pat.{w22}.{h24}.{a20}"),
    ("OCTOPUS_KEY", "API-{u26}"),
    ("SCALINGO_TOKEN", "tk-us-{w48}"),
    ("PREFECT_TOKEN", "pnu_{l36}"),
    ("TAILSCALE_KEY", "tskey-auth-{a12}-{a32}"),
    ("ONEPASSWORD_TOKEN", "ops_eyJ{b300}"),
    ("ONEPASSWORD_SECRET_KEY", "A3-{u6}-{u6}-{u5}-{u5}-{u5}-{u5}"),
    ("KUBERNETES_BOOTSTRAP_TOKEN", "kubeadm join 10.0.0.1:6443 --token {l6}.{l16} --x"),
    ("ANSIBLE_BECOME_PASSWORD", "host1 ansible_become_password={a12}"),
    ("SLACK_TOKEN", "xoxb-{d12}-{d12}-{a24}"),
    ("SLACK_APP_TOKEN", "xapp-1-A{u10}-{d13}-{h64}"),
    ("SLACK_WEBHOOK", "https://hooks.slack.com/services/T{u10}/B{u10}/{a24}"),
    ("DISCORD_WEBHOOK", "https://discord.com/api/webhooks/{d18}/{w68}"),
    ("TEAMS_WEBHOOK", "https://o.webhook.office.com/webhookb2/{U}@{U}/IncomingWebhook/{h32}/{U}"),
    ("TELEGRAM_TOKEN", "{d10}:AA{w33}"),
    ("TWILIO_KEY", "SK{h32}"),
    ("SENDGRID_KEY", "SG.{w22}.{w43}"),
    ("MAILGUN_KEY", "key-{h32}"),
    ("MAILCHIMP_KEY", "MAILCHIMP_API_KEY=\"{h32}-us12\""),
    ("BREVO_KEY", "xkeysib-{h64}-{a16}"),
    ("POSTMARK_TOKEN", "X-Postmark-Server-Token: {U}"),
    ("RESEND_KEY", "re_{a8}_{a24}"),
    ("STRIPE_KEY", "sk_live_{a24}"),
    ("STRIPE_WEBHOOK_SECRET", "whsec_{b32}"),
    ("SQUARE_TOKEN", "sq0atp-{w22}"),
    ("PAYPAL_BRAINTREE_TOKEN", "access_token$production${l16}${h32}"),
    ("SHOPIFY_TOKEN", "shpat_{h32}"),
    ("ADYEN_KEY", "AQE{a6}{b200}"),
    ("GOCARDLESS_TOKEN", "live_{w40}"),
    ("FLUTTERWAVE_KEY", "FLWSECK-{l32}-X"),
    ("PLAID_TOKEN", "access-production-{U}"),
    ("EASYPOST_KEY", "EZAK{a54}"),
    ("SHIPPO_TOKEN", "shippo_live_{h40}"),
    ("LOB_KEY", "live_{h35}"),
    ("OPENAI_KEY", "sk-proj-{w74}T3BlbkFJ{w74}"),
    ("ANTHROPIC_KEY", "sk-ant-api03-{w95}"),
    ("HUGGINGFACE_TOKEN", "hf_{Z34}"),
    ("REPLICATE_TOKEN", "r8_{a37}"),
    ("GROQ_KEY", "gsk_{a52}"),
    ("PERPLEXITY_KEY", "pplx-{a48}"),
    ("XAI_KEY", "xai-{a80}"),
    ("LANGSMITH_KEY", "lsv2_pt_{h32}_{h10}"),
    ("NEW_RELIC_KEY", "NRAK-{u27}"),
    ("GRAFANA_TOKEN", "glsa_{a32}_{h8}"),
    ("SENTRY_TOKEN", "sntryu_{h64}"),
    ("DYNATRACE_TOKEN", "dt0c01.{u24}.{u64}"),
    ("DATADOG_KEY", "DD_API_KEY={h32}"),
    ("SONAR_TOKEN", "squ_{h40}"),
    ("SNYK_TOKEN", "SNYK_TOKEN={U}"),
    ("POSTHOG_KEY", "phx_{a45}"),
    ("LAUNCHDARKLY_KEY", "sdk-{h8}-{h4}-4{h3}-{h4}-{h12}"),
    ("SEGMENT_TOKEN", "sgp_{a64}"),
    ("SUMOLOGIC_KEY", "SUMO_ACCESS_KEY={a64}"),
    ("ASANA_TOKEN", "1/1{d15}:{h32}"),
    ("AIRTABLE_TOKEN", "pat{a14}.{h64}"),
    ("NOTION_TOKEN", "ntn_{d11}{a35}"),
    ("LINEAR_KEY", "lin_api_{a40}"),
    ("FIGMA_TOKEN", "figd_{w40}"),
    ("TYPEFORM_TOKEN", "tfp_{a50}"),
    ("POSTMAN_KEY", "PMAK-{h24}-{h34}"),
    ("README_KEY", "rdme_{l70}"),
    ("FRAMEIO_TOKEN", "fio-u-{w64}"),
    ("MAPBOX_TOKEN", "sk.eyJ{w80}.{w22}"),
    ("CONTENTFUL_TOKEN", "CFPAT-{w43}"),
    ("DROPBOX_TOKEN", "sl.{w135}"),
    ("ADOBE_SECRET", "p8e-{w32}"),
    ("FACEBOOK_TOKEN", "EAAG{a120}"),
    ("TWITTER_BEARER", "AAAAAAAAAAAAAAAAAAAAAA{a90}"),
    ("DUFFEL_TOKEN", "duffel_live_{w43}"),
    ("JWT", "eyJhbGciOiJIUzI1NiJ9.eyJ{w40}.{w43}"),
    ("URL_PASSWORD", "postgres://app:{a12}@db.internal:5432/x"),
    ("NETRC_PASSWORD", "machine h.io\n  login me\n  password {a12}\n"),
    ("HTPASSWD", "me:$apr1${a8}${a22}"),
    ("API_KEY", "MY_API_KEY=\"{a32}\""),
    ("GENERIC_SECRET", "client_secret: '{a32}'"),
    ("GENERIC_PASSWORD", "db.password = \"{a12}\""),
];

fn alphabet(class: char) -> &'static [u8] {
    match class {
        'a' => b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789",
        'l' => b"abcdefghijklmnopqrstuvwxyz0123456789",
        'u' => b"ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789",
        'h' => b"0123456789abcdef",
        'H' => b"0123456789ABCDEF",
        'B' => b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567",
        'd' => b"0123456789",
        'w' => b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-",
        'b' => b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
        'e' => b"QPZRY9X8GF2TVDW0S3JN54KHCE6MUA7L",
        'Z' => b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz",
        other => panic!("no alphabet {other}"),
    }
}

struct Maker(u64);

impl Maker {
    fn number(&mut self) -> usize {
        // Knuth's constants for a 64-bit linear congruential generator.
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize
    }

    fn text(&mut self, class: char, count: usize) -> String {
        let letters = alphabet(class);
        // A token ends with a letter or digit.
        (0..count)
            .map(|at| {
                let plain =
                    letters.len() - if at + 1 == count && "wb".contains(class) { 2 } else { 0 };
                char::from(letters[self.number() % plain])
            })
            .collect()
    }

    fn fill(&mut self, template: &str) -> String {
        let mut out = String::new();
        let mut rest = template;
        while let Some(at) = rest.find('{') {
            let (class, count) = match rest[at + 1..].split_once('}') {
                Some(("U", _)) => ('U', 0),
                Some((inner, _)) => match inner[1..].parse() {
                    Ok(count) if !inner.is_empty() => (inner.chars().next().unwrap(), count),
                    _ => (' ', 0),
                },
                None => (' ', 0),
            };
            out.push_str(&rest[..at]);
            if class == ' ' {
                out.push('{');
                rest = &rest[at + 1..];
                continue;
            }
            out.push_str(&self.part(class, count));
            rest = &rest[at + 1 + rest[at + 1..].find('}').unwrap() + 1..];
        }
        out + rest
    }

    fn part(&mut self, class: char, count: usize) -> String {
        match class {
            'U' => [8, 4, 4, 4, 12].map(|count| self.text('h', count)).join("-"),
            'c' => {
                let random = self.text('a', count - 6);
                let mut crc = flate2::Crc::new();
                crc.update(random.as_bytes());
                random + std::str::from_utf8(&base62(crc.sum())).unwrap()
            }
            class => self.text(class, count),
        }
    }
}

fn search(text: &[u8], piece: usize) -> (Vec<Hit>, ScanExtent) {
    let rules = SecretSearch::builtin();
    let mut scan = Scan::default();
    scan.begin();
    for chunk in text.chunks(piece.max(1)) {
        scan.feed(&rules, chunk);
    }
    scan.end(&rules)
}

fn found(text: &str) -> Vec<(String, u64)> {
    let (hits, _) = search(text.as_bytes(), usize::MAX);
    let rules = SecretSearch::builtin();
    hits.iter().map(|hit| (rules.rules()[usize::from(hit.rule)].name.clone(), hit.line)).collect()
}

#[test]
fn every_rule_finds_what_it_is_for() {
    let rules = SecretSearch::builtin();
    let known: BTreeSet<&str> = rules.rules().iter().map(|rule| rule.name.as_str()).collect();
    let sampled: BTreeSet<&str> = SAMPLES.iter().map(|(rule, _)| *rule).collect();
    assert_eq!(known, sampled, "each rule has a sample");
    assert!(known.len() >= 60);
    let mut maker = Maker(1);
    for (rule, template) in SAMPLES {
        for round in 0..4 {
            let text = format!("first\nsecond {}\nlast\n", maker.fill(template));
            let hits = found(&text);
            assert!(
                hits.iter().any(|(name, line)| name == rule && *line >= 2),
                "{rule} {round}: {text} gives {hits:?}"
            );
        }
    }
}

#[test]
fn chance_and_examples_are_not_found() {
    let mut maker = Maker(2);
    let rules = SecretSearch::builtin();
    for (name, template) in SAMPLES {
        let rule = rules.rules().iter().find(|rule| rule.name == *name).unwrap();
        // A repeated letter is a placeholder.
        let text = maker.fill(template);
        let blank = blanked(template);
        // One sample is fixed text, because it must encode a name and a password.
        let is_fixed = blank == *template;
        let hit = found(&blank).iter().any(|(found, _)| found == name);
        assert!(is_fixed || !hit, "{name}: {blank}");
        if !rule.inside_word && !text.contains(['\n', '\\', ' ', '"', '/']) {
            let inside = format!("word{text}");
            assert!(!found(&inside).iter().any(|(found, _)| found == name), "{inside}");
        }
    }
    for (prefix, rest) in [
        ("AKIA", "IOSFODNN7EXAMPLE"),
        ("aws_secret_access_key = wJalrXUtnFEMI/K7MDENG", "/bPxRfiCYEXAMPLEKEY"),
        ("ghp_", "abcdefghijklmnopqrstuvwxyzABCDEFGH12"),
        ("npm_", "0123456789abcdefghijklmnopqrstuvwxyz"),
        ("password = ", "\"changeme-now1\""),
        ("password = ", "\"${DB_PASSWORD_1}\""),
        ("password: ", "\"{{ vault_pass1 }}\""),
        ("https://", "user:password@example.com"),
        ("\"auth\": ", "\"dXNlcg==\""),
        ("-----BEGIN RSA PRIVATE KEY-----", "\" + body + \"-----END"),
        (
            "-----BEGIN CERTIFICATE-----\n",
            "MIIDdzCCAl+gAwIBAgIEAgAAuTANBgkqhkiG9w0BAQUFADBaMQswCQYDVQQGEwJJRTESMBAG\n",
        ),
        ("eyJ", "hbGciOiJIUzI1NiJ9"),
        ("token = ", "\"getTokenFromEnvironmentVariable\""),
    ] {
        let text = [prefix, rest].concat();
        assert_eq!(found(&text), [], "{text}");
    }
}

fn blanked(template: &str) -> String {
    let mut out = String::new();
    let mut rest = template;
    while let Some(at) = rest.find('{') {
        out.push_str(&rest[..at]);
        let Some((inner, after)) = rest[at + 1..].split_once('}') else { break };
        match inner.get(1..).map(str::parse::<usize>) {
            Some(Ok(count)) => out.push_str(&"0".repeat(count)),
            _ if inner == "U" => out.push_str("00000000-0000-0000-0000-000000000000"),
            _ => {
                out.push('{');
                rest = &rest[at + 1..];
                continue;
            }
        }
        rest = after;
    }
    out + rest
}

#[test]
fn pieces_do_not_matter() {
    let mut maker = Maker(3);
    let mut text = String::new();
    // Place values across every search block boundary.
    for (_, template) in SAMPLES.iter().cycle().take(4 * SAMPLES.len()) {
        text.push_str(&"lorem ipsum ".repeat(100));
        text.push('\n');
        text.push_str(&maker.fill(template));
        text.push('\n');
    }
    text.truncate(3 * SEARCH_BLOCK_BYTES + SECRET_WINDOW_BYTES + 17);
    let (whole, reached) = search(text.as_bytes(), usize::MAX);
    assert!(whole.len() >= 60, "{}", whole.len());
    for piece in [13, 997, 4096, SEARCH_BLOCK_BYTES, SEARCH_BLOCK_BYTES + 1] {
        assert_eq!(search(text.as_bytes(), piece), (whole.clone(), reached), "{piece}");
    }
}

#[test]
fn a_value_is_reported_once_by_the_specific_rule() {
    let mut maker = Maker(4);
    let token = maker.fill("ghp_{c36}");
    let text = format!("github_token = \"{token}\"\napi_key=\"{token}\"\n");
    let of_github = |line| ("GITHUB_TOKEN".to_owned(), line);
    assert_eq!(found(&text), [of_github(1), of_github(2)]);
    let (hits, _) = search(text.as_bytes(), usize::MAX);
    assert_eq!(hits[0].fingerprint, Some(fingerprint(token.as_bytes())));
    assert_eq!(hits[0].fingerprint, hits[1].fingerprint);
    assert!(hits[0].checked);
    // A user-chosen value could be guessed from its hash.
    let (hits, _) = search(maker.fill("password: \"{a12}\"").as_bytes(), usize::MAX);
    assert_eq!((hits.len(), hits[0].fingerprint, hits[0].checked), (1, None, false));
    assert!(!format!("{hits:?}").contains(&token));
}

#[test]
fn binary_and_large_files() {
    let mut maker = Maker(5);
    let token = maker.fill("ghp_{c36}");
    let mut binary = vec![0];
    binary.extend_from_slice(token.as_bytes());
    assert_eq!(search(&binary, 100), (vec![], ScanExtent::Binary));
    let mut large = vec![b'\n'; SECRET_FILE_BYTES_MAX as usize - token.len()];
    large.extend_from_slice(token.as_bytes());
    let (hits, reached) = search(&large, 1 << 20);
    assert_eq!((hits.len(), reached), (1, ScanExtent::End));
    assert_eq!(hits[0].line, SECRET_FILE_BYTES_MAX - token.len() as u64 + 1);
    large.insert(0, b'\n');
    assert_eq!(search(&large, 1 << 20), (vec![], ScanExtent::Size));
    assert_eq!(search(b"", 1), (vec![], ScanExtent::End));
}

/// An 8 MB line with 100,000 near misses takes linear time and has no findings.
#[test]
fn a_line_of_near_misses() {
    let mut maker = Maker(6);
    let mut line = String::new();
    while line.len() < 8_000_000 {
        let near = [
            maker.fill("ghp_{a36} "),
            maker.fill("AKIA{B15} "),
            maker.fill("xoxb-{d12} "),
            "password=\"\" ".to_owned(),
            "-----BEGIN RSA PRIVATE KEY----- ".to_owned(),
        ];
        near.iter().for_each(|text| line.push_str(text));
        line.push_str(&".".repeat(260));
    }
    assert!(line.matches("ghp_").count() * 5 >= 100_000);
    let (hits, reached) = search(line.as_bytes(), 256 << 10);
    assert_eq!((hits, reached), (vec![], ScanExtent::End));
}

#[test]
fn files_made_to_be_slow_or_full_end_early() {
    let keywords = "eyJ".repeat(SECRET_CANDIDATES_PER_FILE_MAX as usize + 1);
    assert_eq!(search(keywords.as_bytes(), 1 << 20), (vec![], ScanExtent::Candidates));
    let mut maker = Maker(7);
    let many: String = (0..=SECRETS_PER_FILE_MAX).map(|_| maker.fill("ghp_{c36}\n")).collect();
    let (hits, reached) = search(many.as_bytes(), 1 << 20);
    assert_eq!((hits.len(), reached), (SECRETS_PER_FILE_MAX, ScanExtent::Findings));
}

#[test]
fn files_that_are_not_searched() {
    let rules = SecretSearch::builtin();
    for path in [
        "usr/share/doc/openssl/key.txt",
        "var/lib/dpkg/info/bash.md5sums",
        "app/node_modules/jwt/test/key.pem",
        "usr/lib/python3/dist-packages/x/tests/data.py",
        "etc/ssl/certs/ca-certificates.crt",
        "app/node_modules/uri-js/yarn.lock",
    ] {
        assert!(!rules.reads(path), "{path}");
    }
    for path in [
        "app/.env",
        "app/yarn.lock",
        "root/.ssh/id_rsa",
        "app/tests/key.pem",
        "etc/ssl/private/k.pem",
    ] {
        assert!(rules.reads(path), "{path}");
    }
}

#[test]
fn documents_that_are_refused() {
    let rule = |more: &str| {
        format!("examples=[]\nskip=[]\n[[rule]]\nname='A'\nabout='a'\nregex='abc+'\n{more}")
    };
    let of = |text: &str| SecretSearch::parse(text, &[]).unwrap_err();
    assert!(SecretSearch::parse(&rule("keywords=['abc']"), &[]).is_ok());
    assert!(matches!(of("x"), RulesError::Syntax(_)));
    assert!(matches!(of(&rule("keywords=['ab']")), RulesError::Keyword(_)));
    assert!(matches!(of(&rule("keywords=[]")), RulesError::Keyword(_)));
    assert!(matches!(of(&rule("keywords=['abc']\ncheck='luck'")), RulesError::Check(_)));
    let twice =
        rule("keywords=['abc']") + "\n[[rule]]\nname='A'\nabout=''\nregex='b'\nkeywords=['abc']";
    assert!(matches!(of(&twice), RulesError::Twice(_)));
    let bad = rule("keywords=['abc']").replace("abc+", "(?=a)");
    assert!(of(&bad).to_string().starts_with("invalid expression in rule 'A'"));
    let large = rule("keywords=['abc']").replace("abc+", "a{1000}{1000}");
    assert!(matches!(of(&large), RulesError::Regex { .. }));
    assert!(matches!(of(&" ".repeat(2 << 20)), RulesError::TooLong(_)));
    let error = SecretSearch::without(&["NO_SUCH".to_owned()]).unwrap_err();
    assert_eq!(error.to_string(), "unknown rule 'NO_SUCH'");
    let fewer = SecretSearch::without(&["JWT".to_owned()]).unwrap();
    assert_eq!(fewer.rules().len() + 1, SecretSearch::builtin().rules().len());
    assert_ne!(fewer.version(), SecretSearch::builtin().version());
}
