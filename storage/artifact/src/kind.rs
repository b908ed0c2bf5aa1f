//! Package kinds. A new ecosystem needs an entry in each of the four lists in this file.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The ecosystem of a package. Variants are stored by position, so only append.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PackageKind {
    Deb,
    Apk,
    Rpm,
    Python,
    Npm,
    Java,
    Go,
    Rust,
    Gem,
    Composer,
    Nuget,
    /// A program that is identified by its file content.
    Binary,
    /// OpenWrt and Yocto package.
    Opkg,
    /// Arch Linux package.
    Alpm,
    /// Gentoo package.
    Portage,
    /// Snap package.
    Snap,
    /// Package of a Nix store.
    Nix,
    /// Homebrew formula.
    #[serde(rename = "homebrew")]
    Brew,
    /// Conda package.
    Conda,
    /// PHP package of PEAR or PECL.
    Pear,
    /// Dart package.
    Dart,
    /// Swift package.
    Swift,
    /// CocoaPods pod.
    Cocoapods,
    /// Elixir or Erlang package.
    Hex,
    /// Erlang/OTP application.
    Otp,
    /// Haskell package.
    #[serde(rename = "haskell")]
    Hackage,
    /// Lua rock.
    Lua,
    /// R package.
    #[serde(rename = "r")]
    Cran,
    /// C or C++ package of Conan.
    Conan,
    /// C or C++ package of vcpkg.
    Vcpkg,
    /// Julia package.
    Julia,
    /// OCaml package.
    Opam,
    /// Perl distribution.
    Cpan,
    /// SWI-Prolog pack.
    Swipl,
    /// Terraform provider.
    Terraform,
    /// GitHub Action or reusable workflow.
    #[serde(rename = "github-action")]
    GithubAction,
    /// Linux kernel.
    #[serde(rename = "linux-kernel")]
    Kernel,
    /// Linux kernel module.
    #[serde(rename = "linux-kernel-module")]
    KernelModule,
    /// WordPress plugin.
    #[serde(rename = "wordpress-plugin")]
    Wordpress,
    /// Program of a Bitnami image.
    Bitnami,
    /// Machine-learning model file.
    Model,
    /// A package from an external SBOM that matches no other kind.
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// Installed by a distribution's package manager.
    Os,
    /// A library or program from a language ecosystem.
    Language,
    /// A program that is recognized directly, outside OS and language package managers.
    Program,
    /// Used at build time or run time, but not linked code.
    Build,
}

impl PackageKind {
    /// Every kind, in display order.
    pub const ALL: [Self; 42] = [
        Self::Deb,
        Self::Apk,
        Self::Rpm,
        Self::Python,
        Self::Npm,
        Self::Java,
        Self::Go,
        Self::Rust,
        Self::Gem,
        Self::Composer,
        Self::Nuget,
        Self::Binary,
        Self::Opkg,
        Self::Alpm,
        Self::Portage,
        Self::Snap,
        Self::Nix,
        Self::Brew,
        Self::Conda,
        Self::Pear,
        Self::Dart,
        Self::Swift,
        Self::Cocoapods,
        Self::Hex,
        Self::Otp,
        Self::Hackage,
        Self::Lua,
        Self::Cran,
        Self::Conan,
        Self::Vcpkg,
        Self::Julia,
        Self::Opam,
        Self::Cpan,
        Self::Swipl,
        Self::Terraform,
        Self::GithubAction,
        Self::Kernel,
        Self::KernelModule,
        Self::Wordpress,
        Self::Bitnami,
        Self::Model,
        Self::Other,
    ];

    /// Returns the serde name, which documents, tables and the API use.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Deb => "deb",
            Self::Apk => "apk",
            Self::Rpm => "rpm",
            Self::Python => "python",
            Self::Npm => "npm",
            Self::Java => "java",
            Self::Go => "go",
            Self::Rust => "rust",
            Self::Gem => "gem",
            Self::Composer => "composer",
            Self::Nuget => "nuget",
            Self::Binary => "binary",
            Self::Opkg => "opkg",
            Self::Alpm => "alpm",
            Self::Portage => "portage",
            Self::Snap => "snap",
            Self::Nix => "nix",
            Self::Brew => "homebrew",
            Self::Conda => "conda",
            Self::Pear => "pear",
            Self::Dart => "dart",
            Self::Swift => "swift",
            Self::Cocoapods => "cocoapods",
            Self::Hex => "hex",
            Self::Otp => "otp",
            Self::Hackage => "haskell",
            Self::Lua => "lua",
            Self::Cran => "r",
            Self::Conan => "conan",
            Self::Vcpkg => "vcpkg",
            Self::Julia => "julia",
            Self::Opam => "opam",
            Self::Cpan => "cpan",
            Self::Swipl => "swipl",
            Self::Terraform => "terraform",
            Self::GithubAction => "github-action",
            Self::Kernel => "linux-kernel",
            Self::KernelModule => "linux-kernel-module",
            Self::Wordpress => "wordpress-plugin",
            Self::Bitnami => "bitnami",
            Self::Model => "model",
            Self::Other => "other",
        }
    }

    /// Returns the purl type (purl-spec `PURL-TYPES`). Scanners use some types that are not
    /// registered in the specification, such as `wordpress-plugin`, `snap`, `pear`, `vcpkg` and
    /// `otp`.
    #[must_use]
    pub const fn purl_type(self) -> &'static str {
        match self {
            Self::Deb => "deb",
            Self::Apk => "apk",
            Self::Rpm => "rpm",
            Self::Python => "pypi",
            Self::Npm => "npm",
            Self::Java => "maven",
            Self::Go => "golang",
            Self::Rust => "cargo",
            Self::Gem => "gem",
            Self::Composer => "composer",
            Self::Nuget => "nuget",
            Self::Binary | Self::Kernel | Self::KernelModule | Self::Other => "generic",
            Self::Opkg => "opkg",
            Self::Alpm => "alpm",
            Self::Portage => "ebuild",
            Self::Snap => "snap",
            Self::Nix => "nix",
            Self::Brew => "brew",
            Self::Conda => "conda",
            Self::Pear => "pear",
            Self::Dart => "pub",
            Self::Swift => "swift",
            Self::Cocoapods => "cocoapods",
            Self::Hex => "hex",
            Self::Otp => "otp",
            Self::Hackage => "hackage",
            Self::Lua => "luarocks",
            Self::Cran => "cran",
            Self::Conan => "conan",
            Self::Vcpkg => "vcpkg",
            Self::Julia => "julia",
            Self::Opam => "opam",
            Self::Cpan => "cpan",
            Self::Swipl => "swiplpack",
            Self::Terraform => "terraform",
            Self::GithubAction => "github",
            Self::Wordpress => "wordpress-plugin",
            Self::Bitnami => "bitnami",
            Self::Model => "huggingface",
        }
    }

    #[must_use]
    pub const fn family(self) -> Family {
        match self {
            Self::Deb
            | Self::Apk
            | Self::Rpm
            | Self::Opkg
            | Self::Alpm
            | Self::Portage
            | Self::Nix => Family::Os,
            Self::Python
            | Self::Npm
            | Self::Java
            | Self::Go
            | Self::Rust
            | Self::Gem
            | Self::Composer
            | Self::Nuget
            | Self::Conda
            | Self::Pear
            | Self::Dart
            | Self::Swift
            | Self::Cocoapods
            | Self::Hex
            | Self::Otp
            | Self::Hackage
            | Self::Lua
            | Self::Cran
            | Self::Conan
            | Self::Vcpkg
            | Self::Julia
            | Self::Opam
            | Self::Cpan
            | Self::Swipl
            | Self::Wordpress => Family::Language,
            Self::Binary
            | Self::Snap
            | Self::Brew
            | Self::Kernel
            | Self::KernelModule
            | Self::Bitnami
            | Self::Other => Family::Program,
            Self::Terraform | Self::GithubAction | Self::Model => Family::Build,
        }
    }

    #[must_use]
    pub const fn is_os(self) -> bool {
        matches!(self.family(), Family::Os)
    }

    /// Returns the kind for a purl type. `generic` maps to `Binary`.
    #[must_use]
    pub fn of_purl_type(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.purl_type() == text)
    }
}

impl fmt::Display for PackageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_serde_and_unique() {
        for (index, kind) in PackageKind::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, index);
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.as_str());
            let same = PackageKind::ALL.into_iter().filter(|k| k.as_str() == kind.as_str());
            assert_eq!(same.count(), 1);
        }
        assert_eq!(PackageKind::of_purl_type("generic"), Some(PackageKind::Binary));
        assert_eq!(PackageKind::of_purl_type("pub"), Some(PackageKind::Dart));
        assert_eq!(PackageKind::of_purl_type("x"), None);
    }
}
