//! Reuses zstd's contexts. Creating one queries the processor's features, which in a virtual machine
//! takes longer than compressing a small document.

use parking_lot::Mutex;
use zstd::zstd_safe::{CCtx, DCtx, ResetDirective};

/// Idle contexts of each kind.
const CONTEXTS_MAX: usize = 8;

/// A context keeps the buffers of its largest document.
const CONTEXT_BYTES_MAX: usize = 4 << 20;

static COMPRESSORS: Mutex<Vec<CCtx<'static>>> = Mutex::new(Vec::new());
static DECOMPRESSORS: Mutex<Vec<DCtx<'static>>> = Mutex::new(Vec::new());

/// Calls `work` with a context that has the default parameters.
pub(super) fn with_compressor<R>(work: impl FnOnce(&mut CCtx<'static>) -> R) -> R {
    let idle = COMPRESSORS.lock().pop();
    let mut context = idle.unwrap_or_default();
    let result = work(&mut context);

    let is_reset = context.reset(ResetDirective::SessionAndParameters).is_ok();
    if is_reset && context.sizeof() <= CONTEXT_BYTES_MAX {
        keep(&COMPRESSORS, context);
    }
    result
}

/// Calls `work` with a context that has the default parameters.
pub(super) fn with_decompressor<R>(work: impl FnOnce(&mut DCtx<'static>) -> R) -> R {
    let idle = DECOMPRESSORS.lock().pop();
    let mut context = idle.unwrap_or_default();
    let result = work(&mut context);

    let is_reset = context.reset(ResetDirective::SessionAndParameters).is_ok();
    if is_reset && context.sizeof() <= CONTEXT_BYTES_MAX {
        keep(&DECOMPRESSORS, context);
    }
    result
}

fn keep<T>(pool: &Mutex<Vec<T>>, context: T) {
    let mut pool = pool.lock();
    if pool.len() < CONTEXTS_MAX {
        pool.push(context);
    }
}
