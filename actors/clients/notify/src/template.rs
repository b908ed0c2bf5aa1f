//! Renders message templates and escapes text for each kind of markup.

use crate::limits::{RESPONSE_CHARS_MAX, TEMPLATE_FUEL, TEXT_BYTES_MAX};
use crate::message::Message;
use kedge_artifact::text::escape_markup;
use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Serde, Value};
use minijinja::{Environment, Error, ErrorKind, UndefinedBehavior};
use serde::{Deserialize, Serialize};

/// The default title template.
pub const TITLE: &str = "{{ title }}";

/// The default body template, for every kind of markup.
pub const BODY: &str = include_str!("body.txt");

/// The markup language of the rendered text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Markup {
    /// No markup: plain text email and webhook bodies.
    Plain,
    /// HTML email.
    Html,
    /// Slack's `mrkdwn`.
    Slack,
    /// The Markdown subset of Teams.
    Teams,
    /// GitHub's Markdown.
    Markdown,
    /// Jira's wiki markup.
    Jira,
}

impl Markup {
    /// Escapes text so that it is displayed literally.
    pub(crate) fn escape(self, text: &str) -> String {
        let line = text.chars().map(|c| if c.is_control() { ' ' } else { c });
        if self == Self::Html {
            return escape_markup(&line.collect::<String>());
        }

        let mut escaped = String::with_capacity(text.len());
        for c in line {
            match (self, c) {
                (Self::Slack, '&') => escaped.push_str("&amp;"),
                (Self::Slack, '<') => escaped.push_str("&lt;"),
                (Self::Slack, '>') => escaped.push_str("&gt;"),
                (
                    Self::Markdown,
                    '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '#' | '|' | '~',
                ) => {
                    escaped.extend(['\\', c]);
                }
                (Self::Jira, '\\' | '{' | '[' | '!' | '*' | '|') => escaped.extend(['\\', c]),
                // A zero-width space keeps an image name from creating a mention or link.
                (Self::Markdown | Self::Jira, '@') | (Self::Teams, ']' | '<') => {
                    escaped.extend([c, '\u{200b}']);
                }
                (_, c) => escaped.push(c),
            }
        }
        escaped
    }

    fn link(self, text: &str, url: &str) -> String {
        let shown = self.escape(text);
        if !url.starts_with("http")
            || url.contains(|c: char| c.is_whitespace() || "<>|()[]\"".contains(c))
        {
            return shown;
        }
        match self {
            Self::Plain => format!("{shown} ({url})"),
            Self::Html => format!("<a href=\"{}\">{shown}</a>", self.escape(url)),
            Self::Slack => format!("<{}|{shown}>", self.escape(url)),
            Self::Teams | Self::Markdown => format!("[{shown}]({url})"),
            Self::Jira => format!("[{shown}|{url}]"),
        }
    }

    /// Formats a command so that it can be copied. Text that could end the span is escaped instead.
    fn code(self, text: &str) -> String {
        let is_plain = !text.contains(|c: char| c.is_control() || "`{}".contains(c));
        match self {
            Self::Html => format!("<code>{}</code>", self.escape(text)),
            Self::Slack if is_plain => format!("`{}`", self.escape(text)),
            Self::Markdown if is_plain => format!("`{text}`"),
            Self::Jira if is_plain => format!("{{noformat}}{text}{{noformat}}"),
            Self::Plain | Self::Slack | Self::Teams | Self::Markdown | Self::Jira => {
                self.escape(text)
            }
        }
    }

    fn strong(self, text: &str) -> String {
        let shown = self.escape(text);
        match self {
            Self::Plain => shown,
            Self::Html => format!("<b>{shown}</b>"),
            Self::Slack | Self::Jira => format!("*{shown}*"),
            Self::Teams | Self::Markdown => format!("**{shown}**"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{name}, line {line}: {what}")]
pub struct TemplateError {
    /// `title_template` or `body_template`.
    pub name: &'static str,
    /// One-based line number.
    pub line: usize,
    pub what: String,
}

fn explained(name: &'static str, error: &Error) -> TemplateError {
    let what = match (error.kind(), error.detail()) {
        (ErrorKind::UndefinedError, _) => {
            "unknown field; the preview lists the available fields".to_owned()
        }
        (ErrorKind::OutOfFuel, _) => {
            "the template exceeds the execution limit; use fewer or shorter loops".to_owned()
        }
        (_, Some(detail)) => detail.chars().take(RESPONSE_CHARS_MAX).collect(),
        (kind, None) => kind.to_string(),
    };
    TemplateError { name, line: error.line().unwrap_or(1), what }
}

/// Renders a template. The execution budget (fuel) does not bound memory, CPU time or stack depth:
/// a list can refer to itself, and filters allocate memory before they consume fuel. Templates
/// written by users must therefore be rendered in a process with resource limits.
pub fn render(
    (name, source): (&'static str, &str),
    message: &Message,
    markup: Markup,
) -> Result<String, TemplateError> {
    let mut environment = Environment::new();
    environment.set_fuel(Some(TEMPLATE_FUEL));
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    let syntax = SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build();
    environment.set_syntax(syntax.map_err(|error| explained(name, &error))?);
    environment.set_formatter(move |out, _, value| {
        let text = value.to_string();
        let text = if value.is_safe() { text } else { markup.escape(&text) };
        out.write_str(&text).map_err(Error::from)
    });
    environment.add_function("link", move |text: String, url: String| {
        Value::from_safe_string(markup.link(&text, &url))
    });
    environment
        .add_function("strong", move |text: String| Value::from_safe_string(markup.strong(&text)));
    environment
        .add_function("code", move |text: String| Value::from_safe_string(markup.code(&text)));
    let template =
        environment.template_from_str(source).map_err(|error| explained(name, &error))?;
    let text = template.render(Value::from(Serde(message)));
    let text = text.map_err(|error| explained(name, &error))?;
    let end = text.floor_char_boundary(TEXT_BYTES_MAX);
    Ok(text[..end].trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::tests::message;

    fn body(markup: Markup) -> String {
        render(("body_template", BODY), &message(), markup).unwrap()
    }

    #[test]
    fn the_default_body_lists_the_most_severe_first_with_a_link() {
        let text = body(Markup::Plain);
        let lines: Vec<&str> = text.lines().collect();
        let first = "- CVE-2031-1 (https://kedge.example/console/vulnerabilities/CVE-2031-1): critical, \
                     known exploited, fix available, in 5000 images";
        assert_eq!(lines[0], first);
        assert!(lines[1].ends_with(": low, in 1 image"), "{text}");
        assert!(
            text.contains("registry.example/shop/web:1") && text.contains("and 4999 more"),
            "{text}"
        );
        assert!(
            text.ends_with("(https://kedge.example/console/notifications/msg_0000000000000007)"),
            "{text}"
        );
    }

    #[test]
    fn names_stay_names_in_every_markup() {
        let mut hostile = message();
        hostile.topics[0].resources[0].name =
            "<!channel> @all [x](http://evil.example) {x}\nnext".into();
        let render = |markup| render(("body_template", BODY), &hostile, markup).unwrap();
        assert!(render(Markup::Slack).contains("&lt;!channel&gt;"));
        assert!(render(Markup::Html).contains("&lt;!channel&gt;"));
        assert!(render(Markup::Markdown).contains("\\[x\\](http"));
        assert!(!render(Markup::Markdown).contains("@all"));
        assert!(!render(Markup::Teams).contains("[x](http"));
        assert!(render(Markup::Jira).contains("\\{x}"));
        assert!(!render(Markup::Plain).contains("\nnext"), "one line stays one");
    }

    #[test]
    fn errors_include_the_line_number() {
        let wrong = |source| {
            let error = render(("body_template", source), &message(), Markup::Plain);
            error.unwrap_err().to_string()
        };
        assert!(wrong("a\n{{ titel }}").starts_with("body_template, line 2: unknown field"));
        assert!(wrong("{% if title %}").starts_with("body_template, line 1: "));
        assert!(wrong("{{ title|nosuch }}").contains("nosuch"));
        let endless = "{% for i in range(9999) %}{% for j in range(9999) %}{{ title }}{% endfor %}{% endfor %}";
        assert!(wrong(endless).contains("exceeds the execution limit"));
    }
}
