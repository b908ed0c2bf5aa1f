//! Lifecycle policies: which images of all accounts are deleted when they are old.

use crate::App;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::account::AccountState;
use kedge_model::command::{Command, Response, entities};
use kedge_model::image::Image;
use kedge_model::lifecycle::{Answer, Change, Conditions, LifecyclePolicy, Settings};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::{account, lifecycle};

impl App {
    /// The lifecycle policies, by name.
    ///
    /// # Errors
    /// 403 without the permission.
    pub fn list_lifecycle_policies(
        &self,
        identity: &Identity,
    ) -> Result<Vec<LifecyclePolicy>, AppError> {
        self.allow_system(identity, Permission::GetLifecyclePolicy)?;
        let mut policies = self.handle().read(lifecycle::list)?;
        policies.sort_by(|a, b| a.settings.name.cmp(&b.settings.name));
        Ok(policies)
    }

    /// One lifecycle policy.
    ///
    /// # Errors
    /// 403, 404.
    pub fn get_lifecycle_policy(
        &self,
        identity: &Identity,
        id: &str,
    ) -> Result<LifecyclePolicy, AppError> {
        self.allow_system(identity, Permission::GetLifecyclePolicy)?;
        let found = self.handle().read(|view| lifecycle::get(view, id))?;
        found.ok_or_else(|| {
            let code = RejectionCode::LifecyclePolicyNotFound;
            Rejection::new(code, "lifecycle policy not found").into()
        })
    }

    /// Adds a lifecycle policy, or changes the one with this id. It is applied within the hour.
    ///
    /// # Errors
    /// 400 for a name that is taken, 403, 404.
    pub async fn put_lifecycle_policy(
        &self,
        identity: &Identity,
        id: Option<&str>,
        (settings, conditions): (Settings, Conditions),
    ) -> Result<LifecyclePolicy, AppError> {
        self.allow_system(
            identity,
            match id {
                None => Permission::CreateLifecyclePolicy,
                Some(_) => Permission::UpdateLifecyclePolicy,
            },
        )?;
        let change = Change::Put { id: id.map(str::to_owned), settings, conditions };
        match self.change_lifecycle(identity, change).await? {
            Answer::Policy(policy) => Ok(*policy),
            Answer::Done => Err(AppError::unexpected("a lifecycle policy")),
        }
    }

    /// Deletes a lifecycle policy.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn delete_lifecycle_policy(
        &self,
        identity: &Identity,
        id: &str,
    ) -> Result<(), AppError> {
        self.allow_system(identity, Permission::DeleteLifecyclePolicy)?;
        self.change_lifecycle(identity, Change::Delete { id: id.to_owned() }).await.map(drop)
    }

    /// The images of all accounts that a policy with these conditions would delete now.
    ///
    /// # Errors
    /// 403, or when it cannot be read what runs.
    pub async fn preview_lifecycle(
        &self,
        identity: &Identity,
        conditions: Conditions,
    ) -> Result<Vec<Image>, AppError> {
        self.allow_system(identity, Permission::GetLifecyclePolicy)?;
        let accounts = self.handle().read(account::list)?;
        let mut found = Vec::new();
        for account in accounts.iter().filter(|it| it.state == AccountState::Enabled) {
            let archives = self.system().archives();
            found.extend(archives.expired(&account.name, &[conditions]).await?);
        }
        Ok(found)
    }

    async fn change_lifecycle(
        &self,
        identity: &Identity,
        change: Change,
    ) -> Result<Answer, AppError> {
        let command = Command::Entity(Box::new(entities::Change::Lifecycle(change)));
        if let Response::Entity(answer) = self.propose(identity.caller(), command).await?
            && let entities::Answer::Lifecycle(answer) = *answer
        {
            return Ok(answer);
        }
        Err(AppError::unexpected("a lifecycle policy result"))
    }
}
