//! The product catalog. A *product* is software that advisories name by vendor and product, and not
//! as a package of one ecosystem.
//!
//! `data/products.toml` has one entry for each product, which catalogers, feed parsers and the
//! matcher all read. `product` describes an entry, `catalog` finds entries by their names, and
//! `spelling` compares the names in CVE records. The crate does no I/O.
//!
//! `red_hat` names Red Hat's products on top of RHEL.

mod catalog;
mod product;
pub mod red_hat;
mod spelling;
mod windows;

pub use catalog::{Catalog, SOURCE, catalog};
pub use product::{Edition, Product, VersionOrder};
pub use windows::WindowsRelease;
