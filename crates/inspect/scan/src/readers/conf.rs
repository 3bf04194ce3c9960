//! Configuration files without a container or unit around them.

use crate::loader::InputFile;
use crate::{ConfigKind, ExistingServer, Loader};

pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let mut servers = Vec::new();
    for input in inputs {
        if let Some(kind) = ConfigKind::detect(&input.path, &input.text) {
            servers.push(ExistingServer::from_file(kind, input, loader));
        }
    }
    servers
}
