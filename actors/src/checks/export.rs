//! Exports an image's annotations, exceptions and VEX statements as a VEX document.

use crate::checks::annotations::{self, DOCUMENT};
use crate::checks::evaluator::Evaluator;
use crate::checks::names;
use crate::runtime::fault::Fault;
use kedge_artifact::finding::Finding;
use kedge_artifact::vex::image_products;
use kedge_model::annotation::Annotation;
use kedge_model::asset::StoredAsset;

pub use kedge_feeds::vex::{Export, ExportStatement, openvex_of_all};

/// Maximum number of products in a document. The image is listed once per repository.
const PRODUCTS_MAX: usize = 16;

/// Strips the qualifiers from a purl, because they differ between scanners.
fn plain(purl: &str) -> String {
    purl.split(['?', '#']).next().unwrap_or(purl).to_owned()
}

fn annotated(annotation: Annotation) -> ExportStatement {
    let Annotation { subject, said, updated_at, .. } = annotation;
    ExportStatement {
        vulnerability: subject.vulnerability,
        packages: subject.package.map(|package| package.purls).unwrap_or_default(),
        status: said.status,
        justification: said.justification,
        impact: said.impact,
        action: said.action,
        notes: said.notes,
        at: updated_at,
    }
}

/// Returns the statement that an exception or VEX document makes about a finding.
fn remarked(finding: &Finding) -> Option<ExportStatement> {
    let remark = finding.vex.as_ref().filter(|remark| !remark.document.starts_with(DOCUMENT))?;
    Some(ExportStatement {
        vulnerability: finding.cves.first().unwrap_or(&finding.vulnerability).clone(),
        packages: vec![plain(&finding.purl)].into_iter().filter(|purl| !purl.is_empty()).collect(),
        status: remark.status,
        justification: remark.justification.clone(),
        impact: remark.text.clone(),
        action: String::new(),
        notes: String::new(),
        at: remark.at.unwrap_or_default(),
    })
}

impl Evaluator {
    /// Returns all current statements about an image's vulnerabilities.
    pub async fn vex_of(&self, asset: &dyn StoredAsset) -> Result<Export, Fault> {
        let sbom = self.results.sbom(asset).await?;
        let matches = self.matcher.findings(asset, None, sbom).await?;
        let own = annotations::of_image(&self.shared, asset)?.into_iter().map(annotated);
        let suppressed = matches.suppressed.iter().map(|it| &it.finding);
        let others = matches.findings.iter().chain(suppressed).filter_map(remarked);
        let mut statements: Vec<ExportStatement> = own.chain(others).collect();
        statements
            .sort_by(|a, b| (&a.vulnerability, &a.packages).cmp(&(&b.vulnerability, &b.packages)));
        statements.dedup();
        let mut products: Vec<String> = Vec::new();
        let digest = asset.digest();
        for seen in self.shared.handle.read(|view| names::all(view, asset))? {
            let names = image_products(&seen.registry, &seen.repository, None, Some(&digest));
            let Some(name) = names.into_iter().next() else { continue };
            if !products.contains(&name) {
                products.push(name);
            }
        }
        products.truncate(PRODUCTS_MAX);
        if products.is_empty() {
            products.push(format!("pkg:oci/image@{digest}"));
        }
        Ok(Export { products, author: asset.account().0.clone(), statements })
    }
}
