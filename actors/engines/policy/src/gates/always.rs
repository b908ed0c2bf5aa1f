//! The `always` gate.

use super::{Dependency, Gate, Rule, Sink, State, Trigger};

pub const GATE: Gate = Gate {
    name: "always",
    description: "Fires unconditionally. Use it to test mappings and allowlists.",
    state: State::Active,
    triggers: &[Trigger {
        name: "always",
        description: "Always fires.",
        params: &[],
        depends_on: Dependency::Nothing,
        check: |_: &Rule<'_>, sink: &mut Sink| {
            sink.fire_as("always", "Unconditional trigger match");
            Ok(())
        },
    }],
};
