//! Works on several hosts or servers at once.

use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};

/// Runs `work` on up to `limit` items at a time, and starts the next as soon as one ends. The results are in the order
/// of the items.
pub(crate) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let items: Vec<I> = items.into_iter().collect();
    let thread_count = limit.min(items.len());
    let queue = Mutex::new(items.into_iter().enumerate());
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work_off = || std::iter::from_fn(next).map(|(index, item)| (index, work(item))).collect::<Vec<_>>();

    let mut results = Vec::new();
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..thread_count).map(|_| scope.spawn(work_off)).collect();
        for thread in threads {
            results.extend(thread.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use cachewright_test_servers::wait;

    use super::*;

    #[test]
    fn a_slow_item_does_not_hold_up_the_others() {
        let (sender, receiver) = mpsc::channel();
        let receiver = Mutex::new(receiver);
        // The first item only ends once the last has started.
        let results = in_parallel(0..5, 2, |item| {
            match item {
                0 => receiver.lock().unwrap().recv_timeout(wait::TIMEOUT).unwrap(),
                4 => sender.send(()).unwrap(),
                _ => {}
            }
            item * 10
        });
        assert_eq!(results, [0, 10, 20, 30, 40]);
    }
}
