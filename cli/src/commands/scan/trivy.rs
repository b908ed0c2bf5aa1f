//! Translates the common flags of Trivy into those of `scan`.

use super::ScanArgs;
use super::render::ScanFormat;
use crate::environment;
use crate::exit::{Exit, Failure};
use crate::output::Spec;
use clap::Args;
use clap::error::ContextKind;
use kedge_artifact::advisory::SeverityRank;
use std::path::PathBuf;
use std::str::FromStr;

/// Flags of Trivy that `scan` does not accept, and their replacements.
const REPLACEMENTS: [(&[&str], &str); 11] = [
    (&["--input"], "pass the archive as the target"),
    (&["--skip-dirs", "--skip-files"], "use --exclude PATTERN"),
    (&["--ignore-status"], "use --ignore-states"),
    (&["--ignore-policy", "--pkg-types", "--vuln-type"], "use a policy: --policy FILE"),
    (&["--cache-dir"], "use --db-dir and --layer-cache"),
    (&["--db-repository"], "use --feeds-from"),
    (&["--download-db-only"], "run 'kedgectl db update'"),
    (&["--image-src"], "use --prefer-docker, or a target such as docker:NAME"),
    (&["--template", "-t"], "use -o junit, gitlab, markdown or csv"),
    (&["--exit-on-eol"], "omit it, because every CI gate fails on an end-of-life distribution"),
    (&["--timeout"], "use the timeout of the CI job"),
];

/// Flags of Trivy that affect a CI gate and that `scan` accepts.
const GATE_FLAGS: [&str; 8] = [
    "--exit-code",
    "--severity",
    "--scanners",
    "--ignore-unfixed",
    "--ignorefile",
    "--include-dev-deps",
    "--vex",
    "--platform",
];

/// Returns what to use instead of a variable that sets one of Trivy's common flags.
pub(super) fn replace_variable(name: &str) -> Option<String> {
    let flag = format!("--{}", name.strip_prefix("TRIVY_")?.replace('_', "-").to_lowercase());
    if GATE_FLAGS.contains(&flag.as_str()) {
        return Some(format!("use {flag}"));
    }

    let (_, advice) = REPLACEMENTS.iter().find(|(flags, _)| flags.contains(&flag.as_str()))?;
    Some((*advice).to_owned())
}

/// Returns advice for an unknown flag that Trivy has.
pub(crate) fn hint(error: &clap::Error) -> Option<String> {
    error.get(ContextKind::Usage).filter(|usage| usage.to_string().contains(" scan "))?;
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let (_, advice) = REPLACEMENTS.iter().find(|(flags, _)| flags.contains(&flag.as_str()))?;
    Some(format!("{flag} is a flag of Trivy; {advice}"))
}

#[derive(Debug, Args)]
pub(super) struct TrivyFlags {
    /// Output format, as in Trivy; with this flag, -o also accepts a file name
    #[arg(long, value_name = "FORMAT", value_parser = parse_format)]
    format: Option<ScanFormat>,
    /// Exit with this code if a CI gate fails. Without a vulnerability or policy gate, any reported finding fails, as in Trivy
    #[arg(long, value_name = "CODE")]
    exit_code: Option<u8>,
    /// Select scanners, as in Trivy: vuln, or vuln,secret
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = ["vuln", "secret"], hide_possible_values = true)]
    scanners: Vec<String>,
    /// Has no effect, because progress bars appear only on a terminal
    #[arg(long = "no-progress", hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = boolean)]
    _no_progress: Option<bool>,
    /// Same as --only-fixed
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = boolean)]
    ignore_unfixed: Option<bool>,
    /// Same as --dev
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = boolean)]
    include_dev_deps: Option<bool>,
    /// Same as --offline
    #[arg(long, conflicts_with = "fetch_nvd", hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = boolean)]
    skip_db_update: Option<bool>,
}

fn boolean(text: &str) -> Result<bool, &'static str> {
    environment::parse_boolean(text).ok_or("use true or false")
}

/// A value of `-o`.
#[derive(Debug, Clone)]
pub(super) enum Output {
    Format(Spec<ScanFormat>),
    File(PathBuf),
}

impl FromStr for Output {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.contains(['.', '/']) && !text.contains('=') {
            true => Ok(Self::File(text.into())),
            false => text.parse().map(Self::Format),
        }
    }
}

fn parse_format(text: &str) -> Result<ScanFormat, String> {
    if text == "cyclonedx" { Ok(ScanFormat::CycloneDx) } else { text.parse() }
}

/// Parses `--fail-on`, whose short form selects the format in Trivy.
pub(super) fn gate_severity(text: &str) -> Result<SeverityRank, String> {
    super::severity(text).map_err(|error| match parse_format(text) {
        Ok(_) => format!("-f is short for --fail-on; use --format {text}"),
        Err(_) => error,
    })
}

impl TrivyFlags {
    pub(super) fn failed_gate(&self) -> Exit {
        self.exit_code.map_or(Exit::GateFailed, Exit::Custom)
    }

    fn specs(&self, outputs: &[Output]) -> Result<Vec<Spec<ScanFormat>>, Failure> {
        let spec = |output: &Output| match (output, self.format) {
            (Output::Format(spec), None) => Ok(spec.clone()),
            (Output::File(file), Some(format)) => Ok(Spec { format, file: Some(file.clone()) }),
            (Output::Format(_), Some(_)) => {
                Err(Failure::usage("--format and -o both set a format")
                    .hint("repeat -o FORMAT=FILE instead"))
            }
            (Output::File(file), None) => {
                let file = file.display();
                Err(Failure::usage(format!("unknown format '{file}'"))
                    .hint(format!("to write to this file, use -o FORMAT={file}")))
            }
        };
        match outputs {
            [] => Ok(vec![Spec { format: self.format.unwrap_or(ScanFormat::Auto), file: None }]),
            outputs => outputs.iter().map(spec).collect(),
        }
    }
}

/// Sets the outputs and gates that Trivy's flags imply.
pub(super) fn translate(args: &mut ScanArgs) -> Result<(), Failure> {
    args.specs = args.trivy.specs(&args.output)?;
    args.only_fixed |= args.trivy.ignore_unfixed == Some(true);
    args.dev |= args.trivy.include_dev_deps == Some(true);
    args.offline |= args.trivy.skip_db_update == Some(true);
    let has_scanner = |name: &str| args.trivy.scanners.iter().any(|it| it == name);
    let scans_secrets = has_scanner("secret");
    if scans_secrets && !has_scanner("vuln") {
        return Err(Failure::usage("--scanners must include vuln")
            .hint("to fail only on secrets, use --fail-on-secrets"));
    }
    args.target_flags.secrets |= scans_secrets;
    let has_vulnerability_gate =
        args.fail_on.is_some() || args.fail_on_kev || args.fail_on_policy.is_some();
    if has_vulnerability_gate && args.hides(SeverityRank::Critical) {
        return Err(Failure::usage("--severity would hide critical findings from the CI gate")
            .hint("add CRITICAL to the list"));
    }
    match args.trivy.exit_code {
        Some(0) if args.gate().is_set() => {
            return Err(Failure::usage("--exit-code 0 would disable the CI gate")
                .hint("remove --exit-code or the gate"));
        }
        Some(1..) => {
            args.fail_on_secrets |= scans_secrets;
            if !has_vulnerability_gate {
                args.fail_on = Some(args.severity.iter().copied().min().unwrap_or_default());
            }
        }
        None | Some(0) => {}
    }
    Ok(())
}
