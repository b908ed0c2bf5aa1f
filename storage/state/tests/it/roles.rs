//! Role membership: permissions, granting and expiry.

use crate::world::{World, add_image, node, user};
use kedge_artifact::time::Timestamp;
use kedge_model::account::{AccountState, Role};
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, CreateAccount, Response};
use kedge_model::rejection::RejectionCode;
use kedge_model::role::{self, RoleMember};
use kedge_model::tokens::Caller;
use kedge_state::role as state;
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;

pub(crate) fn grant(name: &str, role: Role, expires_at: Option<Timestamp>) -> Command {
    let (user, account) = (name.to_owned(), "acme".into());
    change(role::Change::Grant { user, account, role, expires_at })
}

fn revoke(name: &str, role: Role) -> Command {
    change(role::Change::Revoke { user: name.to_owned(), account: "acme".into(), role })
}

fn change(change: role::Change) -> Command {
    Command::Entity(Box::new(Change::Role(change)))
}

fn create_user(account: &str, name: &str) -> Command {
    let password_hash = "hash".to_owned();
    Command::CreateUser { account: account.into(), name: name.to_owned(), password_hash }
}

fn admin() -> Caller {
    user("admin", "admin")
}

fn ann() -> Caller {
    user("ann", "acme")
}

/// Builds a cluster with `ann` in `acme` and `bob` in `other`.
fn world() -> World {
    let mut world = World::of_version_6();
    world.raise_to(7);
    let create = CreateAccount {
        name: "other".into(),
        email: String::new(),
        data_key: vec![3],
        policy: crate::world::seed(),
    };
    world.ok(admin(), Command::CreateAccount(Box::new(create)));
    world.ok(admin(), create_user("other", "bob"));
    world
}

fn may_add_images(world: &mut World, caller: Caller) -> bool {
    let add = add_image("acme", &world.index.to_string());
    match world.run(caller, Command::AddImage(Box::new(add))) {
        Ok(_) => true,
        Err(rejection) => {
            assert_eq!(rejection.code, RejectionCode::Forbidden, "{rejection}");
            false
        }
    }
}

fn held(world: &World, name: &str) -> Vec<(Role, String)> {
    let row = kedge_state::user::user(&world.kv, name).unwrap().unwrap();
    let held = state::of_user(&world.kv, &row, None, world.now).unwrap();
    held.into_iter()
        .map(|held| {
            let kedge_model::own_role::AnyRole::BuiltIn(role) = held.member.role else {
                panic!("own role")
            };
            (role, held.member.account.0)
        })
        .collect()
}

#[test]
fn a_role_in_another_account_grants_access_until_revoked() {
    let mut world = world();
    let bob = || user("bob", "acme");
    assert!(!may_add_images(&mut world, bob()));
    let answer = world.ok(ann(), grant("bob", Role::ImageAnalyzer, None));
    let Response::Entity(answer) = answer else { panic!("{answer:?}") };
    let member = RoleMember {
        user: "bob".into(),
        account: "acme".into(),
        role: Role::ImageAnalyzer,
        granted_at: world.now,
        granted_by: "ann".into(),
        expires_at: None,
    };
    assert_eq!(*answer, Answer::Role(role::Answer::Granted(member)));
    assert!(may_add_images(&mut world, bob()));
    let own = (Role::FullControl, "other".to_owned());
    assert_eq!(held(&world, "bob"), [own.clone(), (Role::ImageAnalyzer, "acme".to_owned())]);
    world.ok(ann(), revoke("bob", Role::ImageAnalyzer));
    assert!(!may_add_images(&mut world, bob()));
    assert_eq!(held(&world, "bob"), [own]);
    let again = world.code(ann(), revoke("bob", Role::ImageAnalyzer));
    assert_eq!(again, RejectionCode::RoleMemberNotFound);
}

#[test]
fn a_role_expires() {
    let mut world = world();
    let end = world.now.plus_ms(1_000);
    world.ok(ann(), grant("bob", Role::ReadWrite, Some(end)));
    assert!(may_add_images(&mut world, user("bob", "acme")));
    world.now = end;
    assert!(!may_add_images(&mut world, user("bob", "acme")));
    assert_eq!(held(&world, "bob").len(), 1);
    let late = world.code(ann(), grant("bob", Role::ReadWrite, Some(end)));
    assert_eq!(late, RejectionCode::Invalid);
}

#[test]
fn the_first_role_can_be_taken_away() {
    let mut world = world();
    world.ok(admin(), create_user("acme", "cat"));
    assert!(may_add_images(&mut world, user("cat", "acme")));
    world.ok(ann(), grant("cat", Role::ReadOnly, None));
    world.ok(ann(), revoke("cat", Role::FullControl));
    assert!(!may_add_images(&mut world, user("cat", "acme")));
    assert_eq!(held(&world, "cat"), [(Role::ReadOnly, "acme".to_owned())]);
    // Replace a permanent grant with an expiring grant.
    let end = world.now.plus_ms(1_000);
    world.ok(admin(), grant("ann", Role::FullControl, Some(end)));
    assert_eq!(held(&world, "ann"), [(Role::FullControl, "acme".to_owned())]);
    world.now = end;
    assert!(!may_add_images(&mut world, ann()));
}

#[test]
fn callers_cannot_grant_permissions_they_lack() {
    let mut world = world();
    let bob = || user("bob", "acme");
    let end = world.now.plus_ms(1_000);
    world.ok(ann(), grant("bob", Role::AccountUserAdmin, Some(end)));
    for role in [Role::FullControl, Role::ReadWrite, Role::ReadOnly] {
        assert_eq!(world.code(bob(), grant("bob", role, Some(end))), RejectionCode::Forbidden);
    }
    // The caller also cannot grant a role for longer than they hold it.
    for until in [None, Some(end.plus_ms(1))] {
        let longer = grant("bob", Role::AccountUserAdmin, until);
        assert_eq!(world.code(bob(), longer), RejectionCode::Forbidden);
    }
    world.ok(bob(), grant("admin", Role::AccountUserAdmin, Some(end)));
    // The caller also cannot create a user with more permissions, or set the password of such a
    // user.
    world.ok(bob(), create_user("acme", "dan"));
    assert_eq!(held(&world, "dan"), []);
    let set = |name: &str| Command::SetPassword { name: name.into(), password_hash: "h".into() };
    assert_eq!(world.code(bob(), set("ann")), RejectionCode::Forbidden);
    world.ok(bob(), set("dan"));
    world.ok(ann(), set("dan"));
}

#[test]
fn user_managers_cannot_lock_out_owners() {
    let mut world = world();
    let bob = || user("bob", "acme");
    world.ok(ann(), grant("bob", Role::AccountUserAdmin, None));
    assert_eq!(world.code(bob(), revoke("ann", Role::FullControl)), RejectionCode::Forbidden);
    let delete = |name: &str| Command::DeleteUser { account: "acme".into(), name: name.into() };
    assert_eq!(world.code(bob(), delete("ann")), RejectionCode::Forbidden);
    world.ok(bob(), create_user("acme", "dan"));
    world.ok(bob(), delete("dan"));
}

#[test]
fn a_role_in_admin_does_not_make_an_administrator() {
    let mut world = world();
    let (user_name, account) = ("bob".to_owned(), "admin".into());
    let (role, expires_at) = (Role::FullControl, None);
    world.ok(admin(), change(role::Change::Grant { user: user_name, account, role, expires_at }));
    let bob = || user("bob", "admin");
    world.ok(bob(), Command::AddImage(Box::new(add_image("admin", "x"))));
    let delete = Command::DeleteUser { account: "admin".into(), name: "admin".into() };
    let set = Command::SetPassword { name: "admin".into(), password_hash: "h".into() };
    for command in [create_user("admin", "eve"), delete, set] {
        assert_eq!(world.code(bob(), command), RejectionCode::Forbidden);
    }
}

#[test]
fn strangers_and_missing_users_get_nothing() {
    let mut world = world();
    let bob = user("bob", "other");
    assert_eq!(world.code(bob, grant("bob", Role::ReadOnly, None)), RejectionCode::Forbidden);
    let none = world.code(ann(), grant("nobody", Role::ReadOnly, None));
    assert_eq!(none, RejectionCode::UserNotFound);
    let mut old = World::of_version_6();
    let early = old.code(ann(), grant("admin", Role::ReadOnly, None));
    assert_eq!(early, RejectionCode::ClusterVersion);
}

#[test]
fn a_deleted_user_or_account_leaves_no_role() {
    let mut world = world();
    let rows = |world: &World| {
        [Keyspace::RoleMembers, Keyspace::RolesByUser]
            .map(|keyspace| world.kv.prefix(&[keyspace as u8], 10).unwrap().len())
    };
    world.ok(ann(), grant("bob", Role::ReadOnly, None));
    assert_eq!(rows(&world), [1, 1]);
    world.ok(admin(), Command::DeleteUser { account: "other".into(), name: "bob".into() });
    assert_eq!(rows(&world), [0, 0]);
    // The next user with this name starts with no old roles.
    world.ok(admin(), create_user("other", "bob"));
    assert!(!may_add_images(&mut world, user("bob", "acme")));
    world.ok(ann(), grant("bob", Role::ReadOnly, None));
    for state in [AccountState::Disabled, AccountState::Deleting] {
        world.ok(admin(), Command::SetAccountState { account: "acme".into(), state });
    }
    world.ok(node(), Command::Prune);
    assert_eq!(rows(&world), [0, 0]);
}
