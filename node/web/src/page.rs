//! Page definitions, request context and errors.

use crate::client::{Client, encode};
use crate::fields::Fields;
use crate::form::Form;
use futures::future::BoxFuture;
use http::StatusCode;
use kedge_api::anchore::users::GetUser;
use kedge_api::kedge::roles::ListOwnAccounts;
use minijinja::{Value, context};
use serde::Serialize;
use std::collections::BTreeMap;

/// A page's template context, or the reason why it is not rendered.
pub(crate) type Content = Result<Value, PageError>;
/// Loads a page's data.
pub(crate) type Show = fn(Visit) -> BoxFuture<'static, Content>;
/// Handles a page's form and returns the path to redirect to.
pub(crate) type Act = fn(Visit, Form) -> BoxFuture<'static, Result<String, PageError>>;

/// A template's name and source.
pub(crate) type Template = (&'static str, &'static str);

/// A row of the page table.
pub(crate) struct Page {
    /// Path below `/console`, with `{parameters}`.
    pub(crate) path: &'static str,
    pub(crate) template: Template,
    pub(crate) show: Show,
    pub(crate) act: Option<Act>,
}

/// The reason why a page is not rendered or a form was not applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PageError {
    /// The visitor is not signed in.
    SignIn,
    /// Redirect to this path below `/console`.
    Redirect(String),
    /// Not an error: render the page with the submitted form, which is not stored yet.
    Draft,
    /// The API or the console rejected the request.
    Rejected {
        status: StatusCode,
        message: String,
        /// Request ID, for finding the request in the logs.
        request_id: String,
        /// A document's validation errors, each with a class, location and message.
        details: Vec<String>,
        /// The API's error code, if it sent one.
        code: String,
    },
}

impl PageError {
    /// Creates an error that originates in the console.
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        let (request_id, details) = (String::new(), Vec::new());
        Self::Rejected { status, message: message.into(), request_id, details, code: String::new() }
    }

    pub(crate) fn invalid(message: &str) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "Page not found.")
    }

    pub(crate) fn method_not_allowed() -> Self {
        Self::new(StatusCode::METHOD_NOT_ALLOWED, "This page does not support the request.")
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::SignIn => StatusCode::UNAUTHORIZED,
            Self::Redirect(_) | Self::Draft => StatusCode::OK,
            Self::Rejected { status, .. } => *status,
        }
    }

    pub(crate) fn value(&self) -> Value {
        match self {
            Self::SignIn => context! { status => 401, message => "Sign in first." },
            Self::Redirect(_) | Self::Draft => context! { status => 200, message => "" },
            Self::Rejected { status, message, request_id, code, .. } => {
                context! { status => status.as_u16(), message, request_id, code }
            }
        }
    }
}

/// Rewords the API's message about a missing permission, whose text the API contract fixes.
/// Returns `None` for any other message.
pub(crate) fn explain_missing_permission(message: &str) -> Option<String> {
    let rest = message.strip_prefix("Not authorized. Requires permissions: domain=")?;
    let (domain, rest) = rest.split_once(" action=")?;
    let (permission, limit) = rest.split_once(" target=*")?;
    let needed = match domain {
        "system" => format!("the system permission {permission}"),
        account => format!("the permission {permission} in the account {account}"),
    };
    Some(match limit.strip_prefix("; ") {
        Some(limit) => format!("You need {needed}, but {limit}."),
        None => format!("You need {needed}. Ask an administrator for a role that includes it."),
    })
}

/// Maps a 403 error to `None`, so that a page can omit sections that the visitor may not see.
pub(crate) fn if_allowed<T>(answer: Result<T, PageError>) -> Result<Option<T>, PageError> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(PageError::Rejected { status: StatusCode::FORBIDDEN, .. }) => Ok(None),
        Err(refusal) => Err(refusal),
    }
}

/// The context of one page request.
#[derive(Clone)]
pub(crate) struct Visit {
    /// API client with the visitor's credentials.
    pub(crate) client: Client,
    /// Path below `/console`.
    pub(crate) place: String,
    params: BTreeMap<String, String>,
    query: BTreeMap<String, String>,
    problem: Option<(Form, PageError)>,
}

impl Visit {
    pub(crate) fn new(
        client: Client,
        place: &str,
        params: &matchit::Params<'_, '_>,
        query: Option<&str>,
    ) -> Self {
        let decode = |text: &str| {
            percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
        };
        let params = params.iter().map(|(name, value)| (name.to_owned(), decode(value)));
        let query = url::form_urlencoded::parse(query.unwrap_or_default().as_bytes());
        let query = query.map(|(name, value)| (name.into_owned(), value.trim().to_owned()));
        Self {
            client,
            place: place.to_owned(),
            params: params.collect(),
            query: query.filter(|(_, value)| !value.is_empty()).collect(),
            problem: None,
        }
    }

    /// Attaches a form that was not applied, and the reason.
    pub(crate) fn with(self, problem: Option<&(Form, PageError)>) -> Self {
        Self { problem: problem.cloned(), ..self }
    }

    /// Removes a query parameter that the page's links must not keep.
    pub(crate) fn without(mut self, name: &str) -> Self {
        self.query.remove(name);
        self
    }

    /// Returns the submitted form that is being redisplayed.
    pub(crate) fn form(&self) -> Option<&Form> {
        self.problem.as_ref().map(|(form, _)| form)
    }

    /// Returns true if the form is redisplayed as a draft, without an error.
    pub(crate) const fn is_draft(&self) -> bool {
        matches!(self.problem, Some((_, PageError::Draft)))
    }

    /// Returns the validation errors of the rejected document.
    pub(crate) fn validation_errors(&self) -> &[String] {
        match &self.problem {
            Some((_, PageError::Rejected { details, .. })) => details,
            Some((_, PageError::SignIn | PageError::Redirect(_) | PageError::Draft)) | None => &[],
        }
    }

    /// Returns a decoded path parameter.
    pub(crate) fn param(&self, name: &str) -> &str {
        self.params.get(name).map_or("", String::as_str)
    }

    /// Returns a path parameter, encoded for use in a link.
    pub(crate) fn segment(&self, name: &str) -> String {
        encode(self.param(name))
    }

    /// Returns a query parameter. Empty values are treated as missing.
    pub(crate) fn query(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str)
    }

    /// Returns a copy of a query parameter, for an API operation.
    pub(crate) fn query_text(&self, name: &str) -> Option<String> {
        self.query.get(name).cloned()
    }

    /// Parses a query parameter with a function of [`crate::parse`].
    pub(crate) fn query_as<T>(
        &self,
        name: &str,
        parse: fn(&str, &str) -> Result<T, PageError>,
    ) -> Result<Option<T>, PageError> {
        self.query(name).map(|text| parse(name, text)).transpose()
    }

    /// Returns all query parameters, for an API operation that has the same parameters.
    pub(crate) const fn parameters(&self) -> &BTreeMap<String, String> {
        &self.query
    }

    /// Returns all query parameters, for forms and links that preserve them.
    pub(crate) fn queries(&self) -> Value {
        Fields::value(self.query.clone().into_iter())
    }

    /// Returns a link to this page with one query parameter changed, or removed if `value` is
    /// empty.
    pub(crate) fn link(&self, name: &str, value: &str) -> String {
        self.link_with(&[(name, value)])
    }

    /// Like [`Self::link`], for several parameters.
    pub(crate) fn link_with(&self, changes: &[(&str, &str)]) -> String {
        let mut query = self.query.clone();
        query.remove("done");
        query.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        crate::links::page(&self.place, &query)
    }

    /// Returns the requested table page, starting at 1.
    pub(crate) fn page(&self) -> u32 {
        self.query("page").and_then(|page| page.parse().ok()).unwrap_or(1).max(1)
    }
}

/// The position of a table page and the links to its neighbors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Pagination {
    first: usize,
    last: usize,
    total: usize,
    previous: Option<String>,
    next: Option<String>,
}

impl Pagination {
    /// Returns the rows of the requested page.
    pub(crate) fn of<T>(visit: &Visit, rows: Vec<T>, size: usize) -> (Vec<T>, Self) {
        let total = rows.len();
        let pages = total.div_ceil(size).max(1);
        let page = (visit.page() as usize).min(pages);
        let skipped = (page - 1) * size;
        let rows: Vec<T> = rows.into_iter().skip(skipped).take(size).collect();
        let link = |to: usize| visit.link("page", &to.to_string());
        let part = Self {
            first: if total == 0 { 0 } else { skipped + 1 },
            last: skipped + rows.len(),
            total,
            previous: (page > 1).then(|| link(page - 1)),
            next: (page < pages).then(|| link(page + 1)),
        };
        (rows, part)
    }
}

/// Returns the accounts, other than the current one, in which the visitor has a role.
pub(crate) async fn other_accounts(visit: &Visit) -> Result<Vec<String>, PageError> {
    let mut accounts = visit.client.call(ListOwnAccounts {}).await?.accounts;
    let current = match visit.client.account() {
        Some(account) => account.to_owned(),
        None => visit.client.call(GetUser {}).await?.account_name,
    };
    accounts.retain(|account| *account != current);
    Ok(accounts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_permissions_are_reworded() {
        let explain = |rest: &str| {
            explain_missing_permission(&format!("Not authorized. Requires permissions: {rest}"))
        };
        assert_eq!(
            explain("domain=system action=updateFeeds target=*").unwrap(),
            "You need the system permission updateFeeds. Ask an administrator for a role that \
             includes it."
        );
        assert_eq!(
            explain("domain=shop action=createImage target=*; this API key is limited").unwrap(),
            "You need the permission createImage in the account shop, but this API key is limited."
        );
        assert_eq!(explain_missing_permission("Not authorized. Account shop not enabled."), None);
    }
}
