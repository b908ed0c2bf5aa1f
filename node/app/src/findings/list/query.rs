//! Converts the parameters of a findings query to the engine's query.

use crate::Context;
use crate::assets::content::package_type_name;
use crate::error::AppError;
use crate::findings::exposure::{from_exposure, from_preset};
use crate::findings::search::anchore::parse_severity;
use crate::findings::{teams, waivers};
use crate::handler::{read_query, unknown};
use crate::identity::{Identity, forbidden};
use crate::limits::ECHO_CHARS_MAX;
use crate::limits::EXACT_IMAGES_MAX;
use crate::runtime::inventory::running::{images_running_in, placement};
use kedge_actors::estate::finding_list::{
    AssetFilter, AssetKind, FindingFilter, FindingQuery, Grouping, Origin, RowOrder, State,
};
use kedge_actors::usage::version_assets;
use kedge_api::kedge::decisions::{SELECTION_ROWS_MAX, Selection};
use kedge_api::kedge::finding_list as api;
use kedge_api::kedge::finding_list::{
    ALL_STATES, FINDING_PAGE_DEFAULT, FINDING_PAGE_MAX, ListFindingsQuery,
};
use kedge_api::kedge::summary::ApproximateQuery;
use kedge_api::kedge::triage::TargetPreset;
use kedge_api::query::parse_list;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::PackageKind;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{application, triage};
use std::collections::HashSet;
use std::sync::Arc;

/// The account of a query, and what its reader may see.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    pub(crate) account: AccountName,
    /// The current assets that the reader may see.
    pub(crate) assets: AssetFilter,
    /// `None` for the node itself.
    caller: Option<Identity>,
}

impl Reader {
    pub(crate) async fn of_caller(cx: &Context, caller: &Identity) -> Result<Self, AppError> {
        let mut reader = Self::of_account(cx, &caller.account).await?;
        reader.caller = Some(caller.clone());
        // On other routes, the caller has the route's permission for the whole account.
        if caller.team_route.is_some() {
            reader.assets.visible_teams = cx.team_limit(caller, Permission::ListImages)?;
        }
        if !reader.sees_workloads(cx) {
            reader.assets.containers = Arc::default();
        }
        reader.assets.images_only = reader.allow(cx, Permission::ListSources).is_err();
        Ok(reader)
    }

    /// Returns a reader who sees everything, for background tasks.
    pub(crate) async fn of_account(cx: &Context, account: &AccountName) -> Result<Self, AppError> {
        let (containers, namespaces) = placement(cx, account).await?;
        let assets =
            AssetFilter { containers, namespaces: Some(namespaces), ..AssetFilter::default() };
        Ok(Self { account: account.clone(), assets, caller: None })
    }

    /// Returns true if no current asset of the account is hidden from the reader.
    pub(crate) fn sees_all_assets(&self, cx: &Context) -> bool {
        self.assets.visible_teams.is_none() && !self.assets.images_only && self.sees_workloads(cx)
    }

    pub(crate) fn sees_workloads(&self, cx: &Context) -> bool {
        self.allow(cx, Permission::ListRuntimeInventories).is_ok()
    }

    /// Returns true if the reader accepts the last result for the whole account, and may see it.
    pub(crate) fn may_approximate(&self, cx: &Context, query: ApproximateQuery) -> bool {
        let ApproximateQuery { approximate } = query;

        approximate == Some(true)
            && self.sees_all_assets(cx)
            && cx.system().estate().image_count(&self.account) > EXACT_IMAGES_MAX
    }

    /// Returns true if the reader may see the applications of all teams.
    pub(super) fn sees_all_applications(&self, cx: &Context) -> bool {
        self.caller.as_ref().is_none_or(|it| cx.allow(it, Permission::GetApplication).is_ok())
    }

    /// Requires a permission for all assets that the reader may see.
    pub(super) fn allow(&self, cx: &Context, permission: Permission) -> Result<(), AppError> {
        let Some(caller) = &self.caller else { return Ok(()) };
        match (cx.team_limit(caller, permission)?, &self.assets.visible_teams) {
            (None, _) => Ok(()),
            (Some(own), Some(visible)) if visible.iter().all(|team| own.contains(team)) => Ok(()),
            (Some(_), _) => Err(forbidden(&self.account.0, permission)),
        }
    }

    /// Returns the query for a selection. It has no page.
    pub(crate) async fn select(
        &self,
        cx: &Context,
        Selection { filter, rows }: Selection,
    ) -> Result<FindingQuery, AppError> {
        if rows.len() > SELECTION_ROWS_MAX {
            let text = format!("too many rows (limit: {SELECTION_ROWS_MAX}); select by a filter");
            return Err(AppError::invalid(text));
        }
        // An unset variable in a script must not widen a decision to all findings.
        let mut pairs = url::form_urlencoded::parse(filter.trim_start_matches('?').as_bytes());
        if let Some((name, _)) = pairs.find(|(_, value)| value.trim_matches([' ', ',']).is_empty())
        {
            let name: String = name.chars().take(ECHO_CHARS_MAX).collect();
            return Err(AppError::invalid(format!(
                "filter: '{name}' has no value; set or omit it"
            )));
        }
        let query = ListFindingsQuery { offset: None, limit: Some(0), ..parse_filter(&filter)? };
        let query = self.query(cx, query).await?;
        let rows = (!rows.is_empty()).then(|| (query.grouping, rows.into_iter().collect()));
        Ok(FindingQuery { rows, ..query })
    }

    pub(crate) async fn query(
        &self,
        cx: &Context,
        query: ListFindingsQuery,
    ) -> Result<FindingQuery, AppError> {
        let mut query = with_view(cx, &self.account, query)?;
        let waiver = trimmed(query.waiver.take()).map(|id| waivers::parse_id(&id)).transpose()?;
        let (mut query, places) = parse(query, &self.assets, cx.now())?;
        if query.limit > FINDING_PAGE_MAX {
            return Err(AppError::invalid(format!("limit must be at most {FINDING_PAGE_MAX}")));
        }
        if query.findings.exploited.is_some() {
            cx.system().feeds().require_kev_data().await?;
        }
        let (assets, [cluster, namespace, application]) = (&mut query.assets, places);
        assets.needs_details = query.findings.origin.is_some() || assets.base.is_some();
        // The rows of base images count an inherited finding only for the direct base.
        assets.is_base_direct = query.findings.origin == Some(Origin::Base);
        assets.include_older |= query.findings.states.contains(&State::Fixed);
        let has_location = cluster.is_some() || namespace.is_some();
        if has_location || assets.running.is_some() || assets.exposure.is_some() {
            self.allow(cx, Permission::ListRuntimeInventories)?;
        }
        if assets.kind.is_some_and(|kind| kind != AssetKind::Image) {
            self.allow(cx, Permission::ListSources)?;
        }
        if has_location {
            assets.among = Some(images_running_in(cx, &self.account, cluster, namespace).await?);
        }
        if let Some(name) = &application {
            self.allow(cx, Permission::GetApplication)?;
            let mut own = application_assets(cx, &self.account, name)?;
            own.retain(|digest| {
                assets.among.as_ref().is_none_or(|running| running.contains(digest))
            });
            (assets.among, assets.include_older) = (Some(own), true);
        }
        let include_older = assets.include_older || !assets.ids.is_empty();
        teams::check_names(cx, self, &assets.teams, include_older).await?;

        if let Some(waiver) = waiver {
            let hidden =
                cx.system().estate().findings_hidden_by(&self.account, query.clone(), waiver);
            query.findings.among = Some(Arc::new(hidden.await?));
            if query.findings.states.is_empty() {
                query.findings.states = vec![State::Accepted, State::NotAffected];
            }
        }
        Ok(query)
    }
}

/// Parses the query string in a selection or a saved view.
pub(crate) fn parse_filter(filter: &str) -> Result<ListFindingsQuery, AppError> {
    read_query(filter.strip_prefix('?').unwrap_or(filter))
}

/// Adds the parameters of the query's saved view that the query does not set itself.
fn with_view(
    cx: &Context,
    account: &AccountName,
    mut query: ListFindingsQuery,
) -> Result<ListFindingsQuery, AppError> {
    let Some(name) = trimmed(query.view.take()) else { return Ok(query) };
    let Some(saved) = cx.handle().read(|view| triage::saved_view(view, account, &name))? else {
        let text = format!("saved view '{name}' not found; run 'kedgectl view list'");
        return Err(Rejection::new(RejectionCode::ViewNotFound, text).into());
    };
    let mut pairs = parse_filter(&saved.filter)?.to_pairs();
    pairs.extend(query.to_pairs());
    read_query(&serde_urlencoded::to_string(pairs).expect("pairs of strings can be encoded"))
}

/// Returns the stored form of a filter: with its view expanded, and without paging.
pub(crate) fn normalize(
    cx: &Context,
    account: &AccountName,
    filter: &str,
) -> Result<String, AppError> {
    let query = with_view(cx, account, parse_filter(filter)?)?;
    Ok(ListFindingsQuery { offset: None, limit: None, ..query }.to_filter())
}

/// The cluster, namespace and application, which are resolved with the state.
type Places = [Option<String>; 3];

/// Converts a query whose view is expanded. `visible` selects the assets that the reader may see.
fn parse(
    query: ListFindingsQuery,
    visible: &AssetFilter,
    now: Timestamp,
) -> Result<(FindingQuery, Places), AppError> {
    let ListFindingsQuery {
        text,
        vulnerability,
        package,
        package_version,
        package_type,
        severity,
        min_severity,
        exploited,
        min_epss,
        fixable,
        state,
        origin,
        max_age_days,
        min_age_days,
        overdue,
        preset,
        assignee,
        decision,
        waiver: _,
        team,
        label,
        application,
        running,
        exposure,
        cluster,
        namespace,
        repository,
        asset,
        base,
        absent_from,
        kind,
        assets,
        group,
        sort,
        view,
        offset,
        limit,
    } = query;
    debug_assert!(view.is_none());
    let findings = FindingFilter {
        text: trimmed(text),
        vulnerabilities: parse_ids("vulnerability", vulnerability)?,
        package,
        package_version,
        package_kinds: trimmed(package_type).map_or(Ok(Vec::new()), |it| parse_kinds(&it))?,
        severities: parse_severities(&severity)?,
        min_severity: parse_severity(min_severity.as_deref())?,
        exploited,
        min_epss: check_epss(min_epss)?,
        fixable,
        origin: origin.map(from_origin),
        seen_after: days_before(now, max_age_days),
        seen_before: days_before(now, min_age_days),
        overdue,
        assignee: trimmed(assignee),
        decision,
        states: parse_states(&state)?,
        ..FindingFilter::default()
    };
    let assets = AssetFilter {
        kind: kind.map(from_kind),
        running,
        exposure: exposure.map(from_exposure),
        repository: trimmed(repository),
        ids: parse_ids("asset", asset)?,
        teams: team.iter().map(|team| team.to_lowercase()).collect(),
        label: trimmed(label),
        base: parse_digest("base", base)?,
        absent_from: parse_digest("absent_from", absent_from)?,
        ..with_scope(visible, assets)
    };
    let query = FindingQuery { assets, findings, ..layout(group, sort, preset, offset, limit) };
    Ok((query, [cluster, namespace, application].map(trimmed)))
}

/// Returns a query without filters.
fn days_before(now: Timestamp, days: Option<u32>) -> Option<Timestamp> {
    days.map(|days| now.plus_ms(-i64::from(days) * DAY_MS))
}

fn with_scope(visible: &AssetFilter, scope: Option<api::AssetScope>) -> AssetFilter {
    AssetFilter {
        include_older: scope == Some(api::AssetScope::All),
        only_superseded: scope == Some(api::AssetScope::Superseded),
        ..visible.clone()
    }
}

fn layout(
    group: Option<api::FindingGrouping>,
    sort: Option<api::FindingOrder>,
    preset: Option<TargetPreset>,
    offset: Option<u64>,
    limit: Option<usize>,
) -> FindingQuery {
    let grouping = group.map(from_grouping).unwrap_or_default();
    let default = if grouping == Grouping::Upgrade { RowOrder::Risk } else { RowOrder::Priority };
    FindingQuery {
        grouping,
        order: sort.map_or(default, from_order),
        preview: preset.map(from_preset),
        offset: offset.unwrap_or(0),
        limit: limit.unwrap_or(FINDING_PAGE_DEFAULT),
        ..FindingQuery::default()
    }
}

fn parse_digest(name: &str, text: Option<String>) -> Result<Option<Digest>, AppError> {
    let digest = trimmed(text).map(|text| text.parse::<Digest>()).transpose();
    digest.map_err(|error| AppError::invalid(format!("{name}: {error}")))
}

fn parse_ids(name: &str, text: Option<String>) -> Result<Vec<String>, AppError> {
    parse_list(&text.unwrap_or_default())
        .map_err(|error| AppError::invalid(format!("{name}: {error}")))
}

fn parse_severities(words: &[String]) -> Result<Vec<SeverityRank>, AppError> {
    words.iter().filter_map(|word| parse_severity(Some(word)).transpose()).collect()
}

fn check_epss(minimum: Option<f64>) -> Result<Option<f64>, AppError> {
    match minimum.is_none_or(|minimum| (0.0..=1.0).contains(&minimum)) {
        true => Ok(minimum),
        false => Err(AppError::invalid("min_epss must be a probability from 0 to 1, such as 0.1")),
    }
}

/// Returns the assets of `NAME@VERSION`, or of the newest version of the application `NAME`.
fn application_assets(
    cx: &Context,
    account: &AccountName,
    text: &str,
) -> Result<HashSet<Digest>, AppError> {
    let read = cx.handle().read(|view| {
        for it in application::list(view, account)? {
            let Some(rest) = text.strip_prefix(&it.name) else { continue };
            let mut versions = application::versions(view, account, &it.id)?;
            versions
                .retain(|version| rest.is_empty() || rest.strip_prefix('@') == Some(&version.name));
            let Some(version) = versions.iter().max_by_key(|it| it.created_at) else { continue };
            return version_assets(view, version).map(Some);
        }
        Ok::<_, StateError>(None)
    });
    let text = format!("application version '{text}' not found; use NAME or NAME@VERSION");
    read?.ok_or_else(|| Rejection::new(RejectionCode::ApplicationNotFound, text).into())
}

/// Treats a blank parameter, as an HTML form sends it, as absent.
fn trimmed(text: Option<String>) -> Option<String> {
    text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Parses the type in a row, or else a type of the Anchore API, which may stand for several kinds.
fn parse_kinds(name: &str) -> Result<Vec<PackageKind>, AppError> {
    let named = |name_of: fn(PackageKind) -> &'static str| {
        let kinds =
            PackageKind::ALL.into_iter().filter(|it| name.eq_ignore_ascii_case(name_of(*it)));
        Some(kinds.collect::<Vec<_>>()).filter(|kinds| !kinds.is_empty())
    };
    let kinds = named(PackageKind::as_str).or_else(|| named(package_type_name));
    kinds.ok_or_else(|| unknown("package_type", &PackageKind::ALL.map(PackageKind::as_str)))
}

fn parse_states(words: &[String]) -> Result<Vec<State>, AppError> {
    let known: Vec<State> = State::ALL.into_iter().chain([State::Fixed]).collect();
    let names: Vec<&str> = known.iter().map(|state| super::to_state(*state).as_str()).collect();
    let mut states = Vec::new();
    for word in words {
        match names.iter().position(|name| word.eq_ignore_ascii_case(name)) {
            Some(index) => states.push(known[index]),
            None if word.eq_ignore_ascii_case(ALL_STATES) => states.extend(State::ALL),
            None => return Err(unknown("state", &[names.as_slice(), &[ALL_STATES]].concat())),
        }
    }
    if states.contains(&State::Fixed) && states.iter().any(|state| *state != State::Fixed) {
        return Err(AppError::invalid("state 'fixed' cannot be combined with other states"));
    }
    Ok(states)
}

const fn from_origin(origin: api::FindingOrigin) -> Origin {
    match origin {
        api::FindingOrigin::Base => Origin::Base,
        api::FindingOrigin::Own => Origin::Own,
        api::FindingOrigin::Unknown => Origin::Unknown,
    }
}

const fn from_kind(kind: api::AssetKind) -> AssetKind {
    match kind {
        api::AssetKind::Image => AssetKind::Image,
        api::AssetKind::Source => AssetKind::Source,
        api::AssetKind::Sbom => AssetKind::Sbom,
    }
}

const fn from_grouping(grouping: api::FindingGrouping) -> Grouping {
    match grouping {
        api::FindingGrouping::Vulnerability => Grouping::Vulnerability,
        api::FindingGrouping::Upgrade => Grouping::Upgrade,
        api::FindingGrouping::Asset => Grouping::Asset,
        api::FindingGrouping::Team => Grouping::Team,
        api::FindingGrouping::Finding => Grouping::Finding,
    }
}

const fn from_order(order: api::FindingOrder) -> RowOrder {
    match order {
        api::FindingOrder::Priority => RowOrder::Priority,
        api::FindingOrder::Severity => RowOrder::Severity,
        api::FindingOrder::Epss => RowOrder::Epss,
        api::FindingOrder::Findings => RowOrder::Findings,
        api::FindingOrder::Name => RowOrder::Name,
        api::FindingOrder::FirstSeen => RowOrder::FirstSeen,
        api::FindingOrder::Risk => RowOrder::Risk,
        api::FindingOrder::Due => RowOrder::Due,
    }
}
