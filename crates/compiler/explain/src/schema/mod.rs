//! The JSON Schema of specs, for editors (`cachewright schema`). It is generated from the record declarations and the
//! catalog, so no key or setting is listed here.

mod layer;
mod settings;
mod value_hint;

pub use self::layer::{is_schema, schema};
