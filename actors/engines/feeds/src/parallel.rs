//! Parses the records of a large archive on several threads. The calling thread decompresses the
//! archive, and also parses records while the other threads are busy.

use crate::archive::{self, LARGE};
use crate::limits::{BATCH_BYTES, QUEUED_BYTES};
use crate::parse::{Item, Output, ParseError, ReadSeek, Tally};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Mutex, PoisonError};

/// Threads that the caller provides, because this crate starts none.
pub trait Threads {
    /// Runs `reader` on the calling thread and `worker` on each other thread, until all return.
    fn run(&self, reader: Box<dyn FnOnce() + '_>, worker: &(dyn Fn() + Sync));
}

type Visit<'a> = dyn Fn(&str, &[u8], &mut Output<'_>) + Sync + 'a;

/// Records by name, which one thread parses together.
#[derive(Default)]
struct Batch {
    records: Vec<(String, Vec<u8>)>,
    size_bytes: usize,
}

impl Batch {
    fn push(&mut self, name: &str, bytes: &[u8]) {
        self.size_bytes += name.len() + bytes.len() + size_of::<(String, Vec<u8>)>();
        self.records.push((name.to_owned(), bytes.to_vec()));
    }

    fn visit(&self, out: &mut Output<'_>, visit: &Visit<'_>) {
        for (name, bytes) in &self.records {
            visit(name, bytes, out);
        }
    }

    fn parse(&self, visit: &Visit<'_>) -> (Vec<Item>, Tally) {
        let mut items = Vec::new();
        let mut sink = |item| items.push(item);
        let mut out = Output::new(&mut sink);
        self.visit(&mut out, visit);

        let tally = out.into_tally();
        (items, tally)
    }
}

/// Calls `visit` for every record. With `threads`, the records reach `out` in any order.
pub(crate) fn each_record(
    input: &mut dyn ReadSeek,
    threads: Option<&dyn Threads>,
    out: &mut Output<'_>,
    visit: &Visit<'_>,
) -> Result<(), ParseError> {
    let Some(threads) = threads else {
        return archive::each_record_within(input, LARGE, out, &mut |name, bytes, out| {
            visit(name, bytes, out);
        });
    };

    let (batch_sender, batches) = channel::<Batch>();
    let (result_sender, results) = channel();
    let batches = Mutex::new(batches);
    let queued_bytes = AtomicUsize::new(0);

    let worker = || {
        while let Some(batch) = receive(&batches) {
            queued_bytes.fetch_sub(batch.size_bytes, Ordering::Relaxed);
            result_sender.send(batch.parse(visit)).expect("the receiver outlives the workers");
        }
    };

    let mut open_batch = Batch::default();
    let mut outcome = Ok(());
    let reader = || {
        // The workers end when this sender is dropped, also after a panic.
        let sender = batch_sender;
        outcome = archive::each_record_within(input, LARGE, out, &mut |name, bytes, out| {
            results.try_iter().for_each(|(items, tally)| out.absorb(items, tally));
            if queued_bytes.load(Ordering::Relaxed) + bytes.len() > QUEUED_BYTES {
                return visit(name, bytes, out);
            }

            open_batch.push(name, bytes);
            if open_batch.size_bytes >= BATCH_BYTES {
                queued_bytes.fetch_add(open_batch.size_bytes, Ordering::Relaxed);
                let batch = std::mem::take(&mut open_batch);
                sender.send(batch).expect("the receiver outlives the reader");
            }
        });
    };
    threads.run(Box::new(reader), &worker);
    outcome?;

    // The queue is not empty if there was no other thread.
    worker();
    results.try_iter().for_each(|(items, tally)| out.absorb(items, tally));
    open_batch.visit(out, visit);
    Ok(())
}

fn receive(batches: &Mutex<Receiver<Batch>>) -> Option<Batch> {
    batches.lock().unwrap_or_else(PoisonError::into_inner).recv().ok()
}
