//! Whether the internet can reach a workload, according to declared routing and an account's rules.
//! See `docs/decisions/064-exposure.md`.

use crate::command::Needs;
use crate::command::entities::Rules;
use crate::deadline::Preset;
use crate::permission::Permission;
use crate::tokens::AccountName;
use kedge_artifact::digest::Digest;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 27;

/// The greatest value of an asset's workloads is that of the asset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Exposure {
    Internal,
    #[default]
    Unknown,
    Exposed,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Assessment {
    pub exposure: Exposure,
    pub reason: String,
}

/// The routes into a namespace, as its inventory document stores them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Routing {
    /// If there are any, routes may be missing.
    pub unreadable_kinds: Vec<String>,
    pub routes: Vec<Route>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Route {
    pub exposure: Exposure,
    pub description: String,
    /// The class of the Ingress or Gateway; empty for other routes.
    pub class: String,
    pub pod_uids: BTreeSet<String>,
    /// The image references in the pods and templates behind the route.
    pub images: BTreeSet<String>,
}

/// A namespace or an ECS cluster.
#[derive(Debug, Clone, Copy)]
pub struct Place<'a> {
    pub cluster: &'a str,
    pub namespace: &'a str,
    /// `None` if the agent does not report routes.
    pub routing: Option<&'a Routing>,
    /// False if the cluster has stopped reporting.
    pub is_current: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The first rule that matches applies.
    pub rules: Vec<Rule>,
    /// Replaces the targets by severity.
    pub preset: Option<Preset>,
}

/// All conditions that are not empty must match. In each, `*` matches any text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub cluster: String,
    pub namespace: String,
    pub ingress_class: String,
    /// With or without the host.
    pub repository: String,
    pub is_exposed: bool,
}

impl Rule {
    #[must_use]
    pub fn conditions(&self) -> [(&'static str, &str); 4] {
        [
            ("cluster", &self.cluster),
            ("namespace", &self.namespace),
            ("ingress class", &self.ingress_class),
            ("repository", &self.repository),
        ]
    }

    /// `values` has the order of [`Self::conditions`]. An empty value matches no condition.
    fn matches(&self, values: [&str; 4]) -> bool {
        let path = values[3].split_once('/').map(|(_, path)| path);

        self.conditions().into_iter().zip(values).all(|((name, pattern), value)| {
            let names = [Some(value), path.filter(|_| name == "repository")];
            let is_match = |text: &str| !text.is_empty() && wildcard(pattern, text);
            pattern.is_empty() || names.into_iter().flatten().any(is_match)
        })
    }

    fn assessment(&self) -> Assessment {
        let set = self.conditions().into_iter().filter(|(_, pattern)| !pattern.is_empty());
        let conditions: Vec<_> = set.map(|(name, pattern)| format!("{name} {pattern}")).collect();

        Assessment {
            exposure: if self.is_exposed { Exposure::Exposed } else { Exposure::Internal },
            reason: format!("Rule for {}", conditions.join(", ")),
        }
    }
}

impl Place<'_> {
    /// Returns the exposure of a workload that no known route leads to.
    fn without_route(&self) -> Assessment {
        let reason = match self.routing {
            _ if !self.is_current => format!("Cluster {} has stopped reporting", self.cluster),
            None => format!("The agent of cluster {} does not report routes", self.cluster),
            Some(routing) if !routing.unreadable_kinds.is_empty() => {
                let kinds = routing.unreadable_kinds.join(", ");
                format!("The agent of cluster {} cannot read {kinds}", self.cluster)
            }
            Some(_) => {
                let reason = "No route from outside the cluster".to_owned();
                return Assessment { exposure: Exposure::Internal, reason };
            }
        };
        Assessment { exposure: Exposure::Unknown, reason }
    }
}

impl Settings {
    fn rule(&self, values: [&str; 4]) -> Option<&Rule> {
        self.rules.iter().find(|rule| rule.matches(values))
    }

    /// Assesses a container, whose `repository` includes the host. A rule for an ingress class
    /// overrides only the routes of that class, so it cannot hide another way in.
    pub fn assess(
        &self,
        place: &Place<'_>,
        repository: &str,
        is_behind: impl Fn(&Route) -> bool,
    ) -> Assessment {
        let rule = |class| self.rule([place.cluster, place.namespace, class, repository]);
        let mut worst = rule("").map_or_else(|| place.without_route(), Rule::assessment);

        let routes = place.routing.into_iter().flat_map(|routing| &routing.routes);
        for route in routes.filter(|route| is_behind(route)).rev() {
            let declared =
                || Assessment { exposure: route.exposure, reason: route.description.clone() };
            let own = rule(&route.class).map_or_else(declared, Rule::assessment);

            if own.exposure >= worst.exposure {
                worst = own;
            }
        }
        worst
    }

    /// Assesses an asset without a [`Mark`]. Only a rule that names nothing but a repository applies.
    pub fn assess_unmarked<'a>(&self, repositories: impl Iterator<Item = &'a str>) -> Assessment {
        let of_repository = |name| self.rule(["", "", "", name]).map(Rule::assessment);
        repositories.map(|name| of_repository(name).unwrap_or_default()).max().unwrap_or_default()
    }
}

/// The exposure of an image that workloads use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub image: Digest,
    pub assessment: Assessment,
    /// The repository from which that workload pulls the image.
    pub repository: String,
}

/// A repository whose exposure was announced, so that its next build is no news.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnouncedRepository {
    pub name: String,
    /// Since when none of its images is exposed.
    pub left_at: Option<Timestamp>,
}

/// The commands of this module. Each batch has at most `BUILDS_MARKED_MAX` items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    SetSettings { account: AccountName, settings: Settings },
    Mark { account: AccountName, marks: Vec<Mark> },
    Unmark { account: AccountName, images: Vec<Digest> },
    Remember { account: AccountName, repositories: Vec<AnnouncedRepository> },
    Forget { account: AccountName, repositories: Vec<String> },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Done,
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        match self {
            Self::SetSettings { account, .. } => Needs::Account(account, Permission::UpdatePolicy),
            Self::Mark { .. }
            | Self::Unmark { .. }
            | Self::Remember { .. }
            | Self::Forget { .. } => Needs::Node,
        }
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        matches!(self, Self::Unmark { .. } | Self::Forget { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::Exposure::{Exposed, Internal, Unknown};
    use super::*;

    const REPOSITORY: &str = "registry.example.com/shop/web";

    fn routing(routes: &[(Exposure, &str)]) -> Routing {
        let route = |(exposure, class): &(Exposure, &str)| Route {
            exposure: *exposure,
            class: (*class).to_owned(),
            ..Route::default()
        };
        Routing { unreadable_kinds: Vec::new(), routes: routes.iter().map(route).collect() }
    }

    fn assess(rules: &[Rule], routing: Option<&Routing>, is_current: bool) -> Exposure {
        let place = Place { cluster: "prod", namespace: "shop", routing, is_current };
        let settings = Settings { rules: rules.to_vec(), preset: None };
        settings.assess(&place, REPOSITORY, |_| true).exposure
    }

    #[test]
    fn internal_needs_complete_and_current_routing() {
        let complete = routing(&[(Internal, "")]);
        let partial = Routing { unreadable_kinds: vec!["Ingress".into()], ..complete.clone() };

        assert_eq!(assess(&[], Some(&complete), true), Internal);
        assert_eq!(assess(&[], Some(&complete), false), Unknown);
        assert_eq!(assess(&[], Some(&partial), true), Unknown);
        assert_eq!(assess(&[], None, true), Unknown);
        assert_eq!(assess(&[], Some(&routing(&[(Exposed, "")])), false), Exposed);
    }

    #[test]
    fn a_rule_for_a_class_hides_no_other_route() {
        let rules = [Rule { ingress_class: "private".into(), ..Rule::default() }];
        let both = routing(&[(Exposed, "private"), (Exposed, "public")]);

        assert_eq!(assess(&rules, Some(&routing(&[(Exposed, "private")])), true), Internal);
        assert_eq!(assess(&rules, Some(&both), true), Exposed);
        assert_eq!(assess(&rules, None, true), Unknown);
    }

    #[test]
    fn the_first_matching_rule_applies() {
        let web = Rule { repository: "shop/*".into(), is_exposed: true, ..Rule::default() };
        let cluster = Rule { cluster: "prod".into(), ..Rule::default() };

        assert_eq!(assess(&[web.clone(), cluster.clone()], None, true), Exposed);
        assert_eq!(assess(&[cluster, web], Some(&routing(&[(Exposed, "")])), true), Internal);
    }

    #[test]
    fn an_unused_asset_matches_only_rules_for_its_repositories() {
        let any_cluster = Rule { cluster: "*".into(), is_exposed: true, ..Rule::default() };
        let web = Rule { repository: "shop/web".into(), ..Rule::default() };
        let settings = Settings { rules: vec![any_cluster, web], preset: None };
        let assess = |names: &[&str]| settings.assess_unmarked(names.iter().copied()).exposure;

        assert_eq!(assess(&[REPOSITORY]), Internal);
        assert_eq!(assess(&[REPOSITORY, "registry.example.com/other"]), Unknown);
    }
}
