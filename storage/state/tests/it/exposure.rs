//! Exposure rules and marks.

use crate::decisions::admin;
use crate::kinds::full;
use crate::world::{World, node};
use kedge_artifact::digest::Digest;
use kedge_model::command::Command;
use kedge_model::deadline::{Preset, Schedule};
use kedge_model::exposure::{
    AnnouncedRepository, Assessment, Change, Exposure, Mark, Rule, Settings,
};
use kedge_model::limits::{EXPOSURE_RULE_BYTES_MAX, EXPOSURE_RULES_MAX};
use kedge_model::rejection::RejectionCode;
use kedge_state::exposure;

fn set_rules(rules: Vec<Rule>) -> Command {
    let settings = Settings { rules, preset: Some(Preset::Bod2604) };
    Change::SetSettings { account: "acme".into(), settings }.into()
}

fn rule(namespace: &str) -> Rule {
    Rule { namespace: namespace.into(), is_exposed: true, ..Rule::default() }
}

/// Writes a row of each kind.
pub(crate) fn fill(world: &mut World) {
    let assessment = Assessment { exposure: Exposure::Exposed, reason: "Ingress shop/web".into() };
    let repository = "registry.example.com/web".to_owned();
    let mark = Mark { image: Digest::of(b"new build"), assessment, repository: repository.clone() };
    world.ok(node(), Change::Mark { account: "acme".into(), marks: vec![mark] }.into());

    let repositories = vec![AnnouncedRepository { name: repository, left_at: Some(world.now) }];
    world.ok(node(), Change::Remember { account: "acme".into(), repositories }.into());
    world.ok(admin(), set_rules(vec![rule("shop")]));
}

#[test]
fn invalid_rules_change_nothing() {
    let mut world = full();
    for (rules, code) in [
        (vec![rule("")], RejectionCode::Invalid),
        (vec![rule(&"a".repeat(EXPOSURE_RULE_BYTES_MAX + 1))], RejectionCode::Limit),
        (vec![rule("a"); EXPOSURE_RULES_MAX + 1], RejectionCode::Limit),
    ] {
        assert_eq!(world.code(admin(), set_rules(rules)), code);
    }

    assert_eq!(exposure::settings(&world.kv, &"acme".into()).unwrap().rules, [rule("shop")]);
    assert_eq!(exposure::schedule(&world.kv, &"acme".into()).unwrap(), Schedule::Bod2604);
}
