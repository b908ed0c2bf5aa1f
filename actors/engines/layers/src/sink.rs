//! The destination of the file body that is being read.

use crate::budget::Permit;
use kedge_catalogers::binary::BinaryScanner;
use kedge_catalogers::{Cataloger, Skim};

pub(super) enum Sink {
    None,
    Whole {
        row: u32,
        cataloger: &'static Cataloger,
        size: usize,
        bytes: Vec<u8>,
        _leave: Permit,
    },
    /// The first `wanted` bytes of a body that may be longer.
    Head {
        row: u32,
        cataloger: &'static Cataloger,
        bytes: Vec<u8>,
        wanted: usize,
        _leave: Permit,
    },
    /// An archive that is reduced to its relevant parts while it streams.
    Skim {
        row: u32,
        cataloger: &'static Cataloger,
        skim: Box<Skim>,
    },
    Binary {
        row: u32,
        scanner: Box<BinaryScanner>,
    },
}
