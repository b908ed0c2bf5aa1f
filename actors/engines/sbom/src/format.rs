//! SBOM formats, named as other tools name them.

use std::fmt;
use std::str::FromStr;

/// A CycloneDX version that kedge can write. Older versions can only be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycloneDx {
    V1_4,
    /// Adds evidence occurrences, and tools as components.
    V1_5,
    /// ECMA-424. Adds a field that marks a license as declared.
    V1_6,
    /// The fields that kedge writes are the same as in 1.6.
    V1_7,
}

impl CycloneDx {
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::V1_4 => "1.4",
            Self::V1_5 => "1.5",
            Self::V1_6 => "1.6",
            Self::V1_7 => "1.7",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Format {
    /// kedge's own JSON format.
    Native,
    CycloneDxJson(CycloneDx),
    CycloneDxXml(CycloneDx),
    /// SPDX 2.3 JSON.
    SpdxJson,
    /// SPDX 2.3 tag-value.
    SpdxTagValue,
    /// SPDX 3.0 JSON.
    Spdx3,
    Syft,
}

impl Format {
    /// The default CycloneDX format.
    pub const CYCLONEDX: Self = Self::CycloneDxJson(CycloneDx::V1_6);
    /// The default SPDX format.
    pub const SPDX: Self = Self::SpdxJson;

    /// Every format with its full name.
    pub const ALL: [(&'static str, Self); 13] = [
        ("kedge-json", Self::Native),
        ("cyclonedx-json@1.7", Self::CycloneDxJson(CycloneDx::V1_7)),
        ("cyclonedx-json@1.6", Self::CycloneDxJson(CycloneDx::V1_6)),
        ("cyclonedx-json@1.5", Self::CycloneDxJson(CycloneDx::V1_5)),
        ("cyclonedx-json@1.4", Self::CycloneDxJson(CycloneDx::V1_4)),
        ("cyclonedx-xml@1.7", Self::CycloneDxXml(CycloneDx::V1_7)),
        ("cyclonedx-xml@1.6", Self::CycloneDxXml(CycloneDx::V1_6)),
        ("cyclonedx-xml@1.5", Self::CycloneDxXml(CycloneDx::V1_5)),
        ("cyclonedx-xml@1.4", Self::CycloneDxXml(CycloneDx::V1_4)),
        ("spdx-json@2.3", Self::SpdxJson),
        ("spdx-json@3.0", Self::Spdx3),
        ("spdx-tag-value@2.3", Self::SpdxTagValue),
        ("syft-json", Self::Syft),
    ];

    /// Unversioned names and aliases.
    pub const SHORT: [(&'static str, Self); 7] = [
        ("cyclonedx-json", Self::CYCLONEDX),
        ("cyclonedx-xml", Self::CycloneDxXml(CycloneDx::V1_6)),
        ("spdx-json", Self::SPDX),
        ("spdx-tag-value", Self::SpdxTagValue),
        ("spdx-tv", Self::SpdxTagValue),
        ("json", Self::Native),
        ("native-json", Self::Native),
    ];

    /// Returns the full name, such as `spdx-json@2.3`.
    #[must_use]
    pub fn name(self) -> &'static str {
        let found = Self::ALL.into_iter().find(|(_, format)| *format == self);
        found.expect("every format is in the table").0
    }

    #[must_use]
    pub const fn media_type(self) -> &'static str {
        match self {
            Self::Native | Self::Syft => "application/json",
            Self::CycloneDxJson(_) => "application/vnd.cyclonedx+json",
            Self::CycloneDxXml(_) => "application/vnd.cyclonedx+xml",
            Self::SpdxJson | Self::Spdx3 => "application/spdx+json",
            Self::SpdxTagValue => "text/spdx",
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An unknown format name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown SBOM format '{0}'")]
pub struct FormatError(String);

impl FromStr for Format {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        let mut known = Self::ALL.iter().chain(&Self::SHORT);
        let found = known.find(|(name, _)| *name == text).map(|(_, format)| *format);
        found.ok_or_else(|| FormatError(text.chars().take(40).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip() {
        for (name, format) in Format::ALL {
            assert_eq!(format.name(), name);
            assert_eq!(name.parse(), Ok(format));
        }
        assert_eq!("spdx-json".parse(), Ok(Format::SpdxJson));
        assert!("spdx".parse::<Format>().is_err());
    }
}
