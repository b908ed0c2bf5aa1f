//! The gates of the policy language.
//!
//! A gate is a category of checks, and a trigger is one check with its parameters. Each submodule
//! defines its gate as data, which validation, evaluation and the reference documentation all read.
//! To add a gate, add a module and an entry in `GATES`.
//!
//! A trigger reports findings to a `Sink`. Messages passed to `fire` or `fire_once` are hashed into
//! trigger IDs and must not change.

pub mod always;
pub mod analysis;
pub mod ancestry;
mod conditions;
pub mod distro;
pub mod dockerfile;
pub mod files;
pub mod licenses;
pub mod malware;
pub mod metadata;
pub(crate) mod package_licenses;
pub mod packages;
pub mod passwd_file;
pub(crate) mod ratings;
pub mod registries;
pub mod retrieved_files;
pub mod secret_scans;
pub mod signatures;
pub mod source_drift;
pub mod stig;
pub mod tag_drift;
pub mod vulnerabilities;

use crate::clock::Clock;
use crate::facts::{ImageFacts, Previous};
use crate::items::Items;
use crate::params::Params;
use crate::pattern::start_regex;
pub(crate) use crate::sink::Sink;
use kedge_artifact::extras::{Extras, State as AnalyzerState, analyzer};
use kedge_artifact::sbom::Sbom;
use std::borrow::Cow;
use std::cell::OnceCell;

/// All gates that a document may use, in display order.
pub const GATES: &[Gate] = &[
    always::GATE,
    dockerfile::GATE,
    files::GATE,
    passwd_file::GATE,
    packages::GATE,
    vulnerabilities::GATE,
    licenses::GATE,
    registries::RUBY_GEMS,
    registries::NPMS,
    secret_scans::GATE,
    metadata::GATE,
    retrieved_files::GATE,
    malware::GATE,
    distro::GATE,
    ancestry::GATE,
    tag_drift::GATE,
    source_drift::GATE,
    stig::GATE,
    signatures::GATE,
    analysis::GATE,
];

/// Removed gates and their replacements.
pub const EOL_GATES: &[(&str, Option<&str>)] = &[
    ("suiddiff", None),
    ("imagecheck", None),
    ("pkgdiff", None),
    ("anchoresec", Some("vulnerabilities")),
    ("pkgcheck", Some("packages")),
    ("pkgblacklist", Some("packages")),
    ("dockerfilecheck", Some("dockerfile")),
    ("filecheck", Some("files")),
    ("fileparse_passwd", Some("passwd_file")),
    ("gemcheck", Some("ruby_gems")),
    ("metadatacheck", Some("metadata")),
    ("licblacklist", Some("licenses")),
    ("npmcheck", Some("npms")),
    ("secretcheck", Some("secret_scans")),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Active,
    /// Still works, but will be removed.
    Deprecated,
}

#[derive(Debug)]
pub struct Gate {
    /// Name in policy documents.
    pub name: &'static str,
    pub description: &'static str,
    pub state: State,
    pub triggers: &'static [Trigger],
}

#[derive(Debug)]
pub struct Trigger {
    /// Name in policy documents.
    pub name: &'static str,
    /// Describes when the trigger fires.
    pub description: &'static str,
    pub params: &'static [Param],
    pub depends_on: Dependency,
    pub(crate) check: CheckFn,
}

/// The facts that a trigger depends on. If they are incomplete, so is the trigger's result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dependency {
    /// No analysis results.
    Nothing,
    /// The image's contents.
    Contents,
    /// The image's contents and the advisory data.
    Advisories,
}

#[derive(Debug)]
pub struct Param {
    /// Name in policy documents.
    pub name: &'static str,
    pub description: &'static str,
    pub example: &'static str,
    pub required: bool,
    pub validator: Validator,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Validator {
    Text,
    /// `true` or `false`, ignoring case.
    Boolean,
    /// An integer with this minimum.
    Integer(i64),
    Float,
    /// One of these values, ignoring case.
    Words(&'static [&'static str]),
    /// A list of these values.
    WordList(&'static [&'static str]),
    /// A single name or version. A list would never match.
    Name,
    /// A list with elements of this kind.
    List(Items),
    /// A list of non-negative integers.
    Numbers,
    /// A regular expression.
    Regex,
    /// Permission bits in octal.
    Octal,
    /// The URI or short name of an in-toto predicate type.
    PredicateType,
    /// The valid values depend on the named parameter.
    Linked(&'static str),
}

pub(crate) type CheckFn = fn(&Rule<'_>, &mut Sink<'_, '_>) -> Result<(), CannotEvaluate>;

/// Why a rule could not be evaluated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CannotEvaluate(pub(crate) String);

impl CannotEvaluate {
    pub(crate) fn because(reason: impl Into<String>) -> Self {
        Self(reason.into())
    }
}

/// A rule that is being evaluated.
pub(crate) struct Rule<'a> {
    pub(crate) facts: &'a ImageFacts<'a>,
    pub(crate) clock: &'a Clock,
    pub(crate) params: Params<'a>,
    pub(crate) id: &'a str,
    /// Vulnerability ID index shared by the rules of the `vulnerabilities` gate.
    pub(crate) names: &'a OnceCell<vulnerabilities::VulnerabilityIds>,
}

/// A parameter of the triggers that read an optional analyzer's results.
pub(crate) const ONLY_IF_ENABLED: Param = Param {
    name: "only_if_enabled",
    description: "Skip the rule if the scan is disabled, or if the asset is an imported SBOM. Default: \
         false.",
    example: "true",
    required: false,
    validator: Validator::Boolean,
};

impl<'a> Rule<'a> {
    /// Returns true if the rule is only for assets that the gate's analyzer is enabled for, and this
    /// is another asset.
    pub(crate) fn skips_disabled_scan(&self, gate: &Gate) -> bool {
        if self.params.flag(ONLY_IF_ENABLED.name) != Some(true) {
            return false;
        }

        let Some(extras) = self.facts.extras else { return true };
        if gate.name == malware::GATE.name {
            // A scanner that has failed still leaves a record.
            return extras.malware.is_none();
        }
        matches!(extras.state(analyzer::SECRETS), AnalyzerState::Off | AnalyzerState::NotRun)
    }

    /// Returns an analyzer's results, and the gap if they are incomplete. Fails if the analyzer did
    /// not run.
    pub(crate) fn results_of(
        &self,
        analyzer: &str,
    ) -> Result<(&'a Extras, Option<CannotEvaluate>), CannotEvaluate> {
        let unknown = || CannotEvaluate(format!("the results of {analyzer} are not available"));
        let extras = self.facts.extras.ok_or_else(unknown)?;
        let row = extras.states.iter().find(|row| row.name == analyzer).ok_or_else(unknown)?;
        let cannot_evaluate = |verb: &str| match row.why.as_str() {
            "" => CannotEvaluate(format!("{analyzer} {verb}")),
            why => CannotEvaluate(format!("{analyzer} {verb}: {why}")),
        };
        match row.state {
            AnalyzerState::Off if row.why.is_empty() => Err(CannotEvaluate(format!(
                "{analyzer} is disabled; configure it in work.analyzers on the nodes and \
                 analyze the image again"
            ))),
            AnalyzerState::Off => Err(cannot_evaluate("is disabled")),
            AnalyzerState::NotRun => Err(cannot_evaluate("did not run")),
            AnalyzerState::Partial => {
                Ok((extras, Some(cannot_evaluate("returned incomplete results"))))
            }
            AnalyzerState::Done => Ok((extras, None)),
        }
    }

    /// Returns the SBOM of the tag's previous image, or `None` if there is no previous image. Fails
    /// if that image was not looked up or is not analyzed.
    pub(crate) fn previous(&self) -> Result<Option<&'a Sbom>, CannotEvaluate> {
        match self.facts.previous {
            Previous::Sbom(sbom) => Ok(Some(sbom)),
            Previous::None => Ok(None),
            Previous::Unknown => Err(CannotEvaluate::because(
                "the previous image with this tag is unknown or not analyzed",
            )),
        }
    }

    /// Unwraps a required parameter, which validation has already checked.
    pub(crate) fn need<T>(&self, value: Option<T>, name: &str) -> Result<T, CannotEvaluate> {
        value.ok_or_else(|| CannotEvaluate(format!("parameter '{name}' is not set")))
    }
}

/// Looks up a gate by name, ignoring case.
#[must_use]
pub fn find(name: &str) -> Option<&'static Gate> {
    GATES.iter().find(|gate| gate.name.eq_ignore_ascii_case(name))
}

impl Gate {
    /// Looks up a trigger by name, ignoring case. Accepts version 1 names.
    #[must_use]
    pub fn trigger(&self, name: &str) -> Option<&'static Trigger> {
        let name = to_version_2_name(name);
        self.triggers.iter().find(|trigger| trigger.name.eq_ignore_ascii_case(&name))
    }
}

impl Trigger {
    /// Looks up a parameter by name, ignoring case.
    #[must_use]
    pub fn param(&self, name: &str) -> Option<&'static Param> {
        self.params.iter().find(|param| param.name.eq_ignore_ascii_case(name))
    }
}

/// Replaces `blacklist` and `whitelist` with their version 2 equivalents.
#[must_use]
pub fn to_version_2_name(word: &str) -> Cow<'_, str> {
    let lower = word.to_ascii_lowercase();
    if lower.contains("blacklist") || lower.contains("whitelist") {
        return Cow::Owned(
            lower.replace("blacklist", "denylist").replace("whitelist", "allowlist"),
        );
    }
    Cow::Borrowed(word)
}

impl Validator {
    /// Returns the validator's type name in the policy specification.
    #[must_use]
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Text | Self::Name | Self::Octal | Self::PredicateType => "TypeString",
            Self::Boolean => "BooleanString",
            Self::Integer(_) => "IntegerString",
            Self::Float => "FloatString",
            Self::Words(_) => "EnumString",
            Self::List(_) | Self::WordList(_) => "CommaDelimitedStringList",
            Self::Numbers => "CommaDelimitedStringOfNumbers",
            Self::Regex => "RegexString",
            Self::Linked(_) => "LinkedString",
        }
    }

    pub(crate) const fn items(self) -> Items {
        match self {
            Self::List(items) => items,
            Self::Numbers => Items::Numbers,
            Self::WordList(_) => Items::Ids,
            Self::Text
            | Self::Name
            | Self::Boolean
            | Self::Integer(_)
            | Self::Float
            | Self::Words(_)
            | Self::Regex
            | Self::Octal
            | Self::PredicateType
            | Self::Linked(_) => Items::Lines,
        }
    }

    /// Returns the reason why a valid value, or part of it, can never match. New documents with
    /// such a value are rejected. Stored documents with such a value are still evaluated as far as
    /// possible.
    pub(crate) fn flaw(self, value: &str) -> Option<String> {
        match self {
            Self::Name | Self::PredicateType => crate::items::flaw_of_name(value),
            Self::List(items) => items.flaw(value),
            Self::Text
            | Self::Boolean
            | Self::Integer(_)
            | Self::Float
            | Self::Words(_)
            | Self::WordList(_)
            | Self::Numbers
            | Self::Regex
            | Self::Octal
            | Self::Linked(_) => None,
        }
    }

    /// Validates `value`. `other` looks up another parameter of the same rule.
    pub fn accept<'a>(
        self,
        value: &str,
        other: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<(), String> {
        let expect =
            |ok: bool, what: &str| if ok { Ok(()) } else { Err(format!("expected {what}")) };
        match self {
            Self::Text | Self::Name => Ok(()),
            Self::Boolean => expect(
                value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false"),
                "true or false",
            ),
            Self::Integer(least) => expect(
                value.parse::<i64>().is_ok_and(|number| number >= least),
                &format!("an integer of at least {least}"),
            ),
            Self::Float => {
                expect(value.parse::<f64>().is_ok_and(f64::is_finite), "a number such as 7.5")
            }
            Self::Words(words) => expect(
                words.iter().any(|word| word.eq_ignore_ascii_case(&to_version_2_name(value))),
                &format!("one of {}", words.join(" ")),
            ),
            Self::WordList(words) => {
                let items = self.items().split(value);
                let is_known =
                    |item: &&str| words.iter().any(|word| word.eq_ignore_ascii_case(item));
                let ok = !items.is_empty() && items.iter().all(is_known);
                expect(ok, &format!("a comma-separated list of {}", words.join(" ")))
            }
            Self::List(items) => expect(!items.split(value).is_empty(), "a comma-separated list"),
            Self::Numbers => {
                let items = Items::Numbers.split(value);
                let ok = !items.is_empty() && items.iter().all(|item| item.parse::<u64>().is_ok());
                expect(ok, "a comma-separated list of integers")
            }
            Self::Regex => start_regex(value).map(|_| ()),
            Self::Octal => {
                expect(files::parse_mode(value).is_some(), "permission bits in octal, such as 0644")
            }
            Self::PredicateType => signatures::accept_type(value),
            Self::Linked(name) => metadata::accept_value(other(name).unwrap_or(""), value),
        }
    }
}

/// Reports the remaining gap, if any, after a rule has fired for the available data.
pub(crate) fn report_gap(gap: Option<CannotEvaluate>) -> Result<(), CannotEvaluate> {
    gap.map_or(Ok(()), Err)
}
