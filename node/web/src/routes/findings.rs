//! The overview, search and triage pages, and the shared layout.

use crate::page::{Page, Template};
use crate::pages::{
    START, builds, decisions, findings, overview, search, start, vulnerabilities, waivers,
};
use futures::FutureExt as _;

pub(super) const PARTIALS: &[Template] = &[
    template!("base.html"),
    template!("decision_parts.html"),
    template!("finding_parts.html"),
    template!("parts.html"),
    template!("refused.html"),
    template!("no_quorum.html"),
    template!("table.html"),
    template!("waiver_parts.html"),
];

pub(super) const PAGES: &[Page] = &[
    Page {
        path: "/",
        template: template!("overview.html"),
        show: |visit| overview::show(visit).boxed(),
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
        path: "/waivers",
        template: template!("waivers.html"),
        show: |visit| waivers::list(visit).boxed(),
        act: Some(|visit, form| waivers::act(visit, form).boxed()),
    },
    Page {
        path: "/waivers/{id}",
        template: template!("waiver.html"),
        show: |visit| waivers::one(visit).boxed(),
        act: Some(|visit, form| waivers::act_on_one(visit, form).boxed()),
    },
    Page {
        path: "/builds",
        template: template!("builds.html"),
        show: |visit| builds::show(visit).boxed(),
        act: Some(|visit, form| builds::act(visit, form).boxed()),
    },
    Page {
        path: "/exceptions",
        template: template!("waivers.html"),
        show: |visit| waivers::show_former(visit).boxed(),
        act: None,
    },
    Page {
        path: "/exceptions/new",
        template: template!("waivers.html"),
        show: |visit| waivers::show_former_form(visit).boxed(),
        act: None,
    },
];
