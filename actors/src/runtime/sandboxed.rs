//! Work on user input that runs in a child process with memory and CPU limits.

use crate::checks::vex::attached::index_attached_in_child;
use crate::checks::vex::index_in_child;
use crate::images::imported::parse_in_child;
use crate::images::results::attached::parse_attached_in_child;
use crate::limits::{PARSE_MEMORY_FACTOR, PARSE_RESERVED_BYTES};
use crate::notifications::render::render_in_child;
use crate::options::IsolationOptions;
use crate::runtime::fault::Fault;
use kedge_source::isolate::call::{self, CallError};
use kedge_source::{ChildBudget, Isolation, Reservation};
use std::ffi::OsStr;
use std::process::ExitCode;

/// A function that runs in a child process.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Function {
    RenderTemplates,
    ParseSbom,
    IndexVex,
    ParseAttachedSbom,
    IndexAttachedVex,
}

impl Function {
    const ALL: [Self; 5] = [
        Self::RenderTemplates,
        Self::ParseSbom,
        Self::IndexVex,
        Self::ParseAttachedSbom,
        Self::IndexAttachedVex,
    ];

    /// The hidden command of the node's binary.
    const fn command(self) -> &'static str {
        match self {
            Self::RenderTemplates => "template-child",
            Self::ParseSbom => "sbom-child",
            Self::IndexVex => "vex-child",
            Self::ParseAttachedSbom => "attached-sbom-child",
            Self::IndexAttachedVex => "attached-vex-child",
        }
    }

    const fn body(self) -> fn(Vec<u8>) -> Vec<u8> {
        match self {
            Self::RenderTemplates => render_in_child,
            Self::ParseSbom => parse_in_child,
            Self::IndexVex => index_in_child,
            Self::ParseAttachedSbom => parse_attached_in_child,
            Self::IndexAttachedVex => index_attached_in_child,
        }
    }

    /// Runs the function and blocks until it returns. The result may use a quarter of the memory
    /// budget, because the node decodes and copies it.
    ///
    /// `options.enabled` applies only to layers, so it is ignored here. A node that is embedded in
    /// a test has no program to start. Only such a node calls the function directly.
    pub(crate) fn call(
        self,
        options: &IsolationOptions,
        budget: ChildBudget,
        input: impl AsRef<[u8]> + Into<Vec<u8>>,
    ) -> Result<Vec<u8>, CallError> {
        let Some(program) = options.program.clone() else { return Ok(self.body()(input.into())) };

        let arguments = vec![self.command().into()];
        let isolation =
            Isolation { program, arguments, budget, container: options.container.clone() };
        call::call(&isolation, input, budget.memory_bytes / 4)
    }
}

/// Waits until the container has the memory that parsing a document is expected to need.
pub(crate) async fn reserve_for(options: &IsolationOptions, document: &[u8]) -> Reservation {
    let (least, most) = PARSE_RESERVED_BYTES.into_inner();
    let bytes = least + document.len() as u64 * PARSE_MEMORY_FACTOR;

    options.container.reserve(bytes.min(most)).await
}

/// Converts an error that the input did not cause. `subject` names the input.
pub(crate) fn node_fault(subject: &str, error: &CallError) -> Fault {
    let text = format!("{subject}: {error}");
    match error {
        CallError::ContainerFull { .. } => Fault::transient("overloaded", 503, text),
        CallError::Memory | CallError::Cpu | CallError::Process(_) => {
            Fault::transient("internal", 500, text)
        }
    }
}

/// Runs this process as a child if `command`, its first argument, names a sandboxed function.
#[must_use]
pub fn run_child(command: &OsStr) -> Option<ExitCode> {
    let function = Function::ALL.into_iter().find(|function| command == function.command())?;
    Some(call::serve(function.body()))
}
