//! The settings pages.

use crate::menu;
use crate::page::{Page, PageError, Template};
use crate::pages::{
    access, admission, alerts, audit, cluster, events, feeds, jobs, notifications, reference,
    registries, repositories, system, teams, triage_settings,
};
use futures::FutureExt as _;

pub(super) const PARTIALS: &[Template] =
    &[template!("access_tabs.html"), template!("settings_parts.html")];

pub(super) const PAGES: &[Page] = &[
    Page {
        path: "/alerts",
        template: template!("alerts.html"),
        show: |visit| alerts::show(visit).boxed(),
        act: Some(|visit, form| alerts::act(visit, form).boxed()),
    },
    Page {
        path: "/admission",
        template: template!("admission.html"),
        show: |visit| admission::show(visit).boxed(),
        act: Some(|visit, form| admission::act(visit, form).boxed()),
    },
    Page {
        path: "/settings",
        // The page always redirects.
        template: template!("registries.html"),
        show: |visit| {
            async move { Err(PageError::Redirect(menu::first_settings_page(&visit).await)) }.boxed()
        },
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
        path: "/access/users/{username}",
        template: template!("access_user.html"),
        show: |visit| access::user::show(visit).boxed(),
        act: Some(|visit, form| access::user::act(visit, form).boxed()),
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
        path: "/audit",
        template: template!("audit.html"),
        show: |visit| audit::show(visit).boxed(),
        act: None,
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
