//! Finds the impact and the CVSS vectors of each product.

use super::{Flaw, Head, Id};
use crate::{json, limits, severity};
use kedge_artifact::advisory::Severity;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::HashSet;

#[derive(Deserialize)]
pub(super) struct Threat<'a> {
    #[serde(borrow, default)]
    category: Cow<'a, str>,
    #[serde(borrow, default)]
    details: Cow<'a, str>,
    #[serde(borrow)]
    product_ids: Option<&'a RawValue>,
}

#[derive(Deserialize)]
pub(super) struct Score<'a> {
    #[serde(borrow)]
    cvss_v2: Option<Vector<'a>>,
    #[serde(borrow)]
    cvss_v3: Option<Vector<'a>>,
    #[serde(borrow)]
    cvss_v4: Option<Vector<'a>>,
    #[serde(borrow)]
    products: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Vector<'a> {
    #[serde(borrow, rename = "vectorString")]
    text: Cow<'a, str>,
}

type ProductIds<'a> = HashSet<Id<'a>, foldhash::fast::RandomState>;

/// The ratings of one CVE. The long lists of products are parsed only if ratings differ.
pub(super) struct Ratings<'a> {
    aggregate: Option<Severity>,
    /// The impacts that differ from the aggregate.
    impacts: Vec<(Severity, ProductIds<'a>)>,
    scores: Vec<(Vec<Severity>, ProductIds<'a>)>,
}

impl<'a> Ratings<'a> {
    pub(super) fn new(driver: &str, head: &Head<'_>, flaw: &Flaw<'a>) -> Result<Self, String> {
        let aggregate = head.aggregate_severity.as_ref();
        let aggregate = aggregate.and_then(|rating| severity::word(&rating.text, driver));

        let mut impacts: Vec<(Severity, ProductIds<'_>)> = Vec::new();
        for threat in flaw.threats.iter().filter(|threat| threat.category == "impact") {
            let Some(impact) = severity::word(&threat.details, driver) else { continue };
            if aggregate.as_ref().is_some_and(|aggregate| aggregate.rank == impact.rank) {
                continue;
            }

            let products = product_ids(threat.product_ids)?;
            match impacts.iter_mut().find(|(known, _)| known.rank == impact.rank) {
                Some((_, known)) => known.extend(products),
                None => impacts.push((impact, products)),
            }
        }

        let mut scores = Vec::new();
        for score in flaw.scores.iter().take(limits::SEVERITIES) {
            let vectors = [&score.cvss_v4, &score.cvss_v3, &score.cvss_v2].into_iter().flatten();
            let vectors = vectors.filter_map(|vector| severity::vector(&vector.text, driver));
            let products = score.products.filter(|_| flaw.scores.len() > 1);
            scores.push((vectors.collect(), product_ids(products)?));
        }

        Ok(Self { aggregate, impacts, scores })
    }

    /// Returns the highest impact of the products, followed by their vectors. Products without
    /// their own ratings get those of the document.
    pub(super) fn of(&self, products: &[&Id<'a>]) -> Vec<Severity> {
        let impact_of = |id: &&Id<'a>| {
            let listed = self.impacts.iter().filter(|(_, ids)| ids.contains(*id));
            let highest = listed.map(|(impact, _)| impact).max_by_key(|impact| impact.rank);
            highest.or(self.aggregate.as_ref())
        };
        let impact = products.iter().filter_map(impact_of).max_by_key(|impact| impact.rank);
        let mut ratings = Vec::from_iter(impact.or(self.aggregate.as_ref()).cloned());

        let is_listed = |ids: &ProductIds<'a>| products.iter().any(|id| ids.contains(*id));
        let has_own_score = self.scores.iter().any(|(_, ids)| is_listed(ids));
        let scores = self.scores.iter().filter(|(_, ids)| !has_own_score || is_listed(ids));
        for vector in scores.flat_map(|(vectors, _)| vectors) {
            if ratings.len() < limits::SEVERITIES && !ratings.contains(vector) {
                ratings.push(vector.clone());
            }
        }
        ratings
    }
}

fn product_ids(list: Option<&RawValue>) -> Result<ProductIds<'_>, String> {
    let ids = list.map(json::part).transpose().map_err(|error| error.to_string())?;
    Ok(ids.unwrap_or_default())
}
