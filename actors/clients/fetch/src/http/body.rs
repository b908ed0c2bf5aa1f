//! Reads a response body, with byte counting, rate limiting and gzip decoding.
//!
//! reqwest could decode the body, but would hide the number of bytes on the wire.

use super::headers::{is_compressed, text};
use super::{FetchError, Http, network};
use crate::location::display_url;
use flate2::write::MultiGzDecoder;
use reqwest::{Response, header};
use std::io::Write;
use url::Url;

pub(super) struct Body<'a> {
    http: &'a Http,
    url: &'a Url,
    response: Response,
    gzip: Option<MultiGzDecoder<Vec<u8>>>,
}

impl<'a> Body<'a> {
    pub(super) fn new(http: &'a Http, url: &'a Url, response: Response) -> Self {
        // Some servers send `Content-Encoding: gzip` for a `.gz` file that they did not encode
        // again.
        let is_gzip =
            text(&response, header::CONTENT_ENCODING) == Some("gzip") && !is_compressed(url);
        Self { http, url, response, gzip: is_gzip.then(|| MultiGzDecoder::new(Vec::new())) }
    }

    /// Returns the next decoded bytes, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<u8>>, FetchError> {
        let url = self.url;
        let invalid = |error| {
            let what = format!("the gzip encoding is invalid: {error}");
            FetchError::Network { url: display_url(url), what }
        };
        let Some(chunk) = self.response.chunk().await.map_err(|error| network(url, &error))? else {
            return self.gzip.take().map(MultiGzDecoder::finish).transpose().map_err(invalid);
        };
        self.http.record_bytes(chunk.len()).await;
        let Some(gzip) = &mut self.gzip else { return Ok(Some(chunk.into())) };
        gzip.write_all(&chunk).map_err(invalid)?;
        Ok(Some(std::mem::take(gzip.get_mut())))
    }
}
