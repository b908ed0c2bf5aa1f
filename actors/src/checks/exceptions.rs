//! Converts exceptions to statements, which the matcher applies along with those from VEX
//! documents.

use crate::checks::annotations;
use crate::checks::vex::Statements;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::vex::{Statement, StatementSource, Status};
use kedge_matcher::MatchOptions;
use kedge_model::exception::{Exception, Scope};
use kedge_model::image::Image;
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::tokens::AccountName;
use kedge_state::tag;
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

/// Returns true if the image is in the scope.
pub(crate) fn is_within(shared: &Shared, scope: &Scope, image: &Image) -> Result<bool, Fault> {
    match scope {
        Scope::Account => Ok(true),
        Scope::Image(digest) => Ok(*digest == image.digest),
        Scope::Repository(full_name) => {
            let is_there = |seen: &kedge_model::image::ImageTag| {
                full_name
                    .strip_prefix(&seen.registry)
                    .and_then(|rest| rest.strip_prefix('/'))
                    .is_some_and(|repository| repository == seen.repository)
            };
            if image.tags.iter().any(is_there) {
                return Ok(true);
            }
            // An image from a list has only the tags in its own row. It can have older tags only if
            // that row is full.
            if image.tags.len() != IMAGE_TAGS_MAX {
                return Ok(false);
            }
            let older = shared.handle.read(|view| tag::older_tags(view, image))?;
            Ok(older.iter().any(is_there))
        }
    }
}

/// Adds an image's annotations, and the exceptions that cover it, to its statements.
pub(crate) fn add_to_statements(
    shared: &Shared,
    base: Arc<Statements>,
    image: &Image,
) -> Result<Arc<Statements>, Fault> {
    let mut own = Vec::new();
    for exception in of_account(shared, &image.account)? {
        if is_within(shared, &exception.subject.scope, image)? {
            own.push(exception);
        }
    }
    let noted = annotations::of_image(shared, image)?;
    if own.is_empty() && noted.is_empty() {
        return Ok(base);
    }
    let digest = image.digest.to_string();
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
    let mut vex = base.options.vex.clone();
    vex.push(Arc::new(statements) as Arc<dyn StatementSource>);
    let mut products = base.options.products.clone();
    products.push(digest);
    let options = MatchOptions { vex, products, ..base.options.clone() };
    Ok(Arc::new(base.with(Digest::of(named.as_bytes()).hex(), options)))
}

fn statement(exception: &Exception, digest: &str) -> Statement {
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
