//! Teams, their members and notification settings, and the rules that assign assets to them.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::pages::notifications::endpoint_choices;
use crate::{links, parse};
use futures::join;
use kedge_api::anchore::roles::ListRoles;
use kedge_api::kedge::team_roles::{
    GrantTeamRole, ListTeamMembers, RevokeTeamRole, RevokeTeamRoleQuery, TeamGrantRequest,
};
use kedge_api::kedge::teams::{
    DeleteTeam, GetTeamRules, ListTeams, PreviewTeamRules, PutTeam, PutTeamRules, Team, TeamRule,
    TeamRules, TeamSettings,
};
use minijinja::context;
use minijinja::value::Serde;

/// The image label that the first rule of an account uses.
const TEAM_LABEL: &str = "team";

/// Returns the editor's rules without empty rows, after a row's button has moved or removed it.
fn read_rules(form: &Form) -> Result<TeamRules, PageError> {
    let columns = ["team", "repository", "label", "cluster", "namespace", "namespace_label"]
        .map(|name| form.all(name).map(str::trim).collect::<Vec<_>>());
    let rule = |index: usize| {
        let [team, repository, label, cluster, namespace, namespace_label] = columns
            .each_ref()
            .map(|column| column.get(index).copied().unwrap_or_default().to_owned());
        TeamRule { team, repository, label, cluster, namespace, namespace_label }
    };
    let mut rules: Vec<TeamRule> = (0..columns[0].len()).map(rule).collect();
    let rule_count = rules.len();
    let row = |name: &str| form.text(name).parse().ok().filter(|index| *index < rule_count);
    if let Some(index) = row("up").filter(|index: &usize| *index > 0) {
        rules.swap(index - 1, index);
    } else if let Some(index) = row("remove") {
        rules.remove(index);
    }
    rules.retain(|rule| *rule != TeamRule::default());
    Ok(TeamRules { rules, revision: Some(parse::number("revision", form.text("revision"))?) })
}

/// Identifies the rules that a preview was made for.
fn fingerprint(rules: &TeamRules) -> String {
    serde_json::to_string(&rules.rules).expect("rules contain only strings")
}

fn read_team(form: &Form) -> Team {
    Team {
        name: form.text("name").to_owned(),
        description: form.text("description").to_owned(),
        endpoints: form.all("endpoint").map(str::to_owned).collect(),
        min_severity: form.text("min_severity").to_owned(),
        asset_count: 0,
    }
}

/// Loads the submitted rules with their preview, or else the stored rules.
async fn editor(visit: &Visit) -> Content {
    let Some(form) = visit.form().filter(|form| form.is_checked("team")) else {
        return match visit.client.call(GetTeamRules {}).await {
            Err(PageError::Rejected { message, .. }) => Ok(context! { rejection => message }),
            rules => Ok(context! { rules => Serde(rules?) }),
        };
    };
    let rules = read_rules(form)?;
    let result = match visit.client.call(PreviewTeamRules { body: rules.clone() }).await {
        Err(PageError::Rejected { message, .. }) => context! { rejection => message },
        preview => context! { preview => Serde(preview?), previewed => fingerprint(&rules) },
    };
    Ok(context! { rules => Serde(rules), ..result })
}

/// Loads a team's members and the roles to choose from, if the visitor may list them.
async fn members(visit: &Visit, team: Option<&Team>) -> Content {
    let Some(team) = team else { return Ok(context! { members => () }) };
    let (members, roles) = join!(
        visit.client.call(ListTeamMembers { name: team.name.clone() }),
        visit.client.call(ListRoles {}),
    );
    Ok(context! {
        members => if_allowed(members)?.map(|list| Serde(list.members)),
        roles => if_allowed(roles)?.map(Serde),
    })
}

/// Returns the teams that the `team` parameter of a list page selects.
pub(super) fn selected(visit: &Visit) -> Vec<String> {
    let names = visit.query("team").unwrap_or_default().split(',').map(str::trim);
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// Returns the options of a list page's team filter.
pub(super) async fn names(visit: &Visit) -> Result<Vec<String>, PageError> {
    let list = if_allowed(visit.client.call(ListTeams {}).await)?.unwrap_or_default();
    Ok(list.teams.into_iter().map(|team| team.name).collect())
}

/// Grants or revokes a role in a team.
async fn change_member(visit: &Visit, form: &Form) -> Result<String, PageError> {
    let (name, role) = (form.text("name").to_owned(), form.text("role").to_owned());
    let (username, group) = match form.text("holder") {
        "group" => (None, form.optional("member")),
        _ => (form.optional("member"), None),
    };
    let query = [("team".to_owned(), name.clone()), ("done".to_owned(), "saved".to_owned())];
    if form.action() == "grant" {
        let expires_at = form.optional("until").map(|day| format!("{day}T23:59:59Z"));
        let body = TeamGrantRequest { username, group, role, expires_at };
        visit.client.send(GrantTeamRole { name, body }).await?;
    } else {
        let query = RevokeTeamRoleQuery { username, group, role };
        visit.client.send(RevokeTeamRole { name, query }).await?;
    }
    Ok(links::place("/teams", &query.into()))
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (list, editor, endpoints) =
        join!(visit.client.call(ListTeams {}), editor(&visit), endpoint_choices(&visit));
    let (list, editor) = (list?, editor?);
    let stored = list.teams.iter().find(|team| Some(team.name.as_str()) == visit.query("team"));
    let edited = visit.form().filter(|form| form.action() == "save-team").map(read_team);
    let members = members(&visit, stored).await?;
    Ok(context! {
        edited => edited.or(stored.cloned()).map(Serde),
        listing => Serde(&list),
        endpoints => endpoints?,
        ..minijinja::value::merge_maps([editor, members])
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    match form.action() {
        "save-team" => {
            let Team { name, description, endpoints, .. } = read_team(&form);
            let min_severity = form.optional("min_severity");
            let body = TeamSettings { description, endpoints, min_severity };
            visit.client.send(PutTeam { name, body }).await?;
        }
        "grant" | "revoke" => return change_member(&visit, &form).await,
        "delete-team" => {
            visit.client.send(DeleteTeam { name: form.text("name").to_owned() }).await?;
            return Ok("/teams?done=deleted".to_owned());
        }
        "use-label" => {
            let mut body = visit.client.call(GetTeamRules {}).await?;
            body.rules.push(TeamRule { label: TEAM_LABEL.to_owned(), ..TeamRule::default() });
            visit.client.send(PutTeamRules { body }).await?;
        }
        "save-rules" => {
            let body = read_rules(&form)?;
            if form.text("previewed") != fingerprint(&body) {
                let text = "The rules have changed. Check the new preview, then save them.";
                return Err(PageError::new(http::StatusCode::CONFLICT, text));
            }
            visit.client.send(PutTeamRules { body }).await?;
        }
        _ => return Err(PageError::Draft),
    }
    Ok("/teams?done=saved".to_owned())
}
