//! Converts exceptions to statements, which the matcher applies along with those from VEX
//! documents.

use crate::checks::vex::Statements;
use crate::checks::{annotations, names};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::vex::{Statement, StatementSource, Status};
use kedge_assess::Name;
use kedge_matcher::MatchOptions;
use kedge_model::asset::StoredAsset;
use kedge_model::exception::{Exception, Scope};
use kedge_model::tokens::AccountName;
use std::fmt::Write as _;
use std::sync::Arc;

/// Returns the account's exceptions that are currently in effect.
pub(crate) fn of_account(shared: &Shared, account: &AccountName) -> Result<Vec<Exception>, Fault> {
    let now = shared.now();
    let mut all = shared.handle.read(|view| kedge_state::exception::list(view, account))?;
    all.retain(|exception| exception.is_active_at(now));
    Ok(all)
}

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

/// Returns true if the scope includes the asset under any name that it has had.
pub(crate) fn is_within(
    shared: &Shared,
    scope: &Scope,
    asset: &dyn StoredAsset,
) -> Result<bool, Fault> {
    let digest = asset.digest();
    let names = shared.handle.read(|view| names::all(view, asset))?;
    let is_included = |name: &Name| includes(scope, &digest, &repository_of(name));
    Ok(names.iter().chain([&Name::default()]).any(is_included))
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
    let mut own = of_account(shared, asset.account())?;
    let repository = repository_of(name);
    own.retain(|exception| includes(&exception.subject.scope, &digest, &repository));

    let noted = annotations::of_image(shared, asset)?;
    if own.is_empty() && noted.is_empty() {
        return Ok(base);
    }

    let digest = digest.to_string();
    // The text of an exception need not be hashed, because replacing an exception creates a new
    // exception.
    let mut named = format!("{}\n{digest}", base.mark);
    for exception in &own {
        let _ = write!(named, "\n{} {}", exception.id, exception.created_at);
    }
    for annotation in &noted {
        let _ = write!(named, "\n{} {}", annotation.id(), annotation.updated_at);
    }
    let noted = noted.iter().map(|it| annotations::statement(it, &digest));
    let statements: Vec<Statement> =
        own.iter().map(|it| statement(it, &digest)).chain(noted).collect();
    let options = with_own_statements(&base.options, statements, digest);
    Ok(Arc::new(base.with(Digest::of(named.as_bytes()).hex(), options)))
}

/// Adds statements whose product is the asset with this digest.
pub(crate) fn with_own_statements(
    base: &MatchOptions,
    statements: Vec<Statement>,
    digest: String,
) -> MatchOptions {
    let mut options = base.clone();
    options.vex.push(Arc::new(statements) as Arc<dyn StatementSource>);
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
