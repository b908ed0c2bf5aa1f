//! Limits of the Java catalogers, with their reasons.

/// Largest archive that is buffered whole, which is the fastest way to read it. The largest common
/// archives (jenkins.war, Flink) are about 120 MB. Larger archives of any size are *skimmed*:
/// reduced to their relevant members while they stream.
pub(super) const ARCHIVE_BYTES_MAX: u64 = 128 << 20;

/// Size of a skimmed archive: all member names plus the relevant content. A 280 MB archive with
/// 60,000 classes shrinks to 8 MB.
pub(super) const SKIMMED_BYTES_MAX: usize = 96 << 20;

/// Bytes decompressed while skimming, mostly for nested archives. The largest known application
/// archives are 2 GB.
pub(super) const SKIMMED_INFLATED_BYTES_MAX: u64 = 8 << 30;

/// Archive nesting depth. An EAR, a WAR, a JAR and a shaded JAR make four; the rest is headroom.
pub(super) const NESTING_MAX: usize = 8;

/// Archives read per captured file. Large application servers have about 1,000.
pub(super) const ARCHIVES_MAX: usize = 10_000;

/// Members per captured file, including nested archives. Fat JARs have up to 150,000.
pub(super) const MEMBERS_MAX: usize = 2_000_000;

/// Bytes decompressed per captured file, across all members.
pub(super) const INFLATED_BYTES_MAX: usize = 1 << 30;

/// Bytes of decompressed archives in memory at once (one archive per nesting level).
pub(super) const LIVE_BYTES_MAX: usize = 96 << 20;

/// Bytes read of `pom.properties`; real ones have about 100.
pub(super) const PROPERTIES_BYTES_MAX: usize = 64 << 10;

/// Bytes read of `MANIFEST.MF`. Signed archives list every member in it, but only the main section
/// at the start is needed.
pub(super) const MANIFEST_BYTES_MAX: usize = 256 << 10;

/// `pom.properties` files per archive. The largest shaded JARs have a few hundred.
pub(super) const PROPERTIES_FILES_MAX: usize = 5_000;

/// Bytes kept of a group, artifact or version.
pub(super) const NAME_BYTES_MAX: usize = 512;

/// Length of a member name: Linux's `PATH_MAX`.
pub(super) const MEMBER_NAME_BYTES_MAX: usize = 4096;

/// Bytes kept of the joined location of a nested archive.
pub(super) const LOCATION_BYTES_MAX: usize = 8192;

/// Packages per captured file.
pub(super) const PACKAGES_MAX: usize = 50_000;

/// Bytes read of a `pom.xml` in an archive. The largest real ones are about 100 KB.
pub(super) const POM_BYTES_MAX: usize = 1 << 20;

/// Name components kept of the Java package that holds most classes. Further components do not help
/// to identify the group.
pub(super) const CLASS_PACKAGE_DEPTH_MAX: usize = 8;

/// Properties substituted in one value of a POM; they may refer to each other.
pub(super) const SUBSTITUTIONS_MAX: usize = 32;

/// Bytes of a value in a POM after substitution.
pub(super) const VALUE_BYTES_MAX: usize = 512;

/// Length of a chain of parents, imported BOMs or relocations, which may form a cycle. Real chains have
/// fewer than ten links.
pub(super) const CHAIN_MAX: usize = 32;

/// Resolution steps (entries evaluated, lookups, exclusions compared) for all Maven projects of a
/// tree. Enough for a thousand modules that each inherit ten thousand managed versions.
pub(super) const RESOLUTION_STEPS_MAX: usize = 20_000_000;

/// Dependencies and BOM entries held for all Maven projects of a tree. Enough for a thousand
/// modules with 300 dependencies each, and for the POMs of these dependencies.
pub(super) const RESOLUTION_ENTRIES_MAX: usize = 1_000_000;
