//! Applies the event selection flags to an endpoint's selectors.

use super::SettingsArgs;
use crate::exit::Failure;
use kedge_api::kedge::notifications::Selector;
use kedge_artifact::text::wildcard;

/// Event type for new vulnerabilities.
const VULNERABILITIES: &str = "user.checks.tag.vulnerabilities.update";

/// For an endpoint that gets only the messages of teams, saved views and tickets.
const NO_EVENTS: &str = "none";

/// Returns true if the selector's pattern (`*` is a wildcard) matches new vulnerability events.
fn covers_vulnerabilities(selector: &Selector) -> bool {
    wildcard(&selector.event_type, VULNERABILITIES) && selector.level.as_deref() != Some("error")
}

/// Returns true if the selector matches only vulnerability events.
fn is_of_vulnerabilities(selector: &Selector) -> bool {
    let is_chosen = selector.severity.is_some()
        || selector.known_exploited
        || selector.fixable
        || selector.running;
    selector.event_type == VULNERABILITIES || is_chosen
}

/// Parses a value of `--on`.
fn parse_selector(event: &str) -> Result<Selector, Failure> {
    let (event_type, level) = match event.split_once(':') {
        Some((event, level @ ("error" | "info"))) => (event, Some(level.to_owned())),
        Some((_, level)) => {
            let text = format!("--on: unknown level '{level}'; use error or info");
            return Err(Failure::usage(text));
        }
        None => (event, None),
    };
    Ok(Selector { event_type: event_type.to_owned(), level, ..Selector::default() })
}

impl SettingsArgs {
    /// Returns true if any vulnerability filter flag is set.
    fn chooses_vulnerabilities(&self) -> bool {
        let flags = [self.known_exploited, self.fixable, self.running];
        self.severity.is_some() || flags.iter().any(Option::is_some)
    }

    /// Applies the flags to the current selectors, `known`. Returns `None` if no event flag is set;
    /// omitted settings are kept.
    pub(super) fn selectors(&self, known: &[Selector]) -> Result<Option<Vec<Selector>>, Failure> {
        let about = self.chooses_vulnerabilities();
        let is_set = about || !self.annotation.is_empty() || self.all_accounts.is_some();
        if self.on.is_empty() && !is_set {
            return Ok(None);
        }
        if self.on == [NO_EVENTS] {
            if is_set {
                return Err(Failure::usage("--on none selects no events, so it takes no filters"));
            }
            return Ok(Some(Vec::new()));
        }

        let mut selectors = match &self.on[..] {
            [] => known.to_vec(),
            events => {
                let same = |new: Selector| {
                    let known = known
                        .iter()
                        .find(|it| (&it.event_type, &it.level) == (&new.event_type, &new.level));
                    known.cloned().unwrap_or(new)
                };
                events
                    .iter()
                    .map(|event| parse_selector(event).map(same))
                    .collect::<Result<_, _>>()?
            }
        };
        if selectors.is_empty() {
            let event_type = if about { VULNERABILITIES } else { "*" }.to_owned();
            selectors.push(Selector { event_type, ..Selector::default() });
        }
        if about {
            self.choose_vulnerabilities(&mut selectors)?;
        }
        let labels = self.annotation.iter().filter(|label| !label.is_empty());
        let labels: Vec<String> = labels.cloned().collect();
        for selector in &mut selectors {
            if !self.annotation.is_empty() {
                selector.labels.clone_from(&labels);
            }
            selector.all_accounts = self.all_accounts.unwrap_or(selector.all_accounts);
        }
        Ok(Some(selectors))
    }

    /// Adds the vulnerability filters to the selectors for vulnerability events. Other events have
    /// no severity, so a filter on a broader selector would silently drop those events.
    fn choose_vulnerabilities(&self, selectors: &mut Vec<Selector>) -> Result<(), Failure> {
        let is_named = !self.on.is_empty();
        let wide =
            selectors.iter().find(|it| covers_vulnerabilities(it) && !is_of_vulnerabilities(it));
        if let Some(wide) = wide.filter(|_| !is_named) {
            let text = format!(
                "the endpoint receives '{}', which includes more than vulnerability events; \
                 select its events with --on, for example --on {VULNERABILITIES}",
                wide.event_type
            );
            return Err(Failure::usage(text));
        }
        if !selectors.iter().any(covers_vulnerabilities) {
            let event_type = VULNERABILITIES.to_owned();
            selectors.push(Selector { event_type, ..Selector::default() });
        }
        for selector in selectors.iter_mut().filter(|it| covers_vulnerabilities(it)) {
            if let Some(severity) = &self.severity {
                selector.severity = Some(severity.clone()).filter(|severity| severity != "any");
            }
            selector.known_exploited = self.known_exploited.unwrap_or(selector.known_exploited);
            selector.fixable = self.fixable.unwrap_or(selector.fixable);
            selector.running = self.running.unwrap_or(selector.running);
        }
        Ok(())
    }
}

/// Formats a selector for display.
pub(crate) fn describe_selector(selector: &Selector) -> String {
    let mut words = vec![selector.event_type.clone()];
    words.extend(selector.level.clone());
    words.extend(selector.severity.as_ref().map(|severity| format!("{severity} and worse")));
    for (is_set, word) in [
        (selector.known_exploited, "known exploited"),
        (selector.fixable, "with a fix"),
        (selector.running, "running"),
        (selector.all_accounts, "all accounts"),
    ] {
        words.extend(is_set.then(|| word.to_owned()));
    }
    words.extend(selector.labels.iter().cloned());
    words.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(args: &SettingsArgs, known: &[&str]) -> Result<String, String> {
        let known: Vec<Selector> =
            known.iter().map(|event| parse_selector(event).unwrap()).collect();
        let selectors = args.selectors(&known).map_err(|failure| failure.message)?;
        let selectors = selectors.expect("something is said");
        Ok(selectors.iter().map(describe_selector).collect::<Vec<_>>().join("; "))
    }

    fn running() -> SettingsArgs {
        SettingsArgs { running: Some(true), ..SettingsArgs::default() }
    }

    #[test]
    fn conditions_are_about_vulnerabilities_when_no_event_is_named() {
        let reported = chosen(&running(), &[]).unwrap();
        assert_eq!(reported, format!("{VULNERABILITIES}, running"));
        let on = |event: &str| SettingsArgs { on: vec![event.into()], ..SettingsArgs::default() };
        assert_eq!(chosen(&on("*:error"), &[]).unwrap(), "*, error");
        assert!(chosen(&on("*:warn"), &[]).is_err());
        assert_eq!(SettingsArgs::default().selectors(&[]).unwrap(), None);
        let both = SettingsArgs { severity: Some("high".into()), ..on("user.alert.*") };
        let reported = chosen(&both, &[]).unwrap();
        assert_eq!(reported, format!("user.alert.*; {VULNERABILITIES}, high and worse"));
    }

    #[test]
    fn only_the_given_settings_change() {
        let known = ["*:error", "user.alert.*", VULNERABILITIES];
        let reported = chosen(&running(), &known).unwrap();
        assert_eq!(reported, format!("*, error; user.alert.*; {VULNERABILITIES}, running"));
        let known = Selector {
            event_type: VULNERABILITIES.into(),
            severity: Some("high".into()),
            running: true,
            ..Selector::default()
        };
        let off = SettingsArgs { running: Some(false), ..SettingsArgs::default() };
        let reported = off.selectors(std::slice::from_ref(&known)).unwrap().unwrap();
        assert_eq!(describe_selector(&reported[0]), format!("{VULNERABILITIES}, high and worse"));
        let on = SettingsArgs {
            on: vec!["user.alert.*".into(), VULNERABILITIES.into()],
            ..SettingsArgs::default()
        };
        let reported = on.selectors(std::slice::from_ref(&known)).unwrap().unwrap();
        assert_eq!(reported[1], known, "an event that stays keeps its conditions");
        let refused = chosen(&running(), &["user.checks.*"]).unwrap_err();
        assert!(refused.contains("'user.checks.*'"), "{refused}");
    }
}
