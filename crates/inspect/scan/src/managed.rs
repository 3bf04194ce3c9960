//! Hands files and API responses to the readers of managed services, which are in `cachewright-platforms`.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, builtin};
use cachewright_live::api::ApiClient;
use cachewright_model::spec::Platform;
use cachewright_platforms::{CacheFiles, InputFile, Reading, UNREAD_TERRAFORM_HELP, backend};
use cachewright_servers::catalog::api::ApiError;

use crate::conceal::passwords;
use crate::glance::extension;
use crate::{Loader, Stack, UnsupportedFormat};

fn readers() -> impl Iterator<Item = &'static dyn CacheFiles> {
    Platform::all().filter_map(|platform| backend(platform).files())
}

/// Whether the reader of any service takes this file.
pub(crate) fn is_read(path: &Path, text: &str) -> bool {
    readers().any(|reader| reader.recognizes(path, text))
}

/// Adds the caches in the files of one directory to `loader`.
pub(crate) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) {
    let mut reading = Reading {
        sources: &mut loader.sources,
        diagnostics: &mut loader.diagnostics,
        mark_passwords: passwords::mark_in_file,
    };
    for reader in readers() {
        let recognized: Vec<&InputFile> =
            inputs.iter().filter(|input| reader.recognizes(&input.path, &input.text)).collect();
        loader.caches.extend(reader.read(&recognized, &mut reading));
    }

    // Servers in Terraform files that no reader understands must not be skipped silently.
    for input in inputs.iter().filter(|input| matches!(extension(&input.path), "tf" | "tofu")) {
        if let Some(line) =
            UnsupportedFormat::other_terraform_server(&input.text, |line| is_read(&input.path, line))
        {
            let title = "this is not checked: in Terraform files, cachewright only reads node-based ElastiCache resources";
            let diagnostic =
                Diagnostic::new(builtin::PARTLY_CHECKED, input.text.slice_ref(line).span(), title);
            loader.diagnostics.push(diagnostic.help(UNREAD_TERRAFORM_HELP));
        }
    }
}

/// The caches that the API of a service reports. Their spans are in one empty source.
pub fn stack_from_api(client: &ApiClient) -> Result<Stack, ApiError> {
    let mut stack = Stack::default();
    stack.sources.add(client.platform.title(), "");
    if let Some(api) = backend(client.platform).api() {
        stack.caches = api.read(&|path| client.get(path))?;
    }
    Ok(stack)
}
