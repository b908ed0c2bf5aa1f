//! Trusted signers. They have only public keys.

use super::{Kind, Mistake, Settings, Update, mistake};
use crate::commands::config::node::Node;
use crate::commands::config::resource::{Key, Resource};
use crate::exit::Failure;
use kedge_api::kedge::signatures::{DeleteSigner, ListSigners, PutSigner, SignerSettings};
use kedge_artifact::attestation;
use kedge_client::Client;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Signer(SignerSettings);

impl Settings for Signer {
    const KIND: Kind = Kind::Signer;

    async fn list(_: &Node, client: &Client, account: &str) -> Result<Vec<Resource>, Failure> {
        let resources = client.call(ListSigners {}).await?.signers.into_iter().map(|row| {
            let signer = attestation::Signer::try_from(row).map_err(Failure::error)?;
            Ok(Resource::new(account, &signer.name.clone(), &Self(signer.into())))
        });
        resources.collect()
    }

    async fn put(self, update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(PutSigner { signer: update.name(), body: self.0 }).await?)
    }

    async fn delete(update: Update<'_, Self>) -> Result<(), Failure> {
        Ok(update.client.send(DeleteSigner { signer: update.name() }).await?)
    }

    fn normalize(&mut self, key: &mut Key) -> Result<(), Mistake> {
        let signer =
            self.0.clone().into_signer(key.name.clone()).map_err(|it| mistake("spec", it))?;
        kedge_signature::validate_signer(&signer).map_err(|error| mistake("spec", error))?;

        self.0 = signer.into();
        Ok(())
    }
}
