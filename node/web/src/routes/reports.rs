//! The report pages.

use crate::page::{Page, Template};
use crate::pages::reports;
use futures::FutureExt as _;

pub(super) const PARTIALS: &[Template] = &[];

pub(super) const PAGES: &[Page] = &[Page {
    path: "/reports",
    template: template!("reports.html"),
    show: |visit| reports::show(visit).boxed(),
    act: Some(|visit, form| reports::act(visit, form).boxed()),
}];
