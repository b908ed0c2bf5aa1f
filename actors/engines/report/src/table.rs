//! The header, columns and cells of a table.

use kedge_artifact::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The title, metadata and columns of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub title: String,
    /// Name and value pairs that describe the report and its data.
    pub facts: Vec<(String, String)>,
    pub columns: Vec<Column>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// Machine-readable name, such as `fixed_in`.
    pub name: String,
    /// Display name.
    pub title: String,
    /// Relative width on a printed page.
    pub share: u16,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cell {
    /// Untrusted text.
    Text(String),
    Count(u64),
    Score(f64),
    Flag(bool),
    Time(Timestamp),
    /// There is no value.
    Absent,
    /// A value may exist, but the data is missing.
    Unknown,
}

const UNKNOWN: &str = "unknown";

impl Cell {
    /// Returns a text cell, or `Absent` for an empty string.
    #[must_use]
    pub fn text(text: impl Into<String>) -> Self {
        let text = text.into();
        if text.is_empty() { Self::Absent } else { Self::Text(text) }
    }

    /// Formats the cell as plain text.
    #[must_use]
    pub fn plain(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Count(count) => count.to_string(),
            Self::Score(score) => score.to_string(),
            Self::Flag(true) => "yes".to_owned(),
            Self::Flag(false) => "no".to_owned(),
            Self::Time(time) => time.to_string(),
            Self::Absent => String::new(),
            Self::Unknown => UNKNOWN.to_owned(),
        }
    }

    /// Converts the cell to JSON. `Absent` is `null` and `Unknown` is the string `unknown`.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        match self {
            Self::Text(text) => text.as_str().into(),
            Self::Count(count) => (*count).into(),
            Self::Score(score) => (*score).into(),
            Self::Flag(flag) => (*flag).into(),
            Self::Time(time) => time.to_string().into(),
            Self::Absent => serde_json::Value::Null,
            Self::Unknown => UNKNOWN.into(),
        }
    }

    /// Formats the cell for display, omitting seconds from times.
    pub(crate) fn shown(&self) -> String {
        match self {
            Self::Time(time) => {
                let text = time.to_string();
                text.get(..16).map_or(text.clone(), |minute| minute.replace('T', " "))
            }
            Self::Text(_)
            | Self::Count(_)
            | Self::Score(_)
            | Self::Flag(_)
            | Self::Absent
            | Self::Unknown => self.plain(),
        }
    }

    pub(crate) const fn is_number(&self) -> bool {
        matches!(self, Self::Count(_) | Self::Score(_))
    }
}
