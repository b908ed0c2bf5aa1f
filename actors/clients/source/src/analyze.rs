//! Analyzes one target: reads its layers in parallel, then squashes them.

use crate::admission::Admission;
use crate::bodies;
use crate::cache::{LayerCache, LayerKey};
use crate::error::TargetError;
use crate::isolate::{self, Isolation};
use crate::limits::BODIES_BYTES_MAX;
use crate::progress::{Progress, ProgressSink};
use crate::reading::{LayerLoader, in_order};
use crate::reread;
use crate::source::{Cancel, CancelOnDrop, Image, ImageSource, RawDocument};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::{Layer, Platform};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::{Target, TargetKind};
use kedge_catalogers::{Choice, Selection};
use kedge_layers::entry_point::EntryPoint;
use kedge_layers::excluded::Excluded;
use kedge_layers::extras::secrets;
use kedge_layers::layer::Limits;
use kedge_layers::manifest::ImageConfig;
use kedge_layers::tree::{Analysis, ImageInfo, SquashOptions};
use kedge_layers::windows::WindowsImage;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

#[derive(Debug, Clone)]
pub struct AnalyzeOptions {
    /// The image to select from an index. Defaults to `linux/amd64`, or the only image.
    pub platform: Option<Platform>,
    /// Maximum number of threads that read layers, typically the core count. Each holds the inflate
    /// window and the captured files of one layer.
    pub permits: NonZeroUsize,
    /// Limits per layer. Each analysis gets its own memory budget, with the same size as `held`,
    /// and its own gate for file bodies.
    pub limits: Limits,
    /// Whether the list of files is part of the result.
    pub files: bool,
    /// Changes to the default catalogers, which are [`Selection::installed`] for an image and
    /// [`Selection::directory`] for a directory.
    pub catalogers: Choice,
    /// Paths to exclude from the result.
    pub excluded: Excluded,
    /// The child process that reads layers; `None` reads them in this process.
    pub isolation: Option<Isolation>,
    /// Memory pool shared with concurrent analyses, if any.
    pub admission: Option<Admission>,
}

impl Default for AnalyzeOptions {
    fn default() -> Self {
        let permits = std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN);
        Self {
            platform: None,
            permits,
            limits: Limits::default(),
            files: true,
            catalogers: Choice::default(),
            excluded: Excluded::default(),
            isolation: None,
            admission: None,
        }
    }
}

#[derive(Debug)]
pub struct TargetAnalysis {
    /// SBOM and list of files.
    pub analysis: Analysis,
    /// The manifest with its digest, where there is one.
    pub manifest: Option<RawDocument>,
    /// Digest of the index that the manifest was chosen from.
    pub index: Option<Digest>,
    /// The configuration with its digest (the image ID); `None` for a directory.
    pub config: Option<RawDocument>,
    /// The parsed configuration.
    pub image_config: Option<ImageConfig>,
    /// Total size of the layer blobs, counting repeated layers each time.
    pub compressed_bytes: u64,
    /// Bytes of all layer tars, counted the same way.
    pub uncompressed_bytes: u64,
    /// Layers whose facts came from the cache.
    pub layers_cached: usize,
    /// Whether the result can be reused for another image with the same [`Stack`].
    pub is_cacheable: bool,
    /// Anomalies of the source, such as wrong registry headers. Not part of the SBOM.
    pub notes: Vec<Problem>,
}

/// Analyzes a target. Dropping the future stops its worker threads. An error leaves no partial
/// result.
pub async fn analyze(
    source: Arc<dyn ImageSource>,
    cache: Arc<dyn LayerCache>,
    options: AnalyzeOptions,
    progress: ProgressSink,
) -> Result<TargetAnalysis, TargetError> {
    PreparedTarget::read(source, cache, options, progress).await?.analyze().await
}

/// All inputs of an image's analysis other than [`PreparedTarget::target`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stack {
    /// Digest of all the inputs.
    pub name: Digest,
    /// The layers, lowest first.
    pub layers: Vec<LayerKey>,
    /// The cataloger version, as passed to a [`LayerCache`].
    pub catalogers: String,
}

/// A target whose manifest and configuration are loaded, but whose layers are not read yet.
pub struct PreparedTarget {
    image: Image,
    reading: Arc<LayerLoader>,
    squash: SquashOptions,
    admission: Option<Admission>,
}

impl PreparedTarget {
    /// Resolves the image and loads its manifest and configuration.
    pub async fn read(
        source: Arc<dyn ImageSource>,
        cache: Arc<dyn LayerCache>,
        options: AnalyzeOptions,
        progress: ProgressSink,
    ) -> Result<Self, TargetError> {
        let image = source.image(options.platform.as_ref()).await?;
        progress(Progress::Resolved { layers: image.layers.len(), bytes: compressed(&image) });
        let catalogers = options.catalogers.over(match image.kind {
            TargetKind::Image => Selection::installed(),
            TargetKind::Directory => Selection::directory(),
        });
        let limits = Limits {
            held: options.limits.held.fresh(),
            bodies: bodies::gate(BODIES_BYTES_MAX),
            reserve: options.limits.reserve.fresh(),
            catalogers,
            capture: cache.captures(),
            ..options.limits
        };
        let search = limits.extras.secrets.as_deref().zip(image.image_config.as_ref());
        let squash = SquashOptions {
            config_secrets: search
                .map(|(search, config)| secrets::in_config(search, config))
                .unwrap_or_default(),
            files: options.files,
            catalogers,
            classifiers: limits.classifiers.clone(),
            extras: limits.extras.clone(),
            excluded: options.excluded,
            entry_point: image.image_config.as_ref().map(EntryPoint::of).unwrap_or_default(),
            windows: image.image_config.as_ref().and_then(WindowsImage::of),
        };
        // A malware scanner needs a connection, which a sandboxed child cannot open.
        let isolation = options.isolation.filter(|_| limits.extras.malware.is_none());
        let reading = LayerLoader {
            source,
            cache,
            catalogers: limits.version(),
            child: isolation.map(|how| isolate::Reader::new(how, limits.clone())),
            limits,
            progress,
            cancel: Cancel::default(),
            threads: options.permits.get(),
            crew: Arc::default(),
            waiting: AtomicUsize::new(0),
            is_unchecked: AtomicBool::new(false),
            before: None,
        };
        let admission = options.admission;
        Ok(Self { image, reading: Arc::new(reading), squash, admission })
    }

    /// The manifest and the configuration, as they were served.
    #[must_use]
    pub const fn documents(&self) -> (Option<&RawDocument>, Option<&RawDocument>) {
        (self.image.manifest.as_ref(), self.image.config.as_ref())
    }

    #[must_use]
    pub const fn image_config(&self) -> Option<&ImageConfig> {
        self.image.image_config.as_ref()
    }

    /// Returns the SBOM's target. Valid only if there is a [`Stack`]; otherwise the layers must be
    /// read first.
    #[must_use]
    pub fn target(&self) -> Target {
        let digest = |document: &RawDocument| document.digest;
        let layers = self.image.layers.iter().filter_map(|layer| {
            Some(Layer { diff_id: layer.diff_id?, blob: layer.blob, size: layer.size })
        });
        Target {
            kind: self.image.kind,
            manifest: self.image.manifest.as_ref().map(digest),
            config: self.image.config.as_ref().map(digest),
            platform: self.image.platform.clone(),
            layers: layers.collect(),
        }
    }

    /// Returns the analysis inputs other than the target. Images that differ only in their target
    /// share these inputs. Returns `None` unless the manifest and configuration identify every
    /// layer.
    #[must_use]
    pub fn stack(&self) -> Option<Stack> {
        let (Some(_), Some(_)) = self.documents() else { return None };
        let catalogers = self.reading.cache_key();
        // The operating system decides whether any feed covers the image.
        let os = self.image.platform.as_ref().map_or("", |platform| &platform.os);
        let mut name = format!("{:?}\0{}\0{catalogers}\0{os}", self.image.kind, self.squash.files);
        // The SBOM names an unidentified entry point.
        name.push_str(&format!("\0{:?}", self.squash.entry_point));
        name.extend(self.squash.windows.as_ref().map(|windows| format!("\0{windows:?}")));
        name.extend(self.squash.config_secrets.iter().map(|secret| format!("\0{secret:?}")));

        let mut layers = Vec::with_capacity(self.image.layers.len());
        for layer in &self.image.layers {
            let key = LayerKey::of(layer)?;
            name.push_str(&format!("\0{key}"));
            layers.push(key);
        }
        Some(Stack { name: Digest::of(name.as_bytes()), layers, catalogers })
    }

    /// Reads and squashes the layers. Dropping the future stops its worker threads. An error leaves
    /// no partial result.
    pub async fn analyze(self) -> Result<TargetAnalysis, TargetError> {
        let Self { image, reading, squash, admission } = self;
        let _stop = CancelOnDrop(reading.cancel.clone());
        let (known, unread) = reading.look_up(&image).await?;
        (reading.progress)(Progress::LookedUp);
        let layers_cached = known.len();
        let bytes = unread.iter().map(|wanted| wanted.layer.size).fold(0, u64::saturating_add);
        let _room = match admission.filter(|_| !unread.is_empty()) {
            Some(admission) => Some(admission.enter(bytes).await),
            None => None,
        };
        let read = reading.read_all(unread).await?;
        let layers = in_order(&image, known, read);
        (reading.progress)(Progress::Squashing);
        let uncompressed_bytes = layers.iter().map(|layer| layer.tar_size).sum();
        let may_be_kept = !reading.is_unchecked.load(Ordering::Relaxed)
            && layers.iter().all(|layer| layer.extras.is_cacheable());
        let info = ImageInfo {
            kind: image.kind,
            manifest: image.manifest.as_ref().map(|document| document.digest),
            config: image.config.as_ref().map(|document| document.digest),
            platform: image.platform.clone(),
        };
        let analysis = reread::squash(&reading, &image, info, layers, squash).await?;
        Ok(TargetAnalysis {
            analysis,
            compressed_bytes: compressed(&image),
            manifest: image.manifest,
            index: image.index,
            config: image.config,
            image_config: image.image_config,
            uncompressed_bytes,
            layers_cached,
            is_cacheable: may_be_kept,
            notes: image.notes,
        })
    }
}

/// Returns the total size of the layer blobs.
fn compressed(image: &Image) -> u64 {
    image.layers.iter().map(|layer| layer.size).fold(0, u64::saturating_add)
}
