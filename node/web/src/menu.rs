//! The navigation: eight sections, each with its pages.

use crate::frame::Permissions;
use crate::page::Visit;
use minijinja::{Value, context};

/// A page in the navigation.
#[derive(Clone, Copy)]
struct Link {
    label: &'static str,
    /// Path below `/console`.
    path: &'static str,
    needs: Needs,
}

#[derive(Clone, Copy)]
enum Needs {
    Nothing,
    /// A permission in the whole account.
    Account(&'static str),
    /// A permission in the account or in one of its teams.
    Team(&'static str),
}

use Needs::{Account, Nothing, Team};

const fn link(label: &'static str, path: &'static str, needs: Needs) -> Link {
    Link { label, path, needs }
}

struct Section {
    link: Link,
    icon: &'static str,
    /// The other pages of the section, in groups with an optional heading.
    groups: &'static [(&'static str, &'static [Link])],
}

const FINDINGS: &[Link] = &[
    link("Waivers", "/waivers", Team("listVulnAnnotations")),
    link("Decisions", "/decisions", Team("listVulnAnnotations")),
    link("Alerts", "/alerts", Team("listAlerts")),
    link("Vulnerability database", "/vulnerabilities", Team("listImages")),
];
const ASSETS: &[Link] = &[
    link("Images", "/images", Team("listImages")),
    link("Sources", "/sources", Team("listSources")),
    link("Applications", "/applications", Team("getApplication")),
    link("Archive", "/archive", Account("listArchives")),
];
const POLICIES: &[Link] = &[
    link("Corrections", "/corrections", Account("getCorrection")),
    link("Trusted signers", "/signers", Account("listPolicies")),
];
const CONFIGURATION: &[Link] = &[
    link("Registries", "/registries", Account("listRegistries")),
    link("Watches", "/repositories", Account("listSubscriptions")),
    link("Feeds", "/feeds", Nothing),
    link("Notifications", "/notifications", Account("listNotificationEndpointConfigurations")),
    link("Admission", "/admission", Account("listPolicies")),
];
const ACCOUNT: &[Link] = &[
    link("Teams", "/teams", Team("listImages")),
    link("Remediation targets", "/triage-settings", Account("listImages")),
    link("Retired builds", "/builds", Account("listImages")),
    link("Access", "/access", Nothing),
    link("Events", "/events", Account("listEvents")),
    link("Audit log", "/audit", Account("listAuditRecords")),
];
const OPERATIONS: &[Link] = &[
    link("Cluster", "/cluster", Account("getClusterStatus")),
    link("Jobs", "/jobs", Account("listJobs")),
    link("Health and backups", "/system", Account("getClusterStatus")),
    link("API browser", "/api", Nothing),
];

const SETTINGS: Section = Section {
    link: link("Settings", "/settings", Nothing),
    icon: "sliders",
    groups: &[
        ("System configuration", CONFIGURATION),
        ("Account", ACCOUNT),
        ("Operations", OPERATIONS),
    ],
};

const fn section(link: Link, icon: &'static str) -> Section {
    Section { link, icon, groups: &[] }
}

static SECTIONS: [Section; 8] = [
    section(link("Overview", "/", Nothing), "home"),
    Section {
        groups: &[("", FINDINGS)],
        ..section(link("Findings", "/findings", Team("listImages")), "bug")
    },
    Section {
        groups: &[("", ASSETS)],
        ..section(link("Assets", "/assets", Team("listImages")), "image")
    },
    section(link("Workloads", "/workloads", Team("listRuntimeInventories")), "play"),
    section(link("Packages", "/packages", Account("listImages")), "box"),
    Section {
        groups: &[("", POLICIES)],
        ..section(link("Policies", "/policies", Team("listPolicies")), "shield")
    },
    section(link("Reports", "/reports", Team("viewReports")), "doc"),
    SETTINGS,
];

/// Returns true if both paths have the same first segment.
fn is_below(path: &str, entry: &str) -> bool {
    path.split('/').nth(1) == entry.split('/').nth(1)
}

impl Link {
    fn is_allowed(&self, permissions: &Permissions) -> bool {
        match self.needs {
            Nothing => true,
            Account(name) => permissions.has_in_account(name),
            Team(name) => permissions.has(name),
        }
    }
}

impl Section {
    fn pages(&self) -> impl Iterator<Item = &'static Link> + use<> {
        self.groups.iter().flat_map(|(_, links)| links.iter())
    }

    fn value(&self, current: &str, permissions: &Permissions) -> Value {
        let entry = |&Link { label, path, .. }: &Link| {
            context! { label, path, current => is_below(current, path) }
        };
        let groups = self.groups.iter().map(|&(label, links)| {
            let allowed = links.iter().filter(|link| link.is_allowed(permissions));
            context! { label, entries => allowed.map(entry).collect::<Vec<_>>() }
        });
        let Link { label, path, .. } = self.link;
        context! {
            label,
            path,
            icon => self.icon,
            current => is_below(current, path) || self.pages().any(|it| is_below(current, it.path)),
            groups => groups.collect::<Vec<_>>(),
        }
    }
}

fn all() -> impl Iterator<Item = &'static Link> {
    SECTIONS.iter().flat_map(|section| std::iter::once(&section.link).chain(section.pages()))
}

/// Returns the label and path of every entry.
pub(crate) fn links() -> impl Iterator<Item = (&'static str, &'static str)> {
    all().map(|link| (link.label, link.path))
}

/// Returns the sections for the layout of the page at `path`.
pub(crate) fn sections(path: &str, permissions: &Permissions) -> Vec<Value> {
    let allowed = SECTIONS.iter().filter(|section| section.link.is_allowed(permissions));
    allowed.map(|section| section.value(path, permissions)).collect()
}

/// Returns the path of the first settings page that the visitor may see.
pub(crate) async fn first_settings_page(visit: &Visit) -> String {
    let permissions = Permissions::load(visit).await.unwrap_or_default();
    let first = SETTINGS.pages().find(|link| link.is_allowed(&permissions));
    first.map_or("/", |link| link.path).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::START;
    use crate::routes::pages;

    #[test]
    fn every_page_is_in_the_menu_or_below_one_that_is() {
        // These pages redirect, or are reached from the layout or after signing in.
        let others = [START, "/search", "/asset", "/running", "/exceptions", "/exceptions/new"];
        for page in pages().filter(|page| !others.contains(&page.path)) {
            assert!(links().any(|(_, entry)| is_below(page.path, entry)), "{}", page.path);
        }
    }

    #[test]
    fn every_entry_is_a_page_and_needs_a_permission_of_the_api() {
        let permissions = kedge_api::routes::all().filter_map(|route| route.permission());
        let names: Vec<&str> = permissions.map(|permission| permission.as_str()).collect();
        for Link { path, needs, .. } in all() {
            assert!(pages().any(|page| page.path == *path), "{path}");
            if let Account(name) | Team(name) = needs {
                assert!(names.contains(name), "{name}");
            }
        }
    }
}
