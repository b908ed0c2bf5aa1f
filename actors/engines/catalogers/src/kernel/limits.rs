//! Limits of the kernel cataloger, with their reasons.

/// Bytes read from a kernel image. The x86 setup code, which holds the version, is at most 64
/// sectors after the boot sector.
pub(super) const HEAD_BYTES: u64 = 65 * 512;

/// Bytes of one module file. The largest in use (graphics drivers) have about 60 MB.
pub(super) const MODULE_BYTES_MAX: u64 = 128 << 20;

/// Decompressed size of a module.
pub(super) const INFLATED_BYTES_MAX: u64 = 256 << 20;

/// Window of a compressed module. The kernel's own build uses 2 MiB with xz (`scripts/Makefile.modinst`).
pub(super) const XZ_WINDOW_BYTES_MAX: u32 = 64 << 20;

/// Bytes read of a version or a `.modinfo` entry.
pub(super) const VERSION_BYTES_MAX: usize = 4096;

/// Dependencies per module. Real modules have fewer than 30.
pub(super) const NEEDS_MAX: usize = 1000;
