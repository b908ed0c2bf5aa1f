//! Parses and validates a report's filters.

use super::template::{Source, Template};
use crate::estate::ImageFilter;
use crate::estate::finding_list::FindingFilter;
use kedge_artifact::advisory::SeverityRank;
use kedge_model::evaluation::Action;

/// Maximum value of the `days` filter. Older findings are not new.
const DAYS_MAX: u32 = 366;

/// A report's parsed filters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ReportFilters {
    pub(super) images: ImageFilter,
    pub(super) running: bool,
    pub(super) vulnerability: Option<String>,
    pub(super) severity: Option<SeverityRank>,
    pub(super) package: Option<String>,
    pub(super) license: Option<String>,
    pub(super) exploited: bool,
    pub(super) fixable: bool,
    pub(super) days: Option<u32>,
    pub(super) teams: Vec<String>,
    has_view: bool,
}

fn bad(name: &str, value: &str, expected: &str) -> String {
    let value: String = value.chars().take(60).collect();
    format!("{name}: '{value}' is not {expected}")
}

fn flag(name: &str, value: &str) -> Result<bool, String> {
    value.parse().map_err(|_| bad(name, value, "true or false"))
}

impl ReportFilters {
    /// Parses filters. The template's presets apply unless overridden.
    pub(super) fn read(template: &Template, filters: &[(String, String)]) -> Result<Self, String> {
        let mut choice = Self::default();
        for (name, value) in template.preset {
            choice.set(name, value)?;
        }
        for (name, value) in filters {
            if !template.filters().contains(&name.as_str()) {
                let known = template.filters().join(", ");
                return Err(format!(
                    "template {} has no filter '{name}'; available filters: {known}",
                    template.name
                ));
            }
            choice.set(name, value.trim())?;
        }
        if template.source == Source::View && !choice.has_view {
            return Err(format!(
                "template {} requires the filter 'view'; run 'kedgectl view list' for the names",
                template.name
            ));
        }
        Ok(choice)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let text = || Some(value.to_owned()).filter(|text| !text.is_empty());
        match name {
            "registry" => self.images.registry = text(),
            "repository" => self.images.repository = text(),
            "text" => self.images.text = text(),
            "distribution" => self.images.distro = text(),
            "verdict" => {
                let actions = [Action::Go, Action::Warn, Action::Stop];
                let action = actions.into_iter().find(|action| action.as_str() == value);
                let action = action.ok_or_else(|| bad(name, value, "go, warn or stop"))?;
                self.images.verdict = Some(action);
            }
            "running" => self.running = flag(name, value)?,
            "vulnerability" => self.vulnerability = text(),
            "severity" => {
                let ranks = "critical, high, medium, low or negligible";
                let rank = SeverityRank::parse(value).ok_or_else(|| bad(name, value, ranks))?;
                self.severity = Some(rank);
            }
            "package" => self.package = text(),
            "licence" => self.license = text(),
            "exploited" => self.exploited = flag(name, value)?,
            "fixable" => self.fixable = flag(name, value)?,
            "days" => {
                let days = value.parse().ok().filter(|days| (1..=DAYS_MAX).contains(days));
                let expected = format!("a number from 1 to {DAYS_MAX}");
                self.days = Some(days.ok_or_else(|| bad(name, value, &expected))?);
            }
            "team" => {
                self.teams = value.split(',').map(|team| team.trim().to_lowercase()).collect();
                if self.teams.iter().any(String::is_empty) {
                    return Err(bad(name, value, "a comma-separated list of teams"));
                }
            }
            // The caller resolves these two; see `ResolvedView`.
            "view" => self.has_view = !value.is_empty(),
            "group" => {}
            _ => return Err(format!("unknown filter '{name}'")),
        }
        Ok(())
    }

    /// Returns the filters that apply to findings regardless of the image.
    pub(super) fn finding_filter(&self) -> FindingFilter {
        // The filter `severity` compares only ratings, unlike `min_severity` of the findings list.
        let is_enough = |rank: &SeverityRank| self.severity.is_none_or(|least| *rank >= least);
        FindingFilter {
            vulnerabilities: self.vulnerability.iter().cloned().collect(),
            package: self.package.clone(),
            severities: SeverityRank::ALL.into_iter().filter(is_enough).collect(),
            exploited: self.exploited.then_some(true),
            fixable: self.fixable.then_some(true),
            ..FindingFilter::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(template: &str, filters: &[(&str, &str)]) -> Result<ReportFilters, String> {
        let filters: Vec<(String, String)> =
            filters.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        ReportFilters::read(Template::named(template).unwrap(), &filters)
    }

    #[test]
    fn explicit_filters_override_the_preset() {
        assert_eq!(read("new", &[]).unwrap().days, Some(7));
        assert_eq!(read("new", &[("days", "30")]).unwrap().days, Some(30));
        let choice = read("exploited", &[("running", "false")]).unwrap();
        assert!(choice.exploited && !choice.running);
    }

    #[test]
    fn errors_name_the_expected_values() {
        for (template, name, value, word) in [
            ("vulnerabilities", "severity", "bad", "critical"),
            ("vulnerabilities", "days", "0", "from 1"),
            ("vulnerabilities", "exploited", "yes", "true or false"),
            ("compliance", "verdict", "fail", "stop"),
            ("vulnerabilities", "team", "shop,", "list of teams"),
            ("saved-view", "view", " ", "requires"),
            ("licences", "severity", "high", "no filter"),
        ] {
            let error = read(template, &[(name, value)]).unwrap_err();
            assert!(error.contains(word) && error.contains(name), "{error}");
        }
    }
}
