//! x

pub mod apply;
pub mod change;
pub mod diff;
pub mod drift;
pub mod local;
pub mod output;
pub mod plan;
mod upgrade;
