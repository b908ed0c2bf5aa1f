//! Selects the severity of a finding from several ratings.

use kedge_artifact::advisory::{Severity, SeverityRank, SeverityScheme};

/// Sorts ratings and returns the rank of the first. The order is the vendor's qualitative rating,
/// then CVSS 4.0, 3.1, 3.0 and 2.0. Within a scheme, the vendor and the CVE's assigner come before
/// CISA and NVD. Ratings without a rank come last, and ties keep the order of the records.
pub(crate) fn decide(severities: &mut Vec<Severity>) -> SeverityRank {
    let mut index = 0;
    while index < severities.len() {
        if severities[..index].contains(&severities[index]) {
            severities.remove(index);
        } else {
            index += 1;
        }
    }
    severities.sort_by_key(|severity| {
        let unrated = rank(severity) == SeverityRank::Unknown;
        (unrated, preference(severity.scheme), distance(&severity.source))
    });
    severities.first().map_or(SeverityRank::Unknown, rank)
}

/// Returns a rating's rank, derived from its score if necessary.
pub(crate) fn rank(severity: &Severity) -> SeverityRank {
    match (severity.rank, severity.score) {
        (SeverityRank::Unknown, Some(score)) => SeverityRank::of_score(score),
        (rank, _) => rank,
    }
}

fn preference(scheme: SeverityScheme) -> u8 {
    match scheme {
        SeverityScheme::Word => 0,
        SeverityScheme::Cvss40 => 1,
        SeverityScheme::Cvss31 => 2,
        SeverityScheme::Cvss30 => 3,
        SeverityScheme::Cvss2 => 4,
    }
}

/// Ranks a source by its distance from the vendor.
fn distance(source: &str) -> u8 {
    match source.to_ascii_lowercase().as_str() {
        "nvd" => 2,
        "cisa-adp" => 1,
        _ => 0,
    }
}
