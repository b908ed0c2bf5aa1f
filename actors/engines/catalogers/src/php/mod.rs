//! PHP packages. `composer_lock` and `composer_installed` share the entry parser in `composer`.
//! `pear` reads PEAR and PECL registries, which `serialized` decodes. `drupal` reads the modules
//! and themes that were installed without Composer.

mod composer;
pub(super) mod composer_installed;
pub(super) mod composer_lock;
pub(super) mod drupal;
pub(super) mod pear;
mod serialized;
