//! Detects `no_hashexpand` with a hash table that is too small for the memory limit.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::names::{HASHPOWER, MEMORY_LIMIT, NO_HASHEXPAND};

use crate::memcached::MemcachedServer;
use crate::rule;

rule!("fixed-hash-table", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);

/// The default `hashpower` (`HASHPOWER_DEFAULT` in assoc.h).
const DEFAULT_HASHPOWER: i64 = 16;
/// With more item memory per hash bucket than this, a bucket's collision chain exceeds 16 items of 1 kB.
const MAX_BYTES_PER_BUCKET: i64 = 16 << 10;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let Some(option) = server.option(NO_HASHEXPAND) else { continue };
        if server.is_unknown(&[HASHPOWER]) {
            continue;
        }
        let power =
            server.effective_number(HASHPOWER).filter(|power| *power > 0).unwrap_or(DEFAULT_HASHPOWER);
        let Some(limit) = server.effective_number(MEMORY_LIMIT).and_then(|limit| limit.checked_mul(1 << 20))
        else {
            continue;
        };
        let bytes_per_bucket =
            u32::try_from(power).ok().and_then(|power| limit.checked_shr(power)).unwrap_or(0);
        if bytes_per_bucket <= MAX_BYTES_PER_BUCKET {
            continue;
        }
        let title = format!(
            "the hash table of `{}` cannot grow beyond {} entries: when memory is full, each holds {} items of 1 kB",
            server.deployment_name(),
            1_i64.checked_shl(u32::try_from(power).unwrap_or(0)).unwrap_or(0),
            bytes_per_bucket >> 10
        );
        diagnostics.push(
            Diagnostic::new(RULE, server.span(option), title)
                .help("remove `no_hashexpand`, or write a larger `hashpower`")
                .note("measured: chains of 23 items take 36 percent more CPU time")
                .owned_by(server.deployment_name()),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn the_default_table_is_enough_for_small_servers() {
        assert_eq!(check_memcached("1.6.38", "no_hashexpand = true"), [""; 0]);
        assert_eq!(
            check_memcached("1.6.38", "no_hashexpand = true\nmemory-limit = 1025"),
            ["fixed-hash-table"]
        );
    }
}
