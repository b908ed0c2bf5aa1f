//! The `dockerfile` gate. It checks the provided Dockerfile, or one derived from the image history.

use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use crate::facts::DockerfileMode;
use crate::items::Items;
use crate::limits::DOCKERFILE_LINES_MAX;
use crate::params::text_check;
use std::collections::HashMap;

const INSTRUCTIONS: &[&str] = &[
    "ADD",
    "ARG",
    "COPY",
    "CMD",
    "ENTRYPOINT",
    "ENV",
    "EXPOSE",
    "FROM",
    "HEALTHCHECK",
    "LABEL",
    "MAINTAINER",
    "ONBUILD",
    "USER",
    "RUN",
    "SHELL",
    "STOPSIGNAL",
    "VOLUME",
    "WORKDIR",
];

const CHECKS: &[&str] = &["=", "!=", "exists", "not_exists", "like", "not_like", "in", "not_in"];

const LIST_KINDS: &[&str] = &["allowlist", "denylist"];

const ACTUAL_ONLY: Param = Param {
    name: "actual_dockerfile_only",
    description: "Skip the rule unless a Dockerfile was provided with the image. Default: false.",
    example: "true",
    required: false,
    validator: Validator::Boolean,
};

const LIST_KIND: Param = Param {
    name: "type",
    description: "Whether the listed values are allowed or denied.",
    example: "denylist",
    required: true,
    validator: Validator::Words(LIST_KINDS),
};

pub const GATE: Gate = Gate {
    name: "dockerfile",
    description: "Checks Dockerfile instructions.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "instruction",
            description: "Fires for each occurrence of the instruction that matches the check.",
            params: &[
                Param {
                    name: "instruction",
                    description: "Instruction to check.",
                    example: "FROM",
                    required: true,
                    validator: Validator::Words(INSTRUCTIONS),
                },
                Param {
                    name: "check",
                    description: "Operator for comparing the instruction's arguments with the value.",
                    example: "=",
                    required: true,
                    validator: Validator::Words(CHECKS),
                },
                Param {
                    name: "value",
                    description: "Value to compare with.",
                    example: "scratch",
                    required: false,
                    validator: Validator::Text,
                },
                ACTUAL_ONLY,
            ],
            depends_on: Dependency::Nothing,
            check: instruction,
        },
        Trigger {
            name: "effective_user",
            description: "Fires when the user that the image runs as is not allowed.",
            params: &[
                Param {
                    name: "users",
                    description: "User names or IDs. root and 0 are equivalent, and the image's group is ignored.",
                    example: "root,docker",
                    required: true,
                    validator: Validator::List(Items::Names),
                },
                LIST_KIND,
            ],
            depends_on: Dependency::Nothing,
            check: effective_user,
        },
        Trigger {
            name: "exposed_ports",
            description: "Fires for each exposed port that is not allowed. Port 0 means any port.",
            params: &[
                Param {
                    name: "ports",
                    description: "Port numbers.",
                    example: "80,8080",
                    required: true,
                    validator: Validator::Numbers,
                },
                LIST_KIND,
                ACTUAL_ONLY,
            ],
            depends_on: Dependency::Nothing,
            check: exposed_ports,
        },
        Trigger {
            name: "no_dockerfile_provided",
            description: "Fires when no Dockerfile was provided with the image.",
            params: &[],
            depends_on: Dependency::Nothing,
            check: no_dockerfile_provided,
        },
    ],
};

/// Returns each instruction and its arguments, with continuation lines joined. Returns `None` if
/// there is no Dockerfile, or if it is guessed and the rule requires an actual one.
fn lines(rule: &Rule<'_>) -> Result<Option<Vec<(String, String)>>, CannotEvaluate> {
    let is_given = rule.facts.dockerfile.is_some_and(|it| it.mode == DockerfileMode::Actual);
    if !is_given && rule.params.flag("actual_dockerfile_only") == Some(true) {
        return Ok(None);
    }
    if !is_given && rule.facts.lacks_config() {
        return Err(CannotEvaluate::because(
            "the image history is unknown; import the image with its configuration or Dockerfile",
        ));
    }
    let Some(dockerfile) = rule.facts.dockerfile else { return Ok(None) };
    if dockerfile.text.lines().count() > DOCKERFILE_LINES_MAX {
        return Err(CannotEvaluate(format!(
            "the Dockerfile exceeds the limit of {DOCKERFILE_LINES_MAX} lines"
        )));
    }
    Ok(Some(parse(dockerfile.text)))
}

fn parse(text: &str) -> Vec<(String, String)> {
    let mut instructions = Vec::new();
    let mut open = String::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let line = line.trim();
        // Docker ignores comments and empty lines even between continuation lines.
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(part) = line.strip_suffix('\\') {
            open.push_str(part);
            continue;
        }
        open.push_str(line);
        push_instruction(&mut instructions, &open);

        // The body of a here-document is data. Without its end, `<<` is probably an operator.
        for end in here_document_ends(&open) {
            let mut rest = lines.clone();
            if rest.any(|line| line.trim_start_matches('\t') == end) {
                lines = rest;
            }
        }
        open.clear();
    }
    push_instruction(&mut instructions, &open);
    instructions
}

/// Returns the delimiters of an instruction's here-documents: `EOF` for `<<EOF` and `<<-"EOF"`.
fn here_document_ends(instruction: &str) -> impl Iterator<Item = &str> {
    let words =
        instruction.split_whitespace().map(|word| word.trim_start_matches(char::is_numeric));
    let delimiters = words.filter_map(|word| word.strip_prefix("<<"));
    delimiters.map(|word| word.trim_matches(['-', '"', '\''])).filter(|word| !word.is_empty())
}

fn push_instruction(instructions: &mut Vec<(String, String)>, line: &str) {
    let line = line.trim();
    let Some(word) = line.split_whitespace().next() else { return };
    instructions.push((word.to_ascii_uppercase(), line[word.len()..].trim().to_owned()));
}

fn instruction(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let name = rule.need(rule.params.word("instruction"), "instruction")?;
    let check = rule.need(rule.params.word("check"), "check")?;
    let Some(lines) = lines(rule)? else { return Ok(()) };
    let mut matching = lines.iter().filter(|(word, _)| word == name).peekable();
    if check == "not_exists" {
        if matching.peek().is_none() {
            sink.fire(format!(
                "Dockerfile directive '{name}' not found, matching condition 'not_exists' check"
            ));
        }
        return Ok(());
    }
    let wanted = rule.params.text("value");
    if wanted.is_none() && check != "exists" {
        return Ok(());
    }
    // These instructions almost always take a single word.
    let items = match name {
        "FROM" | "USER" | "STOPSIGNAL" => Items::Names,
        _ => Items::Lines,
    };
    let value =
        rule.params.text_value(check, wanted.unwrap_or(""), items).map_err(CannotEvaluate)?;
    let passes = |line: &str| check == "exists" || text_check(check, line, &value);
    let message = |line: &str| {
        let value = value.text;
        format!(
            "Dockerfile directive '{name}' check '{check}' matched against '{value}' for line \
             '{line}'"
        )
    };
    let runs = rule.facts.dockerfile.map_or(&[][..], |dockerfile| dockerfile.runs);
    if name != "RUN" || runs.is_empty() {
        matching.filter(|(_, line)| passes(line)).for_each(|(_, line)| sink.fire(message(line)));
        return Ok(());
    }
    // Anchore Engine compares and prints the history entry, such as `/bin/sh -c make`, whereas the
    // guessed Dockerfile has only the command. Existing rules and allowlists use both forms.
    for (instruction, entry) in runs {
        let command = parse(instruction).into_iter().next().unwrap_or_default().1;
        let entry = entry.trim();
        let fires = match check {
            "!=" | "not_like" | "not_in" => passes(&command) && passes(entry),
            _ => passes(&command) || passes(entry),
        };
        if !fires {
            continue;
        }
        let first_line = entry.lines().next().unwrap_or_default().trim_end();
        // Build arguments (`|1 TOKEN=… /bin/sh -c`) may contain secrets, and verdicts are sent to
        // other systems.
        let has_arguments = entry.trim_start_matches("RUN").trim_start().starts_with('|');
        if has_arguments || first_line != entry {
            sink.fire_once(message(&command), &[message(first_line)]);
        } else {
            sink.fire_once(message(entry), &[message(&command)]);
        }
    }
    Ok(())
}

/// Returns the user that the image runs as, as `USER[:GROUP]`. The Dockerfile counts only if the
/// configuration is unknown, because neither an upload nor the history has to match the image.
fn user_of_image(rule: &Rule<'_>) -> Result<Option<String>, CannotEvaluate> {
    let or_root = |user: &str| if user.is_empty() { "root" } else { user }.to_owned();

    let configured = rule.facts.dockerfile.and_then(|dockerfile| dockerfile.configured_user);
    if let Some(user) = configured.filter(|_| !rule.facts.lacks_config()) {
        return Ok(Some(or_root(user.trim())));
    }

    let Some(lines) = lines(rule)? else { return Ok(None) };
    let user = last_user(&lines);
    if user.contains('$') {
        return Err(CannotEvaluate::because(
            "the Dockerfile's user is a variable; import the image with its configuration",
        ));
    }

    // The builder removes quotes and escapes, as a shell does.
    Ok(Some(or_root(&user.replace(['"', '\'', '\\'], ""))))
}

/// Returns the user of the last build stage, or an empty text if only its base image could set one.
fn last_user(lines: &[(String, String)]) -> &str {
    let mut stages: HashMap<String, &str> = HashMap::new();
    let mut stage = String::new();
    let mut user = "";

    for (word, line) in lines {
        if word == "USER" {
            user = line.trim_start_matches('[').split(']').next().unwrap_or("").trim();
        } else if word == "FROM" {
            stages.insert(stage, user);

            let mut words = line.split_whitespace().filter(|word| !word.starts_with("--"));
            let base = words.next().unwrap_or_default().to_lowercase();
            user = stages.get(&base).copied().unwrap_or_default();
            stage = words.nth(1).unwrap_or_default().to_lowercase();
        }
    }
    user
}

/// Runtimes parse a numeric user as an integer, so `00` is also root.
fn is_root(user: &str) -> bool {
    user.is_empty() || user == "root" || user.parse::<i64>() == Ok(0)
}

fn effective_user(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let users = rule.params.list("users");
    let kind = rule.need(rule.params.word("type"), "type")?;
    let Some(user) = user_of_image(rule)? else { return Ok(()) };

    // The group does not matter: `0:1000` is root.
    let name = user.split(':').next().unwrap_or_default();
    let accounts = rule.facts.extras.map_or(&[][..], |extras| &extras.accounts);
    let account = accounts.iter().find(|account| account.name == name);
    let is_root = is_root(name) || account.is_some_and(|account| is_root(&account.uid));

    let listed = users.contains(&user.as_str())
        || users.contains(&name)
        || (is_root && users.iter().any(|listed| ["root", "0"].contains(listed)));
    if kind == LIST_KINDS[0] && !listed {
        sink.fire(format!("User {user} found as effective user, which is not on the allowed list"));
    }
    // The misspelling is Anchore's and must stay, because the trigger ID is a hash of the message.
    if kind == LIST_KINDS[1] && listed {
        let message =
            format!("User {user} found as effective user, which is explicity not allowed");
        let earlier = format!("{message} list");
        sink.fire_once(message, &[earlier]);
    }
    Ok(())
}

/// Returns the ports of an `EXPOSE` line. In the image history, builders may format them as
/// `map[22/tcp:{}]` or `[22/tcp]`.
fn exposed(line: &str) -> Vec<&str> {
    let printed = line.strip_prefix("map").unwrap_or(line).trim();
    let Some(list) = printed.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) else {
        return line.split_whitespace().collect();
    };
    list.split_whitespace().map(|port| port.trim_end_matches(":{}")).collect()
}

/// Returns true if an `EXPOSE` token, such as `22`, `22/tcp` or `20-25/udp`, includes the port.
fn covers(token: &str, port: u64) -> bool {
    let numbers = token.split('/').next().unwrap_or("");
    match numbers.split_once('-') {
        Some((low, high)) => match (low.parse::<u64>(), high.parse::<u64>()) {
            (Ok(low), Ok(high)) => (low..=high).contains(&port),
            _ => false,
        },
        None => numbers.parse() == Ok(port),
    }
}

/// Returns the ports that the image exposes although the uploaded Dockerfile does not list them. A
/// guessed Dockerfile already has them.
fn inherited_ports<'a>(rule: &Rule<'a>, listed: &[Vec<&str>]) -> Vec<&'a str> {
    let uploaded = rule.facts.dockerfile.filter(|it| it.mode == DockerfileMode::Actual);
    let configured = uploaded.iter().flat_map(|dockerfile| dockerfile.configured_ports);
    let mut ports: Vec<&str> = configured.filter_map(|port| port.split('/').next()).collect();

    let is_listed = |port: u64| listed.iter().flatten().any(|token| covers(token, port));
    ports.retain(|port| !port.parse().is_ok_and(is_listed));
    ports.dedup();
    ports
}

fn exposed_ports(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let ports: Vec<u64> =
        rule.params.list("ports").iter().filter_map(|port| port.parse().ok()).collect();
    let denied = rule.need(rule.params.word("type"), "type")? == LIST_KINDS[1];
    let Some(lines) = lines(rule)? else { return Ok(()) };

    let instructions = lines.iter().filter(|(word, _)| word == "EXPOSE");
    let mut groups: Vec<Vec<&str>> = instructions.map(|(_, line)| exposed(line)).collect();
    groups.push(inherited_ports(rule, &groups));

    for tokens in groups {
        if ports.contains(&0) {
            let list = if denied { "DENIEDPORTS" } else { "ALLOWEDPORTS" };
            if !tokens.is_empty() {
                sink.fire(format!(
                    "Dockerfile exposes network ports ({}) but policy sets {list}=0",
                    tokens.join(",")
                ));
            }
        } else if denied {
            let hits =
                ports.iter().flat_map(|port| tokens.iter().filter(|token| covers(token, *port)));
            for token in hits {
                sink.fire(format!(
                    "Dockerfile exposes port ({token}) which is in policy file DENIEDPORTS list"
                ));
            }
        } else {
            // A range or variable is never allowed, because it may include unlisted ports.
            let allowed = |token: &&&str| {
                !token.contains('-') && ports.iter().any(|port| covers(token, *port))
            };
            for token in tokens.iter().filter(|token| !allowed(token)) {
                sink.fire(format!(
                    "Dockerfile exposes port ({token}) which is not in policy file ALLOWEDPORTS \
                     list"
                ));
            }
        }
    }
    Ok(())
}

fn no_dockerfile_provided(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    if rule.facts.dockerfile.is_none_or(|dockerfile| dockerfile.mode != DockerfileMode::Actual) {
        sink.fire("Image was not analyzed with an actual Dockerfile");
    }
    Ok(())
}
