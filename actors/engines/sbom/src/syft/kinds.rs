//! Maps between kedge's package kinds and Syft's types.

use kedge_artifact::package::PackageKind;

/// Syft's type and language for one package kind.
pub(super) struct Row {
    kind: PackageKind,
    word: &'static str,
    language: &'static str,
}

const fn row(kind: PackageKind, word: &'static str, language: &'static str) -> Row {
    Row { kind, word, language }
}

/// One row per kind, in declaration order. Kinds that Syft does not have are written as
/// `UnknownPackage`.
const TABLE: [Row; 42] = [
    row(PackageKind::Deb, "deb", ""),
    row(PackageKind::Apk, "apk", ""),
    row(PackageKind::Rpm, "rpm", ""),
    row(PackageKind::Python, "python", "python"),
    row(PackageKind::Npm, "npm", "javascript"),
    row(PackageKind::Java, "java-archive", "java"),
    row(PackageKind::Go, "go-module", "go"),
    row(PackageKind::Rust, "rust-crate", "rust"),
    row(PackageKind::Gem, "gem", "ruby"),
    row(PackageKind::Composer, "php-composer", "php"),
    row(PackageKind::Nuget, "dotnet", "dotnet"),
    row(PackageKind::Binary, "binary", ""),
    row(PackageKind::Opkg, "deb", ""),
    row(PackageKind::Alpm, "alpm", ""),
    row(PackageKind::Portage, "portage", ""),
    row(PackageKind::Snap, "snap", ""),
    row(PackageKind::Nix, "nix", ""),
    row(PackageKind::Brew, "homebrew", ""),
    row(PackageKind::Conda, "conda", ""),
    row(PackageKind::Pear, "php-pear", "php"),
    row(PackageKind::Dart, "dart-pub", "dart"),
    row(PackageKind::Swift, "swift", "swift"),
    row(PackageKind::Cocoapods, "pod", "swift"),
    row(PackageKind::Hex, "hex", "elixir"),
    row(PackageKind::Otp, "erlang-otp", "erlang"),
    row(PackageKind::Hackage, "hackage", "haskell"),
    row(PackageKind::Lua, "lua-rocks", "lua"),
    row(PackageKind::Cran, "R-package", "R"),
    row(PackageKind::Conan, "conan", "c++"),
    row(PackageKind::Vcpkg, "vcpkg", "c++"),
    row(PackageKind::Julia, "UnknownPackage", ""),
    row(PackageKind::Opam, "opam", "ocaml"),
    row(PackageKind::Cpan, "UnknownPackage", ""),
    row(PackageKind::Swipl, "swiplpack", "swipl"),
    row(PackageKind::Terraform, "terraform", ""),
    row(PackageKind::GithubAction, "github-action", ""),
    row(PackageKind::Kernel, "linux-kernel", ""),
    row(PackageKind::KernelModule, "linux-kernel-module", ""),
    row(PackageKind::Wordpress, "wordpress-plugin", "php"),
    row(PackageKind::Bitnami, "bitnami", ""),
    row(PackageKind::Model, "model", ""),
    row(PackageKind::Other, "UnknownPackage", ""),
];

/// Additional Syft types that are accepted on input, including names from other Syft versions.
const ALIASES: [(&str, PackageKind); 9] = [
    ("jenkins-plugin", PackageKind::Java),
    ("graalvm-native-image", PackageKind::Java),
    ("php-pecl", PackageKind::Pear),
    ("github-action-workflow", PackageKind::GithubAction),
    ("dart", PackageKind::Dart),
    ("cocoapods", PackageKind::Cocoapods),
    ("gguf", PackageKind::Model),
    ("msrc-kb", PackageKind::Other),
    ("cpp", PackageKind::Conan),
];

/// Returns Syft's type and language for a package kind.
#[must_use]
pub fn words(kind: PackageKind) -> (&'static str, &'static str) {
    let found = TABLE.iter().find(|row| row.kind == kind);
    let row = found.expect("every kind has a row");
    (row.word, row.language)
}

/// Returns the package kind for a Syft type.
pub(super) fn kind(word: &str) -> Option<PackageKind> {
    let rows = TABLE.iter().filter(|row| row.word != "UnknownPackage");
    let found = rows.map(|row| (row.word, row.kind)).chain(ALIASES).find(|(name, _)| *name == word);
    found.map(|(_, kind)| kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_a_row() {
        for (row, known) in TABLE.iter().zip(PackageKind::ALL) {
            assert_eq!(row.kind, known);
            assert_eq!(words(known).0, row.word);
        }
        assert_eq!(kind("deb"), Some(PackageKind::Deb));
        assert_eq!(kind("java-archive"), Some(PackageKind::Java));
        assert_eq!(kind("UnknownPackage"), None);
    }
}
