//! VEX documents of an account: statements about vulnerabilities that count for all its images.

use crate::App;
use crate::error::AppError;
use crate::identity::Identity;
use crate::upload::{DocumentUpload, Kind, Turn};
use kedge_actors::checks::vex::{AddError, Summary};
use kedge_model::command::{Command, PutVex, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::vex::VexDocument;
use kedge_state::vex;
use std::sync::Arc;

pub use kedge_actors::checks::vex::UnusableStatementGroup;

/// A document and what can be used of it.
#[derive(Debug, Clone)]
pub struct VexView {
    /// The row.
    pub document: VexDocument,
    /// `None` when the document cannot be read.
    pub summary: Option<Summary>,
}

impl App {
    /// Documents of the account, by name.
    ///
    /// # Errors
    /// 403.
    pub async fn list_vex_documents(&self, identity: &Identity) -> Result<Vec<VexView>, AppError> {
        self.allow(identity, Permission::ListVulnAnnotations)?;
        let rows = self.handle().read(|view| vex::list(view, &identity.account))?;
        // A damaged document must not hide the list in which it can be found.
        let read = self.system().matcher().vex(&identity.account).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to summarize VEX documents");
            Arc::default()
        });
        let view = |document: VexDocument| {
            let summary = read.summary(&document.document).cloned();
            VexView { document, summary }
        };
        Ok(rows.into_iter().map(view).collect())
    }

    /// A document as it was given.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn get_vex_document(
        &self,
        identity: &Identity,
        name: &str,
    ) -> Result<Vec<u8>, AppError> {
        self.allow(identity, Permission::GetVulnAnnotation)?;
        let found = self.handle().read(|view| vex::get(view, &identity.account, name))?;
        let missing = || Rejection::new(RejectionCode::VexNotFound, "VEX document not found");
        Ok(self.system().get_blob(found.ok_or_else(missing)?.document).await?)
    }

    /// Begins to receive a document. The permission is checked before the first byte is taken.
    ///
    /// # Errors
    /// 403.
    pub fn receive_vex_document(&self, identity: &Identity) -> Result<DocumentUpload, AppError> {
        self.allow(identity, Permission::CreateVulnAnnotation)?;
        Ok(self.document_upload(Kind::Vex))
    }

    /// Adds or replaces a document. Findings and verdicts heed it from now on.
    ///
    /// # Errors
    /// 400 when it cannot be read or says nothing that can apply, 403.
    pub async fn add_vex_document(
        &self,
        identity: &Identity,
        name: &str,
        upload: DocumentUpload,
    ) -> Result<VexView, AppError> {
        let received = upload.finish().await?;
        let (command, summary) =
            self.read_vex(identity, name, &received.turn, received.bytes).await?;
        drop(received.turn);
        let answer = self.propose(identity.caller(), Command::PutVex(Box::new(command))).await?;
        let Response::Vex(document) = answer else {
            return Err(AppError::unexpected("a VEX document"));
        };
        Ok(VexView { document: *document, summary: Some(summary) })
    }

    /// Reads and stores a document, for the command that makes it count.
    pub(crate) async fn read_vex(
        &self,
        identity: &Identity,
        name: &str,
        turn: &Turn,
        bytes: Vec<u8>,
    ) -> Result<(PutVex, Summary), AppError> {
        let (app, account) = (self.clone(), identity.account.clone());
        let added = async move { Ok(app.system().matcher().add_vex(&account, bytes).await) };
        let (blob, summary) = turn.run(added).await?.map_err(|error| match error {
            AddError::Fault(fault) => AppError::Fault(fault),
            refused @ (AddError::Document(_)
            | AddError::Nothing(_)
            | AddError::TooMany { .. }
            | AddError::TooLargeYet) => {
                AppError::invalid(format!("the VEX document was rejected: {refused}"))
            }
        })?;
        let command = PutVex {
            account: identity.account.clone(),
            name: name.to_owned(),
            document: blob,
            author: summary.author.clone(),
            statement_count: u32::try_from(summary.statement_count).unwrap_or(u32::MAX),
        };
        Ok((command, summary))
    }

    /// Removes a document: what it said does not count any more.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn delete_vex_document(
        &self,
        identity: &Identity,
        name: &str,
    ) -> Result<(), AppError> {
        let command =
            Command::DeleteVex { account: identity.account.clone(), name: name.to_owned() };
        self.propose(identity.caller(), command).await?;
        Ok(())
    }
}
