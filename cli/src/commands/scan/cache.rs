//! The flags for the layer cache.

use crate::environment;
use clap::Args;
use kedge_source::{LayerCache, LocalCache, NoCache};
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Debug, Clone, Args)]
pub(crate) struct CacheFlags {
    /// Directory that keeps what was found in each image layer (default: ~/.cache/kedge/layers)
    #[arg(long, value_name = "DIR", env = "KEDGE_LAYER_CACHE", hide_env_values = true)]
    layer_cache: Option<PathBuf>,
    /// Read every layer, and store nothing
    #[arg(long, env = "KEDGE_NO_LAYER_CACHE", hide_env_values = true, value_parser = clap::builder::FalseyValueParser::new())]
    no_layer_cache: bool,
}

impl CacheFlags {
    /// For commands that do not have these flags.
    pub(crate) const OFF: Self = Self { layer_cache: None, no_layer_cache: true };

    pub(super) fn open(&self) -> Arc<dyn LayerCache> {
        let dir = self.layer_cache.clone().or_else(environment::layer_cache_dir);
        match dir.filter(|_| !self.no_layer_cache) {
            Some(dir) => Arc::new(LocalCache::new(dir)),
            None => Arc::new(NoCache),
        }
    }
}
