//! The flags for OAuth and for Jira's additional settings.

use crate::exit::Failure;
use crate::input;
use clap::Args;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::notifications::{JiraSettings, OAuthRequest};
use std::path::PathBuf;

#[derive(Debug, Default, Args)]
pub(super) struct OptionArgs {
    /// Component of new issues; '' removes all (repeatable)
    #[arg(long, value_name = "NAME", help_heading = "Jira")]
    component: Option<Vec<String>>,
    /// Field of new issues, with a text or JSON value; '' removes all (repeatable)
    #[arg(long, value_name = "ID=VALUE", help_heading = "Jira")]
    field: Option<Vec<String>>,
    /// Transition that closes an alert's issue (default: one to Done, Fixed, Resolved or Closed)
    #[arg(long, value_name = "NAME", help_heading = "Jira")]
    close_transition: Option<String>,
    /// Authenticate with tokens from this URL, using the endpoint's secret as the client secret; ''
    /// disables OAuth
    #[arg(long, value_name = "URL", help_heading = "OAuth for SMTP")]
    oauth_token_url: Option<String>,
    /// Client ID of the application
    #[arg(long, value_name = "ID", help_heading = "OAuth for SMTP")]
    oauth_client_id: Option<String>,
    /// Scopes to request; not needed for Microsoft 365 or Gmail
    #[arg(long, value_name = "SCOPES", help_heading = "OAuth for SMTP")]
    oauth_scope: Option<String>,
    /// File with a refresh token, which Gmail requires; an empty file removes the token
    #[arg(long, value_name = "FILE", help_heading = "OAuth for SMTP")]
    oauth_refresh_token_file: Option<PathBuf>,
}

impl OptionArgs {
    pub(super) fn jira(&self) -> Option<JiraSettings> {
        let settings = JiraSettings {
            components: self.component.clone(),
            fields: self.field.clone(),
            close_transition: self.close_transition.clone(),
        };
        (settings != JiraSettings::default()).then_some(settings)
    }

    pub(super) fn oauth(&self) -> Result<Option<OAuthRequest>, Failure> {
        let token = self.oauth_refresh_token_file.as_deref().map(input::text).transpose()?;
        let token = token.map(String::from_utf8).transpose().map_err(|_| {
            Failure::usage("--oauth-refresh-token-file: the file is not valid UTF-8")
        })?;
        let settings = OAuthRequest {
            token_url: self.oauth_token_url.clone(),
            client_id: self.oauth_client_id.clone(),
            scope: self.oauth_scope.clone(),
            refresh_token: token.map(Secret::new),
        };
        Ok((settings != OAuthRequest::default()).then_some(settings))
    }
}
