//! `image changes`.

use super::digest;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column};
use clap::Args;
use kedge_api::kedge::changes::{FindingChange, GetImageChanges, ImageChangesQuery, PackageChange};
use serde::Serialize;

#[derive(Debug, Args)]
pub(crate) struct ChangesArgs {
    /// Image tag or digest
    image: String,
    /// Tag or digest of the image to compare with
    #[arg(long, value_name = "IMAGE")]
    from: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Serialize)]
struct Change {
    /// `package` or `finding`.
    what: &'static str,
    change: String,
    name: String,
    from: String,
    to: String,
}

impl Change {
    fn of_package(package: PackageChange) -> Self {
        let (from, to) = (package.from.join(", "), package.to.join(", "));
        Self { what: "package", change: package.change, name: package.name, from, to }
    }

    fn of_finding(finding: FindingChange, change: &str) -> Self {
        let id = finding.cve.as_ref().unwrap_or(&finding.vulnerability);
        let name = format!("{} ({})", id, finding.severity);
        let package = format!("{} {}", finding.package, finding.version);
        let (from, to) = match change {
            "new" => (String::new(), package),
            _ => (package, String::new()),
        };
        Self { what: "finding", change: change.to_owned(), name, from, to }
    }
}

pub(crate) async fn run(session: &Session, args: ChangesArgs) -> Result<Exit, Failure> {
    let client = session.client()?;
    let (image, from) =
        (digest(session, &client, &args.image).await?, digest(session, &client, &args.from).await?);
    let query = ImageChangesQuery { from };
    let found = client.call(GetImageChanges { image_digest: image, query }).await?;
    let gaps = if found.gone_findings.is_empty() { Vec::new() } else { found.new_gaps };

    let new = found.new_findings.into_iter().map(|it| Change::of_finding(it, "new"));
    let gone = found.gone_findings.into_iter().map(|it| Change::of_finding(it, "gone"));
    let packages = found.packages.into_iter().map(Change::of_package);
    let rows: Vec<Change> = new.chain(gone).chain(packages).collect();
    let columns = [
        column("WHAT", |row: &Change| row.what.into()),
        column("CHANGE", |row| row.change.as_str().into()),
        column("NAME", |row| row.name.as_str().into()),
        column("FROM", |row| row.from.as_str().into()),
        column("TO", |row| row.to.as_str().into()),
    ];
    args.output.list(session.out, "ImageChangeList", &rows, &columns)?;

    for gap in gaps {
        let text = format!("findings that are gone may not be fixed; not checked: {}", gap.message);
        session.ui.warn(&text);
    }
    if rows.is_empty() {
        session.ui.note("no differences in packages or findings");
    }
    Ok(Exit::Ok)
}
