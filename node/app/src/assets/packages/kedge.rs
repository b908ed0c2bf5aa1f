//! Packages of all images of an account.

use crate::Context;
use crate::assets::content::type_word;
use crate::assets::packages;
use crate::assets::packages::{DistinctPackage, PackageSearch};
use crate::error::AppError;
use crate::findings::search::anchore::looked_at;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::kedge::packages::{
    Operations, PackageInImages, PackageList, SearchPackages, SearchPackagesQuery,
};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(search_packages)
}

fn package(found: DistinctPackage) -> PackageInImages {
    PackageInImages {
        name: found.name,
        version: found.version,
        kind: type_word(found.kind).to_owned(),
        licenses: found.licenses,
        image_count: found.image_count,
    }
}

async fn search_packages(
    cx: &Context,
    caller: &Identity,
    SearchPackages { query }: SearchPackages,
) -> Result<PackageList, AppError> {
    let SearchPackagesQuery { package: name, kind, license, limit, after } = query;
    let search = PackageSearch { package: name, kind, licence: license };
    let found = packages::search_packages(cx, caller, &search, (after.as_deref(), limit)).await?;
    Ok(PackageList {
        packages: found.packages.into_iter().map(package).collect(),
        next: found.next,
        looked_at: looked_at(found.indexed),
    })
}
