//! `kedgectl help TOPIC`.

use crate::environment;
use crate::exit::{Exit, Failure};
use crate::help;

const FORMATS: &str = "\
Formats: -o FORMAT writes to standard output, and -o FORMAT=FILE writes to a file (- is standard
output). Repeat -o to write several formats at once.

Lists and objects (node and 'db' commands)
  table          human-readable, fitted to the terminal (default; alias: text)
  wide           all columns, not truncated
  json           one document with apiVersion, kind and items
  jsonl          one item per line
  csv, markdown  all columns
  name           only the first column, one value per line, for xargs
  id             only the ID or digest, one value per line
  json-raw       the API's fields, without apiVersion and kind

Scan results
  grouped        findings by file or layer, and then by package (default). Without -o and outside
                 a terminal, each finding's line also has its package and version
  table, wide, csv, markdown
  json           the full result: findings with match details, suppressed findings with their
                 rules, data coverage and problems (alias: kedge-json)
  jsonl          one finding per line
  sarif          SARIF 2.1.0 for code scanning
  gitlab         GitLab container scanning or dependency scanning report
  junit          JUnit XML: findings are failed tests, unchecked parts are skipped tests
  cyclonedx-json, cyclonedx-xml   the target's SBOM with vulnerabilities
  spdx-json, kedge-sbom           the target's SBOM without vulnerabilities

With --fix-plan, grouped, table, wide and json also have the whole fix plan. Markdown then has only
the plan, unless there is a --baseline.

'image vuln' supports the list formats, and sarif, gitlab and junit.

SBOM output
  kedge-json                    native format; the same content always produces the same bytes
  cyclonedx-json, cyclonedx-xml CycloneDX 1.6; append @1.7, @1.5 or @1.4 for another version
  spdx-json                     SPDX 2.3; append @3.0 for SPDX 3.0
  spdx-tag-value                SPDX 2.3
  syft-json                     Syft JSON, for Syft and Grype
  table                         human-readable package list

SBOM input
  kedge-json, CycloneDX 1.2 to 1.7 (JSON, XML), SPDX 2.2 and 2.3 (JSON, tag-value),
  SPDX 3.0 (JSON) and Syft JSON, also inside a GitHub export or an attestation
";

const TARGETS: &str = "\
Targets of 'scan' and 'sbom generate':

  REF                    image in a registry: alpine:3.20, registry.example.com:5000/app@sha256:…
  registry:REF           image in a registry, even if a file with that name exists
  docker:NAME            image in the local Docker daemon, by name or ID
  podman:NAME            image in local Podman, by name or ID
  containerd:NAME        image in local containerd, read with ctr
  docker-archive:FILE    output of 'docker save' or 'podman save'; FILE:NAME selects one image
  oci-archive:FILE       OCI layout in a tar archive; FILE:NAME selects one image
  oci:DIR, oci-dir:DIR   OCI layout in a directory; DIR:NAME selects one image
  dir:DIR, rootfs:DIR    directory tree
  file:FILE              single file
  git:URL, git:DIR       Git repository at HEAD, or git:URL#REVISION; requires git
  sbom:FILE              kedge, CycloneDX, SPDX or Syft SBOM (see 'kedgectl help formats')
  -                      SBOM on standard input

Without a scheme, the type of an existing path is detected; anything else is an image reference.
docker-archive:- and oci-archive:- read the archive from standard input.

Registry credentials come from KEDGE_REGISTRY_AUTH_USERNAME and KEDGE_REGISTRY_AUTH_PASSWORD, or
else from the Docker and Podman configuration, where the longest matching repository path wins.
";

/// Returns the help text of a topic or command.
pub(crate) fn help(words: &[String]) -> Result<String, Failure> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["commands"] => Ok(help::all_commands()),
        ["exit-codes"] => Ok(exit_codes()),
        ["environment"] => Ok(environment()),
        ["formats"] => Ok(FORMATS.to_owned()),
        ["targets"] => Ok(TARGETS.to_owned()),
        words => command(words),
    }
}

fn exit_codes() -> String {
    let lines =
        Exit::TABLE.iter().map(|(exit, meaning)| format!("  {:>3}  {meaning}\n", exit.code()));
    format!("Exit codes:\n\n{}", lines.collect::<String>())
}

fn environment() -> String {
    let lines =
        environment::TABLE.iter().map(|(name, meaning)| format!("  {name:<30} {meaning}\n"));
    format!(
        "Environment variables. Flags override variables, and variables override saved \
         contexts.\n\n{}",
        lines.collect::<String>()
    )
}

fn command(words: &[&str]) -> Result<String, Failure> {
    let mut root = help::command();
    root.build();
    let mut found = &mut root;
    for word in words {
        found = found.find_subcommand_mut(word).ok_or_else(|| {
            Failure::usage(format!("unknown command or topic '{word}'"))
                .hint("available topics: commands, exit-codes, environment, formats, targets")
        })?;
    }
    Ok(found.render_long_help().to_string())
}
