//! The JSON Schema of specs rejects typos, but nothing that `check` accepts, apart from settings that the catalog lacks
//! or spells in lower case.

mod accepted;
mod examples;
mod rejected;
mod settings;
mod structure;
mod validator;
