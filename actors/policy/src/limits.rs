//! How large a policy may be. Over a limit a document is refused by a validation problem that
//! names the limit; results that are cut say so in the evaluation's problems.

/// Bytes of a policy document: the largest documents seen in use are about 300 KB of allowlist.
pub const POLICY_BYTES_MAX: usize = 2 << 20;
/// Rules in all rule sets together: each runs over every package and file of an image.
pub const RULES_MAX: usize = 2_000;
/// Parameters of one rule: no trigger has more than thirty.
pub const PARAMS_MAX: usize = 64;
/// Rule sets, allowlists, mappings, listed images: each.
pub const OBJECTS_MAX: usize = 2_000;
/// Items in all allowlists together.
pub const ALLOWLIST_ITEMS_MAX: usize = 20_000;
/// Allowlist items with a pattern other than `VULNERABILITY+*`: these are tried one by one for every
/// finding.
pub const ALLOWLIST_PATTERNS_MAX: usize = 2_000;
/// Bytes of an id, a name or any other single text of a document.
pub const TEXT_BYTES_MAX: usize = 16 << 10;
/// Bytes of one parameter value: a comma-separated list of a few thousand vulnerability ids.
pub const PARAM_BYTES_MAX: usize = 64 << 10;
/// Bytes of a regular expression.
pub const REGEX_BYTES_MAX: usize = 4 << 10;
/// Bytes of a compiled regular expression: bounds what counted repetitions can make of it.
pub const REGEX_PROGRAM_BYTES_MAX: usize = 1 << 20;
/// Bytes of a compiled expression with look-around or backreferences, which consists of many programs.
pub const REGEX_BACKTRACKING_BYTES_MAX: usize = 8 << 20;
/// Backtracking steps of one match with such an expression. Ordinary expressions need a few steps for
/// each byte of a path or Dockerfile line; the limit takes milliseconds.
pub const REGEX_BACKTRACKS_MAX: usize = 200_000;
/// Regular expressions of one policy that stay compiled: more than policies in use have, and with what
/// each needs to search at most some 200 MB.
pub const EXPRESSIONS_KEPT_MAX: usize = 64;
/// Findings listed of one rule. More are counted, and count for the verdict.
pub const FINDINGS_PER_RULE_MAX: usize = 10_000;
/// Findings listed of all rules together, about 100 MB of memory: nobody reads as many.
pub const FINDINGS_MAX: usize = 100_000;
/// Bytes of the texts of all listed findings: a rule may have a recommendation of 16 KiB.
pub const FINDINGS_BYTES_MAX: usize = 64 << 20;
/// Trigger ids for which it is remembered whether a pattern of an allowlist fits.
pub const ALLOWANCES_KNOWN_MAX: usize = 100_000;
/// Problems kept of one evaluation; more are counted and reported.
pub const PROBLEMS_MAX: usize = 500;
/// Validation problems kept of one document; more are counted and reported.
pub const VALIDATION_PROBLEMS_MAX: usize = 200;
/// Lines of a dockerfile that are looked at; more are reported.
pub const DOCKERFILE_LINES_MAX: usize = 20_000;
