//! `kedgectl policy preview`: shows how a policy would change the verdicts of all images.

use crate::Session;
use crate::exit::Failure;
use crate::output::list::{ListOutput, column, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use clap::Args;
use kedge_api::anchore::images::VerdictAction;
use kedge_api::kedge::policies::{
    PolicyPreview, PreviewPolicy, PreviewRequest, VerdictCause, VerdictChange,
};
use kedge_client::{Client, Request};
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct PreviewArgs {
    /// Policy file, or - for standard input
    #[arg(required_unless_present = "id")]
    file: Option<PathBuf>,
    /// Preview a stored policy instead of a file
    #[arg(long, value_name = "ID", conflicts_with = "file")]
    id: Option<String>,
    /// Compare with this policy instead of the active one
    #[arg(long = "with", value_name = "ID")]
    compare_with: Option<String>,
    /// Filter by new verdict: stop, warn, go
    #[arg(long, value_parser = verdict)]
    verdict: Option<VerdictAction>,
    /// Show at most this many images
    #[arg(long, default_value_t = 100)]
    limit: usize,
    #[command(flatten)]
    output: ListOutput,
}

fn verdict(text: &str) -> Result<VerdictAction, String> {
    match text.to_ascii_lowercase().as_str() {
        "stop" => Ok(VerdictAction::Stop),
        "warn" => Ok(VerdictAction::Warn),
        "go" => Ok(VerdictAction::Go),
        _ => Err("expected stop, warn or go".to_owned()),
    }
}

const fn word(action: VerdictAction) -> (&'static str, Tone) {
    match action {
        VerdictAction::Stop => ("stop", Tone::Bad),
        VerdictAction::Warn => ("warn", Tone::Warn),
        VerdictAction::Go => ("go", Tone::Good),
    }
}

fn cause(change: &VerdictChange) -> Cell {
    let describe = |cause: &VerdictCause| match cause.message.as_str() {
        "" => cause.gate.clone(),
        message => message.to_owned(),
    };
    change.causes.first().map(describe).unwrap_or_default().into()
}

fn rules(change: &VerdictChange) -> Cell {
    let rules = change.causes.iter().map(|cause| match cause.trigger.as_str() {
        "" => format!("{} {}", cause.gate, cause.rule_id),
        trigger => format!("{} ({}/{trigger})", cause.rule_id, cause.gate),
    });
    rules.collect::<Vec<_>>().join(", ").into()
}

async fn send(client: &Client, body: &PreviewRequest) -> Result<PolicyPreview, Failure> {
    let request = Request::new(PreviewPolicy {}).with_json(body)?;
    Ok(client.json(&client.fetch(request).await?.bytes)?)
}

pub(crate) async fn run(session: &Session, args: PreviewArgs) -> Result<(), Failure> {
    let policy = args.file.as_deref().map(super::raw).transpose()?;
    let mut request = PreviewRequest {
        policy,
        policy_id: args.id,
        compare_with: args.compare_with,
        verdict: args.verdict,
        limit: Some(args.limit),
        after: None,
    };
    let client = session.client()?;
    let first = send(&client, &request).await;
    let mut preview = first.map_err(|failure| match failure.code.as_deref() {
        Some("policy_invalid") => failure.hint("list all errors with 'kedgectl policy lint FILE'"),
        _ => failure,
    })?;
    while preview.changes.len() < args.limit && preview.next.is_some() {
        request.after = preview.next.take();
        request.limit = Some(args.limit - preview.changes.len());
        let more = send(&client, &request).await?;
        preview.changes.extend(more.changes);
        preview.next = more.next;
    }
    let columns = [
        column("IMAGE", |row: &VerdictChange| row.tag.as_str().into()),
        whole("NOW", |row: &VerdictChange| word(row.before).0.into()),
        whole("THEN", |row: &VerdictChange| {
            let (text, tone) = word(row.after);
            Cell::toned(text, tone)
        }),
        wraps("BECAUSE", cause),
        wide("RULES", rules),
        wide("DIGEST", |row: &VerdictChange| row.image_digest.to_string().into()),
    ];
    args.output.list_in(session.out, "PolicyPreview", &preview, &preview.changes, &columns)?;
    print_summary(session, &preview);
    Ok(())
}

/// Prints the totals and warns about images that were not evaluated.
fn print_summary(session: &Session, preview: &PolicyPreview) {
    for warning in &preview.warnings {
        session.ui.warn(warning);
    }
    let (newly, seen) = (preview.newly, &preview.looked_at);
    session.ui.note(&format!(
        "{} of {} evaluated: {} newly stop, {} newly warn, {} newly go, {} unchanged",
        seen.looked_at,
        crate::text::count_u64(seen.images, "image"),
        newly.stop,
        newly.warn,
        newly.go,
        newly.unchanged
    ));
    for left_out in &seen.not_looked_at {
        let hint = match left_out.reason.as_str() {
            "out_of_time" => "; run the command again to continue",
            _ => "",
        };
        session.ui.warn(&format!(
            "{} not evaluated ({}), for example {}{hint}",
            crate::text::count_u64(left_out.images, "image"),
            left_out.reason,
            left_out.example
        ));
    }
    if seen.incomplete > 0 {
        session.ui.warn(&format!(
            "the policy cannot be evaluated completely for {}",
            crate::text::count_u64(seen.incomplete, "image")
        ));
    }
    if preview.next.is_some() {
        session.ui.note("more changes are available; raise --limit");
    }
}
