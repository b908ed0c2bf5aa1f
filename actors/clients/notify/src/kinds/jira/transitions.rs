//! Chooses the transition that closes or reopens an issue. Jira translates the names of statuses, and
//! administrators rename them, so the status category decides. Names only break ties.

use crate::limits::JIRA_LIST_CHARS_MAX;
use crate::message::line;
use serde_json::{Value, json};

/// Statuses and resolutions of completed work, best first within each language.
const DONE_NAMES: [&str; 20] = [
    "Done",
    "Fixed",
    "Resolved",
    "Closed",
    "Fertig",
    "Erledigt",
    "Behoben",
    "Gelöst",
    "Terminé",
    "Terminé(e)",
    "Corrigé",
    "Résolu",
    "Hecho",
    "Finalizada",
    "Listo",
    "Resuelta",
    "Concluído",
    "Resolvido",
    "Completato",
    "Risolto",
];

/// Parts of the names that abandon an issue, which are also in the Done category: in English, German,
/// French, Spanish, Portuguese and Italian.
const REJECTION_WORDS: [&str; 25] = [
    "reject",
    "won't",
    "cancel",
    "decline",
    "duplica",
    "obsolet",
    "cannot",
    "abgelehnt",
    "ablehn",
    "abgebrochen",
    "abbrechen",
    "nicht",
    "duplikat",
    "verwerf",
    "verworfen",
    "doublon",
    "abandon",
    "scart",
    "rejet",
    "annul",
    "ne sera pas",
    "rechaz",
    "no se",
    "rejeit",
    "rifiut",
];

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn is_named(object: &Value, name: &str) -> bool {
    object["name"].as_str().is_some_and(|own| own.to_lowercase() == name.to_lowercase())
}

pub(super) fn is_done(status: &Value) -> bool {
    status["statusCategory"]["key"] == "done"
}

fn is_rejection(object: &Value) -> bool {
    let name = object["name"].as_str().unwrap_or_default().to_lowercase();
    REJECTION_WORDS.iter().any(|word| name.contains(word))
}

/// Returns the item with the best of [`DONE_NAMES`], or else the first.
fn best<'a>(candidates: &[&'a Value], named: impl Fn(&Value) -> &Value) -> Option<&'a Value> {
    let with_name = |name| candidates.iter().find(|it| is_named(named(it), name));
    DONE_NAMES.into_iter().find_map(with_name).or_else(|| candidates.first()).copied()
}

fn unavailable(transitions: &Value, cause: &str) -> String {
    let names: Vec<&str> = items(transitions).filter_map(|it| it["name"].as_str()).collect();
    match line(&names.join(", "), JIRA_LIST_CHARS_MAX).as_str() {
        "" => "no transition is available; check the Transition Issues permission".to_owned(),
        names => format!("{cause}: {names}"),
    }
}

/// Returns the request body for the transition called `name`, or else for completing the issue.
pub(super) fn close(transitions: &Value, name: &str) -> Result<Value, String> {
    let completes =
        |it: &&Value| is_done(&it["to"]) && !is_rejection(it) && !is_rejection(&it["to"]);
    let (chosen, cause) = if name.is_empty() {
        let done: Vec<&Value> = items(transitions).filter(completes).collect();
        (best(&done, |it| &it["to"]), "no transition completes it")
    } else {
        (
            items(transitions).find(|it| is_named(it, name)),
            "the configured transition is not available",
        )
    };
    let Some(chosen) = chosen else {
        let fix = "close it manually, or set the endpoint's close transition (--close-transition) to one of";
        return Err(unavailable(transitions, &format!("{cause}; {fix}")));
    };

    let field = &chosen["fields"]["resolution"];
    let is_required = field["required"] == true;
    let is_usable = |it: &&Value| {
        !is_rejection(it) && (is_required || DONE_NAMES.iter().any(|name| is_named(it, name)))
    };
    let usable: Vec<&Value> = items(&field["allowedValues"]).filter(is_usable).collect();

    // Only a configured transition may use a resolution such as "Won't Do".
    let first = field["allowedValues"].get(0).filter(|_| is_required && !name.is_empty());
    let mut body = json!({"transition": {"id": chosen["id"]}});
    if let Some(resolution) = best(&usable, |it| it).or(first) {
        body["fields"] = json!({"resolution": {"id": resolution["id"]}});
    }
    Ok(body)
}

/// Returns the request body for a transition to the category To Do, or else to In Progress.
pub(super) fn reopen(transitions: &Value) -> Result<Value, String> {
    let to = |key| items(transitions).find(|it| it["to"]["statusCategory"]["key"] == key);
    match to("new").or_else(|| to("indeterminate")) {
        Some(chosen) => Ok(json!({"transition": {"id": chosen["id"]}})),
        None => Err(unavailable(
            transitions,
            "reopen it manually, because all transitions leave it done",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn transitions(statuses: &[(&str, &str)]) -> Value {
        let transition = |(name, key): &(&str, &str)| json!({"id": name, "name": name, "to": {"name": name, "statusCategory": {"key": key}}});
        statuses.iter().map(transition).collect()
    }

    fn closing(statuses: &[&str], name: &str) -> Result<Value, String> {
        let all: Vec<_> = statuses.iter().map(|status| (*status, "done")).collect();
        let all = [&[("In Arbeit", "indeterminate")], &all[..]].concat();
        close(&transitions(&all), name).map(|body| body["transition"]["id"].clone())
    }

    #[test]
    fn the_category_selects_the_transition_in_any_language() {
        assert_eq!(closing(&["Abgelehnt", "Fertig"], "").unwrap(), "Fertig");
        assert_eq!(closing(&["Verworfen", "Archiviert", "Erledigt"], "").unwrap(), "Erledigt");
        assert_eq!(closing(&["完了"], "").unwrap(), "完了");
        assert_eq!(closing(&["Canceled", "Shipped", "Done"], "").unwrap(), "Done");
        assert_eq!(closing(&["Done", "Shipped"], "shipped").unwrap(), "Shipped");
    }

    #[test]
    fn a_missing_transition_is_reported_with_the_available_ones() {
        assert!(closing(&["Obsolete"], "").unwrap_err().ends_with("one of: In Arbeit, Obsolete"));
        assert!(close(&json!([]), "").unwrap_err().contains("permission"));
    }

    #[test]
    fn an_issue_is_rejected_only_on_request() {
        let only = |name: &str, status: &str, resolution: &str| {
            let to = json!({"name": status, "statusCategory": {"key": "done"}});
            let field = json!({"required": true, "allowedValues": [{"id": 2, "name": resolution}]});
            json!([{"id": 1, "name": name, "to": to, "fields": {"resolution": field}}])
        };
        for status in ["Won't Do", "Closed"] {
            close(&only("Reject", status, "Won't Do"), "").unwrap_err();
            let body = close(&only("Reject", status, "Won't Do"), "Reject").unwrap();
            assert_eq!(body["fields"]["resolution"]["id"], 2);
        }

        assert_eq!(close(&only("Finish", "Done", "Won't Do"), "").unwrap().get("fields"), None);
        let translated = close(&only("Lösen", "Erledigt", "Behoben"), "").unwrap();
        assert_eq!(translated["fields"]["resolution"]["id"], 2);
    }

    #[test]
    fn reopening_prefers_the_category_to_do() {
        let all = [("Fertig", "done"), ("In Arbeit", "indeterminate"), ("Offen", "new")];
        let chosen = |count: usize| reopen(&transitions(&all[..count]));

        assert_eq!(chosen(3).unwrap()["transition"]["id"], "Offen");
        assert_eq!(chosen(2).unwrap()["transition"]["id"], "In Arbeit");
        assert!(chosen(1).unwrap_err().contains("reopen it manually"));
    }
}
