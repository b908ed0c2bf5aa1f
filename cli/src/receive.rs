//! Streams large responses to files.

use crate::exit::{Exit, Failure};
use crate::text;
use crate::ui::Stage;
use kedge_client::Response;
use kedge_fetch::Draft;
use std::path::Path;
use tokio::io::AsyncWriteExt as _;

/// Writes a whole response to the temporary file for `path` and returns its size. `what` names the
/// content in errors.
pub(crate) async fn receive(
    mut response: Response,
    draft: &mut Draft,
    path: &Path,
    stage: &Stage,
    what: &str,
) -> Result<u64, Failure> {
    stage.total(response.content_length().unwrap_or(0));
    let failed = |error: std::io::Error| Failure::file(path, &error);
    let mut file = tokio::fs::File::from_std(draft.file().try_clone().map_err(failed)?);
    let mut count = 0;
    loop {
        let chunk = response.chunk().await.map_err(|_| {
            let message = format!("the {what} was interrupted after {}", text::bytes(count));
            Failure::new(Exit::Unavailable, message).hint("see the node's log for the cause")
        })?;
        let Some(chunk) = chunk else { break };
        count += chunk.len() as u64;
        file.write_all(&chunk).await.map_err(failed)?;
        stage.position(count);
    }
    file.sync_all().await.map_err(failed)?;
    Ok(count)
}
