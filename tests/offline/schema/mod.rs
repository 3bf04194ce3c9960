//! The JSON Schema of specs rejects typos, but nothing that `check` accepts.

mod accepted;
mod examples;
mod refused;
mod settings;
mod validator;
