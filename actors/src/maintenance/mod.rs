//! The work of the `maintenance` supervisor: the index, blobs, disk space and backups.

pub(crate) mod actors;
mod collect_garbage;
mod free_disk;
mod measure_disk;
mod prune_rows;
