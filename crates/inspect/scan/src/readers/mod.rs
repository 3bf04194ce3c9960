//! One reader for each input format. A reader only knows its format: what an image or a script does is in `process`.

mod capabilities;
pub(super) mod compose;
mod conf;
mod dockerfile;
pub(super) mod helm;
mod interpolation;
mod kubernetes;
pub(super) mod live;
pub(crate) mod other_keys;
mod placeholders;
mod quantity;
mod systemd;
mod template;
mod unfollowed;

use std::path::Path;

pub(super) use self::kubernetes::is_compared_kind;
pub(super) use self::systemd::unit_label;
use super::loader::InputFile;
use super::{ExistingServer, InputFormat, Loader};

/// Reads files of one format that belong together, such as a Compose file and its overrides.
pub(super) fn read(
    format: InputFormat,
    inputs: &[InputFile],
    loader: &mut Loader<'_>,
) -> Vec<ExistingServer> {
    match format {
        InputFormat::Compose => compose::read(inputs, loader),
        InputFormat::Kubernetes => {
            // A managed service may have a custom resource.
            super::managed::read(inputs, loader);
            kubernetes::read(inputs, loader)
        }
        InputFormat::HelmValues => helm::read(inputs, loader),
        InputFormat::Dockerfile => dockerfile::read(inputs, loader),
        InputFormat::Systemd => systemd::read(inputs, loader),
        InputFormat::Managed => {
            super::managed::read(inputs, loader);
            Vec::new()
        }
        InputFormat::Conf => conf::read(inputs, loader),
        InputFormat::Template => template::read(inputs, loader),
    }
}

impl Loader<'_> {
    /// The servers in a file of any format.
    pub fn read_input(&mut self, path: &Path, text: &str) -> Vec<ExistingServer> {
        let Some(format) = InputFormat::detect(path, text) else { return Vec::new() };
        let input = self.add(path, text);
        self.read_file_set(format, &[input])
    }

    /// The servers in files that belong together.
    pub(crate) fn read_file_set(&mut self, format: InputFormat, inputs: &[InputFile]) -> Vec<ExistingServer> {
        let mut servers = read(format, inputs, self);
        std::mem::take(&mut self.client_changes).apply_to(&mut servers);
        servers
    }
}
