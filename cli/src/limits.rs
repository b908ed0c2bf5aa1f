//! Limits of the command line, with their reasons.

/// Bytes of a document read from a file or standard input (SBOM, policy, scan result): the largest
/// SBOM that a node can have, in the format that takes the most.
pub(crate) const DOCUMENT_BYTES_MAX: u64 = 1 << 30;

/// Bytes of a configuration file, ours or docker's.
pub(crate) const CONFIG_BYTES_MAX: u64 = 4 << 20;

/// Bytes of a password line: registry tokens (JSON keys, JWTs) have a few kilobytes.
pub(crate) const PASSWORD_BYTES_MAX: u64 = 64 << 10;

/// Characters of one table cell that are kept when it is not cut to the terminal: longer ones are
/// no use in a table.
pub(crate) const CELL_CHARS_MAX: usize = 4000;

/// Links shown to people of one vulnerability; how many there are more is said.
pub(crate) const LINKS_SHOWN: usize = 5;

/// Mistakes shown of a refused document; how many there are more is said.
pub(crate) const DETAILS_SHOWN: usize = 50;

/// Pages of events followed by one command: 100 events each.
pub(crate) const PAGES_MAX: u32 = 1000;

/// How long a credential helper may take: some ask a server, and some a person.
pub(crate) const HELPER_PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);

/// Users of one kind of integration in an account for whom a name is found: one for each cluster, and
/// each is a request.
pub(crate) const INTEGRATION_USERS_MAX: u32 = 1000;
