//! Reads `multipart/form-data` bodies.

use super::Body;
use crate::error::AppError;
use crate::upload::DocumentUpload;
use bytes::Bytes;
use http::HeaderMap;
use http::header::CONTENT_TYPE;

pub(crate) struct Form(multer::Multipart<'static>);

/// One part of a form. Drop it before requesting the next part.
pub(crate) struct Part(multer::Field<'static>);

fn malformed(error: multer::Error) -> AppError {
    AppError::Malformed(format!("the body is not a complete multipart form: {error}"))
}

impl Form {
    pub(super) fn new(headers: &HeaderMap, body: Body) -> Result<Self, AppError> {
        let media_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let boundary = media_type.and_then(|text| multer::parse_boundary(text).ok());
        let boundary = boundary.ok_or(AppError::MediaType { expected: "multipart/form-data" })?;
        Ok(Self(multer::Multipart::new(body, boundary)))
    }

    pub(crate) async fn next_part(&mut self) -> Result<Option<Part>, AppError> {
        Ok(self.0.next_field().await.map_err(malformed)?.map(Part))
    }
}

impl Part {
    pub(crate) fn name(&self) -> &str {
        self.0.name().unwrap_or_default()
    }

    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>, AppError> {
        self.0.chunk().await.map_err(malformed)
    }

    /// Reads a part of at most `limit` bytes. The error calls parts of this kind `name`.
    pub(crate) async fn read(
        mut self,
        limit: usize,
        name: &'static str,
    ) -> Result<Vec<u8>, AppError> {
        let mut bytes = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            if bytes.len() + chunk.len() > limit {
                return Err(AppError::TooLarge { limit, name });
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// Streams the part into an upload.
    pub(crate) async fn receive(mut self, upload: &mut DocumentUpload) -> Result<(), AppError> {
        while let Some(chunk) = self.chunk().await? {
            upload.write(&chunk).await?;
        }
        Ok(())
    }
}
