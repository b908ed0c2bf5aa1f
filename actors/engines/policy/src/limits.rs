//! Limits on policies and evaluations. A document over a limit fails validation. Truncated results
//! are reported in the evaluation's problems.

/// Maximum document size. The largest known documents have about 300 KB of allowlists.
pub const POLICY_BYTES_MAX: usize = 2 << 20;
/// Maximum number of rules in all rule sets. Each rule may scan every package and file of an image.
pub const RULES_MAX: usize = 2_000;
/// Maximum number of parameters per rule. No trigger has more than 30.
pub const PARAMS_MAX: usize = 64;
/// Maximum number of rule sets, allowlists, mappings or image list entries, counted separately.
pub const OBJECTS_MAX: usize = 2_000;
/// Maximum number of items in all allowlists.
pub const ALLOWLIST_ITEMS_MAX: usize = 20_000;
/// Maximum number of allowlist patterns other than `VULNERABILITY+*`. Each is tested against every
/// finding.
pub const ALLOWLIST_PATTERNS_MAX: usize = 2_000;
/// Maximum size of an ID, name or other string in a document.
pub const TEXT_BYTES_MAX: usize = 16 << 10;
/// Maximum size of a parameter value, enough for a few thousand vulnerability IDs.
pub const PARAM_BYTES_MAX: usize = 64 << 10;
/// Maximum length of a regular expression.
pub const REGEX_BYTES_MAX: usize = 4 << 10;
/// Maximum compiled size of a regular expression. Limits the expansion of counted repetitions.
pub const REGEX_PROGRAM_BYTES_MAX: usize = 1 << 20;
/// Maximum compiled size of an expression with look-around or backreferences, which consists of
/// many programs.
pub const REGEX_BACKTRACKING_BYTES_MAX: usize = 8 << 20;
/// Maximum backtracking steps per match. Typical expressions need a few steps per byte of a path or
/// Dockerfile line. Reaching the limit takes milliseconds.
pub const REGEX_BACKTRACKS_MAX: usize = 200_000;
/// Maximum number of compiled expressions cached per policy. Known policies have fewer. Including
/// search caches, they use at most about 200 MB.
pub const EXPRESSIONS_KEPT_MAX: usize = 64;
/// Maximum number of findings listed per rule. Further findings are counted and affect the verdict.
pub const FINDINGS_PER_RULE_MAX: usize = 10_000;
/// Maximum number of findings listed in total, about 100 MB of memory.
pub const FINDINGS_MAX: usize = 100_000;
/// Maximum total text size of the listed findings. Each may repeat a 16 KiB recommendation.
pub const FINDINGS_BYTES_MAX: usize = 64 << 20;
/// Maximum number of trigger IDs with a cached allowlist pattern match.
pub const ALLOWANCES_KNOWN_MAX: usize = 100_000;
/// Maximum number of problems listed per evaluation. The rest are counted.
pub const PROBLEMS_MAX: usize = 500;
/// Maximum number of validation problems listed per document. The rest are counted.
pub const VALIDATION_PROBLEMS_MAX: usize = 200;
/// Maximum number of Dockerfile lines. Rules cannot be evaluated on a longer file.
pub const DOCKERFILE_LINES_MAX: usize = 20_000;
/// Maximum length of a message of the `signatures` gate, which quotes texts from a registry.
pub const SIGNATURE_MESSAGE_CHARS_MAX: usize = 400;

/// Packages of one ecosystem that must lack license data before that is a gap. Fewer are usually the
/// application's own modules.
pub const UNSTATED_LICENSES_MIN: usize = 5;
