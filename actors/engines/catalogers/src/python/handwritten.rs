//! Recognizes a requirements file that lists only direct dependencies. pip installs the indirect ones
//! too, in versions that no file records.

use kedge_artifact::package::Package;
use kedge_artifact::problem::Problem;

/// Code of the gap for such a file.
pub const REQUIREMENTS_INCOMPLETE: &str = "requirements_incomplete";

/// Popular distributions, each with a dependency that all its recent releases have.
const DEPENDENCIES: [(&str, &str); 16] = [
    ("aiohttp", "multidict"),
    ("boto3", "botocore"),
    ("celery", "kombu"),
    ("cryptography", "cffi"),
    ("django", "sqlparse"),
    ("fastapi", "starlette"),
    ("flask", "werkzeug"),
    ("httpx", "httpcore"),
    ("jinja2", "markupsafe"),
    ("matplotlib", "numpy"),
    ("pandas", "numpy"),
    ("paramiko", "cryptography"),
    ("requests", "urllib3"),
    ("scikit-learn", "scipy"),
    ("transformers", "tokenizers"),
    ("uvicorn", "h11"),
];

/// Returns a gap if a dependency of one of the file's `packages` is not in `is_listed`.
pub(super) fn gap(
    path: &str,
    packages: &[Package],
    is_listed: impl Fn(&str) -> bool,
) -> Option<Problem> {
    let is_needed = |name: &str| packages.iter().any(|it| it.name == name && !it.development);
    let mut known = DEPENDENCIES.iter().filter(|(name, _)| is_needed(name));
    let (name, missing) = known.find(|(_, dependency)| !is_listed(dependency))?;

    let message = format!(
        "the file seems to list only direct dependencies ({name} needs {missing}), so indirect ones \
         were not checked; generate it with `pip-compile` or `pip freeze`"
    );
    Some(Problem::degraded(REQUIREMENTS_INCOMPLETE, format!("/{path}"), message))
}
