//! Amazon Linux 2 extras: one repository for each topic, read from an archive of their errata.
//!
//! Different topics contain different streams of the same package (`php7.4`, `php8.1`, and PHP 5.4
//! in the core repository). An installed RPM does not record its topic, so each fix gets a lower
//! bound that limits it to its own stream.

use super::read;
use crate::archive::{self, UPDATEINFO};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::source::TOPIC_ENDING;
use crate::streams;
use kedge_artifact::advisory::{Advisory, Affected, Scope};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;

/// Reads the errata of all topics.
pub(super) fn parse(
    driver: &str,
    scope: &Scope,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let mut errata: Vec<(String, Advisory)> = Vec::new();
    let mut failure = None;
    archive::each_record_within(input, UPDATEINFO, out, &mut |name, bytes, out| {
        let topic = name.trim_end_matches(TOPIC_ENDING);
        let mut add = |advisory, _: &mut Output<'_>| errata.push((topic.to_owned(), advisory));
        if let Err(error) = read(driver, scope, &mut Cursor::new(bytes), out, &mut add) {
            failure.get_or_insert(ParseError::Format(format!("topic {topic}: {error}")));
        }
    })?;
    failure.map_or(Ok(()), Err)?;
    let streams = Streams::of(&errata);
    for (topic, mut advisory) in errata {
        advisory.affected.iter_mut().for_each(|row| streams.limit(&topic, row));
        out.advisory(advisory);
    }
    Ok(())
}

/// The first versions of streams, as `EPOCH:PREFIX-0`.
#[derive(Default)]
struct Streams {
    /// For each package, the streams that appear in topic names.
    named: BTreeMap<String, BTreeSet<String>>,
    /// By topic and package: the minor release of the oldest fix.
    oldest: BTreeMap<(String, String), String>,
}

impl Streams {
    fn of(errata: &[(String, Advisory)]) -> Self {
        let mut found = Self::default();
        for (topic, advisory) in errata {
            for row in &advisory.affected {
                let Some(fix) = row.fix.versions.first() else { continue };
                let named = found.named.entry(row.package.clone()).or_default();
                named.extend(named_stream(topic, fix));
                let minor = minor_release(fix);
                let oldest = found.oldest.entry((topic.clone(), row.package.clone()));
                let oldest = oldest.or_insert_with(|| minor.clone());
                if streams::compare(&minor, oldest).is_lt() {
                    *oldest = minor;
                }
            }
        }
        found
    }

    fn limit(&self, topic: &str, row: &mut Affected) {
        let Some(fix) = row.fix.versions.first() else { return };
        let start =
            named_stream(topic, fix).unwrap_or_else(|| self.rolling(topic, &row.package, fix));
        for range in row.ranges.iter_mut().filter(|range| range.introduced.is_none()) {
            range.introduced = Some(start.clone());
        }
    }

    /// Returns the lower bound for a topic that follows upstream releases, such as `docker`. A fix
    /// applies to all of the topic's earlier releases, unless another topic's stream lies between
    /// those releases and the fix. For example, `kernel-5.4` lies between releases of `kernel-ng`.
    fn rolling(&self, topic: &str, package: &str, fix: &str) -> String {
        let minor = minor_release(fix);
        let is_clear = |oldest: &&String| {
            let is_between = |stream: &String| {
                streams::compare(oldest, stream).is_le() && streams::compare(stream, &minor).is_lt()
            };
            !self.named.get(package).is_some_and(|named| named.iter().any(is_between))
        };
        let oldest = self.oldest.get(&(topic.to_owned(), package.to_owned()));
        oldest.filter(is_clear).cloned().unwrap_or(minor)
    }
}

/// Splits `0:8.1.31-1.amzn2` into `0` and `8.1.31`.
fn epoch_and_version(fix: &str) -> (&str, &str) {
    let (epoch, rest) = fix.split_once(':').unwrap_or(("0", fix));
    (epoch, rest.rsplit_once('-').map_or(rest, |(version, _)| version))
}

fn minor_release(fix: &str) -> String {
    let (epoch, version) = epoch_and_version(fix);
    let components: Vec<&str> = version.split('.').take(2).collect();
    format!("{epoch}:{}-0", components.join("."))
}

/// Returns the stream in the topic's name that `fix` belongs to. A bare `1` is not a stream,
/// because `nginx1` shares it with `nginx1.12`.
fn named_stream(topic: &str, fix: &str) -> Option<String> {
    let (epoch, version) = epoch_and_version(fix);
    let numbers = topic.split(|c: char| !c.is_ascii_digit() && c != '.');
    let mut numbers = numbers.map(|it| it.trim_matches('.')).filter(|it| !matches!(*it, "" | "1"));
    let stream = numbers.find(|it| format!("{version}.").starts_with(&format!("{it}.")))?;
    Some(format!("{epoch}:{stream}-0"))
}
