//! Global search across assets, workloads, packages, findings, settings and pages.

use crate::client::encode;
use crate::menu;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::policies::{ListPolicies, PolicyDetailQuery};
use kedge_api::anchore::registries::ListRegistries;
use kedge_api::anchore::sources::Source;
use kedge_api::anchore::users::{GetUser, ListUsers};
use kedge_api::kedge::assets::{ListAssets, ListAssetsQuery};
use kedge_api::kedge::finding_list::{ListFindings, ListFindingsQuery};
use kedge_api::kedge::packages::{SearchPackages, SearchPackagesQuery, containing};
use kedge_api::kedge::workloads::{ListWorkloads, ListWorkloadsQuery, WorkloadRow};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Maximum number of results of each kind.
const ROWS: usize = 8;

/// Prefixes of vulnerability IDs.
const ID_PREFIXES: [&str; 12] = [
    "CVE-", "GHSA-", "GO-", "PYSEC-", "RUSTSEC-", "OSV-", "DSA-", "DLA-", "USN-", "RHSA-", "ALAS",
    "ELSA-",
];

/// Returns the page for a complete image digest or vulnerability ID.
pub(super) fn exact(text: &str) -> Option<String> {
    let hex = text.strip_prefix("sha256:").unwrap_or_default();
    if hex.len() == 64 && hex.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Some(format!("/images/{}", encode(text)));
    }
    let upper = text.to_ascii_uppercase();
    let is_id = ID_PREFIXES.iter().any(|prefix| upper.starts_with(prefix));
    let is_one = is_id && upper.bytes().any(|byte| byte.is_ascii_digit()) && !upper.contains(' ');
    let is_cve = upper.starts_with("CVE-");
    is_one.then(|| format!("/vulnerabilities/{}", encode(if is_cve { &upper } else { text })))
}

fn link(path: String, label: &str, about: &str) -> Value {
    context! { path, label, about }
}

fn pages(is_wanted: &dyn Fn(&str) -> bool) -> Vec<Value> {
    let pages = menu::links().filter(|(label, _)| is_wanted(label));
    pages.map(|(label, path)| link(path.to_owned(), label, "page")).collect()
}

fn workload(WorkloadRow { cluster, kind, name, .. }: &WorkloadRow) -> Value {
    let path = format!("/workloads?cluster={}&text={}", encode(cluster), encode(name));
    link(path, name, &format!("{kind} in {cluster}"))
}

/// Returns the name of a source or an uploaded SBOM, as in the list of findings.
pub(super) fn source_name(Source { host, repository_name, revision, .. }: &Source) -> String {
    match host.as_str() {
        "" => format!("{repository_name}@{revision}"),
        host => format!("{host}/{repository_name}@{revision}"),
    }
}

pub(crate) async fn show(visit: Visit) -> Content {
    let Some(text) = visit.query("q") else {
        return Ok(context! { packages => (), others => () });
    };
    if let Some(path) = exact(text) {
        return Err(PageError::Redirect(path));
    }
    let client = &visit.client;
    let own = client.call(GetUser {}).await?.account_name;
    let account_name = client.account().map_or(own, str::to_owned);
    let limit = Some(ROWS);
    let assets = ListAssetsQuery { text: Some(text.to_owned()), limit, ..Default::default() };
    let packages =
        SearchPackagesQuery { package: Some(containing(text)), limit, ..Default::default() };
    let findings = ListFindingsQuery { text: Some(text.to_owned()), limit, ..Default::default() };
    let workloads = ListWorkloadsQuery { text: Some(text.to_owned()), limit, ..Default::default() };
    let (workloads, findings, assets, packages, policies, registries, users) = join!(
        client.call(ListWorkloads { query: workloads }),
        client.call(ListFindings { query: findings }),
        client.call(ListAssets { query: assets }),
        client.call(SearchPackages { query: packages }),
        client.call(ListPolicies { query: PolicyDetailQuery::default() }),
        client.call(ListRegistries {}),
        client.call(ListUsers { account_name }),
    );
    // An invalid package name simply has no results.
    let packages = packages.unwrap_or_default().packages;
    let wanted = text.to_lowercase();
    let is_wanted = |name: &str| name.to_lowercase().contains(&wanted);
    let mut others = pages(&is_wanted);
    others.extend(if_allowed(workloads)?.unwrap_or_default().rows.iter().map(workload));
    for policy in if_allowed(policies)?.unwrap_or_default() {
        if is_wanted(&policy.name) {
            others.push(link(
                format!("/policies/{}", encode(&policy.policy_id)),
                &policy.name,
                "policy",
            ));
        }
    }
    for registry in if_allowed(registries)?.unwrap_or_default() {
        if is_wanted(&registry.registry) {
            others.push(link("/registries".to_owned(), &registry.registry, "registry"));
        }
    }
    for user in if_allowed(users)?.unwrap_or_default() {
        if is_wanted(&user.username) {
            others.push(link("/access".to_owned(), &user.username, "user"));
        }
    }
    Ok(context! {
        named => if_allowed(assets)?.map(Serde),
        packages => Serde(packages),
        findings => if_allowed(findings)?.map(Serde),
        others,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn complete_ids_lead_to_their_page() {
        let digest = format!("sha256:{}", "a".repeat(64));
        assert_eq!(exact(&digest), Some(format!("/images/{digest}")));
        assert_eq!(exact("cve-2021-44228").as_deref(), Some("/vulnerabilities/CVE-2021-44228"));
        assert_eq!(exact("GHSA-jfh8-c2jp").as_deref(), Some("/vulnerabilities/GHSA-jfh8-c2jp"));
        for other in ["", "sha256:aa", "cve-", "go-redis", "log4j"] {
            assert_eq!(exact(other), None, "{other}");
        }
    }
}
