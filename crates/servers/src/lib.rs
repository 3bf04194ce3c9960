//! Knowledge about each server version: settings and commands ([`catalog`]), value parsing ([`value`]) and file formats
//! ([`text`]). Nothing here depends on specs.

pub mod catalog;
pub mod errors;
pub mod text;
pub mod value;
