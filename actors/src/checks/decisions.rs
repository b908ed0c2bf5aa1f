//! Loads an account's active triage decisions, and applies them to the findings of one asset.
//!
//! Decisions apply after matching, to the findings that are still open. A new decision therefore
//! needs no new match. The findings table applies the same rule to sets of assets.

use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{self, Remark};
use kedge_model::decision::{Action, Coverage, Decision, Scope, Status, Subject};
use kedge_model::image::{Image, ImageTag};
use kedge_model::tokens::AccountName;
use kedge_state::{decision, tag};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

/// A [`Coverage`], indexed for lookups.
#[derive(Debug)]
pub struct CoverageIndex {
    pub(crate) places: HashMap<String, u32>,
    pub(crate) sets: Vec<Vec<u32>>,
    /// By vulnerability ID.
    pub(crate) subjects: HashMap<String, Vec<Subject>>,
}

impl CoverageIndex {
    pub(crate) fn new(coverage: Coverage) -> Self {
        let mut subjects: HashMap<String, Vec<Subject>> = HashMap::new();
        for subject in coverage.subjects {
            subjects.entry(subject.vulnerability.clone()).or_default().push(subject);
        }
        Self {
            places: coverage.places.into_iter().zip(0..).collect(),
            sets: coverage.sets,
            subjects,
        }
    }

    /// Reads the coverage of a decision in any status.
    pub(crate) async fn load(shared: &Shared, decision: &Decision) -> Result<Self, Fault> {
        let bytes = shared.get_document(decision.coverage).await?;
        let parse = move || Ok(serde_json::from_slice(&bytes).map(Self::new));
        blocking(parse).await?.map_err(|error| {
            let text = format!("failed to parse the findings of decision {}: {error}", decision.id);
            Fault::permanent("document_unreadable", 500, text)
        })
    }

    /// Returns the IDs of the covered vulnerabilities.
    pub fn vulnerabilities(&self) -> impl Iterator<Item = &String> {
        self.subjects.keys()
    }
}

#[derive(Debug)]
pub struct ActiveDecision {
    pub row: Decision,
    pub(crate) coverage: Arc<CoverageIndex>,
}

impl ActiveDecision {
    /// Returns the reason that is shown with a finding that the decision closes.
    #[must_use]
    pub fn reason(&self) -> String {
        let Decision { id, action, created_by, terms, .. } = &self.row;
        let verb =
            if *action == Action::Accept { "accepted by" } else { "not affected according to" };
        let end = terms.expires_at.map(|end| end.to_string());
        let until = end.and_then(|end| Some(format!(" until {}", end.split('T').next()?)));
        format!(
            "{verb} {created_by}{}: {} (decision {id})",
            until.unwrap_or_default(),
            terms.reason
        )
    }

    fn suppress(&self, mut finding: Finding) -> Suppressed {
        let Decision { id, action, created_by, created_at, terms, .. } = &self.row;
        let (rule, status, justification, text) = match action {
            Action::NotAffected(why) => {
                ("vex_not_affected", vex::Status::NotAffected, why.clone(), terms.reason.clone())
            }
            Action::Accept | Action::Assign(_) | Action::Ticket(_) => {
                ("accepted_risk", vex::Status::Accepted, String::new(), self.reason())
            }
        };
        let (author, document, at) = (created_by.clone(), format!("decision {id}"), *created_at);
        finding.vex = Some(Remark { status, justification, text, author, document, at: Some(at) });
        Suppressed { finding, rule: rule.to_owned(), reason: self.reason() }
    }
}

/// The decisions of an account that are in effect, newest first.
#[derive(Debug, Default)]
pub(crate) struct ActiveDecisions {
    pub(crate) all: Vec<Arc<ActiveDecision>>,
    revision: u64,
    /// The period in which no decision expires.
    valid: Range<Timestamp>,
}

impl ActiveDecisions {
    fn closing(&self) -> impl Iterator<Item = &Arc<ActiveDecision>> {
        self.all.iter().filter(|decision| decision.row.action.closes_findings())
    }

    /// Returns true if a decision may close the finding in some asset.
    pub(crate) fn may_close(&self, finding: &Finding) -> bool {
        self.closing().any(|it| subjects_of(&it.coverage, finding).next().is_some())
    }

    /// Returns the decisions that can close findings of this image.
    pub(crate) fn of_image(&self, shared: &Shared, image: &Image) -> Result<AssetDecisions, Fault> {
        if self.closing().next().is_none() {
            return Ok(AssetDecisions::default());
        }
        let older = shared.handle.read(|view| tag::older_tags(view, image))?;
        let repositories: Vec<String> =
            image.tags.iter().chain(&older).map(repository_of).collect();
        let digest = [image.digest.to_string()];
        let applicable = self.closing().filter_map(|decision| {
            let scope = decision.row.scope;
            let names = if scope == Scope::Asset { &digest[..] } else { &repositories };
            let places = names.iter().filter_map(|name| decision.coverage.places.get(name));
            let places: Vec<u32> = places.copied().collect();
            (scope == Scope::Account || !places.is_empty()).then(|| (Arc::clone(decision), places))
        });
        Ok(AssetDecisions(applicable.collect()))
    }
}

/// Returns `REGISTRY/REPOSITORY`, or the name of an uploaded SBOM, which has no registry.
#[must_use]
pub fn repository_of(ImageTag { registry, repository, .. }: &ImageTag) -> String {
    if registry.is_empty() { repository.clone() } else { format!("{registry}/{repository}") }
}

/// Returns the ID under which a finding is listed: its CVE if it has exactly one.
#[must_use]
pub fn listed_id(finding: &Finding) -> &String {
    match finding.cves.as_slice() {
        [cve] => cve,
        _ => &finding.vulnerability,
    }
}

/// The advisory's ID also matches, because an advisory may get its CVE after the decision.
fn subjects_of<'a>(
    coverage: &'a CoverageIndex,
    finding: &'a Finding,
) -> impl Iterator<Item = &'a Subject> {
    let ids = [listed_id(finding), &finding.vulnerability];
    let named = ids.into_iter().filter_map(|id| coverage.subjects.get(id)).flatten();
    named.filter(|it| {
        it.is_in(finding.package_kind, &finding.package_name, &finding.package_version)
    })
}

/// Decisions, newest first, each with the places that name one asset.
#[derive(Debug, Clone, Default)]
pub(crate) struct AssetDecisions(Vec<(Arc<ActiveDecision>, Vec<u32>)>);

impl AssetDecisions {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a cache key that extends `mark` with these decisions.
    pub(crate) fn mark(&self, mark: &str) -> String {
        let line = |(decision, places): &(Arc<ActiveDecision>, Vec<u32>)| {
            let Decision { id, coverage, scope, .. } = &decision.row;
            let places: Vec<String> = places.iter().map(u32::to_string).collect();
            let is_everywhere = *scope == Scope::Account;
            format!("\n{id} {coverage} {is_everywhere} {} {}", places.join(","), decision.reason())
        };
        let lines: String = self.0.iter().map(line).collect();
        Digest::of(format!("{mark}{lines}").as_bytes()).hex()
    }

    fn closing(&self, finding: &Finding) -> Option<&ActiveDecision> {
        let (decision, _) = self.0.iter().find(|(decision, places)| {
            subjects_of(&decision.coverage, finding).any(|subject| {
                let set = decision.coverage.sets.get(subject.set).map_or(&[][..], Vec::as_slice);
                decision.row.scope == Scope::Account
                    || places.iter().any(|place| set.binary_search(place).is_ok())
            })
        })?;
        Some(decision)
    }

    /// Moves the findings that a decision closes to the suppressed findings.
    pub(crate) fn apply(&self, matches: &mut Matches) {
        let count = matches.suppressed.len();
        for finding in std::mem::take(&mut matches.findings) {
            match self.closing(&finding) {
                Some(decision) => matches.suppressed.push(decision.suppress(finding)),
                None => matches.findings.push(finding),
            }
        }
        if matches.suppressed.len() > count {
            matches.suppressed.sort_by_cached_key(|Suppressed { finding, .. }| {
                let Finding { severity, vulnerability, package_name, package, .. } = finding;
                (Reverse(*severity), vulnerability.clone(), package_name.clone(), package.clone())
            });
        }
    }
}

#[derive(Default)]
pub(crate) struct DecisionCache(Mutex<HashMap<AccountName, Arc<ActiveDecisions>>>);

impl DecisionCache {
    /// Returns the same `Arc` for as long as the decisions are unchanged.
    ///
    /// # Errors
    /// Fails if a decision cannot be read, because results would be wrong without it.
    pub(crate) async fn of(
        &self,
        shared: &Shared,
        account: &AccountName,
    ) -> Result<Arc<ActiveDecisions>, Fault> {
        let revision = shared.handle.read(|view| decision::revision(view, account))?;
        let (now, known) = (shared.now(), self.0.lock().get(account).cloned().unwrap_or_default());
        if known.revision == revision && known.valid.contains(&now) {
            return Ok(known);
        }
        let mut loaded: HashMap<Digest, Arc<CoverageIndex>> =
            known.all.iter().map(|it| (it.row.coverage, Arc::clone(&it.coverage))).collect();
        let (mut all, mut valid) = (Vec::new(), Timestamp(i64::MIN)..Timestamp(i64::MAX));
        for row in shared.handle.read(|view| decision::list(view, account))? {
            match row.terms.expires_at.filter(|_| row.status == Status::Active) {
                Some(end) if end <= now => valid.start = valid.start.max(end),
                Some(end) => valid.end = valid.end.min(end),
                None => {}
            }
            if row.status_at(now) != Status::Active {
                continue;
            }
            let coverage = match loaded.get(&row.coverage) {
                Some(coverage) => Arc::clone(coverage),
                None => Arc::new(CoverageIndex::load(shared, &row).await?),
            };
            loaded.insert(row.coverage, Arc::clone(&coverage));
            all.push(Arc::new(ActiveDecision { row, coverage }));
        }
        let active = Arc::new(ActiveDecisions { all, revision, valid });
        self.0.lock().insert(account.clone(), Arc::clone(&active));
        Ok(active)
    }
}
