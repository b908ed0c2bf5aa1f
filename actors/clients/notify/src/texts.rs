//! Renders all texts of a message in one step, separately from sending. Input and output are
//! serializable, so that the step can run in another process.

use crate::kinds::MessageText;
use crate::limits::TITLE_CHARS_MAX;
use crate::message::{Message, line};
use crate::template::{BODY, Markup, TITLE, TemplateError, render};
use kedge_model::notification::{Endpoint, EndpointKind};
use serde::{Deserialize, Serialize};

/// The templates of an endpoint. An empty template selects the default template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Templates {
    kind: EndpointKind,
    title: String,
    body: String,
}

/// The rendered texts of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Texts {
    pub(crate) title: String,
    /// In the markup of the endpoint.
    pub(crate) text: String,
    /// The HTML part of an email; empty for other endpoints.
    pub(crate) html: String,
    /// The request body of a webhook that has a body template.
    pub(crate) webhook_body: Option<String>,
}

impl Texts {
    pub(crate) fn words(&self) -> MessageText {
        MessageText { title: self.title.clone(), text: self.text.clone() }
    }
}

impl Templates {
    /// Returns the templates of `endpoint`.
    #[must_use]
    pub fn of(endpoint: &Endpoint) -> Self {
        let (title, body) = (endpoint.title_template.clone(), endpoint.body_template.clone());
        Self { kind: endpoint.target.kind(), title, body }
    }

    /// Returns the default templates for a kind of endpoint.
    #[must_use]
    pub const fn default_for(kind: EndpointKind) -> Self {
        Self { kind, title: String::new(), body: String::new() }
    }

    /// Returns true if a user wrote one of the templates.
    #[must_use]
    pub const fn is_custom(&self) -> bool {
        !self.title.is_empty() || !self.body.is_empty()
    }

    /// Renders `message`. Custom templates need resource limits; see [`render`].
    pub fn render(&self, message: &Message) -> Result<Texts, TemplateError> {
        let title = if self.title.is_empty() { TITLE } else { &self.title };
        let title =
            line(&render(("title_template", title), message, Markup::Plain)?, TITLE_CHARS_MAX);
        let custom = Some(self.body.as_str()).filter(|body| !body.is_empty());
        let body = |source: Option<&str>, markup| {
            render(("body_template", source.unwrap_or(BODY)), message, markup)
        };
        let (mut html, mut webhook_body) = (String::new(), None);
        let text = match self.kind {
            EndpointKind::Webhook => {
                webhook_body = custom.map(|_| body(custom, Markup::Plain)).transpose()?;
                body(None, Markup::Plain)
            }
            EndpointKind::Smtp => {
                html = body(custom, Markup::Html)?;
                body(custom, Markup::Plain)
            }
            EndpointKind::Slack => body(custom, Markup::Slack),
            EndpointKind::Teams => body(custom, Markup::Teams),
            EndpointKind::Jira => body(custom, Markup::Jira),
            EndpointKind::GitHub => body(custom, Markup::Markdown),
        }?;
        Ok(Texts { title, text, html, webhook_body })
    }
}
