//! How a managed service is read: from its own files, and from its API. A reader gets text and responses, and
//! `cachewright-scan` does the I/O.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostics, MappedText, SourceId, Sources, Syntax};
use cachewright_model::ExistingCache;
use cachewright_servers::catalog::api::ApiError;
use serde_json::Value;

/// Reads the files that declare or describe the caches of a service.
pub trait CacheFiles {
    /// Whether it reads this file. It is asked about Terraform, JSON and manifests of Kubernetes, and must be fast.
    fn recognizes(&self, path: &Path, text: &str) -> bool;

    /// The caches in the recognized files of one directory. It must mark their passwords in `reading.sources`.
    fn read(&self, files: &[&InputFile], reading: &mut Reading<'_>) -> Vec<ExistingCache>;

    /// The syntax in which findings suggest a setting.
    fn syntax(&self) -> Syntax;
}

/// Reads the caches of a service from its HTTP API. Its address and login are `api` in the service's table.
pub trait CacheApi {
    /// Reads all caches. Their values come from no file, so their spans are
    /// [`Span::default`](cachewright_diagnostic::Span).
    fn read(&self, get: &Get<'_>) -> Result<Vec<ExistingCache>, ApiError>;
}

/// Sends a GET request for a path below the API's address. The response may contain passwords.
pub type Get<'a> = dyn Fn(&str) -> Result<Value, ApiError> + 'a;

/// A file for a reader.
#[derive(Debug, Clone)]
pub struct InputFile {
    pub path: PathBuf,
    pub text: MappedText,
}

impl InputFile {
    pub fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }
}

/// Where a reader puts what it finds besides caches.
pub struct Reading<'a> {
    pub sources: &'a mut Sources,
    pub diagnostics: &'a mut Diagnostics,
    /// Marks what looks like a password in any format.
    pub mark_passwords: fn(SourceId, &mut Sources),
}

impl Reading<'_> {
    /// Adds a text for findings to point into, in place of a file that they must not show.
    pub fn add_generated(&mut self, name: String, text: String) -> MappedText {
        let id = self.sources.add_with_syntax(name, text, Syntax::RedisConf);
        (self.mark_passwords)(id, self.sources);
        self.sources.mapped_source(id)
    }
}
