//! Records the size of this node's data once a day; see [`crate::disk_growth`].

use crate::disk_growth;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use crate::services::Services;

pub(super) async fn measure(services: &Services) -> Result<u64, Fault> {
    let (handle, now) = (services.shared.handle.clone(), services.shared.now());
    blocking(move || Ok(disk_growth::record(&handle, now))).await?.map(u64::from)
}
