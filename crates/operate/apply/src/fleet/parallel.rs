//! Works on several hosts or servers at once.

/// Runs `work` on up to `limit` items at a time. The results are in the order of the items.
pub(crate) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let mut items = items.into_iter().peekable();
    let mut results = Vec::new();
    let work = &work;
    while items.peek().is_some() {
        std::thread::scope(|scope| {
            let threads: Vec<_> =
                items.by_ref().take(limit).map(|item| scope.spawn(move || work(item))).collect();
            let joined = threads.into_iter().map(std::thread::ScopedJoinHandle::join);
            results
                .extend(joined.map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))));
        });
    }
    results
}
