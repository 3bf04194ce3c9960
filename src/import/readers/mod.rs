//! One reader for each input format. A reader only knows its format: what an image or a script does is in `process`.

mod ansible;
pub(super) mod compose;
mod conf;
mod dockerfile;
mod helm;
mod kubernetes;
pub(super) mod live;
mod systemd;
mod variables;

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
        InputFormat::Kubernetes => kubernetes::read(inputs, loader),
        InputFormat::HelmValues => helm::read(inputs, loader),
        InputFormat::Ansible => ansible::read(inputs, loader),
        InputFormat::Dockerfile => dockerfile::read(inputs, loader),
        InputFormat::Systemd => systemd::read(inputs, loader),
        InputFormat::Conf => conf::read(inputs, loader),
    }
}
