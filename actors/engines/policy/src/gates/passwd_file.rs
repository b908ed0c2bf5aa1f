//! The `passwd_file` gate.

use super::{
    CannotEvaluate, CheckFn, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator,
};
use crate::items::Items;
use kedge_artifact::extras::{Account, analyzer};

const fn trigger(
    name: &'static str,
    description: &'static str,
    params: &'static [Param],
    check: CheckFn,
) -> Trigger {
    Trigger { name, description, params, depends_on: Dependency::Contents, check }
}

const fn param(
    name: &'static str,
    description: &'static str,
    example: &'static str,
    validator: Validator,
) -> Param {
    Param { name, description, example, required: true, validator }
}

pub const GATE: Gate = Gate {
    name: "passwd_file",
    description: "Checks the entries in /etc/passwd.",
    state: State::Active,
    triggers: &[
        trigger(
            "content_not_available",
            "Fires when /etc/passwd is missing or was not read.",
            &[],
            content_not_available,
        ),
        trigger(
            "denylist_usernames",
            "Fires for each entry with a listed user name.",
            &[param("user_names", "User names.", "daemon,ftp", Validator::List(Items::Names))],
            usernames,
        ),
        trigger(
            "denylist_userids",
            "Fires for each entry with a listed user ID.",
            &[param("user_ids", "User IDs.", "0,1", Validator::Numbers)],
            userids,
        ),
        trigger(
            "denylist_groupids",
            "Fires for each entry with a listed group ID.",
            &[param("group_ids", "Group IDs.", "999,20", Validator::Numbers)],
            groupids,
        ),
        trigger(
            "denylist_shells",
            "Fires for each entry with a listed shell.",
            &[param(
                "shells",
                "Login shells.",
                "/bin/bash,/bin/zsh",
                Validator::List(Items::Names),
            )],
            shells,
        ),
        trigger(
            "denylist_full_entry",
            "Fires when a line equals the given entry.",
            &[param(
                "entry",
                "Complete line of /etc/passwd.",
                "ftp:x:14:50:FTP:/:/bin/sh",
                Validator::Text,
            )],
            full_entry,
        ),
    ],
};

fn content_not_available(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let known = rule.results_of(analyzer::ACCOUNTS);
    if known.is_err() || known.is_ok_and(|(extras, _)| extras.accounts.is_empty()) {
        sink.fire(
            "Cannot locate /etc/passwd in image stored files archive: check analyzer settings.",
        );
    }
    Ok(())
}

/// Fires for each account whose field `of` is on the rule's list.
fn listed(
    rule: &Rule<'_>,
    sink: &mut Sink,
    what: &str,
    param: &str,
    of: fn(&Account) -> &str,
) -> Result<(), CannotEvaluate> {
    let denied = rule.params.list(param);
    let (extras, gap) = rule.results_of(analyzer::ACCOUNTS)?;
    for account in extras.accounts.iter().filter(|account| denied.contains(&of(account))) {
        sink.fire(format!(
            "Blacklisted {what} '{}' found in image's /etc/passwd: pentry={}",
            of(account),
            account.line()
        ));
    }
    super::report_gap(gap)
}

fn usernames(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    listed(rule, sink, "user", "user_names", |account| &account.name)
}

fn userids(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    listed(rule, sink, "uid", "user_ids", |account| &account.uid)
}

fn groupids(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    listed(rule, sink, "gid", "group_ids", |account| &account.gid)
}

fn shells(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    listed(rule, sink, "shell", "shells", |account| &account.shell)
}

fn full_entry(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let entry = rule.need(rule.params.text("entry"), "entry")?;
    let (extras, gap) = rule.results_of(analyzer::ACCOUNTS)?;
    if extras.accounts.iter().any(|account| account.line() == entry) {
        let message = format!("Blacklisted pentry '{entry}' found in image's /etc/passwd");
        sink.fire_once(format!("{message}: pentry={entry}"), &[message]);
    }
    super::report_gap(gap)
}
