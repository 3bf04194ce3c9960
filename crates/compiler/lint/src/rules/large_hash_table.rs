//! Detects a `hashpower` that makes memcached's hash table larger than its memory limit.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::names::{HASHPOWER, MEMORY_LIMIT};
use cachewright_servers::value::format_size_rounded;

use crate::memcached::MemcachedServer;
use crate::rule;

rule!("large-hash-table", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);

const BUCKET_BYTES: u64 = 8;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let Some((power, span)) = server.explicit_number(HASHPOWER) else { continue };
        let table = u32::try_from(power).ok().and_then(|power| BUCKET_BYTES.checked_shl(power));
        let limit = server
            .effective_number(MEMORY_LIMIT)
            .and_then(|limit| u64::try_from(limit).ok())
            .map(|limit| limit << 20);
        let (Some(table), Some(limit)) = (table, limit) else { continue };
        if limit == 0 || table <= limit {
            continue;
        }
        let title = format!(
            "a `hashpower` of {power} makes a hash table of {}, but the items of `{}` may only take {}",
            format_size_rounded(table),
            server.deployment_name(),
            format_size_rounded(limit)
        );
        diagnostics.push(
            Diagnostic::new(RULE, span, title)
                .help("remove the line: the table grows by itself")
                .note("the table does not count towards `memory-limit`")
                .owned_by(server.deployment_name()),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn a_table_larger_than_the_item_memory_is_reported() {
        assert_eq!(check_memcached("1.6.38", "hashpower = 24"), ["large-hash-table"]);
        assert_eq!(check_memcached("1.6.38", "hashpower = 23"), [""; 0]);
        assert_eq!(check_memcached("1.6.38", "hashpower = 24\nmemory-limit = 128"), [""; 0]);
    }
}
