//! Spools a streamed or compressed image archive to a temporary file of bounded size.
//!
//! The manifest determines which layers to read, but it comes last in the stream, so the archive
//! must be seekable.

use crate::archive;
use crate::error::TargetError;
use crate::limits::SPOOL_BYTES_MAX;
use crate::source::{Image, ImageSource, LayerInput, LayerSource};
use crate::sources::unpack::unpacked;
use crate::sources::{DockerArchiveSource, OciArchiveSource, blocking};
use crate::spec::TargetSpec;
use futures::future::BoxFuture;
use kedge_artifact::image::Platform;
use std::io::{self, Read, Write as _};
use std::path::Path;
use std::sync::Arc;
use tempfile::{NamedTempFile, TempPath};

/// An archive in a temporary file, deleted on drop.
struct SpooledArchive {
    inner: Arc<dyn ImageSource>,
    _file: TempPath,
}

impl ImageSource for SpooledArchive {
    fn image<'a>(
        &'a self,
        platform: Option<&'a Platform>,
    ) -> BoxFuture<'a, Result<Image, TargetError>> {
        self.inner.image(platform)
    }

    fn platforms<'a>(&'a self) -> BoxFuture<'a, Result<Vec<Platform>, TargetError>> {
        self.inner.platforms()
    }

    fn open_layer<'a>(
        &'a self,
        layer: &'a LayerSource,
    ) -> BoxFuture<'a, Result<LayerInput, TargetError>> {
        self.inner.open_layer(layer)
    }
}

/// Reads an OCI or Docker archive from a stream. `place` names it in errors, and `name` selects one
/// of several images. Fails if the stream exceeds `SPOOL_BYTES_MAX` or is not an image archive.
pub async fn from_stream(
    reader: impl Read + Send + 'static,
    place: &str,
    name: Option<String>,
) -> Result<Arc<dyn ImageSource>, TargetError> {
    let called = place.to_owned();
    let work = move || {
        let place = Path::new(&called);
        let plain = unpacked(reader).map_err(TargetError::file(place))?;
        spool(plain, place, SPOOL_BYTES_MAX)
    };
    let file = blocking(place, work).await?;
    let path = file.path().to_owned();
    let inner: Arc<dyn ImageSource> = match archive::detect(&path) {
        Ok(TargetSpec::OciArchive { .. }) => Arc::new(OciArchiveSource::open(path, name).await?),
        Ok(TargetSpec::DockerArchive { .. }) => {
            Arc::new(DockerArchiveSource::open(path, name).await?)
        }
        Ok(_) | Err(_) => {
            return Err(TargetError::form(Path::new(place), "not an image archive"));
        }
    };
    Ok(Arc::new(SpooledArchive { inner, _file: file.into_temp_path() }))
}

fn spool(mut reader: impl Read, place: &Path, max: u64) -> Result<NamedTempFile, TargetError> {
    let mut file = NamedTempFile::new().map_err(TargetError::file(place))?;
    let mut buffer = vec![0; 1 << 20];
    let mut total = 0_u64;
    loop {
        let count = match reader.read(&mut buffer) {
            Ok(0) => return Ok(file),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(TargetError::file(place)(error)),
        };
        total += count as u64;
        if total > max {
            let (what, limit) = ("archive", "bytes");
            return Err(TargetError::Limit { path: place.to_owned(), what, limit, max });
        }
        file.write_all(&buffer[..count]).map_err(TargetError::file(place))?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_without_end_is_cut_off() {
        let spooled = spool(io::repeat(0), Path::new("-"), 3 << 20).unwrap_err();
        assert_eq!(spooled.code(), "limit_exceeded");
        assert!(spooled.to_string().contains("archive exceeds the limit"));
        let file = spool(&b"abc"[..], Path::new("-"), 3).unwrap();
        assert_eq!(std::fs::read(file.path()).unwrap(), b"abc");
    }
}
