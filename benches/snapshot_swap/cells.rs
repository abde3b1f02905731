//! The strategies for sharing the current snapshot that are compared. Each has one writer and one
//! reader per thread.

use std::sync::{Arc, Mutex, RwLock};

use arc_swap::ArcSwap;
use chaos_common::ids::TopicName;
use chaos_metadata::{Snapshot, SnapshotCell};
use left_right::{Absorb, ReadHandle, WriteHandle};
use rustc_hash::FxHashMap;
use tokio::sync::watch;

use crate::swap_rows::{OURS, RW_LOCK};

/// The single writer.
pub(crate) trait Publish: Send {
    fn publish(&mut self, snapshot: Arc<Snapshot>);
}

/// A reader. Each thread has its own.
pub(crate) trait Read: Send {
    /// Returns the current snapshot's version. This is the cheapest possible read, so the cost of
    /// access dominates.
    fn version(&mut self) -> u64;
}

/// A writer and its readers.
pub(crate) type Handles = (Box<dyn Publish>, Vec<Box<dyn ReadMany>>);

/// Runs a read loop that is monomorphised for each cell, so that the whole loop costs one dynamic
/// call.
pub(crate) trait ReadMany: Send {
    /// Reads `times` times and returns the last version.
    fn read_many(&mut self, times: u32) -> u64;
}

impl<R: Read> ReadMany for R {
    fn read_many(&mut self, times: u32) -> u64 {
        let mut last = 0;
        for _ in 0..times {
            last = std::hint::black_box(self.version());
        }
        last
    }
}

/// A named strategy for sharing the snapshot.
pub(crate) struct Strategy {
    pub(crate) name: &'static str,
    pub(crate) make: fn(Arc<Snapshot>, usize) -> Handles,
}

pub(crate) const STRATEGIES: [Strategy; 6] = [
    Strategy {
        name: OURS,
        make: |first, readers| shared(SnapshotCell::new((*first).clone()), readers),
    },
    Strategy {
        name: RW_LOCK,
        make: |first, readers| shared(RwLock::new(first), readers),
    },
    Strategy {
        name: "mutex_arc",
        make: |first, readers| shared(Mutex::new(first), readers),
    },
    Strategy {
        name: "tokio_watch",
        make: watched,
    },
    Strategy {
        name: "left_right",
        make: left_right,
    },
    Strategy {
        name: "java_send",
        make: |first, readers| shared(JavaSend::new(first), readers),
    },
];

/// Builds the baseline: a plain `ArcSwap` with one reader.
pub(crate) fn baseline(first: Arc<Snapshot>) -> Handles {
    shared(ArcSwap::new(first), 1)
}

fn shared<C>(cell: C, readers: usize) -> Handles
where
    C: Send + Sync + 'static,
    Arc<C>: Publish + Read,
{
    let cell = Arc::new(cell);
    let readers = (0..readers)
        .map(|_| Box::new(Arc::clone(&cell)) as Box<dyn ReadMany>)
        .collect();
    (Box::new(cell), readers)
}

impl Publish for Arc<SnapshotCell> {
    fn publish(&mut self, snapshot: Arc<Snapshot>) {
        SnapshotCell::publish(self, snapshot);
    }
}

impl Read for Arc<SnapshotCell> {
    fn version(&mut self) -> u64 {
        self.load().update_version.0
    }
}

impl Publish for Arc<ArcSwap<Snapshot>> {
    fn publish(&mut self, snapshot: Arc<Snapshot>) {
        self.store(snapshot);
    }
}

impl Read for Arc<ArcSwap<Snapshot>> {
    fn version(&mut self) -> u64 {
        self.load().update_version.0
    }
}

impl Publish for Arc<RwLock<Arc<Snapshot>>> {
    fn publish(&mut self, snapshot: Arc<Snapshot>) {
        let old = std::mem::replace(&mut *self.write().unwrap(), snapshot);
        drop(old);
    }
}

impl Read for Arc<RwLock<Arc<Snapshot>>> {
    fn version(&mut self) -> u64 {
        let snapshot = Arc::clone(&self.read().unwrap());
        snapshot.update_version.0
    }
}

impl Publish for Arc<Mutex<Arc<Snapshot>>> {
    fn publish(&mut self, snapshot: Arc<Snapshot>) {
        let old = std::mem::replace(&mut *self.lock().unwrap(), snapshot);
        drop(old);
    }
}

impl Read for Arc<Mutex<Arc<Snapshot>>> {
    fn version(&mut self) -> u64 {
        let snapshot = Arc::clone(&self.lock().unwrap());
        snapshot.update_version.0
    }
}

fn watched(first: Arc<Snapshot>, readers: usize) -> Handles {
    let (writer, reader) = watch::channel(first);
    (
        Box::new(writer),
        (0..readers)
            .map(|_| Box::new(reader.clone()) as Box<dyn ReadMany>)
            .collect(),
    )
}

impl Publish for watch::Sender<Arc<Snapshot>> {
    fn publish(&mut self, snapshot: Arc<Snapshot>) {
        self.send_replace(snapshot);
    }
}

impl Read for watch::Receiver<Arc<Snapshot>> {
    fn version(&mut self) -> u64 {
        self.borrow().update_version.0
    }
}

/// The value of which `left-right` keeps two copies.
#[derive(Clone)]
struct Current(Arc<Snapshot>);

impl Absorb<Arc<Snapshot>> for Current {
    fn absorb_first(&mut self, operation: &mut Arc<Snapshot>, _: &Self) {
        self.0 = Arc::clone(operation);
    }

    fn sync_with(&mut self, first: &Self) {
        self.0 = Arc::clone(&first.0);
    }
}

fn left_right(first: Arc<Snapshot>, readers: usize) -> Handles {
    let (mut writer, reader) = left_right::new_from_empty::<Current, Arc<Snapshot>>(Current(first));
    writer.publish();
    (
        Box::new(writer),
        (0..readers)
            .map(|_| Box::new(reader.clone()) as Box<dyn ReadMany>)
            .collect(),
    )
}

impl Publish for WriteHandle<Current, Arc<Snapshot>> {
    fn publish(&mut self, snapshot: Arc<Snapshot>) {
        self.append(snapshot);
        self.publish();
    }
}

impl Read for ReadHandle<Current> {
    fn version(&mut self) -> u64 {
        // `enter` cannot fail here, because the writer lives as long as its readers.
        self.enter().map_or(0, |current| current.0.update_version.0)
    }
}

/// Models each call of `KafkaProducer.send`: `ProducerMetadata.add` stores the topic's expiry in a
/// map under a lock, and the snapshot is one volatile read. The hash function is cheap because Java
/// strings cache their hash codes.
struct JavaSend {
    expiries: Mutex<FxHashMap<TopicName, u64>>,
    topic: TopicName,
    current: ArcSwap<Snapshot>,
}

impl JavaSend {
    fn new(first: Arc<Snapshot>) -> Self {
        let topic = TopicName::from(crate::cluster::TOPIC);
        Self {
            expiries: Mutex::new(FxHashMap::from_iter([(topic.clone(), 0)])),
            topic,
            current: ArcSwap::new(first),
        }
    }
}

impl Publish for Arc<JavaSend> {
    fn publish(&mut self, snapshot: Arc<Snapshot>) {
        self.current.store(snapshot);
    }
}

impl Read for Arc<JavaSend> {
    fn version(&mut self) -> u64 {
        if let Some(expiry) = self.expiries.lock().unwrap().get_mut(&self.topic) {
            *expiry += 1;
        }
        self.current.load().update_version.0
    }
}
