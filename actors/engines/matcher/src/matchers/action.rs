//! GitHub Actions. References such as `v4` and `main` move with every release, so only a full
//! version identifies the code (GitHub Docs, "Using tags for release management").

use kedge_artifact::package::Package;
use kedge_artifact::problem::Problem;

use super::{Context, Plan, language, place};

pub(super) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    let version = package.version.strip_prefix('v').unwrap_or(&package.version);
    let numbers = version.split(['-', '+']).next().unwrap_or_default().split('.');
    let number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if numbers.clone().count() == 3 && numbers.clone().all(number) {
        return language::plan(package, context);
    }
    Plan::problem(Problem::info(
        "action_version_moves",
        place(package),
        "the action is referenced by branch, commit or major version, so it was not matched",
    ))
}
