//! Limits of the command line, with their reasons.

/// Maximum size of a document (SBOM, policy or scan result) read from a file or standard input. It
/// fits the largest SBOM that a node can store, in the most verbose format.
pub(crate) const DOCUMENT_BYTES_MAX: u64 = 1 << 30;

/// Maximum size of a kedge or Docker configuration file.
pub(crate) const CONFIG_BYTES_MAX: u64 = 4 << 20;

/// Maximum size of a password. Registry tokens (JSON keys, JWTs) take a few kilobytes.
pub(crate) const PASSWORD_BYTES_MAX: u64 = 64 << 10;

/// Maximum characters in a table cell, regardless of the terminal width.
pub(crate) const CELL_CHARS_MAX: usize = 4000;

/// Links printed per vulnerability; the rest are counted.
pub(crate) const LINKS_SHOWN: usize = 5;

/// Sources or uploaded SBOMs named after a list of affected images; the rest are counted.
pub(crate) const ASSETS_SHOWN: usize = 5;

/// Vulnerabilities, assets or teams named in the summary of a decision; the rest are counted.
pub(crate) const NAMES_SHOWN: usize = 10;

/// Steps, rules or packages in a short list of a fix plan; the rest are counted.
pub(crate) const STEPS_SHOWN: usize = 5;

/// Steps that are printed with their instructions if no step is required; the rest get one line.
pub(crate) const STEPS_DETAILED: usize = 5;

/// Vulnerabilities named for a step or package of a fix plan; the rest are counted.
pub(crate) const IDS_SHOWN: usize = 3;

/// Timeout for the fix plan after a failed check, which must not hold up a pipeline.
pub(crate) const PLAN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);

/// Validation errors printed per rejected document; the rest are counted.
pub(crate) const DETAILS_SHOWN: usize = 50;

/// Maximum pages of events that one command fetches, at 100 events each.
pub(crate) const PAGES_MAX: u32 = 1000;

/// Maximum results in a SARIF report. GitHub rejects a report with more.
pub(crate) const SARIF_RESULTS_MAX: usize = 25_000;

/// Maximum bytes of a lock file that are searched for a package's line. Few lock files reach 10 MiB.
pub(crate) const LINE_SEARCH_BYTES_MAX: u64 = 32 << 20;

/// Maximum declarations of one package in a lock file whose versions are compared, to bound the time.
pub(crate) const DECLARATIONS_MAX: usize = 256;

/// Maximum bytes between a package's name and its version, which is usually on the next line.
pub(crate) const DECLARATION_BYTES_MAX: usize = 512;

/// Timeout for a credential helper, which may contact a server or prompt the user.
pub(crate) const HELPER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

/// Maximum numbered usernames to try per integration type and account. Each cluster needs one
/// username, and each attempt costs a request.
pub(crate) const INTEGRATION_USERS_MAX: u32 = 1000;

/// Timeout for each wait of the smoke tests. A node that is starting is ready within this time.
pub(crate) const SMOKE_TEST_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(120);

/// How long a repair waits for the feed sync that it requested. A first sync takes minutes.
pub(crate) const REPAIR_SYNC_WAIT: std::time::Duration = std::time::Duration::from_secs(1_800);

/// How often a repair checks whether that sync has ended.
pub(crate) const REPAIR_SYNC_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);

/// Maximum size of a file of `config apply`. It fits several policies of the largest size.
pub(crate) const RESOURCE_FILE_BYTES_MAX: u64 = 32 << 20;

/// Maximum files of `config apply`. An export has one for each user, policy and watch.
pub(crate) const RESOURCE_FILES_MAX: usize = 200_000;

/// Maximum depth of their directories, which also ends a loop of links. An export has three levels.
pub(crate) const RESOURCE_DEPTH_MAX: usize = 16;

/// Problems of those files that are printed; the rest are counted.
pub(crate) const PROBLEMS_SHOWN: usize = 100;

/// Timeout for one run of a package manager or build tool. A first Gradle run takes several minutes.
pub(crate) const TOOL_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1_800);

/// How often a running tool is checked for its end.
pub(crate) const TOOL_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(10);

/// Bytes at the end of a failed tool's output that are searched for the cause.
pub(crate) const TOOL_OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// Characters of that cause in a message.
pub(crate) const TOOL_CAUSE_CHARS_MAX: usize = 400;

/// Maximum bytes of a temporary copy of a project, without installed packages and build output.
pub(crate) const WORKSPACE_BYTES_MAX: u64 = 16 << 30;

/// Maximum POMs that one scan downloads. A large Spring application needs about 1,000.
pub(crate) const POM_DOWNLOADS_MAX: usize = 50_000;

/// Maximum upgrades that one `fix` tries. A project that was neglected for years has about 200.
pub(crate) const FIX_STEPS_MAX: usize = 2_000;

/// Maximum packages that one command of a package manager updates, which keeps its line short.
pub(crate) const UPDATED_PACKAGES_MAX: usize = 100;

/// Items named in a list of places, causes or findings; the rest are counted.
pub(crate) const LISTED_MAX: usize = 10;

/// Policy results, secrets and unidentified programs that a report lists as the causes of a failed gate.
/// The gate's summary counts all of them.
pub(crate) const VIOLATIONS_MAX: usize = 500;

/// How long a tag's gate waits for the analysis of an image that it has added. `image add --wait` has
/// the same default.
pub(crate) const TAG_ANALYSIS_WAIT: std::time::Duration = std::time::Duration::from_secs(30 * 60);
