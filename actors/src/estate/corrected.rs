//! Finds the images that a package correction applies to.

use super::{Estate, PackageFilter, Window};
use crate::runtime::fault::Fault;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_sbom::correct::Correction;
use kedge_state::image;

const ALL: Window = Window { skip: 0, limit: u32::MAX as usize };

impl Estate {
    /// Returns the images with a package that the correction may apply to, or all analyzed images
    /// if it names no package.
    pub(super) async fn corrected_by(
        &self,
        account: &AccountName,
        correction: &Correction,
    ) -> Result<Vec<Image>, Fault> {
        let Some(name) = correction.name() else {
            let all = self.indexer.shared.handle.read(|view| image::list(view, account))?;
            return Ok(all.into_iter().filter(|image| image.result.is_some()).collect());
        };
        let filter = PackageFilter { name: Some(name.to_owned()), ..PackageFilter::default() };
        let found = self.with_package(account, filter, |_| true, ALL).await?;
        Ok(found.images.into_iter().map(|(image, _)| image).collect())
    }
}
