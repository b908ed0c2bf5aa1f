//! Keeps an upload from dropping the findings of the SBOM that it replaces. Two projects of one repository
//! are often uploaded under one name by mistake.

use crate::Context;
use crate::error::AppError;
use kedge_artifact::package::PackageKind;
use kedge_artifact::sbom::Sbom;
use kedge_model::source::{Change, REPLACEMENT_LEVEL, SourceImport};
use kedge_state::{source, version};
use std::collections::BTreeSet;

/// The kind, name and version of each package. A repeated job has the same ones in another document.
pub(super) type Releases = BTreeSet<(PackageKind, String, String)>;

pub(super) fn releases(sbom: &Sbom) -> Releases {
    sbom.packages.iter().map(|it| (it.kind, it.name.clone(), it.version.clone())).collect()
}

/// Returns the command for an upload with these packages, or fails if the stored SBOM has others.
pub(super) async fn checked(
    cx: &Context,
    upload: Box<SourceImport>,
    packages: &Releases,
) -> Result<Change, AppError> {
    let stored = cx.handle().read(|view| source::get(view, &upload.account, &upload.name.id()))?;

    if let Some(stored) = &stored {
        let before = match cx.system().results().sbom(stored).await {
            Ok(sbom) => releases(&sbom),
            // Another upload is the repair.
            Err(fault) if fault.is_lost_document() => Releases::new(),
            Err(fault) => return Err(fault.into()),
        };

        let dropped: Vec<_> = before.difference(packages).collect();
        if let Some((_, name, version)) = dropped.first() {
            return Err(conflict(&format!(
                "the SBOM lacks {} of the {} packages that {} has, such as {name} {version}",
                dropped.len(),
                before.len(),
                stored.name
            )));
        }
    }

    if cx.handle().read(version::level)? < REPLACEMENT_LEVEL {
        return Ok(Change::Put(upload));
    }
    Ok(Change::Replace { upload, checked: stored.map(|it| it.result.sbom_content) })
}

pub(super) fn conflict(cause: &str) -> AppError {
    let text =
        format!("{cause}; use another name or version, or replace the stored SBOM with --force");
    AppError::refused(409, "sbom_differs", text)
}
