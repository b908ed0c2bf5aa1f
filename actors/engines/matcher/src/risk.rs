//! The risk score for prioritizing findings: 0 to 100, the sum of three terms.
//!
//! - Severity: 5 × the CVSS base score (0 to 50).
//! - Exploitation: 40 if known to be exploited, otherwise 40 × √EPSS (0 to 40).
//! - Fix: 10 if a fixed version exists.
//!
//! The base score comes from the rating that determines the severity. A qualitative rating counts
//! as the middle of its band: critical 9.5, high 8.0, medium 5.5, low 2.0, negligible 0. Unrated
//! counts as medium, because it is not known to be harmless. EPSS is a 30-day probability, usually
//! far below 1%; the square root separates 0.1%, 1% and 10%. A fix raises the score because users
//! can act on it and attackers can study it.

use kedge_artifact::advisory::{Epss, FixState, Severity, SeverityRank};
use kedge_artifact::finding::{PackageFinding, Risk};

const SEVERITY_POINTS: f64 = 50.0;
const EXPLOITATION_POINTS: f64 = 40.0;
const FIX_POINTS: f64 = 10.0;

/// The inputs of the risk score.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Facts {
    pub severity: SeverityRank,
    /// CVSS base score, 0 to 10; `None` for a qualitative rating.
    pub cvss: Option<f64>,
    /// Probability of exploitation, 0 to 1.
    pub epss: Option<f64>,
    /// Known to be exploited.
    pub is_exploited: bool,
    pub has_fix: bool,
}

impl Facts {
    #[must_use]
    pub fn of(finding: &PackageFinding) -> Self {
        Self {
            severity: finding.severity,
            cvss: finding.severities.first().and_then(|severity: &Severity| severity.score),
            epss: finding.epss.as_ref().map(|epss: &Epss| epss.score),
            is_exploited: finding.kev.is_some(),
            has_fix: finding.fix.state == FixState::Fixed,
        }
    }
}

/// Computes the score. Out-of-range inputs are clamped.
#[must_use]
pub fn score(facts: &Facts) -> Risk {
    let base = facts.cvss.map_or_else(|| middle(facts.severity), |cvss| within(cvss, 10.0));
    let likely = match (facts.is_exploited, facts.epss) {
        (true, _) => 1.0,
        (false, Some(epss)) => within(epss, 1.0).sqrt(),
        (false, None) => 0.0,
    };
    let severity = tenths(base / 10.0 * SEVERITY_POINTS);
    let exploitation = tenths(likely * EXPLOITATION_POINTS);
    let fix = if facts.has_fix { FIX_POINTS } else { 0.0 };
    Risk { score: tenths(severity + exploitation + fix), severity, exploitation, fix }
}

/// Returns the middle of a severity's CVSS band.
const fn middle(severity: SeverityRank) -> f64 {
    match severity {
        SeverityRank::Critical => 9.5,
        SeverityRank::High => 8.0,
        SeverityRank::Medium | SeverityRank::Unknown => 5.5,
        SeverityRank::Low => 2.0,
        SeverityRank::Negligible => 0.0,
    }
}

/// Clamps `value`, treating `NaN` as zero.
fn within(value: f64, most: f64) -> f64 {
    value.max(0.0).min(most)
}

fn tenths(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    const FACTS: Facts = Facts {
        severity: SeverityRank::Medium,
        cvss: None,
        epss: None,
        is_exploited: false,
        has_fix: false,
    };

    #[test]
    fn the_terms_add_up() {
        let check = |facts: Facts, expect: [f64; 4]| {
            let risk = score(&facts);
            assert_eq!(
                [risk.severity, risk.exploitation, risk.fix, risk.score],
                expect,
                "{facts:?}"
            );
        };
        check(FACTS, [27.5, 0.0, 0.0, 27.5]);
        let worst = Facts { cvss: Some(10.0), is_exploited: true, has_fix: true, ..FACTS };
        check(worst, [50.0, 40.0, 10.0, 100.0]);
        check(Facts { epss: Some(0.01), has_fix: true, ..FACTS }, [27.5, 4.0, 10.0, 41.5]);
        check(Facts { severity: SeverityRank::Negligible, ..FACTS }, [0.0; 4]);
        check(
            Facts { cvss: Some(f64::NAN), epss: Some(f64::INFINITY), ..FACTS },
            [0.0, 40.0, 0.0, 40.0],
        );
        check(Facts { cvss: Some(-1.0), epss: Some(-0.5), ..FACTS }, [0.0; 4]);
    }

    #[test]
    fn an_exploited_vulnerability_outranks_a_more_severe_unexploited_one() {
        let exploited = Facts { is_exploited: true, ..FACTS };
        let critical = Facts { cvss: Some(9.8), epss: Some(0.001), ..FACTS };
        assert!(score(&exploited).score > score(&critical).score);
    }
}
