//! Provides threads to the parsers of large archives.

use crate::limits::PARSER_THREADS_MAX;
use kedge_feeds::Threads;
use std::thread;

/// One thread for each further core.
pub(crate) struct SpareCores;

impl Threads for SpareCores {
    fn run(&self, reader: Box<dyn FnOnce() + '_>, worker: &(dyn Fn() + Sync)) {
        let core_count = thread::available_parallelism().map_or(1, usize::from);

        thread::scope(|scope| {
            for _ in 1..core_count.min(PARSER_THREADS_MAX) {
                // If no thread can be started, the reader parses all records.
                let _ =
                    thread::Builder::new().name("feed-parser".into()).spawn_scoped(scope, worker);
            }
            reader();
        });
    }
}
