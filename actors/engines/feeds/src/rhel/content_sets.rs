//! Parses `repository-to-cpe.json`, which maps Red Hat's repositories to products.
//!
//! Format: `{"data": {"NAME": {"cpes": […]}}}`.

use crate::parse::{Output, ParseError, ReadSeek};
use crate::{json, limits, record, text};
use kedge_artifact::advisory::{Advisory, Level, Scope};
use kedge_products::red_hat::{CONTENT_SETS_SCOPE, Stream, has_programs, is_system};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Deserialize)]
struct Map {
    data: BTreeMap<String, Repository>,
}

#[derive(Deserialize)]
struct Repository {
    #[serde(default, deserialize_with = "json::null_default")]
    cpes: Vec<String>,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let bytes = json::read_all(input, limits::CONTENT_SETS_BYTES, "map size in bytes")?;
    let map: Map = json::record(&bytes)?;
    let scope = Scope::of_label(CONTENT_SETS_SCOPE);

    for (name, Repository { cpes }) in map.data.iter().filter(|(name, _)| has_programs(name)) {
        if !text::is_word(name, limits::NAME_CHARS) || cpes.len() > limits::CONTENT_SET_CPES {
            let what =
                format!("invalid name, or too many CPEs (limit: {})", limits::CONTENT_SET_CPES);
            out.skip("rhel_document_unusable", &text::line(name, limits::NAME_CHARS), what);
            continue;
        }

        // A row without streams means that RHEL's advisories cover the repository.
        let streams = cpes.iter().filter_map(|cpe| Stream::of_cpe(cpe));
        let labels: BTreeSet<String> = streams.map(|stream| stream.label()).collect();
        if labels.is_empty() && !cpes.iter().any(|cpe| is_system(cpe)) {
            out.omit("unknown_product");
            continue;
        }

        let mut row = record::unaffected(&scope, name, Level::Module);
        row.versions.extend(labels);
        let vulnerability = record::vulnerability(driver, format!("{driver}:{name}"));
        out.advisory(Advisory { vulnerability, affected: vec![row] });
    }

    if out.items == 0 {
        return Err(ParseError::Format("the map lists no repositories".to_owned()));
    }
    Ok(())
}
