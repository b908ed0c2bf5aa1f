//! `kedgectl scan --vex`: applies VEX documents, and the documents attached to an image, to one scan.

use super::target::{Content, ResolvedTarget};
use crate::exit::Failure;
use crate::{Session, input, text};
use kedge_artifact::attestation::Kind;
use kedge_artifact::finding::Matches;
use kedge_artifact::problem::Problem;
use kedge_artifact::reference::Reference;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::vex::{ATTACHED_VEX_NOT_APPLIED, StatementSource, image_products};
use kedge_feeds::vex::{Index, Links, Summary, UnusableStatementGroup};
use kedge_matcher::AttachedVex;
use kedge_sbom::attached;
use kedge_signature::Document;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The VEX documents of a scan.
#[derive(Default)]
pub(crate) struct Documents(Vec<(String, Arc<Index>)>);

impl Documents {
    /// Reads documents, before anything is pulled.
    pub(crate) fn read(
        session: &Session,
        paths: &[PathBuf],
        target: &ResolvedTarget,
    ) -> Result<Self, Failure> {
        // Read links only from a regular file, because standard input and pipes can be read only
        // once.
        let links = match target {
            ResolvedTarget::Sbom(path, _) if !paths.is_empty() && path.is_file() => {
                Links::of(&input::text(path)?)
            }
            ResolvedTarget::Sbom(..) | ResolvedTarget::Content(_) => Links::default(),
        };
        let read = |path: &PathBuf| {
            let index = read(path, &links)?;
            let Summary { statement_count, usable_count, unusable, .. } = index.summary();
            for unusable in unusable {
                let total = text::count(
                    usize::try_from(*statement_count).unwrap_or(usize::MAX),
                    "statement",
                );
                let place = path.display();
                session.ui.warn(&format!("{place}: of {total} {} cannot apply", unusable.text()));
            }
            session.ui.finished(
                "VEX document",
                &format!("{}, {}", path.display(), text::count_u64(*usable_count, "statement")),
            );
            Ok((path.display().to_string(), Arc::new(index)))
        };
        paths.iter().map(read).collect::<Result<_, _>>().map(Self)
    }

    /// Returns the documents as statement sources for the matcher.
    pub(crate) fn sources(&self) -> Vec<Arc<dyn StatementSource>> {
        self.0.iter().map(|(_, index)| Arc::clone(index) as Arc<dyn StatementSource>).collect()
    }

    /// Warns if no statement applied to any finding, or if attached statements name other products.
    pub(crate) fn check_use(&self, session: &Session, matches: &mut Matches) {
        let mut remarks = matches.problems.iter().filter(|it| it.code == ATTACHED_VEX_NOT_APPLIED);
        if let Some(Problem { message, .. }) = remarks.next() {
            session.ui.warn(&match remarks.count() {
                0 => message.clone(),
                more => format!("{message} (-o json lists {more} more)"),
            });
        }
        let taken = matches.suppressed.iter().map(|taken| &taken.finding);
        if self.0.is_empty() || matches.findings.iter().chain(taken).any(|f| f.vex.is_some()) {
            return;
        }
        let names: Vec<&str> = self.0.iter().map(|(name, _)| name.as_str()).collect();
        let place = names.join(", ");
        let message = "no VEX statement applies to a vulnerability that was found";
        session.ui.warn(&format!("{message} ({place})"));
        matches.problems.push(Problem::info("vex_not_applied", place, message));
    }
}

fn read(path: &Path, links: &Links) -> Result<Index, Failure> {
    let bad =
        |what: String| Failure::error(format!("{}: {what}", path.display())).code("vex_invalid");
    let bytes = input::text(path)?;
    let mut index = Index::build_linked(&bytes, links);
    if index.is_err()
        && let all @ [_, ..] = &*kedge_sbom::predicates(&bytes).map_err(bad)?
    {
        index = Index::build_attested(all.iter().map(kedge_sbom::Predicate::parts), links);
    }
    let index = index.map_err(|error| bad(error.to_string()))?;
    let summary = index.summary();
    if summary.usable_count > 0 {
        return Ok(index);
    }
    let reasons: Vec<String> = summary.unusable.iter().map(UnusableStatementGroup::text).collect();
    Err(bad(match reasons.is_empty() {
        true => "the document has no statements".to_owned(),
        false => format!("none of its statements can apply: {}", reasons.join(", ")),
    }))
}

/// Adds the packages of the verified SBOMs to `sbom`, and returns the verified VEX documents.
pub(crate) fn apply_attached(
    session: &Session,
    sbom: &mut Sbom,
    documents: &[Document],
) -> Vec<AttachedVex> {
    let mut vex = Vec::new();
    for Document { digest, subject, kind, signers, signed_at, content } in documents {
        if *kind == Kind::Sbom {
            let parsed = attached::read(content).map_err(|error| error.to_string());
            attached::add(sbom, *digest, signers, parsed);
            continue;
        }
        let index = Index::build_attached(content, *subject).map_err(|error| error.to_string());
        vex.push(AttachedVex {
            digest: *digest,
            subject: *subject,
            signers: signers.clone(),
            signed_at: *signed_at,
            names_several_images: index.as_ref().is_ok_and(|it| it.summary().names_several_images),
            statements: index.map(|index| Arc::new(index) as _),
        });
    }
    vex.iter().filter_map(AttachedVex::problem).for_each(|it| session.ui.warn(&it.message));
    vex
}

/// Returns the product names by which VEX statements can refer to the target, in addition to the
/// digests in its SBOM.
pub(crate) fn products(content: &Content) -> Vec<String> {
    let index = content.analysis.as_ref().and_then(|analysis| analysis.index);
    let mut products: Vec<String> = index.iter().map(ToString::to_string).collect();
    let name = content.tag.as_ref().unwrap_or(&content.name);
    if let Some(Reference { registry, repository, tag, .. }) =
        name.parse().ok().filter(|_| content.kind == "image")
    {
        let digests = std::iter::once(content.sbom.target.manifest).chain(index.map(Some));
        for digest in digests {
            products.extend(image_products(
                &registry,
                &repository,
                tag.as_deref(),
                digest.as_ref(),
            ));
        }
    }
    products
}
