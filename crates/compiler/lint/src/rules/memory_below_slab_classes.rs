//! Detects a memcached `memory-limit` too small to give each slab class its first 1 MB page.

use cachewright_model::Server;
use cachewright_servers::names::{
    MEMORY_LIMIT, NO_MODERN, SLAB_CHUNK_MAX, SLAB_GROWTH_FACTOR, SLAB_MIN_SIZE, SLAB_SIZES,
};

use crate::{Context, checks, rule};

rule!("memory-below-slab-classes", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Memcached(check));

/// The bytes that an item takes besides its key and value (`sizeof(item)`).
const ITEM_HEADER_BYTES: f64 = 48.0;
/// The maximum number of classes, with the one for the largest chunks (`MAX_NUMBER_OF_SLAB_CLASSES` - 1).
const MAX_SLAB_CLASSES: i64 = 63;

fn check(cx: &Context<'_>, server: Server<'_>) {
    let Some((megabytes, span)) = server.explicit_number(MEMORY_LIMIT) else { return };
    let Some(classes) = slab_class_count(&server) else { return };
    // Each class takes a first page of 1 MB.
    if !(1..classes).contains(&megabytes) {
        return;
    }
    let title = format!(
        "the memory limit of `{}`, {megabytes} MB, is less than the first pages of its {classes} slab classes take",
        server.set.name.as_str()
    );
    cx.report(
            cx.finding(span, title)
                .help(format!("write more than {classes} megabytes; 64 is the default"))
                .note(format!("each class gets a first page of 1 MB regardless of the limit, up to {classes} MB in total, but then no second one")),
        );
}

/// The number of slab classes that memcached creates at startup (`slabs_init` in slabs.c).
fn slab_class_count(server: &Server<'_>) -> Option<i64> {
    // The count is only computed for the default layout, and if the options that it depends on are known.
    if !server.config.is_unset(SLAB_SIZES)
        || !server.config.is_unset(SLAB_CHUNK_MAX)
        || server.config.is_unknown(&[SLAB_GROWTH_FACTOR, NO_MODERN])
    {
        return None;
    }
    let factor: f64 = match server.option(SLAB_GROWTH_FACTOR) {
        Some(option) => option.first_word()?.parse().ok()?,
        None => server.option_facts(SLAB_GROWTH_FACTOR)?.default?.parse().ok()?,
    };
    let min_size = i32::try_from(server.effective_number(SLAB_MIN_SIZE)?).ok()?;
    let max_chunk_size = if server.option(NO_MODERN).is_some() { 1024.0 * 1024.0 } else { 512.0 * 1024.0 };
    // Each class has chunks `factor` times as large as the one before. The count starts with the class for the largest
    // chunks.
    let mut size = ITEM_HEADER_BYTES + f64::from(min_size);
    let mut classes = 1;
    while classes < MAX_SLAB_CLASSES && size < max_chunk_size / factor {
        // Chunk sizes are aligned to 8 bytes.
        size = (size / 8.0).ceil() * 8.0 * factor;
        classes += 1;
    }
    Some(classes)
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn fewer_classes_need_less() {
        assert_eq!(check_memcached("1.6.38", "memory-limit = 38"), ["memory-below-slab-classes"]);
        assert_eq!(check_memcached("1.6.38", "memory-limit = 39"), [""; 0]);
        assert_eq!(check_memcached("1.6.38", "memory-limit = 20\nslab-growth-factor = 2.0"), [""; 0]);
        assert_eq!(
            check_memcached("1.6.38", "memory-limit = 62\nslab-growth-factor = 1.05"),
            ["memory-below-slab-classes"]
        );
    }
}
