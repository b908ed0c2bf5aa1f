//! Chat messages for Slack and Teams.

use super::MessageText;
use crate::message::{Message, line};
use crate::request::Request;
use serde_json::{Value, json};
use url::Url;

/// Slack's limit on the text of a section.
const SECTION_CHARS_MAX: usize = 3_000;

/// Maximum number of sections sent. Slack accepts 50 blocks.
const SECTIONS_MAX: usize = 10;

/// Maximum size of a card's lines. Teams accepts messages up to 28 KB.
const CARD_BYTES_MAX: usize = 24_000;

/// Splits text into chunks at line boundaries, so that links stay intact.
fn pieces(text: &str, chars_max: usize) -> Vec<String> {
    let mut pieces = vec![String::new()];
    for one in text.lines() {
        let one = line(one, chars_max - 1);
        let last = pieces.last_mut().expect("pieces starts with one element");
        if last.chars().count() + one.chars().count() + 1 > chars_max {
            pieces.push(one);
        } else {
            last.push_str(&one);
            last.push('\n');
        }
    }
    pieces.retain(|piece| !piece.trim().is_empty());
    pieces
}

/// Builds a Slack incoming webhook request with Block Kit blocks and a fallback text.
pub(crate) fn slack(url: Url, words: &MessageText) -> Request {
    let header = json!({"type": "header", "text": {"type": "plain_text", "text": words.title}});
    let sections = pieces(&words.text, SECTION_CHARS_MAX).into_iter().take(SECTIONS_MAX);
    let sections =
        sections.map(|text| json!({"type": "section", "text": {"type": "mrkdwn", "text": text}}));
    let blocks: Vec<Value> = std::iter::once(header).chain(sections).collect();
    let text = words.title.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    Request::json(url, &json!({"text": text, "blocks": blocks, "unfurl_links": false}))
}

/// Builds an Adaptive Card request for a Teams workflow.
pub(crate) fn teams(url: Url, words: &MessageText, message: &Message) -> Request {
    // Use a text run, because a text block would interpret names in the title as Markdown.
    let run = json!({"type": "TextRun", "text": words.title, "size": "large", "weight": "bolder"});
    let title = json!({"type": "RichTextBlock", "inlines": [run]});
    let mut room = CARD_BYTES_MAX;
    let lines = words
        .text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .map(|line| json!({"type": "TextBlock", "text": line, "wrap": true, "spacing": "small"}))
        .take_while(|line| {
            let bytes = line.to_string().len() + 1;
            let has_room = bytes <= room;
            room = room.saturating_sub(bytes);
            has_room
        });
    let body: Vec<Value> = std::iter::once(title).chain(lines).collect();
    let mut card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard", "version": "1.4", "body": body, "msteams": {"width": "Full"},
    });
    if !message.url.is_empty() {
        card["actions"] =
            json!([{"type": "Action.OpenUrl", "title": "Open the console", "url": message.url}]);
    }
    let attachment = json!({
        "contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": card,
    });
    Request::json(url, &json!({"type": "message", "attachments": [attachment]}))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::tests::message;

    fn sent(request: &Request) -> Value {
        serde_json::from_slice(&request.body).unwrap()
    }

    #[test]
    fn slack_gets_blocks_within_its_limits() {
        let url = Url::parse("https://hooks.slack.com/services/x").unwrap();
        let words = MessageText { title: "a <b>".into(), text: "one line\n".repeat(2_000) };
        let body = sent(&slack(url, &words));
        let blocks = body["blocks"].as_array().unwrap();
        assert_eq!((body["text"].as_str(), blocks.len()), (Some("a &lt;b&gt;"), 1 + 7));
        assert!(blocks[1..].iter().all(|it| it["text"]["text"].as_str().unwrap().len() <= 3_000));
    }

    #[test]
    fn teams_gets_a_card() {
        let words = MessageText { title: "t".into(), text: "a\n\n- b".into() };
        let body = sent(&teams(Url::parse("https://a.example").unwrap(), &words, &message()));
        let card = &body["attachments"][0]["content"];
        assert_eq!(card["body"].as_array().unwrap().len(), 3);
        assert_eq!(card["actions"][0]["url"], message().url);
        let words = MessageText { title: "t".into(), text: "a\n".repeat(10_000) };
        let request = teams(Url::parse("https://a.example").unwrap(), &words, &message());
        assert!(request.body.len() < 28_000, "{}", request.body.len());
    }
}
