//! The page table. Each submodule provides the `show` and `act` functions of one or more pages.

mod access;
mod admission;
mod alerts;
mod applications;
mod archive;
mod asset;
mod cluster;
mod corrections;
mod dashboard;
mod decisions;
mod events;
mod exceptions;
mod feeds;
mod findings;
mod fix_plan;
mod image;
mod images;
mod inventory;
mod jobs;
mod notifications;
mod packages;
mod policies;
mod reference;
mod registries;
mod reports;
mod repositories;
mod search;
mod sources;
mod start;
mod system;
mod teams;
mod triage_settings;
mod vulnerabilities;

use crate::page::Page;
use futures::FutureExt as _;

/// Expands to a template's name and source.
macro_rules! template {
    ($name:literal) => {
        ($name, include_str!(concat!("../../templates/", $name)))
    };
}

/// Path of the setup page.
pub(crate) const START: &str = "/start";

pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "/",
        template: template!("dashboard.html"),
        show: |visit| dashboard::show(visit).boxed(),
        act: None,
    },
    Page {
        path: START,
        template: template!("start.html"),
        show: |visit| start::show(visit).boxed(),
        act: Some(|visit, form| start::act(visit, form).boxed()),
    },
    Page {
        path: "/search",
        template: template!("search.html"),
        show: |visit| search::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/findings",
        template: template!("findings.html"),
        show: |visit| findings::show(visit).boxed(),
        act: Some(|visit, form| findings::views::act(visit, form).boxed()),
    },
    Page {
        path: "/findings/triage",
        template: template!("triage.html"),
        show: |visit| findings::triage::show(visit).boxed(),
        act: Some(|visit, form| findings::triage::act(visit, form).boxed()),
    },
    Page {
        path: "/decisions",
        template: template!("decisions.html"),
        show: |visit| decisions::list(visit).boxed(),
        act: None,
    },
    Page {
        path: "/decisions/{id}",
        template: template!("decision.html"),
        show: |visit| decisions::one(visit).boxed(),
        act: Some(|visit, form| decisions::act(visit, form).boxed()),
    },
    Page {
        path: "/asset",
        // Never rendered: the page always redirects.
        template: template!("refused.html"),
        show: |visit| asset::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images",
        template: template!("images.html"),
        show: |visit| images::show(visit).boxed(),
        act: Some(|visit, form| images::act(visit, form).boxed()),
    },
    Page {
        path: "/images/{digest}",
        template: template!("image.html"),
        show: |visit| image::plan(visit).boxed(),
        act: Some(|visit, form| image::act(visit, form).boxed()),
    },
    Page {
        path: "/images/{digest}/vulnerabilities",
        template: template!("image_vulnerabilities.html"),
        show: |visit| image::vulnerabilities(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/vulnerabilities/{id}",
        template: template!("image_why.html"),
        show: |visit| image::why(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/packages",
        template: template!("image_packages.html"),
        show: |visit| image::packages(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/packages/{id}",
        template: template!("image_package.html"),
        show: |visit| image::package(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/policy",
        template: template!("image_policy.html"),
        show: |visit| image::policy(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/layers",
        template: template!("image_layers.html"),
        show: |visit| image::layers(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/workloads",
        template: template!("image_workloads.html"),
        show: |visit| image::workloads(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/files",
        template: template!("image_files.html"),
        show: |visit| image::files(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/stig",
        template: template!("image_stig.html"),
        show: |visit| image::stig(visit).boxed(),
        act: Some(|visit, form| image::act_on_stig(visit, form).boxed()),
    },
    Page {
        path: "/images/{digest}/relationships",
        template: template!("image_relationships.html"),
        show: |visit| image::relationships(visit).boxed(),
        act: Some(|visit, form| image::relate(visit, form).boxed()),
    },
    Page {
        path: "/images/{digest}/annotations",
        template: template!("image_annotations.html"),
        show: |visit| image::annotations(visit).boxed(),
        act: Some(|visit, form| image::annotate(visit, form).boxed()),
    },
    Page {
        path: "/images/{digest}/changes",
        template: template!("image_changes.html"),
        show: |visit| image::changes(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/history",
        template: template!("image_history.html"),
        show: |visit| image::history(visit).boxed(),
        act: None,
    },
    Page {
        path: "/images/{digest}/raw",
        template: template!("image_raw.html"),
        show: |visit| image::raw(visit).boxed(),
        act: None,
    },
    Page {
        path: "/applications",
        template: template!("applications.html"),
        show: |visit| applications::list(visit).boxed(),
        act: Some(|visit, form| applications::act(visit, form).boxed()),
    },
    Page {
        path: "/applications/{id}",
        template: template!("application.html"),
        show: |visit| applications::one(visit).boxed(),
        act: Some(|visit, form| applications::act_on_one(visit, form).boxed()),
    },
    Page {
        path: "/sources",
        template: template!("sources.html"),
        show: |visit| sources::list(visit).boxed(),
        act: Some(|visit, form| sources::upload(visit, form).boxed()),
    },
    Page {
        path: "/sources/{id}",
        template: template!("source.html"),
        show: |visit| sources::one(visit).boxed(),
        act: Some(|visit, form| sources::act(visit, form).boxed()),
    },
    Page {
        path: "/vulnerabilities",
        template: template!("vulnerabilities.html"),
        show: |visit| vulnerabilities::list(visit).boxed(),
        act: None,
    },
    Page {
        path: "/vulnerabilities/{id}",
        template: template!("vulnerability.html"),
        show: |visit| vulnerabilities::one(visit).boxed(),
        act: None,
    },
    Page {
        path: "/packages",
        template: template!("packages.html"),
        show: |visit| packages::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/running",
        template: template!("inventory.html"),
        show: |visit| inventory::show(visit).boxed(),
        act: Some(|visit, form| inventory::act(visit, form).boxed()),
    },
    Page {
        path: "/reports",
        template: template!("reports.html"),
        show: |visit| reports::show(visit).boxed(),
        act: Some(|visit, form| reports::act(visit, form).boxed()),
    },
    Page {
        path: "/policies",
        template: template!("policies.html"),
        show: |visit| policies::list(visit).boxed(),
        act: Some(|visit, form| policies::act(visit, form).boxed()),
    },
    Page {
        path: "/policies/{id}",
        template: template!("policy.html"),
        show: |visit| policies::one(visit).boxed(),
        act: Some(|visit, form| policies::act_on_one(visit, form).boxed()),
    },
    Page {
        path: "/policies/{id}/versions",
        template: template!("policy_versions.html"),
        show: |visit| policies::versions(visit).boxed(),
        act: Some(|visit, form| policies::go_back(visit, form).boxed()),
    },
    Page {
        path: "/alerts",
        template: template!("alerts.html"),
        show: |visit| alerts::show(visit).boxed(),
        act: Some(|visit, form| alerts::act(visit, form).boxed()),
    },
    Page {
        path: "/exceptions",
        template: template!("exceptions.html"),
        show: |visit| exceptions::show(visit).boxed(),
        act: Some(|visit, form| exceptions::act(visit, form).boxed()),
    },
    Page {
        path: "/exceptions/new",
        template: template!("exception.html"),
        show: |visit| exceptions::new(visit).boxed(),
        act: Some(|visit, form| exceptions::accept(visit, form).boxed()),
    },
    Page {
        path: "/corrections",
        template: template!("corrections.html"),
        show: |visit| corrections::show(visit).boxed(),
        act: Some(|visit, form| corrections::act(visit, form).boxed()),
    },
    Page {
        path: "/admission",
        template: template!("admission.html"),
        show: |visit| admission::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/settings",
        template: template!("settings.html"),
        show: |_| futures::future::ok(minijinja::context! {}).boxed(),
        act: None,
    },
    Page {
        path: "/teams",
        template: template!("teams.html"),
        show: |visit| teams::show(visit).boxed(),
        act: Some(|visit, form| teams::act(visit, form).boxed()),
    },
    Page {
        path: "/triage-settings",
        template: template!("triage_settings.html"),
        show: |visit| triage_settings::show(visit).boxed(),
        act: Some(|visit, form| triage_settings::act(visit, form).boxed()),
    },
    Page {
        path: "/registries",
        template: template!("registries.html"),
        show: |visit| registries::show(visit).boxed(),
        act: Some(|visit, form| registries::act(visit, form).boxed()),
    },
    Page {
        path: "/repositories",
        template: template!("repositories.html"),
        show: |visit| repositories::show(visit).boxed(),
        act: Some(|visit, form| repositories::act(visit, form).boxed()),
    },
    Page {
        path: "/archive",
        template: template!("archive.html"),
        show: |visit| archive::show(visit).boxed(),
        act: Some(|visit, form| archive::act(visit, form).boxed()),
    },
    Page {
        path: "/feeds",
        template: template!("feeds.html"),
        show: |visit| feeds::show(visit).boxed(),
        act: Some(|visit, form| feeds::act(visit, form).boxed()),
    },
    Page {
        path: "/jobs",
        template: template!("jobs.html"),
        show: |visit| jobs::show(visit).boxed(),
        act: Some(|visit, form| jobs::act(visit, form).boxed()),
    },
    Page {
        path: "/events",
        template: template!("events.html"),
        show: |visit| events::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/notifications",
        template: template!("notifications.html"),
        show: |visit| notifications::show(visit).boxed(),
        act: Some(|visit, form| notifications::act(visit, form).boxed()),
    },
    Page {
        path: "/notifications/{id}",
        template: template!("notification.html"),
        show: |visit| notifications::one(visit).boxed(),
        act: None,
    },
    Page {
        path: "/access",
        template: template!("access.html"),
        show: |visit| access::show(visit).boxed(),
        act: Some(|visit, form| access::act(visit, form).boxed()),
    },
    Page {
        path: "/access/own",
        template: template!("access_own.html"),
        show: |visit| access::own::show(visit).boxed(),
        act: Some(|visit, form| access::own::act(visit, form).boxed()),
    },
    Page {
        path: "/access/roles",
        template: template!("access_roles.html"),
        show: |visit| access::roles::show(visit).boxed(),
        act: Some(|visit, form| access::roles::act(visit, form).boxed()),
    },
    Page {
        path: "/access/sign-on",
        template: template!("access_sign_on.html"),
        show: |visit| access::providers::show(visit).boxed(),
        act: Some(|visit, form| access::providers::act(visit, form).boxed()),
    },
    Page {
        path: "/cluster",
        template: template!("cluster.html"),
        show: |visit| cluster::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/system",
        template: template!("system.html"),
        show: |visit| system::show(visit).boxed(),
        act: Some(|visit, form| system::act(visit, form).boxed()),
    },
    Page {
        path: "/api",
        template: template!("reference.html"),
        show: |visit| reference::show(visit).boxed(),
        act: Some(|visit, form| reference::act(visit, form).boxed()),
    },
];
