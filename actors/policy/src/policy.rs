//! A policy that is ready to evaluate: its document is validated once and its expressions are compiled
//! once, however many images it is for.

use crate::document::{PolicyDocument, PolicyRule};
use crate::evaluation::{Action, EvaluationProblem};
use crate::facts::{ImageFacts, ImageName};
use crate::gates::ancestry::DENIED;
use crate::gates::{Gate, Trigger, find};
use crate::items::Items;
use crate::mapping::{choose, listed};
use crate::params::Params;
use crate::pattern::{Expressions, Overrun};
use crate::validate::{flawed_patterns, validate};
use kedge_artifact::time::Timestamp;

/// Gates whose rules read [`ImageFacts::files`] or the content of retrieved files.
const FILE_GATES: &[&str] = &["files", "retrieved_files"];

/// Gates whose rules look at all packages.
const PACKAGE_GATES: &[&str] =
    &["packages", "licenses", "npms", "ruby_gems", "tag_drift", "image_source_drift"];

/// A policy. Any document makes one: by one that cannot be used every image fails, and the problems say
/// why.
#[derive(Debug)]
pub struct Policy {
    document: PolicyDocument,
    pub(crate) expressions: Expressions,
    /// What every verdict says of the document first.
    pub(crate) problems: Vec<EvaluationProblem>,
    /// `None` when the document cannot be used.
    pub(crate) usable: Option<Usable>,
}

/// What a valid document says beyond its text. Only [`Policy::new`] makes it, so holding one means that
/// the document has no errors.
#[derive(Debug)]
pub(crate) struct Usable {
    /// The rules of each rule set.
    pub(crate) rules: Vec<Vec<ReadyRule>>,
    /// Patterns that were accepted once and can never match anything.
    pub(crate) flaws: Vec<EvaluationProblem>,
}

/// A rule with what its names stand for.
#[derive(Debug)]
pub(crate) struct ReadyRule {
    /// Its place in the rule set.
    pub(crate) index: usize,
    pub(crate) gate: &'static Gate,
    pub(crate) trigger: &'static Trigger,
    pub(crate) action: Action,
    /// Why some of its values can never match anything.
    pub(crate) flaws: Vec<String>,
}

/// What rules ask for beside the image: each costs reading.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Asks {
    /// What the last image with the same tag had.
    pub previous: bool,
    /// Its STIG evaluations.
    pub stigs: bool,
    /// What the source repositories have that are in it.
    pub sources: bool,
    /// The images that it was built on.
    pub ancestry: bool,
    /// What its base image has.
    pub base: bool,
    /// What package registries have.
    pub published: bool,
}

impl Asks {
    /// Whether there is anything.
    #[must_use]
    pub fn is_any(self) -> bool {
        self != Self::default()
    }

    /// What either asks for.
    #[must_use]
    pub const fn or(self, other: Self) -> Self {
        Self {
            previous: self.previous || other.previous,
            stigs: self.stigs || other.stigs,
            sources: self.sources || other.sources,
            ancestry: self.ancestry || other.ancestry,
            base: self.base || other.base,
            published: self.published || other.published,
        }
    }
}

/// How a policy treats an image: images with equal ones get equal verdicts, if nothing but their
/// names differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Selection {
    pub(crate) mapping: Option<usize>,
    pub(crate) allowed: Option<usize>,
    pub(crate) denied: Option<usize>,
    /// A pattern reached the backtracking limit, so the other fields may be wrong.
    pub(crate) has_overrun: bool,
}

impl Policy {
    /// Validates and compiles a document that was accepted before.
    #[must_use]
    pub fn new(document: PolicyDocument) -> Self {
        let problem = |problem: crate::validate::ValidationProblem| {
            let details = format!("{}: {}", problem.place, problem.message);
            match problem.warning {
                true => EvaluationProblem::warn(&problem.class, details),
                false => EvaluationProblem::error(&problem.class, details),
            }
        };
        let problems: Vec<EvaluationProblem> =
            validate(&document).into_iter().map(problem).collect();
        let is_usable =
            problems.iter().all(|p| p.severity == crate::evaluation::ProblemSeverity::Warn);
        let mut expressions = Expressions::default();
        let usable = is_usable.then(|| Usable::new(&document, &mut expressions));
        Self { document, expressions, problems, usable }
    }

    /// The document.
    #[must_use]
    pub const fn document(&self) -> &PolicyDocument {
        &self.document
    }

    /// The document, when nobody needs the rest any more.
    #[must_use]
    pub fn into_document(self) -> PolicyDocument {
        self.document
    }

    /// Bytes that its compiled expressions take at the most, when so many threads search with them.
    #[must_use]
    pub fn expression_bytes_max(&self, threads: usize) -> usize {
        // The program, and as much again for each thread.
        self.expressions.bytes_max() * (1 + threads)
    }

    /// Which mapping and which entries of the lists of images apply to an image, by its names.
    #[must_use]
    pub fn select(&self, facts: &ImageFacts<'_>) -> Selection {
        self.select_name(&facts.name())
    }

    /// The same by the names alone.
    #[must_use]
    pub fn select_name(&self, name: &ImageName<'_>) -> Selection {
        let (document, expressions) = (&self.document, &self.expressions);
        let overrun = Overrun::default();
        Selection {
            mapping: choose(&document.mappings, expressions, name, &overrun),
            allowed: listed(&document.allowlisted_images, expressions, name, &overrun),
            denied: listed(&document.denylisted_images, expressions, name, &overrun),
            has_overrun: overrun.occurred(),
        }
    }

    /// Which source mapping applies to a repository: the host is in the place of the registry.
    pub(crate) fn select_source(&self, facts: &ImageFacts<'_>, overrun: &Overrun) -> Option<usize> {
        let matches = |pattern: &str, text: &str| self.expressions.matches(pattern, text, overrun);
        self.document.source_mappings.iter().position(|rule| {
            matches(&rule.host, facts.registry) && matches(&rule.repository, facts.repository)
        })
    }

    /// What rules ask for beside the image.
    #[must_use]
    pub fn asks(&self) -> Asks {
        let has_param = |name: &str| {
            let mut params = self.rules().flat_map(|rule| &rule.params);
            params.any(|param| param.name.eq_ignore_ascii_case(name))
        };
        Asks {
            previous: self.has_gate(&["tag_drift"]) || has_param("only_new"),
            stigs: self.has_gate(&["stig"]),
            sources: self.has_gate(&["image_source_drift"]),
            ancestry: self.has_gate(&["ancestry"]),
            base: has_param("inherited_from_base"),
            published: self.has_gate(&["npms", "ruby_gems"]),
        }
    }

    /// Images, by tag or digest, that rules do not want others to be built on.
    #[must_use]
    pub fn denied_ancestors(&self) -> Vec<&str> {
        let params = self.rules().flat_map(|rule| &rule.params);
        let is_list = |name: &str| DENIED.iter().any(|known| known.eq_ignore_ascii_case(name));
        let named = params.filter(|param| is_list(&param.name));
        named.flat_map(|param| Items::Names.split(&param.value)).collect()
    }

    /// Whether a verdict may be another one tomorrow, although nothing changed but the date.
    #[must_use]
    pub fn reads_date(&self) -> bool {
        let is_age = |name: &str| name.to_ascii_lowercase().starts_with("max_days");
        let counts_days = |rule: &PolicyRule| rule.params.iter().any(|param| is_age(&param.name));
        let mut items = self.document.allowlists.iter().flat_map(|list| &list.items);
        self.rules().any(counts_days) || items.any(|item| item.expires_on.is_some())
    }

    /// Whether an allowlist item ended after `from` and until `to`: a verdict of before counts no more.
    #[must_use]
    pub fn has_end_between(&self, from: Timestamp, to: Timestamp) -> bool {
        let items = self.document.allowlists.iter().flat_map(|list| &list.items);
        let mut ends = items.filter_map(|item| item.expires_on.as_deref()?.parse().ok());
        ends.any(|end: Timestamp| from < end && end <= to)
    }

    fn rules(&self) -> impl Iterator<Item = &PolicyRule> {
        self.document.rule_sets.iter().flat_map(|set| &set.rules)
    }

    /// Whether a rule asks for the list of files, which is the largest part of what is known of an image.
    #[must_use]
    pub fn reads_files(&self) -> bool {
        self.has_gate(FILE_GATES) || self.document.verifies_packages()
    }

    /// Whether a rule asks for packages beside those with vulnerabilities.
    #[must_use]
    pub fn reads_packages(&self) -> bool {
        self.has_gate(PACKAGE_GATES)
    }

    fn has_gate(&self, gates: &[&str]) -> bool {
        let is_one = |gate: &str| gates.iter().any(|known| known.eq_ignore_ascii_case(gate));
        self.rules().any(|rule| is_one(&rule.gate))
    }
}

impl Usable {
    fn new(document: &PolicyDocument, expressions: &mut Expressions) -> Self {
        let rules = document.rule_sets.iter().map(|set| {
            let rules = set.rules.iter().enumerate();
            rules.filter_map(|(index, rule)| ReadyRule::new(index, rule, expressions)).collect()
        });
        let rules = rules.collect();
        let images = document.allowlisted_images.iter().chain(&document.denylisted_images);
        let mappings = document.mappings.iter().map(|m| (&m.registry, &m.repository, &m.image));
        for (registry, repository, image) in
            mappings.chain(images.map(|rule| (&rule.registry, &rule.repository, &rule.image)))
        {
            for text in [registry, repository, &image.value] {
                expressions.keep_pattern(text);
            }
        }
        for rule in &document.source_mappings {
            expressions.keep_pattern(&rule.host);
            expressions.keep_pattern(&rule.repository);
        }
        for item in document.allowlists.iter().flat_map(|list| &list.items) {
            expressions.keep_pattern(&item.trigger_id);
        }
        let flaws = flawed_patterns(document).into_iter().map(|(place, flaw)| {
            EvaluationProblem::error("ParameterValueInvalidError", format!("{place}: {flaw}"))
        });
        Self { rules, flaws: flaws.collect() }
    }
}

impl ReadyRule {
    /// `None` for what validation refuses.
    fn new(index: usize, rule: &PolicyRule, expressions: &mut Expressions) -> Option<Self> {
        let gate = find(&rule.gate)?;
        let trigger = gate.trigger(&rule.trigger)?;
        let action = Action::parse(&rule.action)?;
        let (none, overrun) = (Expressions::default(), Overrun::default());
        let params = Params::new(rule, trigger, &none, &overrun);
        params.regex_texts().for_each(|raw| expressions.keep(raw));
        let flaws = params.flaws().collect();
        Some(Self { index, gate, trigger, action, flaws })
    }
}
