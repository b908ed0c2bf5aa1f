//! Converts exceptions to statements, which the matcher applies along with those from VEX
//! documents.

use crate::checks::active_exceptions::{self, ActiveExceptions};
use crate::checks::annotations;
use crate::checks::vex::Statements;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::vex::{Statement, StatementError, StatementSource, Status};
use kedge_assess::Name;
use kedge_matcher::MatchOptions;
use kedge_model::asset::StoredAsset;
use kedge_model::exception::{Exception, Scope};
use std::fmt::Write as _;
use std::sync::Arc;

/// Returns true if any of the exceptions may cover the finding.
pub(crate) fn may_cover(exceptions: &[Exception], finding: &Finding) -> bool {
    exceptions.iter().any(|exception| finding.is_about(&exception.subject.vulnerability))
}

/// Returns true if the scope includes the asset in a repository, given as `HOST/REPOSITORY`.
pub(crate) fn includes(scope: &Scope, asset: &Digest, repository: &str) -> bool {
    match scope {
        Scope::Account => true,
        Scope::Image(digest) => digest == asset,
        Scope::Repository(name) => name == repository,
    }
}

/// The host of a standalone SBOM is empty.
fn repository_of(name: &Name) -> String {
    format!("{}/{}", name.registry, name.repository)
}

/// Adds an image's annotations, and the exceptions that cover the asset under `name`, to its
/// statements.
pub(crate) fn add_to_statements(
    shared: &Shared,
    base: Arc<Statements>,
    asset: &dyn StoredAsset,
    name: &Name,
) -> Result<Arc<Statements>, Fault> {
    let digest = asset.digest();
    let repository = repository_of(name);
    let all = active_exceptions::of_account(shared, asset.account())?;
    let applies = |it: &Exception| includes(&it.subject.scope, &digest, &repository);
    let is_included: Vec<bool> = all.iter().map(applies).collect();

    let annotations = annotations::of_image(shared, asset)?;
    if !is_included.contains(&true) && annotations.is_empty() {
        return Ok(base);
    }

    let digest = digest.to_string();
    let mut key = format!("{}\n{digest}", base.mark);
    key.extend((0..all.len()).filter(|it| is_included[*it]).map(|it| all.key_line(it)));
    for annotation in &annotations {
        let _ = write!(key, "\n{} {}", annotation.id(), annotation.updated_at);
    }

    let annotations = annotations.iter().map(|it| annotations::statement(it, &digest)).collect();
    let own = AssetStatements { all, is_included, digest: digest.clone(), annotations };
    let options = with_own_statements(&base.options, own, digest);
    Ok(Arc::new(base.with(Digest::of(key.as_bytes()).hex(), options)))
}

/// Converts only the exceptions that matching asks for.
#[derive(Debug)]
struct AssetStatements {
    all: Arc<ActiveExceptions>,
    /// By position in `all`.
    is_included: Vec<bool>,
    digest: String,
    annotations: Vec<Statement>,
}

impl AssetStatements {
    fn exceptions_for(&self, vulnerability: &str) -> impl Iterator<Item = &Exception> {
        let positions = self.all.positions_for(vulnerability).iter();
        positions.filter(|it| self.is_included[**it]).map(|it| &self.all[*it])
    }
}

impl StatementSource for AssetStatements {
    fn about(
        &self,
        vulnerability: &str,
        is_known: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<Statement>, StatementError> {
        let exceptions = self.exceptions_for(vulnerability).map(|it| statement(it, &self.digest));
        Ok(exceptions.chain(self.annotations.about(vulnerability, is_known)?).collect())
    }

    fn may_be_about(&self, vulnerability: &str) -> bool {
        self.exceptions_for(vulnerability).next().is_some()
            || self.annotations.may_be_about(vulnerability)
    }
}

/// Adds statements whose product is the asset with this digest.
pub(crate) fn with_own_statements(
    base: &MatchOptions,
    statements: impl StatementSource + 'static,
    digest: String,
) -> MatchOptions {
    let mut options = base.clone();
    options.vex.push(Arc::new(statements));
    options.products.push(digest);
    options
}

pub(crate) fn statement(exception: &Exception, digest: &str) -> Statement {
    let Exception { subject, reason, owner, expires_at, .. } = exception;
    let until = expires_at.map(|end| end.to_string());
    let until = until.and_then(|end| Some(format!(" until {}", end.split('T').next()?)));
    let package = Some(subject.package.clone()).filter(|package| !package.is_empty());
    Statement {
        vulnerabilities: vec![subject.vulnerability.clone()],
        products: vec![digest.to_owned()],
        subcomponents: package.into_iter().collect(),
        status: Status::Accepted,
        justification: String::new(),
        text: format!("accepted by {owner}{}: {reason}", until.unwrap_or_default()),
        author: owner.clone(),
        document: String::new(),
        at: Some(exception.created_at),
    }
}
