//! Progress, notes and warnings, all on standard error.

use crate::output::table::plain;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// Gives each running stage its own line.
static BARS: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

static INSTALLED: OnceLock<Ui> = OnceLock::new();

/// Warns about a setting of the process, which a command may read several times.
pub(crate) fn warn_once(text: &str) {
    static SHOWN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    let is_new = SHOWN.lock().unwrap_or_else(PoisonError::into_inner).insert(text.to_owned());
    if let Some(ui) = INSTALLED.get().filter(|_| is_new) {
        ui.warn(text);
    }
}

/// `--progress`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ProgressMode {
    /// Progress bars on a terminal, plain otherwise
    Auto,
    /// One line per stage
    Plain,
    /// One JSON object per line
    Json,
    /// No progress output
    None,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProgressDisplay {
    Bars,
    Plain,
    Json,
    Nothing,
}

/// Standard error.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ui {
    shown: ProgressDisplay,
    hides_warnings: bool,
    /// Whether to show request IDs and causes.
    pub(crate) verbose: bool,
    /// Whether prompts are possible: standard input and standard error are both terminals.
    pub(crate) interactive: bool,
}

impl Ui {
    /// Decides how to show progress.
    pub(crate) fn new(mode: ProgressMode, quiet: bool, verbose: bool) -> Self {
        let terminal = std::io::stderr().is_terminal();
        let shown = match mode {
            _ if quiet => ProgressDisplay::Nothing,
            ProgressMode::Auto if terminal => ProgressDisplay::Bars,
            ProgressMode::Auto | ProgressMode::Plain => ProgressDisplay::Plain,
            ProgressMode::Json => ProgressDisplay::Json,
            ProgressMode::None => ProgressDisplay::Nothing,
        };
        let interactive = terminal && std::io::stdin().is_terminal();
        Self { shown, hides_warnings: false, verbose, interactive }
    }

    pub(crate) const fn muted(self) -> Self {
        Self { shown: ProgressDisplay::Nothing, hides_warnings: true, ..self }
    }

    /// Makes [`warn_once`] print through this instance.
    pub(crate) fn install(self) {
        INSTALLED.get_or_init(|| self);
    }

    /// Prints a warning, even if progress is hidden.
    pub(crate) fn warn(self, text: &str) {
        match self.shown {
            _ if self.hides_warnings => {}
            ProgressDisplay::Json => event(&json!({"event": "warning", "message": text})),
            ProgressDisplay::Bars | ProgressDisplay::Plain | ProgressDisplay::Nothing => {
                let mark = owo_colors::OwoColorize::yellow(&"warning:").to_string();
                print_line(&format!("{mark} {}", plain(text)));
            }
        }
    }

    /// Prints an informational message, unless `--quiet` is set.
    pub(crate) fn note(self, text: &str) {
        match self.shown {
            ProgressDisplay::Json => event(&json!({"event": "note", "message": text})),
            ProgressDisplay::Bars | ProgressDisplay::Plain => print_line(&plain(text)),
            ProgressDisplay::Nothing => {}
        }
    }

    /// Reports a stage that completed instantly.
    pub(crate) fn finished(self, what: &str, detail: &str) {
        let stage = Stage {
            shown: self.shown,
            bar: None,
            doing: String::new(),
            begun: Instant::now(),
            last_event_s: AtomicU64::new(0),
        };
        stage.done(what, detail);
    }

    /// Begins a stage.
    pub(crate) fn stage(self, doing: &str) -> Stage {
        let bar = (self.shown == ProgressDisplay::Bars).then(|| {
            let bar = BARS.add(ProgressBar::new_spinner());
            bar.set_style(spinner());
            bar.set_message(doing.to_owned());
            bar.enable_steady_tick(Duration::from_millis(120));
            bar
        });
        if self.shown == ProgressDisplay::Json {
            event(&json!({"event": "started", "stage": doing}));
        }
        Stage {
            shown: self.shown,
            bar,
            doing: doing.to_owned(),
            begun: Instant::now(),
            last_event_s: AtomicU64::new(0),
        }
    }

    /// Prompts for yes or no. Returns `None` without a terminal.
    pub(crate) fn confirm(self, question: &str) -> Option<bool> {
        if !self.interactive {
            return None;
        }
        let mut stderr = std::io::stderr();
        write!(stderr, "{} [y/N] ", plain(question)).and_then(|()| stderr.flush()).ok()?;
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer).ok()?;
        Some(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
    }
}

fn spinner() -> ProgressStyle {
    ProgressStyle::with_template(" {spinner} {wide_msg}")
        .unwrap_or_else(|_| ProgressStyle::default_spinner())
}

fn transfer() -> ProgressStyle {
    ProgressStyle::with_template(
        " {spinner} {msg} [{bar:28}] {bytes}/{total_bytes} {bytes_per_sec}",
    )
    .unwrap_or_else(|_| ProgressStyle::default_bar())
    .progress_chars("=> ")
}

fn print_line(line: &str) {
    // A closed standard error must not fail the command.
    let _ = BARS.suspend(|| writeln!(anstream::stderr().lock(), "{line}"));
}

fn event(value: &serde_json::Value) {
    let _ = writeln!(std::io::stderr().lock(), "{value}");
}

/// A stage that is running. Dropping it without [`Stage::done`] leaves no line behind.
pub(crate) struct Stage {
    shown: ProgressDisplay,
    bar: Option<ProgressBar>,
    doing: String,
    begun: Instant,
    last_event_s: AtomicU64,
}

impl Stage {
    /// Sets the total number of bytes.
    pub(crate) fn total(&self, bytes: u64) {
        if let Some(bar) = self.bar.as_ref().filter(|_| bytes > 0) {
            bar.set_style(transfer());
            bar.set_length(bytes);
        }
    }

    /// Bytes so far.
    pub(crate) fn position(&self, bytes: u64) {
        if let Some(bar) = &self.bar {
            bar.set_position(bytes);
        }
        if self.shown == ProgressDisplay::Json && self.is_due() {
            event(&json!({"event": "progress", "stage": self.doing, "bytes": bytes}));
        }
    }

    /// Updates the stage's detail text.
    pub(crate) fn detail(&self, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_message(format!("{}: {}", self.doing, plain(text)));
        }
        if self.shown == ProgressDisplay::Json && self.is_due() {
            event(&json!({"event": "progress", "stage": self.doing, "detail": text}));
        }
    }

    /// Prints progress as a line of text, for output that has no progress bar.
    pub(crate) fn log(&self, text: &str) {
        if self.shown == ProgressDisplay::Plain {
            let _ = writeln!(std::io::stderr().lock(), "{}: {}", self.doing, plain(text));
        }
    }

    /// Returns true at most once per second, to limit the rate of progress events.
    fn is_due(&self) -> bool {
        let now = self.begun.elapsed().as_secs();
        self.last_event_s.fetch_max(now, Ordering::Relaxed) < now
    }

    /// Ends the stage and prints its result.
    pub(crate) fn done(self, what: &str, detail: &str) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
        match self.shown {
            ProgressDisplay::Bars => {
                let mark = owo_colors::OwoColorize::green(&"✔").to_string();
                print_line(&format!(" {mark} {what:<27} {}", plain(detail)));
            }
            ProgressDisplay::Plain => print_line(&format!("{what}: {}", plain(detail))),
            ProgressDisplay::Json => {
                let ms = u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX);
                event(&json!({"event": "finished", "stage": what, "detail": detail, "ms": ms}));
            }
            ProgressDisplay::Nothing => {}
        }
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        if let Some(bar) = self.bar.as_ref().filter(|bar| !bar.is_finished()) {
            bar.finish_and_clear();
        }
    }
}
