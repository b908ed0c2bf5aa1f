//! Reports end-of-life distributions, whose feeds omit newer vulnerabilities.

use kedge_artifact::advisory::{EndOfLife, Scope};
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;

use crate::distro::DistroData;

/// Code of the problem that security updates have ended.
const END_OF_LIFE: &str = "distro_end_of_life";

/// Returns true if security updates ended at or before `at`.
pub(crate) fn has_ended(chosen: &DistroData, at: Option<Timestamp>) -> bool {
    chosen.ends.as_ref().is_some_and(|ends| has_life_ended(ends, at))
}

pub(crate) fn has_life_ended(ends: &EndOfLife, at: Option<Timestamp>) -> bool {
    ends.life_ends.zip(at).is_some_and(|(end, at)| end <= at)
}

/// Returns true if the release is updated continuously, and so has no end of life.
pub(crate) fn is_rolling(chosen: &DistroData) -> bool {
    let Scope::Distro { version, .. } = &chosen.base else { return false };
    matches!(version.as_str(), "rolling" | "sid" | "edge")
}

/// Returns a problem if the release's regular support or security support has ended by `at`, if its
/// tracker has dropped it, or if there is no end-of-life data at all.
pub(crate) fn problem(
    chosen: &DistroData,
    at: Option<Timestamp>,
    data: Enrichment,
) -> Option<Problem> {
    let place = chosen.base.label();
    if chosen.is_retired && !has_ended(chosen, at) {
        let what = format!(
            "the distribution's security tracker has dropped {place}: newer vulnerabilities are \
             not reported"
        );
        return Some(Problem::degraded(END_OF_LIFE, place, what));
    }

    of_dates(place, chosen.ends.as_ref(), at, data)
}

/// Like [`problem`], for a release without a tracker.
pub(crate) fn of_dates(
    place: String,
    ends: Option<&EndOfLife>,
    at: Option<Timestamp>,
    data: Enrichment,
) -> Option<Problem> {
    let Some(ends) = ends else {
        let what =
            format!("the end-of-life status of {place} is unknown: the eol feed has no data");
        return (!data.end_of_life).then(|| Problem::info("end_of_life_unknown", place, what));
    };
    let day = |time: Timestamp| time.to_string().split('T').next().unwrap_or_default().to_owned();
    if has_life_ended(ends, at) {
        let message = format!(
            "security updates for {} {} ended on {}: newer vulnerabilities are not reported",
            ends.product,
            ends.release,
            day(ends.life_ends?)
        );
        return Some(Problem::degraded(END_OF_LIFE, place, message));
    }
    let over = ends.support_ends.zip(at).filter(|(end, at)| end <= at);
    let until = ends
        .life_ends
        .map_or_else(String::new, |end| format!("; security updates continue until {}", day(end)));
    over.map(|(end, _)| {
        let message = format!(
            "regular updates for {} {} ended on {}{until}",
            ends.product,
            ends.release,
            day(end)
        );
        Problem::info("distro_support_ended", place, message)
    })
}
