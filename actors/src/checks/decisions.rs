//! Loads an account's active triage decisions, and applies them to the findings of one asset.
//!
//! Decisions apply after matching, to the findings that are still open. A new decision therefore
//! needs no new match. The findings table applies the same rule to sets of assets.

use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::finding_identity::FindingIdentity;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{self, Remark};
use kedge_assess::{Name, PartlyClosed, Waivers};
use kedge_model::decision::{Action, Coverage, Decision, Scope, Status, Subject};
use kedge_model::tokens::AccountName;
use kedge_state::decision;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

/// Prefix of the document name in a decision's remark. The decision's ID follows.
pub(crate) const DOCUMENT: &str = "decision ";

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

    /// Returns the subjects that name a finding in this version of its package.
    pub(crate) fn naming<'a>(
        &'a self,
        finding: FindingIdentity<'a>,
        version: &'a str,
    ) -> impl Iterator<Item = &'a Subject> {
        let subjects = finding.ids().filter_map(|id| self.subjects.get(id)).flatten();
        subjects.filter(move |subject| subject.names(finding, version))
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
        let (author, document, at) = (created_by.clone(), format!("{DOCUMENT}{id}"), *created_at);
        finding.vex = Some(Remark { status, justification, text, author, document, at: Some(at) });
        Suppressed { finding, rule: rule.to_owned(), reason: self.reason() }
    }
}

/// The decisions of an account that are in effect, newest first.
#[derive(Debug, Default)]
pub(crate) struct ActiveDecisions {
    pub(crate) all: Vec<Arc<ActiveDecision>>,
    /// The vulnerability IDs in the decisions that close findings.
    closed_ids: Arc<HashSet<String>>,
    /// Active decisions whose findings are lost. They have no effect, so their findings are open.
    unreadable: Vec<Decision>,
    revision: u64,
    /// The period in which no decision expires.
    pub(crate) valid: Range<Timestamp>,
}

impl ActiveDecisions {
    /// Returns true if a decision that was unreadable can now be read.
    async fn is_repaired(&self, shared: &Shared) -> bool {
        for row in &self.unreadable {
            if CoverageIndex::load(shared, row).await.is_ok() {
                return true;
            }
        }
        false
    }

    fn closing(&self) -> impl Iterator<Item = &Arc<ActiveDecision>> {
        self.all.iter().filter(|decision| decision.row.action.closes_findings())
    }

    /// Returns true if a decision may close the finding in some asset and version of the package.
    pub(crate) fn may_name(&self, finding: &Finding) -> bool {
        is_named(&self.closed_ids, finding)
    }

    /// Returns the repositories that closing decisions are limited to.
    pub(crate) fn repositories(&self) -> impl Iterator<Item = &String> {
        let limited = self.closing().filter(|decision| match decision.row.scope {
            Scope::Repository | Scope::Team => true,
            Scope::Asset | Scope::Account => false,
        });
        limited.flat_map(|decision| decision.coverage.places.keys())
    }

    /// Returns the decisions that can close findings of an asset in the repositories of `names`.
    pub(crate) fn of_asset(&self, asset: Digest, names: &[Name]) -> AssetDecisions {
        let digest = asset.to_string();
        let mut repositories: Vec<String> = names.iter().map(Name::full_repository).collect();
        if repositories.is_empty() {
            repositories.push(String::new());
        }

        let applicable = self.closing().filter_map(|decision| {
            let scope = decision.row.scope;
            let place = |repository| {
                let name = if scope == Scope::Asset { &digest } else { repository };
                decision.coverage.places.get::<String>(name).copied()
            };

            let places: Vec<Option<u32>> = repositories.iter().map(place).collect();
            let applies = scope == Scope::Account || places.iter().any(Option::is_some);
            applies.then(|| AssetDecision { decision: Arc::clone(decision), places })
        });
        AssetDecisions { all: applicable.collect(), closed_ids: Arc::clone(&self.closed_ids) }
    }
}

fn is_named(ids: &HashSet<String>, finding: &Finding) -> bool {
    finding.identity().ids().any(|id| ids.contains(id))
}

fn subjects_of<'a>(
    coverage: &'a CoverageIndex,
    finding: &'a Finding,
) -> impl Iterator<Item = &'a Subject> {
    coverage.naming(finding.identity(), &finding.package_version)
}

#[derive(Debug, Clone)]
struct AssetDecision {
    decision: Arc<ActiveDecision>,
    /// For each of the asset's repositories, its place in the decision's coverage.
    places: Vec<Option<u32>>,
}

impl AssetDecision {
    /// Returns true if the decision covers the finding in the repository with this index.
    fn covers(&self, finding: &Finding, repository: usize) -> bool {
        let ActiveDecision { row, coverage } = &*self.decision;
        subjects_of(coverage, finding).any(|subject| {
            let set = coverage.sets.get(subject.set).map_or(&[][..], Vec::as_slice);
            row.scope == Scope::Account
                || self.places[repository].is_some_and(|place| set.binary_search(&place).is_ok())
        })
    }
}

/// The decisions about one asset, newest first.
#[derive(Debug, Clone, Default)]
pub(crate) struct AssetDecisions {
    all: Vec<AssetDecision>,
    /// See [`ActiveDecisions::closed_ids`].
    closed_ids: Arc<HashSet<String>>,
}

impl AssetDecisions {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns a cache key that extends `mark` with these decisions.
    pub(crate) fn mark(&self, mark: &str) -> String {
        let line = |AssetDecision { decision, places }: &AssetDecision| {
            let Decision { id, coverage, scope, .. } = &decision.row;
            let text = |place: &Option<u32>| place.map(|it| it.to_string()).unwrap_or_default();
            let mut places: Vec<String> = places.iter().map(text).collect();
            if matches!(scope, Scope::Asset | Scope::Account) {
                // The key must then be the same under every name.
                places.truncate(1);
            }

            let is_everywhere = *scope == Scope::Account;
            format!("\n{id} {coverage} {is_everywhere} {} {}", places.join(","), decision.reason())
        };
        let lines: String = self.all.iter().map(line).collect();
        Digest::of(format!("{mark}{lines}").as_bytes()).hex()
    }

    /// A finding is closed if every repository in which it is open has a decision for it.
    fn closing(&self, finding: &Finding, partly_closed: &PartlyClosed) -> Option<&ActiveDecision> {
        if !is_named(&self.closed_ids, finding) {
            return None;
        }

        let repositories = || 0..self.all.first().map_or(0, |first| first.places.len());
        let is_covered = |repository| self.all.iter().any(|it| it.covers(finding, repository));
        let open = partly_closed.open_under(finding);
        let is_open = |repository: &usize| open.is_none_or(|bits| bits & (1 << repository) != 0);
        if !repositories().filter(is_open).all(is_covered) {
            return None;
        }

        let complete = self.all.iter().find(|it| repositories().all(|at| it.covers(finding, at)));
        let partial = || self.all.iter().find(|it| repositories().any(|at| it.covers(finding, at)));
        complete.or_else(partial).map(|it| &*it.decision)
    }
}

impl Waivers for AssetDecisions {
    /// Moves the findings that a decision closes to the suppressed findings.
    fn apply(&self, _: &Sbom, matches: &mut Matches, partly_closed: &PartlyClosed) {
        let count = matches.suppressed.len();
        for finding in std::mem::take(&mut matches.findings) {
            match self.closing(&finding, partly_closed) {
                Some(decision) => matches.suppressed.push(decision.suppress(finding)),
                None => matches.findings.push(finding),
            }
        }
        if matches.suppressed.len() > count {
            matches.suppressed.sort_by(|a, b| a.finding.order(&b.finding));
        }
    }
}

#[derive(Default)]
pub(crate) struct DecisionCache(Mutex<HashMap<AccountName, Arc<ActiveDecisions>>>);

impl DecisionCache {
    /// Returns the same `Arc` for as long as the decisions are unchanged.
    ///
    /// # Errors
    /// Fails if a decision is temporarily unavailable.
    pub(crate) async fn of(
        &self,
        shared: &Shared,
        account: &AccountName,
    ) -> Result<Arc<ActiveDecisions>, Fault> {
        let revision = shared.handle.read(|view| decision::revision(view, account))?;
        let (now, known) = (shared.now(), self.0.lock().get(account).cloned().unwrap_or_default());
        if known.revision == revision
            && known.valid.contains(&now)
            && !known.is_repaired(shared).await
        {
            return Ok(known);
        }

        let mut unreadable = Vec::new();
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
                None => match CoverageIndex::load(shared, &row).await {
                    Ok(coverage) => Arc::new(coverage),
                    Err(error) if error.is_lost_document() => {
                        tracing::error!(%account, id = row.id, %error, "ignoring unreadable decision");
                        unreadable.push(row);
                        continue;
                    }
                    Err(error) => return Err(error),
                },
            };
            loaded.insert(row.coverage, Arc::clone(&coverage));
            all.push(Arc::new(ActiveDecision { row, coverage }));
        }

        let closing = all.iter().filter(|it| it.row.action.closes_findings());
        let closed_ids = closing.flat_map(|it| it.coverage.vulnerabilities()).cloned().collect();
        let active = Arc::new(ActiveDecisions {
            all,
            closed_ids: Arc::new(closed_ids),
            unreadable,
            revision,
            valid,
        });
        self.0.lock().insert(account.clone(), Arc::clone(&active));
        Ok(active)
    }
}
