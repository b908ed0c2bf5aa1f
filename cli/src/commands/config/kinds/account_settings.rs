//! The settings that an account has exactly once. An omitted field keeps the node's value.

use super::archive_rule::{self, ArchiveRule};
use super::{Kind, Mistake, SETTINGS, Settings, Update, explicit_spec, mistake, require_name};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::kedge::builds::{BuildSettings, GetBuildSettings, PutBuildSettings};
use kedge_api::kedge::running::{GetRunningAnalysis, RunningAnalysis, SetRunningAnalysis};
use kedge_api::kedge::triage::{
    ExposureRule, ExposureSettings, GetExposureSettings, GetTriageSettings, PutExposureSettings,
    PutTriageSettings, TargetDays, TargetPreset, TriageSettings,
};
use kedge_client::Client;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AccountSettings {
    require_approval: Option<bool>,
    target_days: Option<TargetDays>,
    target_preset: Option<TargetPreset>,
    exposure_rules: Option<Vec<ExposureRule>>,
    supersede_builds: Option<bool>,
    retire_inactive_builds: Option<bool>,
    minor_lines: Option<Vec<String>>,
    analyze_running_images: Option<bool>,
    running_images_an_hour: Option<u32>,
    archive_rules: Option<Vec<ArchiveRule>>,
}

impl Settings for AccountSettings {
    const KIND: Kind = Kind::AccountSettings;
    const KEPT_IF_OMITTED: &[&str] = &[
        "require_approval",
        "target_days",
        "target_preset",
        "exposure_rules",
        "supersede_builds",
        "retire_inactive_builds",
        "minor_lines",
        "analyze_running_images",
        "running_images_an_hour",
        "archive_rules",
    ];

    /// Names every field of the responses, so that a new one does not compile.
    async fn list(_: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let TriageSettings { target_days, require_approval } =
            client.call(GetTriageSettings {}).await?;
        let ExposureSettings { preset, rules } = client.call(GetExposureSettings {}).await?;
        let BuildSettings { supersede, retire_inactive, minor_lines, configured: _ } =
            client.call(GetBuildSettings {}).await?;
        let RunningAnalysis { enabled, images_an_hour } =
            client.call(GetRunningAnalysis {}).await?;
        let archive_rules = archive_rule::list(client, account).await?;

        let settings = Self {
            require_approval: Some(require_approval),
            target_days: Some(target_days),
            target_preset: Some(preset),
            exposure_rules: Some(rules),
            supersede_builds: Some(supersede),
            retire_inactive_builds: retire_inactive,
            minor_lines: Some(minor_lines),
            analyze_running_images: Some(enabled),
            running_images_an_hour: Some(images_an_hour),
            archive_rules: Some(archive_rules.into_iter().map(|(rule, _)| rule).collect()),
        };
        Ok(vec![Resource::new(account, SETTINGS, &settings)])
    }

    /// Reads the node again, because an account that this run has created was not compared.
    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        let client = update.client;

        let stored = client.call(GetTriageSettings {}).await?;
        let body = TriageSettings {
            target_days: self.target_days.unwrap_or(stored.target_days),
            require_approval: self.require_approval.unwrap_or(stored.require_approval),
        };
        if body != stored {
            client.send(PutTriageSettings { body }).await?;
        }

        let stored = client.call(GetExposureSettings {}).await?;
        let body = ExposureSettings {
            preset: self.target_preset.unwrap_or(stored.preset),
            rules: self.exposure_rules.unwrap_or_else(|| stored.rules.clone()),
        };
        if body != stored {
            client.send(PutExposureSettings { body }).await?;
        }

        let stored = client.call(GetBuildSettings {}).await?;
        let body = BuildSettings {
            supersede: self.supersede_builds.unwrap_or(stored.supersede),
            retire_inactive: self.retire_inactive_builds.or(stored.retire_inactive),
            minor_lines: self.minor_lines.unwrap_or_else(|| stored.minor_lines.clone()),
            configured: stored.configured,
        };
        if body != stored {
            client.send(PutBuildSettings { body }).await?;
        }

        let stored = client.call(GetRunningAnalysis {}).await?;
        let body = RunningAnalysis {
            enabled: self.analyze_running_images.unwrap_or(stored.enabled),
            images_an_hour: self.running_images_an_hour.unwrap_or(stored.images_an_hour),
        };
        if body != stored {
            client.send(SetRunningAnalysis { body }).await?;
        }

        match self.archive_rules {
            Some(rules) => archive_rule::replace(client, &update.key.account, &rules).await,
            None => Ok(()),
        }
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Err(Failure::error(format!("the {} cannot be deleted", update.key)))
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        if let Some(rules) = &mut self.archive_rules {
            archive_rule::normalize(rules)?;
        }

        for (index, rule) in self.exposure_rules.iter().flatten().enumerate() {
            let conditions =
                [&rule.cluster, &rule.namespace, &rule.ingress_class, &rule.repository];
            if conditions.iter().all(|pattern| pattern.is_empty()) {
                let field = format!("spec.exposure_rules[{index}]");
                return Err(mistake(&field, "set cluster, namespace, ingress_class or repository"));
            }
        }
        require_name(key)
    }

    fn to_spec(&self) -> Value {
        let mut spec = explicit_spec(self);
        for rule in
            spec.get_mut("archive_rules").and_then(Value::as_array_mut).into_iter().flatten()
        {
            *rule = explicit_spec(rule);
        }
        spec
    }
}
