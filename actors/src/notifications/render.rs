//! Renders custom templates in a child process: one line of Jinja can exhaust memory, CPU time or
//! the stack.

use crate::limits::{TEMPLATE_CPU_SECONDS, TEMPLATE_MEMORY_BYTES, TEMPLATE_PROCESSES_MAX};
use crate::options::IsolationOptions;
use crate::runtime::fault::Fault;
use crate::runtime::keyed::KeyedSemaphore;
use crate::runtime::sandboxed::Function;
use crate::runtime::shared::blocking;
use kedge_model::notification::Endpoint;
use kedge_model::tokens::AccountName;
use kedge_notify::message::Message;
use kedge_notify::texts::{Templates, Texts};
use kedge_source::ChildBudget;
use kedge_source::isolate::call::CallError;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The texts, or the reason why the templates cannot be rendered.
pub type Rendered = Result<Texts, String>;

/// Limits how many templates are rendered at a time.
pub(super) struct Renderer {
    options: IsolationOptions,
    accounts: KeyedSemaphore<AccountName>,
    processes: Arc<Semaphore>,
}

fn internal(error: impl std::fmt::Display) -> Fault {
    Fault::transient("internal", 500, format!("failed to render templates: {error}"))
}

impl Renderer {
    pub(super) fn new(options: IsolationOptions) -> Self {
        let processes = Arc::new(Semaphore::new(TEMPLATE_PROCESSES_MAX));
        Self { options, accounts: KeyedSemaphore::new(1), processes }
    }

    pub(super) async fn render(
        &self,
        endpoint: &Endpoint,
        message: &Message,
    ) -> Result<Rendered, Fault> {
        let templates = Templates::of(endpoint);
        if !templates.is_custom() {
            return Ok(templates.render(message).map_err(|error| error.to_string()));
        }
        let input = serde_json::to_vec(&(templates, message)).map_err(internal)?;
        let account = self.accounts.acquire(endpoint.account.clone()).await;
        let process = Arc::clone(&self.processes).acquire_owned().await.map_err(internal)?;
        let options = self.options.clone();
        let budget =
            ChildBudget { memory_bytes: TEMPLATE_MEMORY_BYTES, cpu_seconds: TEMPLATE_CPU_SECONDS };
        let output = blocking(move || {
            // Held until the child has exited, even if the request is canceled.
            let _permits = (account, process);
            Ok(Function::RenderTemplates.call(&options, budget, input))
        });
        let need = match output.await? {
            Ok(output) => return serde_json::from_slice(&output).map_err(internal),
            Err(error @ (CallError::ContainerFull { .. } | CallError::Process(_))) => {
                return Err(internal(error));
            }
            Err(CallError::Memory) => "memory",
            Err(CallError::Cpu) => "CPU time",
        };
        Ok(Err(format!("title_template or body_template needs too much {need}; simplify it")))
    }
}

/// Takes `(Templates, Message)` and returns [`Rendered`], both as JSON.
pub(crate) fn render_in_child(input: Vec<u8>) -> Vec<u8> {
    let rendered: Rendered = match serde_json::from_slice::<(Templates, Message)>(&input) {
        Ok((templates, message)) => templates.render(&message).map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    serde_json::to_vec(&rendered).expect("strings always serialize")
}
