//! `kedgectl lifecycle retention`.

use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, whole};
use crate::{Session, text};
use clap::Args;
use kedge_api::kedge::retention::{
    ExpiredObject, GetLifecycleRetention, LifecycleRetention, PreviewLifecycleRetention,
    SetLifecycleRetention,
};
use kedge_client::Client;

/// Show or change the retention of sources, application versions and expired exceptions
#[derive(Debug, Args)]
pub(crate) struct RetentionArgs {
    /// Keep this many revisions of each source repository or uploaded SBOM; 0 keeps all
    #[arg(long, value_name = "COUNT")]
    source_revisions: Option<u32>,
    /// Keep this many versions of each application, and every supported one; 0 keeps all
    #[arg(long, value_name = "COUNT")]
    application_versions: Option<u32>,
    /// Delete exceptions this many days after they expire; 0 keeps all
    #[arg(long, value_name = "DAYS")]
    expired_exception_days: Option<u32>,
    /// List the objects that would be deleted, without saving the settings
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn run(
    session: &Session,
    client: &Client,
    args: RetentionArgs,
) -> Result<(), Failure> {
    let stored = client.call(GetLifecycleRetention {}).await?;
    let body = LifecycleRetention {
        source_revisions: args.source_revisions.unwrap_or(stored.source_revisions),
        application_versions: args.application_versions.unwrap_or(stored.application_versions),
        expired_exception_days: args
            .expired_exception_days
            .unwrap_or(stored.expired_exception_days),
    };
    if args.dry_run || body != stored {
        let preview = client.call(PreviewLifecycleRetention { body }).await?;
        let count = text::count(preview.total as usize, "object");
        if preview.in_use_count > 0 {
            session.ui.note(&format!(
                "{} would be kept for a supported release; to end its support, run 'kedgectl \
                 application version support NAME@VERSION --end'",
                text::count_u64(preview.in_use_count, "older object")
            ));
        }

        if args.dry_run {
            session.ui.note(&format!("{count} would be deleted"));
            return args.output.list(session.out, "RetentionPreview", &preview.objects, &columns());
        }
        if preview.total > 0 {
            session.confirm(&format!("Permanently delete {count}, starting within an hour?"))?;
        }
        client.send(SetLifecycleRetention { body }).await?;
    }
    let kept = |count: u32, unit: &str| match count {
        0 => "keep all".into(),
        count => format!("keep {}", text::count(count as usize, unit)).into(),
    };
    let facts = vec![
        ("Sources", kept(body.source_revisions, "revision")),
        ("Applications", kept(body.application_versions, "version")),
        ("Expired exceptions", kept(body.expired_exception_days, "day")),
    ];
    args.output.object(session.out, "LifecycleRetention", &body, facts)
}

fn columns() -> [Column<ExpiredObject>; 3] {
    [
        whole("ACCOUNT", |row| row.account.as_str().into()),
        whole("KIND", |row| row.kind.as_str().into()),
        whole("NAME", |row| row.name.as_str().into()),
    ]
}
