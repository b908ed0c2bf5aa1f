//! Parses, validates and compiles secret rules.

use super::check::Check;
use crate::extras::limits::{REGEX_BYTES_MAX, RULES_BYTES_MAX, RULES_MAX, SECRET_NFA_BYTES_MAX};
use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};
use kedge_artifact::digest::Digest;
use regex::bytes::{RegexSet, RegexSetBuilder};
use regex_automata::meta::Regex;
use regex_automata::util::syntax;
use serde::Deserialize;
use std::collections::HashSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

const BUILTIN: &str = include_str!("../../../data/secrets.toml");

/// A compiled set of rules.
pub struct SecretSearch {
    pub(crate) rules: Vec<Rule>,
    pub(crate) keywords: Keywords,
    /// Rule indexes for each keyword.
    pub(crate) of_keyword: Vec<Vec<u16>>,
    examples: Examples,
    /// Files that are not searched.
    pub(crate) skipped: RegexSet,
    without: Vec<String>,
    version: String,
}

/// Finds all keywords of all rules.
pub(crate) struct Keywords {
    words: Vec<String>,
    /// Builds ten times as fast as `dfa`, which each image's process would otherwise wait for.
    nfa: AhoCorasick,
    dfa: OnceLock<Option<AhoCorasick>>,
    searched_bytes: AtomicUsize,
}

impl Keywords {
    fn new(words: Vec<String>) -> Result<Self, RulesError> {
        let nfa = automaton(&words, false, AhoCorasickKind::ContiguousNFA)?;
        Ok(Self { words, nfa, dfa: OnceLock::new(), searched_bytes: AtomicUsize::new(0) })
    }

    /// Returns the automaton with which to search the next `bytes`. Both have the same matches.
    pub(crate) fn automaton_for(&self, bytes: usize) -> &AhoCorasick {
        if self.dfa.get().is_none()
            && self.searched_bytes.fetch_add(bytes, Ordering::Relaxed) < SECRET_NFA_BYTES_MAX
        {
            return &self.nfa;
        }

        let build = || automaton(&self.words, false, AhoCorasickKind::DFA).ok();
        self.dfa.get_or_init(build).as_ref().unwrap_or(&self.nfa)
    }
}

/// Words that mark a value as an example. Compiled lazily, because most images have no candidates
/// and each image is read by a new process.
struct Examples {
    words: Vec<String>,
    compiled: OnceLock<AhoCorasick>,
}

#[derive(Debug, Clone)]
pub struct Rule {
    /// Stable name, used in policies.
    pub name: String,
    /// Human-readable description.
    pub about: String,
    /// Regular expression that starts with a keyword. The value is group 1, or else the whole
    /// match.
    pub pattern: String,
    /// Compiled lazily when a keyword is found, as for `Examples`.
    regex: OnceLock<Regex>,
    /// Minimum entropy of the value in bits per byte.
    pub(crate) entropy: f64,
    pub(crate) check: Option<Check>,
    /// The byte before the keyword may be a letter, digit or underscore.
    pub(crate) inside_word: bool,
    /// True for user-chosen values, which may be placeholders and could be guessed from a hash.
    pub(crate) chosen: bool,
}

/// An invalid rule document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RulesError {
    #[error("rule document is too large: {0} bytes (limit: {RULES_BYTES_MAX})")]
    TooLong(usize),
    #[error("failed to parse rules: {0}")]
    Syntax(String),
    #[error("too many rules: {0} (limit: {RULES_MAX})")]
    Many(usize),
    #[error("duplicate rule '{0}'")]
    Twice(String),
    #[error("invalid expression in rule '{rule}': {what}")]
    Regex { rule: String, what: String },
    /// A rule has no keywords, or one that is too short to be selective.
    #[error("rule '{0}' needs keywords of at least three bytes")]
    Keyword(String),
    #[error("unknown check '{0}'")]
    Check(String),
    /// A rule to disable does not exist.
    #[error("unknown rule '{0}'")]
    Unknown(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    rule: Vec<RuleText>,
    examples: Vec<String>,
    skip: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleText {
    name: String,
    about: String,
    keywords: Vec<String>,
    regex: String,
    #[serde(default)]
    entropy: f64,
    check: Option<String>,
    #[serde(default)]
    inside_word: bool,
    #[serde(default)]
    chosen: bool,
}

impl SecretSearch {
    /// Returns the built-in rules.
    #[must_use]
    pub fn builtin() -> Arc<Self> {
        static RULES: LazyLock<Arc<SecretSearch>> = LazyLock::new(|| {
            Arc::new(
                SecretSearch::read(BUILTIN, &[])
                    .expect("a test verifies that the built-in rules are valid"),
            )
        });
        RULES.clone()
    }

    /// Returns the built-in rules except `names`. Fails if a name is unknown.
    pub fn without(names: &[String]) -> Result<Arc<Self>, RulesError> {
        if names.is_empty() {
            return Ok(Self::builtin());
        }
        Self::read(BUILTIN, names).map(Arc::new)
    }

    /// Parses a rule document, omitting the rules in `without`.
    pub fn parse(text: &str, without: &[String]) -> Result<Self, RulesError> {
        let read = Self::read(text, without)?;
        read.examples.compile()?;
        read.rules.iter().try_for_each(|rule| rule.compile().map(drop))?;
        Ok(read)
    }

    /// Like `parse`, but does not compile the expressions.
    fn read(text: &str, without: &[String]) -> Result<Self, RulesError> {
        if text.len() > RULES_BYTES_MAX {
            return Err(RulesError::TooLong(text.len()));
        }
        let read: Result<Document, _> = toml::from_str(text);
        let document = read.map_err(|error| RulesError::Syntax(error.message().to_owned()))?;
        if document.rule.len() > RULES_MAX {
            return Err(RulesError::Many(document.rule.len()));
        }
        let known: HashSet<&str> = document.rule.iter().map(|rule| rule.name.as_str()).collect();
        if let Some(name) = without.iter().find(|name| !known.contains(name.as_str())) {
            return Err(RulesError::Unknown(name.chars().take(100).collect()));
        }
        let version = Digest::of(format!("{text}{without:?}").as_bytes()).hex()[..16].to_owned();
        let kept = document.rule.into_iter().filter(|rule| !without.contains(&rule.name));
        let mut compiled =
            Self::compile(kept.collect(), &document.examples, &document.skip, version)?;
        compiled.without = without.to_vec();
        Ok(compiled)
    }

    fn compile(
        texts: Vec<RuleText>,
        examples: &[String],
        skip: &[String],
        version: String,
    ) -> Result<Self, RulesError> {
        let (mut rules, mut names) = (Vec::new(), HashSet::new());
        let mut keywords: Vec<String> = Vec::new();
        let mut of_keyword: Vec<Vec<u16>> = Vec::new();
        for (index, text) in texts.into_iter().enumerate() {
            if !names.insert(text.name.clone()) {
                return Err(RulesError::Twice(text.name));
            }
            let short = text.keywords.iter().any(|keyword| keyword.len() < 3);
            if short || text.keywords.is_empty() {
                return Err(RulesError::Keyword(text.name));
            }
            let index = u16::try_from(index).expect("bounded by RULES_MAX");
            for keyword in &text.keywords {
                match keywords.iter().position(|known| known == keyword) {
                    Some(at) => of_keyword[at].push(index),
                    None => {
                        keywords.push(keyword.clone());
                        of_keyword.push(vec![index]);
                    }
                }
            }
            rules.push(rule(text)?);
        }
        Ok(Self {
            rules,
            keywords: Keywords::new(keywords)?,
            of_keyword,
            examples: Examples { words: examples.to_vec(), compiled: OnceLock::new() },
            // Unicode classes take ten times as long to compile.
            skipped: RegexSetBuilder::new(skip)
                .unicode(false)
                .build()
                .map_err(|error| whole(error.to_string()))?,
            without: Vec::new(),
            version,
        })
    }

    /// Returns the names of the disabled rules.
    #[must_use]
    pub fn disabled_rules(&self) -> &[String] {
        &self.without
    }

    /// Returns a hash that changes with the rules.
    #[must_use]
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the rules in document order.
    #[must_use]
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// Returns true if the file is searched. `path` has no leading slash.
    #[must_use]
    pub fn reads(&self, path: &str) -> bool {
        !self.skipped.is_match(path.as_bytes())
    }

    /// Returns true if the value contains a word that marks it as an example.
    pub(crate) fn is_example(&self, value: &[u8]) -> bool {
        // Cannot fail: a test compiles the built-in words, and `parse` compiles all others.
        self.examples.compile().is_ok_and(|examples| examples.is_match(value))
    }
}

impl Examples {
    fn compile(&self) -> Result<&AhoCorasick, RulesError> {
        if self.compiled.get().is_none() {
            let _ = self.compiled.set(automaton(&self.words, true, AhoCorasickKind::DFA)?);
        }
        self.compiled.get().ok_or_else(|| whole("no examples".to_owned()))
    }
}

impl Rule {
    /// Returns the compiled expression. Does not panic: a test compiles the built-in rules, and
    /// `parse` compiles all others.
    pub(crate) fn regex(&self) -> &Regex {
        self.compile().expect("the expression was already compiled successfully")
    }

    fn compile(&self) -> Result<&Regex, RulesError> {
        if self.regex.get().is_none() {
            let _ = self.regex.set(regex(&self.name, &self.pattern)?);
        }
        self.regex.get().ok_or_else(|| whole("no expression".to_owned()))
    }
}

/// Creates an error that is not specific to one rule.
fn whole(what: String) -> RulesError {
    RulesError::Regex { rule: String::new(), what }
}

/// Builds an automaton that finds all words in one pass, including overlapping matches.
fn automaton(
    words: &[String],
    any_case: bool,
    kind: AhoCorasickKind,
) -> Result<AhoCorasick, RulesError> {
    AhoCorasick::builder()
        .match_kind(MatchKind::Standard)
        .kind(Some(kind))
        .ascii_case_insensitive(any_case)
        .build(words)
        .map_err(|error| whole(error.to_string()))
}

fn regex(rule: &str, pattern: &str) -> Result<Regex, RulesError> {
    let built = Regex::builder()
        .configure(Regex::config().nfa_size_limit(Some(REGEX_BYTES_MAX)).utf8_empty(false))
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .build(pattern);
    built.map_err(|error| RulesError::Regex {
        rule: rule.to_owned(),
        what: match error.syntax_error() {
            Some(syntax) => syntax.to_string(),
            None => error.to_string(),
        },
    })
}

fn rule(text: RuleText) -> Result<Rule, RulesError> {
    Ok(Rule {
        check: text.check.as_deref().map(Check::named).transpose()?,
        name: text.name,
        about: text.about,
        pattern: text.regex,
        regex: OnceLock::new(),
        entropy: text.entropy,
        inside_word: text.inside_word,
        chosen: text.chosen,
    })
}

impl std::fmt::Debug for SecretSearch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SecretSearch({} rules, {})", self.rules.len(), self.version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_automata_find_the_same_keywords() {
        let keywords = SecretSearch::read(BUILTIN, &[]).unwrap().keywords;
        let text = keywords.words.concat();
        let find = |automaton: &AhoCorasick| Vec::from_iter(automaton.find_overlapping_iter(&text));

        let first = keywords.automaton_for(SECRET_NFA_BYTES_MAX);
        let later = keywords.automaton_for(1);

        assert_eq!(first.kind(), AhoCorasickKind::ContiguousNFA);
        assert_eq!(later.kind(), AhoCorasickKind::DFA);
        assert_eq!(find(first), find(later));
    }

    /// Compiling all expressions would dominate the time of a process that reads one image.
    #[test]
    fn expressions_are_compiled_when_their_keywords_are_found() {
        let rules = SecretSearch::without(&["JWT".to_owned()]).unwrap();
        assert!(rules.rules.iter().all(|rule| rule.regex.get().is_none()));
        assert!(rules.examples.compiled.get().is_none());
        let parsed = SecretSearch::parse(BUILTIN, &[]).unwrap();
        assert!(parsed.rules.iter().all(|rule| rule.regex.get().is_some()));
    }
}
