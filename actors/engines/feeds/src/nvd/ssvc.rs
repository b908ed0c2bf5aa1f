//! Reads the SSVC ratings that CISA and some CNAs add to a record.

use kedge_artifact::advisory::Ssvc;
use serde::Deserialize;
use serde_json::value::RawValue;

#[derive(Deserialize)]
struct Assessment {
    options: Vec<Choice>,
}

/// Each has one decision point.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Choice {
    #[serde(alias = "Automatable")]
    automatable: Option<String>,
    #[serde(alias = "Technical Impact")]
    technical_impact: Option<String>,
}

/// If sources disagree, the worse rating applies. An unreadable assessment rates nothing.
pub(super) fn ratings<'a>(assessments: impl Iterator<Item = &'a RawValue>) -> Ssvc {
    let readable = assessments.filter_map(|raw| serde_json::from_str::<Assessment>(raw.get()).ok());

    let mut ssvc = Ssvc::default();
    for Choice { automatable, technical_impact } in readable.flat_map(|it| it.options) {
        ssvc.is_automatable = ssvc.is_automatable.max(flag(automatable, "yes", "no"));
        ssvc.is_total = ssvc.is_total.max(flag(technical_impact, "total", "partial"));
    }
    ssvc
}

fn flag(value: Option<String>, yes: &str, no: &str) -> Option<bool> {
    let value = value?.to_ascii_lowercase();
    (value == yes || value == no).then(|| value == yes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(assessments: &[&str]) -> (Option<bool>, Option<bool>) {
        let ssvc = ratings(assessments.iter().map(|text| serde_json::from_str(text).unwrap()));
        (ssvc.is_automatable, ssvc.is_total)
    }

    #[test]
    fn the_worse_of_two_assessments_applies() {
        let mild = r#"{"options": [{"exploitation": "none"}, {"automatable": "no"}, {"technicalImpact": "partial"}]}"#;
        let severe = r#"{"options": [{"automatable": "Yes"}]}"#;

        assert_eq!(read(&[mild]), (Some(false), Some(false)));
        assert_eq!(read(&[severe, mild]), (Some(true), Some(false)));
    }

    #[test]
    fn an_unknown_value_is_no_rating() {
        assert_eq!(read(&[r#"{"options": [{"automatable": "maybe"}]}"#, "7"]), (None, None));
    }
}
