//! Macros that tie routes to their handlers.
//!
//! Each route file gets a `ROUTES` table and a `Handlers` struct with one field per route. The
//! server fills in these structs, so a route without a handler, or a handler without a route, fails
//! to compile.

/// Declares the routes of a file: their API family, then one row for each operation.
///
/// ```text
/// routes!(
///     ApiFamily::Kedge,
///     list_jobs = Route::get("/kedge/v1/jobs", InAccount(Permission::ListJobs)).about("Jobs"),
/// );
/// ```
macro_rules! routes {
    ($face:expr, $($operation:ident = $route:expr),+ $(,)?) => {
        pub const ROUTES: &[$crate::routes::Route] =
            &[$($route.named($face, stringify!($operation))),+];

        pub(crate) fn routes() -> impl Iterator<Item = &'static $crate::routes::Route> {
            ROUTES.iter()
        }

        /// One handler for each of [`ROUTES`].
        #[derive(Debug)]
        pub struct Handlers<H> {
            $(
                #[doc = concat!("Handles `", stringify!($operation), "`.")]
                pub $operation: H,
            )+
        }

        impl<H> Handlers<H> {
            /// Pairs each route with its handler.
            pub fn into_rows(self) -> Vec<(&'static $crate::routes::Route, H)> {
                ROUTES.iter().zip([$(self.$operation),+]).collect()
            }
        }
    };
}

/// Joins the routes of several modules into one table.
macro_rules! join_routes {
    ($($module:ident),+ $(,)?) => {
        pub(crate) fn routes() -> impl Iterator<Item = &'static $crate::routes::Route> {
            std::iter::empty()$(.chain($module::routes()))+
        }

        #[derive(Debug)]
        pub struct Handlers<H> {
            $(
                #[doc = concat!("Handlers of `", stringify!($module), "`.")]
                pub $module: $module::Handlers<H>,
            )+
        }

        impl<H> Handlers<H> {
            /// Pairs each route with its handler.
            pub fn into_rows(self) -> Vec<(&'static $crate::routes::Route, H)> {
                [$(self.$module.into_rows()),+].into_iter().flatten().collect()
            }
        }
    };
}

pub(crate) use {join_routes, routes};
