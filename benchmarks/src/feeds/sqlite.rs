//! Stores the same records and rows in SQLite, with the indexes that the same queries need. All
//! settings favor speed over durability.

use super::{Step, mirror};
use anyhow::Result;
use kedge_artifact::advisory::{Advisory, Affected, Range, Vulnerability};
use kedge_artifact::time::Timestamp;
use kedge_feeds::Item;
use rusqlite::{Connection, OpenFlags, params};
use std::path::Path;
use std::time::Instant;

const SCHEMA: &str = "\
PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE;
PRAGMA cache_size = -262144; PRAGMA temp_store = MEMORY;
CREATE TABLE record (number INTEGER PRIMARY KEY, id TEXT, driver TEXT, aliases TEXT, upstream TEXT,
  status INTEGER, published INTEGER, modified INTEGER, withdrawn INTEGER, severities TEXT,
  summary TEXT, details TEXT, cwes TEXT, links TEXT);
CREATE TABLE affected (scope TEXT, package TEXT, record INTEGER, level INTEGER, verdict INTEGER,
  ranges TEXT, versions TEXT, architectures TEXT, module TEXT, imports TEXT, software TEXT,
  platforms TEXT, state INTEGER, fixes TEXT, advisory TEXT, available INTEGER);
CREATE TABLE name (id TEXT, record INTEGER);
CREATE TABLE epss (cve TEXT PRIMARY KEY, score REAL, percentile REAL) WITHOUT ROWID;
CREATE TABLE kev (cve TEXT PRIMARY KEY, added INTEGER, due INTEGER, ransomware INTEGER, action TEXT);
CREATE TABLE eol (product TEXT, release TEXT, support INTEGER, life INTEGER,
  PRIMARY KEY (product, release)) WITHOUT ROWID;
BEGIN;";

/// Creating indexes after the rows is faster and more compact. As in a generation, an override
/// without a product retracts NVD's rows.
const INDEXES: &str = "\
CREATE INDEX record_id ON record (id);
DELETE FROM affected WHERE record IN (SELECT nvd.number FROM record AS other
  JOIN record AS nvd ON nvd.id = other.id AND nvd.driver = 'nvd' WHERE other.driver = 'nvd-overrides'
  AND (other.number NOT IN (SELECT record FROM affected)
    OR other.number IN (SELECT record FROM affected WHERE package = 'null:null')));
CREATE INDEX affected_package ON affected (scope, package);
CREATE INDEX name_id ON name (id);
COMMIT;";

/// Selects every field that a generation provides for matching.
pub(super) const LOOKUP: &str = "\
SELECT a.level, a.verdict, a.ranges, a.versions, a.architectures, a.module, a.imports, a.software,
  a.platforms, a.state, a.fixes, a.advisory, a.available, r.id, r.driver, r.aliases, r.upstream,
  r.status, r.published, r.modified, r.withdrawn, r.severities
FROM affected AS a JOIN record AS r ON r.number = a.record WHERE a.scope = ? AND a.package = ?";

/// Builds a database from all documents in a mirror.
pub fn build(folder: &Path, out: &Path) -> Result<Step> {
    let start = Instant::now();
    let connection = Connection::open(out)?;
    connection.execute_batch(SCHEMA)?;
    connection.set_prepared_statement_cache_capacity(16);
    let mut number = 0;
    mirror::each_document(folder, &mut |document| {
        let mut failed = None;
        document.parse(&mut |item| {
            if failed.is_none() {
                failed = insert(&connection, &mut number, &item).err();
            }
        })?;
        failed.map_or(Ok(()), |error| Err(error.into()))
    })?;
    let rows: i64 = connection.query_row("SELECT count(*) FROM affected", [], |row| row.get(0))?;
    connection.execute_batch(INDEXES)?;
    drop(connection);
    std::fs::File::open(out)?.sync_all()?;
    let figures = [("rows".to_owned(), rows as f64)].into();
    Ok(Step { bytes: out.metadata()?.len(), figures, ..Step::since(start)? })
}

/// Opens the database read-only, with a large cache and memory map.
pub fn open(path: &Path) -> Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let connection = Connection::open_with_flags(path, flags)?;
    connection.execute_batch("PRAGMA mmap_size = 4294967296; PRAGMA cache_size = -262144;")?;
    Ok(connection)
}

fn insert(connection: &Connection, number: &mut i64, item: &Item) -> rusqlite::Result<()> {
    let run = |sql: &str, values: &[&dyn rusqlite::ToSql]| {
        connection.prepare_cached(sql)?.execute(values).map(drop)
    };
    match item {
        Item::Advisory(advisory) => {
            *number += 1;
            record(connection, *number, advisory)
        }
        Item::Epss { cve, entry } => run(
            "INSERT OR REPLACE INTO epss VALUES (?, ?, ?)",
            params![cve, entry.score, entry.percentile],
        ),
        Item::Kev { cve, entry } => run(
            "INSERT OR REPLACE INTO kev VALUES (?, ?, ?, ?, ?)",
            params![cve, entry.added.0, time(entry.due), entry.ransomware, entry.action],
        ),
        Item::EndOfLife(end) => run(
            "INSERT OR REPLACE INTO eol VALUES (?, ?, ?, ?)",
            params![end.product, end.release, time(end.support_ends), time(end.life_ends)],
        ),
    }
}

fn time(time: Option<Timestamp>) -> Option<i64> {
    time.map(|time| time.0)
}

fn record(connection: &Connection, number: i64, advisory: &Advisory) -> rusqlite::Result<()> {
    let record: &Vulnerability = &advisory.vulnerability;
    let severities = record.severities.iter().map(|s| format!("{} {}", s.source, s.value));
    let links = record.references.iter().map(|link| format!("{} {}", link.kind, link.url));
    connection
        .prepare_cached("INSERT INTO record VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")?
        .execute(params![
            number,
            record.id,
            record.driver,
            record.aliases.join(" "),
            record.upstream.join(" "),
            record.status as u8,
            time(record.published),
            time(record.modified),
            time(record.withdrawn),
            severities.collect::<Vec<_>>().join("\n"),
            record.summary,
            record.details,
            record.cwes.join(" "),
            links.collect::<Vec<_>>().join("\n"),
        ])?;
    let mut name = connection.prepare_cached("INSERT INTO name VALUES (?, ?)")?;
    for id in record.aliases.iter().chain(&record.upstream) {
        name.execute(params![id, number])?;
    }
    advisory.affected.iter().try_for_each(|row| affected(connection, number, row))
}

fn affected(connection: &Connection, number: i64, row: &Affected) -> rusqlite::Result<()> {
    let text = |bound: &Option<String>| bound.clone().unwrap_or_default();
    let range = |range: &Range| {
        let bounds = [&range.introduced, &range.fixed, &range.last_affected].map(text);
        format!("{}{}", range.kind as u8, bounds.join(" "))
    };
    let conditions = &row.qualifiers;
    let imports = conditions.imports.iter().map(|i| format!("{} {}", i.path, i.symbols.join(" ")));
    connection
        .prepare_cached(
            "INSERT INTO affected VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
        )?
        .execute(params![
            row.scope.label(),
            row.package,
            number,
            row.level as u8,
            row.verdict as u8,
            row.ranges.iter().map(range).collect::<Vec<_>>().join("\n"),
            row.versions.join(" "),
            conditions.architectures.join(" "),
            conditions.module,
            imports.collect::<Vec<_>>().join("\n"),
            conditions.target_software,
            conditions.platforms.join(" "),
            row.fix.state as u8,
            row.fix.versions.join(" "),
            row.fix.advisory,
            time(row.fix.available),
        ])?;
    Ok(())
}
