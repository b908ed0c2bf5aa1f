//! Reads which platforms and extras a Python lock file in TOML covers.

use super::groups::texts;
use super::names::requirement_name;
use crate::declaration::requirement::{LockedExtras, Resolution, with_extra};
use std::collections::HashSet;
use toml::Value;

pub(super) fn of(file_name: &str, members: &[&str], rows: &[Value]) -> Resolution {
    let extras = match file_name {
        "uv.lock" => of_uv(rows),
        "poetry.lock" => of_poetry(rows),
        "pdm.lock" => LockedExtras::Only(rows.iter().flat_map(stated_extras).collect()),
        _ => LockedExtras::Unknown,
    };
    let is_universal = matches!(file_name, "uv.lock" | "poetry.lock");
    let members = members.iter().copied().filter_map(requirement_name).collect();

    Resolution { is_universal, extras, members, ..Resolution::default() }
}

/// uv copies the requirements of each project into the lock file. Its first versions did not.
fn of_uv(rows: &[Value]) -> LockedExtras {
    let lists = rows.iter().filter_map(|row| row.get("metadata")?.get("requires-dist")?.as_array());
    let mut requirements = lists.flatten().peekable();
    if requirements.peek().is_none() {
        return LockedExtras::Unknown;
    }

    LockedExtras::Only(requirements.flat_map(stated_extras).collect())
}

/// Poetry lists every extra that a package offers, with its requirements. Those with a marker may
/// be irrelevant to the project.
fn of_poetry(rows: &[Value]) -> LockedExtras {
    let locked: HashSet<String> =
        rows.iter().filter_map(name).filter_map(requirement_name).collect();
    let is_missing = |requirement: &&str| {
        !requirement.contains(';')
            && requirement_name(requirement).is_some_and(|name| !locked.contains(&name))
    };

    let mut unlocked = Vec::new();
    for row in rows {
        for (extra, requirements) in
            row.get("extras").and_then(Value::as_table).into_iter().flatten()
        {
            if texts(Some(requirements)).iter().any(is_missing) {
                unlocked.push(with_extra(name(row).unwrap_or_default(), extra));
            }
        }
    }

    LockedExtras::AllExcept(unlocked)
}

fn stated_extras(entry: &Value) -> Vec<String> {
    let name = name(entry).unwrap_or_default();
    texts(entry.get("extras")).into_iter().map(|extra| with_extra(name, extra)).collect()
}

fn name(entry: &Value) -> Option<&str> {
    entry.get("name")?.as_str()
}
