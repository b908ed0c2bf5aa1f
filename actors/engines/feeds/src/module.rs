//! Extracts RPM modules from AlmaLinux and Rocky errata.
//!
//! The errata name the module only in the summary line (`Important: nodejs:16 security update`,
//! `Moderate: virt:rhel and virt-devel:rhel …`). The release part of a row's version shows whether
//! the row is modular (`.module_el8.8.0+…`, or `.module+el8…` for Rocky).

/// Maximum number of modules in one summary. Each produces a row for every package. Real summaries
/// name two.
const MODULES: usize = 64;

/// Returns the modules in a summary, or none if there are more than [`MODULES`].
pub(crate) fn of_summary(summary: &str) -> Vec<String> {
    let mut found = Vec::new();
    for word in summary.split([' ', ',']) {
        let Some((name, stream)) = word.split_once(':') else { continue };
        let ok = |text: &str| {
            !text.is_empty()
                && text.len() <= 64
                && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        };
        if ok(name) && ok(stream) && !found.contains(&word.to_owned()) {
            found.push(word.to_owned());
        }
    }
    // Without module names, the modular rows apply to every module, so none is missed.
    if found.len() > MODULES { Vec::new() } else { found }
}

/// Returns the module qualifiers for a package that is fixed in `version`, one for each row to
/// create. A summary may contain a `name:version` that is not a module (`edk2:2022…`), so the
/// version determines whether the row is modular.
pub(crate) fn qualifiers(modules: &[String], version: &str) -> Vec<Option<String>> {
    match (kedge_artifact::rpm_module::is_modular(version), modules) {
        (false, _) => vec![Some(String::new())],
        (true, []) => vec![None],
        (true, some) => some.iter().cloned().map(Some).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_come_from_the_summary_and_count_only_for_modular_builds() {
        let check = |summary: &str, version: &str, expect: &[Option<&str>]| {
            let found = qualifiers(&of_summary(summary), version);
            let found: Vec<Option<&str>> = found.iter().map(Option::as_deref).collect();
            assert_eq!(found, expect, "{summary}");
        };
        let modular = "1:16.20.2-2.module_el8.8.0+3614+204d6f43";
        check("Important: nodejs:16 security, bug fix", modular, &[Some("nodejs:16")]);
        let two = "Moderate: virt:rhel and virt-devel:rhel security update";
        check(two, modular, &[Some("virt:rhel"), Some("virt-devel:rhel")]);
        check("Important: 389-ds security update", modular, &[None]);
        check("Moderate: edk2:20220126git security update", "2022-3.el9", &[Some("")]);
        check("Low: zlib security update", "1.2-3.el9", &[Some("")]);
        check("x: php:7.4", "7.4.30-1.module+el8.7.0+1+2", &[Some("php:7.4")]);
    }

    #[test]
    fn long_module_lists_miss_no_module() {
        let named = |count: usize| -> Vec<String> {
            let names: Vec<String> = (0..count).map(|number| format!("m{number}:1")).collect();
            of_summary(&names.join(" and "))
        };
        assert_eq!(named(MODULES).len(), MODULES);
        let found = qualifiers(&named(MODULES + 1), "1-1.module+el8.7.0+1+2");
        assert_eq!(found, [None], "the row counts for every module");
    }
}
