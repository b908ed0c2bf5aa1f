//! Renders the Markdown of advisories, which anyone can write. The output has no raw HTML, no
//! images and only links to web addresses.

#![expect(clippy::wildcard_enum_match_arm, reason = "unknown markup is reduced to its text")]

use crate::words::is_web_address;
use minijinja::{HtmlEscape, Value};
use pulldown_cmark::{Event, Options, Parser, Tag};

/// Returns the HTML that starts and ends an element.
fn element(tag: &Tag<'_>) -> (String, &'static str) {
    let (start, end) = match tag {
        Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. } if is_web_address(dest_url) => {
            let start =
                format!("<a href=\"{}\" rel=\"noreferrer noopener\">", HtmlEscape(dest_url));
            return (start, "</a>");
        }
        Tag::List(Some(first)) => return (format!("<ol start=\"{first}\">"), "</ol>"),
        Tag::List(None) => ("<ul>", "</ul>"),
        Tag::Item => ("<li>", "</li>"),
        Tag::Paragraph | Tag::HtmlBlock => ("<p>", "</p>"),
        // An advisory's headings are not part of the page's outline.
        Tag::Heading { .. } => ("<p class=\"heading\">", "</p>"),
        Tag::BlockQuote(_) => ("<blockquote>", "</blockquote>"),
        Tag::CodeBlock(_) => ("<pre>", "</pre>"),
        Tag::Table(_) => ("<table>", "</table>"),
        Tag::TableHead | Tag::TableRow => ("<tr>", "</tr>"),
        Tag::TableCell => ("<td>", "</td>"),
        Tag::Emphasis => ("<em>", "</em>"),
        Tag::Strong => ("<strong>", "</strong>"),
        _ => ("", ""),
    };
    (start.to_owned(), end)
}

pub(crate) fn html(markdown: &str) -> Value {
    let (mut html, mut open) = (String::new(), Vec::new());
    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        match event {
            Event::Start(tag) => {
                let (start, end) = element(&tag);
                html += &start;
                open.push(end);
            }
            Event::End(_) => html += open.pop().unwrap_or_default(),
            Event::Code(text) => html += &format!("<code>{}</code>", HtmlEscape(&text)),
            Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => {
                html += &HtmlEscape(&text).to_string();
            }
            Event::HardBreak => html += "<br>",
            _ => html.push('\n'),
        }
    }
    Value::from_safe_string(html)
}

/// Returns the first paragraph without its markup.
pub(crate) fn summary(markdown: &str) -> String {
    let events = Parser::new(markdown).skip_while(|event| *event != Event::Start(Tag::Paragraph));
    let paragraph = events.take_while(|event| *event != Event::End(Tag::Paragraph.to_end()));
    let mut summary = String::new();
    for event in paragraph {
        match event {
            Event::Text(text) | Event::Code(text) | Event::InlineHtml(text) => summary += &text,
            Event::SoftBreak | Event::HardBreak => summary.push(' '),
            _ => {}
        }
    }
    summary
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_becomes_elements() {
        let text = "### Impact\nCalling `run()` is **unsafe**.\n\n- one\n\n```js\na < b\n```";
        assert_eq!(
            html(text).to_string(),
            "<p class=\"heading\">Impact</p><p>Calling <code>run()</code> is <strong>unsafe\
             </strong>.</p><ul><li>one</li></ul><pre>a &lt; b\n</pre>"
        );
        assert_eq!(summary(text), "Calling run() is unsafe.");
    }

    #[test]
    fn html_images_and_other_schemes_stay_text() {
        let text = "<script>a</script>\n\n[b](javascript:c) <img src=d> ![e](https://f/\"g)";
        let html = html(text).to_string();
        assert!(!html.contains("<script") && !html.contains("<img"), "{html}");
        assert!(!html.contains("javascript") && html.contains("&quot;g\" rel"), "{html}");
    }
}
