//! HTTP range requests.

use super::headers::{range_of, set};
use super::{FetchError, FetchOutcome, Http};
use crate::location::display_url;
use reqwest::header::{self, HeaderMap};
use reqwest::{Method, StatusCode};
use std::ops::Range;
use url::Url;

impl Http {
    /// Fetches a non-empty byte range.
    pub(crate) async fn range(
        &self,
        url: &Url,
        range: &Range<u64>,
    ) -> Result<FetchOutcome<Vec<u8>>, FetchError> {
        self.retried(url, || async move {
            let mut headers = HeaderMap::new();
            set(&mut headers, header::RANGE, &format!("bytes={}-{}", range.start, range.end - 1));
            let response = self.send(Method::GET, url, headers, None).await?;
            let is_range = response.status() == StatusCode::PARTIAL_CONTENT
                && range_of(&response).0 == Some(range.start);
            if response.status().is_success() && !is_range {
                let what = "the server does not support range requests; use 'db update'".into();
                return Err(FetchError::Content { place: display_url(url), what });
            }
            self.body(url, response, range.end - range.start).await
        })
        .await
    }
}
