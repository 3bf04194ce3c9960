//! Parses what `INFO` shows about the jobs that go through all data of a server.

use super::Rows;

/// The progress of the saving, loading and full sync that a server is doing now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DataJobs {
    /// Whether a child process writes a snapshot, an AOF, or the data for a replica.
    pub is_saving: bool,
    /// The keys that this child has written. It reports every 1024 keys, and at most once a second. `None` before 6.2.
    pub saved_keys: Option<Count>,
    /// The bytes of a full sync that a replica has received. The size of a diskless transfer is unknown.
    pub received_bytes: Option<Count>,
    /// The bytes that have yet to arrive. Only Redis 6.0 has this in place of `received_bytes`, if the size is known.
    pub missing_bytes: Option<u64>,
    /// The bytes that it has loaded from a snapshot, an AOF or a socket. The total is unknown for a socket.
    pub loaded_bytes: Option<Count>,
}

/// The progress of a job, in keys or bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Count {
    pub done: u64,
    pub total: Option<u64>,
}

impl Count {
    fn parse(rows: &Rows, done_field: &str, total_field: &str) -> Option<Self> {
        // An unknown total is -1 or 0, and 1 where the server divides by it.
        let total = rows.parse(total_field).filter(|total| *total > 1);
        Some(Count { done: rows.parse(done_field)?, total })
    }
}

impl DataJobs {
    pub(super) fn from_rows(rows: &Rows) -> Self {
        let mut jobs = DataJobs::default();
        if rows.is_set("rdb_bgsave_in_progress") || rows.is_set("aof_rewrite_in_progress") {
            jobs.is_saving = true;
            jobs.saved_keys = Count::parse(rows, "current_save_keys_processed", "current_save_keys_total");
        }
        // With `repl-diskless-load swapdb`, a replica serves its old data while it loads.
        if rows.is_set("loading") || rows.is_set("async_loading") {
            jobs.loaded_bytes = Count::parse(rows, "loading_loaded_bytes", "loading_total_bytes");
        }
        if rows.is_set("master_sync_in_progress") {
            jobs.received_bytes = Count::parse(rows, "master_sync_read_bytes", "master_sync_total_bytes");
            // Redis 6.0 only reports the bytes left: the size minus what has arrived. It takes an unknown size as 0, so
            // the result is then the negated number of bytes received. -1 means that the transfer has not begun.
            match (jobs.received_bytes, rows.parse::<i64>("master_sync_left_bytes")) {
                (None, Some(left @ ..-1)) => {
                    jobs.received_bytes = Some(Count { done: left.unsigned_abs(), total: None });
                }
                (None, Some(left @ 1..)) => jobs.missing_bytes = Some(left.unsigned_abs()),
                _ => {}
            }
        }
        jobs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn jobs(fields: &str) -> DataJobs {
        DataJobs::from_rows(&Rows::from_lines(&fields.replace(' ', "\n")))
    }

    #[test]
    fn a_transfer_is_counted_in_each_format() {
        let received = |fields: &str| {
            let jobs = jobs(&format!("master_sync_in_progress:1 {fields}"));
            (jobs.received_bytes.map(|count| (count.done, count.total)), jobs.missing_bytes)
        };
        assert_eq!(
            received("master_sync_total_bytes:90 master_sync_read_bytes:30"),
            (Some((30, Some(90))), None)
        );
        assert_eq!(received("master_sync_total_bytes:0 master_sync_read_bytes:30"), (Some((30, None)), None));
        assert_eq!(received("master_sync_left_bytes:-30"), (Some((30, None)), None));
        assert_eq!(received("master_sync_left_bytes:60"), (None, Some(60)));
        assert_eq!(received("master_sync_left_bytes:-1"), (None, None));
    }

    #[test]
    fn the_counters_of_an_idle_server_are_no_job() {
        let idle =
            "loading:0 rdb_bgsave_in_progress:0 current_save_keys_processed:0 current_save_keys_total:0";
        assert_eq!(jobs(idle), DataJobs::default());
    }
}
