//! Users of the account `admin` who are not administrators.

use crate::decisions::{admin, ann, world_at};
use crate::world::{World, user};
use kedge_model::account::Role;
use kedge_model::command::Command;
use kedge_model::limited_user::{Change, LEVEL};
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::role;
use kedge_state::access;

pub(crate) fn create(name: &str) -> Command {
    Change::Create { name: name.into() }.into()
}

fn may(world: &World, account: &str, permission: Permission) -> bool {
    let caller = user("lim", "admin");
    access::check(&world.kv, &caller, &account.into(), permission, world.now).unwrap().is_ok()
}

#[test]
fn only_an_administrator_creates_one_and_only_with_a_new_name() {
    let mut world = world_at(LEVEL - 1);
    assert_eq!(world.code(admin(), create("lim")), RejectionCode::ClusterVersion);
    world.raise_to(LEVEL);
    assert_eq!(world.code(ann(), create("lim")), RejectionCode::Forbidden);
    assert_eq!(world.code(admin(), create("admin")), RejectionCode::UserExists);
}

#[test]
fn no_role_makes_a_limited_user_an_administrator() {
    let mut world = world_at(LEVEL);
    world.ok(admin(), create("lim"));
    assert!(!may(&world, "admin", Permission::ListImages));
    let (user, account) = ("lim".into(), "admin".into());
    let grant = role::Change::Grant { user, account, role: Role::FullControl, expires_at: None };
    world.ok(admin(), grant.into());
    assert!(may(&world, "admin", Permission::DeleteImage));
    assert!(!may(&world, "acme", Permission::ListImages));
    for permission in Permission::ALL {
        let is_reserved = permission.is_system_wide() || permission.is_user_management();
        assert!(!(is_reserved && may(&world, "admin", *permission)), "{permission}");
    }
}

#[test]
fn the_limit_ends_with_the_user() {
    let mut world = world_at(LEVEL);
    world.ok(admin(), create("lim"));
    world.ok(admin(), Command::DeleteUser { account: "admin".into(), name: "lim".into() });
    let (account, password_hash) = ("admin".into(), "hash".into());
    world.ok(admin(), Command::CreateUser { account, name: "lim".into(), password_hash });
    assert!(may(&world, "acme", Permission::ListImages));
}

#[test]
fn an_upgrade_gives_the_role_to_administrators_alone() {
    let mut world = world_at(role::ADMINISTRATOR_LEVEL - 1);
    world.ok(admin(), create("lim"));
    let user = "lim".into();
    let account = "admin".into();
    let grant = role::Change::Grant { user, account, role: Role::FullControl, expires_at: None };
    world.ok(admin(), grant.into());

    world.raise_to(role::ADMINISTRATOR_LEVEL);

    assert!(may(&world, "admin", Permission::DeleteImage));
    assert!(!may(&world, "acme", Permission::ListImages));
    let listing =
        access::check(&world.kv, &admin(), &"acme".into(), Permission::ListImages, world.now);
    assert!(listing.unwrap().is_ok());
}
