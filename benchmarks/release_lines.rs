//! Replays builds through the node's rules for retired builds. `release_lines.py` compiles and runs it.
//!
//! Each input line is `build SECONDS TAG` or `list SECONDS`. The latter prints the tags that are current
//! at that time. With the argument `minor`, no minor version ends by inactivity.

extern crate self as kedge_model;

#[path = "../storage/model/src/line.rs"]
pub mod line;
#[path = "../actors/src/estate/builds/lines.rs"]
mod lines;

use lines::{Build, BuildTag, Lines, Standing};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let has_minor_lines = std::env::args().any(|argument| argument == "minor");
    let mut tags = Vec::new();
    let mut builds = Vec::new();

    for input in std::io::stdin().lines() {
        match input?.split(' ').collect::<Vec<_>>()[..] {
            ["build", seconds, tag] => {
                let at_ms = seconds.parse::<i64>()? * 1000;
                tags.push(tag.to_owned());
                builds.push(Build {
                    tags: vec![BuildTag::new(&format!("app:{tag}"))],
                    built_at_ms: Some(at_ms),
                    added_at_ms: at_ms,
                    active_at_ms: at_ms,
                    ..Build::default()
                });
            }
            ["list", seconds] => {
                let standings = Lines::new(&builds, |_| true).standings();
                let lines = Lines::new(&builds, |_| has_minor_lines);
                let inactivity = lines.inactivity(seconds.parse::<i64>()? * 1000);

                let current = (0..builds.len())
                    .filter(|i| !matches!(standings[*i], Some(Standing::Replaced(..))))
                    .filter(|i| inactivity[*i].is_none());
                println!("{}", current.map(|i| tags[i].as_str()).collect::<Vec<_>>().join(" "));
            }
            _ => return Err("expected `build SECONDS TAG` or `list SECONDS`".into()),
        }
    }
    Ok(())
}
