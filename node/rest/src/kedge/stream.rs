//! Server-sent events: <https://html.spec.whatwg.org/multipage/server-sent-events.html>.

use crate::anchore::images::analysis_status;
use crate::frame::context::source;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::take_caller;
use crate::frame::guard::login;
use crate::kedge::jobs::job;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use kedge_api::kedge::stream::{
    AnalysisNews, ImageNews, JobNews, LayerNews, Operations, StreamEvents, StreamQuery,
};
use kedge_app::App;
use kedge_app::error::AppError;
use kedge_app::follow::News;
use kedge_model::progress::Layer;
use serde::Serialize;
use std::convert::Infallible;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Tells nginx not to gather the answer.
const BUFFERING: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
/// What a stream begins with: when to come back after it broke, in milliseconds.
const BEGIN: &str = "retry: 2000\n\n";
/// Nothing happened; browsers pass it over.
const QUIET: &str = ":\n\n";

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add_http(stream_events)
}

async fn stream_events(
    app: &App,
    mut request: Request,
    StreamEvents { query }: StreamEvents,
) -> Result<Response, Failure> {
    let StreamQuery { after } = query;
    let caller = take_caller(&mut request)?;
    let headers = request.headers();
    let heard = headers.get(LAST_EVENT_ID).and_then(|value| value.to_str().ok()?.parse().ok());
    let login = login(headers).ok_or(Failure::App(AppError::Unauthenticated))?;
    let follower = app.follow(caller, (login, source()), heard.or(after))?;
    let events = futures::stream::unfold(follower, |mut follower| async move {
        let (index, news) = follower.next().await?;
        Some((Ok::<_, Infallible>(Bytes::from(event(index, news))), follower))
    });
    let begin = futures::stream::once(async { Ok(Bytes::from_static(BEGIN.as_bytes())) });
    let body = Body::from_stream(futures::StreamExt::chain(begin, events));
    Ok(([(CONTENT_TYPE, HeaderValue::from_static("text/event-stream")), BUFFERING], body)
        .into_response())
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
