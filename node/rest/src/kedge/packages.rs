//! Packages of all images of an account.

use crate::anchore::search::looked_at;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::kedge::packages::{
    Operations, PackageInImages, PackageList, SearchPackages, SearchPackagesQuery,
};
use kedge_app::App;
use kedge_app::content::type_word;
use kedge_app::identity::Identity;
use kedge_app::packages::{DistinctPackage, PackageSearch};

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
    app: &App,
    caller: &Identity,
    SearchPackages { query }: SearchPackages,
) -> Result<PackageList, Failure> {
    let SearchPackagesQuery { package: name, kind, license, limit, after } = query;
    let search = PackageSearch { package: name, kind, licence: license };
    let found = app.search_packages(caller, &search, (after.as_deref(), limit)).await?;
    Ok(PackageList {
        packages: found.packages.into_iter().map(package).collect(),
        next: found.next,
        looked_at: looked_at(found.indexed),
    })
}
