//! Reads ElastiCache resources into caches, and reports the mistakes that a spec could not express. `terraform` and
//! `aws` each find the values in their own format, and `description` turns them into a cache.

mod aws;
mod defaults;
mod description;
mod files;
mod parameters;
mod terraform;
mod users;

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Span, Syntax, builtin};
use cachewright_model::ExistingCache;
use cachewright_servers::catalog::managed::ServiceVersion;

pub(super) use self::defaults::engine_defaults;
use super::service;
use crate::{CacheFiles, InputFile, Reading};

const PLAN_HELP: &str = "check a Terraform plan instead, which has the resolved values: `terraform show -json PLAN | cachewright check -`";

pub(super) struct Resources;

impl CacheFiles for Resources {
    fn recognizes(&self, path: &Path, text: &str) -> bool {
        files::recognizes(path, text)
    }

    fn read(&self, files: &[&InputFile], reading: &mut Reading<'_>) -> Vec<ExistingCache> {
        let (modules, responses) = files::parse(files, reading);
        let mut caches = aws::caches(&responses, reading);
        for resources in modules {
            caches.extend(terraform::caches(&resources, reading));
        }
        caches
    }

    fn syntax(&self) -> Syntax {
        Syntax::Terraform
    }
}

/// A finding about something that ElastiCache does not accept.
fn mistake(span: Span, title: impl Into<String>, help: impl Into<String>) -> Diagnostic {
    Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title)
        .help(help.into())
        .note(service().source_note())
}

/// The newest version in our table that `matches`.
fn newest(matches: impl Fn(&ServiceVersion) -> bool) -> Option<&'static ServiceVersion> {
    service().versions.iter().rfind(|version| matches(version))
}
