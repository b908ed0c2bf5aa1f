//! Counts of an account's images and findings.

use crate::App;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::day::Day;
use kedge_model::permission::Permission;

pub use kedge_actors::estate::{Summary as Counts, Tally};

const DAY_MS: i64 = 86_400_000;

impl App {
    /// Images by state and verdict, findings by severity.
    ///
    /// # Errors
    /// 403, or when the data cannot be read.
    pub async fn summary(&self, identity: &Identity) -> Result<Counts, AppError> {
        self.allow(identity, Permission::ListImages)?;
        Ok(self.system().estate().summary(&identity.account).await?)
    }

    /// The counts of the days before, the last one first.
    ///
    /// # Errors
    /// 403.
    pub fn days(&self, identity: &Identity) -> Result<Vec<Day>, AppError> {
        self.allow(identity, Permission::ListImages)?;
        let mut days =
            self.handle().read(|view| kedge_state::day::list(view, &identity.account))?;
        // Later days were recorded by a clock that was ahead.
        days.retain(|day| i64::from(day.day) <= self.now().0 / DAY_MS);
        Ok(days)
    }
}
