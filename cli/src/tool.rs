//! Runs a package manager or a build tool. Arguments never pass through a shell.

use crate::environment;
use crate::limits::{
    TOOL_CAUSE_CHARS_MAX, TOOL_OUTPUT_BYTES_MAX, TOOL_POLL_INTERVAL, TOOL_TIMEOUT,
};
use std::ffi::OsString;
use std::fmt;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// The prefixes of the variables that hold the credentials of kedge. A tool does not inherit them.
const OWN_PREFIXES: [&str; 3] = ["KEDGE_", "ANCHORE", "COSIGN_"];

/// Words that mark the line with the cause of a failure.
const ERROR_MARKS: [&str; 8] =
    ["error", "err!", "err_", "went wrong", "failed", "no solution", "could not", "problem 1"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ToolError {
    Missing(String),
    Failed(String),
}

impl fmt::Display for ToolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(name) => write!(f, "{name} is not installed or not in PATH"),
            Self::Failed(what) => f.write_str(what),
        }
    }
}

/// One run of a program.
pub(crate) struct Tool {
    program: PathBuf,
    arguments: Vec<OsString>,
    variables: Vec<(&'static str, &'static str)>,
}

impl Tool {
    /// `program` is a name in `PATH`, or an absolute path.
    pub(crate) fn new(program: impl Into<PathBuf>, arguments: &[&str]) -> Self {
        let arguments = arguments.iter().map(OsString::from).collect();
        Self { program: program.into(), arguments, variables: Vec::new() }
    }

    pub(crate) fn with(mut self, arguments: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.arguments.extend(arguments.into_iter().map(Into::into));
        self
    }

    pub(crate) fn with_variable(mut self, name: &'static str, value: &'static str) -> Self {
        self.variables.push((name, value));
        self
    }

    /// Returns the end of the program's output.
    pub(crate) async fn run(self, directory: &Path) -> Result<String, ToolError> {
        let name = self.program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let program = find(&self.program).ok_or_else(|| ToolError::Missing(name.clone()))?;

        let mut command = Command::new(program);
        command
            .args(&self.arguments)
            .current_dir(directory)
            .env("NO_COLOR", "1")
            .envs(self.variables);
        for variable in
            environment::names().filter(|it| OWN_PREFIXES.iter().any(|own| it.starts_with(own)))
        {
            command.env_remove(variable);
        }

        match wait_for(command).await {
            Ok((true, output)) => Ok(output),
            Ok((false, output)) => {
                Err(ToolError::Failed(format!("{name} failed: {}", cause(&output))))
            }
            Err(error) => Err(ToolError::Failed(format!("cannot run {name}: {error}"))),
        }
    }
}

/// A relative entry of `PATH` would select a program of the scanned project.
fn find(program: &Path) -> Option<PathBuf> {
    let endings: &[&str] = if cfg!(windows) { &["exe", "cmd", "bat"] } else { &[""] };
    let path = environment::get("PATH").unwrap_or_else(|| "/usr/bin".to_owned());

    let directories = std::env::split_paths(&path).filter(|directory| directory.is_absolute());
    let places = directories.map(|directory| directory.join(program));
    places
        .flat_map(|place| endings.iter().map(move |it| place.with_extension(it)))
        .find(|it| it.is_file())
}

/// Stops the process if the command is interrupted.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns whether the command succeeded, and the end of its output.
async fn wait_for(mut command: Command) -> io::Result<(bool, String)> {
    let log = tempfile::tempfile()?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?);

    let mut running = Running(command.spawn()?);
    let deadline = Instant::now() + TOOL_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(status) = running.0.try_wait()? {
            return Ok((status.success(), end_of(log)?));
        }
        tokio::time::sleep(TOOL_POLL_INTERVAL).await;
    }
    Err(io::Error::other(format!("timed out after {} s", TOOL_TIMEOUT.as_secs())))
}

fn end_of(mut log: File) -> io::Result<String> {
    let start = log.metadata()?.len().saturating_sub(TOOL_OUTPUT_BYTES_MAX);
    log.seek(SeekFrom::Start(start))?;

    let mut bytes = Vec::new();
    log.take(TOOL_OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the output from the first line that reports an error, as one line without credentials.
fn cause(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let is_error = |line: &&str| {
        let line = line.to_lowercase();
        !line.contains("warn") && ERROR_MARKS.iter().any(|mark| line.contains(mark))
    };
    let first_index = lines.iter().position(is_error).unwrap_or(lines.len().saturating_sub(5));

    let words = lines[first_index..].iter().flat_map(|line| line.split_whitespace());
    let words: Vec<String> = words
        .map(|word| kedge_artifact::credentials::without_credentials(word).into_owned())
        .collect();
    words.join(" ").chars().filter(|c| !c.is_control()).take(TOOL_CAUSE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_starts_at_the_error_and_has_no_credentials() {
        let output = "npm warn failed to read\nresolving\nnpm error 404 https://me:s3cret@host/a?token=t0ken\n  more\n";

        assert_eq!(cause(output), "npm error 404 https://host/a more");
    }
}
