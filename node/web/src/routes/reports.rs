//! The report pages.

use crate::page::{Page, Template};
use crate::pages::reports;
use futures::FutureExt as _;

pub(super) const PARTIALS: &[Template] = &[template!("report_parts.html")];

pub(super) const PAGES: &[Page] = &[
    Page {
        path: "/reports/weekly",
        template: template!("weekly.html"),
        show: |visit| reports::weekly::show(visit).boxed(),
        act: Some(|visit, form| reports::weekly::act(visit, form).boxed()),
    },
    Page {
        path: "/reports",
        template: template!("reports.html"),
        show: |visit| reports::show(visit).boxed(),
        act: Some(|visit, form| reports::act(visit, form).boxed()),
    },
];
