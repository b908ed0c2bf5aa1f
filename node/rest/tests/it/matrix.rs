//! The authorization matrix. Every kind of caller sends every operation for its own objects, another
//! account's objects and missing objects. The responses must agree with the route table. A new route is
//! included automatically; one for a new kind of object fails until `matrix/objects.rs` can create it.
//!
//! `cargo test -p kedge-rest --test it matrix -- --nocapture` prints the requests.

mod callers;
mod objects;
mod own_work;
mod teams;

use crate::schema::least;
use crate::world::{ALICE, Answer, BOB, Call, World};
use callers::{Callers, Outcome};
use kedge_api::routes::{Access, Body, Method, Route, all};
use objects::{DECISION, FORM, Objects, WAIVER, absent};
use serde_json::{Value, json};
use wiremock::MockServer;

/// Cases that may be rejected as malformed. A new route needs a valid body, or a higher number here.
const UNREAD_MAX: usize = 18;

/// RFC 3339, this many seconds from now.
fn later(seconds: i64) -> String {
    let now = kedge_cluster::options::system_clock()() / 1000;
    kedge_artifact::time::Timestamp((now + seconds) * 1000).to_string()
}

fn place(route: &Route) -> String {
    format!("{} {}", route.method.as_str(), route.path)
}

/// The requests that were sent, and the wrong responses.
#[derive(Default)]
struct Tally {
    operations: usize,
    cases: usize,
    /// Writes whose minimal body is rejected before the object is looked up. That reveals nothing about
    /// the object, but also leaves the later checks untested.
    unread: usize,
    failures: Vec<String>,
}

impl Tally {
    fn check(&mut self, is_right: bool, route: &Route, what: impl FnOnce() -> String) {
        self.cases += 1;
        if !is_right {
            self.failures.push(format!("{}: {}", place(route), what()));
        }
    }

    #[expect(clippy::print_stdout, reason = "the figures are what people run it for")]
    fn end(self, of: &str) {
        let Self { operations, cases, unread, failures } = self;
        println!("{of}: {operations} operations, {cases} cases, {} failures", failures.len());
        println!("{of}: {unread} cases were refused for their form before anything was looked for");
        assert!(unread <= UNREAD_MAX, "{unread} cases prove nothing: see `document`");
        assert!(cases > operations * 10, "{cases} cases");
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }
}

/// The objects that requests can address.
struct Things {
    /// Servers that receive the node's outgoing requests, one per account.
    server: MockServer,
    _other: MockServer,
    own: Objects,
    foreign: Objects,
    missing: Objects,
}

impl Things {
    async fn make(world: &World) -> Self {
        let (server, other) = (MockServer::start().await, MockServer::start().await);
        let own = objects::make(world, ALICE, "team-a", &server.address().to_string()).await;
        let foreign = objects::make(world, BOB, "team-b", &other.address().to_string()).await;
        let missing = own.iter().map(|(stem, id)| (*stem, absent(id))).collect();
        Self { server, _other: other, own, foreign, missing }
    }
}

/// Builds a request that is valid enough for the route to look up its object.
fn readable(world: &World, server: &MockServer, route: &Route, path: &str) -> Call {
    let query = match route.path.rsplit('/').next() {
        Some("check" | "tag-images") => "?tag=q.io/team/app:1",
        Some("changes") if route.path.contains("/images/") => {
            "?from=sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
        }
        Some("members") if route.method == Method::Delete && route.path.contains("/teams/") => {
            "?username=x&role=read-only"
        }
        Some("credentials") => "?credential_type=password",
        // The handler would contact the registry.
        Some("{registry}") if route.method == Method::Put => "?validate=false",
        _ => "",
    };
    let call = world.call(route.method.as_str(), &format!("{path}{query}"));
    if matches!(route.request, Body::Upload | Body::Parts) {
        return call.text("multipart/form-data; boundary=x", FORM);
    }
    if route.method == Method::Get { call } else { call.json(&document(route, server)) }
}

/// Bodies for routes that need more than the required fields.
fn document(route: &Route, server: &MockServer) -> Value {
    match route.path {
        "/v2/registries/{registry}" => json!({"registry": server.address().to_string()}),
        path if path.ends_with("/api-keys/{key_name}") => json!({"description": "x"}),
        "/v2/alerts/compliance-violations/{uuid}" | "/kedge/v1/alerts/{id}" => {
            json!({"state": "closed"})
        }
        _ => least(route),
    }
}

fn is_in_system(route: &Route) -> bool {
    matches!(route.access, Access::InSystem(_) | Access::Open)
}

/// Objects without an owner get unused names.
fn any_path(route: &Route) -> String {
    let mut path = route.path.replace("{account_name}", "team-a");
    for name in route.path_params() {
        path = path.replace(&format!("{{{name}}}"), "x");
    }
    path
}

/// Returns a route's paths for an own object, another account's object and a missing object.
fn paths(route: &Route, things: &Things) -> Result<Vec<(&'static str, String)>, String> {
    if is_in_system(route) {
        return Ok(vec![("missing", any_path(route))]);
    }
    let mut paths = vec![
        ("own", objects::path(route, "team-a", &things.own)?),
        ("missing", objects::path(route, "team-a", &things.missing)?),
    ];
    // Only one account has images.
    if let Ok(foreign) = objects::path(route, "team-a", &things.foreign) {
        paths.push(("foreign", foreign));
    }
    paths.dedup_by(|one, other| one.1 == other.1);
    Ok(paths)
}

async fn each_caller(
    world: &World,
    things: &Things,
    callers: &Callers,
    tally: &mut Tally,
    is_read: bool,
) {
    for route in all().filter(|route| (route.method == Method::Get) == is_read) {
        tally.operations += 1;
        let paths = match paths(route, things) {
            Ok(paths) => paths,
            Err(what) => {
                tally.check(false, route, || what);
                continue;
            }
        };
        for caller in callers.all() {
            for (which, path) in &paths {
                let expected = caller.expected(route);
                // Permitted writes to existing objects come last, from one caller.
                if !is_read && *which == "own" && expected == Outcome::Passed {
                    continue;
                }
                let answer = caller.sign(world.call(route.method.as_str(), path)).send().await;
                // The waiver is a decision, which has no document.
                let may_be_missing =
                    is_personal(route) || route.path == "/kedge/v1/waivers/{waiver}/document";
                let is_there = *which != "own" || may_be_missing || answer.status != 404;
                let is_right = expected.fits(&answer) && is_there;
                let what =
                    || format!("{}, {which}: {} {}", caller.name, answer.status, answer.text);
                tally.check(is_right, route, what);
            }
        }
    }
}

/// Returns true if the route is about the caller's personal objects, which only the caller sees.
fn is_personal(route: &Route) -> bool {
    matches!(route.access, Access::AnyUser)
}

/// Returns a response without the parts that depend on the ID or the time.
fn anonymous(answer: &Answer, ids: &Objects) -> String {
    let mut text = answer.text.replace(answer.header("anchore-request-id"), "");
    // The ID of a decision is too short to remove everywhere.
    for before in ["decision ", "decisions/"] {
        text = text.replace(&format!("{before}{}", ids[DECISION]), before);
    }
    text = text.replace(&ids[WAIVER].replace(':', " "), "decision ");
    for id in ids.values().filter(|id| id.len() > 2) {
        text = text.replace(id.as_str(), "");
    }
    text
}

/// Returns true if the route creates a missing object in the caller's account.
fn creates_by_name(route: &Route) -> bool {
    route.method == Method::Put
        && ["/kedge/v1/teams/{name}", "/kedge/v1/views/{name}"].contains(&route.path)
}

/// Another account's object must look like a missing object, even when nested in an own object.
async fn strangers(world: &World, things: &Things, tally: &mut Tally, is_read: bool) {
    for route in all().filter(|route| (route.method == Method::Get) == is_read) {
        let stems = objects::stems(route, &things.own);
        if is_in_system(route) || stems.is_empty() || creates_by_name(route) {
            continue;
        }
        for inner in 0..stems.len() {
            // The caller owns every object above `inner`.
            let with = |others: &Objects| {
                let mut mixed = others.clone();
                for stem in &stems[..inner] {
                    mixed.extend(
                        things.foreign.get_key_value(*stem).map(|(stem, id)| (*stem, id.clone())),
                    );
                }
                objects::path(route, "team-b", &mixed)
            };
            let (Ok(theirs), Ok(none)) = (with(&things.own), with(&things.missing)) else {
                continue;
            };
            let theirs = readable(world, &things.server, route, &theirs).by(BOB).send().await;
            let none = readable(world, &things.server, route, &none).by(BOB).send().await;
            let is_same = theirs.status == none.status
                && anonymous(&theirs, &things.own) == anonymous(&none, &things.missing);
            // Some deletions report "not found" per item, and subscriptions are a list.
            let found_nothing =
                theirs.status == 404 || theirs.text.contains("not_found") || theirs.text == "[]";
            let what = || {
                format!(
                    "of another account: {} {}\n  missing: {} {}",
                    theirs.status, theirs.text, none.status, none.text
                )
            };
            let is_unread = !is_read && matches!(theirs.status.as_u16(), 400 | 415);
            tally.unread += usize::from(is_same && is_unread && !found_nothing);
            tally.check(is_same && (found_nothing || is_unread), route, what);
        }
    }
}

/// A fully privileged user changes each own object, which shows that no rejected write took effect.
async fn own_changes(world: &World, things: &Things, tally: &mut Tally) {
    let has_own = |route: &&Route| !objects::stems(route, &things.own).is_empty();
    let changes = all().filter(|route| route.method != Method::Get && !is_in_system(route));
    let mut changes: Vec<&Route> = changes.filter(has_own).collect();
    // Deletions come last, and nested objects before their parents.
    changes.sort_by_key(|route| {
        let is_deletion = route.method == Method::Delete;
        (is_deletion, if is_deletion { usize::MAX - route.path.len() } else { 0 })
    });
    for route in changes {
        let Ok(path) = objects::path(route, "team-a", &things.own) else { continue };
        let answer = world.call(route.method.as_str(), &path).by(ALICE).send().await;
        let is_right = !matches!(answer.status.as_u16(), 401 | 403 | 404);
        tally.check(is_right, route, || format!("alice, own: {} {}", answer.status, answer.text));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn matrix_of_reads() {
    let world = World::start().await;
    let things = Things::make(&world).await;
    let callers = Callers::make(&world, &things.server).await;
    let mut tally = Tally::default();
    each_caller(&world, &things, &callers, &mut tally, true).await;
    strangers(&world, &things, &mut tally, true).await;
    tally.end("matrix of reads");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn matrix_of_changes() {
    let world = World::start().await;
    let things = Things::make(&world).await;
    let callers = Callers::make(&world, &things.server).await;
    let mut tally = Tally::default();
    each_caller(&world, &things, &callers, &mut tally, false).await;
    strangers(&world, &things, &mut tally, false).await;
    own_changes(&world, &things, &mut tally).await;
    tally.end("matrix of changes");
}
