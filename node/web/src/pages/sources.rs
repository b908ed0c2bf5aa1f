//! Source repositories and their findings.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::severity::Counts;
use futures::join;
use kedge_api::anchore::sources::{
    CheckSourceQuery, DeleteSource, DeleteSourceQuery, GetSource, GetSourcePolicyCheck,
    GetSourceVulnerabilities, ListSources, SourceVulnerabilitiesQuery,
};
use kedge_api::anchore::vulnerabilities::NOT_CHECKED;
use minijinja::context;
use minijinja::value::Serde;

/// Maximum number of rows listed.
const ROWS: usize = 200;

pub(super) async fn list(visit: Visit) -> Content {
    let mut sources = visit.client.call(ListSources {}).await?.items;
    if let Some(wanted) = visit.query("name") {
        let has = |text: &str| text.to_lowercase().contains(&wanted.to_lowercase());
        sources
            .retain(|row| has(&format!("{}/{}@{}", row.host, row.repository_name, row.revision)));
    }
    let total = sources.len();
    sources.truncate(ROWS);
    Ok(context! { more => total - sources.len(), sources => Serde(sources) })
}

pub(super) async fn one(visit: Visit) -> Content {
    let id = || visit.param("id").to_owned();
    let found = GetSourceVulnerabilities {
        source_id: id(),
        vuln_type: "all".to_owned(),
        query: SourceVulnerabilitiesQuery::default(),
    };
    let query = CheckSourceQuery { policy_id: None, kedge_allow_incomplete: Some(true) };
    let (source, found, evaluation) = join!(
        visit.client.call(GetSource { source_id: id() }),
        visit.client.call(found),
        visit.client.call(GetSourcePolicyCheck { source_id: id(), query }),
    );
    let found = found?;
    let mut rows = found.vulnerabilities;
    rows.retain(|row| row.vuln != NOT_CHECKED);
    let words: Vec<String> = rows.iter().map(|row| row.severity.to_lowercase()).collect();
    let counts = Counts::of(words.iter().map(String::as_str));
    let total = rows.len();
    rows.truncate(ROWS);
    Ok(context! {
        source => Serde(source?),
        bar => counts.bar(),
        more => total - rows.len(),
        vulnerabilities => Serde(rows),
        gaps => found.kedge_not_checked.map(Serde),
        evaluation => if_allowed(evaluation)?.map(Serde),
    })
}

pub(super) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    match form.action() {
        "delete" => {
            let (source_id, query) = (visit.param("id").to_owned(), DeleteSourceQuery::default());
            visit.client.send(DeleteSource { source_id, query }).await?;
            Ok("/sources?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
