//! Conditions on CVSS scores, EPSS and KEV. If a rating is unavailable because a feed has no data,
//! the result is a gap instead of a mismatch.

use crate::cvss3::sub_scores;
use crate::params::{Comparison, Params};
use kedge_artifact::advisory::SeverityScheme;
use kedge_artifact::enrichment::{Enrichment, KEV_MISSING_TEXT};
use kedge_artifact::finding::Finding;

/// The kinds of scores that rules compare.
#[derive(Debug, Clone, Copy)]
enum Score {
    /// CVSS v3, from NVD or the vendor.
    Base {
        by_nvd: bool,
    },
    Exploitability {
        by_nvd: bool,
    },
    Impact {
        by_nvd: bool,
    },
    Epss,
    EpssPercentile,
}

/// Threshold parameters and their comparison parameters, in the order used in messages.
static SCORES: [(&str, &str, Score); 8] = [
    ("cvss_v3_base_score", "cvss_v3_base_score_comparison", Score::Base { by_nvd: true }),
    (
        "cvss_v3_exploitability_score",
        "cvss_v3_exploitability_score_comparison",
        Score::Exploitability { by_nvd: true },
    ),
    ("cvss_v3_impact_score", "cvss_v3_impact_score_comparison", Score::Impact { by_nvd: true }),
    (
        "vendor_cvss_v3_base_score",
        "vendor_cvss_v3_base_score_comparison",
        Score::Base { by_nvd: false },
    ),
    (
        "vendor_cvss_v3_exploitability_score",
        "vendor_cvss_v3_exploitability_score_comparison",
        Score::Exploitability { by_nvd: false },
    ),
    (
        "vendor_cvss_v3_impact_score",
        "vendor_cvss_v3_impact_score_comparison",
        Score::Impact { by_nvd: false },
    ),
    ("epss_score", "epss_score_comparison", Score::Epss),
    ("epss_percentile", "epss_percentile_comparison", Score::EpssPercentile),
];

impl Score {
    /// Returns the finding's score, or the highest if it has several.
    fn of(self, finding: &Finding) -> Option<f64> {
        let highest = |by_nvd: bool, part: fn(&str, Option<f64>) -> Option<f64>| {
            let statements = finding.severities.iter();
            let cvss = statements
                .filter(|it| (it.source == "nvd") == by_nvd)
                .filter(|it| matches!(it.scheme, SeverityScheme::Cvss30 | SeverityScheme::Cvss31));
            cvss.filter_map(|it| part(&it.value, it.score)).reduce(f64::max)
        };
        // Fall back to other scores if NVD's score is missing. It is not looked up if another
        // database has rated the vulnerability.
        let known = |by_nvd: bool, part: fn(&str, Option<f64>) -> Option<f64>| {
            highest(by_nvd, part).or_else(|| highest(false, part).filter(|_| by_nvd))
        };
        match self {
            Self::Base { by_nvd } => known(by_nvd, |_, score| score),
            Self::Exploitability { by_nvd } => known(by_nvd, |v, _| sub_scores(v).map(|s| s.0)),
            Self::Impact { by_nvd } => known(by_nvd, |v, _| sub_scores(v).map(|s| s.1)),
            // Use whole percents, because smaller EPSS changes do not trigger re-evaluation.
            Self::Epss => finding.epss.map(|epss| f64::from(epss.percentages()[0]) / 100.0),
            Self::EpssPercentile => {
                finding.epss.map(|epss| f64::from(epss.percentages()[1]) / 100.0)
            }
        }
    }

    /// Returns an error message if the feed that provides this score has no data.
    const fn lacks(self, data: Enrichment) -> Option<&'static str> {
        match self {
            Self::Base { by_nvd: true }
            | Self::Exploitability { by_nvd: true }
            | Self::Impact { by_nvd: true }
                if !data.nvd =>
            {
                Some(
                    "NVD scores are not available because the nvd feed has no data; run \
                     'kedgectl feed sync nvd', or 'kedgectl db update' for local scans",
                )
            }
            Self::Epss | Self::EpssPercentile if !data.epss => Some(
                "EPSS scores are not available because the epss feed has no data; run 'kedgectl \
                 feed sync epss', or 'kedgectl db update' for local scans",
            ),
            Self::Base { .. }
            | Self::Exploitability { .. }
            | Self::Impact { .. }
            | Self::Epss
            | Self::EpssPercentile => None,
        }
    }
}

/// A condition on a score.
#[derive(Debug, Clone, Copy)]
struct Limit {
    name: &'static str,
    score: Score,
    limit: f64,
    comparison: Comparison,
}

/// Whether a finding meets a rule's rating conditions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RatingMatch {
    Matches,
    Differs,
    /// Data is missing. The message names the data and the fix.
    Unknown(&'static str),
}

impl Limit {
    /// A finding without the score does not match. However, if the score's feed has no data, the
    /// result is unknown.
    fn check(&self, finding: &Finding, data: Enrichment) -> RatingMatch {
        match self.score.of(finding) {
            Some(found) if self.comparison.holds(found.total_cmp(&self.limit)) => {
                RatingMatch::Matches
            }
            Some(_) => RatingMatch::Differs,
            None => self.score.lacks(data).map_or(RatingMatch::Differs, RatingMatch::Unknown),
        }
    }
}

/// The rating conditions of a rule.
pub(super) struct Ratings {
    limits: Vec<Limit>,
    exploited: Option<bool>,
}

impl Ratings {
    pub(super) fn read(params: &Params<'_>) -> Self {
        let read = |(name, comparison, score): &(&'static str, &str, Score)| {
            let comparison = params.comparison(comparison).unwrap_or(Comparison::GreaterOrEqual);
            Some(Limit { name, score: *score, limit: params.float(name)?, comparison })
        };
        let limits = SCORES.iter().filter_map(read).collect();
        Self { limits, exploited: params.flag("known_exploited_vulnerability") }
    }

    /// One failed condition determines the result, even if other conditions are unknown.
    pub(super) fn check(&self, finding: &Finding, data: Enrichment) -> RatingMatch {
        let exploited = self.exploited.map(|wanted| match (data.kev, finding.kev.is_some()) {
            (false, false) => RatingMatch::Unknown(KEV_MISSING_TEXT),
            (_, is_exploited) if is_exploited == wanted => RatingMatch::Matches,
            (..) => RatingMatch::Differs,
        });
        let limits = self.limits.iter().map(|limit| limit.check(finding, data));
        let mut all = RatingMatch::Matches;
        for rated in exploited.into_iter().chain(limits) {
            match rated {
                RatingMatch::Matches => {}
                RatingMatch::Differs => return RatingMatch::Differs,
                RatingMatch::Unknown(_) => all = rated,
            }
        }
        all
    }

    /// Formats the checked scores for a message: first the `cvss_*` scores, then the others.
    pub(super) fn notes(&self, finding: &Finding) -> [String; 2] {
        let note = |limit: &Limit| {
            let found = limit.score.of(finding).unwrap_or(-1.0);
            format!("({}={found:?})", limit.name)
        };
        let (nvd, others): (Vec<&Limit>, Vec<&Limit>) =
            self.limits.iter().partition(|limit| limit.name.starts_with("cvss"));
        [nvd, others].map(|limits| limits.into_iter().map(note).collect())
    }
}

/// The EPSS conditions of any number of rules.
#[derive(Debug, Clone, Default)]
pub struct EpssConditions(Vec<(usize, Limit)>);

impl EpssConditions {
    pub(crate) fn add(&mut self, params: &Params<'_>) {
        let index = |limit: Limit| match limit.score {
            Score::Epss => Some((0, limit)),
            Score::EpssPercentile => Some((1, limit)),
            Score::Base { .. } | Score::Exploitability { .. } | Score::Impact { .. } => None,
        };
        self.0.extend(Ratings::read(params).limits.into_iter().filter_map(index));
    }

    /// Returns, for each condition, the value in whole percents if it meets the condition. A verdict
    /// depends only on these values, which its messages include.
    pub(crate) fn relevant(&self, values: Option<[u8; 2]>) -> impl Iterator<Item = Option<u8>> {
        self.0.iter().map(move |(index, Limit { limit, comparison, .. })| {
            let holds = |it: &u8| comparison.holds((f64::from(*it) / 100.0).total_cmp(limit));
            values.map(|it| it[*index]).filter(holds)
        })
    }
}
