//! A local scan applies a policy's source mappings, as a node does.

use crate::run::Home;
use serde_json::json;
use std::fs;

/// The policy passes every image, and stops the vulnerabilities of one source repository.
fn project() -> Home {
    let home = Home::with_database();
    fs::create_dir_all(home.path("shop/.git")).unwrap();
    fs::write(home.path("shop/requirements.txt"), "django==3.2.0\n").unwrap();

    let rule = json!({"id": "1", "gate": "vulnerabilities", "trigger": "package", "action": "STOP",
        "params": [{"name": "package_type", "value": "all"}]});
    let policy = json!({"id": "p", "name": "p", "version": "2",
        "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["none"], "allowlist_ids": []}],
        "source_mappings": [{"id": "s", "name": "s", "host": "git.example.com",
            "repository": "acme/*", "rule_set_ids": ["strict"], "allowlist_ids": []}],
        "rule_sets": [
            {"id": "none", "name": "none", "version": "2", "artifact_type": "image", "rules": []},
            {"id": "strict", "name": "s", "version": "2", "artifact_type": "source", "rules": [rule]}]});
    fs::write(home.path("policy.json"), policy.to_string()).unwrap();
    home
}

#[test]
fn the_git_remote_or_a_flag_selects_the_source_mapping() {
    let home = project();
    let gate = ["scan", "dir:shop", "--policy", "policy.json", "--fail-on-policy"];

    let unnamed = home.run(&gate);
    assert!(unnamed.code == 1 && unnamed.stdout.contains("--source-name"), "{unnamed:?}");

    let remote = "[remote \"origin\"]\n\turl = git@git.example.com:acme/shop.git\n";
    fs::write(home.path("shop/.git/config"), remote).unwrap();
    let named = home.run(&gate);
    assert!(named.code == 2 && named.stdout.contains("CVE-2030-0100: "), "{named:?}");

    fs::create_dir_all(home.path("shop/.git/worktrees/copy")).unwrap();
    fs::write(home.path("shop/.git/worktrees/copy/commondir"), "../..\n").unwrap();
    fs::create_dir(home.path("copy")).unwrap();
    fs::write(home.path("copy/.git"), "gitdir: ../shop/.git/worktrees/copy\n").unwrap();
    fs::copy(home.path("shop/requirements.txt"), home.path("copy/requirements.txt")).unwrap();
    assert_eq!(home.run(&gate.map(|it| if it == "dir:shop" { "dir:copy" } else { it })).code, 2);

    let renamed = home.run(&[&gate[..], &["--source-name", "git.example.com/other/shop"]].concat());
    assert!(renamed.code == 1 && renamed.stdout.contains("policy_mapping_missing"), "{renamed:?}");
}
