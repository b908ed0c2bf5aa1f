//! Resolves the saved view of a report, and checks the permissions for its results.

use crate::Context;
use crate::error::AppError;
use crate::findings::list::{Reader, normalize};
use crate::findings::teams;
use crate::identity::Identity;
use kedge_actors::reports::{self, ResolvedView, Source};
use kedge_api::kedge::finding_list::ListFindingsQuery;
use kedge_model::permission::Permission;
use kedge_model::report::Definition;

/// Returns the query of the report's view, or `None` for other templates. Fails if the view or a
/// team does not exist, or if the reader lacks a permission that its filters need.
pub(super) async fn resolve(
    cx: &Context,
    reader: &Reader,
    definition: &Definition,
) -> Result<Option<ResolvedView>, AppError> {
    if reports::check(definition)?.source != Source::View {
        let lists = definition.filters.iter().filter(|(name, _)| name == "team");
        let names = lists.flat_map(|(_, list)| list.split(',')).map(|it| it.trim().to_owned());
        let names: Vec<String> = names.filter(|name| !name.is_empty()).collect();
        teams::check_names(cx, reader, &names, true).await?;
        return Ok(None);
    }
    // The template's filters have the same names as the parameters of the findings list.
    let own =
        serde_urlencoded::to_string(&definition.filters).expect("pairs of strings can be encoded");
    let filter = normalize(cx, &reader.account, &own)?;
    let query = reader.query(cx, parse(&filter)?).await?;
    Ok(Some(ResolvedView { filter, query }))
}

/// Requires the permissions for a stored result of a view with this filter. A result is generated
/// for the whole account, and its rows and their order depend on the running images.
pub(super) fn allow_result(cx: &Context, caller: &Identity, filter: &str) -> Result<(), AppError> {
    let needed =
        [Permission::ListImages, Permission::ListSources, Permission::ListRuntimeInventories];
    let application = parse(filter)?.application.map(|_| Permission::GetApplication);
    needed.into_iter().chain(application).try_for_each(|permission| cx.allow(caller, permission))
}

fn parse(filter: &str) -> Result<ListFindingsQuery, AppError> {
    ListFindingsQuery::from_filter(filter).map_err(AppError::invalid)
}
