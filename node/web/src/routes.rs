//! The page table, with one file for each part of the console.

use crate::page::{Page, Template};

/// Expands to a template's name and source.
macro_rules! template {
    ($name:literal) => {
        ($name, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/templates/", $name)))
    };
}

mod assets;
mod findings;
mod policies;
mod reports;
mod settings;

pub(crate) fn pages() -> impl Iterator<Item = &'static Page> {
    [findings::PAGES, assets::PAGES, policies::PAGES, reports::PAGES, settings::PAGES]
        .into_iter()
        .flatten()
}

/// Returns the templates of all pages, and the layouts and macros that they use.
pub(crate) fn templates() -> impl Iterator<Item = Template> {
    let partials = [
        findings::PARTIALS,
        assets::PARTIALS,
        policies::PARTIALS,
        reports::PARTIALS,
        settings::PARTIALS,
    ];
    pages().map(|page| page.template).chain(partials.into_iter().flatten().copied())
}
