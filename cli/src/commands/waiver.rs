//! `kedgectl waiver`: lists, renews, revokes and approves everything that hides findings.

use crate::Session;
use crate::commands::decision::{Expiry, note_facts, request_facts};
use crate::commands::finding::filters::{choice, not_blank};
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, extra, spare, whole, wide};
use crate::output::pretty;
use crate::output::table::{Cell, Tone};
use crate::text;
use crate::ui::Ui;
use clap::{Args, Subcommand};
use kedge_api::kedge::decisions::GetDecision;
use kedge_api::kedge::waivers::{
    GetWaiver, GetWaiverDocument, ListWaivers, ListWaiversQuery, RenewRequest, RenewWaiver,
    ReviewWaiver, RevokeWaiver, WAIVER_PAGE_MAX, Waiver, WaiverKind, WaiverReview,
    WaiverReviewRequest, WaiverStatus,
};
use kedge_client::Client;

const KINDS: &[&str] =
    &["decision", "exception", "annotation", "vex", "signer", "allowlist", "correction", "sbom"];

/// List, renew and revoke everything that hides findings
#[derive(Debug, Subcommand)]
pub(crate) enum WaiverCommand {
    /// List decisions, exceptions, annotations, VEX documents, allowlist items and corrections
    List(ListArgs),
    /// Show a waiver
    Get(IdArgs),
    /// Print the VEX document or the packages of the SBOM that awaits approval
    Document {
        /// Waiver ID, as shown by 'waiver list'
        id: String,
    },
    /// Set a new expiry, which also completes a review
    Renew(RenewArgs),
    /// Approve another user's request
    Approve(ReviewArgs),
    /// Reject a request
    Reject(ReviewArgs),
    /// Revoke a waiver, which reopens its findings, or withdraw a request
    Revoke {
        /// Waiver ID, as shown by 'waiver list'
        id: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Match an ID, or any part of the vulnerabilities, scope, author or reason
    #[arg(value_name = "TEXT", value_parser = not_blank)]
    text: Option<String>,
    /// Filter by kind
    #[arg(long, value_name = "KIND", value_parser = choice::<WaiverKind>(KINDS))]
    kind: Option<WaiverKind>,
    /// Filter by status; pending includes changes that await approval
    #[arg(long, value_name = "STATUS", value_parser = choice::<WaiverStatus>(&["active", "pending", "expired"]))]
    status: Option<WaiverStatus>,
    /// Select only accepted risks whose facts have changed
    #[arg(long)]
    needs_review: bool,
    /// Maximum number of waivers
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct IdArgs {
    /// Waiver ID, as shown by 'waiver list'
    id: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct RenewArgs {
    /// New expiry: 30d or 90d from now, 2030-06-30, an RFC 3339 time or never
    #[arg(long, value_name = "TIME", value_parser = Expiry::parse)]
    expires: Expiry,
    /// New reason (default: unchanged)
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    reason: Option<String>,
    #[command(flatten)]
    waiver: IdArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReviewArgs {
    /// Waiver ID, as shown by 'waiver list'
    id: String,
    /// Comment for the history
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
    /// Fail unless the request still has this revision, as shown by 'waiver get'. Required to
    /// approve a document
    #[arg(long, value_name = "REVISION")]
    revision: Option<String>,
}

pub(crate) async fn run(session: &Session, command: WaiverCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        WaiverCommand::List(args) => list(session, &client, args).await?,
        WaiverCommand::Get(IdArgs { id, output }) => {
            let waiver = client.call(GetWaiver { waiver: id }).await?;
            let facts = facts_with_preview(&client, &waiver).await?;
            output.object(session.out, "Waiver", &waiver, facts)?;
        }
        WaiverCommand::Document { id } => document(session, &client, id).await?,
        WaiverCommand::Renew(args) => renew(session, &client, args).await?,
        WaiverCommand::Approve(args) => review(session, &client, args, true).await?,
        WaiverCommand::Reject(args) => review(session, &client, args, false).await?,
        WaiverCommand::Revoke { id } => {
            let waiver = client.call(GetWaiver { waiver: id }).await?;
            note_facts(session.ui, &facts(&waiver));
            session.confirm(&format!("revoke {}?", waiver.id))?;

            client.send(RevokeWaiver { waiver: waiver.id.clone() }).await?;
            session.ui.note(&format!("revoked {}", waiver.id));
        }
    }
    Ok(Exit::Ok)
}

/// Warns if the node holds a change for approval. `waiver` is the ID from its response.
pub(crate) fn warn_if_pending(ui: Ui, waiver: Option<&str>) {
    if let Some(id) = waiver {
        let command = format!("kedgectl waiver approve {}", text::shell(id));
        ui.warn(&format!(
            "the change awaits approval and has no effect yet; another user must run '{command}'"
        ));
    }
}

async fn list(session: &Session, client: &Client, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { text, kind, status, needs_review, limit, output } = args;
    let limit = limit as usize;
    let request = |offset: usize| {
        let query = ListWaiversQuery {
            kind,
            status,
            needs_review: needs_review.then_some(true),
            text: text.clone(),
            offset: Some(offset),
            limit: Some((limit - offset).min(WAIVER_PAGE_MAX)),
        };
        client.call(ListWaivers { query })
    };

    let mut all = request(0).await?;
    while all.waivers.len() < all.total.min(limit) {
        let page = request(all.waivers.len()).await?;
        super::asset::note_change(&mut all.warnings, page.total != all.total);
        if page.waivers.is_empty() {
            break;
        }
        all.waivers.extend(page.waivers);
    }

    output.list_in(session.out, "WaiverList", &all, &all.waivers, &columns())?;
    for waiver in &all.waivers {
        if let Some(review) = &waiver.review {
            session.ui.warn(&format!("review {}: {}", waiver.id, review.summary()));
        }
    }
    super::asset::report(session.ui, all.waivers.len(), all.total as u64, &all.warnings);
    Ok(())
}

async fn document(session: &Session, client: &Client, id: String) -> Result<(), Failure> {
    // Read first, so that a concurrent change makes the revision too old and not too new.
    let known = client.call(GetWaiver { waiver: id }).await?;
    let document = client.call(GetWaiverDocument { waiver: known.id.clone() }).await?;
    session.out.print(&pretty(&document)?)?;

    if let Some(request) = &known.request {
        let id = text::shell(&known.id);
        let command = format!("kedgectl waiver approve {id} --revision {}", request.revision);
        session.ui.note(&format!("to approve this document, run '{command}'"));
    }
    Ok(())
}

async fn renew(session: &Session, client: &Client, args: RenewArgs) -> Result<(), Failure> {
    let RenewArgs { expires, reason, waiver: IdArgs { id, output } } = args;
    let known = client.call(GetWaiver { waiver: id }).await?;
    note_facts(session.ui, &facts(&known));
    let end = expires.0.as_ref().map_or("without an expiry".into(), |end| format!("until {end}"));
    session.confirm(&format!("renew {} {end}?", known.id))?;

    let body = RenewRequest { expires_at: expires.0, reason };
    let renewed = client.call(RenewWaiver { waiver: known.id, body }).await?;
    if !output.is_plain() {
        output.object(session.out, "Waiver", &renewed, facts(&renewed))?;
    }
    match renewed.request {
        Some(_) => warn_if_pending(session.ui, Some(&renewed.id)),
        None => session.ui.note(&format!("renewed {} {end}", renewed.id)),
    }
    Ok(())
}

async fn review(
    session: &Session,
    client: &Client,
    ReviewArgs { id, comment, revision }: ReviewArgs,
    approve: bool,
) -> Result<(), Failure> {
    let known = client.call(GetWaiver { waiver: id }).await?;
    let Some(request) = &known.request else {
        return Err(Failure::error(format!("{} has no pending request", known.id))
            .hint("list the requests with 'kedgectl waiver list --status pending'"));
    };

    // The requester can replace a document after the approver has read it.
    if approve && request.has_document && revision.is_none() {
        let command = format!("kedgectl waiver document {}", text::shell(&known.id));
        return Err(Failure::usage(format!("approving {} requires --revision", known.id))
            .hint(format!("read the document with '{command}', which also prints its revision")));
    }

    note_facts(session.ui, &facts_with_preview(client, &known).await?);
    let (verb, done) = if approve { ("approve", "approved") } else { ("reject", "rejected") };
    let subject = format!("the request of {} for {}", request.by, known.id);
    session.confirm(&format!("{verb} {subject}?"))?;

    let revision = revision.unwrap_or_else(|| request.revision.clone());
    let body = WaiverReviewRequest { revision, approve, comment: comment.unwrap_or_default() };
    client.send(ReviewWaiver { waiver: known.id.clone(), body }).await?;
    session.ui.note(&format!("{done} {subject}"));
    Ok(())
}

/// For a decision that awaits approval, adds the preview that its requester saw.
async fn facts_with_preview(
    client: &Client,
    row: &Waiver,
) -> Result<Vec<(&'static str, Cell)>, Failure> {
    let mut facts = facts(row);

    let decision = row.id.strip_prefix("decision:").and_then(|id| id.parse().ok());
    if let Some(id) = decision.filter(|_| row.request.is_some()) {
        facts.extend(request_facts(&client.call(GetDecision { id }).await?));
    }
    Ok(facts)
}

fn facts(row: &Waiver) -> Vec<(&'static str, Cell)> {
    let mut facts = vec![
        ("id", row.id.as_str().into()),
        ("status", status(row)),
        ("subject", row.subject.as_str().into()),
        ("effect", row.effect.as_str().into()),
        ("scope", row.scope.as_str().into()),
        ("author", row.author.as_str().into()),
        ("reason", row.reason.as_str().into()),
        ("created", row.created_at.to_string().into()),
        ("expires", text::time_or(row.expires_at, "never").into()),
        ("findings", findings(row)),
        ("exploited", exploited(row)),
        ("review", review_text(row)),
    ];

    if let Some(request) = &row.request {
        let text = format!("by {}: {}", request.by, request.description);
        facts.push(("pending request", text.into()));
        facts.push(("revision", request.revision.as_str().into()));
        if request.has_document {
            let command = format!("kedgectl waiver document {}", text::shell(&row.id));
            facts.push(("document", command.into()));
        }
    }
    facts
}

fn status(row: &Waiver) -> Cell {
    match row.status {
        WaiverStatus::Pending => Cell::toned("pending", Tone::Warn),
        WaiverStatus::Active | WaiverStatus::Expired if row.request.is_some() => {
            Cell::toned(format!("{}, change pending", row.status.as_str()), Tone::Warn)
        }
        WaiverStatus::Active if row.review.is_some() => Cell::toned("needs review", Tone::Bad),
        WaiverStatus::Active => Cell::toned("active", Tone::Good),
        WaiverStatus::Expired => Cell::toned("expired", Tone::Dim),
    }
}

fn findings(row: &Waiver) -> Cell {
    row.finding_count.map_or_else(|| "unknown".to_owned(), |count| count.to_string()).into()
}

fn exploited(row: &Waiver) -> Cell {
    super::asset::count(row.exploited_count, Tone::Bad)
}

fn review_text(row: &Waiver) -> Cell {
    row.review.as_ref().map(WaiverReview::summary).unwrap_or_default().into()
}

fn columns() -> [Column<Waiver>; 11] {
    [
        whole("ID", |row| row.id.as_str().into()),
        whole("STATUS", status),
        column("SUBJECT", |row| row.subject.as_str().into()),
        spare("SCOPE", |row| row.scope.as_str().into()),
        whole("FINDINGS", findings),
        spare("AUTHOR", |row| row.author.as_str().into()),
        whole("EXPIRES", |row| row.expires_at.map_or_else(|| "never".into(), text::date).into()),
        extra("REASON", |row| row.reason.as_str().into()),
        wide("EFFECT", |row| row.effect.as_str().into()),
        wide("EXPLOITED", exploited),
        wide("REVIEW", review_text),
    ]
}
