//! Searches one file in chunks. The result does not depend on chunk boundaries: each keyword is
//! examined once, when enough of the following input is buffered.

use super::check::entropy;
use super::fingerprint;
use super::rules::{Rule, SecretSearch};
use crate::extras::limits::{
    SEARCH_BLOCK_BYTES, SECRET_CANDIDATES_PER_FILE_MAX, SECRET_FILE_BYTES_MAX, SECRET_WINDOW_BYTES,
    SECRETS_PER_FILE_MAX, SNIFF_BYTES,
};
use aho_corasick::automaton::OverlappingState;
use kedge_artifact::digest::Digest;
use regex_automata::{Anchored, Input};
use std::ops::Range;

/// Bytes needed before a keyword to detect a word boundary: one, plus one for an escape such as
/// `\n`.
const BEFORE_BYTES: usize = 2;

/// A secret in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hit {
    /// Index of the rule.
    pub(crate) rule: u16,
    /// Line number, starting at 1.
    pub(crate) line: u64,
    pub(crate) fingerprint: Option<Digest>,
    pub(crate) checked: bool,
    /// Byte range of the value in the file.
    pub(super) span: Range<u64>,
}

/// How much of the file was searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScanExtent {
    End,
    /// Skipped because it is not text.
    Binary,
    /// Up to [`SECRET_FILE_BYTES_MAX`].
    Size,
    /// Up to [`SECRET_CANDIDATES_PER_FILE_MAX`] keywords.
    Candidates,
    /// Up to [`SECRETS_PER_FILE_MAX`] secrets.
    Findings,
}

/// The search state of one file. Reused for the next file to keep its buffer.
#[derive(Default)]
pub(crate) struct Scan {
    /// Input that is not fully processed yet.
    buffer: Vec<u8>,
    /// File offset of the buffer.
    base: u64,
    /// Buffer offset at which the keyword search resumes.
    next: usize,
    /// Number of newlines before the buffer.
    lines: u64,
    candidates: u64,
    hits: Vec<Hit>,
    sniffed: bool,
    stopped: Option<ScanExtent>,
}

impl Scan {
    /// Starts a file.
    pub(crate) fn begin(&mut self) {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        *self = Self { buffer, ..Self::default() };
    }

    pub(crate) fn feed(&mut self, search: &SecretSearch, chunk: &[u8]) {
        if self.stopped.is_some() {
            return;
        }
        let have = self.base + self.buffer.len() as u64;
        let room = SECRET_FILE_BYTES_MAX.saturating_sub(have);
        let taken = &chunk[..chunk.len().min(usize::try_from(room).unwrap_or(usize::MAX))];
        self.buffer.extend_from_slice(taken);
        if !self.sniffed && self.buffer.len() >= SNIFF_BYTES {
            self.sniff();
        }
        if self.buffer.len() >= SEARCH_BLOCK_BYTES + SECRET_WINDOW_BYTES && self.stopped.is_none() {
            let ready = self.buffer.len() - SECRET_WINDOW_BYTES;
            self.search(search, ready);
            self.forget();
        }
        if taken.len() < chunk.len() && self.stopped.is_none() {
            self.search(search, self.buffer.len());
            self.stopped.get_or_insert(ScanExtent::Size);
        }
    }

    pub(crate) fn end(&mut self, search: &SecretSearch) -> (Vec<Hit>, ScanExtent) {
        if !self.sniffed {
            self.sniff();
        }
        if self.stopped.is_none() {
            self.search(search, self.buffer.len());
        }
        let hits = without_duplicates(std::mem::take(&mut self.hits), search);
        (hits, self.stopped.unwrap_or(ScanExtent::End))
    }

    fn sniff(&mut self) {
        self.sniffed = true;
        let head = &self.buffer[..self.buffer.len().min(SNIFF_BYTES)];
        if memchr::memchr(0, head).is_some() {
            self.stopped = Some(ScanExtent::Binary);
        }
    }

    /// Drops the processed bytes.
    fn forget(&mut self) {
        let done = self.next.saturating_sub(BEFORE_BYTES);
        self.lines += memchr::memchr_iter(b'\n', &self.buffer[..done]).count() as u64;
        self.buffer.drain(..done);
        self.base += done as u64;
        self.next -= done;
    }

    /// Examines every keyword that starts before `ready`.
    fn search(&mut self, search: &SecretSearch, ready: usize) {
        let keywords = search.keywords.automaton_for(ready.saturating_sub(self.next));
        let longest = keywords.max_pattern_len();
        let end = self.buffer.len().min(ready.saturating_add(longest));
        let mut state = OverlappingState::start();
        let buffer = std::mem::take(&mut self.buffer);
        let input = aho_corasick::Input::new(&buffer).range(self.next.min(end)..end);
        loop {
            keywords.find_overlapping(input.clone(), &mut state);
            let Some(found) = state.get_match() else { break };
            if found.start() >= ready {
                continue;
            }
            self.candidates += 1;
            if self.candidates > SECRET_CANDIDATES_PER_FILE_MAX {
                self.stopped = Some(ScanExtent::Candidates);
                break;
            }
            for rule in &search.of_keyword[found.pattern().as_usize()] {
                self.try_rule(search, *rule, &buffer, found.start());
            }
            if self.stopped.is_some() {
                break;
            }
        }
        self.buffer = buffer;
        self.next = ready;
    }

    fn try_rule(&mut self, search: &SecretSearch, index: u16, buffer: &[u8], at: usize) {
        let rule = &search.rules[usize::from(index)];
        if !rule.inside_word && is_word(buffer[at]) && !begins_word(&buffer[..at]) {
            return;
        }
        let seen = &buffer[..buffer.len().min(at + SECRET_WINDOW_BYTES)];
        let Some(value) = value_at(rule, seen, at) else { return };
        let text = &seen[value.clone()];
        let begin = self.base + value.start as u64;
        let known = self.hits.iter().any(|hit| hit.rule == index && hit.span.start == begin);
        if known || !holds(search, rule, text) {
            return;
        }
        if self.hits.len() >= SECRETS_PER_FILE_MAX {
            self.stopped = Some(ScanExtent::Findings);
            return;
        }
        let before = memchr::memchr_iter(b'\n', &buffer[..value.start]).count() as u64;
        self.hits.push(Hit {
            rule: index,
            line: self.lines + before + 1,
            fingerprint: (!rule.chosen).then(|| fingerprint(text)),
            checked: rule.check.is_some_and(super::check::Check::proves),
            span: begin..begin + text.len() as u64,
        });
    }
}

/// Returns the range of the value for a keyword at `at`.
fn value_at(rule: &Rule, seen: &[u8], at: usize) -> Option<Range<usize>> {
    let input = Input::new(seen).range(at..).anchored(Anchored::Yes);
    if !rule.regex().is_match(input.clone()) {
        return None;
    }
    let mut groups = rule.regex().create_captures();
    rule.regex().search_captures(&input, &mut groups);
    let all = groups.get_match()?;
    let value = groups.get_group(1).map_or(all.range(), |group| group.range());
    // Reject a match that is only the start of a longer word.
    let next = seen.get(value.end);
    let ends = !next.is_some_and(|byte| is_word(*byte))
        || !seen[..value.end].last().is_some_and(|b| is_word(*b));
    ends.then_some(value)
}

fn holds(search: &SecretSearch, rule: &Rule, value: &[u8]) -> bool {
    if entropy(value) < rule.entropy || rule.check.is_some_and(|check| !check.passes(value)) {
        return false;
    }
    // A random token can contain an example word by chance, so a structural check takes precedence.
    let proved = rule.check.is_some_and(super::check::Check::proves);
    proved || !search.is_example(value)
}

const fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// Returns true if a word can start after these bytes. An escape such as `\n` is a boundary.
fn begins_word(before: &[u8]) -> bool {
    match before {
        [.., b'\\', b'n' | b'r' | b't'] => true,
        [.., last] => !is_word(*last),
        [] => true,
    }
}

/// Removes matches of generic rules that overlap a match of a specific rule.
fn without_duplicates(hits: Vec<Hit>, search: &SecretSearch) -> Vec<Hit> {
    let chosen = |hit: &Hit| search.rules[usize::from(hit.rule)].chosen;
    let own: Vec<Range<u64>> =
        hits.iter().filter(|hit| !chosen(hit)).map(|hit| hit.span.clone()).collect();
    let overlaps =
        |hit: &Hit| own.iter().any(|span| span.start < hit.span.end && hit.span.start < span.end);
    let mut kept: Vec<Hit> =
        hits.into_iter().filter(|hit| !chosen(hit) || !overlaps(hit)).collect();
    kept.sort_by_key(|hit| (hit.span.start, hit.rule));
    kept
}
