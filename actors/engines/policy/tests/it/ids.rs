//! Allowlists written for other tools or earlier releases keep matching: an allowlist item waives
//! a finding if it names the finding's current ID or any earlier one.

use crate::common::{Image, file, finding, image, params, policy, rule};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::extras::Pattern;
use kedge_artifact::package::PackageKind;
use kedge_policy::DockerfileMode;
use kedge_policy::gates::vulnerabilities::trigger_id;
use serde_json::json;

/// Trigger IDs from public reports and allowlists, with the file or line that each refers to.
const FILES: &[(&str, &str, u32)] = &[
    ("639f6f1177735759703e928c14714a59", "/usr/bin/chage", 0o4755),
    ("c2e44319ae5b3b040044d8ae116d1c2f", "/usr/bin/gpasswd", 0o4755),
    ("698044205a9c4a6d48b7937e66a6bf4f", "/usr/bin/mount", 0o4755),
    ("463a9a24225c26f7a5bf3f38908e5cb3", "/usr/bin/newgrp", 0o4755),
    ("bcd159901fe47efddae5c095b4b0d7fd", "/usr/bin/passwd", 0o4755),
    ("320a97c6816565eedf3545833df99dd0", "/usr/bin/su", 0o4755),
    ("953dfbea1b1e9d5829fbed2e390bd3af", "/usr/bin/sudo", 0o4111),
    ("e7573262736ef52353cde3bae2617782", "/usr/bin/umount", 0o4755),
    ("addbb93c22e9b0988b8b40392a4538cb", "/usr/bin/write", 0o2755),
    ("3456a263793066e9b5063ada6e47917d", "/usr/libexec/dbus-1/dbus-daemon-launch-helper", 0o4750),
    ("3e5fad1c039f3ecfd1dcdc94d2f1f9a0", "/usr/libexec/utempter/utempter", 0o2711),
    ("abb121e9621abdd452f65844954cf1c1", "/usr/sbin/pam_timestamp_check", 0o4755),
    ("34de21e516c0ca50a96e5386f163f8bf", "/usr/sbin/unix_chkpwd", 0o4755),
    ("c4ad80832b361f81df2a31e5b6b09864", "/usr/sbin/userhelper", 0o4711),
];

const LINES: &[(&str, &str, &str)] = &[
    ("41cb7cdf04850e33a11f80c42bf660b3", "instruction", "instruction=HEALTHCHECK;check=not_exists"),
    ("1571e70ee221127984dcf585a56d4cff", "instruction", "instruction=USER;check=not_exists"),
    ("cbff271f45d32e78dcc1979dbca9c14d", "effective_user", "users=root;type=denylist"),
    ("b2605c2ddbdb02b8e2365c9248dada5a", "effective_user", "users=app;type=allowlist"),
];

/// Returns the trigger IDs of a rule's findings.
pub(crate) fn ids(image: &Image, gate: &str, trigger: &str, text: &str) -> Vec<String> {
    let evaluation = image.evaluate(&policy(&[rule("r", gate, trigger, "WARN", text)]));
    evaluation.findings.into_iter().map(|finding| finding.trigger_id).collect()
}

/// Returns true if an allowlist item with this ID waives all findings of the rule.
pub(crate) fn accepts(image: &Image, (gate, trigger, text): (&str, &str, &str), id: &str) -> bool {
    let mut document = policy(&[rule("r", gate, trigger, "STOP", text)]);
    document["allowlists"][0]["items"] = json!([{"id": "i", "gate": gate, "trigger_id": id}]);
    let evaluation = image.evaluate(&document);
    assert!(!evaluation.findings.is_empty(), "{gate}/{trigger} {:?}", params(text));
    evaluation.findings.iter().all(|finding| finding.allowlisted)
}

#[test]
fn ids_are_those_of_public_reports() {
    let mut image = image();
    for (id, path, mode) in FILES {
        image.files = Some(vec![file(path, *mode, None)]);
        assert_eq!(ids(&image, "files", "suid_or_guid_set", ""), [*id], "{path}");
    }
    image.dockerfile = Some(("FROM x\n".to_owned(), DockerfileMode::Guessed));
    for (id, trigger, text) in LINES {
        assert_eq!(ids(&image, "dockerfile", trigger, text), [*id], "{text}");
    }
}

/// The IDs are the MD5 of gate, trigger and message: `printf %s 'filessuid_or_guid_setSUID …' |
/// md5sum`.
#[test]
fn messages_of_other_releases_count() {
    let mut image = image();
    image.dockerfile = Some(("FROM x\n".to_owned(), DockerfileMode::Guessed));
    for (rule, id) in [
        // Without the file type bits.
        (
            ("files", "suid_or_guid_set", ""),
            "md5:filessuid_or_guid_setSUID or SGID found set on file /usr/bin/sudo. Mode: 0o4755",
        ),
        // With only the name of the expression.
        (
            ("files", "content_regex_match", ""),
            "md5:filescontent_regex_matchFile content analyzer found regexp match in container: file=/app/x regexp=todo",
        ),
        (
            ("files", "content_regex_match", ""),
            "md5:filescontent_regex_matchFile content analyzer found regexp match in container: file=/app/x regexp=todo=TODO+",
        ),
        (
            ("passwd_file", "denylist_full_entry", "entry=ftp:x:14:14::/:/bin/false"),
            "md5:passwd_filedenylist_full_entryBlacklisted pentry 'ftp:x:14:14::/:/bin/false' found in image's /etc/passwd",
        ),
        // With the trigger's version 1 name.
        (
            ("passwd_file", "denylist_usernames", "user_names=ftp"),
            "md5:passwd_fileblacklist_usernamesBlacklisted user 'ftp' found in image's /etc/passwd: pentry=ftp:x:14:14::/:/bin/false",
        ),
        (
            ("vulnerabilities", "denylist", "vulnerability_ids=GHSA-aaaa,CVE-2026-1"),
            "md5:vulnerabilitiesblacklistBlacklisted vulnerabilities detected: ['GHSA-aaaa', 'CVE-2026-1']",
        ),
        (
            ("vulnerabilities", "denylist", "vulnerability_ids=GHSA-aaaa,CVE-2026-1"),
            "md5:vulnerabilitiesdenylistBlacklisted vulnerabilities detected: ['CVE-2026-1', 'GHSA-aaaa']",
        ),
        (
            ("dockerfile", "effective_user", "users=root;type=denylist"),
            "md5:dockerfileeffective_userUser root found as effective user, which is explicity not allowed list",
        ),
    ] {
        let text = id.trim_start_matches("md5:");
        assert!(accepts(&image, rule, &md5(text)), "{text}");
        assert!(!accepts(&image, rule, &md5(&format!("{text}."))), "{text}");
    }
}

pub(crate) fn md5(text: &str) -> String {
    use md5::Digest as _;
    hex::encode(md5::Md5::digest(text.as_bytes()))
}

/// A secret finding's ID depends on the rule's regular expression. If the rule has one of Anchore's
/// names, allowlists can also use the ID that Anchore's default expression would produce.
#[test]
fn secrets_are_known_by_the_default_expressions_too() {
    let mut image = image();
    let extras = image.extras.as_mut().unwrap();
    extras.secrets.retain(|secret| secret.rule == "PRIV_KEY");
    extras.patterns = vec![Pattern { name: "PRIV_KEY".into(), regex: "BEGIN KEY".into() }];
    let message = "secret_scanscontent_regex_checksSecret content search analyzer found regexp match \
                   in container: file=/root/key regexp=PRIV_KEY=";
    let rule = ("secret_scans", "content_regex_checks", "");
    for text in ["BEGIN KEY", "(?i)-+BEGIN(.*)PRIVATE KEY-+"] {
        assert!(accepts(&image, rule, &md5(&format!("{message}{text}"))), "{text}");
    }
    let none = ids(
        &image,
        "secret_scans",
        "content_regex_checks",
        "match_type=notfound;content_regex_name=x",
    );
    let expected = "secret_scanscontent_regex_checksSecret content search analyzer did not find regexp \
                    match in container: filename_regex=* content_regex_name=x";
    assert_eq!(none, [md5(expected)]);
}

#[test]
fn a_vulnerability_is_accepted_by_every_name_of_it_and_its_package() {
    for (kind, path, newest, older) in [
        (
            PackageKind::Npm,
            "/app/node_modules/@b/tool/package.json",
            "@b/tool",
            &["tool", "@b/tool-1.0"][..],
        ),
        (PackageKind::Npm, "/shop/package-lock.json", "@b/tool", &["@b/tool-1.0"]),
        (
            PackageKind::Gem,
            "/gems/specifications/tool-1.0.gemspec",
            "@b/tool",
            &["tool-1.0.gemspec"],
        ),
        (PackageKind::Java, "/app/lib/tool-1.0.jar", "@b/tool", &["tool-1.0.jar"]),
        (PackageKind::Python, "/shop/requirements.txt", "@b/tool", &["@b/tool-1.0"]),
        (PackageKind::Deb, "/var/lib/dpkg/status", "@b/tool", &[]),
    ] {
        let mut image = image();
        let mut found = finding("GHSA-1-1", kind, "@b/tool", path, SeverityRank::High);
        found.aliases = vec!["CVE-1-1".into()];
        assert_eq!(trigger_id(&found), format!("GHSA-1-1+{newest}"), "{path}");
        image.matches.as_mut().unwrap().findings = vec![found];
        let rule = ("vulnerabilities", "package", "package_type=all");
        for name in older.iter().chain(&[newest, "*"]) {
            for id in ["GHSA-1-1", "CVE-1-1"] {
                assert!(accepts(&image, rule, &format!("{id}+{name}")), "{path}: {id}+{name}");
            }
        }
        // An unrelated directory or the declaring file never identifies a package.
        for wrong in ["shop", "package-lock.json", "requirements.txt", "other"] {
            assert!(!accepts(&image, rule, &format!("GHSA-1-1+{wrong}")), "{path}: {wrong}");
        }
    }
}

/// Maven packages are identified by artifact ID. Items that include the group still match.
#[test]
fn java_packages_are_identified_by_artifact_id() {
    let mut image = image();
    let java = PackageKind::Java;
    let found = finding("CVE-1-1", java, "org.a:b", "/app/b-1.0.jar", SeverityRank::High);
    assert_eq!(trigger_id(&found), "CVE-1-1+b");
    image.matches.as_mut().unwrap().findings = vec![found];
    let rule = ("vulnerabilities", "package", "package_type=all");
    assert!(accepts(&image, rule, "CVE-1-1+b") && accepts(&image, rule, "CVE-1-1+org.a:b"));
}
