//! Spreads the work on a large fleet over the processors.

use std::sync::LazyLock;

use rayon::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};

/// `None` if the threads cannot start, as in a container that limits them. Rayon's global pool would panic there.
static POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| ThreadPoolBuilder::new().build().ok());

/// Like `items.chunks(size).map(map)`, on one thread per processor. A single chunk starts no thread, because most specs
/// are too small to gain from one.
///
/// Choose `size` so that a chunk takes a few milliseconds. Panics if it is 0.
pub fn map_chunks<'i, T: Sync, R: Send>(
    items: &'i [T],
    size: usize,
    map: impl Fn(&'i [T]) -> R + Sync,
) -> Vec<R> {
    if items.len() > size
        && let Some(pool) = &*POOL
    {
        // Chunks differ in their cost, so each is a job of its own.
        return pool.install(|| items.par_chunks(size).with_max_len(1).map(&map).collect());
    }
    items.chunks(size).map(map).collect()
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn each_item_is_mapped_once_and_in_order() {
        for length in [0, 1, 2, 7, 100_000] {
            let items: Vec<u32> = (0..length).collect();
            for size in 1..5 {
                assert_eq!(map_chunks(&items, size, <[u32]>::to_vec).concat(), items);
            }
        }
    }

    #[test]
    fn little_work_starts_no_thread() {
        assert_eq!(map_chunks(&[(); 10], 10, |_| thread::current().id()), [thread::current().id()]);
    }
}
