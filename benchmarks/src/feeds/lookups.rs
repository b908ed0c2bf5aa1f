//! Sequential, single-threaded lookups by package.

use super::{Package, Step, generation, sqlite};
use anyhow::{Context, Result, ensure};
use kedge_artifact::advisory::AdvisorySource;
use kedge_feeds::dataset::Dataset;
use kedge_rig::random::Random;
use rusqlite::CachedStatement;
use std::hint::black_box;
use std::path::Path;
use std::time::{Duration, Instant};

/// Number of packages looked up repeatedly, modeling those that a cluster's images share.
const WORKING_SET: usize = 5_000;

/// How long each kind of warm lookup is repeated.
const WARM: Duration = Duration::from_secs(3);

/// The store under test.
pub enum AdvisoryStore {
    Generation(Box<Dataset>),
    Sqlite(rusqlite::Connection),
}

impl AdvisoryStore {
    /// Opens a `.kdb` file as a generation, and any other file as SQLite.
    pub fn open(path: &Path) -> Result<Self> {
        match path.extension().is_some_and(|extension| extension == "kdb") {
            true => Ok(Self::Generation(Box::new(generation::open(path)?))),
            false => Ok(Self::Sqlite(sqlite::open(path)?)),
        }
    }
}

/// A package and its precomputed SQLite scope label.
type PackageQuery = (Package, String);

/// Looks up every package once, then the working set repeatedly, for both absent and present names.
/// Reports lookups per second and the total row count.
pub fn measure(answers: &AdvisoryStore, packages: &Path) -> Result<Step> {
    let start = Instant::now();
    let mut packages: Vec<Package> = serde_json::from_slice(&std::fs::read(packages)?)?;
    let mut random = Random::new(1);
    for index in (1..packages.len()).rev() {
        packages.swap(index, random.below(index as u64 + 1) as usize);
    }
    let question = |(scope, name): Package| {
        let label = scope.label();
        ((scope, name), label)
    };
    let absent = |(scope, name): &Package| question((scope.clone(), format!("{name}-absent")));
    let absent: Vec<PackageQuery> = packages.iter().map(absent).collect();
    let present: Vec<PackageQuery> = packages.into_iter().map(question).collect();
    ensure!(present.len() > WORKING_SET, "the mirror has too few packages");

    let mut statement = match answers {
        AdvisoryStore::Generation(_) => None,
        AdvisoryStore::Sqlite(connection) => Some(connection.prepare_cached(sqlite::LOOKUP)?),
    };
    let mut step = Step::default();
    for (name, all) in [("misses", &absent), ("hits", &present)] {
        let begin = Instant::now();
        let mut rows = 0;
        for question in all {
            rows += look_up(answers, statement.as_mut(), question)?;
        }
        let cold = all.len() as f64 / begin.elapsed().as_secs_f64();
        step.figures.insert(format!("{name}, each key once"), cold);
        if name == "hits" {
            step.figures.insert("rows found".into(), rows as f64);
        }
        let some = &all[..WORKING_SET];
        let (begin, mut count) = (Instant::now(), 0);
        while begin.elapsed() < WARM {
            for question in some {
                black_box(look_up(answers, statement.as_mut(), question)?);
            }
            count += some.len();
        }
        let warm = count as f64 / begin.elapsed().as_secs_f64();
        step.figures.insert(format!("{name}, repeated keys"), warm);
    }
    Ok(Step { figures: step.figures, ..Step::since(start)? })
}

/// Reads all rows of a package and returns their count.
fn look_up(
    answers: &AdvisoryStore,
    statement: Option<&mut CachedStatement<'_>>,
    ((scope, name), label): &PackageQuery,
) -> Result<usize> {
    match answers {
        AdvisoryStore::Generation(dataset) => Ok(black_box(dataset.rows(scope, name)?).len()),
        AdvisoryStore::Sqlite(_) => {
            let statement = statement.context("SQLite needs a statement")?;
            let columns = statement.column_count();
            let mut rows = statement.query([label, name])?;
            let mut count = 0;
            while let Some(row) = rows.next()? {
                for column in 0..columns {
                    black_box(row.get_ref(column)?);
                }
                count += 1;
            }
            Ok(count)
        }
    }
}
