//! Detects a `slab_chunk_max` meant as kilobytes on a memcached version that reads it as bytes.

use cachewright_model::Server;
use cachewright_servers::catalog::ValueUnit;
use cachewright_servers::catalog::memcached::OptionValue;
use cachewright_servers::names::SLAB_CHUNK_MAX;

use crate::{Context, checks, rule};

rule!("tiny-slab-chunks", group: Memcached, level: Error, enabled: ByDefault, needs: Settings);
checks!(Memcached(check));

/// Smaller values were most likely meant as kilobytes: in that unit, the maximum is 1024.
const MIN_CHUNK_BYTES: i64 = 1024;

fn check(cx: &Context<'_>, server: Server<'_>) {
    let Some((bytes, span)) = server.explicit_number(SLAB_CHUNK_MAX) else { return };
    let in_bytes = server.option_facts(SLAB_CHUNK_MAX).is_some_and(
        |facts| matches!(facts.value, OptionValue::Strtol(numeric) if numeric.unit == ValueUnit::Bytes),
    );
    if !in_bytes || !(1..MIN_CHUNK_BYTES).contains(&bytes) {
        return;
    }
    let title = format!(
        "`slab_chunk_max = {bytes}` means {bytes} bytes, not kilobytes, in memcached {}",
        server.set.target.versions
    );
    cx.report(
            cx.finding(span, title)
                .related(server.set.version_span, "the version is set here")
                .suggest("give the size in bytes", SLAB_CHUNK_MAX, i128::from(bytes) * 1024)
                .note("with 16 or 32, the server crashes (signal 11) at the first large item; from 1.6.24 on, the number is in kilobytes"),
        );
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn kilobytes_from_1_6_24_on() {
        assert_eq!(check_memcached("1.6.23", "slab_chunk_max = 512"), ["tiny-slab-chunks"]);
        assert_eq!(check_memcached("1.6.23", "slab_chunk_max = 1024"), [""; 0]);
        assert_eq!(check_memcached("1.6.24", "slab_chunk_max = 512"), [""; 0]);
    }
}
