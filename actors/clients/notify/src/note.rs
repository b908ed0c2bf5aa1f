//! The note of an asset in a message about findings. The message's text and its fields come from
//! the same stored note, so they always agree.

use crate::asset::{AssetDetails, AssetFinding, Fix};
use crate::message::line;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssetNote {
    pub is_running: bool,
    /// The most urgent finding.
    pub finding: AssetFinding,
    /// Set if the package's other findings need a later version than this finding.
    pub upgrade_to: Option<String>,
    pub finding_count: u64,
    pub package_count: u64,
}

impl AssetNote {
    /// Returns the stored form, a JSON array. Shortens the longest texts to fit in `bytes_max`.
    #[must_use]
    pub fn encode(&self, bytes_max: usize) -> String {
        let AssetFinding { id, severity, known_exploited, package, version, fixed_in } =
            &self.finding;
        let (flags, counts) =
            ([self.is_running, *known_exploited], [self.finding_count, self.package_count]);
        let mut encodings = (1..=bytes_max).rev().map(|chars_max| {
            let texts = [id, package, version, fixed_in].into_iter().chain(&self.upgrade_to);
            let texts: Vec<String> = texts.map(|text| line(text, chars_max)).collect();
            serde_json::json!([texts, severity, flags, counts]).to_string()
        });
        encodings.find(|text| text.len() <= bytes_max).unwrap_or_default()
    }

    /// Returns `None` for a plain text note.
    pub(crate) fn decode(stored: &str) -> Option<Self> {
        let (mut texts, severity, flags, counts): (Vec<String>, String, [bool; 2], [u64; 2]) =
            serde_json::from_str(stored).ok()?;
        let upgrade_to = texts.split_off(texts.len().min(4)).pop();
        let [id, package, version, fixed_in] = texts.try_into().ok()?;
        let ([is_running, known_exploited], [finding_count, package_count]) = (flags, counts);
        let finding = AssetFinding { id, severity, known_exploited, package, version, fixed_in };
        Some(Self { is_running, finding, upgrade_to, finding_count, package_count })
    }

    #[must_use]
    pub fn text(&self) -> String {
        let AssetFinding { id, package, version, fixed_in, .. } = &self.finding;
        let running = if self.is_running { "running; " } else { "" };
        let fix = match (fixed_in.as_str(), &self.upgrade_to) {
            ("", _) => "no fix yet".to_owned(),
            (version, None) => format!("fixed in {version}"),
            (_, Some(version)) => format!("upgrade to {version}"),
        };
        let more = match (self.finding_count, self.package_count) {
            (0 | 1, _) => String::new(),
            (findings, 1) => format!("; {findings} findings in this package"),
            (findings, packages) => format!("; {findings} findings in {packages} packages"),
        };
        format!("{running}{id} in {package} {version}, {fix}{more}")
    }

    pub(crate) fn details(&self) -> AssetDetails {
        let AssetFinding { id, package, version, fixed_in, .. } = &self.finding;
        let target = self.upgrade_to.as_ref().unwrap_or(fixed_in);
        let others = if self.upgrade_to.is_some() { " and other findings" } else { "" };
        let fix = (!fixed_in.is_empty()).then(|| Fix {
            change: format!("Upgrade {package} {version} → {target}"),
            description: format!("Fixes {id}{others}."),
            ..Fix::default()
        });
        AssetDetails {
            // The findings list does not distinguish "not running" from "no inventory".
            is_running: self.is_running.then_some(true),
            findings: vec![self.finding.clone()],
            fixes: fix.into_iter().collect(),
            ..AssetDetails::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{Message, tests::delivery};
    use crate::template::{BODY, Markup, render};

    fn note(package: &str) -> AssetNote {
        let finding = AssetFinding {
            id: "CVE-2031-1".into(),
            severity: "high".into(),
            known_exploited: true,
            package: package.into(),
            version: "1.0".into(),
            fixed_in: "1.1".into(),
        };
        AssetNote {
            is_running: true,
            finding,
            upgrade_to: None,
            finding_count: 3,
            package_count: 2,
        }
    }

    #[test]
    fn a_note_advises_the_version_that_fixes_the_whole_package() {
        let note = AssetNote { upgrade_to: Some("1.4".into()), ..note("zlib") };
        let stored = AssetNote::decode(&note.encode(300)).unwrap();

        assert_eq!(stored, note);
        assert!(stored.text().contains("upgrade to 1.4"), "{}", stored.text());
        assert!(stored.details().fixes[0].change.ends_with("→ 1.4"));
    }

    #[test]
    fn the_fields_agree_with_the_text() {
        let mut delivery = delivery();
        delivery.topics[0].resource_kind = crate::asset::ASSET.into();
        delivery.topics[0].resources[0].note = note("qs").encode(160);
        let message = Message::of(&delivery, "");
        let asset = &message.topics[0].resources[0];
        assert_eq!(
            asset.note,
            "running; CVE-2031-1 in qs 1.0, fixed in 1.1; 3 findings in 2 packages"
        );
        assert_eq!((asset.running, asset.more_findings), (Some(true), 2));
        assert_eq!(asset.findings, [note("qs").finding]);
        assert_eq!(asset.fixes[0].change, "Upgrade qs 1.0 → 1.1");
        let text = render(("body_template", BODY), &message, Markup::Plain).unwrap();
        assert_eq!(["running", "qs"].map(|word| text.matches(word).count()), [1, 1], "{text}");
    }

    #[test]
    fn a_long_name_is_shortened() {
        let stored = note(&"ü\"".repeat(500)).encode(160);
        let finding = AssetNote::decode(&stored).unwrap().finding;
        assert!(stored.len() <= 160 && finding.package.ends_with('…'), "{stored}");
        assert_eq!(finding.fixed_in, "1.1");
    }
}
