//! The JSON Schema of specs rejects typos, but nothing that `check` accepts.

mod accepted;
mod examples;
mod rejected;
mod settings;
mod validator;
