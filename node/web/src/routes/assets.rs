//! The pages of assets, workloads and packages.

use crate::page::{Page, Template};
use crate::pages::{applications, archive, asset, assets, image, packages, sources, workloads};
use futures::FutureExt as _;

pub(super) const PARTIALS: &[Template] = &[
    template!("asset_parts.html"),
    template!("image_frame.html"),
    template!("plan_parts.html"),
    template!("signature_parts.html"),
];

pub(super) const PAGES: &[Page] = &[
    Page {
        path: "/asset",
        // Never rendered: the page always redirects.
        template: template!("refused.html"),
        show: |visit| asset::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/assets",
        template: template!("assets.html"),
        show: |visit| assets::show(visit).boxed(),
        act: Some(|visit, form| assets::act(visit, form).boxed()),
    },
    Page {
        path: "/images",
        template: template!("assets.html"),
        show: |visit| assets::show_former(visit).boxed(),
        act: Some(|visit, form| assets::act(visit, form).boxed()),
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
        path: "/images/{digest}/signatures",
        template: template!("image_signatures.html"),
        show: |visit| image::signatures(visit).boxed(),
        act: Some(|visit, form| image::refresh_signatures(visit, form).boxed()),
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
        template: template!("assets.html"),
        show: |visit| assets::show_former(visit).boxed(),
        act: Some(|visit, form| assets::act(visit, form).boxed()),
    },
    Page {
        path: "/sources/{id}",
        template: template!("source.html"),
        show: |visit| sources::one(visit).boxed(),
        act: Some(|visit, form| sources::act(visit, form).boxed()),
    },
    Page {
        path: "/packages",
        template: template!("packages.html"),
        show: |visit| packages::show(visit).boxed(),
        act: None,
    },
    Page {
        path: "/workloads",
        template: template!("workloads.html"),
        show: |visit| workloads::show(visit).boxed(),
        act: Some(|visit, form| workloads::act(visit, form).boxed()),
    },
    Page {
        path: "/running",
        template: template!("workloads.html"),
        show: |visit| workloads::show_former(visit).boxed(),
        act: Some(|visit, form| workloads::act(visit, form).boxed()),
    },
    Page {
        path: "/archive",
        template: template!("archive.html"),
        show: |visit| archive::show(visit).boxed(),
        act: Some(|visit, form| archive::act(visit, form).boxed()),
    },
];
