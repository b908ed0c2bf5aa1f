//! Converts each kind of waiver to a row of the list.

use super::{allowlists, approval};
use crate::Context;
use crate::error::AppError;
use crate::findings::decisions::is_within;
use crate::identity::Identity;
use kedge_actors::checks::names::ImageNames;
use kedge_api::kedge::waivers as api;
use kedge_api::kedge::waivers::{Waiver, WaiverKind, WaiverRequest, WaiverStatus};
use kedge_artifact::attestation::SigningMethod;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::Status as VexStatus;
use kedge_model::annotation::Annotation;
use kedge_model::correction::Correction;
use kedge_model::decision::{Action, Decision, Scope, Status};
use kedge_model::exception::{self, Exception};
use kedge_model::permission::Permission;
use kedge_model::signature::TrustedSigner;
use kedge_model::tokens::AccountName;
use kedge_model::vex::VexDocument;
use kedge_model::waiver::{Cause, FactChange, Review, WaiverId};
use kedge_policy::waivers::AllowlistEntry;
use kedge_state::View;
use kedge_state::row::StateError;
use kedge_state::{annotation, correction, decision, image, signature, vex};

/// Number of vulnerabilities, teams or assets that a text names.
const NAMES_MAX: usize = 3;

pub(super) const ACCOUNT: &str = "all assets";

pub(super) struct Row {
    pub(super) id: WaiverId,
    pub(super) waiver: Waiver,
    pub(super) source: Source,
    /// False if the waiver hides findings that are not in the findings list, such as licenses.
    pub(super) is_countable: bool,
}

/// The stored form of the waivers whose row is not enough to count or change them.
pub(super) enum Source {
    Decision(Box<Decision>),
    Exception(Box<Exception>),
    Annotation(Box<Annotation>),
    Correction(Box<Correction>),
    Allowlist(AllowlistEntry),
    /// A document that awaits approval.
    HeldVex(Box<VexDocument>),
    Other,
}

impl Row {
    /// Returns an active row without texts.
    pub(super) fn new(id: WaiverId, effect: &str, created_at: Timestamp) -> Self {
        let kind = match id {
            WaiverId::Decision(_) => WaiverKind::Decision,
            WaiverId::Exception(_) => WaiverKind::Exception,
            WaiverId::Annotation(..) => WaiverKind::Annotation,
            WaiverId::Vex(_) => WaiverKind::Vex,
            WaiverId::Allowlist(_) => WaiverKind::Allowlist,
            WaiverId::Correction(_) => WaiverKind::Correction,
            WaiverId::Signer(_) => WaiverKind::Signer,
            WaiverId::Sbom(_) => WaiverKind::Sbom,
        };
        let waiver = Waiver {
            id: id.to_string(),
            kind,
            status: WaiverStatus::Active,
            subject: String::new(),
            effect: effect.to_owned(),
            scope: ACCOUNT.to_owned(),
            author: String::new(),
            reason: String::new(),
            created_at,
            expires_at: None,
            renewable: false,
            finding_count: None,
            exploited_count: None,
            filter: None,
            request: None,
            review: None,
        };
        Self { id, waiver, source: Source::Other, is_countable: true }
    }

    pub(super) fn set_expiry(&mut self, expires_at: Option<Timestamp>, now: Timestamp) {
        self.waiver.renewable = true;
        self.waiver.expires_at = expires_at;
        if expires_at.is_some_and(|end| end <= now) {
            self.waiver.status = WaiverStatus::Expired;
        }
    }
}

/// Returns the waivers that the caller may see, and a warning about those that it may not.
pub(super) async fn visible(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
) -> Result<(Vec<Row>, Vec<String>), AppError> {
    let teams = cx.team_limit(caller, permission)?;
    let is_limited = teams.is_some();
    let account = caller.account.clone();
    let now = cx.now();

    let read = move |view: &dyn View| {
        let decisions =
            decision::list(view, &account)?.into_iter().filter(|it| is_within(it, &teams));
        let mut rows: Vec<Row> = decisions.filter_map(|it| of_decision(it, now)).collect();
        if !is_limited {
            rows.extend(of_account(view, &account, now)?);
            approval::add_requests(view, &account, &mut rows)?;
        }

        for review in kedge_state::waiver::reviews(view, &account)? {
            let is_own = |row: &&mut Row| {
                row.id == review.waiver && row.waiver.status == WaiverStatus::Active
            };
            if let Some(row) = rows.iter_mut().find(is_own) {
                row.waiver.review = Some(to_review(review));
            }
        }
        Ok::<_, StateError>(rows)
    };
    let mut rows = cx.read_blocking(move |handle| handle.read(read)).await?;
    if is_limited {
        let text =
            "Your role is limited to teams, so the list has only the decisions of those teams.";
        return Ok((rows, vec![text.to_owned()]));
    }

    let mut warnings = Vec::new();
    if cx.allow(caller, Permission::GetPolicy).is_ok() {
        match allowlists::rows(cx, &caller.account).await {
            Err(AppError::Fault(fault)) if fault.is_lost_document() => {
                warnings.push("Allowlists are omitted: the active policy is lost.".to_owned());
            }
            listed => rows.extend(listed?),
        }
    } else {
        rows.retain(|row| row.waiver.kind != WaiverKind::Signer || row.waiver.request.is_some());
        warnings.push("Allowlists and signers are omitted: they require getPolicy.".to_owned());
    }
    if cx.allow(caller, Permission::GetCorrection).is_err() {
        rows.retain(|row| {
            row.waiver.kind != WaiverKind::Correction || row.waiver.request.is_some()
        });
        warnings.push("Corrections are omitted: they require getCorrection.".to_owned());
    }
    Ok((rows, warnings))
}

/// Keeps the rows with the lowercase text. A complete ID selects only its own row.
pub(super) async fn with_text(
    cx: &Context,
    mut rows: Vec<Row>,
    text: &str,
) -> Result<Vec<Row>, AppError> {
    if let Some(position) = rows.iter().position(|row| row.waiver.id.to_lowercase() == text) {
        return Ok(vec![rows.swap_remove(position)]);
    }

    let has_text = |own: &String| own.to_lowercase().contains(text);
    let mut found = Vec::new();
    for row in rows {
        let Waiver { subject, scope, author, reason, .. } = &row.waiver;
        let mut is_match = [subject, scope, author, reason].into_iter().any(has_text);

        if let (false, Source::Decision(decision)) = (is_match, &row.source) {
            let summary = &decision.summary;
            is_match = summary.vulnerabilities.iter().chain(&summary.assets).any(has_text);
            if !is_match && summary.vulnerability_count > summary.vulnerabilities.len() as u64 {
                is_match = cx
                    .system()
                    .estate()
                    .load_coverage(decision)
                    .await?
                    .vulnerabilities()
                    .any(has_text);
            }
        }
        found.extend(is_match.then_some(row));
    }
    Ok(found)
}

fn of_account(
    view: &dyn View,
    account: &AccountName,
    now: Timestamp,
) -> Result<Vec<Row>, StateError> {
    let mut rows = Vec::new();
    for exception in kedge_state::exception::list(view, account)? {
        rows.push(of_exception(view, exception, now)?);
    }
    for annotation in annotation::of_account(view, account)? {
        rows.extend(of_annotation(view, annotation, now)?);
    }

    rows.extend(vex::list(view, account)?.iter().map(of_vex));
    rows.extend(correction::list(view, account)?.iter().map(of_correction));

    let signers = signature::signers(view, account)?.into_iter();
    let for_vex = signers.filter(|signer| signature::is_trusted_for_vex(signer.kinds.as_ref()));
    rows.extend(for_vex.map(|signer| of_signer(&signer.row)));
    Ok(rows)
}

fn listed<'a>(names: impl IntoIterator<Item = &'a str>, count: u64) -> String {
    let names: Vec<&str> = names.into_iter().take(NAMES_MAX).collect();
    match count.saturating_sub(names.len() as u64) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

pub(super) fn image_name(
    view: &dyn View,
    account: &AccountName,
    digest: &Digest,
) -> Result<String, StateError> {
    let names =
        image::brief(view, account, digest)?.map(|it| ImageNames::read(view, &it)).transpose()?;
    let name = names.as_ref().and_then(|names| names.as_names().display());
    Ok(format!("image {}", name.map_or_else(|| digest.to_string(), str::to_owned)))
}

fn decision_scope(decision: &Decision) -> String {
    let summary = &decision.summary;
    let assets = summary.assets.iter().map(String::as_str);
    match decision.scope {
        Scope::Account => ACCOUNT.to_owned(),
        Scope::Asset => format!("only {}", listed(assets, summary.asset_count)),
        Scope::Team => {
            let teams = summary.teams.iter().map(String::as_str);
            format!("team {}", listed(teams, summary.teams.len() as u64))
        }
        Scope::Repository => {
            let mut names: Vec<&str> = assets.map(repository_of).collect();
            names.dedup();

            // The summary names only the first assets.
            let text = listed(names.iter().copied(), names.len() as u64);
            let is_partial = summary.asset_count > summary.assets.len() as u64;
            format!("repository {text}{}", if is_partial { ", at least" } else { "" })
        }
    }
}

fn repository_of(asset: &str) -> &str {
    let source = asset.rsplit_once('@').map(|(source, _)| source);
    source.unwrap_or_else(|| kedge_actors::checks::names::repository_part(asset))
}

fn of_decision(decision: Decision, now: Timestamp) -> Option<Row> {
    let effect = match decision.action {
        Action::Accept => "accepted",
        Action::NotAffected(_) => "not affected",
        Action::Assign(_) | Action::Ticket(_) => return None,
    };
    let status = match decision.status_at(now) {
        Status::Active => WaiverStatus::Active,
        Status::Pending => WaiverStatus::Pending,
        Status::Expired => WaiverStatus::Expired,
        Status::Rejected | Status::Revoked => return None,
    };

    let request = decision.request.as_ref().map(|request| {
        let end = request
            .terms
            .expires_at
            .map_or("without an expiry".to_owned(), |at| format!("until {at}"));
        WaiverRequest {
            revision: decision.revision.to_string(),
            by: request.by.clone(),
            description: format!("{effect} {end}: {}", request.terms.reason),
            has_document: false,
        }
    });

    let row = Row::new(WaiverId::Decision(decision.id), effect, decision.created_at);
    let ids = decision.summary.vulnerabilities.iter().map(String::as_str);
    let waiver = Waiver {
        status,
        subject: listed(ids, decision.summary.vulnerability_count),
        scope: decision_scope(&decision),
        author: decision.created_by.clone(),
        reason: decision.terms.reason.clone(),
        expires_at: decision.terms.expires_at,
        renewable: true,
        request,
        ..row.waiver
    };
    Some(Row { waiver, source: Source::Decision(Box::new(decision)), ..row })
}

fn in_package(vulnerability: &str, package: &str) -> String {
    if package.is_empty() {
        vulnerability.to_owned()
    } else {
        format!("{vulnerability} in {package}")
    }
}

fn of_exception(view: &dyn View, exception: Exception, now: Timestamp) -> Result<Row, StateError> {
    let mut row =
        Row::new(WaiverId::Exception(exception.id.clone()), "accepted", exception.created_at);
    row.set_expiry(exception.expires_at, now);

    let subject = &exception.subject;
    row.waiver.subject = in_package(&subject.vulnerability, &subject.package);
    row.waiver.scope = match &subject.scope {
        exception::Scope::Account => ACCOUNT.to_owned(),
        exception::Scope::Repository(name) => {
            format!("repository {}", name.trim_start_matches('/'))
        }
        exception::Scope::Image(digest) => image_name(view, &exception.account, digest)?,
    };
    row.waiver.author.clone_from(&exception.created_by);
    row.waiver.reason.clone_from(&exception.reason);
    Ok(Row { source: Source::Exception(Box::new(exception)), ..row })
}

/// Returns `None` for an annotation that leaves its findings open.
fn of_annotation(
    view: &dyn View,
    annotation: Annotation,
    now: Timestamp,
) -> Result<Option<Row>, StateError> {
    let Annotation { account, digest, subject, said, .. } = &annotation;
    let effect = match said.status {
        VexStatus::NotAffected => "not affected",
        VexStatus::Fixed => "fixed",
        VexStatus::Affected | VexStatus::UnderInvestigation | VexStatus::Accepted => {
            return Ok(None);
        }
    };

    let mut row =
        Row::new(WaiverId::Annotation(*digest, annotation.id()), effect, annotation.updated_at);
    row.set_expiry(annotation.expires_at, now);

    let texts = [&said.notes, &said.impact, &said.details, &said.justification];
    let package = subject.package.as_ref().map_or("", |package| &package.name);
    row.waiver.subject = in_package(&subject.vulnerability, package);
    row.waiver.scope = image_name(view, account, digest)?;
    row.waiver.author.clone_from(&annotation.author);
    row.waiver.reason =
        texts.into_iter().find(|text| !text.is_empty()).cloned().unwrap_or_default();
    Ok(Some(Row { source: Source::Annotation(Box::new(annotation)), ..row }))
}

pub(super) fn of_vex(document: &VexDocument) -> Row {
    let mut row =
        Row::new(WaiverId::Vex(document.name.clone()), "not affected", document.last_updated);
    let noun = if document.statement_count == 1 { "statement" } else { "statements" };
    let author = if document.author.is_empty() { "an unnamed author" } else { &document.author };

    row.waiver.subject = format!("VEX document {}", document.name);
    "the products that it names".clone_into(&mut row.waiver.scope);
    row.waiver.author.clone_from(&document.added_by);
    row.waiver.reason = format!("{} {noun} by {author}", document.statement_count);
    row
}

pub(super) fn of_correction(correction: &Correction) -> Row {
    let mut row =
        Row::new(WaiverId::Correction(correction.id()), "corrected", correction.last_updated);
    let pairs = |fields: &[(String, String)]| {
        fields.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(", ")
    };

    let rule = &correction.rule;
    row.waiver.subject =
        format!("{} package with {} gets {}", rule.kind, pairs(&rule.fields), pairs(&rule.replace));
    row.waiver.author.clone_from(&correction.author);
    row.waiver.reason.clone_from(&rule.description);
    Row { source: Source::Correction(Box::new(correction.clone())), ..row }
}

pub(super) fn of_signer(signer: &TrustedSigner) -> Row {
    let mut row =
        Row::new(WaiverId::Signer(signer.name.clone()), "not affected", signer.last_updated);
    row.waiver.subject = format!("VEX documents signed by {}", signer.name);
    "the images that they are attached to".clone_into(&mut row.waiver.scope);
    row.waiver.author.clone_from(&signer.updated_by);
    row.waiver.reason = match &signer.method {
        SigningMethod::Key { public_key, .. } => {
            match kedge_signature::key_fingerprint(public_key) {
                Ok(fingerprint) => format!("trusted key {fingerprint}"),
                Err(_) => "trusted key".to_owned(),
            }
        }
        SigningMethod::Keyless { issuer, identity } => {
            format!("trusted identity {identity} of {issuer}")
        }
    };
    row
}

pub(in crate::findings) fn to_review(review: Review) -> api::WaiverReview {
    let mut changes = Vec::new();
    let mut renames = Vec::new();
    let mut exposed = Vec::new();

    for FactChange { cause, vulnerability } in review.changes {
        let cause = match cause {
            Cause::Malicious => api::ReviewCause::Malicious,
            Cause::Exploited => api::ReviewCause::Exploited,
            Cause::HigherSeverity => api::ReviewCause::HigherSeverity,
            Cause::FirstFix => api::ReviewCause::FirstFix,
            Cause::Exposed => {
                exposed.push(vulnerability);
                continue;
            }
            Cause::Renamed { from, to } => {
                renames.push(api::PackageRename { vulnerability, from, to });
                continue;
            }
        };
        changes.push(api::FactChange { vulnerability, cause });
    }
    api::WaiverReview { since: review.since, changes, renames, exposed, teams: review.teams }
}
