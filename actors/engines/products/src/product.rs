//! One entry of the catalog. Every CPE has the form `vendor:product`, lowercase and unescaped.

use crate::windows::WindowsRelease;
use serde::Deserialize;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Product {
    /// The package name in SBOMs.
    pub name: String,
    /// The package URL without a version. Default: `pkg:generic/NAME`.
    purl: Option<String>,
    /// The CPEs that SBOMs list.
    pub cpes: Vec<String>,
    /// Further CPEs that feeds use for the product.
    pub aliases: Vec<String>,
    /// The CPE for the vendor's records, unless they name one. Default: the first of `cpes`.
    main_cpe: Option<String>,
    /// CPEs of other products whose advisories also apply, as MySQL's do to Percona Server.
    pub includes: Vec<String>,
    /// Values of a CPE's target software that mean the product itself. Any other language means a
    /// library with the same name.
    pub languages: Vec<String>,
    /// Further names in distributions, Conda, Homebrew and similar package managers.
    pub packages: Vec<String>,
    /// True if Conda's package with the product's name is a Python project, such as its client.
    pub has_conda_namesake: bool,
    /// Set if some advisories concern only a paid edition, which has a package of its own.
    pub enterprise: Option<Edition>,
    /// The Java archives that represent the product, as `group:artifact`.
    pub maven: Vec<String>,
    /// The Composer package under which the vendor publishes advisories.
    pub composer: Option<String>,
    /// `ProductName` in the version resource of a Windows program.
    pub windows_name: Option<String>,
    /// Set if the product is Windows itself.
    pub windows_release: Option<WindowsRelease>,
    /// The repository, if OSV records name it instead of a package.
    pub repository: Option<String>,
    /// `Vendor:Product` in the vendor's CVE records, if that does not resemble one of the CPEs.
    pub vendor_names: Vec<String>,
    /// The CPE of another build of the same code, whose vendor's records apply. An override that
    /// lists only that build excludes this product.
    pub shares_records_of: Option<String>,
    /// Phrases in the descriptions of shared records that concern only the other build.
    pub lacks: Vec<String>,
    pub version_order: VersionOrder,
    /// How many leading numbers identify a release line. Default: all except the last.
    line_numbers: Option<usize>,
    /// True if the vendor's records list only the last affected release of each line.
    pub lists_last_affected: bool,
    /// Rules that recognize the product's files. The catalogers define their keys.
    #[serde(rename = "classifier")]
    pub classifiers: Vec<toml::Table>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edition {
    pub package: String,
    /// The name of the edition's own advisories.
    pub cpe: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VersionOrder {
    #[default]
    Generic,
    Java,
    Openssl,
}

impl Product {
    #[must_use]
    pub fn purl(&self) -> String {
        self.purl.clone().unwrap_or_else(|| format!("pkg:generic/{}", self.name))
    }

    /// Returns every CPE that means this product.
    pub fn all_cpes(&self) -> impl Iterator<Item = &str> {
        let edition = self.enterprise.iter().map(|edition| &edition.cpe);
        self.cpes.iter().chain(&self.aliases).chain(edition).map(String::as_str)
    }

    #[must_use]
    pub fn is_enterprise(&self, cpe: &str) -> bool {
        self.enterprise.as_ref().is_some_and(|edition| edition.cpe == cpe)
    }

    #[must_use]
    pub fn has_cpe(&self, cpe: &str) -> bool {
        self.all_cpes().any(|known| known == cpe)
    }

    #[must_use]
    pub fn main_cpe(&self) -> Option<&str> {
        self.main_cpe.as_deref().or_else(|| self.all_cpes().next())
    }

    /// Strips the labels of Java releases, which would sort like those of pre-releases:
    /// `4.1.100.Final`, `5.2.20.RELEASE`, `9.4.51.v20230217` and `9.0.62.redhat-00018`.
    #[must_use]
    pub fn release(version: &str) -> &str {
        let labels = [".Final", ".RELEASE", ".GA", ".v20", ".redhat-"];
        let end = labels.iter().filter_map(|label| version.find(label)).min();
        &version[..end.unwrap_or(version.len())]
    }

    /// Returns the release line of a version: `8.2` for `8.2.35`, and `16` for `16.4`. A product
    /// that is not in the catalog has the default convention.
    #[must_use]
    pub fn release_line<'v>(product: Option<&Self>, version: &'v str) -> &'v str {
        let is_java = product.is_some_and(|product| product.version_order == VersionOrder::Java);
        let version = version.strip_prefix("1.").filter(|_| is_java).unwrap_or(version);

        let end = version.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(version.len());
        let numbers = version[..end].trim_end_matches('.');

        let mut dots = numbers.match_indices('.').map(|(position, _)| position);
        let end = match product.and_then(|product| product.line_numbers) {
            Some(count) => dots.nth(count.saturating_sub(1)),
            None => dots.next_back(),
        };
        &numbers[..end.unwrap_or(numbers.len())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_lines_follow_the_products_convention() {
        for (package, version, line) in [
            ("unknown", "8.2.35", "8.2"),
            ("unknown", "9.0.0.M1", "9.0"),
            ("unknown", "127", "127"),
            ("postgresql", "16.4", "16"),
            ("node", "22.14.0", "22"),
            ("openjdk", "1.8.0_302", "8"),
            ("openjdk", "21", "21"),
        ] {
            let product = crate::catalog().by_package(package);

            assert_eq!(Product::release_line(product, version), line, "{package} {version}");
        }
    }
}
