//! `db publish`: writes a signed copy of the database for other machines.

use super::shared::{failure, repository};
use super::sync::{self, Incoming};
use super::{DatabaseFlags, headline, warn_about_formats};
use crate::Session;
use crate::commands::feed::signing_key;
use crate::commands::scan::registry::RegistryFlags;
use crate::exit::{Exit, Failure};
use crate::text;
use clap::Args;
use kedge_feeds::dataset::Dataset;
use kedge_feeds::{SOURCES, Source};
use kedge_fetch::shared::{Directory, Publication};
use kedge_matcher::probes;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// Directory, or oci://REGISTRY/REPOSITORY:TAG
    place: String,
    /// Ed25519 signing key (PEM), as created by 'openssl genpkey -algorithm ed25519'
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Refuse to publish if a default feed is missing or gives a wrong result for a known vulnerability
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    registry: RegistryFlags,
    #[command(flatten)]
    database: DatabaseFlags,
}

pub(super) async fn publish(session: &Session, args: &PublishArgs) -> Result<Exit, Failure> {
    let (key, repository) = (signing_key(&args.key)?, repository(&args.place, &args.registry)?);
    if repository.is_none() && args.place.contains("://") {
        return Err(Failure::usage(
            "the destination must be a directory or oci://REGISTRY/REPOSITORY:TAG",
        ));
    }

    let dataset = args.database.open_to_share(session)?;
    warn_about_formats(session, dataset.manifest());
    if args.check {
        check(session, &dataset)?;
    }

    let store = args.database.store()?;
    let scratch = Incoming(store.scratch());
    let stage = session.ui.stage("Publishing");
    let publication = Publication::new(&dataset, &key, &scratch.0).map_err(sync::failure)?;
    for feed in &publication.left_out {
        session.ui.note(&format!("feed {} is omitted: {}", feed.name, feed.reason));
    }
    if publication.dataset.parts().is_empty() {
        return Err(Failure::error("the database has no feed whose license allows redistribution"));
    }
    let new_bytes = match repository {
        Some(repository) => repository.publish(&publication).await,
        None => Directory::publish(Path::new(&args.place), &publication),
    };
    let new = text::bytes(new_bytes.map_err(failure)?);
    let (headline, key) = (headline(publication.dataset.manifest()), key.public().id());
    stage.done("Published", &format!("{headline}; {new} new, signed with {key}"));
    Ok(Exit::Ok)
}

fn check(session: &Session, dataset: &Dataset) -> Result<(), Failure> {
    let drivers = dataset.manifest().drivers.iter();
    let complete = drivers.filter(|driver| !dataset.manifest().is_incomplete(&driver.name));
    let feeds: BTreeSet<String> = complete.map(|driver| driver.name.clone()).collect();

    let report = probes::run(dataset, &feeds, text::now());
    if !report.unchecked.is_empty() {
        let names = Vec::from_iter(report.unchecked).join(", ");
        session.ui.note(&format!("no probe applies to these feeds: {names}"));
    }

    let defaults = SOURCES.iter().filter(|source| source.default_enabled).map(|it| it.name);
    let missing = defaults.filter(|name| !feeds.contains(*name) && !Source::has_fallback(name));
    let mut failures = report.failures;
    failures.extend(missing.map(|name| format!("feed {name}: the data is missing or incomplete")));

    if failures.is_empty() {
        let passed = format!("{} passed", text::count(report.passed_count, "probe"));
        session.ui.finished("Checked", &passed);
        return Ok(());
    }

    for message in &failures {
        session.ui.warn(message);
    }
    let count = text::count(failures.len(), "check");
    Err(Failure::error(format!("the data failed {count}, so nothing was published"))
        .code("feed_check_failed")
        .hint("run 'kedgectl db update'; if a result stays wrong, check for a newer kedgectl"))
}
