//! Roles that are limited to a team: what they allow, who may grant them, and when they end.

use crate::decisions::{accept, admin, ann, put_team, set_rules, world_at};
use crate::world::{World, add_image, node, user};
use crate::{exceptions, notifications, roles};
use kedge_artifact::time::Timestamp;
use kedge_model::account::Role;
use kedge_model::command::Command;
use kedge_model::decision::{self, Scope};
use kedge_model::event::EventLevel;
use kedge_model::notification::Topic;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::team_role::{Change, Holder, TeamRole};
use kedge_model::tokens::Caller;
use kedge_model::triage::{self, LEVEL, Notice};
use kedge_model::{build, group, own_role, role, team};
use kedge_state::team_role as state;

fn in_blue(holder: Holder, role: &str) -> TeamRole {
    TeamRole { account: "acme".into(), team: "blue".into(), holder, role: role.into() }
}

pub(crate) fn grant_user(name: &str, role: &str, expires_at: Option<Timestamp>) -> Command {
    Change::Grant { of: in_blue(Holder::User(name.into()), role), expires_at }.into()
}

fn tess() -> Caller {
    user("tess", "acme")
}

/// Creates a user without a role.
fn add_user(world: &mut World, name: &str) {
    let (account, password_hash) = ("acme".into(), "hash".into());
    world.ok(admin(), Command::CreateUser { account, name: name.into(), password_hash });
    let (user, account) = (name.into(), "acme".into());
    world.ok(admin(), role::Change::Revoke { user, account, role: Role::FullControl }.into());
}

fn world() -> World {
    let mut world = world_at(LEVEL);
    add_user(&mut world, "tess");
    world.ok(ann(), grant_user("tess", "full-control", None));
    world
}

fn teams(world: &World, name: &str, permission: Permission) -> Vec<String> {
    state::teams(&world.kv, name, &"acme".into(), permission, world.now).unwrap()
}

fn grant_count(world: &World) -> usize {
    state::list(&world.kv, &"acme".into()).unwrap().len()
}

#[test]
fn a_grant_gives_nothing_in_the_account() {
    let mut world = world();
    assert_eq!(teams(&world, "tess", Permission::GetImage), ["blue"]);
    assert!(teams(&world, "tess", Permission::CreateRoleMember).is_empty());
    let exception = exceptions::put("acme", "CVE-2030-1", None);
    for command in [exception, set_rules(), grant_user("ann", "read-only", None)] {
        assert_eq!(world.code(tess(), command), RejectionCode::Forbidden);
    }
}

#[test]
fn decisions_stay_within_the_team() {
    let mut world = world();
    let refused: [(Scope, &[&str]); 4] = [
        (Scope::Account, &["blue"]),
        (Scope::Asset, &["blue", "red"]),
        (Scope::Asset, &["none"]),
        (Scope::Asset, &[]),
    ];
    let revoke = |id| Command::from(decision::Change::Revoke { account: "acme".into(), id });
    for (id, (scope, teams)) in (1..).zip(refused) {
        assert_eq!(world.code(tess(), accept(scope, teams, None)), RejectionCode::Forbidden);
        world.ok(ann(), accept(scope, teams, None));
        assert_eq!(world.code(tess(), revoke(id)), RejectionCode::DecisionNotFound);
    }
    world.ok(tess(), accept(Scope::Repository, &["blue"], None));
    add_user(&mut world, "rita");
    world.ok(ann(), grant_user("rita", "read-only", None));
    assert_eq!(world.code(user("rita", "acme"), revoke(5)), RejectionCode::Forbidden);
    world.ok(tess(), revoke(5));
}

#[test]
fn messages_go_only_to_the_endpoints_of_the_team() {
    let mut world = world();
    for (caller, command) in notifications::commands() {
        world.ok(caller, command);
    }
    let endpoints = kedge_state::notification::endpoints(&world.kv, &"acme".into()).unwrap();
    let endpoints = vec![endpoints[0].id.clone()];
    let topic = Topic {
        event: triage::SENT_FINDINGS_EVENT.into(),
        level: EventLevel::Info,
        message: "findings".into(),
        resource_kind: "asset".into(),
        count: 1,
        resources: Vec::new(),
        details: Vec::new(),
        vulnerabilities: Vec::new(),
        has_more: false,
    };
    let notice = Box::new(Notice { endpoints: endpoints.clone(), topic });
    let send = Command::from(triage::Change::Send { account: "acme".into(), notice });
    world.ok(ann(), put_team("red", endpoints.clone()));
    assert_eq!(world.code(tess(), send.clone()), RejectionCode::Forbidden);
    world.ok(ann(), put_team("blue", endpoints));
    world.ok(tess(), send.clone());
    world.ok(node(), send);
}

#[test]
fn a_user_administrator_cannot_gain_access_through_a_team() {
    let mut world = world();
    add_user(&mut world, "uma");
    world.ok(ann(), roles::grant("uma", Role::AccountUserAdmin, None));
    for command in [
        grant_user("uma", "read-only", None),
        Change::Revoke { of: in_blue(Holder::User("tess".into()), "full-control") }.into(),
        Command::SetPassword { name: "tess".into(), password_hash: "other".into() },
        team::Change::Delete { account: "acme".into(), name: "blue".into() }.into(),
        set_rules(),
    ] {
        assert_eq!(world.code(user("uma", "acme"), command), RejectionCode::Forbidden);
    }
}

#[test]
fn a_grant_expires_and_cannot_outlast_the_role_of_its_granter() {
    let mut world = world();
    let (temp, end) = (|| user("temp", "acme"), world.now.plus_ms(1_000));
    add_user(&mut world, "temp");
    world.ok(ann(), roles::grant("temp", Role::FullControl, Some(end)));
    for command in
        [grant_user("temp", "read-only", None), grant_user("tess", "full-control", Some(end))]
    {
        assert_eq!(world.code(temp(), command), RejectionCode::Forbidden);
    }
    world.ok(temp(), grant_user("temp", "read-only", Some(end)));
    assert_eq!(teams(&world, "temp", Permission::GetImage), ["blue"]);
    world.now = end;
    assert!(teams(&world, "temp", Permission::GetImage).is_empty());
}

#[test]
fn grants_end_with_their_user_group_role_and_team() {
    let mut world = world();
    world.ok(ann(), Command::DeleteUser { account: "acme".into(), name: "tess".into() });
    add_user(&mut world, "tess");
    assert_eq!(grant_count(&world), 0);

    let (id, name, description) = ([1; 16], "developers".into(), String::new());
    world.ok(admin(), group::Change::Create { id, name, description }.into());
    world.ok(admin(), group::Change::AddUsers { id, users: vec!["tess".into()] }.into());
    let of = in_blue(Holder::Group(id), "read-only");
    world.ok(ann(), Change::Grant { of, expires_at: None }.into());
    assert_eq!(teams(&world, "tess", Permission::GetImage), ["blue"]);
    world.ok(admin(), group::Change::Delete { id }.into());
    assert_eq!(grant_count(&world), 0);

    let (name, permissions) = ("viewer".to_owned(), vec!["getImage".to_owned()]);
    let put = own_role::Change::Put { name: name.clone(), description: String::new(), permissions };
    world.ok(admin(), put.into());
    world.ok(ann(), grant_user("tess", &name, None));
    world.ok(admin(), own_role::Change::Delete { name }.into());
    assert_eq!(grant_count(&world), 0);

    world.ok(ann(), grant_user("tess", "read-only", None));
    world.ok(ann(), team::Change::Delete { account: "acme".into(), name: "blue".into() }.into());
    assert_eq!(grant_count(&world), 0);
}

#[test]
fn a_pin_in_a_team_needs_its_cluster_version_and_a_role_that_may_decide() {
    let mut world = world_at(build::TEAM_PIN_LEVEL - 1);
    for (name, role) in [("tess", "full-control"), ("rita", "read-only")] {
        add_user(&mut world, name);
        world.ok(ann(), grant_user(name, role, None));
    }
    world.ok(ann(), Command::AddImage(Box::new(add_image("acme", "app"))));

    let image = world.image("acme", "app").digest;
    let pin = build::Change::PinInTeam { account: "acme".into(), image, reason: String::new() };
    let unpin = build::Change::UnpinInTeam { account: "acme".into(), image };
    let author = |world: &World| {
        kedge_state::build::pin(&world.kv, &"acme".into(), &image).unwrap().map(|pin| pin.by)
    };

    world.refused(tess(), pin.clone().into());
    world.raise_to(build::TEAM_PIN_LEVEL);

    assert_eq!(world.code(user("rita", "acme"), pin.clone().into()), RejectionCode::Forbidden);
    world.ok(tess(), pin.into());
    assert_eq!(author(&world).as_deref(), Some("tess"));

    assert_eq!(world.code(user("rita", "acme"), unpin.clone().into()), RejectionCode::Forbidden);
    world.ok(tess(), unpin.into());
    assert_eq!(author(&world), None);
}
