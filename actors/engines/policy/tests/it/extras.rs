//! Gates that check the results of optional analyzers.

use crate::common::{Image, image, policy, rule};
use crate::triggers::Case;
use kedge_artifact::extras::State;

/// More rows of the table in `triggers.rs`.
pub(crate) const CASES: &[Case] = &[
    (
        "files",
        "content_regex_match",
        "",
        &["File content analyzer found regexp match in container: file=/app/x regexp=todo=TODO+"],
    ),
    (
        "files",
        "content_regex_match",
        "regex_name=TODO+",
        &["File content analyzer found regexp match in container: file=/app/x regexp=todo=TODO+"],
    ),
    ("files", "content_regex_match", "regex_name=other", &[]),
    (
        "secret_scans",
        "content_regex_checks",
        "",
        &[
            "Secret content search analyzer found regexp match in container: file=/app/.env regexp=AWS_ACCESS_KEY",
            "Secret content search analyzer found regexp match in container: file=/root/key regexp=PRIV_KEY",
        ],
    ),
    (
        "secret_scans",
        "content_regex_checks",
        "content_regex_name=PRIV_KEY;filename_regex=/root",
        &[
            "Secret content search analyzer found regexp match in container: file=/root/key regexp=PRIV_KEY",
        ],
    ),
    ("secret_scans", "content_regex_checks", "filename_regex=/key", &[]),
    (
        "secret_scans",
        "content_regex_checks",
        "match_type=notfound;content_regex_name=JWT",
        &[
            "Secret content search analyzer did not find regexp match in container: filename_regex=* content_regex_name=JWT",
        ],
    ),
    ("secret_scans", "content_regex_checks", "match_type=notfound", &[]),
    (
        "retrieved_files",
        "content_not_available",
        "path=/etc/b",
        &["Cannot locate file in the image analysis"],
    ),
    ("retrieved_files", "content_not_available", "path=/etc/a", &[]),
    (
        "retrieved_files",
        "content_regex",
        "path=/etc/a;regex=c;check=match",
        &["Content regex 'c' check 'match' found in retrieved file '/etc/a'"],
    ),
    ("retrieved_files", "content_regex", "path=/etc/a;regex=2;check=match", &[]),
    (
        "retrieved_files",
        "content_regex",
        "path=/etc/a;regex=d;check=no_match",
        &["Content regex 'd' check 'no_match' found in retrieved file '/etc/a'"],
    ),
    ("retrieved_files", "content_regex", "path=/etc/b;regex=d;check=no_match", &[]),
    ("passwd_file", "content_not_available", "", &[]),
    (
        "passwd_file",
        "denylist_usernames",
        "user_names=ftp,bin",
        &["Blacklisted user 'ftp' found in image's /etc/passwd: pentry=ftp:x:14:14::/:/bin/false"],
    ),
    (
        "passwd_file",
        "denylist_userids",
        "user_ids=0",
        &["Blacklisted uid '0' found in image's /etc/passwd: pentry=root:x:0:0::/:/bin/bash"],
    ),
    (
        "passwd_file",
        "denylist_groupids",
        "group_ids=14",
        &["Blacklisted gid '14' found in image's /etc/passwd: pentry=ftp:x:14:14::/:/bin/false"],
    ),
    (
        "passwd_file",
        "denylist_shells",
        "shells=/bin/bash",
        &[
            "Blacklisted shell '/bin/bash' found in image's /etc/passwd: pentry=root:x:0:0::/:/bin/bash",
        ],
    ),
    ("passwd_file", "denylist_shells", "shells=/bin/zsh", &[]),
    (
        "passwd_file",
        "denylist_full_entry",
        "entry=root:x:0:0::/:/bin/bash",
        &[
            "Blacklisted pentry 'root:x:0:0::/:/bin/bash' found in image's /etc/passwd: pentry=root:x:0:0::/:/bin/bash",
        ],
    ),
    ("passwd_file", "denylist_full_entry", "entry=root:x:0:0::/:/bin/ba", &[]),
    ("malware", "scans", "", &["Malware scan finding: scanner=clamav file=/bin/x signature=Eicar"]),
    ("malware", "scan_not_run", "", &[]),
];

#[test]
fn disabled_and_incomplete_analyzers_are_reported() {
    let mut image = image();
    let evaluate_with = |image: &Image, gate: &str, trigger: &str| {
        image.evaluate(&policy(&[rule("r", gate, trigger, "STOP", "")])).findings
    };
    let set = |image: &mut Image, state: State, why: &str| {
        for row in &mut image.extras.as_mut().unwrap().states {
            row.state = state;
            row.why = why.into();
        }
    };
    set(&mut image, State::Off, "");
    let found = evaluate_with(&image, "secret_scans", "content_regex_checks");
    let reported = "cannot be evaluated: secret_search is disabled; configure it in work.analyzers";
    assert!(found[0].message.starts_with(reported), "{found:?}");
    let found = evaluate_with(&image, "passwd_file", "content_not_available");
    assert!(found[0].message.starts_with("Cannot locate /etc/passwd"));
    set(&mut image, State::NotRun, "clamd is gone");
    let found = evaluate_with(&image, "malware", "scans");
    assert_eq!(found[0].message, "cannot be evaluated: malware did not run: clamd is gone");
    // Partial results still fire.
    set(&mut image, State::Partial, "1 file sparse");
    let found = evaluate_with(&image, "secret_scans", "content_regex_checks");
    assert_eq!(found.len(), 3);
    assert!(found[2].message.ends_with("secret_search returned incomplete results: 1 file sparse"));
    image.extras.as_mut().unwrap().malware = None;
    let found = evaluate_with(&image, "malware", "scan_not_run");
    assert_eq!(found[0].message, "No malware scans found for image");
}

#[test]
fn ids_of_scans_and_files_are_the_contracts() {
    let image = image();
    let id = |gate: &str, trigger: &str, params: &str| {
        let rules = [rule("r1", gate, trigger, "STOP", params)];
        image.evaluate(&policy(&rules)).findings[0].trigger_id.clone()
    };
    let scan = id("malware", "scans", "");
    assert_eq!(scan, "clamav+Eicar+781a7ed0c50160bbddd00082836bee2e");
    let params = "path=/etc/a;regex=c;check=match";
    assert_eq!(id("retrieved_files", "content_regex", params), "r1+file:///etc/a");
}
