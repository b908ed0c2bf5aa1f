//! The errors and warnings of a policy document, located in the editor's form and JSON views.

use super::json::line_of;
use crate::page::{PageError, Visit};
use kedge_api::kedge::policies::{LintPolicy, PolicyProblem, PolicyProblemList};
use serde::Serialize;
use serde_json::value::RawValue;

#[derive(Debug, Default, Serialize)]
pub(super) struct Problem {
    text: String,
    pub(super) is_warning: bool,
    /// True if only the JSON view can show the document.
    pub(super) is_structural: bool,
    /// Location in the API's notation.
    place: String,
    /// JSON pointer of the rule, mapping or other entry that has the problem.
    pub(super) owner: String,
    /// Name of the form field.
    field: String,
    line: Option<usize>,
}

impl Problem {
    /// Creates a problem from a parser's message, which ends with the line and column.
    fn structural(text: String) -> Self {
        let line =
            text.rsplit_once(" at line ").and_then(|it| it.1.split(' ').next()?.parse().ok());
        Self { text, line, is_structural: true, ..Self::default() }
    }

    fn new(PolicyProblem { class, warning, place, message }: PolicyProblem) -> Self {
        if class == "InvalidDocumentError" {
            return Self::structural(message);
        }
        let pointer = |place: &str| format!("/{}", place.replace(['[', '.'], "/").replace(']', ""));
        let (path, param) = place.split_once(".params").unwrap_or((place.as_str(), ""));
        let owner = path.rsplit_once(']').map_or("/name".to_owned(), |(owner, _)| pointer(owner));
        // The location of a missing parameter is the list, and the message ends with its name.
        let missing =
            message.rsplit('\'').nth(1).filter(|_| class == "RequiredParameterNotSetError");
        let field = match missing.or(param.strip_prefix('.')) {
            Some(param) => format!("{owner}/params/#{param}"),
            None => pointer(&place),
        };
        Self { text: message, is_warning: warning, place, owner, field, ..Self::default() }
    }

    pub(super) fn find_line(&mut self, document: &str) {
        if !self.is_structural {
            self.line = Some(line_of(document, &self.place));
        }
    }
}

/// Returns the problems of a document, errors first.
pub(super) async fn find(visit: &Visit, document: &str) -> Result<Vec<Problem>, PageError> {
    let raw = match RawValue::from_string(document.to_owned()) {
        Ok(raw) => raw,
        Err(error) => return Ok(vec![Problem::structural(error.to_string())]),
    };
    let list = match visit.client.call_with_json(LintPolicy {}, &raw).await {
        Ok(list) => serde_json::from_value::<PolicyProblemList>(list).map_err(|it| it.to_string()),
        // An error page would discard the draft.
        Err(PageError::Rejected { message, .. }) => Err(message),
        Err(error) => return Err(error),
    };
    let mut problems: Vec<Problem> = match list {
        Ok(list) => list.problems.into_iter().map(Problem::new).collect(),
        Err(cause) => vec![Problem::structural(format!("the policy was not validated: {cause}"))],
    };
    problems.sort_by_key(|problem| problem.is_warning);
    Ok(problems)
}
