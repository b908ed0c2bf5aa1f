//! Logs to standard error as text or JSON lines. Recent lines are also kept in memory for support
//! bundles.

use crate::config::{LogConfig, LogFormat};
use kedge_app::system::logging::{LogControl, set_control};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;

/// Size of the in-memory log buffer: an hour or more at the usual rate.
const BUFFER_BYTES_MAX: usize = 2 << 20;

/// Returns true if the filter explicitly enables openraft's logs. At `info`, openraft logs every
/// election step. At `warn`, it logs every heartbeat that a dead peer misses. The cluster layer
/// logs the relevant events itself.
fn is_about_engine(filter: &str) -> bool {
    filter.split(',').map(str::trim).any(|directive| match directive.strip_prefix("openraft") {
        Some(rest) => rest != "=warn",
        None => matches!(directive, "debug" | "trace"),
    })
}

fn filter_of(text: &str) -> Result<EnvFilter, tracing_subscriber::filter::ParseError> {
    let filter = EnvFilter::try_new(text)?;
    if is_about_engine(text) {
        return Ok(filter);
    }
    let quiet = "openraft=error".parse().expect("the directive is valid");
    Ok(filter.add_directive(quiet))
}

/// A buffer of recent log lines, shared between clones.
#[derive(Debug, Clone, Default)]
struct LogBuffer(Arc<Mutex<Lines>>);

#[derive(Debug, Default)]
struct Lines {
    lines: VecDeque<Box<[u8]>>,
    bytes: usize,
}

impl Write for LogBuffer {
    /// The subscriber writes one complete line per call.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut kept = self.0.lock();
        kept.bytes += line.len();
        kept.lines.push_back(line.into());
        while kept.bytes > BUFFER_BYTES_MAX {
            let Some(oldest) = kept.lines.pop_front() else { break };
            kept.bytes -= oldest.len();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl LogBuffer {
    fn text(&self) -> String {
        let kept = self.0.lock();
        let bytes: Vec<u8> = kept.lines.iter().flat_map(|line| line.iter().copied()).collect();
        drop(kept);
        plain(&String::from_utf8_lossy(&bytes))
    }
}

/// Strips ANSI color codes.
fn plain(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |out, part| out + part.split_once('m').map_or(part, |(_, rest)| rest))
}

type Reload = Box<dyn Fn(EnvFilter) -> Result<(), String> + Send + Sync>;

/// Runtime control of this process's log.
struct Control {
    configured: String,
    current: Mutex<String>,
    reload: Reload,
    kept: LogBuffer,
}

impl LogControl for Control {
    fn filter(&self) -> String {
        self.current.lock().clone()
    }

    fn set(&self, filter: Option<&str>) -> Result<(), String> {
        let text = filter.unwrap_or(&self.configured);
        crate::log_filter::check(text).map_err(|(what, hint)| format!("{what}; {hint}"))?;
        (self.reload)(filter_of(text).map_err(|error| error.to_string())?)?;
        text.clone_into(&mut self.current.lock());
        Ok(())
    }

    fn newest(&self) -> String {
        self.kept.text()
    }
}

/// Initializes logging. Further calls, as in tests, have no effect.
pub fn start(config: &LogConfig) {
    // The filter was validated with the other settings.
    let filter = filter_of(&config.filter).unwrap_or_else(|_| EnvFilter::new("info"));
    let kept = LogBuffer::default();
    let copy = kept.clone();
    let writer = io::stderr.and(move || copy.clone());
    let builder = fmt().with_env_filter(filter).with_writer(writer);
    let (started, reload): (_, Reload) = match config.format {
        LogFormat::Json => {
            let builder = builder.json().flatten_event(true).with_filter_reloading();
            let handle = builder.reload_handle();
            let reload = move |filter| handle.reload(filter).map_err(|error| error.to_string());
            (builder.try_init(), Box::new(reload))
        }
        LogFormat::Text => {
            let builder = builder.with_ansi(io::stderr().is_terminal()).with_filter_reloading();
            let handle = builder.reload_handle();
            let reload = move |filter| handle.reload(filter).map_err(|error| error.to_string());
            (builder.try_init(), Box::new(reload))
        }
    };
    // If another subscriber is already installed, leave it in control.
    if started.is_ok() {
        let current = Mutex::new(config.filter.clone());
        set_control(Box::new(Control { configured: config.filter.clone(), current, reload, kept }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openraft_logs_are_enabled_only_on_request() {
        for quiet in ["info", "info,openraft=warn", "kedge_actors=debug,info", ""] {
            assert!(!is_about_engine(quiet), "{quiet}");
        }
        for asked in ["debug", "info, openraft=debug", "openraft::replication=warn", "trace,x=info"]
        {
            assert!(is_about_engine(asked), "{asked}");
        }
    }

    #[test]
    fn the_newest_lines_are_kept() {
        let mut kept = LogBuffer::default();
        let line = [b'x'; 1 << 16];
        for _ in 0..100 {
            assert_eq!(kept.write(&line).unwrap(), line.len());
        }
        kept.write_all(b"\x1b[2mlast\x1b[0m line\n").unwrap();
        let text = kept.text();
        assert!(text.len() <= BUFFER_BYTES_MAX && text.ends_with("last line\n"), "{}", text.len());
    }
}
