//! Request metrics, and the gauges that are read on each scrape.

mod cluster;
mod memory;
mod warnings;

use self::cluster::Cluster;
use self::memory::Memory;
use self::warnings::Warnings;
use kedge_app::Context;
use kedge_app::system::status;
use kedge_app::system::status::Statistics;
use kedge_model::image::AnalysisState;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, LabelValueEncoder};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Status(u16);

impl EncodeLabelValue for Status {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> Result<(), std::fmt::Error> {
        EncodeLabelValue::encode(&u64::from(self.0), encoder)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResponseLabels {
    route: &'static str,
    method: &'static str,
    status: Status,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DurationLabels {
    route: &'static str,
    method: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct JobLabels {
    kind: &'static str,
    state: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ImageLabels {
    status: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FeedLabels {
    feed: String,
}

struct Inner {
    registry: Registry,
    requests: Family<ResponseLabels, Counter>,
    durations: Family<DurationLabels, Histogram>,
    jobs: Family<JobLabels, Gauge>,
    images: Family<ImageLabels, Gauge>,
    feed_age: Family<FeedLabels, Gauge>,
    feed_failures: Family<FeedLabels, Gauge>,
    blob_bytes: Gauge,
    cluster: Cluster,
    memory: Memory,
    warnings: Warnings,
}

/// The metrics of a node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Metrics {
    inner: Arc<Inner>,
}

fn whole(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl Metrics {
    /// Adds the request, state and consensus metrics to `registry`, which holds the actors' metrics
    /// (`System::register_metrics`) and should have the prefix `kedge`.
    pub(crate) fn new(mut registry: Registry) -> Self {
        let requests = Family::default();
        registry.register("http_requests", "HTTP requests handled", requests.clone());
        // 1 ms to about 33 s.
        let durations = Family::<DurationLabels, Histogram>::new_with_constructor(|| {
            Histogram::new(exponential_buckets(0.001, 2.0, 16))
        });
        let help = "HTTP request duration";
        registry.register_with_unit(
            "http_request_duration",
            help,
            Unit::Seconds,
            durations.clone(),
        );
        let (jobs, images, feed_age) = (Family::default(), Family::default(), Family::default());
        registry.register("jobs", "Jobs by kind and state", jobs.clone());
        registry.register("images", "Images by analysis status", images.clone());
        let help = "Time since the data of a feed was last known to be current";
        registry.register_with_unit("feed_age", help, Unit::Seconds, feed_age.clone());
        let feed_failures = Family::default();
        let help = "Consecutive failed syncs of an enabled feed";
        registry.register("feed_failures", help, feed_failures.clone());
        let blob_bytes = Gauge::default();
        let help = "Total size of the blobs on this node";
        registry.register_with_unit("blob_store", help, Unit::Bytes, blob_bytes.clone());
        let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("build", "Build information", build);
        let cluster = Cluster::new(&mut registry);
        let memory = Memory::new(&mut registry);
        let warnings = Warnings::new(&mut registry);
        let inner = Inner {
            registry,
            requests,
            durations,
            jobs,
            images,
            feed_age,
            feed_failures,
            blob_bytes,
            cluster,
            memory,
            warnings,
        };
        Self { inner: Arc::new(inner) }
    }

    pub(crate) fn answered(
        &self,
        route: &'static str,
        method: &'static str,
        status: u16,
        elapsed: Duration,
    ) {
        let labels = ResponseLabels { route, method, status: Status(status) };
        self.inner.requests.get_or_create(&labels).inc();
        let labels = DurationLabels { route, method };
        self.inner.durations.get_or_create(&labels).observe(elapsed.as_secs_f64());
    }

    /// Returns all metrics as OpenMetrics text. A gauge that cannot be read keeps its value.
    pub(crate) async fn scrape(&self, app: &Context) -> String {
        self.inner.cluster.read(app);
        self.inner.memory.read();
        self.inner.warnings.read(app).await;
        match status::statistics(app).await {
            Ok(statistics) => self.read(app, &statistics),
            Err(error) => tracing::warn!(%error, "failed to collect state statistics"),
        }
        let mut text = String::new();
        if encode(&mut text, &self.inner.registry).is_err() {
            tracing::error!("failed to encode metrics");
        }
        text
    }

    fn read(&self, app: &Context, statistics: &Statistics) {
        for (kind, state, count) in &statistics.jobs {
            let labels = JobLabels { kind: kind.as_str(), state: state.as_str() };
            self.inner.jobs.get_or_create(&labels).set(whole(*count));
        }
        for (state, count) in &statistics.images {
            let labels = ImageLabels { status: AnalysisState::as_str(*state) };
            self.inner.images.get_or_create(&labels).set(whole(*count));
        }
        let now = app.system().now();
        for (feed, last_success, failure_count) in &statistics.feeds {
            let labels = FeedLabels { feed: feed.clone() };
            self.inner.feed_failures.get_or_create(&labels).set(i64::from(*failure_count));
            if let Some(at) = last_success {
                self.inner.feed_age.get_or_create(&labels).set((now.0 - at.0) / 1_000);
            } else {
                self.inner.feed_age.remove(&labels);
            }
        }
        self.inner.blob_bytes.set(whole(statistics.blob_bytes));
    }
}
