//! Server-sent events: <https://html.spec.whatwg.org/multipage/server-sent-events.html>.

use crate::Context;
use crate::access::credentials::login;
use crate::activity::stream;
use crate::activity::stream::News;
use crate::assets::images::anchore::analysis_status;
use crate::error::AppError;
use crate::handler::{Handlers, Request, Response};
use crate::system::jobs::kedge::job;
use bytes::Bytes;
use http::HeaderName;
use kedge_api::kedge::stream::{
    AnalysisNews, ImageNews, JobNews, LayerNews, Operations, StreamEvents, StreamQuery,
};
use kedge_model::progress::Layer;
use serde::Serialize;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Tells nginx not to gather the answer.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
/// What a stream begins with: when to come back after it broke, in milliseconds.
const BEGIN: &str = "retry: 2000\n\n";
/// Nothing happened; browsers pass it over.
const QUIET: &str = ":\n\n";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(stream_events)
}

async fn stream_events(
    cx: &Context,
    mut request: Request,
    StreamEvents { query }: StreamEvents,
) -> Result<Response, AppError> {
    let StreamQuery { after } = query;
    let caller = request.take_caller()?;
    let headers = &request.headers;
    let heard = headers.get(LAST_EVENT_ID).and_then(|value| value.to_str().ok()?.parse().ok());
    let login = login(headers, request.client).ok_or(AppError::Unauthenticated)?;
    let follower = stream::follow(cx, caller, (login, request.client.address), heard.or(after))?;
    let events = futures::stream::unfold(follower, |mut follower| async move {
        let (index, news) = follower.next().await?;
        Some((Ok(Bytes::from(event(index, news))), follower))
    });
    let begin = futures::stream::once(async { Ok(Bytes::from_static(BEGIN.as_bytes())) });
    Ok(Response::stream("text/event-stream", futures::StreamExt::chain(begin, events))
        .with_header(BUFFERING, "no"))
}

fn event(index: Option<u64>, news: News) -> String {
    match news {
        News::Image(digest, state) => {
            let (image_digest, analysis_status) = (digest, state.map(analysis_status));
            write(index, "image", &ImageNews { image_digest, analysis_status })
        }
        News::Job(row) => {
            let row = job(*row);
            let news =
                JobNews { id: row.id, kind: row.kind, subject: row.subject, state: row.state };
            write(index, "job", &news)
        }
        News::Analysis(progress) => {
            let layer = |layer: &Layer| LayerNews {
                size: layer.size_bytes,
                read: layer.read_bytes,
                done: layer.is_done,
            };
            let layers = progress.layers.iter().map(layer).collect();
            let image_digest = progress.digest;
            write(index, "analysis", &AnalysisNews { image_digest, layers })
        }
        News::Data => write(index, "data", &()),
        News::Missed => write(index, "missed", &()),
        News::Quiet => QUIET.to_owned(),
    }
}

/// JSON has no line breaks, which would end the event.
fn write(index: Option<u64>, name: &str, data: &impl Serialize) -> String {
    let data = serde_json::to_string(data).unwrap_or_default();
    let id = index.map(|index| format!("id: {index}\n")).unwrap_or_default();
    format!("{id}event: {name}\ndata: {data}\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;

    #[test]
    fn events_are_text() {
        let digest = Digest::of(b"image");
        let text = event(Some(7), News::Image(digest, None));
        let data = format!("{{\"image_digest\":\"{digest}\"}}");
        assert_eq!(text, format!("id: 7\nevent: image\ndata: {data}\n\n"));
        assert_eq!(event(None, News::Missed), "event: missed\ndata: null\n\n");
        assert_eq!(event(None, News::Quiet), ":\n\n");
    }
}
