//! The navigation: eight sections, each with its pages.

use minijinja::{Value, context};

/// A label and a path below `/console`.
type Link = (&'static str, &'static str);

struct Section {
    link: Link,
    icon: &'static str,
    /// The pages below the section, in groups with an optional heading.
    groups: &'static [(&'static str, &'static [Link])],
}

const FINDINGS: &[Link] = &[
    ("Decisions", "/decisions"),
    ("Exceptions", "/exceptions"),
    ("Alerts", "/alerts"),
    ("Vulnerabilities", "/vulnerabilities"),
];
const ASSETS: &[Link] = &[
    ("Images", "/images"),
    ("Sources", "/sources"),
    ("Applications", "/applications"),
    ("Archive", "/archive"),
];
const POLICIES: &[Link] = &[("Admission", "/admission"), ("Corrections", "/corrections")];
const CONFIGURATION: &[Link] = &[
    ("Registries", "/registries"),
    ("Repositories", "/repositories"),
    ("Feeds", "/feeds"),
    ("Notifications", "/notifications"),
];
const ACCOUNT: &[Link] = &[
    ("Teams", "/teams"),
    ("Triage", "/triage-settings"),
    ("Access", "/access"),
    ("Events", "/events"),
];
const OPERATIONS: &[Link] =
    &[("Cluster", "/cluster"), ("Jobs", "/jobs"), ("System", "/system"), ("API", "/api")];

static SECTIONS: [Section; 8] = [
    Section { link: ("Overview", "/"), icon: "home", groups: &[] },
    Section { link: ("Findings", "/findings"), icon: "bug", groups: &[("", FINDINGS)] },
    Section { link: ("Assets", "/images"), icon: "image", groups: &[("", ASSETS)] },
    Section { link: ("Workloads", "/running"), icon: "play", groups: &[] },
    Section { link: ("Packages", "/packages"), icon: "box", groups: &[] },
    Section { link: ("Policies", "/policies"), icon: "shield", groups: &[("", POLICIES)] },
    Section { link: ("Reports", "/reports"), icon: "doc", groups: &[] },
    Section {
        link: ("Settings", "/settings"),
        icon: "sliders",
        groups: &[
            ("System configuration", CONFIGURATION),
            ("Account", ACCOUNT),
            ("Operations", OPERATIONS),
        ],
    },
];

/// The pages that work with a role that is limited to teams.
const TEAM_PAGES: &[&str] = &[
    "/",
    "/findings",
    "/decisions",
    "/vulnerabilities",
    "/images",
    "/settings",
    "/feeds",
    "/teams",
    "/access",
    "/api",
];

/// Returns true if both paths have the same first segment.
fn is_below(path: &str, entry: &str) -> bool {
    path.split('/').nth(1) == entry.split('/').nth(1)
}

impl Section {
    fn pages(&self) -> impl Iterator<Item = Link> {
        self.groups.iter().flat_map(|(_, links)| links.iter().copied())
    }

    fn value(&self, current: &str, is_shown: impl Fn(&&Link) -> bool) -> Value {
        let entry = |&(label, path): &Link| {
            context! { label, path, current => is_below(current, path) }
        };
        let groups = self.groups.iter().map(|&(label, links)| {
            let entries: Vec<_> = links.iter().filter(&is_shown).map(entry).collect();
            context! { label, entries }
        });
        let has_current = self.pages().any(|(_, path)| is_below(current, path));
        let (label, path) = self.link;
        context! {
            label,
            path,
            icon => self.icon,
            current => !has_current && is_below(current, path),
            is_open => has_current || is_below(current, path),
            groups => groups.collect::<Vec<_>>(),
        }
    }
}

/// Returns the label and path of every entry.
pub(crate) fn links() -> impl Iterator<Item = Link> {
    SECTIONS.iter().flat_map(|section| std::iter::once(section.link).chain(section.pages()))
}

/// Returns the sections for the layout of the page at `path`.
pub(crate) fn sections(path: &str, is_team_limited: bool) -> Vec<Value> {
    let is_shown = |link: &&Link| !is_team_limited || TEAM_PAGES.contains(&link.1);
    let shown = SECTIONS.iter().filter(|section| is_shown(&&section.link));
    shown.map(|section| section.value(path, is_shown)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::START;
    use crate::routes::pages;

    #[test]
    fn every_page_is_in_the_menu_or_below_one_that_is() {
        // These pages are reached from the layout, from messages or after signing in.
        let others = [START, "/search", "/asset"];
        for page in pages().filter(|page| !others.contains(&page.path)) {
            assert!(links().any(|(_, entry)| is_below(page.path, entry)), "{}", page.path);
        }
    }

    #[test]
    fn every_entry_is_a_page() {
        for (_, path) in links() {
            assert!(pages().any(|page| page.path == path), "{path}");
        }
    }
}
