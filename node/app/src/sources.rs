//! Source repositories: their packages, vulnerabilities and verdicts.

use crate::App;
use crate::error::AppError;
use crate::identity::Identity;
use crate::sboms::SbomFormat;
use crate::vulnerabilities::{Chosen, Selection, choose};
use kedge_actors::checks::sources::SourceVerdict;
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::sbom::Sbom;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::source::{self, Source};
use kedge_sbom::{DocumentInfo, Format, write};
use kedge_state::source as state;
use std::sync::Arc;

/// What is found in a source repository.
pub struct SourceFindings {
    /// The repository.
    pub source: Source,
    /// Everything the matcher said.
    pub matches: Arc<Matches>,
    /// The chosen ones, in the matcher's order.
    pub chosen: Vec<Chosen>,
    /// What was not looked at.
    pub not_checked: Vec<NotChecked>,
}

impl App {
    /// The source repositories of the account, by name.
    ///
    /// # Errors
    /// 403.
    pub async fn list_sources(&self, identity: &Identity) -> Result<Vec<Source>, AppError> {
        self.allow(identity, Permission::ListSources)?;
        let account = identity.account.clone();
        let read = move |handle: &kedge_cluster::Handle| {
            let mut all = handle.read(|view| state::list(view, &account))?;
            all.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
            Ok::<_, kedge_state::row::StateError>(all)
        };
        self.read_blocking(read).await
    }

    /// One of them.
    ///
    /// # Errors
    /// 403, 404.
    pub fn get_source(&self, identity: &Identity, id: &str) -> Result<Source, AppError> {
        self.allow(identity, Permission::GetSource)?;
        let found = self.handle().read(|view| state::get(view, &identity.account, id))?;
        let missing =
            || Rejection::new(RejectionCode::SourceNotFound, "source repository not found");
        Ok(found.ok_or_else(missing)?)
    }

    /// Deletes one.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn delete_source(&self, identity: &Identity, id: &str) -> Result<(), AppError> {
        let (account, id) = (identity.account.clone(), id.to_owned());
        self.change_source(identity, source::Change::Delete { account, id }).await?;
        Ok(())
    }

    pub(crate) async fn change_source(
        &self,
        identity: &Identity,
        change: source::Change,
    ) -> Result<source::Answer, AppError> {
        let command = Command::Entity(Box::new(Change::Source(change)));
        if let Response::Entity(answer) = self.propose(identity.caller(), command).await?
            && let Answer::Source(answer) = *answer
        {
            return Ok(answer);
        }
        Err(AppError::unexpected("a source repository"))
    }

    /// The packages of a source repository.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn source_packages(
        &self,
        identity: &Identity,
        id: &str,
    ) -> Result<(Source, Arc<Sbom>), AppError> {
        let source = self.get_source(identity, id)?;
        let sbom = self.system().results().sbom(&source.as_image()).await?;
        Ok((source, sbom))
    }

    /// Its SBOM as a JSON document.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn source_sbom(
        &self,
        identity: &Identity,
        id: &str,
        format: SbomFormat,
    ) -> Result<Vec<u8>, AppError> {
        let (source, sbom) = self.source_packages(identity, id).await?;
        let format = match format {
            SbomFormat::Native => Format::Native,
            SbomFormat::CycloneDx => Format::CYCLONEDX,
            SbomFormat::Spdx => Format::SPDX,
        };
        let stored = self.system().results().sbom_bytes(&source.as_image()).await?;
        let name = source.name.to_string();
        crate::blocking(move || write(&sbom, format, &DocumentInfo::of_stored(&stored, name, None)))
            .await
    }

    /// Its vulnerabilities against the advisory data in use.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn source_findings(
        &self,
        identity: &Identity,
        id: &str,
        selection: &Selection,
    ) -> Result<SourceFindings, AppError> {
        let (source, sbom) = self.source_packages(identity, id).await?;
        let image = source.as_image();
        let matches = self.system().matcher().of_image(&image, Arc::clone(&sbom)).await?;
        let not_checked = not_checked(&matches.gaps(&sbom));
        let chosen = choose(&image, &matches, &Matches::default(), selection);
        Ok(SourceFindings { source, matches, chosen, not_checked })
    }

    /// The verdict on it by a policy, the active one when none is named.
    ///
    /// # Errors
    /// 403, 404 when there is no such source repository or policy.
    pub async fn check_source(
        &self,
        identity: &Identity,
        id: &str,
        policy: Option<&str>,
    ) -> Result<(Source, SourceVerdict), AppError> {
        self.allow(identity, Permission::GetSourceEvaluation)?;
        let source = self.get_source(identity, id)?;
        let verdict = self.system().evaluator().evaluate_source(&source, policy).await?;
        Ok((source, verdict))
    }
}
