//! x

pub mod catalog;
pub mod pages;
pub mod rules;
pub mod schema;
pub mod why;
