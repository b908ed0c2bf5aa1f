//! Explains a re-evaluation by comparing a verdict's inputs with those of the previous verdict.

use kedge_artifact::digest::Digest;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::evaluation::Evaluation;
use kedge_model::source::RecordedVerdict;

/// The inputs of a verdict for an image or a source.
#[derive(Debug, Clone, Copy)]
pub struct Inputs<'a> {
    document: Digest,
    sbom: Digest,
    generation: &'a str,
    engine: &'a str,
    at: Timestamp,
}

impl<'a> From<&'a Evaluation> for Inputs<'a> {
    fn from(row: &'a Evaluation) -> Self {
        let Evaluation { document, sbom, ref generation, ref engine, at, .. } = *row;
        Self { document, sbom, generation, engine, at }
    }
}

impl<'a> From<&'a RecordedVerdict> for Inputs<'a> {
    fn from(row: &'a RecordedVerdict) -> Self {
        let RecordedVerdict { document, sbom_content, ref generation, ref engine, at, .. } = *row;
        Self { document, sbom: sbom_content, generation, engine, at }
    }
}

/// Splits [`Evaluation::engine`] into the engine version, the VEX key and the policy context key.
fn parts(engine: &str) -> [&str; 3] {
    let (rest, context) = engine.split_once("+beside.").unwrap_or((engine, ""));
    let (program, vex) = rest.split_once("+vex.").unwrap_or((rest, ""));
    [program, vex, context]
}

/// Returns the API names of the inputs that differ between two verdicts. `day` is reported only if
/// nothing else changed, because most verdicts are from different days and few rules depend on the
/// date.
#[must_use]
pub fn changed_inputs<'a, T: Into<Inputs<'a>>>(before: T, after: T) -> Vec<&'static str> {
    let (before, after): (Inputs<'_>, Inputs<'_>) = (before.into(), after.into());
    let (was, is) = (parts(before.engine), parts(after.engine));
    let inputs = [
        ("policy", before.document != after.document),
        ("sbom", before.sbom != after.sbom),
        ("data", before.generation != after.generation),
        ("exceptions", was[1] != is[1]),
        ("related", was[2] != is[2]),
        ("program", was[0] != is[0]),
    ];
    let mut changed: Vec<&'static str> =
        inputs.into_iter().filter_map(|(name, differs)| differs.then_some(name)).collect();
    if changed.is_empty() && before.at.0.div_euclid(DAY_MS) != after.at.0.div_euclid(DAY_MS) {
        changed.push("day");
    }
    changed
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::evaluation::Action;

    #[test]
    fn each_input_is_named() {
        let (same, other) = (Digest::of(b"same"), Digest::of(b"other"));
        let before = Evaluation {
            account: "acme".into(),
            digest: same,
            tag: "q.io/a:1".into(),
            policy: "p".into(),
            document: same,
            sbom: same,
            generation: "g".into(),
            engine: "1-rules1+beside.a".into(),
            action: Action::Go,
            at: Timestamp(0),
            details: same,
        };
        let next = Evaluation { at: Timestamp(DAY_MS), ..before.clone() };
        let engine = |text: &str| Evaluation { engine: text.into(), ..next.clone() };
        for (after, expected) in [
            (before.clone(), ""),
            (next.clone(), "day"),
            (Evaluation { document: other, sbom: other, ..next.clone() }, "policy sbom"),
            (Evaluation { generation: "h".into(), ..next.clone() }, "data"),
            (engine("1-rules1+vex.v+beside.a"), "exceptions"),
            (engine("1-rules1"), "related"),
            (engine("1-rules2+beside.a"), "program"),
        ] {
            assert_eq!(changed_inputs(&before, &after).join(" "), expected);
        }
    }
}
