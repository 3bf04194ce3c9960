//! The `cachewright` command.

use std::process::ExitCode;

/// With the allocator of glibc, `render` of a large fleet takes a sixth longer.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    cachewright::cli::run()
}
