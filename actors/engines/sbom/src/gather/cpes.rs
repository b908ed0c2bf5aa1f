//! Tells the CPE names that a document's author has stated from those that a tool has guessed.

use super::{DocumentBuilder, FIELD_BYTES_MAX};
use crate::cpe::{self, CPES_MAX};
use kedge_artifact::package::{Family, Package, PackageDetails, PackageKind};

/// The kinds whose packages are the C and C++ libraries themselves.
const NATIVE_KINDS: [PackageKind; 3] =
    [PackageKind::Conan, PackageKind::Vcpkg, PackageKind::GithubAction];

impl DocumentBuilder {
    /// Stores the stated names on the package, and counts the others as losses unless kedge generates them too.
    pub(super) fn apply_cpes(&mut self, package: &mut Package, cpes: Vec<String>) {
        let candidates = cpe::candidates(package);
        let mut stated = Vec::new();
        let mut lost_count = 0;

        for cpe in cpes.into_iter().filter(|cpe| cpe.len() <= FIELD_BYTES_MAX) {
            let cpe = cpe::formatted(&cpe).unwrap_or(cpe);
            let is_own_guess = candidates.contains(&cpe);

            if self.is_stated(package, &cpe, is_own_guess) && stated.len() < CPES_MAX {
                stated.extend((!stated.contains(&cpe)).then_some(cpe));
            } else if !is_own_guess {
                lost_count += 1;
            }
        }

        if !stated.is_empty() {
            // `pkg:github` with a CPE is a repository's source code, and not an action.
            if package.kind == PackageKind::GithubAction {
                package.kind = PackageKind::Other;
            }

            package.details = PackageDetails::Program { evidence: "sbom".to_owned(), cpes: stated };
        }
        if lost_count > 0 {
            let what = "CPE names that differ from the names that kedge generates";
            self.count_losses(what, lost_count);
        }
    }

    fn is_stated(&self, package: &Package, cpe: &str, is_own_guess: bool) -> bool {
        let has_room = package.details == PackageDetails::None;
        if package.kind.family() == Family::Program {
            return has_room;
        }

        // A language's package with the name of a product is usually its client.
        let name = package.name.rsplit(['/', ':']).next().unwrap_or_default();
        let is_namesake = is_own_guess || cpe.split(':').nth(4) == cpe::attribute(name).as_deref();
        let may_be_client = is_namesake && !NATIVE_KINDS.contains(&package.kind);

        let tool_guesses = ["syft", "kedge"].iter().any(|it| self.tool.0.eq_ignore_ascii_case(it));
        has_room && !package.kind.is_os() && !may_be_client && !tool_guesses
    }
}
