//! Checks that users still exist at their identity provider, and updates their groups. Removed
//! users lose their sessions and API keys.

use crate::identities::{Identities, Source, known_groups, token_place};
use crate::limits::{TOKEN_LIFE_MS, UNCONFIRMED_USER_MS_MAX};
use crate::runtime::fault::Fault;
use futures::FutureExt as _;
use futures::future::join_all;
use kedge_artifact::time::Timestamp;
use kedge_identity::ldap::Directory;
use kedge_identity::openid::OpenId;
use kedge_identity::{Error, Secret, UserStatus};
use kedge_model::command::Command;
use kedge_model::command::entities::Change;
use kedge_model::limits::CHECKS_MAX;
use kedge_model::provider::{self, Check, Provider, Verdict, Watch};
use kedge_state::row::StateError;
use kedge_state::{key, provider as state, session};
use kedge_storage::kv::View;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The result of checking one user.
pub(crate) type UserCheck = Check;

/// Returns true if the user has an open session or a valid API key.
fn is_in_use(view: &dyn View, user: &str, now: Timestamp) -> Result<bool, StateError> {
    let has_session = session::of_user(view, user)?.iter().any(|it| session::is_open(it, now));
    Ok(has_session
        || key::of_user(view, user)?.iter().any(|(key, _)| !key.is_revoked && now < key.expires_at))
}

fn is_recently_confirmed(watch: &Watch, now: Timestamp) -> bool {
    now < watch.checked_at.plus_ms(UNCONFIRMED_USER_MS_MAX)
}

/// Returns the verdict for a user who still exists. Groups stay unchanged if the provider does not
/// return them.
fn still_known(
    provider: &Provider,
    token: Vec<u8>,
    named: Result<Option<Vec<String>>, Error>,
) -> Verdict {
    let named = named.unwrap_or_else(|error| {
        tracing::warn!(provider = provider.name, %error, "failed to check a user's groups");
        None
    });
    Verdict::Known { token, groups: named.map(|named| known_groups(provider, &named)) }
}

impl Identities {
    /// Checks all users who have a session or an API key, or who may still have a valid token.
    /// Returns the number of these users. If a provider is unreachable, its users are left
    /// unchanged.
    pub(crate) async fn check_users(&self) -> Result<u64, Fault> {
        // Save pending results first: some providers' refresh tokens are single-use, so the newest
        // must not be lost.
        self.save(Vec::new()).await?;
        let now = self.shared.now();
        let (providers, watches) = self.shared.handle.read(|view| {
            let mut of: BTreeMap<String, Vec<Watch>> = BTreeMap::new();
            for watch in state::watches(view)? {
                if let Some(external) = state::of_user(view, &watch.user)?
                    && (external.logged_in_at.is_some_and(|at| now < at.plus_ms(TOKEN_LIFE_MS))
                        || is_in_use(view, &watch.user, now)?)
                {
                    of.entry(external.provider).or_default().push(watch);
                }
            }
            Ok::<_, StateError>((state::list(view)?, of))
        })?;

        // A provider that is slow or misconfigured must not keep the users of another signed in.
        let mut count = 0;
        let mut checks = Vec::new();
        for (name, watches) in watches {
            let Some(provider) = providers.iter().find(|provider| provider.name == name) else {
                continue;
            };
            count += watches.len() as u64;
            checks.push(self.check_users_of(provider, watches).boxed());
        }
        join_all(checks).await.into_iter().collect::<Result<(), Fault>>()?;
        Ok(count)
    }

    async fn check_users_of(&self, provider: &Provider, watches: Vec<Watch>) -> Result<(), Fault> {
        match self.source(provider)? {
            Source::OpenId(client) => {
                for some in watches.chunks(CHECKS_MAX) {
                    // Send the requests concurrently; each takes tens of milliseconds.
                    let mut questions = Vec::with_capacity(some.len());
                    for watch in some {
                        questions.push(self.check_openid_user(&client, provider, watch).boxed());
                    }
                    let answers = join_all(questions).await;
                    self.save(answers.into_iter().flatten().collect()).await?;
                }
            }
            // A SAML provider can only be queried through a browser.
            Source::Saml(_) => {}
            Source::Ldap(directory) => {
                for some in watches.chunks(CHECKS_MAX) {
                    self.save(self.look_up(&directory, provider, some).await).await?;
                }
            }
        }
        Ok(())
    }

    /// Checks a user with an OpenID provider. Returns `None` if the check fails or has no
    /// verdict.
    async fn check_openid_user(
        &self,
        client: &Arc<OpenId>,
        provider: &Provider,
        watch: &Watch,
    ) -> Option<Check> {
        let Watch { user, token, checked_at } = watch;
        let request = async {
            let token = self.open(&token_place(&provider.name), token)?;
            let token = token.unwrap_or_else(|| Secret::new(String::new()));
            let external = self.shared.handle.read(|view| state::of_user(view, user))?;
            let subject = external.map(|external| external.subject).unwrap_or_default();
            let now_s = self.shared.now().0 / 1_000;
            Ok::<_, Fault>(match client.check_user(&token, &subject, now_s).await? {
                UserStatus::LoginRequired if is_recently_confirmed(watch, self.shared.now()) => {
                    self.end_sessions(provider, watch).await?;
                    None
                }
                UserStatus::LoginRequired | UserStatus::Gone => Some(Verdict::Gone),
                UserStatus::Known { token, groups } => {
                    Some(still_known(provider, self.seal_token(&provider.name, &token)?, groups))
                }
            })
        };
        match request.await {
            Ok(verdict) => {
                Some(Check { user: user.clone(), asked_with: *checked_at, verdict: verdict? })
            }
            Err(error) => {
                tracing::warn!(provider = provider.name, %error, "failed to check user");
                None
            }
        }
    }

    /// Ends the user's browser sessions, unless the user has logged in since `watch` was read.
    async fn end_sessions(&self, provider: &Provider, watch: &Watch) -> Result<(), Fault> {
        // A login replaces the watch before it starts a session, so the sessions are read first.
        let sessions = self.shared.handle.read(|view| session::of_user(view, &watch.user))?;
        let current = self.shared.handle.read(|view| state::watch_of(view, &watch.user))?;
        if sessions.is_empty() || current.as_ref() != Some(watch) {
            return Ok(());
        }
        tracing::info!(
            provider = provider.name,
            user = watch.user,
            "identity provider requires a new login"
        );
        for session in sessions {
            let change = Change::Session(kedge_model::session::Change::End { hash: session.hash });
            self.shared.propose(Command::Entity(Box::new(change))).await?;
        }
        Ok(())
    }

    async fn look_up(
        &self,
        directory: &Directory,
        provider: &Provider,
        watches: &[Watch],
    ) -> Vec<Check> {
        let names: Vec<String> = watches.iter().map(|watch| watch.user.clone()).collect();
        let known = match directory.known(&names, self.shared.now().0 / 1_000).await {
            Ok(known) => known,
            Err(error) => {
                tracing::warn!(provider = provider.name, %error, "failed to check users");
                return Vec::new();
            }
        };
        let check = |watch: &Watch| {
            let verdict = match known.get(&watch.user) {
                Some(groups) => still_known(provider, Vec::new(), groups.clone().map(Some)),
                None => Verdict::Gone,
            };
            Check { user: watch.user.clone(), asked_with: watch.checked_at, verdict }
        };
        watches.iter().map(check).collect()
    }

    /// Stores results, including any that could not be stored earlier.
    async fn save(&self, answers: Vec<UserCheck>) -> Result<(), Fault> {
        let mut all = std::mem::take(&mut *self.unsaved.lock());
        all.extend(answers);
        while !all.is_empty() {
            let some: Vec<_> = all.drain(..all.len().min(CHECKS_MAX)).collect();
            let change = Change::Provider(provider::Change::Checked(some.clone()));
            if let Err(error) = self.shared.propose(Command::Entity(Box::new(change))).await {
                let mut unsaved = self.unsaved.lock();
                unsaved.extend(some);
                unsaved.append(&mut all);
                return Err(error.into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_lasts_30_days() {
        let day = |number: i64| Timestamp(number * 86_400_000);
        let watch = Watch { user: "ann".into(), token: Vec::new(), checked_at: day(100) };
        assert!(is_recently_confirmed(&watch, day(129)));
        assert!(!is_recently_confirmed(&watch, day(130)));
    }
}
