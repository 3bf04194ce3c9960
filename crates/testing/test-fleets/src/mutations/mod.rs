//! The example specs in memory, and copies of them with one wrong token.

pub mod mutate;
pub mod specs;
mod tokens;
