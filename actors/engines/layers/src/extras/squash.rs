//! Combines the analyzer results of all layers.

use super::accounts::{self, AccountFile};
use super::limits::RETRIEVED_BYTES_TOTAL_MAX;
use super::taps::{Count, LayerExtras};
use super::{ExtrasOptions, Retrieve, package_files};
use crate::layer::LayerFacts;
use kedge_artifact::digest::Digest;
use kedge_artifact::extras::{
    AlteredFile, AnalyzerState, ContentMatch, Extras, MalwareFinding, MalwareOutcome, MalwareScan,
    Pattern, RetrievedFile, SecretFinding, State, analyzer,
};
use kedge_artifact::image::FileKind;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Layer and row of an entry.
pub(super) type Place = (u16, u32);

/// The parts of the squashed image that the analyzers need.
pub(crate) struct SquashView<'a> {
    /// All layers, lowest first.
    pub(crate) layers: &'a [Arc<LayerFacts>],
    /// Paths, without a leading slash, of the visible files that have findings.
    pub(crate) shown: HashMap<Place, String>,
    /// Resolves a path to its content, following links.
    pub(crate) open: &'a dyn Fn(&str) -> Option<Place>,
    /// Whether the result includes the file list.
    pub(crate) files: bool,
    /// Whether there is an image configuration.
    pub(crate) config: bool,
    pub(crate) config_secrets: &'a [SecretFinding],
}

impl SquashView<'_> {
    /// Returns the absolute path of an entry, and a flag that is true if the entry is not visible
    /// in the container.
    fn path(&self, place: Place) -> (String, bool) {
        match self.shown.get(&place) {
            Some(path) => (format!("/{path}"), false),
            None => {
                let entry = self.layers[usize::from(place.0)].entries.get(place.1);
                (format!("/{}", entry.path), true)
            }
        }
    }

    pub(super) fn kind(&self, place: Place) -> FileKind {
        self.layers[usize::from(place.0)].entries.get(place.1).kind
    }

    fn layer(&self, index: u16) -> Option<Digest> {
        self.layers[usize::from(index)].diff_id
    }

    /// Returns the layers that were read with the options identified by `key`.
    fn read(&self, key: &str) -> Vec<(u16, &LayerExtras)> {
        let layers = self.layers.iter().zip(0_u16..);
        let read = layers.filter(|(layer, _)| layer.extras.key == key);
        read.map(|(layer, index)| (index, &layer.extras)).collect()
    }
}

/// Returns the combined results, and the files that differ from their packages.
pub(crate) fn join(options: &ExtrasOptions, seen: &SquashView<'_>) -> (Extras, Vec<AlteredFile>) {
    let key = options.key();
    let layers = if options.is_off() { Vec::new() } else { seen.read(&key) };
    let unread = if options.is_off() { 0 } else { seen.layers.len() - layers.len() };
    let tally = Tally::of(&layers, unread);
    let mut extras = Extras::default();
    let simple = |on: bool, why: &str| {
        if on { (State::Done, String::new()) } else { (State::Off, why.to_owned()) }
    };
    let mut state = |name: &str, (state, why): (State, String)| {
        extras.states.push(AnalyzerState { name: name.to_owned(), state, why });
    };
    state(analyzer::FILES, simple(seen.files, ""));
    state(analyzer::SECRETS, tally.state(analyzer::SECRETS, options.secrets.is_some()));
    state(analyzer::CONTENT, tally.state(analyzer::CONTENT, options.content.is_some()));
    let (retrieved, notes) = match &options.retrieve {
        Some(list) => retrieved(list, seen, &layers),
        None => (Vec::new(), Vec::new()),
    };
    let kept = tally.state(analyzer::RETRIEVED, options.retrieve.is_some());
    state(analyzer::RETRIEVED, with(kept, notes));
    let (found, notes) =
        if options.accounts { accounts_of(seen, &layers) } else { (Vec::new(), Vec::new()) };
    state(analyzer::ACCOUNTS, with(tally.state(analyzer::ACCOUNTS, options.accounts), notes));
    let malware = options
        .malware
        .as_ref()
        .map(|scanner| malware(scanner.name(), scanner.version(), &tally, seen, &layers));
    let mut scan_state = tally.state(analyzer::MALWARE, malware.is_some());
    if malware.as_ref().is_some_and(|scan| scan.outcome == MalwareOutcome::NotRun) {
        scan_state.0 = State::NotRun;
    }
    state(analyzer::MALWARE, scan_state);
    let (altered, notes) = match options.package_files {
        true => package_files::compare(seen, &layers),
        false => (Vec::new(), vec![(PACKAGE_FILES_OFF.to_owned(), false)]),
    };
    let compared = tally.state(analyzer::PACKAGE_FILES, options.package_files);
    state(analyzer::PACKAGE_FILES, with(compared, notes));
    let without = if seen.config { State::Done } else { State::NotRun };
    let why = if seen.config { "" } else { "the target has no image configuration" };
    state(analyzer::CONFIG, (without, why.to_owned()));
    extras.secrets = secrets(seen, &layers);
    extras.content = content(options, seen, &layers);
    extras.patterns = patterns(options, &extras);
    extras.retrieved = retrieved;
    extras.accounts = found;
    extras.malware = malware;
    (extras, altered)
}

/// Hint on how to enable the analyzer.
const PACKAGE_FILES_OFF: &str =
    "set work.analyzers.package_files to true on the nodes, and analyze the image again";

/// Messages for an analyzer's state, each with a flag that marks a gap.
pub(super) type StateNotes = Vec<(String, bool)>;

fn with((state, why): (State, String), notes: StateNotes) -> (State, String) {
    let gap = notes.iter().any(|(_, gap)| *gap);
    let state = if gap && state == State::Done { State::Partial } else { state };
    let texts = [why].into_iter().chain(notes.into_iter().map(|(text, _)| text));
    let texts: Vec<String> = texts.filter(|text| !text.is_empty()).collect();
    (state, texts.join("; "))
}

/// File counts by analyzer and outcome, over all layers.
struct Tally {
    counts: BTreeMap<(String, bool, String), u64>,
    unread: usize,
}

impl Tally {
    fn of(layers: &[(u16, &LayerExtras)], unread: usize) -> Self {
        let mut counts = BTreeMap::new();
        for Count { analyzer, what, files, gap } in
            layers.iter().flat_map(|(_, extras)| &extras.counts)
        {
            *counts.entry((analyzer.clone(), *gap, what.clone())).or_default() += files;
        }
        Self { counts, unread }
    }

    fn of_analyzer(&self, name: &str) -> impl Iterator<Item = (bool, &str, u64)> {
        let rows = self.counts.iter().filter(move |((analyzer, ..), _)| analyzer == name);
        rows.map(|((_, gap, what), files)| (*gap, what.as_str(), *files))
    }

    fn files(&self, name: &str, gap: bool) -> u64 {
        self.of_analyzer(name).filter(|row| row.0 == gap).map(|row| row.2).sum()
    }

    fn state(&self, name: &str, on: bool) -> (State, String) {
        if !on {
            return (State::Off, String::new());
        }
        let mut texts: Vec<String> = self
            .of_analyzer(name)
            .map(|(_, what, files)| match files {
                1 => format!("1 file {what}"),
                _ => format!("{files} files {what}"),
            })
            .collect();
        if self.unread > 0 {
            texts.push(match self.unread {
                1 => "1 layer was read without this analyzer".to_owned(),
                more => format!("{more} layers were read without this analyzer"),
            });
        }
        let gap = self.unread > 0 || self.files(name, true) > 0;
        (if gap { State::Partial } else { State::Done }, texts.join("; "))
    }
}

fn secrets(seen: &SquashView<'_>, layers: &[(u16, &LayerExtras)]) -> Vec<SecretFinding> {
    let mut found = seen.config_secrets.to_vec();
    for (index, extras) in layers {
        for hit in &extras.secrets {
            let (path, removed) = seen.path((*index, hit.row));
            found.push(SecretFinding {
                path,
                line: hit.line,
                rule: hit.rule.clone(),
                fingerprint: hit.fingerprint,
                checked: hit.checked,
                layer: seen.layer(*index),
                removed,
            });
        }
    }
    found.sort();
    // If a layer occurs twice, the upper copy hides the lower one.
    found.dedup_by(|next, kept| {
        let as_kept = SecretFinding { removed: kept.removed, ..next.clone() };
        as_kept == *kept
    });
    found
}

fn content(
    options: &ExtrasOptions,
    seen: &SquashView<'_>,
    layers: &[(u16, &LayerExtras)],
) -> Vec<ContentMatch> {
    let Some(search) = &options.content else { return Vec::new() };
    let mut found = Vec::new();
    for (index, extras) in layers {
        for hit in &extras.content {
            let (path, removed) = seen.path((*index, hit.row));
            let pattern = search.patterns().get(hit.pattern as usize);
            // The content search reports only files that are visible in the container.
            if let (Some((name, _)), false) = (pattern, removed) {
                let (name, lines) = (name.clone(), hit.lines.clone());
                found.push(ContentMatch { path, name, lines, layer: seen.layer(*index) });
            }
        }
    }
    found.sort();
    found
}

/// Returns the expressions of the rules and patterns that matched.
fn patterns(options: &ExtrasOptions, extras: &Extras) -> Vec<Pattern> {
    let mut found: Vec<Pattern> = Vec::new();
    if let Some(search) = &options.secrets {
        for rule in search.rules() {
            if extras.secrets.iter().any(|finding| finding.rule == rule.name) {
                found.push(Pattern { name: rule.name.clone(), regex: rule.pattern.clone() });
            }
        }
    }
    for (name, regex) in options.content.iter().flat_map(|search| search.patterns()) {
        if extras.content.iter().any(|hit| hit.name == *name) {
            found.push(Pattern { name: name.clone(), regex: regex.clone() });
        }
    }
    found.sort();
    found
}

fn retrieved(
    list: &Retrieve,
    seen: &SquashView<'_>,
    layers: &[(u16, &LayerExtras)],
) -> (Vec<RetrievedFile>, StateNotes) {
    let (mut files, mut notes) = (Vec::new(), StateNotes::new());
    let (mut absent, mut total) = (0, 0);
    for path in list.paths() {
        let Some(place) = (seen.open)(path) else {
            absent += 1;
            continue;
        };
        let layer = layers.iter().find(|(index, _)| *index == place.0);
        let kept = layer.and_then(|(_, extras)| {
            extras.kept.iter().find(|(row, _)| *row == place.1).map(|(_, bytes)| bytes.clone())
        });
        let large = layer.is_some_and(|(_, extras)| extras.too_large.contains(&place.1));
        match kept {
            Some(content) if total + content.len() > RETRIEVED_BYTES_TOTAL_MAX => {
                notes.push((
                    format!(
                        "/{path} was not retrieved because the retrieved files would exceed the \
                     total limit of {RETRIEVED_BYTES_TOTAL_MAX} bytes"
                    ),
                    true,
                ));
            }
            Some(content) => {
                total += content.len();
                files.push(RetrievedFile { path: format!("/{path}"), content });
            }
            None if large => {
                notes.push((format!("/{path} is larger than {} bytes", list.bytes_max()), true));
            }
            None => {
                let at = seen.layers[usize::from(place.0)].entries.get(place.1).path;
                notes.push((
                    format!(
                        "/{path} resolves to /{at}, which is not in the list of files to retrieve"
                    ),
                    true,
                ));
            }
        }
    }
    if absent > 0 {
        notes.push((
            format!(
                "files to retrieve that are not in the image: {absent} of {}",
                list.paths().len()
            ),
            false,
        ));
    }
    (files, notes)
}

fn accounts_of(
    seen: &SquashView<'_>,
    layers: &[(u16, &LayerExtras)],
) -> (Vec<kedge_artifact::extras::Account>, StateNotes) {
    let file = |path: &str| {
        let place = (seen.open)(path)?;
        let (_, extras) = layers.iter().find(|(index, _)| *index == place.0)?;
        let found = extras.accounts.iter().find(|(row, _)| *row == place.1);
        found.map(|(_, file)| file)
    };
    let shadow = match file(accounts::SHADOW) {
        Some(AccountFile::Shadow(entries)) => Some(entries.as_slice()),
        Some(AccountFile::Passwd { .. }) | None => None,
    };
    let mut notes = StateNotes::new();
    match file(accounts::PASSWD) {
        Some(AccountFile::Passwd { accounts, skipped }) => {
            if *skipped > 0 {
                notes.push((format!("lines skipped in /etc/passwd: {skipped}"), false));
            }
            (accounts::join(accounts, shadow), notes)
        }
        Some(AccountFile::Shadow(_)) | None => {
            let there = (seen.open)(accounts::PASSWD).is_some();
            let text =
                if there { "/etc/passwd was not read" } else { "/etc/passwd does not exist" };
            notes.push((text.to_owned(), there));
            (Vec::new(), notes)
        }
    }
}

fn malware(
    scanner: &str,
    version: &str,
    tally: &Tally,
    seen: &SquashView<'_>,
    layers: &[(u16, &LayerExtras)],
) -> MalwareScan {
    let mut findings: Vec<MalwareFinding> = Vec::new();
    for (index, extras) in layers {
        for (row, signature) in &extras.malware {
            let (path, removed) = seen.path((*index, *row));
            let (signature, layer) = (signature.clone(), seen.layer(*index));
            findings.push(MalwareFinding { path, signature, layer, removed });
        }
    }
    findings.sort();
    findings.dedup();
    let files = tally.files(analyzer::MALWARE, false);
    let skipped = tally.files(analyzer::MALWARE, true);
    let outcome = match (findings.is_empty(), files, skipped + tally.unread as u64) {
        (false, ..) => MalwareOutcome::Found,
        (true, _, 0) => MalwareOutcome::Clean,
        (true, 0, _) => MalwareOutcome::NotRun,
        (true, ..) => MalwareOutcome::Partial,
    };
    let (scanner, version) = (scanner.to_owned(), version.to_owned());
    MalwareScan { scanner, version, outcome, files, skipped, findings }
}
