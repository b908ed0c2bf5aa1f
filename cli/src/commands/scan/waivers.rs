//! The ignore files, flags and baseline that suppress the findings of a scan.

use super::ScanArgs;
use super::changes::Baseline;
use super::ignore::IgnoreFile;
use super::node::NodeWaivers;
use super::target::Content;
use crate::Session;
use kedge_api::kedge::findings::convert::fix_word;
use kedge_artifact::advisory::FixState;
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::unidentified::UnidentifiedKind;
use kedge_assess::{PartlyClosed, Waivers};

#[derive(Clone, Copy)]
pub(super) struct ScanWaivers<'a> {
    pub(super) files: &'a [IgnoreFile],
    pub(super) args: &'a ScanArgs,
    pub(super) of_node: Option<&'a NodeWaivers>,
    pub(super) baseline: Option<&'a Baseline>,
}

impl Waivers for ScanWaivers<'_> {
    fn apply(&self, sbom: &Sbom, matches: &mut Matches, _: &PartlyClosed) {
        self.suppress(sbom, matches);
    }
}

impl ScanWaivers<'_> {
    pub(super) fn suppress(&self, sbom: &Sbom, matches: &mut Matches) {
        for file in self.files {
            file.apply(sbom, matches);
        }
        if let Some(waivers) = self.of_node {
            waivers.suppress(matches);
        }

        for finding in std::mem::take(&mut matches.findings) {
            match self.flag_that_hides(&finding) {
                None => matches.findings.push(finding),
                Some((rule, reason)) => {
                    let rule = rule.to_owned();
                    matches.suppressed.push(Suppressed { finding, rule, reason });
                }
            }
        }

        if let Some(baseline) = self.baseline {
            baseline.suppress(sbom, matches);
        }
    }

    /// Warns about the entries of ignore files that match no finding or gap.
    pub(super) fn check_use(&self, session: &Session, content: &Content, matches: &Matches) {
        let gaps: Vec<_> = super::gaps::problems(matches, content)
            .filter(|it| it.is_gap() || UnidentifiedKind::of_code(&it.code).is_some())
            .collect();
        for file in self.files {
            file.check_use(session, &content.sbom, matches);
            file.check_gap_use(session, &gaps);
        }
    }

    /// Returns the rule and the reason.
    fn flag_that_hides(&self, finding: &Finding) -> Option<(&'static str, String)> {
        let args = self.args;

        // Malware has no fixed version: the fix is to remove it.
        if finding.is_malware() {
            None
        } else if args.ignore_states.contains(&finding.fix.state) {
            let state = fix_word(finding.fix.state).replace('_', "-");
            Some(("ignored_state", format!("--ignore-states {state}")))
        } else if args.hides(finding.ranked_severity()) {
            let names: Vec<String> = args.severity.iter().map(ToString::to_string).collect();
            Some(("severity", format!("--severity {}", names.join(","))))
        } else if args.only_fixed && finding.fix.state != FixState::Fixed {
            Some(("not_fixed", "--only-fixed".to_owned()))
        } else {
            None
        }
    }
}
