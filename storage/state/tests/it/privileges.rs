//! Limits on privileges from cluster version 10, and the unchanged outcomes below it.

use crate::keys::create as create_key;
use crate::roles::grant;
use crate::world::{World, user};
use kedge_artifact::time::Timestamp;
use kedge_model::account::Role;
use kedge_model::archive::{self, Exclude, Terms, Transition};
use kedge_model::command::Command;
use kedge_model::command::entities::Change;
use kedge_model::notification::{self, Condition, Endpoint, Pace, Selector, Target};
use kedge_model::rejection::RejectionCode::{ClusterVersion, Forbidden};
use kedge_model::tokens::Caller;
use kedge_model::{key, own_role, role};
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::View;

fn entity(change: Change) -> Command {
    Command::Entity(Box::new(change))
}

fn admin() -> Caller {
    user("admin", "admin")
}

fn temp() -> Caller {
    user("temp", "acme")
}

fn revoke(name: &str, role: Role) -> Command {
    entity(Change::Role(role::Change::Revoke { user: name.into(), account: "acme".into(), role }))
}

/// `ann` owns `acme`, `temp` has full control until the returned time, and `dan` has no role.
fn world(level: u32) -> (World, Timestamp) {
    let mut world = World::of_version_6();
    (7..=level).for_each(|level| world.raise_to(level));
    for name in ["temp", "dan"] {
        let (account, password_hash) = ("acme".into(), "hash".to_owned());
        world.ok(admin(), Command::CreateUser { account, name: name.into(), password_hash });
    }
    let end = world.now.plus_ms(3_600_000);
    world.ok(admin(), grant("temp", Role::FullControl, Some(end)));
    world.ok(admin(), revoke("dan", Role::FullControl));
    (world, end)
}

/// Runs a command that is accepted below version 10 and forbidden from then on.
#[track_caller]
fn forbidden_from_10(world: &mut World, level: u32, caller: Caller, command: Command) {
    let refused = world.run(caller, command).err().map(|rejection| rejection.code);
    assert_eq!(refused, (level >= 10).then_some(Forbidden), "version {level}");
}

#[test]
fn a_temporary_administrator_cannot_take_over_the_owner() {
    for level in [9, 10] {
        let (mut world, end) = world(level);
        forbidden_from_10(&mut world, level, temp(), revoke("ann", Role::FullControl));
        forbidden_from_10(&mut world, level, temp(), create_key("ann", "k", end.plus_ms(1)));
    }
}

#[test]
fn a_temporary_administrator_cannot_shorten_a_longer_grant() {
    for level in [9, 10] {
        let (mut world, end) = world(level);
        forbidden_from_10(&mut world, level, temp(), grant("ann", Role::FullControl, Some(end)));

        let (name, permissions) = ("viewer".to_owned(), vec!["getImage".to_owned()]);
        let put = own_role::Change::Put { name, description: String::new(), permissions };
        world.ok(admin(), entity(Change::OwnRole(put)));
        let (user, role) = (|| "dan".to_owned(), || "viewer".to_owned());
        let give = |expires_at| {
            let account = "acme".into();
            entity(Change::OwnRole(own_role::Change::Grant {
                user: user(),
                account,
                role: role(),
                expires_at,
            }))
        };
        world.ok(admin(), give(None));
        forbidden_from_10(&mut world, level, temp(), give(Some(end)));
        world.ok(admin(), give(None));
        let take = own_role::Change::Revoke { user: user(), account: "acme".into(), role: role() };
        forbidden_from_10(&mut world, level, temp(), entity(Change::OwnRole(take)));
    }
}

#[test]
fn a_temporary_administrator_manages_access_that_ends_in_time() {
    let (mut world, end) = world(10);
    world.ok(temp(), grant("dan", Role::ReadWrite, Some(end)));
    world.ok(temp(), grant("dan", Role::ReadWrite, Some(end.plus_ms(-1))));
    world.ok(temp(), revoke("dan", Role::ReadWrite));
    world.ok(temp(), create_key("dan", "short", end));
    // `dan` has no role to protect today, but may be granted one tomorrow.
    assert_eq!(world.code(temp(), create_key("dan", "long", end.plus_ms(1))), Forbidden);
    world.ok(temp(), create_key("temp", "own", end.plus_ms(1)));
    world.ok(user("ann", "acme"), revoke("temp", Role::FullControl));
}

fn global_rule() -> Command {
    let any = || "*".to_owned();
    let terms = Terms {
        transition: Transition::Delete,
        selector: archive::Selector { registry: any(), repository: any(), tag: any() },
        age_days: 1,
        versions_newer: 0,
        is_global: true,
        images_max: None,
        exclude: Exclude::default(),
    };
    entity(Change::Archive(archive::Change::AddRule {
        account: "admin".into(),
        terms: Box::new(terms),
    }))
}

fn endpoint(id: &str, is_global: bool, before: Option<Timestamp>) -> Command {
    let selector = Selector {
        id: "s".into(),
        is_global,
        level: None,
        resource_kind: "*".into(),
        event: "*".into(),
        condition: Condition::default(),
    };
    let endpoint = Box::new(Endpoint {
        account: "admin".into(),
        id: id.into(),
        description: String::new(),
        target: Target::Slack { url: "https://hooks.example".into() },
        sealed: Vec::new(),
        verify_tls: true,
        is_enabled: true,
        selectors: vec![selector],
        pace: Pace::default(),
        title_template: String::new(),
        body_template: String::new(),
        console_url: String::new(),
        created_at: Timestamp(0),
        last_updated: Timestamp(0),
    });
    entity(Change::Notification(notification::Change::Put { endpoint, before }))
}

#[test]
fn a_role_in_admin_does_not_change_settings_of_all_accounts() {
    for level in [9, 10] {
        let (mut world, _) = world(level);
        let (guest, account) = (|| user("ann", "admin"), || "admin".into());
        let (name, role) = ("ann".to_owned(), Role::ReadWrite);
        let give = role::Change::Grant { user: name, account: account(), role, expires_at: None };
        world.ok(admin(), entity(Change::Role(give)));

        world.ok(admin(), global_rule());
        let id = kedge_state::archive::rules(&world.kv, &account()).unwrap().remove(0).id;
        let delete = archive::Change::DeleteRule { account: account(), id };
        forbidden_from_10(&mut world, level, guest(), entity(Change::Archive(delete)));
        forbidden_from_10(&mut world, level, guest(), global_rule());

        world.ok(guest(), endpoint("local", false, None));
        forbidden_from_10(&mut world, level, guest(), endpoint("new", true, None));
        world.ok(admin(), endpoint("a", true, None));
        world.ok(admin(), endpoint("b", true, None));
        let stored = kedge_state::notification::endpoint(&world.kv, &account(), "a").unwrap();
        let narrow = endpoint("a", false, stored.map(|it| it.last_updated));
        forbidden_from_10(&mut world, level, guest(), narrow);
        let delete = notification::Change::Delete { account: account(), id: "b".into() };
        forbidden_from_10(&mut world, level, guest(), entity(Change::Notification(delete)));
    }
}

#[test]
fn the_account_limit_of_a_key_lasts_as_long_as_the_key() {
    let create = |name: &str, expires_at| {
        entity(Change::Key(key::Change::CreateAccountOnly {
            user: "dan".into(),
            name: name.into(),
            description: String::new(),
            hash: [name.as_bytes()[0]; 32],
            scope: Role::ReadOnly,
            expires_at,
        }))
    };
    let (mut old, end) = world(9);
    assert_eq!(old.code(admin(), create("a", end)), ClusterVersion);

    let (mut world, end) = world(10);
    world.ok(admin(), create("a", end));
    world.ok(admin(), create("b", end));
    let (user, new_name) = (|| "dan".to_owned(), Some("c".to_owned()));
    let rename =
        key::Change::Update { user: user(), name: "a".into(), new_name, description: None };
    world.ok(admin(), entity(Change::Key(rename)));
    let renamed = kedge_state::key::get(&world.kv, "dan", "c").unwrap().unwrap();
    let only_account = kedge_state::key::only_account(&world.kv, &renamed, &"acme".into());
    assert_eq!(only_account.unwrap(), Some("acme".into()));
    let markers =
        |world: &World| world.kv.prefix(&[Keyspace::AccountOnlyKeys as u8], 9).unwrap().len();
    world.ok(admin(), entity(Change::Key(key::Change::Delete { user: user(), name: "c".into() })));
    assert_eq!(markers(&world), 1);
    world.ok(admin(), Command::DeleteUser { account: "acme".into(), name: user() });
    assert_eq!(markers(&world), 0);
}
