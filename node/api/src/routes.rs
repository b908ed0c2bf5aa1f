//! The route table: each route's path, access rule, request body and response body.
//!
//! The server derives its router, authorization and metric labels from the table. The OpenAPI
//! document is generated from the same table, so the server and the document always have the same
//! routes. All route-specific behavior is declared in the route's row. Middleware never inspects a
//! route's name or path.

#[cfg(test)]
use crate::openapi::generate::Documentation;
use crate::{anchore, harbor, kedge};
use kedge_model::permission::Permission;

/// HTTP method of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Method {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

impl Method {
    /// Returns the uppercase method name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
        }
    }
}

/// How the caller authenticates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Auth {
    None,
    /// HTTP Basic authentication.
    Basic,
}

/// The authorization that a route requires. Members of the `admin` account have every permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// No credentials required.
    Open,
    /// Any authenticated user.
    AnyUser,
    /// Requires the permission in the request's current account.
    InAccount(Permission),
    /// Requires the permission in the account given in the path (`{account_name}`).
    InPathAccount(Permission),
    /// Requires the permission in the accounts given in the query or body. The handler checks
    /// this.
    InNamedAccount(Permission),
    /// Requires the permission in the `system` domain.
    InSystem(Permission),
}

/// The data that a route reads. This determines whether a node must confirm that its state is up to
/// date before it responds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    /// The replicated state. Reads are linearizable, except for a GET with `stale=ok`.
    Cluster,
    /// Only this node's data. Works without a quorum.
    Node,
    /// No prior read: the command performs its own checks.
    Nothing,
}

/// A request or response body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Body {
    Empty,
    /// A JSON document of a declared type.
    Json,
    /// A JSON object without a declared type, such as an SBOM.
    JsonObject,
    /// A URL-encoded form.
    Form,
    /// Raw bytes of the given media type.
    Bytes(&'static str),
    /// A document in one of these media types. The first is the default.
    Document(&'static [&'static str]),
    /// `multipart/form-data` with one part per field of a declared type.
    Parts,
    /// `multipart/form-data` with a single part named `file`.
    Upload,
}

/// The API that a route belongs to. Each has its own error format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApiFamily {
    /// The Anchore Enterprise v2 API.
    Anchore,
    /// The native API, under `/kedge/v1`.
    Kedge,
    /// Harbor's scanner adapter API, under `/api/v1`.
    Harbor,
}

/// The concurrency limit that a request counts against. Separate limits keep a flood of one kind of
/// request from starving the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConcurrencyLimit {
    /// No limit, for very cheap unauthenticated routes.
    Unlimited,
    /// A separate limit per route, for unauthenticated routes that are not cheap.
    Monitoring,
    /// Cluster administration, which must work even when everything else is overloaded.
    Cluster,
    /// Requests that wait for a verdict, such as CI gates and admission.
    Verdicts,
    Reads,
    /// Changes and uploads.
    Writes,
    /// Requests with credentials in the body.
    Logins,
    /// A separate limit per route of remote workers, so that uploads cannot delay lease renewals.
    Workers,
}

/// The timeout class of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timeout {
    /// The configured request timeout.
    Request,
    /// Until a feed sync finishes or the handler's own wait expires.
    FeedSync,
    /// Long enough to transfer gigabytes over a slow connection.
    Transfer,
    /// Slightly less than Harbor's timeout, so that Harbor receives "not ready" in time.
    ScanReport,
}

/// The effect of sending a request again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repeat {
    /// No additional effect. An `Idempotency-Key` is not needed.
    Idempotent,
    /// Takes effect again, unless both requests have the same `Idempotency-Key`.
    WithKey,
    /// Takes effect again. An `Idempotency-Key` is rejected, because the request or response is too
    /// large to store.
    Never,
}

/// A health probe for orchestrators. Probes are also served during startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// Whether the process is running.
    Liveness,
    /// Whether the node accepts requests.
    Readiness,
}

/// A route-specific request header, for the OpenAPI document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    pub name: &'static str,
    pub description: &'static str,
}

/// One row of the route table. Only the path and access rule are required; the other fields have
/// defaults that suit most routes.
#[derive(Debug, Clone, Copy)]
pub struct Route {
    pub api_family: ApiFamily,
    pub method: Method,
    /// Full path, with parameters in braces.
    pub path: &'static str,
    /// An additional, undocumented path for the same route.
    pub alias: Option<&'static str>,
    /// Name of the operation and its handler. For an operation of the contract, this is the
    /// contract's name.
    pub operation_id: &'static str,
    pub access: Access,
    pub reads: Reads,
    pub limit: ConcurrencyLimit,
    pub timeout: Timeout,
    pub repeat: Repeat,
    pub probe: Option<Probe>,
    /// Whether requests are recorded in the audit log.
    pub is_audited: bool,
    /// An alternative header for the API key, for clients that cannot use `Authorization`.
    pub key_header: Option<&'static str>,
    /// Whether a setting can allow anonymous access.
    pub allows_anonymous: bool,
    /// Route-specific request headers.
    pub headers: &'static [Header],
    /// Request body.
    pub request: Body,
    /// Whether the server parses the body into the operation. Otherwise the handler reads it.
    pub parses_body: bool,
    /// Fields of the corresponding response that the body may contain. They have no effect.
    pub read_only: &'static [&'static str],
    /// HTTP status on success.
    pub status: u16,
    /// An alternative success status and the condition for it.
    pub or_status: Option<(u16, &'static str)>,
    /// Response body on success.
    pub response: Body,
    /// Whether the last path parameter may contain slashes. It is decoded once.
    pub tail: bool,
    /// Adds the summary and the schemas for the OpenAPI document.
    #[cfg(test)]
    pub(crate) document: fn(&mut Documentation),
}

impl Route {
    pub(crate) const fn new(method: Method, path: &'static str, access: Access) -> Self {
        let is_read = matches!(method, Method::Get);
        Self {
            api_family: ApiFamily::Kedge,
            method,
            path,
            alias: None,
            operation_id: "",
            access,
            reads: Reads::Cluster,
            limit: match access {
                Access::Open => ConcurrencyLimit::Unlimited,
                Access::AnyUser
                | Access::InAccount(_)
                | Access::InPathAccount(_)
                | Access::InNamedAccount(_)
                | Access::InSystem(_) => match is_read {
                    true => ConcurrencyLimit::Reads,
                    false => ConcurrencyLimit::Writes,
                },
            },
            timeout: Timeout::Request,
            repeat: if is_read { Repeat::Idempotent } else { Repeat::WithKey },
            probe: None,
            is_audited: !is_read,
            key_header: None,
            allows_anonymous: false,
            headers: &[],
            request: Body::Empty,
            parses_body: false,
            read_only: &[],
            status: 200,
            or_status: None,
            response: Body::Empty,
            tail: false,
            #[cfg(test)]
            document: |_| {},
        }
    }

    pub(crate) const fn named(mut self, api_family: ApiFamily, operation_id: &'static str) -> Self {
        self.api_family = api_family;
        self.operation_id = operation_id;
        self
    }

    pub(crate) const fn alias(mut self, path: &'static str) -> Self {
        self.alias = Some(path);
        self
    }

    pub(crate) const fn reads(mut self, reads: Reads) -> Self {
        self.reads = reads;
        self
    }

    pub(crate) const fn limit(mut self, limit: ConcurrencyLimit) -> Self {
        self.limit = limit;
        self
    }

    pub(crate) const fn timeout(mut self, timeout: Timeout) -> Self {
        self.timeout = timeout;
        self
    }

    pub(crate) const fn repeat(mut self, repeat: Repeat) -> Self {
        self.repeat = repeat;
        self
    }

    pub(crate) const fn probe(mut self, probe: Probe) -> Self {
        self.probe = Some(probe);
        self
    }

    /// Excludes the route from the audit log, for example because clients call it thousands of
    /// times per second.
    pub(crate) const fn unaudited(mut self) -> Self {
        self.is_audited = false;
        self
    }

    /// Lets a client change a response and send it back.
    pub(crate) const fn read_only(mut self, fields: &'static [&'static str]) -> Self {
        self.read_only = fields;
        self
    }

    pub(crate) const fn key_header(mut self, name: &'static str) -> Self {
        self.key_header = Some(name);
        self
    }

    pub(crate) const fn allow_anonymous(mut self) -> Self {
        self.allows_anonymous = true;
        self
    }

    pub(crate) const fn headers(mut self, headers: &'static [Header]) -> Self {
        self.headers = headers;
        self
    }

    pub(crate) const fn takes(mut self, body: Body) -> Self {
        self.request = body;
        self
    }

    // The type parameters let the `operations!` macro call these methods only if a type is given.
    #[expect(clippy::extra_unused_type_parameters)]
    pub(crate) const fn takes_json<T>(mut self) -> Self {
        (self.request, self.parses_body) = (Body::Json, true);
        self
    }

    #[expect(clippy::extra_unused_type_parameters)]
    pub(crate) const fn gives_json<T>(mut self) -> Self {
        self.response = Body::Json;
        self
    }

    /// Sets the media type of a `Raw` response.
    pub(crate) const fn produces(mut self, media_type: &'static str) -> Self {
        self.response = Body::Bytes(media_type);
        self
    }

    #[cfg(test)]
    pub(crate) const fn documented(mut self, document: fn(&mut Documentation)) -> Self {
        self.document = document;
        self
    }

    pub(crate) const fn status(mut self, status: u16) -> Self {
        self.status = status;
        self
    }

    pub(crate) const fn or_status(mut self, status: u16, when: &'static str) -> Self {
        self.or_status = Some((status, when));
        self
    }

    pub(crate) const fn tail(mut self) -> Self {
        self.tail = true;
        self
    }

    #[must_use]
    pub const fn auth(&self) -> Auth {
        match self.access {
            Access::Open => Auth::None,
            Access::AnyUser
            | Access::InAccount(_)
            | Access::InPathAccount(_)
            | Access::InNamedAccount(_)
            | Access::InSystem(_) => Auth::Basic,
        }
    }

    /// Returns the permission that the route requires, if any.
    #[must_use]
    pub const fn permission(&self) -> Option<Permission> {
        match self.access {
            Access::Open | Access::AnyUser => None,
            Access::InAccount(permission)
            | Access::InPathAccount(permission)
            | Access::InNamedAccount(permission)
            | Access::InSystem(permission) => Some(permission),
        }
    }

    /// Returns true if a client may pass `stale=ok` to read this node's possibly outdated state.
    #[must_use]
    pub fn takes_stale(&self) -> bool {
        let is_read = self.method == Method::Get && self.auth() == Auth::Basic;
        is_read && self.reads == Reads::Cluster
    }

    /// Returns true if a client may send an `Idempotency-Key`.
    #[must_use]
    pub fn takes_idempotency_key(&self) -> bool {
        let is_change = self.method != Method::Get && self.auth() == Auth::Basic;
        is_change && self.repeat != Repeat::Never
    }

    /// Returns the path as a router pattern, in which a tail parameter is written `{*name}`.
    #[must_use]
    pub fn pattern(&self) -> String {
        match self.path.rfind('{') {
            Some(at) if self.tail => format!("{}{{*{}", &self.path[..at], &self.path[at + 1..]),
            _ => self.path.to_owned(),
        }
    }

    /// Names of the path parameters, in order.
    pub fn path_params(&self) -> impl Iterator<Item = &'static str> {
        self.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
    }
}

join_operations!(anchore, kedge, harbor);

pub fn all() -> impl Iterator<Item = &'static Route> {
    routes()
}

/// Returns the route with this operation ID.
#[must_use]
pub fn by_operation(operation_id: &str) -> Option<&'static Route> {
    all().find(|route| route.operation_id == operation_id)
}

#[cfg(test)]
mod tests;
