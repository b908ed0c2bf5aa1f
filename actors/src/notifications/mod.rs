//! The notification service. It encrypts endpoint secrets, renders messages (`render`) and delivers
//! them (`delivery`). Messages are created when an event is recorded (`kedge_state::notification`).

mod assets;
pub(crate) mod delivery;
pub(crate) mod new_image;
pub mod releases;
pub mod render;
mod requests;
pub(crate) mod running;
pub(crate) mod series;

use crate::notifications::render::{Rendered, Renderer};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use futures::future::BoxFuture;
use kedge_egress::{Network, Rules};
use kedge_model::image::Image;
use kedge_model::notification::{Endpoint, SendResult};
use kedge_model::tokens::AccountName;
use kedge_notify::asset::Fix;
use kedge_notify::message::Message;
use kedge_notify::sender::Sender;
use kedge_notify::texts::Templates;
use kedge_notify::{DeliveryOutcome, Email, Secrets};
use kedge_state::account;
use std::sync::{Arc, OnceLock};

/// Returns the steps that an image needs to pass the active policy under a tag.
pub type Planner = Box<dyn Fn(Image, String) -> BoxFuture<'static, Vec<Fix>> + Send + Sync>;

pub struct Notifications {
    shared: Arc<Shared>,
    /// One sender for ordinary accounts and one for the admin account, created on first use.
    senders: [OnceLock<Sender>; 2],
    renderer: Renderer,
    planner: OnceLock<Planner>,
}

/// Returns the encryption context for an endpoint's secrets.
fn place(id: &str) -> String {
    format!("notification endpoint\0{id}")
}

fn unreadable(error: impl std::fmt::Display) -> Fault {
    Fault::permanent("secret_unreadable", 500, error.to_string())
}

impl Notifications {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let renderer = Renderer::new(shared.options.isolation.clone());
        Self { shared, senders: Default::default(), renderer, planner: OnceLock::new() }
    }

    /// Enables fix steps in messages about blocked images. Only the first call has an effect.
    pub fn set_planner(&self, planner: Planner) {
        self.planner.get_or_init(|| planner);
    }

    /// Returns an account's wrapped key.
    fn key(&self, account: &AccountName) -> Result<Vec<u8>, Fault> {
        let found = self.shared.handle.read(|view| account::get(view, account))?;
        let missing = || Fault::permanent("account_not_found", 404, "Account not found");
        Ok(found.ok_or_else(missing)?.data_key)
    }

    /// Encrypts an endpoint's secrets for storage.
    pub fn seal(
        &self,
        account: &AccountName,
        id: &str,
        secrets: &Secrets,
    ) -> Result<Vec<u8>, Fault> {
        let bytes = serde_json::to_vec(secrets).map_err(unreadable)?;
        let sealed = self.shared.vault.seal(account, &self.key(account)?, &place(id), &bytes);
        sealed.map_err(unreadable)
    }

    /// Decrypts a stored endpoint's secrets.
    pub fn open(&self, endpoint: &Endpoint) -> Result<Secrets, Fault> {
        let Endpoint { account, id, sealed, .. } = endpoint;
        let opened = self.shared.vault.open(account, &self.key(account)?, &place(id), sealed);
        let opened = opened.map_err(unreadable)?;
        // Discard the parser's error, which could quote the secrets.
        let unknown = |_| unreadable("the notification endpoint's secrets have an unknown format");
        serde_json::from_slice(opened.expose()).map_err(unknown)
    }

    /// The admin account may use private addresses; other accounts only those that the settings
    /// allow.
    fn sender(&self, account: &AccountName) -> Result<&Sender, Fault> {
        let explicit = account == AccountName::admin();
        let known = &self.senders[usize::from(explicit)];
        if let Some(sender) = known.get() {
            return Ok(sender);
        }
        let networks = self.shared.options.allowed_networks.iter();
        let networks: Arc<[Network]> = networks.filter_map(|text| text.parse().ok()).collect();
        let made = Sender::new(Rules { networks, explicit, is_for_tenant: false });
        let made = made.map_err(|error| Fault::permanent("internal", 500, error))?;
        Ok(known.get_or_init(|| made))
    }

    /// Renders a message for an endpoint. Fails if the process for custom templates cannot run.
    pub async fn render(&self, endpoint: &Endpoint, message: &Message) -> Result<Rendered, Fault> {
        self.renderer.render(endpoint, message).await
    }

    /// Makes one attempt to send an email through the server of a stored email endpoint.
    pub async fn send_email(
        &self,
        endpoint: &Endpoint,
        email: &Email,
    ) -> Result<DeliveryOutcome, Fault> {
        let (sender, secrets) = (self.sender(&endpoint.account)?, self.open(endpoint)?);
        let outcome = sender.send_email(endpoint, &secrets, email, self.shared.now()).await;
        let is_delivered = outcome.result == SendResult::Delivered;
        self.shared.metrics.notified(endpoint.target.kind(), is_delivered);
        Ok(outcome)
    }

    /// Makes one attempt to send a message to an endpoint, which need not be stored. If its
    /// templates fail, the default text is sent. An error response from the endpoint is returned as
    /// `Ok`.
    pub async fn send(
        &self,
        endpoint: &Endpoint,
        secrets: &Secrets,
        message: &Message,
    ) -> Result<DeliveryOutcome, Fault> {
        let sender = self.sender(&endpoint.account)?;
        let rendered = self.render(endpoint, message).await;
        let (texts, note) = match rendered.unwrap_or_else(|fault| Err(fault.message)) {
            Ok(texts) => (texts, String::new()),
            Err(error) => {
                let texts = Templates::default_for(endpoint.target.kind()).render(message);
                let texts =
                    texts.map_err(|error| Fault::permanent("internal", 500, error.to_string()))?;
                (texts, format!("; sent with the default template: {error}"))
            }
        };
        let mut answer = sender.send((endpoint, secrets), message, &texts, self.shared.now()).await;
        answer.text.push_str(&note);
        Ok(answer)
    }
}
