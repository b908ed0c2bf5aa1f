//! The worker's side of a remote analysis.

use crate::analyzers::stalls::{Activity, Stalls};
use crate::images::analyzer::log_isolation;
use crate::images::layers::Layers;
use crate::images::pipeline::{Pipeline, admission, unusable};
use crate::images::store::Analyzed;
use crate::metrics::Metrics;
use crate::options::{IsolationOptions, Options};
use crate::remote::assignment::{Assignment, Settings};
use crate::remote::upload;
use crate::runtime::cache::Cache;
use crate::runtime::fault::Fault;
use crate::runtime::pool::JobError;
use crate::runtime::shared::blocking;
use futures::future::BoxFuture;
use kedge_artifact::reference::Reference;
use kedge_catalogers::binary::UserClassifiers;
use kedge_registry::Client;
use kedge_source::{Admission, RegistrySource};
use parking_lot::Mutex;
use serde_json::Value;
use std::fmt::Display;
use std::sync::Arc;

/// Runs assignments. It writes only to the layer cache.
pub struct Runner {
    options: Options,
    cache: Cache,
    admission: Admission,
    stalls: Stalls,
    /// The settings of the latest assignment, which rarely change.
    compiled: Mutex<Option<(Settings, Arc<Pipeline>)>>,
}

fn unreadable(what: impl Display) -> Fault {
    unusable(("assignment".into(), what.to_string()))
}

impl Runner {
    /// `options` supplies the worker's resources and the address of its malware scanner.
    #[must_use]
    pub fn new(options: Options, cache: Cache) -> Self {
        let admission = admission(&options);
        Self { options, cache, admission, stalls: Stalls::default(), compiled: Mutex::default() }
    }

    /// Returns true if a malware scanner is configured and responds.
    pub async fn has_malware_scanner(&self) -> bool {
        let malware = self.options.analyzers.malware.clone();
        let probe = move || Ok(malware.scanner().is_some_and(|scanner| scanner.open().is_ok()));
        blocking(probe).await.unwrap_or(false)
    }

    /// Returns the number of running assignments that only wait for a failing registry, and need
    /// no permit.
    #[must_use]
    pub fn exempt_count(&self) -> usize {
        self.stalls.exempt_count()
    }

    /// Pulls and analyzes an image, and returns the upload. Dropping the future stops the work.
    /// `are_others_waiting` asks a node whether a stalled pull delays other accounts or registries.
    pub fn run<'a>(
        &'a self,
        assignment: Value,
        are_others_waiting: &'a (dyn Fn() -> BoxFuture<'a, bool> + Sync),
    ) -> BoxFuture<'a, Result<Vec<u8>, JobError>> {
        Box::pin(async move {
            // The parser's error could quote a credential.
            let job: Assignment = serde_json::from_value(assignment)
                .map_err(|_| unreadable("unknown format; run the same build as the nodes"))?;
            let reference: Reference = job.reference.parse().map_err(unreadable)?;

            let origin = (job.account.clone(), reference.registry.clone());
            let activity = Arc::new(Activity::default());
            let pull = self.pull(job, reference, Arc::clone(&activity));
            self.stalls.run(&origin, &activity, are_others_waiting, pull).await
        })
    }

    async fn pull(
        &self,
        job: Assignment,
        reference: Reference,
        activity: Arc<Activity>,
    ) -> Result<Vec<u8>, Fault> {
        let pipeline = self.pipeline(job.settings)?;
        let options = pipeline.options(job.platform, job.needs_checksums).await?;

        // A client caches credentials, so it must not outlive the job.
        let networks = job.allowed_networks.iter().map(|text| text.parse());
        let allowed_networks = networks.collect::<Result<_, _>>().map_err(unreadable)?;
        let client =
            Client::new(kedge_registry::Options { allowed_networks, ..Default::default() })?;

        let endpoint = job.access.endpoint()?;
        let account = (&job.account, job.account_created_at);
        let layers = Layers::new(self.cache.clone(), Metrics::default(), account, &endpoint);
        let source = Arc::new(RegistrySource::new(client, endpoint, reference));
        let progress = Arc::new(move |step| activity.record(&step));
        let target = kedge_source::analyze(source, Arc::new(layers), options, progress).await?;

        let analyzed = Analyzed::try_from(target)?;
        blocking(move || Ok(upload::encode(analyzed))).await?
    }

    fn pipeline(&self, settings: Settings) -> Result<Arc<Pipeline>, Fault> {
        let mut compiled = self.compiled.lock();
        if let Some((_, pipeline)) = compiled.as_ref().filter(|(known, _)| *known == settings) {
            return Ok(Arc::clone(pipeline));
        }
        let own = self.options.clone();
        let mut analyzers = settings.analyzers.clone();
        if !analyzers.malware.clamd.is_empty() {
            analyzers.malware.clamd = own.analyzers.malware.clamd;
        }
        let IsolationOptions { program, container, .. } = own.isolation;
        let isolation = IsolationOptions { program, container, ..settings.isolation };
        let options = Options { analyze: true, analyzers, isolation, ..own };
        let classifiers = match settings.classifiers.as_str() {
            "" => UserClassifiers::default(),
            text => UserClassifiers::parse(text.as_bytes()).map_err(unreadable)?,
        };
        let pipeline = Arc::new(Pipeline::new(&options, classifiers, self.admission.clone())?);
        *compiled = Some((settings, Arc::clone(&pipeline)));
        kedge_task::spawn(log_isolation(options));
        Ok(pipeline)
    }
}
