//! The retention classes of audited operations. A record stores its operation, so a class also
//! applies to the records that earlier releases wrote.

use std::sync::LazyLock;

const TABLE: &str = include_str!("classes.txt");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditClass {
    /// Only newer access changes displace the record.
    AccessChange,
    Routine,
}

struct Declaration {
    level: u32,
    class: AuditClass,
    operation: &'static str,
}

static DECLARATIONS: LazyLock<Vec<Declaration>> = LazyLock::new(|| {
    let lines = TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| parse(line).expect("tests parse the table")).collect()
});

fn parse(line: &'static str) -> Option<Declaration> {
    let (level, rest) = line.split_once(' ')?;
    let (class, operation) = rest.split_once(' ')?;
    let class = match class {
        "access" => AuditClass::AccessChange,
        "routine" => AuditClass::Routine,
        _ => return None,
    };

    Some(Declaration { level: level.parse().ok()?, class, operation })
}

/// Returns the names of the audited operations, some of them twice.
pub fn operations() -> impl Iterator<Item = &'static str> {
    DECLARATIONS.iter().map(|declaration| declaration.operation)
}

impl AuditClass {
    /// Returns `None` if cluster version `level` has no class for the operation.
    #[must_use]
    pub fn of(operation: &str, level: u32) -> Option<Self> {
        let newest = DECLARATIONS.iter().rfind(|it| it.operation == operation && it.level <= level);
        newest.map(|declaration| declaration.class)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::LEVEL;
    use kedge_artifact::digest::Digest;

    #[test]
    fn the_classes_of_version_21_are_unchanged() {
        let text: String = TABLE.lines().filter(|line| line.starts_with("21 ")).collect();

        assert_eq!(
            Digest::of(text.as_bytes()).hex(),
            "5e6370d2f5828b88296d197382a9f80ec81cb9c2a1386b5a096fa3749970f5df"
        );
    }

    #[test]
    fn declarations_are_in_the_order_of_supported_versions() {
        assert!(DECLARATIONS.is_sorted_by_key(|it| it.level));
        assert!(DECLARATIONS.iter().all(|it| (21..=LEVEL).contains(&it.level)));
    }
}
