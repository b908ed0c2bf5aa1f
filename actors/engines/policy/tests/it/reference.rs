//! The gate reference in the manual is generated from the gate table. Update it with
//! `UPDATE_GOLDEN=1 cargo test -p kedge-policy`.

use kedge_policy::gates::{GATES, Param, State};
use kedge_policy::packs::PACKS;

const PLACE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/gates.md");

fn param(param: &Param) -> String {
    let mark = if param.required { ", required" } else { "" };
    let example = param.example.replace('|', "\\|");
    format!("| `{}`{mark} | {} | `{example}` |\n", param.name, param.description)
}

fn reference() -> String {
    let mut text = "# Policy gates\n\nThis page is generated from the code; `kedgectl policy spec --local` prints \
                    the same list.\nFor the syntax of rules, see [Policies](policies.md).\n"
        .to_owned();
    for gate in GATES.iter().filter(|gate| !gate.triggers.is_empty()) {
        let state = match gate.state {
            State::Active => "",
            State::Deprecated => " Deprecated.",
        };
        text.push_str(&format!("\n## {}\n\n{}{state}\n", gate.name, gate.description));

        let mut previous_rows = String::new();
        for trigger in gate.triggers {
            text.push_str(&format!("\n**{}**: {}", trigger.name, trigger.description));

            let rows: String = trigger.params.iter().map(param).collect();
            if rows.is_empty() {
                text.push('\n');
            } else if rows == previous_rows {
                text.push_str(" Same parameters as above.\n");
            } else {
                text.push_str("\n\n| Parameter | Description | Example |\n|---|---|---|\n");
                text.push_str(&rows);
            }
            previous_rows = rows;
        }
    }
    text.push_str("\n## Policy packs\n\n");
    for pack in PACKS {
        text.push_str(&format!("- `{}`: {}\n", pack.id, pack.description));
    }
    text
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the guide is a file beside the engine")]
fn the_guide_lists_the_gates_as_they_are() {
    let expected = reference();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(PLACE, &expected).unwrap();
    }
    let found = std::fs::read_to_string(PLACE).unwrap_or_default();
    assert!(
        found == expected,
        "docs/reference/gates.md is old: UPDATE_GOLDEN=1 cargo test -p kedge-policy"
    );
}
