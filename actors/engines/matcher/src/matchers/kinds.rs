//! The advisory source, name normalization and version scheme of each package type.

use std::borrow::Cow;
use std::sync::LazyLock;

use kedge_artifact::advisory::Scope;
use kedge_artifact::package::{Package, PackageKind};
use kedge_version::Scheme;

use super::{Context, Plan, action, conda, cpe, go, java, language, os, rpm, rust};

/// How packages of one kind are matched.
pub(crate) struct Kind {
    kind: PackageKind,
    pub(crate) data: Data,
    names: Names,
    pub(crate) scheme: Scheme,
    /// Plans the lookups.
    pub(super) plan: for<'a> fn(&'a Package, &'a Context<'a>) -> Plan<'a>,
}

/// The source of a package type's advisories.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Data {
    /// Only the feed of the image's distribution.
    Distro,
    /// A language ecosystem, by its OSV name.
    Ecosystem(&'static str),
    /// A language ecosystem, or NVD if the ecosystem has no data.
    EcosystemOrCpe(&'static str, Naming),
    /// Only NVD.
    Cpe(Naming),
    /// No feed covers this type.
    Nowhere,
}

/// The CPEs by which a package type may be looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming {
    /// Only declared CPEs. Guesses would match unrelated products.
    Stated,
    /// Also the CPEs of the upstream project.
    Upstream,
    /// Also the package's own name, if the advisory targets libraries of this language.
    Library(&'static str),
}

/// How an ecosystem normalizes names. The dataset's keys use the same rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Names {
    AsWritten,
    Lower,
    /// PEP 503: runs of `-`, `_` and `.` are one `-`.
    Pep503,
    /// A URL without its scheme and `.git`.
    Repository,
}

use Naming::{Library, Stated, Upstream};
use PackageKind as K;

static KINDS: [Kind; PackageKind::ALL.len()] = [
    distro(K::Deb, Scheme::Deb, os::plan),
    distro(K::Apk, Scheme::Apk, os::plan),
    distro(K::Rpm, Scheme::Rpm, rpm::plan),
    with_names(Names::Pep503, ecosystem(K::Python, "pypi", Scheme::Pep440)),
    ecosystem(K::Npm, "npm", Scheme::Npm),
    Kind { plan: java::plan, ..ecosystem(K::Java, "maven", Scheme::Maven) },
    Kind { plan: go::plan, ..ecosystem(K::Go, "go", Scheme::Go) },
    Kind { plan: rust::plan, ..ecosystem(K::Rust, "crates.io", Scheme::Semver) },
    ecosystem(K::Gem, "rubygems", Scheme::Gem),
    with_names(Names::Lower, ecosystem(K::Composer, "packagist", Scheme::Composer)),
    with_names(Names::Lower, ecosystem(K::Nuget, "nuget", Scheme::Nuget)),
    by_cpe(K::Binary, Stated),
    by_cpe(K::Opkg, Upstream),
    distro(K::Alpm, Scheme::Alpm, os::plan),
    by_cpe(K::Portage, Upstream),
    by_cpe(K::Snap, Upstream),
    by_cpe(K::Nix, Upstream),
    by_cpe(K::Brew, Upstream),
    Kind { plan: conda::plan, ..by_cpe(K::Conda, Upstream) },
    by_cpe(K::Pear, Library("php")),
    with_names(Names::Lower, ecosystem(K::Dart, "pub", Scheme::Pub)),
    with_names(Names::Repository, ecosystem(K::Swift, "swifturl", Scheme::Semver)),
    nowhere(K::Cocoapods),
    with_names(Names::Lower, ecosystem(K::Hex, "hex", Scheme::Hex)),
    nowhere(K::Otp),
    ecosystem(K::Hackage, "hackage", Scheme::Hackage),
    by_cpe(K::Lua, Library("lua")),
    ecosystem(K::Cran, "cran", Scheme::Cran),
    or_cpe(Upstream, ecosystem(K::Conan, "conancenter", Scheme::Conan)),
    by_cpe(K::Vcpkg, Upstream),
    ecosystem(K::Julia, "julia", Scheme::Julia),
    ecosystem(K::Opam, "opam", Scheme::Deb),
    by_cpe(K::Cpan, Library("perl")),
    nowhere(K::Swipl),
    nowhere(K::Terraform),
    Kind {
        plan: action::plan,
        ..with_names(Names::Lower, ecosystem(K::GithubAction, "github actions", Scheme::Semver))
    },
    by_cpe(K::Kernel, Stated),
    // In-tree modules are covered by the kernel's advisories, and no feed covers the others.
    nowhere(K::KernelModule),
    or_cpe(
        Library("wordpress"),
        with_names(Names::Lower, ecosystem(K::Wordpress, "wordpress", Scheme::Fuzzy)),
    ),
    ecosystem(K::Bitnami, "bitnami", Scheme::Bitnami),
    nowhere(K::Model),
    by_cpe(K::Other, Stated),
];

/// Checks that each entry is at the index of its package type.
const _: () = {
    let mut index = 0;
    while index < KINDS.len() {
        assert!(
            KINDS[index].kind as usize == index,
            "KINDS must have one entry per kind, in order"
        );
        index += 1;
    }
};

const fn distro(
    kind: PackageKind,
    scheme: Scheme,
    plan: for<'a> fn(&'a Package, &'a Context<'a>) -> Plan<'a>,
) -> Kind {
    Kind { kind, data: Data::Distro, names: Names::AsWritten, scheme, plan }
}

const fn ecosystem(kind: PackageKind, name: &'static str, scheme: Scheme) -> Kind {
    let data = Data::Ecosystem(name);
    Kind { kind, data, names: Names::AsWritten, scheme, plan: language::plan }
}

const fn with_names(names: Names, row: Kind) -> Kind {
    Kind { names, ..row }
}

const fn or_cpe(naming: Naming, row: Kind) -> Kind {
    let Data::Ecosystem(name) = row.data else { panic!("only an ecosystem can fall back to CPEs") };
    Kind { data: Data::EcosystemOrCpe(name, naming), plan: cpe::plan, ..row }
}

const fn by_cpe(kind: PackageKind, naming: Naming) -> Kind {
    let (data, scheme) = (Data::Cpe(naming), Scheme::Fuzzy);
    Kind { kind, data, names: Names::AsWritten, scheme, plan: cpe::plan }
}

const fn nowhere(kind: PackageKind) -> Kind {
    let (data, scheme) = (Data::Nowhere, Scheme::Fuzzy);
    Kind { kind, data, names: Names::AsWritten, scheme, plan: |_, _| Plan::none() }
}

pub(crate) fn of(kind: PackageKind) -> &'static Kind {
    &KINDS[kind as usize]
}

/// Returns the version scheme of a package type.
#[must_use]
pub fn scheme_of(kind: PackageKind) -> Scheme {
    of(kind).scheme
}

/// Returns true if two names are the same package in the ecosystem of `kind`, as `Jinja2` and `jinja2` are.
#[must_use]
pub fn is_same_name(kind: PackageKind, a: &str, b: &str) -> bool {
    of(kind).normalize(a) == of(kind).normalize(b)
}

/// Returns the scope of a language ecosystem's advisories.
#[must_use]
pub fn ecosystem_of(kind: PackageKind) -> Option<&'static Scope> {
    of(kind).ecosystem()
}

/// The ecosystem scope of each package type.
static ECOSYSTEMS: LazyLock<Vec<Option<Scope>>> = LazyLock::new(|| {
    let scope = |kind: &Kind| match kind.data {
        Data::Ecosystem(name) | Data::EcosystemOrCpe(name, _) => {
            Some(Scope::Ecosystem { name: name.to_owned() })
        }
        Data::Distro | Data::Cpe(_) | Data::Nowhere => None,
    };
    KINDS.iter().map(scope).collect()
});

/// Returns every ecosystem in which packages may be looked up.
pub(crate) fn ecosystems() -> impl Iterator<Item = &'static Scope> {
    ECOSYSTEMS.iter().flatten().chain([&*cpe::RUBY])
}

impl Kind {
    /// Returns the ecosystem scope of a language package type.
    pub(crate) fn ecosystem(&self) -> Option<&'static Scope> {
        ECOSYSTEMS[self.kind as usize].as_ref()
    }

    /// Normalizes a name as the ecosystem's advisories do.
    pub(crate) fn normalize<'a>(&self, name: &'a str) -> Cow<'a, str> {
        match self.names {
            Names::AsWritten => Cow::Borrowed(name),
            Names::Lower => lower(name),
            Names::Pep503 => pep503(name),
            Names::Repository => kedge_artifact::purl::repository_name(name).into(),
        }
    }
}

fn lower(name: &str) -> Cow<'_, str> {
    match name.chars().any(char::is_uppercase) {
        true => Cow::Owned(name.to_lowercase()),
        false => Cow::Borrowed(name),
    }
}

fn pep503(name: &str) -> Cow<'_, str> {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    if name.bytes().all(plain) {
        return Cow::Borrowed(name);
    }
    let mut out = String::with_capacity(name.len());
    for c in name.chars() {
        match c {
            '-' | '_' | '.' if out.ends_with('-') => {}
            '-' | '_' | '.' => out.push('-'),
            c => out.extend(c.to_lowercase()),
        }
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_normalized_like_dataset_keys() {
        let check = |kind, name: &str, expect: &str| assert_eq!(of(kind).normalize(name), expect);
        check(K::Python, "Zope.Interface__X", "zope-interface-x");
        check(K::Python, "requests", "requests");
        check(K::Npm, "@Scope/Name", "@Scope/Name");
        check(K::Nuget, "Newtonsoft.Json", "newtonsoft.json");
        check(K::Swift, "https://github.com/Apple/swift-nio.git", "github.com/apple/swift-nio");
        check(K::GithubAction, "Azure/login", "azure/login");
        check(K::Java, "Org:Art", "Org:Art");
    }
}
