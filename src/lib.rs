//! cachewright: a compiler for cache infrastructure. See ARCHITECTURE.md for the pipeline.

pub mod analyze;
pub mod change;
pub mod check;
pub mod cli;
pub mod diagnostic;
mod escape;
mod files;
pub mod import;
pub mod learn;
pub mod live;
pub mod model;
pub mod pipeline;
pub mod render;
pub mod report;
pub mod servers;
pub mod spec;
#[cfg(test)]
mod testing;
