//! Configuration files without a container or unit around them.

use crate::loader::InputFile;
use crate::{ConfigKind, ExistingServer, Loader};

pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let server = |input: &InputFile| {
        Some(ExistingServer::from_file(ConfigKind::detect(&input.path, &input.text)?, input, loader))
    };
    inputs.iter().filter_map(server).collect()
}
