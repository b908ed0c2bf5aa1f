//! Reports how a command changed a rule or a registration.

use crate::Session;

/// The name of a setting, and its value.
pub(super) type Setting = (&'static str, String);

pub(super) fn list(settings: &[Setting]) -> String {
    let pairs: Vec<String> =
        settings.iter().map(|(name, value)| format!("{name} {value}")).collect();
    pairs.join(", ")
}

/// Prints each setting that differs. Both lists have the same names in the same order.
pub(super) fn report(session: &Session, before: &[Setting], after: &[Setting]) {
    for ((name, old), (_, new)) in before.iter().zip(after).filter(|(old, new)| old != new) {
        session.ui.note(&format!("changed {name}: {old} → {new}"));
    }
}
