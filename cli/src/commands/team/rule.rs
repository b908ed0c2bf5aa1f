//! `kedgectl team rule`: the ordered rules that assign assets to teams.

use crate::commands::finding::filters::not_blank;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, whole, wraps};
use crate::{Session, input, text};
use clap::{ArgGroup, Args, Subcommand};
use kedge_api::kedge::teams::{
    GetTeamRules, PreviewTeamRules, PutTeamRules, TeamMove, TeamRule, TeamRules, TeamRulesPreview,
};
use kedge_client::Client;
use serde::Serialize;
use serde_json::{Map, Value};
use std::path::{Path, PathBuf};

/// Manage team rules; the first rule that matches an asset determines its team
#[derive(Debug, Subcommand)]
pub(crate) enum RuleCommand {
    /// List the rules in order
    List(ListOutput),
    /// Add a rule; all its conditions must match, and * matches any text
    Add(Box<AddArgs>),
    /// Delete a rule
    Delete {
        /// Position of the rule, as shown by 'team rule list'
        #[arg(value_parser = clap::value_parser!(u16).range(1..))]
        position: u16,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Replace all rules with the rules in a file
    Apply {
        /// JSON file in the format of 'team rule list -o json', or - for standard input
        file: PathBuf,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("condition").required(true).multiple(true))]
pub(crate) struct AddArgs {
    /// Team that gets the assets (default: the value of --label or --namespace-label)
    #[arg(long, value_name = "NAME", value_parser = not_blank)]
    team: Option<String>,
    /// Match a repository, with or without its host, or the name of an uploaded SBOM
    #[arg(long, value_name = "PATTERN", group = "condition", value_parser = not_blank)]
    repository: Option<String>,
    /// Match an image label or annotation
    #[arg(long, value_name = "KEY[=VALUE]", group = "condition", value_parser = not_blank)]
    label: Option<String>,
    /// Match images that run in this cluster
    #[arg(long, value_name = "PATTERN", group = "condition", value_parser = not_blank)]
    cluster: Option<String>,
    /// Match images that run in this Kubernetes namespace
    #[arg(long, value_name = "PATTERN", group = "condition", value_parser = not_blank)]
    namespace: Option<String>,
    /// Match images that run in a namespace with this label
    #[arg(long, value_name = "KEY[=VALUE]", group = "condition", value_parser = not_blank)]
    namespace_label: Option<String>,
    /// Insert the rule at this position, where 1 is the first (default: last)
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    position: Option<u16>,
    #[command(flatten)]
    options: ChangeOptions,
}

#[derive(Debug, Args)]
pub(crate) struct ChangeOptions {
    /// List the assets whose team would change, without changing the rules
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Serialize)]
struct Row {
    position: usize,
    #[serde(flatten)]
    rule: TeamRule,
}

pub(super) async fn run(
    session: &Session,
    client: &Client,
    command: RuleCommand,
) -> Result<(), Failure> {
    let mut body = client.call(GetTeamRules {}).await?;
    let count = body.rules.len();
    let (options, question) = match command {
        RuleCommand::List(output) => return list(session, &output, &body),
        RuleCommand::Add(args) => (add(&mut body.rules, *args)?, None),
        RuleCommand::Delete { position, options } => {
            if usize::from(position) > count {
                return Err(Failure::not_found(format!("team rule {position} not found"))
                    .hint("see 'kedgectl team rule list'"));
            }
            let rule = body.rules.remove(usize::from(position) - 1);
            (options, Some(format!("delete rule {position} ({})", conditions(&rule))))
        }
        RuleCommand::Apply { file, options } => {
            let TeamRules { rules, revision } = read(&file)?;
            // Applying a file twice must succeed, although its revision is outdated by then.
            if rules == body.rules && !options.dry_run {
                session.ui.note("the team rules are unchanged");
                return list(session, &options.output, &body);
            }
            body = TeamRules { rules, revision: revision.or(body.revision) };
            let (old, new) = (text::count(count, "rule"), text::count(body.rules.len(), "rule"));
            (options, Some(format!("replace {old} with {new}")))
        }
    };
    let preview = client.call(PreviewTeamRules { body: body.clone() }).await?;
    for warning in &preview.warnings {
        session.ui.warn(warning);
    }
    if options.dry_run {
        return show_preview(session, &options.output, &preview);
    }
    let moves = text::count_u64(preview.move_count, "asset");
    if let Some(question) = question {
        session.confirm(&format!("{question}, which changes the team of {moves}?"))?;
    }
    list(session, &options.output, &client.call(PutTeamRules { body }).await?)?;
    session.ui.note(&format!("changed the team of {moves}; {}", totals(&preview)));
    Ok(())
}

fn add(rules: &mut Vec<TeamRule>, args: AddArgs) -> Result<ChangeOptions, Failure> {
    let last = rules.len() + 1;
    let position = args.position.map_or(last, usize::from);
    if position > last {
        return Err(Failure::usage(format!("--position must be from 1 to {last}")));
    }
    let rule = TeamRule {
        team: args.team.unwrap_or_default(),
        repository: args.repository.unwrap_or_default(),
        label: args.label.unwrap_or_default(),
        cluster: args.cluster.unwrap_or_default(),
        namespace: args.namespace.unwrap_or_default(),
        namespace_label: args.namespace_label.unwrap_or_default(),
    };
    rules.insert(position - 1, rule);
    Ok(args.options)
}

fn read(file: &Path) -> Result<TeamRules, Failure> {
    let invalid = |error: serde_json::Error| {
        Failure::error(format!("{}: invalid team rules: {error}", file.display()))
            .hint("use the format of 'kedgectl team rule list -o json'")
    };
    let mut fields: Map<String, Value> =
        serde_json::from_slice(&input::text(file)?).map_err(invalid)?;
    fields.retain(|name, _| name != "apiVersion" && name != "kind");
    serde_json::from_value(fields.into()).map_err(invalid)
}

fn list(session: &Session, output: &ListOutput, rules: &TeamRules) -> Result<(), Failure> {
    let row = |(position, rule): (usize, &TeamRule)| Row { position, rule: rule.clone() };
    let rows: Vec<Row> = (1..).zip(&rules.rules).map(row).collect();
    let columns: [Column<Row>; 3] = [
        whole("POSITION", |row| row.position.to_string().into()),
        whole("TEAM", |row| match row.rule.team.as_str() {
            "" => "(value of the label)".into(),
            team => team.into(),
        }),
        wraps("CONDITIONS", |row| conditions(&row.rule).into()),
    ];
    output.list_in(session.out, "TeamRules", rules, &rows, &columns)
}

fn conditions(rule: &TeamRule) -> String {
    let all = [
        ("repository", &rule.repository),
        ("label", &rule.label),
        ("cluster", &rule.cluster),
        ("namespace", &rule.namespace),
        ("namespace label", &rule.namespace_label),
    ];
    let set = all.into_iter().filter(|(_, value)| !value.is_empty());
    set.map(|(name, value)| format!("{name} {value}")).collect::<Vec<_>>().join(", ")
}

fn show_preview(
    session: &Session,
    output: &ListOutput,
    preview: &TeamRulesPreview,
) -> Result<(), Failure> {
    let columns: [Column<TeamMove>; 3] = [
        whole("ASSET", |row| row.asset.as_str().into()),
        whole("FROM", |row| row.from.as_str().into()),
        whole("TO", |row| row.to.as_str().into()),
    ];
    output.list_in(session.out, "TeamRulesPreview", preview, &preview.moves, &columns)?;
    let mut moves = text::count_u64(preview.move_count, "asset");
    if preview.move_count > preview.moves.len() as u64 {
        moves = format!("{moves} ({} listed)", preview.moves.len());
    }
    session.ui.note(&format!("would change the team of {moves}; {}", totals(preview)));
    Ok(())
}

/// `assets by team: payments 4, web 2, none 1`.
fn totals(preview: &TeamRulesPreview) -> String {
    let teams = preview.teams.iter().map(|team| format!("{} {}", team.name, team.asset_count));
    let parts: Vec<String> = teams.chain([format!("none {}", preview.unassigned_count)]).collect();
    format!("assets by team: {}", parts.join(", "))
}
