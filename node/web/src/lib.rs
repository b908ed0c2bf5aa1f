//! The web console, rendered on the server.
//!
//! The console is an in-process client of the REST API. Each page fetches its data with the
//! visitor's credentials, so the console cannot show or do anything that the API forbids, and
//! `kedgectl` or any other client can do everything that the console does.
//!
//! A *page* consists of a file in `pages/`, a template, and a row in `routes/`. Its `show`
//! function loads the template's context, and its optional `act` function handles its forms. Both
//! receive a `Visit`, which holds the request's parameters and an API `Client`. Text from images,
//! feeds and users reaches a page only through templates, which escape it.

pub mod limits;

mod assets;
mod chart;
mod client;
mod download;
mod export;
mod fields;
mod form;
mod frame;
mod links;
mod markdown;
mod menu;
mod page;
mod pages;
mod parse;
mod response;
mod routes;
mod severity;
mod sign_in;
mod sign_on;
mod stream;
mod table;
mod templates;
mod upload;
mod words;

use crate::client::Client;
use crate::form::Form;
use crate::limits::{
    FORM_BYTES_MAX, PAGE_TIMEOUT, PAGES_AT_ONCE, PENDING_FORMS_MAX, PENDING_SIGN_INS_MAX,
    SAML_FORM_BYTES_MAX, SIGN_IN_BYTES_MAX, SIGN_IN_TIMEOUT, SIGN_INS_AT_ONCE,
};
use crate::page::{Page, PageError, Visit};
use crate::response::{document, internal_error, overloaded, redirect};
use crate::templates::Templates;
use futures::FutureExt as _;
use http::header::ACCEPT;
use http::{Method, Request, StatusCode};
use kedge_api::anchore::users::GetUser;
use kedge_api::kedge::cluster::GetClusterStatus;
use kedge_rest::{Body, Interface, PendingReads, Response, Source};
use minijinja::Value;
use minijinja::value::Serde;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Path prefix of all pages.
pub(crate) const BASE: &str = "/console";

/// The console of a node. Cheap to clone.
#[derive(Clone)]
pub struct Console {
    interface: Interface,
    shared: Arc<Shared>,
}

struct Shared {
    is_demo: bool,
    routes: matchit::Router<&'static Page>,
    templates: Templates,
    page_permits: Semaphore,
    sign_ins: Semaphore,
    pending_sign_ins: PendingReads,
    pending_forms: PendingReads,
}

impl Console {
    /// Creates a console on top of the node's REST API. In demo mode, every page is marked.
    ///
    /// # Panics
    ///
    /// If two pages have the same path or a template is malformed. Tests create a console and
    /// render every page.
    #[must_use]
    pub fn new(interface: Interface, is_demo: bool) -> Self {
        let mut routes = matchit::Router::new();
        for page in routes::pages() {
            routes.insert(page.path, page).expect("page paths are unique");
        }
        let shared = Shared {
            is_demo,
            routes,
            templates: Templates::new(),
            page_permits: Semaphore::new(PAGES_AT_ONCE),
            sign_ins: Semaphore::new(SIGN_INS_AT_ONCE),
            pending_sign_ins: PendingReads::new(PENDING_SIGN_INS_MAX),
            pending_forms: PendingReads::new(PENDING_FORMS_MAX),
        };
        Self { interface, shared: Arc::new(shared) }
    }

    /// Returns a console for requests that come from `source`.
    #[must_use]
    pub fn to(&self, source: Source) -> Self {
        Self { interface: self.interface.to(source), shared: Arc::clone(&self.shared) }
    }

    /// Returns true for the console's own paths, and for `/` if requested by a browser. Other
    /// clients get the API version at `/`.
    #[must_use]
    pub fn takes<B>(request: &Request<B>) -> bool {
        let path = request.uri().path();
        if path == "/" {
            let accepted = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok());
            let is_browser = accepted.is_some_and(|accepted| accepted.contains("text/html"));
            return request.method() == Method::GET && is_browser;
        }
        path.strip_prefix(BASE).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Handles a request for which [`Console::takes`] returns true.
    pub async fn answer(&self, request: Request<Body>) -> Response {
        let place = request.uri().path().strip_prefix(BASE).unwrap_or_default();
        let is_post = request.method() == Method::POST;
        let limit = if place.contains(sign_in::PATH) { SIGN_IN_TIMEOUT } else { PAGE_TIMEOUT };
        // These two forms can be submitted without a session.
        let anonymous_bytes_max = match place {
            sign_in::PATH if is_post => Some(SIGN_IN_BYTES_MAX),
            _ if is_post && place.starts_with(sign_on::PATH) => Some(SAML_FORM_BYTES_MAX),
            _ => None,
        };
        let answering = AssertUnwindSafe(self.admit(request, anonymous_bytes_max)).catch_unwind();
        match tokio::time::timeout(limit, answering).await {
            Ok(Ok(response)) => response,
            Ok(Err(_)) => {
                tracing::error!("console page panicked");
                internal_error(&"the page handler panicked")
            }
            Err(_) => overloaded(),
        }
    }

    /// Routes a request within the concurrency limits. An anonymous form is received first, so that a
    /// client that never finishes one holds no permit.
    async fn admit(&self, request: Request<Body>, anonymous_bytes_max: Option<usize>) -> Response {
        let (parts, mut body) = request.into_parts();
        let mut permits = &self.shared.page_permits;
        if let Some(bytes_max) = anonymous_bytes_max {
            let read = self.shared.pending_sign_ins.run(Form::receive(body, bytes_max));
            body = match tokio::time::timeout(SIGN_IN_TIMEOUT, read).await {
                Ok(Some(Ok(bytes))) => Body::from(bytes),
                Ok(Some(Err(refusal))) => {
                    return self.refuse(&Request::from_parts(parts, ()), &refusal);
                }
                Ok(None) | Err(_) => return overloaded(),
            };
            permits = &self.shared.sign_ins;
        }
        let Ok(_permit) = permits.try_acquire() else {
            return overloaded();
        };
        self.route(Request::from_parts(parts, body)).await
    }

    async fn route(&self, request: Request<Body>) -> Response {
        let path = request.uri().path().to_owned();
        let Some(place) = path.strip_prefix(BASE).filter(|place| !place.is_empty()) else {
            return redirect(&format!("{BASE}/"));
        };
        if let Some(name) = place.strip_prefix("/assets/") {
            return assets::answer(name, request.headers());
        }
        if place == sign_in::PATH {
            return sign_in::answer(&self.interface, &self.shared.templates, request).await;
        }
        let (parts, mut body) = request.into_parts();
        let request = Request::from_parts(parts, ());
        if let Some(place) = place.strip_prefix(sign_on::PATH) {
            let (interface, templates) = (&self.interface, &self.shared.templates);
            return sign_on::answer((interface, templates), place, &request, body).await;
        }
        if let Some(response) = self.proxy(place, &request, &mut body).await {
            return response;
        }
        let Ok(found) = self.shared.routes.at(place) else {
            return self.refuse(&request, &PageError::not_found());
        };
        let client = Client::new(self.interface.clone(), request.headers());
        let visit = Visit::new(client, place, &found.params, request.uri().query());
        match *request.method() {
            Method::GET | Method::HEAD => self.show(found.value, &request, visit, None).await,
            Method::POST => self.act(found.value, (&request, body), visit).await,
            _ => self.refuse(&request, &PageError::method_not_allowed()),
        }
    }

    /// Handles requests that are proxied to the API: downloads, exports, uploads and the event stream.
    async fn proxy(&self, place: &str, request: &Request<()>, body: &mut Body) -> Option<Response> {
        let client = Client::new(self.interface.clone(), request.headers());
        let answer = if let Some(path) = place.strip_prefix(download::PATH) {
            download::answer(&client, path, request.uri().query()).await
        } else if let Some(path) = place.strip_prefix(export::PATH) {
            export::answer(&client, path, request.uri().query()).await
        } else if let Some(path) = place.strip_prefix(upload::PATH) {
            upload::answer(&client, path, request, std::mem::take(body)).await
        } else if place == stream::PATH {
            stream::answer(&client, request.uri().query()).await
        } else {
            return None;
        };
        Some(answer.unwrap_or_else(|refusal| self.refuse(request, &refusal)))
    }

    /// Renders a page, including the error of a rejected form, if any.
    async fn show(
        &self,
        page: &'static Page,
        request: &Request<()>,
        visit: Visit,
        problem: Option<(Form, PageError)>,
    ) -> Response {
        let visit = visit.with(problem.as_ref());
        let client = visit.client.clone();
        let frame = frame::load(page, visit.clone());
        let (frame, shown) = futures::future::join(frame, (page.show)(visit)).await;
        let (frame, content) = match (frame, shown) {
            (Ok(frame), Ok(content)) => (frame, content),
            (Err(PageError::SignIn), _) | (_, Err(PageError::SignIn)) => {
                return redirect(&sign_in::link(request.uri()));
            }
            (_, Err(PageError::Redirect(path))) => return redirect(&format!("{BASE}{path}")),
            (Err(refusal), _) | (_, Err(refusal)) => {
                return self.explain(request, &client, &refusal).await;
            }
        };
        let status = match &problem {
            Some((_, refusal)) => refusal.status(),
            None => StatusCode::OK,
        };
        let (form, problem) = problem.unzip();
        let problem = problem.filter(|refusal| *refusal != PageError::Draft);
        let context = minijinja::context! {
            frame,
            is_demo => self.shared.is_demo,
            form => form.unwrap_or_default().value(),
            problem => problem.map(|refusal| refusal.value()),
            ..content
        };
        self.render(page.template.0, &context, status, request)
    }

    /// Handles a form. Redirects on success, or renders the form again with the error.
    async fn act(
        &self,
        page: &'static Page,
        (request, body): (&Request<()>, Body),
        visit: Visit,
    ) -> Response {
        // Authenticate before reading the body, which may be as large as a policy.
        if let Err(refusal) = visit.client.send(GetUser {}).await {
            return match refusal {
                PageError::SignIn => redirect(&sign_in::link(request.uri())),
                PageError::Rejected { .. } | PageError::Redirect(_) | PageError::Draft => {
                    self.explain(request, &visit.client, &refusal).await
                }
            };
        }
        let read = Form::read(request.headers(), body, FORM_BYTES_MAX);
        let form = match self.shared.pending_forms.run(read).await {
            Some(Ok(form)) => form,
            Some(Err(refusal)) => return self.refuse(request, &refusal),
            None => return overloaded(),
        };
        let Some(act) = page.act else {
            return self.refuse(request, &PageError::method_not_allowed());
        };
        match act(visit.clone(), form.clone()).await {
            Ok(next) => redirect(&format!("{BASE}{next}")),
            Err(PageError::SignIn) => redirect(&sign_in::link(request.uri())),
            Err(refusal) => self.show(page, request, visit, Some((form, refusal))).await,
        }
    }

    /// Like [`Self::refuse`], but describes a lost quorum. The cluster's status needs none.
    async fn explain(
        &self,
        request: &Request<()>,
        client: &Client,
        refusal: &PageError,
    ) -> Response {
        if !matches!(refusal, PageError::Rejected { code, .. } if code == client::NO_QUORUM) {
            return self.refuse(request, refusal);
        }

        let cluster = client.call(GetClusterStatus {}).await.ok().map(Serde);
        let context = minijinja::context! { problem => refusal.value(), cluster };
        self.render("no_quorum.html", &context, refusal.status(), request)
    }

    fn refuse(&self, request: &Request<()>, refusal: &PageError) -> Response {
        let context = minijinja::context! { problem => refusal.value() };
        self.render("refused.html", &context, refusal.status(), request)
    }

    fn render(
        &self,
        template: &str,
        context: &Value,
        status: StatusCode,
        request: &Request<()>,
    ) -> Response {
        match self.shared.templates.render(template, context) {
            Ok(text) => document(text, status, request.headers()),
            Err(error) => {
                tracing::error!(template, %error, "failed to render page");
                internal_error(&error)
            }
        }
    }
}
