//! PHP packages. `composer_lock` and `composer_installed` share the entry parser in `composer`.
//! `pear` reads PEAR and PECL registries, which `serialized` decodes.

mod composer;
pub(super) mod composer_installed;
pub(super) mod composer_lock;
pub(super) mod pear;
mod serialized;
