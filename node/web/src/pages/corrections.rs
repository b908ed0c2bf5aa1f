//! Corrections, which change a package's identity before matching.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use kedge_api::anchore::corrections::{
    AddCorrection, CORRECTION_TYPE, Correction, CorrectionFieldMatch, CorrectionMatch,
    CorrectionsQuery, DeleteCorrectionByUuid, GetCorrections,
};
use minijinja::context;
use minijinja::value::Serde;

/// Form fields and their API names. Fields that start with `to_` are replacements; the others
/// select packages.
const FIELDS: [(&str, &str); 7] = [
    ("package", "package"),
    ("version", "version"),
    ("location", "location"),
    ("to_package", "package"),
    ("to_version", "version"),
    ("to_purl", "purl"),
    ("to_cpes", "cpes"),
];

pub(crate) async fn show(visit: Visit) -> Content {
    let corrections =
        visit.client.call(GetCorrections { query: CorrectionsQuery::default() }).await?;
    Ok(context! { corrections => Serde(corrections) })
}

/// Returns a form's non-empty replacement fields if `are_new` is true, or its selection fields
/// otherwise.
fn filled(form: &Form, are_new: bool) -> Vec<CorrectionFieldMatch> {
    let fields = FIELDS.into_iter().filter(|(own, _)| own.starts_with("to_") == are_new);
    let fields = fields.map(|(own, name)| CorrectionFieldMatch {
        field_name: name.to_owned(),
        field_value: form.text(own).to_owned(),
    });
    fields.filter(|field| !field.field_value.is_empty()).collect()
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    match form.action() {
        "add" => {
            let description = form.text("description");
            let correction = Correction {
                kind: CORRECTION_TYPE.to_owned(),
                description: Some(description.to_owned()).filter(|text| !text.is_empty()),
                matches: CorrectionMatch {
                    kind: form.text("type").to_owned(),
                    field_matches: filled(&form, false),
                },
                replace: filled(&form, true),
                ..Correction::default()
            };
            let added = visit.client.call(AddCorrection { body: correction }).await?;
            Ok(super::waivers::unless_pending(
                added.kedge_pending_approval,
                "/corrections?done=added",
            ))
        }
        "delete" => {
            visit.client.send(DeleteCorrectionByUuid { uuid: form.text("id").to_owned() }).await?;
            Ok("/corrections?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
