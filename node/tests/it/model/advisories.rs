//! The packages that an asset can have, and their advisories.

use Package::{Alpha, Beta, Curl, Gamma, GoLibrary, Libssl3, Libssl3t64, WindowsGoLibrary, Zlib};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Package {
    Alpha,
    Beta,
    Gamma,
    /// A module in a Go binary.
    GoLibrary,
    /// The same module in a binary for Windows, which its advisory does not affect.
    WindowsGoLibrary,
    /// Debian 12.
    Libssl3,
    /// Replaces [`Libssl3`] in Debian 13.
    Libssl3t64,
    /// Ubuntu, which fixes it only with extended support.
    Zlib,
    /// AlmaLinux.
    Curl,
}

pub(super) const PYTHON_PACKAGES: [Package; 3] = [Alpha, Beta, Gamma];
pub(super) const GO_PACKAGES: [Package; 2] = [GoLibrary, WindowsGoLibrary];
/// An image has at most one of these. A package that is listed twice is twice as likely.
pub(super) const OS_PACKAGES: [Package; 6] = [Libssl3, Libssl3, Libssl3t64, Zlib, Zlib, Curl];

impl Package {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Alpha => "alpha",
            Beta => "beta",
            Gamma => "gamma",
            GoLibrary | WindowsGoLibrary => "example.com/lib",
            Libssl3 => "libssl3",
            Libssl3t64 => "libssl3t64",
            Zlib => "zlib",
            Curl => "curl",
        }
    }

    /// Returns the package in the other release of Debian, or else the package itself.
    pub(super) fn renamed(self) -> Self {
        if self == Libssl3 {
            Libssl3t64
        } else if self == Libssl3t64 {
            Libssl3
        } else {
            self
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Database {
    GitHub,
    Go,
    Debian,
    Ubuntu,
    /// Publishes errata, which group CVEs and are not their aliases.
    AlmaLinux,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Advisory {
    /// The index in [`advisories`].
    pub(super) number: usize,
    pub(super) database: Database,
    pub(super) packages: &'static [Package],
    pub(super) is_high: bool,
    pub(super) is_withdrawn: bool,
    pub(super) cve_count: usize,
    /// Whether PyPA has also published it. That record's ID is then the primary ID.
    pub(super) has_second_record: bool,
}

/// The first advisories are those of [`PYTHON_PACKAGES`].
pub(super) fn advisories() -> Vec<Advisory> {
    let table: [(Database, &'static [Package], bool, usize); 7] = [
        (Database::GitHub, &[Alpha], true, 1),
        (Database::GitHub, &[Beta], true, 0),
        (Database::GitHub, &[Gamma], false, 0),
        (Database::Go, &[GoLibrary], false, 1),
        (Database::Debian, &[Libssl3, Libssl3t64], true, 1),
        (Database::Ubuntu, &[Zlib], true, 1),
        (Database::AlmaLinux, &[Curl], true, 2),
    ];

    let advisory = |(number, (database, packages, is_high, cve_count))| Advisory {
        number,
        database,
        packages,
        is_high,
        is_withdrawn: false,
        cve_count,
        has_second_record: false,
    };
    table.into_iter().enumerate().map(advisory).collect()
}

impl Advisory {
    /// Returns the ID of the first record, which never changes.
    pub(super) fn id(&self) -> String {
        match self.database {
            Database::GitHub => format!("GHSA-2222-3333-444{}", self.number + 2),
            Database::Go => "GO-2030-0001".to_owned(),
            Database::Debian | Database::Ubuntu => self.cve(0),
            Database::AlmaLinux => "ALSA-2030:1".to_owned(),
        }
    }

    pub(super) fn second_id(&self) -> String {
        format!("PYSEC-2030-70{}", self.number)
    }

    pub(super) fn cve(&self, index: usize) -> String {
        format!("CVE-2030-7{index}0{}", self.number)
    }

    pub(super) fn cves(&self) -> Vec<String> {
        (0..self.cve_count).map(|index| self.cve(index)).collect()
    }

    pub(super) fn displayed_id(&self) -> String {
        if self.cve_count == 1 {
            self.cve(0)
        } else if self.has_second_record {
            self.second_id()
        } else {
            self.id()
        }
    }

    /// Returns the IDs under which a search finds the advisory.
    pub(super) fn ids(&self) -> Vec<String> {
        let mut ids = self.cves();
        ids.push(self.id());
        ids.extend(self.has_second_record.then(|| self.second_id()));
        ids
    }

    /// Returns the IDs that a waiver may name. Some are not aliases yet, and one CVE of an erratum never is.
    pub(super) fn possible_ids(&self) -> Vec<String> {
        let mut ids = vec![self.id(), self.cve(0)];
        if self.database == Database::GitHub {
            ids.extend([self.id(), self.cve(1), self.second_id()]);
        }
        ids
    }

    /// Returns true if a waiver for `id` covers the whole advisory.
    pub(super) fn is_called(&self, id: &str) -> bool {
        if self.database == Database::AlmaLinux {
            return id == self.id();
        }
        self.ids().iter().any(|own| own == id)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Finding {
    pub(super) advisory: Advisory,
    pub(super) package: Package,
}

impl Finding {
    pub(super) fn describe(&self) -> String {
        format!("{} in {}", self.advisory.displayed_id(), self.package.name())
    }
}
