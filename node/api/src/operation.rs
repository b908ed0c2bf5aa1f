//! Operations: each request of the REST API as a type.
//!
//! An *operation* is a struct whose fields are the request's path parameters, query and body. Its
//! [`Operation`] implementation names the route and the response type. Clients encode an operation
//! into a [`Request`], and the server decodes it from an [`Input`], so neither side spells out a
//! path. The `operations!` macro declares both the struct and the implementation.

use crate::routes::Route;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt::Display;
use std::str::FromStr;

/// A request of the REST API.
pub trait Operation: Sized + Send + 'static {
    const ROUTE: &'static Route;

    /// The JSON body of a successful response: `()` if it is empty, or [`Raw`] if it is not JSON.
    type Response;

    /// Encodes the operation for a client.
    fn encode(&self) -> Request;

    /// Decodes the operation from a request that matched its route.
    fn decode<I: Input>(input: &I) -> Result<Self, I::Error>;
}

/// The response type of an operation that returns bytes or a stream instead of JSON.
#[derive(Debug)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct Raw;

/// A request as the server received it.
pub trait Input {
    type Error;

    /// Parses the path parameter `name`.
    fn path<T: FromStr<Err: Display>>(&self, name: &str) -> Result<T, Self::Error>;

    fn query<T: DeserializeOwned>(&self) -> Result<T, Self::Error>;

    fn body<T: DeserializeOwned + Serialize>(&self) -> Result<T, Self::Error>;
}

/// An encoded operation. The path and query are not percent-encoded yet.
///
/// The type does not implement `Debug`, because a body or path may contain a secret.
#[derive(Clone)]
pub struct Request {
    pub route: &'static Route,
    /// The path's segments, without slashes between them.
    pub path: Vec<String>,
    /// The parameters that have a value. The items of a list are separated by commas.
    pub query: Vec<(String, String)>,
    /// The JSON body. The caller provides the body of an operation that declares a `raw_body`.
    pub body: Option<Vec<u8>>,
}

impl Request {
    /// Fills the route's path parameters with `values`, in order.
    #[must_use]
    pub fn new(route: &'static Route, values: &[&dyn Display]) -> Self {
        let mut values = values.iter();
        let segment = |pattern: &str| match pattern.starts_with('{') {
            true => values.next().expect("an operation has a field per parameter").to_string(),
            false => pattern.to_owned(),
        };
        let path = route.path.split('/').skip(1).map(segment).collect();
        Self { route, path, query: Vec::new(), body: None }
    }

    #[must_use]
    pub fn with_query<T: Serialize>(self, query: &T) -> Self {
        let fields = serde_json::to_value(query).expect("a query has only string keys");
        Self { query: query_pairs(&fields), ..self }
    }

    #[must_use]
    pub fn with_json<T: Serialize + ?Sized>(self, body: &T) -> Self {
        Self { body: Some(serde_json::to_vec(body).expect("a body has only string keys")), ..self }
    }
}

fn query_pairs(fields: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let pair = |(name, value): (&String, &Value)| match value {
        Value::Null => None,
        Value::Array(items) if items.is_empty() => None,
        Value::Array(items) => {
            Some((name.clone(), items.iter().map(text).collect::<Vec<_>>().join(",")))
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => {
            Some((name.clone(), text(value)))
        }
    };
    fields.as_object().into_iter().flatten().filter_map(pair).collect()
}

/// An operation ID in snake case, computed at compile time from the name of the operation's type.
pub(crate) struct OperationId([u8; 96], usize);

impl OperationId {
    pub(crate) const fn of(type_name: &str) -> Self {
        let (name, mut id, mut length, mut index) = (type_name.as_bytes(), [0; 96], 0, 0);
        while index < name.len() {
            if index > 0 && name[index].is_ascii_uppercase() {
                id[length] = b'_';
                length += 1;
            }
            id[length] = name[index].to_ascii_lowercase();
            (length, index) = (length + 1, index + 1);
        }
        Self(id, length)
    }

    pub(crate) const fn as_str(&self) -> &str {
        match str::from_utf8(self.0.split_at(self.1).0) {
            Ok(id) => id,
            Err(_) => unreachable!(),
        }
    }
}

/// Declares the operations of a module, after their API family.
///
/// ```text
/// /// Assign, snooze, close or reopen an alert
/// UpdateAlert: PATCH "/kedge/v1/alerts/{id}", InAccount(Permission::UpdateAlert),
///     path(id: String), body: AlertUpdate => Alert,
///     .repeat(Repeat::Idempotent);
/// ```
///
/// The comment is the summary in the OpenAPI document, and the name in snake case is the operation
/// ID. After the access rule, these parts are optional, in this order:
///
/// - `path(name: Type, …)`: the path parameters.
/// - `query: Type`: the query parameters.
/// - `body: Type`: a JSON body, which the server parses before it calls the handler.
/// - `raw_body(Body::…, Type)`: a body that the handler reads itself, such as an upload. The
///   optional type documents its content.
/// - `=> Type`: the response.
/// - Methods of `Route` that override its defaults.
macro_rules! operations {
    ($family:expr; $(
        $(#[doc = $summary:literal])+
        $name:ident: $method:ident $path:literal, $access:expr
        $(, path($($parameter:ident: $parameter_type:ty),+))?
        $(, query: $query:ty)?
        $(, body: $body:ty)?
        $(, raw_body($raw:expr $(, $content:ty)?))?
        $(=> $response:ty)?
        $(, $(.$option:ident($($argument:expr),*))+)?;
    )+) => {
        $(
            $(#[doc = $summary])+
            pub struct $name {
                $($(pub $parameter: $parameter_type,)+)?
                $(pub query: $query,)?
                $(pub body: $body,)?
            }

            #[allow(unused_parens, unused_variables)]
            impl $crate::operation::Operation for $name {
                const ROUTE: &'static $crate::routes::Route = &{
                    use $crate::operation::OperationId;
                    const ID: OperationId = OperationId::of(stringify!($name));
                    let route = $crate::routes::Route::new(method!($method), $path, $access)
                        .named($family, ID.as_str())
                        $(.takes_json::<$body>())?
                        $(.takes($raw))?
                        $(.gives_json::<$response>())?
                        $($(.$option($($argument),*))+)?;
                    #[cfg(test)]
                    let route = route.documented(|documentation| {
                        #[allow(unused_imports)]
                        use $crate::openapi::generate::{Of, Plain as _};
                        documentation.summary = concat!($($summary),+).trim();
                        $(documentation.query::<$query>();)?
                        $(documentation.request = Some(Of::<$body>::schema);)?
                        $($(documentation.request = Some(Of::<$content>::schema);)?)?
                        $(documentation.response = Some(Of::<$response>::schema);)?
                    });
                    route
                };

                type Response = ($($response)?);

                // Inline, so that a program compiles only the operations that it calls.
                #[inline]
                fn encode(&self) -> $crate::operation::Request {
                    $crate::operation::Request::new(Self::ROUTE, &[$($(&self.$parameter),+)?])
                        $(.with_query::<$query>(&self.query))?
                        $(.with_json::<$body>(&self.body))?
                }

                fn decode<I: $crate::operation::Input>(input: &I) -> Result<Self, I::Error> {
                    Ok(Self {
                        $($($parameter: input.path(stringify!($parameter))?,)+)?
                        $(query: input.query::<$query>()?,)?
                        $(body: input.body::<$body>()?,)?
                    })
                }
            }
        )+

        /// The module's operations as a list of types. The server's handlers must have the same list.
        pub type Operations = type_list!(() $(, $name)+);

        pub(crate) fn routes() -> impl Iterator<Item = &'static $crate::routes::Route> {
            [$(<$name as $crate::operation::Operation>::ROUTE),+].into_iter()
        }
    };
}

/// Joins the operations of several modules.
macro_rules! join_operations {
    ($($module:ident),+ $(,)?) => {
        pub(crate) fn routes() -> impl Iterator<Item = &'static $crate::routes::Route> {
            [$($module::routes().collect::<Vec<_>>()),+].into_iter().flatten()
        }
    };
}

/// Nests types from the left: `(), A, B` becomes `(((), A), B)`.
macro_rules! type_list {
    ($list:ty) => { $list };
    ($list:ty, $next:ty $(, $rest:ty)*) => { type_list!(($list, $next) $(, $rest)*) };
}

#[rustfmt::skip]
macro_rules! method {
    (GET) => { $crate::routes::Method::Get };
    (POST) => { $crate::routes::Method::Post };
    (PUT) => { $crate::routes::Method::Put };
    (PATCH) => { $crate::routes::Method::Patch };
    (DELETE) => { $crate::routes::Method::Delete };
}

/// Precedes the names `.` and `..` in a path, because URLs drop such segments.
const DOTS_ESCAPE: char = '\0';

pub fn escape_dots(parameter: &mut String) {
    if matches!(parameter.as_str(), "." | "..") {
        parameter.insert(0, DOTS_ESCAPE);
    }
}

#[must_use]
pub fn unescape_dots(parameter: &str) -> &str {
    parameter
        .strip_prefix(DOTS_ESCAPE)
        .filter(|rest| matches!(*rest, "." | ".."))
        .unwrap_or(parameter)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::anchore::images::{DeleteImagesAsync, DeleteImagesQuery};
    use crate::kedge::alerts::{AlertUpdate, ListAlerts, ListAlertsQuery, UpdateAlert};

    #[test]
    fn an_operation_encodes_its_path_and_body() {
        let body = AlertUpdate { assignee: Some("web".to_owned()), ..AlertUpdate::default() };
        let request = UpdateAlert { id: "a/b".to_owned(), body }.encode();
        assert_eq!(request.route.operation_id, "update_alert");
        assert_eq!(request.path, ["kedge", "v1", "alerts", "a/b"]);
        assert_eq!(request.body.unwrap(), br#"{"assignee":"web"}"#);
    }

    #[test]
    fn a_query_omits_missing_values_and_joins_lists() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let query = ListAlertsQuery { page: Some(2), ..ListAlertsQuery::default() };
        assert_eq!(ListAlerts { query }.encode().query, [pair("page", "2")]);
        let image_digests = vec!["a".to_owned(), "b".to_owned()];
        let query = DeleteImagesQuery { image_digests, force: Some(true) };
        let encoded = DeleteImagesAsync { query }.encode().query;
        assert_eq!(encoded, [pair("force", "true"), pair("image_digests", "a,b")]);
    }
}
