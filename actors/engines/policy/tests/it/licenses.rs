//! License rules match the SPDX IDs that SBOMs list, and report missing license data.

use crate::common::{Image, image, policy, rule};
use crate::gates::found;
use kedge_policy::{Action, Evaluation};
use serde_json::json;

const EXACT: &str = "denylist_exact_match";
const PARTIAL: &str = "denylist_partial_match";

/// The packages `openssl` (Debian) and `lodash` (npm) with these licenses.
fn licensed(licenses: [&[&str]; 2]) -> Image {
    let mut image = image();
    for (package, licenses) in image.sbom.packages.iter_mut().zip(licenses) {
        package.licenses = licenses.iter().map(|text| (*text).to_owned()).collect();
    }
    image
}

fn evaluate(image: &Image, params: &str) -> Evaluation {
    image.evaluate(&policy(&[rule("r", "licenses", EXACT, "STOP", params)]))
}

#[test]
fn rules_match_any_spelling() {
    let classifier = "GNU Affero General Public License v3 or later (AGPLv3+)";
    for (stated, trigger, denied, listed) in [
        ("GPL-3+", EXACT, "GPL-3.0-or-later", Some("GPL-3.0-or-later")),
        ("GPL-3", EXACT, "GPL-3.0", Some("GPL-3.0-only")),
        ("GPL-3+", PARTIAL, "GPL-3.0", Some("GPL-3.0-or-later")),
        ("GPL-3.0-or-later", EXACT, "GPLv3+", Some("GPL-3.0-or-later")),
        (classifier, EXACT, "AGPL-3.0-or-later", Some("AGPL-3.0-or-later")),
        ("GNU Affero General Public License v3", PARTIAL, "AGPL", Some("AGPL-3.0-only")),
        ("https://www.gnu.org/licenses/agpl-3.0.txt", EXACT, "AGPL-3.0", Some("AGPL-3.0-only")),
        ("MIT or ISC, and GPL-3+", EXACT, "GPL-3.0-or-later", Some("GPL-3.0-or-later")),
        ("Custom and GPL-3+", EXACT, "GPL-3.0-or-later", Some("GPL-3.0-or-later")),
        ("GPL-3+ with X exception", PARTIAL, "GPL-3.0", Some("GPL-3.0-or-later WITH X exception")),
        // Rules that name the raw spelling report it, once.
        ("GPL-3+", EXACT, "GPL-3+,GPL-3.0-or-later", Some("GPL-3+")),
        (classifier, PARTIAL, "AGPL", Some("AGPLv3+")),
        ("public-domain", EXACT, "public-domain", Some("public-domain")),
        ("BSD-3-clause or GPL-3+", EXACT, "GPL-3.0-or-later", None),
        ("LGPL-3+", EXACT, "GPL-3.0-or-later", None),
        ("GPL-2+", EXACT, "GPL-3.0-or-later", None),
    ] {
        let image = licensed([&[stated], &["0BSD"]]);
        let found = found(&image, "licenses", trigger, &format!("licenses={denied}"));
        assert_eq!(found.len(), usize::from(listed.is_some()), "{stated}: {found:?}");
        let text = format!("{found:?}");
        assert!(listed.is_none_or(|id| text.contains(&format!(": openssl({id})\""))), "{text}");
    }
}

#[test]
fn an_earlier_allowlist_id_accepts_only_the_packages_that_it_listed() {
    let message = "LICFULLMATCH Packages are installed that have blacklisted licenses:";
    let id = crate::ids::md5(&format!("licenses{EXACT}{message} lodash(GPL-3.0-or-later)"));
    let mut document = policy(&[rule("r", "licenses", EXACT, "STOP", "licenses=GPL-3.0-or-later")]);
    document["allowlists"][0]["items"] = json!([{"id": "i", "gate": "licenses", "trigger_id": id}]);
    let evaluation = licensed([&["GPL-3+", "GPLv3+"], &["GPL-3.0-or-later"]]).evaluate(&document);
    let [accepted, new] = evaluation.findings.as_slice() else { panic!("{evaluation:?}") };
    assert!(accepted.allowlisted);
    assert_eq!(new.message, format!("{message} openssl(GPL-3.0-or-later)"));
    assert_eq!(evaluation.final_action, Action::Stop);
}

#[test]
fn no_license_data_is_a_gap() {
    for (licenses, params, text) in [
        ([&[][..], &["NOASSERTION"]], "licenses=MIT", "2 of 2 packages;"),
        ([&["ISC"], &[]], "licenses=MIT;package_type=npm", "1 of 1 packages of type npm;"),
    ] {
        let gaps = evaluate(&licensed(licenses), params).not_checked();
        assert_eq!(gaps.len(), 1, "{params}");
        assert!(gaps[0].code == "policy_rule_not_judged" && gaps[0].message.contains(text));
    }
    // Neither rule depends on the missing data.
    for (params, action) in
        [("licenses=MIT;package_type=gem", Action::Go), ("licenses=unknown", Action::Stop)]
    {
        let evaluation = evaluate(&licensed([&[], &[]]), params);
        assert_eq!((evaluation.final_action, evaluation.not_checked()), (action, Vec::new()));
    }
}

#[test]
fn partial_license_data_is_one_remark() {
    let rules = ["a", "b"].map(|id| rule(id, "licenses", EXACT, "STOP", "licenses=MIT"));
    let evaluation = licensed([&["ISC"], &[]]).evaluate(&policy(&rules));
    assert_eq!((evaluation.final_action, evaluation.not_checked()), (Action::Go, Vec::new()));
    let [remark] = evaluation.problems.as_slice() else { panic!("{evaluation:?}") };
    assert_eq!(remark.problem_type, "LicenseDataMissingWarning");
    assert!(remark.details.contains("1 of 2 packages"), "{remark:?}");
    assert_eq!(evaluate(&licensed([&["ISC"], &["ISC"]]), "licenses=MIT").problems, []);
}

#[test]
fn a_package_type_selects_packages_or_leaves_a_gap() {
    let image = licensed([&["MIT"], &["MIT"]]);
    assert_eq!(evaluate(&image, "licenses=MIT;package_type=all").final_action, Action::Stop);

    let gaps = evaluate(&image, "licenses=MIT;package_type=pyhton").not_checked();
    assert_eq!(
        gaps.iter().map(|gap| gap.code.as_str()).collect::<Vec<_>>(),
        ["policy_rule_not_judged"]
    );
}

#[test]
fn a_rule_that_lists_unknown_licenses_replaces_the_remark() {
    let rules = [
        rule("a", "licenses", "package", "WARN", "categories=unknown"),
        rule("b", "licenses", "package", "STOP", "categories=network-copyleft"),
    ];
    let evaluation = licensed([&["ISC"], &[]]).evaluate(&policy(&rules));

    assert_eq!(evaluation.findings.len(), 1);
    assert_eq!(evaluation.problems, []);
}

fn by_package(image: &Image, params: &str) -> Vec<String> {
    let evaluation = image.evaluate(&policy(&[rule("r", "licenses", "package", "STOP", params)]));
    evaluation.findings.into_iter().map(|finding| finding.trigger_id).collect()
}

#[test]
fn each_package_has_its_own_finding() {
    let image =
        licensed([&["GPL-2+ and LGPL-2.1"], &["GNU AFFERO GPL 3.0 or Acme Commercial License"]]);

    assert_eq!(by_package(&image, "categories=network-copyleft"), ["AGPL-3.0-only+lodash"]);
    assert_eq!(by_package(&image, "licenses=GPL"), ["GPL-2.0-or-later+openssl"]);
    assert_eq!(by_package(&image, "except=weak-copyleft,AGPL"), ["GPL-2.0-or-later+openssl"]);
}

#[test]
fn an_unknown_license_is_never_accepted_by_a_list_of_known_ones() {
    let image = licensed([&[], &["MIT-like"]]);
    assert_eq!(
        by_package(&image, "except=permissive"),
        ["unknown+openssl", "LicenseRef-MIT-like+lodash"]
    );
}

#[test]
fn the_pack_stops_the_agpl_in_any_spelling_and_passes_the_lgpl() {
    let pack =
        serde_json::to_value(kedge_policy::packs::find("licenses").unwrap().document()).unwrap();
    let action = |declared| licensed([&["MIT"], &[declared]]).evaluate(&pack).final_action;

    assert_eq!(action("GNU Affero General Public License"), Action::Stop);
    assert_eq!(action("GPLv3"), Action::Warn);
    assert_eq!(action("LGPL-3.0-only"), Action::Go);
}

#[test]
fn a_pack_is_added_once_and_keeps_the_other_rules() {
    let mut document = kedge_policy::default::default_policy();
    document.sbom_mappings.push(json!({"rule_set_ids": []}));
    let before = document.clone();
    let pack = kedge_policy::packs::find("licenses").unwrap();
    pack.add_to(&mut document);
    pack.add_to(&mut document);

    assert_eq!(document.rule_sets[..before.rule_sets.len()], before.rule_sets);
    assert_eq!(document.mappings[0].rule_set_ids.len(), before.mappings[0].rule_set_ids.len() + 1);
    assert_eq!(document.source_mappings[0].rule_set_ids[1..], ["licenses-source-rules"]);
    assert_eq!(document.sbom_mappings[0]["rule_set_ids"], json!(["licenses-sbom-rules"]));

    document.rule_sets.drain(..before.rule_sets.len());
    assert_eq!(
        kedge_policy::earlier::required_version(&document, 25).map(|needed| needed.0),
        Some(26)
    );
}

#[test]
fn validation_names_a_license_that_does_not_exist() {
    let mut document = kedge_policy::packs::find("licenses").unwrap().document();
    let param = &mut document.rule_sets[0].rules[0].params[0];
    param.name = "licenses".to_owned();
    param.value = "AGLP, AGPL, gpl-3.0, MIT, restricted, LicenseRef-Acme".to_owned();

    let (_, problems) = kedge_policy::parse(&serde_json::to_vec(&document).unwrap()).unwrap();
    let details: Vec<_> = problems.iter().map(|problem| &problem.message).collect();
    assert!(matches!(details[..], [one] if one.contains("'AGLP' is no SPDX ID")), "{details:?}");
}
