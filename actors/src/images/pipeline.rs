//! Turns settings into the options of an analysis, in the same way on nodes and remote workers.

use crate::images::analyzers::MalwareOptions;
use crate::options::Options;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::image::Platform;
use kedge_catalogers::binary::UserClassifiers;
use kedge_layers::layer::Limits;
use kedge_source::{Admission, AnalyzeOptions};
use std::num::NonZeroUsize;

/// Compiled analyzer settings.
pub(crate) struct Pipeline {
    base: AnalyzeOptions,
    malware: MalwareOptions,
}

impl Pipeline {
    pub(crate) fn new(
        options: &Options,
        classifiers: UserClassifiers,
        admission: Admission,
    ) -> Result<Self, Fault> {
        let extras = options.analyzers.compile().map_err(unusable)?;
        let base = AnalyzeOptions {
            permits: NonZeroUsize::new(options.layers_at_a_time as usize)
                .unwrap_or(NonZeroUsize::MIN),
            isolation: options.isolation.isolation(),
            admission: Some(admission),
            limits: Limits { extras, classifiers, ..Limits::default() },
            ..AnalyzeOptions::default()
        };
        Ok(Self { base, malware: options.analyzers.malware.clone() })
    }

    pub(crate) const fn classifiers(&self) -> &UserClassifiers {
        &self.base.limits.classifiers
    }

    pub(crate) async fn options(
        &self,
        platform: Platform,
        needs_checksums: bool,
    ) -> Result<AnalyzeOptions, Fault> {
        let mut options = AnalyzeOptions { platform: Some(platform), ..self.base.clone() };
        options.limits.extras.package_files |= needs_checksums;
        if !self.malware.clamd.is_empty() {
            // Queries the scanner's version, which blocks.
            let malware = self.malware.clone();
            options.limits.extras.malware = blocking(move || Ok(malware.scanner())).await?;
        }
        Ok(options)
    }
}

/// Returns the memory pool for all analyses of a node or worker.
pub(crate) fn admission(options: &Options) -> Admission {
    Admission::new(options.analyzer_memory_mib << 20, options.isolation.container.clone())
}

/// The error for a setting that was valid when the node started, but cannot be used now.
pub(crate) fn unusable((key, what): (String, String)) -> Fault {
    Fault::permanent("invalid_settings", 500, format!("{key}: {what}"))
}
