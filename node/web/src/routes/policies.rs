//! The policy pages.

use crate::page::{Page, Template};
use crate::pages::{corrections, policies, signers};
use futures::FutureExt as _;

pub(super) const PARTIALS: &[Template] = &[
    template!("policy_parts.html"),
    template!("policy_conflict.html"),
    template!("policy_preview.html"),
    template!("policy_rules.html"),
    template!("policy_scope.html"),
    template!("policy_allowlists.html"),
];

pub(super) const PAGES: &[Page] = &[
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
        path: "/corrections",
        template: template!("corrections.html"),
        show: |visit| corrections::show(visit).boxed(),
        act: Some(|visit, form| corrections::act(visit, form).boxed()),
    },
    Page {
        path: "/signers",
        template: template!("signers.html"),
        show: |visit| signers::show(visit).boxed(),
        act: Some(|visit, form| signers::act(visit, form).boxed()),
    },
];
